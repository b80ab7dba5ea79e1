//! A cycle's issued bills as tables and journals for other programs. The same bills give the same bytes.
//! [`run::export`] is the place to begin; [`event_journal::journal`] books the events of some days, payments too.

pub mod by_slot;
pub(crate) mod charges;
mod commitments;
pub mod dataset;
pub mod event_journal;
pub(crate) mod files;
mod focus;
mod journal;
pub mod parquet;
pub(crate) mod partitions;
mod plain;
mod prepayments;
pub mod run;
mod sellers;
pub mod table;
