//! The receivables ledger: each payer's items and payments, collection, alerts and the event feed. It makes no calls
//! itself. The node does, between a `Begin` and a `Report`.

pub mod bank;
pub mod cash;
pub mod notify;
pub mod storage;
#[cfg(test)]
mod tests;

pub mod action;
mod by_hand;
pub mod day;
pub mod fee_shares;
mod fee_time;
pub mod journal;
pub mod ledger;
pub mod payer;
pub mod revenue;
pub mod sales;
pub mod session;
pub mod tasks;
mod unbooked_bills;

#[cfg(test)]
#[path = "../../../tests/support/sample.rs"]
#[allow(dead_code, reason = "the reference model uses the rest")]
mod sample;
