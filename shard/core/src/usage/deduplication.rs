//! "Was this record counted before?" For one slot, everything that answers it is here, and moves with the slot: numbers
//! by producer, ids by producer and customer, and what was forgotten of both. What was forgotten is never taken on
//! trust.

use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::chunks::Chunks;
use super::ids::{IdIndex, Ids, ProducerHash, id_owner, producer_hash};
use super::inherited_ids::InheritedIds;
use super::numbers::{NumberStatus, Numbers};
use super::recent_ids::{RecentIds, RecentIndex};
use crate::base::refusal::{Reason, Refusal};

/// Producers by number of one slot: 100 MB. They leave some time after their months are closed.
pub const PRODUCERS_MAX: usize = 1 << 20;

/// So many producers stay, however old their usage is: a resend is recognised as long as there is room.
const RETAINED_PRODUCERS: usize = 4_096;

/// Names of producers that left: 16 bytes each. Beyond, the older half of their months is forgotten for everybody.
const DEPARTED_MAX: usize = 1 << 20;

/// Contents that are remembered of a producer that sends numbers by themselves, so that another record under an old
/// number is told.
const CONTENTS_MAX: usize = 64;

/// What one slot knows of a producer that numbers its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub name: Arc<str>,
    pub numbers: Numbers,
    /// Ordinal of the newest cycle that it has usage in.
    pub cycle: u32,
    /// Hashes of records by number: of its first here, and of the latest that came by themselves.
    pub contents: Option<Arc<Vec<(u64, u32)>>>,
}

/// Producers that left, and months before which nothing can be told apart any more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DepartedProducers {
    /// Hash of the name and newest cycle with usage, sorted by hash.
    pub producers: Vec<(ProducerHash, u32)>,
    /// Up to this cycle nobody's usage is known; 0 where everybody's is.
    pub everybody: u32,
    /// The cycle whose end was the last occasion to leave.
    pub looked_at: u32,
}

impl DepartedProducers {
    fn index_of(&self, producer: ProducerHash) -> Option<usize> {
        self.producers.binary_search_by_key(&producer, |(own, _)| *own).ok()
    }

    fn has(&self, producer: ProducerHash) -> bool {
        self.index_of(producer).is_some()
    }
}

/// What one slot remembers of records that were counted.
#[derive(Debug, Default)]
pub struct Deduplication {
    pub producers: Chunks<Producer>,
    /// Under machine version 1. Afterwards only the hours that it dropped are still recorded here.
    pub ids: Ids,
    pub recent: RecentIds,
    pub departed: Arc<DepartedProducers>,
    pub inherited: InheritedIds,
}

/// Names to places. Only ever looked up, never iterated, and rebuilt rather than stored.
#[derive(Debug, Default)]
pub struct DeduplicationIndex {
    producers: HashTable<u32>,
    pub ids: IdIndex,
    pub recent: RecentIndex,
}

fn name_hash(name: &str) -> u64 {
    FixedState::with_seed(0x7072_6f64_7563_6572).hash_one(name)
}

impl DeduplicationIndex {
    /// The look-ups of what a snapshot gave back.
    pub fn build(known: &Deduplication) -> DeduplicationIndex {
        let (ids, recent) = (IdIndex::build(&known.ids), RecentIndex::build(&known.recent));
        let mut index = DeduplicationIndex { producers: HashTable::new(), ids, recent };
        for number in 0..known.producers.len() as u32 {
            known.index_producer(&mut index, number);
        }
        index
    }
}

impl Deduplication {
    /// The place of a producer that numbers its records; `None` where none was counted.
    pub fn producer(&self, index: &DeduplicationIndex, name: &str) -> Option<u32> {
        index.producers.find(name_hash(name), |number| &*self.producers[*number as usize].name == name).copied()
    }

    fn index_producer(&self, index: &mut DeduplicationIndex, number: u32) {
        let hash = |number: &u32| name_hash(&self.producers[*number as usize].name);
        index.producers.insert_unique(hash(&number), number, hash);
    }

