//! Commands for payers, payments, bank files, events and the journal.

mod add_instrument;
pub mod bank;
pub mod endpoints;
pub mod events;
pub mod instruments;
pub mod journal;
pub mod mail;
pub mod payer_books;
mod payers_import;
pub mod payments;
pub mod reports;
pub mod sellers;
pub mod signals;
pub mod work;
