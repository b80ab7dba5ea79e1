//! What follows a bill: each payer's items and payments, collection, the feed of events, signals. What is due follows
//! from state and a stamp. Nothing here calls anybody; the node does, between a `Begin` and a `Report`.

pub mod action;
pub mod bank_entry;
pub mod burst;
mod by_hand;
mod collection;
pub mod day;
pub mod event;
pub mod event_text;
pub mod feed;
pub mod instrument;
pub mod journal;
pub mod ledger;
mod notices;
pub mod page;
mod payback;
pub mod payer;
pub mod payer_table;
pub mod payment;
mod purchase;
pub mod reference;
mod reports;
pub mod sepa;
pub mod session;
pub mod slot_books;
mod stored_payments;
mod taken_in;
pub mod tasks;
mod transfers;
pub mod watch;

#[cfg(test)]
mod collection_test;
#[cfg(test)]
mod histories_test;
#[cfg(test)]
mod mistakes_test;
#[cfg(test)]
mod payback_test;
#[cfg(test)]
mod purchase_test;
#[cfg(test)]
mod reports_test;
#[cfg(test)]
mod stories_test;
#[cfg(test)]
mod taken_in_test;
#[cfg(test)]
mod test_payer;
