//! A node's shared resources, and what it gets from other nodes: documents, bills, the time.

pub mod blobs;
pub mod calls;
pub mod channel;
pub mod check_results;
pub mod clock_sync;
pub mod cluster_time;
pub mod contents;
pub mod feed;
pub mod history;
pub mod id_search;
pub mod payment_pages;
pub mod rebuild_queue;
pub mod resources;
