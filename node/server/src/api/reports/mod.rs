//! Reports over all customers. Each node computes the parts for the slots that it has, and one node joins them.

mod ageing;
pub mod analysis;
mod bills_part;
pub mod commitments;
mod dry_run;
mod effect_part;
mod effect_totals;
mod open_invoices;
mod producer_history;
pub mod receivables;
pub mod reservations;
mod revenue;
pub mod service;
pub(super) mod slots;
mod summary_part;
mod summary_totals;
