//! Counts usage records exactly once: producers, deduplication and ingest.

mod archiving;
mod by_id;
mod by_number;
pub(super) mod compact;
mod corrections;
mod counter_address;
pub(super) mod counting;
mod dry_run;
pub(super) mod early_attributes;
pub mod epochs;
mod exact_ids;
mod first_use;
mod id_memory;
mod id_store;
pub mod ingest;
pub(super) mod load;
mod meter_history;
pub(super) mod meter_row;
pub(super) mod proceeds;
pub mod producer_history;
pub mod producers;
mod read_ahead;
pub(super) mod record;
mod restating;
pub mod sealing;
pub(super) mod seller_limits;
pub(super) mod target;
pub(super) mod undated_usage;
mod window;

#[cfg(test)]
mod deduplication_test;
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
mod sealing_test;
#[cfg(test)]
mod seller_limits_test;
#[cfg(test)]
mod spread_test;
