//! The accounting reports. Each is derived from the event feed and the issued bills, so nothing here is stored.
//!
//! A node feeds the entries of some slots to a [`part::PartBuilder`]. [`reports`] and [`journal_file`] add them up.

mod ended_fees;
pub mod entry;
mod exchange;
mod exchange_differences;
mod historical_rates;
pub mod journal_file;
mod journal_sums;
mod journal_text;
mod lots;
mod open_items;
pub mod part;
pub mod period;
mod pieces;
mod reconciliation;
pub mod reports;
pub mod revenue;
pub mod statement;
mod sums;
pub mod tax;
mod tax_sums;
mod transactions;
