//! A cycle's issued bills as tables and journals for other programs. The same bills give the same bytes.
//! [`run::export`] is the place to begin.

mod charges;
mod commitments;
pub mod dataset;
mod focus;
mod journal;
pub mod parquet;
mod plain;
pub mod run;
pub mod table;
