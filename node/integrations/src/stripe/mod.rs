//! The built-in payment provider Stripe.

mod amounts;
mod api;
mod checkout;
mod declines;
mod disputes;
mod objects;
pub mod owner;
pub mod payments;
mod transaction_log;
