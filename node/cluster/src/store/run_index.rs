//! What a node keeps in memory of a run of record ids in order to search it with at most one small read per id: a
//! Bloom filter, and the first key and a checksum of each block. Together they take under 2 bytes per id.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use fastbloom::BloomFilter;
use parking_lot::RwLock;
use reckoner_core::base::hash::Hash;
use reckoner_core::content::ContentId;
use reckoner_core::usage::id_runs::{RUN_HEADER_BYTES, decode_ids, run_entries};
use reckoner_core::usage::ids::RecentId;

use super::bills::BillStore;

/// About one new id in 800 is read from disk in vain.
pub(super) const FILTER_BITS_PER_ID: usize = 14;

/// A block of 170 ids is about 6 KiB.
const BLOCK_IDS: usize = 170;

/// The indexes of the runs that this node has searched, by hash. An index is built when its run is first needed.
#[derive(Default)]
pub struct RunIndexes(RwLock<BTreeMap<Hash, Arc<RunIndex>>>);

impl RunIndexes {
    pub fn get(&self, hash: &Hash) -> Option<Arc<RunIndex>> {
        self.0.read().get(hash).cloned()
    }

    pub fn insert(&self, hash: Hash, index: Arc<RunIndex>) {
        self.0.write().insert(hash, index);
    }

    pub fn remove(&self, hash: &Hash) {
        self.0.write().remove(hash);
    }

    pub fn retain(&self, needed: &BTreeSet<Hash>) {
        self.0.write().retain(|hash, _| needed.contains(hash));
    }
}

pub struct RunIndex {
    filter: BloomFilter,
    blocks: Vec<Block>,
    ids: usize,
    /// Bytes of each id.
    width: usize,
}

struct Block {
    first: [u64; 2],
    checksum: u32,
}

/// Keys are hashes already. The same id in another slot differs only in the second half.
pub(super) fn filter_hash(key: [u64; 2]) -> u64 {
    key[0] ^ key[1].wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl RunIndex {
    /// Indexes a run whose bytes have been checked against its hash.
    ///
    /// # Errors
    /// A newer binary wrote the run.
    pub fn build(run: &[u8]) -> Result<RunIndex, String> {
        let (entries, width) = run_entries(run)?;
        let ids = entries.len() / width;
        let mut filter =
            BloomFilter::with_num_bits(ids.max(1) * FILTER_BITS_PER_ID).seed(&0).expected_items(ids.max(1));
        for id in decode_ids((entries, width)) {
            filter.insert_hash(filter_hash({ id.entry }.key));
        }
        let block = |entries: &[u8]| {
            let first = decode_ids((entries, width)).next()?.entry;
            Some(Block { first: first.key, checksum: crc32c::crc32c(entries) })
        };
        Ok(RunIndex { filter, blocks: entries.chunks(BLOCK_IDS * width).filter_map(block).collect(), ids, width })
    }

    /// False if the run certainly lacks the key.
    pub fn may_have(&self, key: [u64; 2]) -> bool {
        self.filter.contains_hash(filter_hash(key))
    }

    /// The entries that the run has for these keys. Blocks.
    ///
    /// # Errors
    /// The file is missing or has changed since it was indexed.
    pub fn find(&self, store: &dyn BillStore, id: &ContentId, keys: &[[u64; 2]]) -> io::Result<Vec<RecentId>> {
        let block_of = |key: &[u64; 2]| self.blocks.partition_point(|block| block.first <= *key).checked_sub(1);
        let mut wanted: Vec<(usize, [u64; 2])> = keys.iter().filter_map(|key| Some((block_of(key)?, *key))).collect();
        wanted.sort_unstable();
        let by_block = || wanted.chunk_by(|one, next| one.0 == next.0);
        let parts: Vec<Range<usize>> = by_block().map(|keys| self.bytes_of(keys[0].0)).collect();
        let blocks = store.read_id_run(id, &parts)?.ok_or(io::ErrorKind::NotFound)?;

        let mut found = Vec::new();
        for (keys, bytes) in by_block().zip(blocks) {
            if crc32c::crc32c(&bytes) != self.blocks[keys[0].0].checksum {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let is_wanted = |id: &RecentId| keys.binary_search_by_key(&{ id.entry }.key, |(_, key)| *key).is_ok();
            found.extend(decode_ids((&bytes, self.width)).filter(is_wanted));
        }
        Ok(found)
    }

    fn bytes_of(&self, block: usize) -> Range<usize> {
        let offset = |block: usize| RUN_HEADER_BYTES + (block * BLOCK_IDS).min(self.ids) * self.width;
        offset(block)..offset(block + 1)
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::usage::id_runs::{ID_RUN_SLOT, encode_run};
    use reckoner_core::usage::ids::{IdEntry, key_of};

    use super::*;
    use crate::store::bills::MemoryBills;

    #[test]
    fn every_id_is_found_in_under_two_bytes_of_memory_and_damage_is_noticed() {
        let entry = |number: u32| IdEntry { key: key_of("p", 0, &number.to_le_bytes()), series: 1, content: number };
        let all = Vec::from_iter((0..10_000).map(|number| RecentId { entry: entry(number), second: number, state: 8 }));
        let mut sorted = all.clone();
        sorted.sort_by_key(|id| { id.entry }.key);
        let mut run = encode_run(&sorted, true);
        let index = RunIndex::build(&run).unwrap();
        assert!(index.filter.num_bits() / 8 + size_of_val(&index.blocks[..]) < 2 * 10_000);

        let keys: Vec<_> = (0..20_000).map(|number| entry(number).key).filter(|key| index.may_have(*key)).collect();
        assert!(keys.len() < 10_000 + 50, "{} ids pass the filter", keys.len());
        let id = ContentId { cycle: "2024-09".parse().unwrap(), slot: ID_RUN_SLOT, hash: [0; 32] };
        let store = MemoryBills::default();
        store.put(vec![(id, run.clone().into())]).unwrap();
        let mut found = index.find(&store, &id, &keys).unwrap();
        found.sort_by_key(|id| id.second);
        assert_eq!(found, all);

        run[100_000] ^= 1;
        store.put(vec![(id, run.into())]).unwrap();
        assert_eq!(index.find(&store, &id, &keys).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
