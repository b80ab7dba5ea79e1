//! What the cluster knows of itself: nodes, shard map, catalogue versions, jobs. Pure, but for the meta group.

pub mod access;
pub(crate) mod access_log;
pub mod access_rows;
mod catalogues;
pub mod command;
pub mod commerce;
pub mod group;
mod job_rows;
pub mod layout;
pub mod numbering;
pub mod plan;
mod reservations;
pub mod state;
pub(crate) mod stored_replies;
pub mod survival;
pub mod topology;
pub mod usage_archive;
pub mod waits;
