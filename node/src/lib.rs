//! The process: joins the shard's machine and the meta group's to replication, and serves both.
//!
//! Start at [`node::Node`], whose start-up and shutdown are lists of steps; [`local::LocalCluster`] runs several nodes
//! in one process.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod api;
pub mod backfill;
mod cgroup;
pub mod clock;
pub mod clock_sync;
pub mod clock_watch;
pub mod cluster_time;
pub mod config;
pub mod context;
pub mod counts;
pub mod data;
pub mod datadir;
pub mod demo;
pub mod disk;
mod disk_watch;
pub mod document_sweep;
pub mod draws;
pub mod environment;
pub mod fatal_error;
pub mod health;
mod histogram;
pub mod identity_check;
mod internal;
pub mod joining;
pub mod local;
pub mod memory;
pub mod meta;
pub mod metrics;
pub mod net;
pub mod node;
#[cfg(test)]
mod node_test;
pub mod offline;
pub mod peer_calls;
pub mod peer_channel;
pub mod rebalancer;
pub mod rebuild;
pub mod rebuild_queue;
pub mod recall;
mod reconciler;
pub mod recover;
pub mod replica_manager;
pub mod resources;
pub mod restore;
pub mod slot_migration;
pub mod store;
pub mod supervisor;
mod upgrade;
pub mod workers;
