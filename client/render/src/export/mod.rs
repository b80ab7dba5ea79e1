//! A cycle's issued bills as tables and journals for other programs. The same bills give the same bytes.
//! [`run::export`] is the place to begin; [`event_journal::journal`] books the events of some days, payments too.

pub mod by_slot;
pub mod charges;
mod commitments;
mod csv_file;
pub mod dataset;
pub mod event_journal;
pub mod face_value;
pub mod files;
mod focus;
pub(crate) mod journal;
pub mod parquet;
pub mod partitions;
mod plain;
pub(crate) mod prepayments;
pub mod reservations;
pub mod run;
mod sellers;
pub mod table;
mod values;
