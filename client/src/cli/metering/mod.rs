//! Commands that push and query usage.

pub mod consume;
pub(super) mod problems;
pub mod push;
pub mod push_arguments;
mod survey;
pub mod usage;
