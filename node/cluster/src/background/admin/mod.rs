//! Loops that maintain replicas, check clocks and disks, and upgrade shards.

pub mod audit_archive;
pub mod backfill;
pub mod backup_schedule;
pub mod clock_watch;
pub mod disk_watch;
pub mod document_sweep;
pub mod id_filters;
pub mod rebuild;
pub mod replica_manager;
pub mod upgrade;
pub(crate) mod versions;
