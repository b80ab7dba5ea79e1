//! Commands for operators: access, backup, nodes and shards.

pub mod access;
pub(crate) mod archive;
mod audit_export;
mod audit_verify;
pub mod backup;
mod backup_repository;
pub mod checks;
pub mod cluster;
pub mod nodes;
pub mod shards;
mod test_clock;
