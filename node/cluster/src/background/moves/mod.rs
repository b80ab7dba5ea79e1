//! Loops that move slots between shards, and gauges between customers.

pub(crate) mod levels;
pub mod rebalancer;
pub mod slot_migration;
