//! Documents that become jobs, and the steps that carry them to the shards.

mod backdating;
pub mod job;
pub mod recipient;
pub mod step;
pub mod upgrade;
