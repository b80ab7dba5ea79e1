//! The services: each takes calls from the wire, asks, and answers on the wire. Health and metrics are among them.

mod access;
pub mod accounts;
mod allowance;
pub mod backup;
mod bill_run;
pub mod bills;
pub mod catalogue;
mod close;
pub mod cluster;
mod counters;
pub mod documents;
mod explain;
pub mod guard;
pub mod health;
mod import;
pub mod internal;
pub mod issued;
mod jobs;
pub mod metrics;
pub mod nodes;
mod overview;
mod pages;
mod papers;
mod refusals;
pub mod server;
mod shards;
mod sign_up;
#[cfg(test)]
mod strangers_test;
mod subscriptions;
mod survey;
mod texts;
pub mod usage;
mod usage_query;
mod wire;
