//! The services: each takes calls from the wire, asks, and answers on the wire. Health and metrics are among them.

pub mod accounts;
pub mod backup;
pub mod bills;
pub mod catalogue;
mod close;
pub mod cluster;
mod counters;
pub mod documents;
mod explain;
pub mod guard;
pub mod health;
mod http;
pub mod internal;
pub mod issued;
pub mod metrics;
pub mod nodes;
pub mod server;
mod shards;
#[cfg(test)]
mod strangers_test;
pub mod usage;
mod wire;
