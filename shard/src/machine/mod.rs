//! The machine: `(state, stamped entry, the blobs it names) -> outcomes`. Entries and outcomes as data and as bytes,
//! the state, its views and snapshots.

// One folder for each subject. Public modules keep the paths they were released with.
mod changes;
mod customers;
mod encoding;
mod invoicing;
mod metering;
mod moves;
mod plain;
mod receivables;
#[cfg(test)]
mod tests;

pub use customers::{amendment, catalogues, enrolment, etags, hierarchies, profiles, roots};
pub use encoding::{codec, snapshot, wire, wire_pages, wire_plain, wire_state};
pub use invoicing::{archive, billing_runs, contents, cycles, due, fold_source, history};
pub use metering::{epochs, ingest, producers, sealing};
pub use moves::{level_outbox, slot_migration};
pub use plain::{issued_month, plain_close, plain_extras, plain_fold, plain_forecast, plain_root};
pub use receivables::{books_query, open_items, sellers};

pub mod admissible;
pub mod apply;
#[doc(hidden)]
pub mod authorization;
pub mod command;
pub mod digest;
pub mod halted;
pub mod limits;
pub mod numbering;
pub mod offboarding;
#[doc(hidden)]
pub mod preview;
pub mod query;
#[doc(hidden)]
pub mod records;
pub mod simulate;
pub mod state;
pub mod takeover;
pub mod totals;

#[cfg(test)]
mod halted_test;

#[doc(hidden)]
pub use changes::proposal;
#[doc(hidden)]
pub use invoicing::{cycle_terms, wallets};
