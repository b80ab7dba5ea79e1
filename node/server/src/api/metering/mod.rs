//! Calls that record and query usage.

pub(super) mod counters;
mod refusals;
pub mod usage;
pub(super) mod usage_query;
