//! Looks record ids up and remembers them, in the way of the shard's machine version.

use std::collections::BTreeMap;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::usage::id_runs::{IdFindings, run_key, second_of, time_of, with_state};
use reckoner_core::usage::ids::{IdEntry, IdOwner, RecentId, RecordState, hour_of};
use reckoner_core::usage::recent_ids::QueueSizes;

use crate::machine::state::LiveSlot;

/// Where ids are looked up and remembered.
pub(in crate::machine::metering) enum IdStore<'a> {
    /// Machine version 1: by hour, in memory only. Collects how many ids each owner has gained.
    Hours(BTreeMap<IdOwner, u64>),
    /// In queues, and in the runs that the leader has searched.
    Queues { sizes: &'a mut QueueSizes, findings: &'a IdFindings },
}

impl IdStore<'_> {
    pub fn find(&self, live: &LiveSlot, owner: IdOwner, key: [u64; 2]) -> Option<RecentId> {
        let (known, index) = (&live.data.deduplication, &live.deduplication_index);
        match self {
            IdStore::Hours(_) => known.ids.find(&index.ids, owner, key).map(|entry| with_state(*entry, &[])),
            IdStore::Queues { findings, .. } => known.recent.find_with_time(&index.recent, key).or_else(|| {
                let sealed = findings.find(run_key(live.data.slot, key))?;
                Some(RecentId { entry: IdEntry { key, ..sealed.entry }, ..sealed })
            }),
        }
    }

    /// Whether a run holds exactly this record.
    pub fn is_sealed(&self, live: &LiveSlot, entry: IdEntry) -> bool {
        let IdStore::Queues { findings, .. } = self else { return false };
        findings.contains(IdEntry { key: run_key(live.data.slot, entry.key), ..entry })
    }

    /// Rejects a record whose id was not found, if the id may have been lost or may have expired.
    pub fn check_new(
        &self,
        live: &LiveSlot,
        owner: IdOwner,
        probe: (&str, [u64; 2], Timestamp),
    ) -> Result<(), Refusal> {
        let (IdStore::Queues { findings, .. }, (producer, key, start)) = (self, probe) else { return Ok(()) };
        if findings.unreadable.binary_search(&run_key(live.data.slot, key)).is_ok() {
            let detail = format!(
                "the record cannot be checked for duplicates, because a file of record ids for usage around {start} is \
                 damaged or missing on every node; if the record was not counted, send it under another producer name"
            );
            return Err(Refusal::new(Reason::IdTooOld, detail));
        }
        let recent = &live.data.deduplication.recent;
        match recent.expired_until(&live.deduplication_index.recent, owner, second_of(start)) {
            Some(until) => Err(too_old(producer, Timestamp(time_of(until).0 + SECOND), start)),
            None => Ok(()),
        }
    }

    pub fn insert(
        &mut self,
        live: &mut LiveSlot,
        owner: IdOwner,
        (entry, state): (IdEntry, RecordState),
        start: Timestamp,
    ) {
        let (known, index) = (&mut live.data.deduplication, &mut live.deduplication_index);
        match self {
            IdStore::Hours(gained) => {
                known.ids.insert(&mut index.ids, owner, hour_of(start), entry);
                *gained.entry(owner).or_default() += 1;
            }
            IdStore::Queues { sizes, .. } => {
                known.recent.insert(
                    &mut index.recent,
                    sizes,
                    owner,
                    RecentId { entry, second: second_of(start), state: state.pack() },
                );
            }
        }
    }

    /// Remembers what a correction has made of a record that was found.
    pub fn update(&mut self, live: &mut LiveSlot, owner: IdOwner, id: RecentId) {
        if let IdStore::Queues { sizes, .. } = self {
            live.data.deduplication.recent.update(&mut live.deduplication_index.recent, sizes, owner, id);
        }
    }
}

pub(in crate::machine::metering) fn too_old(producer: &str, known_from: Timestamp, start: Timestamp) -> Refusal {
    let detail = format!(
        "the record is too old to check for duplicates: producer '{producer}' has record ids only for usage since \
         {known_from}, and this record is dated {start}; if the record was not counted, send it under another \
         producer name"
    );
    Refusal::new(Reason::IdTooOld, detail)
}
