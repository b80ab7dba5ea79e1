//! Calls that record and query usage.

pub(crate) mod authorizations;
pub(super) mod costs;
pub(super) mod counters;
pub(super) mod dry_run;
mod refusals;
pub mod usage;
pub(super) mod usage_query;
