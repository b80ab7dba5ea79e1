//! Calls that record and query usage.

pub(crate) mod authorizations;
pub(super) mod costs;
pub(super) mod counters;
pub(super) mod dry_run;
mod id_lookup;
pub(super) mod records;
mod refusals;
pub mod usage;
pub(super) mod usage_query;
