//! Documents that become jobs, and the steps that carry them to the shards.

mod catalogue_check;
mod catalogue_versions;
mod checking;
mod corrections;
pub mod job;
pub mod merge;
pub mod opening;
pub mod price_change;
mod price_warnings;
pub mod recipient;
pub mod rehearsal;
pub mod step;
pub mod upgrade;
