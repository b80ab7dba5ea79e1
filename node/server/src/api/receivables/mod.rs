//! Calls for payments, bank files, events and the exception queue.

mod bank_files;
mod bank_refunds;
pub(super) mod books_wire;
mod checkouts;
mod cited_numbers;
pub(super) mod collection;
pub(super) mod events;
mod failed_mail;
mod intake;
mod mandate_ids;
pub(super) mod payments;
mod reconcile;
mod remittance;
pub(super) mod sellers;
mod settlement;
mod statements;
mod transfer_batches;
mod work;
