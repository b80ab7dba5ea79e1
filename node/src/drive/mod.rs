//! The loops that make things what the tables say: replicas, members, slots, jobs, closes.

mod agreement;
pub mod backfill;
pub mod bookkeeper;
pub mod clock_watch;
pub mod cycle_clock;
pub(crate) mod disk_watch;
pub mod document_sweep;
mod errands;
pub mod job_runner;
pub(crate) mod levels;
pub(crate) mod provider_book;
pub mod rebalancer;
pub mod rebuild;
pub(crate) mod reconciler;
pub mod replica_manager;
pub mod slot_migration;
pub mod supervisor;
pub(crate) mod thresholds;
pub(crate) mod upgrade;
pub(crate) mod versions;
mod watcher;
pub(crate) mod webhooks;
