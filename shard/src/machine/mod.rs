//! The machine: `(state, stamped entry, the blobs it names) -> outcomes`. Entries and outcomes as data and as bytes,
//! the state, its views and snapshots.

pub mod changes;
pub mod customers;
pub mod encoding;
pub mod invoicing;
pub mod metering;
pub mod moves;
pub mod pages;
pub mod receivables;
pub mod record;
#[cfg(test)]
mod tests;

pub mod admissible;
pub mod apply;
pub mod authorization;
pub mod command;
pub mod digest;
pub mod halted;
pub mod limits;
pub mod numbering;
pub mod offboarding;
pub mod preview;
pub mod query;
pub mod records;
pub mod simulate;
mod slot_table;
pub mod state;
pub mod takeover;
pub mod totals;
pub mod v3;

#[cfg(test)]
mod halted_test;
