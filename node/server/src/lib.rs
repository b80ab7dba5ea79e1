//! The server: joins the shard's machine and the meta group's to replication, and serves both.
//!
//! Each folder imports only those above it in this list:
//!
//! - [`base`]: settings, clock, workers, errors, limits of disk and memory.
//! - [`contract`]: the public calls as their options describe them, and their messages as JSON.
//! - [`store`]: documents and bills on disk.
//! - [`tables`]: what the cluster knows of itself.
//! - [`peers`]: shared resources, and what is fetched from other nodes.
//! - [`replica`]: one replica of one shard.
//! - [`routing`]: the open shards, and the way to any other.
//! - [`apply`]: documents that become jobs.
//! - [`drive`]: loops that make things what the tables say.
//! - [`gate`]: who calls, whether it may, and the audit log.
//! - [`http`]: JSON under `/v1`.
//! - [`api`]: the services, health, metrics, and the server of all these.
//! - [`start`]: how a process becomes a node.
//! - [`offline`]: restore and recovery of a stopped node.
//!
//! Read [`node::Node`] first, whose start-up and shutdown are lists of steps; then [`replica::shard`] and
//! [`drive::replica_manager`]. [`local::LocalCluster`] runs several nodes in one process.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod api;
pub mod apply;
pub mod bank;
pub mod base;
pub mod contract;
pub mod drive;
pub mod gate;
pub mod http;
pub mod local;
pub mod node;
pub mod offline;
pub mod outside;
pub mod peers;
pub mod replica;
pub mod routing;
pub mod start;
pub mod store;
pub mod tables;

#[cfg(test)]
mod node_test;
