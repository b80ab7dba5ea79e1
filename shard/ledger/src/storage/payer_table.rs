//! The packed payers of a slot, in order of their keys and in blocks of bytes. A payer so needs no allocation of its
//! own, and a snapshot reads them all front to back. Copies share the blocks that neither has changed.

use std::ops::Range;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;

use crate::payer::PackedPayer;

/// A payer within its slot: the number of its customer, and its name.
pub type PayerKey = (u32, AccountId);

/// A block with more bytes is cut in two, unless they are one payer's. A change moves a half of them on average.
const BLOCK_BYTES: usize = 4 << 10;

/// Payers by key.
#[derive(Clone, Debug, Default)]
pub(super) struct PayerTable {
    /// Each with its first key, so that a search enters one block only.
    blocks: Arc<Vec<(PayerKey, Arc<Block>)>>,
}

/// Neighbours, at least one.
#[derive(Clone, Debug, Default)]
struct Block {
    /// Each with the end of its bytes, and the end of its history within them.
    rows: Vec<(PayerKey, u32, u32)>,
    bytes: Vec<u8>,
}

impl PayerTable {
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub fn get(&self, key: &PayerKey) -> Option<PackedPayer<'_>> {
        let block = &self.blocks.get(self.block_of(|own| own <= key))?.1;
        Some(block.payer(block.rows.binary_search_by(|row| row.0.cmp(key)).ok()?).1)
    }

    /// The payers from the first on of whose key `is_before` is false. It must be true of all keys before that one.
    pub fn from(&self, is_before: impl Fn(&PayerKey) -> bool) -> impl Iterator<Item = (&PayerKey, PackedPayer<'_>)> {
        let blocks = &self.blocks[self.block_of(&is_before)..];
        let first = blocks.first().map_or(0, |(_, block)| block.rows.partition_point(|row| is_before(&row.0)));
        blocks.iter().flat_map(|(_, block)| (0..block.rows.len()).map(|row| block.payer(row))).skip(first)
    }

    /// Puts a payer under a key, in place of the one that was there.
    pub fn insert(&mut self, key: PayerKey, payer: PackedPayer<'_>) {
        let mut at = self.block_of(|own| *own <= key);
        let blocks = Arc::make_mut(&mut self.blocks);
        if blocks.is_empty() {
            blocks.push((key.clone(), Arc::default()));
        }
        let (first, block) = &mut blocks[at];
        let block = Arc::make_mut(block);
        block.put(key, payer);
        first.clone_from(&block.rows[0].0);

        // A large payer ends up alone, so that a change of its neighbours does not copy it.
        let mut end = at + 1;
        while at < end {
            let block = &mut blocks[at].1;
            if block.bytes.len() > BLOCK_BYTES && block.rows.len() > 1 {
                let rest = Arc::make_mut(block).split_off_half();
                blocks.insert(at + 1, (rest.rows[0].0.clone(), Arc::new(rest)));
                end += 1;
            } else {
                at += 1;
            }
        }
    }

    /// Removes a payer, if it is there.
    pub fn remove(&mut self, key: &PayerKey) {
        let at = self.block_of(|own| own <= key);
        let blocks = Arc::make_mut(&mut self.blocks);
        let Some((_, block)) = blocks.get(at) else { return };
        let mut rest = Block::default();
        for (own, payer) in (0..block.rows.len()).map(|row| block.payer(row)).filter(|(own, _)| *own != key) {
            rest.put(own.clone(), payer);
        }
        match rest.rows.first() {
            Some((first, ..)) => blocks[at] = (first.clone(), Arc::new(rest)),
            None => drop(blocks.remove(at)),
        }
    }

    /// The last block whose first key `is_before`, or else the first.
    fn block_of(&self, is_before: impl Fn(&PayerKey) -> bool) -> usize {
        self.blocks.partition_point(|(first, _)| is_before(first)).saturating_sub(1)
    }
}

impl Block {
    fn start_of(&self, row: usize) -> usize {
        row.checked_sub(1).map_or(0, |before| self.rows[before].1 as usize)
    }

    fn bytes_of(&self, row: usize) -> Range<usize> {
        self.start_of(row)..self.start_of(row + 1)
    }

    fn payer(&self, row: usize) -> (&PayerKey, PackedPayer<'_>) {
        (&self.rows[row].0, PackedPayer { bytes: &self.bytes[self.bytes_of(row)], history_end: self.rows[row].2 })
    }

    fn put(&mut self, key: PayerKey, PackedPayer { bytes, history_end }: PackedPayer<'_>) {
        let row = self.rows.binary_search_by(|row| row.0.cmp(&key)).unwrap_or_else(|row| {
            self.rows.reserve_exact(1);
            self.rows.insert(row, (key, self.start_of(row) as u32, 0));
            row
        });
        let old = self.bytes_of(row);
        self.rows[row].2 = history_end;
        self.rows[row..].iter_mut().for_each(|(_, end, _)| *end = *end - old.len() as u32 + bytes.len() as u32);
        self.bytes = [&self.bytes[..old.start], bytes, &self.bytes[old.end..]].concat();
    }

    fn split_off_half(&mut self) -> Block {
        let half = self.rows.len() / 2;
        let start = self.start_of(half);
        let mut rest = Block { rows: self.rows.split_off(half), bytes: self.bytes.split_off(start) };
        rest.rows.iter_mut().for_each(|(_, end, _)| *end -= start as u32);
        self.rows.shrink_to_fit();
        self.bytes.shrink_to_fit();
        rest
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn packed(bytes: &[u8]) -> PackedPayer<'_> {
        PackedPayer { bytes, history_end: bytes.len() as u32 / 2 }
    }

    #[test]
    fn it_is_what_a_tree_is_and_copies_stay_as_they_were() {
        let (mut table, mut tree, mut copies) = (PayerTable::default(), BTreeMap::new(), Vec::new());
        let key = |number: u64| ((number % 500) as u32, ["a", "b"][(number / 500 % 2) as usize].parse().unwrap());
        for step in 0..5_000_u64 {
            let drawn = xxhash_rust::xxh3::xxh3_64(&step.to_le_bytes());
            let size = if step % 97 == 0 { 3 * BLOCK_BYTES } else { (drawn >> 32) as usize % 400 };
            let bytes = vec![step as u8; size];
            table.insert(key(drawn), packed(&bytes));
            tree.insert(key(drawn), bytes);
            if step % 3 == 0 {
                table.remove(&key(drawn >> 16));
                tree.remove(&key(drawn >> 16));
            }
            assert_eq!(table.get(&key(step)), tree.get(&key(step)).map(|bytes| packed(bytes)));
            copies.extend((step % 1_000 == 0).then(|| (table.clone(), tree.clone())));
        }
        assert!(table.blocks.iter().all(|(_, own)| own.bytes.len() <= BLOCK_BYTES || own.rows.len() == 1));

        for (table, tree) in copies.into_iter().chain([(table, tree)]) {
            for from in (0..1_000).step_by(37).map(key) {
                let rows = table.from(|key| *key < from);
                assert!(rows.eq(tree.range(&from..).map(|(key, bytes)| (key, packed(bytes)))), "from {from:?}");
            }
        }
    }
}
