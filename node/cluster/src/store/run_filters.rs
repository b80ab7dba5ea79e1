//! Bloom filters over groups of a shard's newest runs of record ids. They find a retry that has another usage time than
//! its record, without asking every run.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use fastbloom::BloomFilter;
use parking_lot::Mutex;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::ShardId;
use reckoner_core::usage::id_runs::{IdProbe, IdRun};

use super::run_index::{FILTER_BITS_PER_ID, filter_hash};

/// The ids of a node that are recognised at any usage time. With their runs' own indexes they take 256 MiB.
const IDS_MAX: u64 = 70_000_000;

/// A filter has room for this many runs like its first.
const GROUP_RUNS: u64 = 64;

/// The filters of a node's shards.
#[derive(Default)]
pub struct RunFilters(Mutex<BTreeMap<ShardId, Arc<tokio::sync::RwLock<ShardFilters>>>>);

impl RunFilters {
    /// A shard's filters, and the number of ids that they may cover.
    pub fn of(&self, shard: ShardId) -> (Arc<tokio::sync::RwLock<ShardFilters>>, u64) {
        let mut all = self.0.lock();
        (all.entry(shard).or_default().clone(), IDS_MAX / all.len() as u64)
    }

    /// Frees the filters of shards that the node no longer hosts.
    pub fn retain(&self, hosted: &BTreeSet<ShardId>) {
        self.0.lock().retain(|shard, _| hosted.contains(shard));
    }
}

#[derive(Default)]
pub struct ShardFilters {
    /// The number of the newest run that has been added or passed over.
    pub newest: u64,
    /// Oldest first.
    groups: VecDeque<RunGroup>,
}

struct RunGroup {
    filter: BloomFilter,
    capacity: u64,
    ids: u64,
    runs: Vec<IdRun>,
}

impl ShardFilters {
    /// The runs that are still to be added: the newest ones that fit into `ids_max`, oldest first.
    pub fn missing<'r>(&self, runs: &'r [IdRun], ids_max: u64) -> &'r [IdRun] {
        let mut ids = 0;
        let fits = |run: &&IdRun| {
            ids += u64::from(run.ids);
            run.number > self.newest && ids <= ids_max
        };
        &runs[runs.len() - runs.iter().rev().take_while(fits).count()..]
    }

    pub fn add(&mut self, run: IdRun, keys: impl Iterator<Item = [u64; 2]>) {
        let ids = u64::from(run.ids);
        if self.groups.back().is_none_or(|group| group.ids + ids > group.capacity) {
            let capacity = (GROUP_RUNS * ids).max(1);
            let filter = BloomFilter::with_num_bits(capacity as usize * FILTER_BITS_PER_ID)
                .seed(&0)
                .expected_items(capacity as usize);
            self.groups.push_back(RunGroup { filter, capacity, ids: 0, runs: Vec::new() });
        }
        let group = self.groups.back_mut().expect("a group was just added");
        keys.for_each(|key| _ = group.filter.insert_hash(filter_hash(key)));
        group.ids += ids;
        group.runs.push(run);
    }

    /// Drops the oldest groups while there are too many ids, and those whose runs have expired. Returns their runs.
    pub fn trim(&mut self, runs: &[IdRun], ids_max: u64) -> Vec<Hash> {
        let is_known = |run: &IdRun| runs.binary_search_by_key(&run.number, |known| known.number).is_ok();
        let (mut ids, mut dropped) = (self.groups.iter().map(|group| group.ids).sum::<u64>(), Vec::new());
        self.groups.retain(|group| {
            let is_kept = ids <= ids_max && group.runs.iter().any(is_known);
            if !is_kept {
                ids -= group.ids;
                dropped.extend(group.runs.iter().map(|run| run.hash));
            }
            is_kept
        });
        dropped
    }

    /// The number of each run that may have a probe's key, with the probe.
    pub fn matches<'p>(&self, probes: &'p [IdProbe]) -> Vec<(u64, &'p IdProbe)> {
        let mut matches = Vec::new();
        for group in &self.groups {
            for probe in probes.iter().filter(|probe| group.filter.contains_hash(filter_hash(probe.key))) {
                let runs = group.runs.iter().filter(|run| run.slots.contains(probe.slot));
                matches.extend(runs.map(|run| (run.number, probe)));
            }
        }
        matches
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::id::Slot;
    use reckoner_core::placement::SlotRange;
    use reckoner_core::usage::ids::key_of;

    use super::*;

    #[test]
    fn the_newest_ids_are_found_and_the_oldest_make_room() {
        let key = |run: u64, id: u64| key_of("p", 0, &(run * 100 + id).to_le_bytes());
        let slots = SlotRange { first: 0, last: 9 };
        let run = |number| IdRun { number, hash: [number as u8; 32], slots, from: 0, until: 0, sealed_at: 0, ids: 100 };
        let (runs, mut filters) = (Vec::from_iter((1..=200).map(run)), ShardFilters::default());
        assert_eq!(filters.missing(&runs, 15_000), &runs[50..]);
        for run in &runs[50..] {
            filters.add(*run, (0..100).map(|id| key(run.number, id)));
            filters.newest = run.number;
        }
        let finds = |filters: &ShardFilters, run, slot| {
            let probes = [IdProbe { slot: Slot(slot), second: 7, key: key(run, 42) }];
            filters.matches(&probes).iter().any(|(number, _)| *number == run)
        };
        assert_eq!([50, 51, 200].map(|run| finds(&filters, run, 9)), [false, true, true]);
        assert!(!finds(&filters, 200, 10) && filters.missing(&runs, 15_000).is_empty());

        assert_eq!(filters.trim(&runs, 14_999).len(), 64);
        assert_eq!([114, 115].map(|run| finds(&filters, run, 9)), [false, true]);
        assert_eq!(filters.trim(&runs[178..], 14_999).len(), 64);
    }
}
