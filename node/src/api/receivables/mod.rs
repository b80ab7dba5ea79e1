//! Calls for payments, bank files, events and the exception queue.

mod bank_files;
pub(super) mod books_wire;
mod cited_numbers;
pub(super) mod events;
mod intake;
pub(super) mod payments;
mod reconcile;
mod remittance;
mod statements;
mod work;
