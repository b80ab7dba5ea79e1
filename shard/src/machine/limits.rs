//! How much of each limit is used, so that nobody meets one unwarned. What a limit protects, and the way back from it,
//! is said at its constant and in docs/reference/limits.md.

use reckoner_core::usage::counter::{BUCKET_CELLS_MAX, LATE_CELLS_MAX};
use reckoner_core::usage::deduplication::PRODUCERS_MAX;
use reckoner_core::usage::ids::ID_BYTES;
use reckoner_core::usage::observation::OBSERVATIONS_MAX;
use reckoner_core::usage::series::{MEMBERS_PER_SLOT_MAX, METRICS_PER_SLOT_MAX, SERIES_PER_SLOT_MAX};

use super::moves::level_outbox::LEVEL_RECORDS_MAX;
use super::moves::transfer_table::TRANSFERS_PER_SLOT_MAX;
use super::state::{HOMES_PER_SLOT_MAX, LiveSlot, State};

/// One limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// What is limited, in snake case.
    pub name: &'static str,
    /// By the shard, or by the slot that has most.
    pub used: u64,
    pub max: u64,
}

/// Limits of a slot, and how much of each it uses.
type OfSlot = (&'static str, usize, fn(&LiveSlot) -> usize);

const OF_SLOT: &[OfSlot] = &[
    ("slot_accounts", MEMBERS_PER_SLOT_MAX, |live| live.data.series.members.len()),
    ("slot_series", SERIES_PER_SLOT_MAX, |live| live.data.series.rows.len()),
    ("slot_dimensions", METRICS_PER_SLOT_MAX, |live| live.data.series.metrics.len()),
    ("slot_buckets", BUCKET_CELLS_MAX, |live| live.data.counters.buckets.len()),
    ("slot_late_counters", LATE_CELLS_MAX, |live| live.data.counters.late.len()),
    ("slot_kept_values", OBSERVATIONS_MAX, |live| live.data.counters.observations.len()),
    ("slot_producers", PRODUCERS_MAX, |live| live.data.deduplication.producers.len()),
    ("slot_producer_homes", HOMES_PER_SLOT_MAX, |live| live.data.homes.len()),
    ("slot_moved_accounts", TRANSFERS_PER_SLOT_MAX, |live| live.data.transfers().len()),
    ("slot_level_records", LEVEL_RECORDS_MAX, |live| live.data.level_records().len()),
];

impl State {
    /// All limits of usage that callers can meet.
    pub fn limits(&self) -> Vec<Limit> {
        let ids = self.identity.as_ref().map_or(0, |identity| identity.ids_bytes_max);
        let ids = Limit {
            name: "shard_id_bytes",
            used: (self.id_memory.count() + self.queue_sizes.count()) * ID_BYTES,
            max: ids,
        };
        let of_slot = OF_SLOT.iter().map(|(name, max, used)| {
            let used = self.slots.iter().flatten().map(|live| used(live)).max().unwrap_or(0);
            Limit { name, used: used as u64, max: *max as u64 }
        });
        std::iter::once(ids).chain(of_slot).collect()
    }
}
