//! What follows a bill: each payer's items and payments, collection, the feed of events, signals. What is due follows
//! from state and a stamp. Nothing here calls anybody; the node does, between a `Begin` and a `Report`.

pub mod bank;
pub mod cash;
pub mod notify;
pub mod storage;
#[cfg(test)]
mod tests;

pub mod action;
mod by_hand;
pub mod day;
#[doc(hidden)]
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
