//! The stored bytes of log entries, outcomes and snapshots.

pub mod codec;
mod codec_batches;
mod codec_outcome;
pub mod snapshot;
pub(super) mod snapshot_cycles;
pub(super) mod snapshot_root;
pub(super) mod snapshot_rows;
pub(super) mod snapshot_slot;
pub mod wire;
pub(super) mod wire_carried;
pub mod wire_causes;
pub(super) mod wire_ids;
pub mod wire_meters;
pub(super) mod wire_moves;
pub mod wire_pages;
pub(super) mod wire_plain_rows;
pub(super) mod wire_producers;
pub mod wire_records;
pub mod wire_state;
pub(super) mod wire_values;

#[cfg(test)]
mod golden_test;
