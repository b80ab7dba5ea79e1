//! The public contract (`proto`), a library over it, and the command line's verbs. Knows the domain (`reckoner-shard`),
//! nothing of replication.

pub mod backup;
pub mod batch;
pub mod cli;
pub mod client;
mod compare;
mod convert;
pub mod customers;
pub mod db8d293;
pub mod directory;
pub mod effect;
pub mod error;
pub mod export;
pub mod files;
pub mod grpc;
#[doc(hidden)]
pub mod intake;
pub mod invoice;
mod plans;
pub mod positions;
pub mod proto;
mod replay;
mod resolve;
pub mod retry;
pub mod routes;
pub mod task;
pub mod trust;
pub mod wire;
