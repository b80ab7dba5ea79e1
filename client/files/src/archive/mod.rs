//! The usage archive: Parquet files of counted records, in a folder or an S3 bucket.
//!
//! ```text
//! _owner                                                  the id of the only cluster that writes here
//! cycle=2026-09/CLUSTER-SHARD-NUMBER-FIRST-LAST.parquet   rows of the slots FIRST to LAST, by customer and position
//! ```
//!
//! Nothing here starts a thread or task. Async methods wait for the store, and plain functions do the CPU work, so
//! the caller decides where that runs.

mod encode;
mod erase;
mod name;
mod read;
mod scan;
mod schema;
mod store;
#[cfg(test)]
mod tests;
mod write;

pub use encode::encode;
pub use erase::without_properties;
pub use name::FileName;
pub use read::{Row, read_rows};
pub use scan::{Cursor, Scan, Selection};
pub use store::{Archive, parse_location};
