//! What every part of a node stands on. It knows no shard and no other node.

pub mod admission;
pub(crate) mod cgroup;
pub mod clock;
pub mod config;
pub mod counts;
pub mod datadir;
pub(crate) mod db8d293;
pub mod disk;
pub mod draws;
pub mod error;
pub mod failing_actions;
pub mod fatal_error;
pub mod generations;
pub(crate) mod identity;
#[doc(hidden)]
#[doc(hidden)]
pub mod injected_bug;
pub mod internal;
pub mod logging;
pub mod mail_link;
pub mod memory;
pub mod net;
mod placement;
#[doc(hidden)]
pub mod process;
pub(crate) mod producer_activity;
pub mod raters;
pub mod refused_records;
pub(crate) mod session_link;
#[doc(hidden)]
pub mod test_clock;
pub mod tls;
pub mod workers;
