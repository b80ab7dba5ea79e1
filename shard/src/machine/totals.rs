//! What a shard holds in memory, for a status. It takes no view: that would make the next writes copy chunks.

use reckoner_core::usage::ids::ID_BYTES;

use super::state::State;

/// Sums over all slots of a shard.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    pub hierarchies: u64,
    /// Of them, those for which nothing but the next cutoff can become due.
    pub plain: u64,
    /// Series.
    pub counters: u64,
    /// Records in the counters that are in memory.
    pub records: u64,
    /// Bytes that ids of records may take, and do.
    pub ids_bytes_max: u64,
    pub ids_bytes_used: u64,
    /// Ids in runs on disk, and the size of those files.
    pub ids_on_disk: u64,
    pub ids_disk_bytes: u64,
}

impl State {
    /// Its time grows with the slots, and not with what they hold.
    pub fn totals(&self) -> Totals {
        let ids_bytes_max = self.identity.as_ref().map_or(0, |identity| identity.ids_bytes_max);
        let ids_bytes_used = (self.id_memory.count() + self.queue_sizes.count()) * ID_BYTES;
        let mut totals = Totals { ids_bytes_max, ids_bytes_used, ..Totals::default() };
        for run in &self.id_runs.runs {
            totals.ids_on_disk += u64::from(run.ids);
            totals.ids_disk_bytes += run.bytes();
        }
        for slot in self.slots.iter().flatten().map(|live| &live.data) {
            totals.hierarchies += slot.roots.by_name().len() as u64;
            totals.plain += u64::from(slot.roots.standings().quiet);
            if !slot.series.rows.is_empty() {
                totals.counters += slot.series.rows.len() as u64;
                totals.records += slot.counters.records();
            }
        }
        totals
    }
}
