//! What a state names by hash and does not contain: bills, the counters that they were made of, pages of history,
//! which name more of both, and runs of record ids. Where they are kept, and how they reach another node, is not known
//! here.

use std::collections::BTreeSet;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::usage::id_runs::ID_RUN_SLOT;

use crate::machine::command::Effect;
use crate::machine::query::View;
use crate::machine::records::Block;

/// Reads a page of history or a stored body from this node's disk, if it is there.
pub type PageReader<'a> = &'a dyn Fn(&ContentId) -> Option<Vec<u8>>;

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
        for customer in self.slots.values().flat_map(|slot| slot.roots.iter()) {
            let in_memory = || std::iter::successors(Some(customer.oldest_in_memory()), |cycle| Some(cycle.next()));
            cycles.extend(in_memory().take_while(|cycle| *cycle < customer.closing().unwrap_or(customer.open())));
            let mut billed = in_memory().take_while(|cycle| *cycle <= customer.newest_billed());
            if !billed.all(|cycle| cycles.contains(&cycle)) {
                cycles.extend(customer.cycles().off_cycle.iter().map(|bills| bills.run.cycle));
            }
        }
        cycles
            .into_iter()
            .chain(self.slots.values().flat_map(|slot| slot.pages.iter().map(|page| page.cycle)))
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

    /// The pages of a cycle that the state itself names. An index among them names more.
    pub fn pages_of(&self, cycle: CycleId) -> Vec<ContentId> {
        let pages = self.slots.values().flat_map(|data| data.pages.iter().map(|page| (data.slot, page)));
        pages
            .filter(|(_, page)| page.cycle == cycle)
            .map(|(slot, page)| ContentId { cycle, slot, hash: page.hash })
            .collect()
    }

    /// What the state itself names of a cycle, each once and in order. Its pages name more.
    pub fn contents_of(&self, cycle: CycleId) -> Vec<ContentId> {
        let mut contents = self.pages_of(cycle);
        for slot in self.slots.values() {
            let billed = slot
                .roots
                .iter()
                .filter(|customer| (customer.oldest_in_memory()..=customer.newest_billed()).contains(&cycle));
            let named = billed.flat_map(|customer| Vec::from_iter(customer.cycles().contents_of(cycle)));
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

/// Hands a content to the node, and answers its hash.
pub(in crate::machine) fn emit(slot: Slot, cycle: CycleId, bytes: Vec<u8>, effects: &mut Vec<Effect>) -> Hash {
    let hash = *blake3::hash(&bytes).as_bytes();
    effects.push(Effect::ContentMade { slot, cycle, hash, bytes });
    hash
}

pub(in crate::machine) fn unreadable(why: impl std::fmt::Display) -> Refusal {
    Refusal::new(Reason::InvalidDocument, format!("an archived cycle cannot be read: {why}"))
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
