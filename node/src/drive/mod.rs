//! The loops that make things what the tables say: replicas, members, slots, jobs, closes.

mod agreement;
pub mod backfill;
pub mod clock_watch;
pub mod cycle_clock;
pub(crate) mod disk_watch;
pub mod document_sweep;
pub mod job_runner;
pub(crate) mod levels;
pub mod rebalancer;
pub mod rebuild;
pub(crate) mod reconciler;
pub mod replica_manager;
pub mod slot_migration;
pub mod supervisor;
pub(crate) mod thresholds;
pub(crate) mod upgrade;
pub(crate) mod versions;
