//! The settings, clock, errors, workers and resource limits of a node. It knows no shard and no other node.

pub mod admission;
pub mod clock;
pub mod config;
pub mod counts;
pub mod datadir;
pub(crate) mod db8d293;
pub mod draws;
pub mod error;
pub mod failing_actions;
pub mod fatal_error;
pub mod generations;
pub mod host;
pub mod injected_bug;
pub mod internal;
pub mod logging;
pub mod mail_link;
pub mod net;
pub(crate) mod producer_activity;
pub mod raters;
pub mod refused_records;
pub mod session_link;
pub mod test_clock;
pub mod tls;
pub mod workers;
