//! Converts the stored data of release `db8d293`. It reads that release's backup, and loads a new cluster through the
//! API, so the engine needs no code for the old format.

pub mod backup;
pub mod customer;
pub mod data_directory;
mod image;
mod old_names;
pub mod producers;
