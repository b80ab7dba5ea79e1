//! Documents that become jobs, and the steps that carry them to the shards.

mod catalogue_check;
mod catalogue_versions;
mod checking;
mod corrections;
pub mod job;
pub(crate) mod merge;
pub(crate) mod opening;
pub(crate) mod price_change;
mod price_warnings;
pub mod recipient;
pub(crate) mod rehearsal;
pub mod step;
pub mod upgrade;
