//! The API of a node, and its start-up. Each module imports only those above it in this list:
//!
//! - [`schema`]: the public calls as their options describe them, and their messages as JSON.
//! - [`access`]: authentication, authorization and the audit log.
//! - [`http`]: JSON under `/v1`.
//! - [`api`]: the services, health and metrics.
//! - [`start`]: founding or joining a cluster.
//! - [`offline`]: restore and recovery of a stopped node.
//!
//! Start at [`node::Node`]. [`local::LocalCluster`] runs several nodes in one process.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod access;
pub mod api;
pub mod http;
pub mod local;
pub mod node;
pub mod offline;
pub mod schema;
pub mod start;

#[cfg(test)]
mod tests;
