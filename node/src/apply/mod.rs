//! Documents that become jobs, and the steps that carry them to the shards.

pub mod job;
pub mod step;
