//! Counts usage records exactly once: producers, deduplication and ingest.

pub(super) mod compact;
mod counting;
pub mod epochs;
mod first_use;
mod id_memory;
pub mod ingest;
pub mod producers;
mod record;
pub(super) mod target;
mod window;

#[cfg(test)]
mod deduplication_test;
#[cfg(test)]
pub(super) mod observation_test;
#[cfg(test)]
mod own_rules_test;
#[cfg(test)]
pub(super) mod random_usage_test;
#[cfg(test)]
mod spread_test;
