//! Invoice numbers in a shard: which bills need one, and the numbers that each slot has reserved and used.

pub(super) mod assignment;
pub mod demand;
pub mod register;
pub(super) mod selection;
