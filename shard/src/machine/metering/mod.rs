//! Counts usage records exactly once: producers, deduplication and ingest.

mod archiving;
pub(super) mod compact;
mod corrections;
mod counter_address;
pub(super) mod counting;
pub mod deduplication;
mod dry_run;
pub(super) mod early_attributes;
mod first_use;
pub mod ingest;
pub(super) mod load;
pub mod marketplace;
mod meter_history;
pub(super) mod meter_row;
pub mod producers;
pub(super) mod record;
mod restating;
pub(super) mod target;
pub(super) mod undated_usage;
mod window;

#[cfg(test)]
mod meter_history_test;
#[cfg(test)]
pub(super) mod observation_test;
#[cfg(test)]
mod own_rules_test;
#[cfg(test)]
pub(super) mod random_usage_test;
#[cfg(test)]
mod restating_test;
#[cfg(test)]
mod spread_test;
