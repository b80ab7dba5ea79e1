//! What a node keeps beside its log and snapshots: catalogue documents and bills, each behind a trait with a twin in
//! memory.

pub mod bills;
pub mod blobs;
pub mod catalogues;
pub mod content;
pub mod database;
mod packs;
pub mod probe;
pub mod timed_journal;
pub mod write_behind;
