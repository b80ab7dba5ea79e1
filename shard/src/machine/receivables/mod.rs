//! Connects the receivables ledger (`books`) to the state machine.

mod booked_bills;
pub(super) mod bookkeeping;
pub mod books_query;
pub mod open_items;
pub mod sellers;
mod unpriced;
mod watches;

#[cfg(test)]
mod watches_test;
