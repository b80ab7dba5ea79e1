//! The shard's part of the usage archive. Counted records wait in the outbox until the leader has published them.

mod command;
mod outbox;
#[cfg(test)]
pub(super) mod outbox_test;
pub(super) mod wire;

pub use command::ArchiveCommand;
pub use outbox::{ArchiveFile, Block, FILE_BLOCKS_MAX, Outbox};
