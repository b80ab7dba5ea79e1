//! What replication keeps: the journal of all groups, one group's log over it, and snapshots by generation. Each has
//! a twin in memory.

pub mod database;
pub mod disk;
pub mod ends;
pub mod engine;
pub mod files;
pub mod generation;
pub mod journal;
pub(crate) mod log;
pub mod memory;
pub mod page_cache;
pub mod pages;
mod record;
mod removal;
pub mod snapshot;
mod tail;
mod volumes;
mod writer;

#[cfg(test)]
mod database_test;
#[cfg(test)]
mod engine_test;
#[cfg(test)]
mod generation_test;
#[cfg(test)]
mod suite_test;
