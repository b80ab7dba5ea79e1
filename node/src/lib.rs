//! The commands of the `reckoner` binary that run a node or work on its data directory. The server itself is the crate
//! `reckoner-server`.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod demo;
pub mod doctor;
pub mod offline;