    /// The place of a producer, made with its first counted record.
    pub fn producer_or_new(&mut self, index: &mut DeduplicationIndex, name: &str) -> u32 {
        if let Some(known) = self.producer(index, name) {
            return known;
        }
        let number = self.producers.len() as u32;
        self.producers.push(Producer { name: name.into(), numbers: Numbers::default(), cycle: 0, contents: None });
        self.index_producer(index, number);
        number
    }

    /// Whether a producer may send records by id, or by number: never both, for the same record would count under each.
    ///
    /// # Errors
    /// PRODUCER_KIND where it sent the other kind; LIMIT_REACHED where there is no room for one more.
    pub fn check_kind(&self, known: Option<u32>, name: &str, by_id: bool) -> Result<(), Refusal> {
        let hash = producer_hash(name);
        let sent_other = match by_id {
            true => known.is_some() || self.departed.has(hash),
            false => known.is_none() && (self.ids.has_sent(hash) || self.recent.has_sent(hash)),
        };
        if !sent_other {
            return self.check_room(known, by_id);
        }
        let (is, sends) = if by_id { ("sequence numbers", "record ids") } else { ("record ids", "sequence numbers") };
        let detail = format!(
            "producer '{name}' already identifies its records by {is} and cannot switch to {sends}; use another \
             producer name"
        );
        Err(Refusal::new(Reason::ProducerKind, detail))
    }

    /// Rejects a numbered record for a customer that has ids of the same producer.
    pub fn check_customer_has_no_ids(
        &self,
        index: &DeduplicationIndex,
        name: &str,
        customer: u32,
    ) -> Result<(), Refusal> {
        if self.recent.queue_of(&index.recent, id_owner(producer_hash(name), customer)).is_none() {
            return Ok(());
        }
        let detail = format!(
            "producer '{name}' already identifies this customer's records by record ids and cannot switch to sequence \
             numbers; send this record with an id, or under another producer name"
        );
        Err(Refusal::new(Reason::ProducerKind, detail))
    }

    /// Rejects a new numbered producer if the slot has too many.
    pub fn check_room(&self, known: Option<u32>, by_id: bool) -> Result<(), Refusal> {
        let is_full = !by_id && known.is_none() && self.producers.len() >= PRODUCERS_MAX;
        if is_full { Err(full()) } else { Ok(()) }
    }

    /// Up to which cycle it cannot be told what a producer sent; 0 where all is known.
    pub fn forgotten_until(&self, name: &str) -> u32 {
        let departed = &self.departed;
        departed.index_of(producer_hash(name)).map_or(0, |at| departed.producers[at].1).max(departed.everybody)
    }

    /// Lets producers go whose usage lies before `cycle`, where there are many. Called with each month that leaves
    /// memory.
    pub fn forget_before(&mut self, index: &mut DeduplicationIndex, cycle: u32) {
        if self.producers.len() <= RETAINED_PRODUCERS || self.departed.looked_at >= cycle {
            return;
        }
        let departed = Arc::make_mut(&mut self.departed);
        departed.looked_at = cycle;
        let (gone, stay): (Vec<_>, Vec<_>) = self.producers.iter().cloned().partition(|own| own.cycle < cycle);
        departed.add(gone.iter().map(|own| (producer_hash(&own.name), own.cycle)).collect());
        self.producers = Chunks::default();
        stay.into_iter().for_each(|own| self.producers.push(own));
        index.producers.clear();
        for number in 0..self.producers.len() as u32 {
            self.index_producer(index, number);
        }
    }

    /// A frozen copy that stays as it is now.
    pub fn freeze(&mut self) -> Deduplication {
        let (ids, recent) = (self.ids.freeze(), self.recent.freeze());
        Deduplication {
            producers: self.producers.freeze(),
            ids,
            recent,
            departed: self.departed.clone(),
            inherited: self.inherited.clone(),
        }
    }
}

