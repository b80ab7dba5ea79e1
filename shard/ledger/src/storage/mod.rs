//! How the receivables ledger is stored by slot, and archived.

mod encoding;
pub mod page;
pub mod payer_table;
pub mod slot_books;
mod stored_payments;
