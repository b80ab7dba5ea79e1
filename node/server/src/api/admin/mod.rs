//! Calls for operators and other nodes: access, backup, cluster membership, health and metrics.

pub(super) mod access;
pub(super) mod archive_control;
mod archive_status;
mod audit_log;
mod backlog;
pub mod backup;
pub(super) mod backup_control;
mod backup_status;
pub mod cluster;
mod customer_audit;
pub mod health;
mod holds;
pub mod internal;
pub mod metrics;
pub mod nodes;
mod shards;
pub(super) mod survey;
pub(super) mod test_clock;
pub(super) mod warnings;