fn full() -> Refusal {
    let detail = format!(
        "this data partition (slot) has reached its limit of {PRODUCERS_MAX} producers (named senders of usage); reuse \
         an existing producer name, or wait for billing cycles to close, which removes old producers"
    );
    Refusal::new(Reason::LimitReached, detail)
}

impl DepartedProducers {
    fn add(&mut self, mut gone: Vec<(ProducerHash, u32)>) {
        gone.append(&mut self.producers);
        // Who left twice is known by the newer month.
        gone.sort_unstable_by_key(|(hash, cycle)| (*hash, std::cmp::Reverse(*cycle)));
        gone.dedup_by_key(|(hash, _)| *hash);
        if gone.len() > DEPARTED_MAX {
            let mut cycles: Vec<u32> = gone.iter().map(|(_, cycle)| *cycle).collect();
            let middle = cycles.len() / 2;
            self.everybody = self.everybody.max(*cycles.select_nth_unstable(middle).1);
            gone.retain(|(_, cycle)| *cycle > self.everybody);
        }
        self.producers = gone;
    }
}

impl Producer {
    /// Whether a record was counted before. `by_itself`: it may have come to another slot first. `content`: its hash.
    ///
    /// # Errors
    /// ID_REUSED where the number stood for another record.
    pub fn seen(&self, number: u64, member: u32, by_itself: bool, content: u32) -> Result<NumberStatus, Refusal> {
        let seen = if by_itself { self.numbers.seen_by_itself(number) } else { self.numbers.seen(number, member) };
        let known = self.contents.iter().flat_map(|contents| contents.iter()).find(|(own, _)| *own == number);
        if seen == NumberStatus::Counted && known.is_some_and(|(_, own)| *own != content) {
            let last = self.numbers.last().unwrap_or_default();
            let detail = format!(
                "sequence number {number} of producer '{}' was already used for a different record, and only that \
                 earlier record is counted; give each record a new number (the last number that this data partition \
                 received was {last})",
                self.name
            );
            return Err(Refusal::new(Reason::IdReused, detail));
        }
        Ok(seen)
    }

    /// Remembers what a number stood for, where it is the first, or came by itself.
    pub fn remember(&mut self, number: u64, content: u32) {
        let contents = Arc::make_mut(self.contents.get_or_insert_default());
        if contents.len() >= CONTENTS_MAX {
            // The first record stays: whoever lost count begins there.
            contents.remove(1);
        }
        contents.push((number, content));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(names: std::ops::Range<u32>, cycle: u32) -> (Deduplication, DeduplicationIndex) {
        let (mut known, mut index) = (Deduplication::default(), DeduplicationIndex::default());
        for name in names {
            let position = known.producer_or_new(&mut index, &name.to_string());
            let producer = known.producers.get_mut(position as usize).unwrap();
            producer.numbers.cover(1, 9, 1);
            producer.cycle = cycle + name % 2;
        }
        (known, index)
    }

    #[test]
    fn many_producers_leave_once_their_months_are_closed() {
        let (mut known, mut index) = with(0..10_000, 100);
        known.forget_before(&mut index, 101);
        assert_eq!(known.producers.len(), 5_000);
        assert_eq!((known.producer(&index, "4"), known.forgotten_until("4")), (None, 100));
        assert!(known.producer(&index, "5").is_some());
        assert_eq!((known.forgotten_until("5"), known.forgotten_until("new")), (0, 0));
        // Once a month is enough, and few may stay for ever.
        known.forget_before(&mut index, 101);
        known.forget_before(&mut index, 102);
        assert_eq!(known.producers.len(), 0);
        let (mut known, mut index) = with(0..100, 100);
        known.forget_before(&mut index, 200);
        assert_eq!(known.producers.len(), 100);
    }

    #[test]
    fn a_producer_sends_ids_or_numbers() {
        let (known, index) = with(0..1, 100);
        let kind = |name: &str, by_id| known.check_kind(known.producer(&index, name), name, by_id).is_ok();
        assert_eq!([kind("0", false), kind("0", true), kind("1", false), kind("1", true)], [true, false, true, true]);
    }
}
