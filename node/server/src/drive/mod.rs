//! The loops that make things what the tables say: replicas, members, slots, jobs, closes.

// One folder for each subject. Public modules keep the paths they were released with.
pub(crate) mod admin;
pub(crate) mod archive;
pub(crate) mod invoicing;
pub(crate) mod moves;
pub(crate) mod receivables;

pub use admin::{backfill, clock_watch, document_sweep, rebuild, replica_manager};
pub use invoicing::cycle_clock;
pub use moves::{rebalancer, slot_migration};
pub use receivables::bookkeeper;

mod job_cleanup;
pub mod job_runner;
pub(crate) mod reconciler;
pub mod supervisor;
