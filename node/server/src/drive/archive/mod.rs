//! The usage archive: publishes the shards' counted records as Parquet files, and copies, erases and deletes them.

mod copy;
pub(crate) mod erasure;
pub(crate) mod location;
pub(crate) mod outboxes;
mod publication;
pub(crate) mod publisher;
mod retention;
pub(crate) mod setting;
pub(crate) mod upkeep;

pub(crate) use location::open;
pub(crate) use outboxes::publish_waiting;
