//! The open shards of a node, and the way to any shard of the cluster, wherever it is led.

pub mod books;
pub mod calendars;
pub mod context;
mod customer_locks;
pub mod directory;
pub mod epochs;
pub mod identity_check;
pub mod invoice_numbers;
pub(crate) mod job_queue;
pub mod lost_bills;
pub mod numbers;
pub mod payer_search;
pub mod recall;
pub mod roster;
pub mod rows;
mod search;
pub mod shard_client;
pub mod shard_facts;
pub mod usage;
