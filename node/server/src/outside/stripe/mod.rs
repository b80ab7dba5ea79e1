//! The built-in payment provider Stripe.

mod amounts;
mod api;
mod checkout;
mod objects;
pub mod payments;
mod transaction_log;
