//! Runs the shards of a cluster. Each module imports only those above it in this list:
//!
//! - [`store`]: documents and bills on disk.
//! - [`metadata`]: the nodes, shard map, jobs and tokens of the cluster.
//! - [`peers`]: shared resources, and fetching from other nodes.
//! - [`replica`]: one replica of one shard.
//! - [`routing`]: the open shards, and calls to any other.
//! - [`apply`]: jobs that apply documents.
//! - [`background`]: loops for closing, collection, rebalancing and repair.

// Calls between shards nest deeper than the compiler looks by default.
#![recursion_limit = "256"]

pub mod apply;
pub mod background;
pub mod metadata;
pub mod peers;
pub mod replica;
pub mod routing;
pub mod store;
