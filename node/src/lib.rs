//! The commands of the `reckoner` binary that run a node or work on its data directory. The server itself is the crate
//! `reckoner-server`, whose modules are re-exported here.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod demo;
pub mod doctor;

pub use reckoner_server::{
    api, apply, bank, base, contract, drive, gate, http, local, node, outside, peers, replica, routing, start, store,
    tables,
};

/// Restore and recovery of a stopped node.
pub mod offline {
    pub mod command;

    pub use reckoner_server::offline::*;
}
