//! Recognises records that were counted before, by their id or sequence number.

pub(super) mod by_id;
pub(super) mod by_number;
pub(super) mod exact_ids;
pub(super) mod id_memory;
pub(super) mod id_store;
pub(super) mod read_ahead;
pub mod sealing;

#[cfg(test)]
pub(super) mod deduplication_test;
#[cfg(test)]
pub(super) mod sealing_test;
