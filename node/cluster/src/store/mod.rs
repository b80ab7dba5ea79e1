//! Documents, bills and archives on this node's disk, by hash. Each store is a trait with an in-memory fake.

pub mod backups;
pub mod bills;
pub mod blobs;
pub mod catalogues;
mod compression;
pub mod content;
pub mod database;
pub(crate) mod headrooms;
pub mod id_runs;
pub mod packs;
pub(crate) mod parsed_cache;
pub mod probe;
pub mod run_filters;
pub mod run_index;
pub mod timed_journal;
pub mod usage_archive;
pub mod write_behind;
