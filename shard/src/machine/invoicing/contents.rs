//! What a state names by hash and does not contain: bills, the counters that they were made of, pages of history,
//! which name more of both, and runs of record ids. Where they are kept, and how they reach another node, is not known
//! here.

use std::collections::BTreeSet;

use super::history::HistoryPage;
use crate::base::hash::Hash;
use crate::base::id::Slot;
use crate::base::refusal::Refusal;
use crate::base::time::CycleId;
use crate::machine::query::View;
use crate::machine::records::Block;
use crate::usage::id_runs::{ID_RUN_SLOT, IdRun, time_of};

/// Names a bill's body, an archive of counters, a page of history or a run of ids. They are kept in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId {
    pub cycle: CycleId,
    /// The root's.
    pub slot: Slot,
    /// blake3 of the bytes.
    pub hash: Hash,
}

/// Reads a page of history or a stored body from this node's disk, if it is there.
pub type PageReader<'a> = &'a dyn Fn(&ContentId) -> Option<Vec<u8>>;

impl ContentId {
    /// Bytes of an id.
    pub const BYTES: usize = 38;

    /// A run is filed under the month in which it was sealed.
    pub fn of_id_run(run: &IdRun) -> ContentId {
        ContentId { cycle: time_of(run.sealed_at).cycle(), slot: ID_RUN_SLOT, hash: run.hash }
    }

    pub fn is_id_run(&self) -> bool {
        self.slot == ID_RUN_SLOT
    }

    /// As it travels between nodes and stands in backups: cycle (4 bytes) and slot (2), big endian, and the hash.
    pub fn to_bytes(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..4].copy_from_slice(&self.cycle.ordinal().to_be_bytes());
        bytes[4..6].copy_from_slice(&self.slot.0.to_be_bytes());
        bytes[6..].copy_from_slice(&self.hash);
        bytes
    }

    /// Reads what [`ContentId::to_bytes`] wrote; `None` for anything else.
    pub fn from_bytes(bytes: &[u8]) -> Option<ContentId> {
        let (cycle, rest) = bytes.split_first_chunk::<4>()?;
        let (slot, hash) = rest.split_first_chunk::<2>()?;
        let cycle = CycleId::from_ordinal(u32::from_be_bytes(*cycle))?;
        Some(ContentId { cycle, slot: Slot(u16::from_be_bytes(*slot)), hash: hash.try_into().ok()? })
    }
}

impl Block {
    /// The id of a sealed block's bytes.
    pub fn content(&self) -> ContentId {
        ContentId { cycle: self.since.cycle(), slot: ID_RUN_SLOT, hash: self.hash }
    }
}

impl View {
    /// The cycles of which the state names anything.
    pub fn billed_cycles(&self) -> BTreeSet<CycleId> {
        let mut cycles = BTreeSet::new();
        for (_, root) in self.slots.values().flat_map(|slot| slot.roots.not_plain()) {
            let in_memory = || std::iter::successors(Some(root.oldest_in_memory()), |cycle| Some(cycle.next()));
            cycles.extend(in_memory().take_while(|cycle| *cycle < root.closing().unwrap_or(root.open())));
            let is_covered = root.summary().is_some_and(|summary| {
                let count = (summary.newest_billed.ordinal() + 1).saturating_sub(summary.oldest_in_memory.ordinal());
                in_memory().take(count as usize).all(|cycle| cycles.contains(&cycle))
            });
            if !is_covered {
                cycles.extend(root.peek().cycles.off_cycle.iter().map(|bills| bills.run.cycle));
            }
        }
        cycles
            .into_iter()
            .chain(self.slots.values().flat_map(|slot| slot.pages.iter().map(|(cycle, _)| *cycle)))
            .chain(self.slots.values().flat_map(|slot| slot.books.contents().map(|(cycle, _)| cycle)))
            .chain(self.id_run_contents().map(|id| id.cycle))
            .collect()
    }

    /// The runs of record ids that the shard has or that its slots carry, and the blocks of its outbox. A node stores
    /// both alike, and deletes them when no state names them.
    pub fn id_run_contents(&self) -> impl Iterator<Item = ContentId> {
        let carried = self.slots.values().flat_map(|slot| &slot.deduplication.recent.carried);
        let blocks = self.outbox.sealed().iter().map(Block::content);
        self.id_runs.runs.iter().chain(carried).map(ContentId::of_id_run).chain(blocks)
    }

    /// The pages of history that a cycle has.
    pub fn pages_of(&self, cycle: CycleId) -> Vec<ContentId> {
        let slots = self.slots.values();
        slots.flat_map(|own| own.pages_of(cycle).map(|hash| ContentId { cycle, slot: own.slot, hash })).collect()
    }

    /// What the state itself names of a cycle, each once and in order. Its pages name more: [`named_by_page`].
    pub fn contents_of(&self, cycle: CycleId) -> Vec<ContentId> {
        let mut contents = self.pages_of(cycle);
        for slot in self.slots.values() {
            let billed = slot.roots.not_plain().filter(|(_, root)| {
                root.summary().is_none_or(|summary| (summary.oldest_in_memory..=summary.newest_billed).contains(&cycle))
            });
            let named = billed.flat_map(|(_, root)| Vec::from_iter(root.peek().cycles.contents_of(cycle)));
            let of_books = slot.books.contents().filter(|own| own.0 == cycle).map(|(_, hash)| hash);
            contents.extend(named.chain(of_books).map(|hash| ContentId { cycle, slot: slot.slot, hash }));
        }
        contents.extend(self.id_run_contents().filter(|id| id.cycle == cycle));
        contents.sort_unstable();
        contents.dedup();
        contents
    }

    /// Whether slots are on their way from or to another shard.
    pub fn is_moving(&self) -> bool {
        self.migrations.is_under_way()
    }
}

/// The bills and archives that a page of history names.
///
/// # Errors
/// A newer program wrote the page.
pub fn named_by_page(page: &ContentId, bytes: &[u8]) -> Result<Vec<ContentId>, Refusal> {
    let hashes = HistoryPage::read(bytes)?.contents(page.cycle)?;
    Ok(hashes.into_iter().map(|hash| ContentId { hash, ..*page }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_was_written() {
        let id = ContentId { cycle: "2024-09".parse().unwrap(), slot: Slot(4_095), hash: [7; 32] };
        let bytes = id.to_bytes();
        assert_eq!(ContentId::from_bytes(&bytes), Some(id));
        assert_eq!((ContentId::from_bytes(&bytes[1..]), ContentId::from_bytes(&[])), (None, None));
        assert_eq!(ContentId::from_bytes(&[u8::MAX; ContentId::BYTES]), None, "no such cycle is kept");
    }
}
