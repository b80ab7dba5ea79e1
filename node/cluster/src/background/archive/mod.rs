//! The usage archive: publishes the shards' counted records as Parquet files, and copies, erases and deletes them.

mod copy;
pub mod erasure;
pub mod location;
pub mod outboxes;
mod publication;
pub mod publisher;
mod retention;
pub mod setting;
pub(crate) mod upkeep;

pub use location::open;
pub use outboxes::publish_waiting;
