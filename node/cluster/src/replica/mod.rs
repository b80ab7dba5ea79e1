//! One replica of one shard: its state, the bills that it folds, and whether it equals the others.

pub mod actor;
pub mod authorization;
pub mod billing;
pub mod bills_due;
pub mod commitments;
pub mod completeness;
pub mod consistency_check;
mod content_writer;
mod due_work;
pub mod folds;
mod older_true_ups;
pub mod payment_recall;
pub mod plain_folds;
pub mod registry;
mod scrub;
pub mod shard;
pub mod stored_bills;
