//! A shard's life on this node: who owns its state, who may send it work, who closes its cycles.

pub mod admission;
pub mod billing;
pub mod bills_due;
pub mod blobs;
pub mod check_results;
pub mod completeness;
pub mod consistency_check;
pub mod contents;
pub mod cycle_clock;
pub mod directory;
pub mod epochs;
pub mod folds;
pub mod history;
mod levels;
pub mod owner;
pub mod registry;
pub mod shard;
pub mod shard_client;
mod thresholds;
mod versions;
