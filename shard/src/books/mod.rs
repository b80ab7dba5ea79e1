//! What follows a bill: each payer's items and payments, collection, the feed of events, signals. What is due follows
//! from state and a stamp. Nothing here calls anybody; the node does, between a `Begin` and a `Report`.

// One folder for each subject. Public modules keep the paths they were released with.
mod bank;
pub(crate) mod cash;
pub(crate) mod notify;
pub(crate) mod storage;
#[cfg(test)]
mod tests;

pub use bank::{bank_entry, sepa};
pub use cash::{instrument, payment, reference, settlement};
pub use notify::{burst, event, event_text, feed, mail, watch};
pub use storage::{page, payer_table, slot_books};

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

#[doc(hidden)]
pub use {cash::rounding, notify::audit};
