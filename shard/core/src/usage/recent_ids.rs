//! The record ids that a slot keeps in memory since machine version 2: one queue per producer and customer, oldest
//! first. Ids leave a queue only to be sealed into a run on disk ([`super::id_runs`]).

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::chunks::{Chunks, push_within};
use super::id_runs::{IdRun, UsageSecond};
use super::ids::{IdEntry, IdOwner, ProducerHash, RecentId, id_owner, producer_hash};

/// Ids in a full block of a queue. A frozen copy shares full blocks and copies only the rest.
const BLOCK: usize = 32;

/// Summarises a set of sealed ids by one sealing time and their latest usage time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealMark {
    pub sealed_at: UsageSecond,
    pub until: UsageSecond,
}

/// The ids of one producer for one customer.
#[derive(Clone, Debug)]
pub struct IdQueue {
    pub owner: IdOwner,
    /// When ids of this queue were first sealed, and the latest usage time of any sealed id.
    pub sealed: Option<SealMark>,
    /// The serial number of the oldest id. Serial numbers wrap, and are not stored.
    first: u32,
    length: u32,
    blocks: Option<Arc<VecDeque<Arc<[RecentId]>>>>,
    /// The newest ids, fewer than a block.
    tail: Vec<RecentId>,
}

impl IdQueue {
    /// Oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &RecentId> {
        self.blocks.iter().flat_map(|blocks| blocks.iter()).flat_map(|block| block.iter()).chain(&self.tail)
    }

    fn get(&self, serial: u32) -> &RecentId {
        let at = serial.wrapping_sub(self.first) as usize;
        match (at.checked_sub(self.length as usize - self.tail.len()), &self.blocks) {
            (None, Some(blocks)) => &blocks[at / BLOCK][at % BLOCK],
            (in_tail, _) => &self.tail[in_tail.unwrap_or(at)],
        }
    }

    fn get_mut(&mut self, serial: u32) -> &mut RecentId {
        let at = serial.wrapping_sub(self.first) as usize;
        match (at.checked_sub(self.length as usize - self.tail.len()), &mut self.blocks) {
            (None, Some(blocks)) => &mut Arc::make_mut(&mut Arc::make_mut(blocks)[at / BLOCK])[at % BLOCK],
            (in_tail, _) => &mut self.tail[in_tail.unwrap_or(at)],
        }
    }

    fn push(&mut self, id: RecentId) -> u32 {
        push_within(&mut self.tail, id);
        if self.tail.len() == BLOCK {
            Arc::make_mut(self.blocks.get_or_insert_default()).push_back(self.tail.as_slice().into());
            self.tail.clear();
        }
        self.length += 1;
        self.first.wrapping_add(self.length - 1)
    }

    /// Moves the `count` oldest ids to `out`, rounded up to whole blocks.
    fn take_oldest(&mut self, count: usize, out: &mut Vec<RecentId>) {
        let before = out.len();
        if let Some(blocks) = self.blocks.as_mut().map(Arc::make_mut) {
            blocks.drain(..count.div_ceil(BLOCK).min(blocks.len())).for_each(|block| out.extend_from_slice(&block));
        }
        self.blocks.take_if(|blocks| blocks.is_empty());
        let rest = count.saturating_sub(out.len() - before);
        if rest > 0 {
            out.extend(self.tail.drain(..rest));
            self.tail.shrink_to_fit();
        }
        let taken = (out.len() - before) as u32;
        (self.first, self.length) = (self.first.wrapping_add(taken), self.length - taken);
    }
}

/// The ids of one slot.
#[derive(Debug, Default)]
pub struct RecentIds {
    /// In the order in which their owners first sent usage.
    queues: Chunks<IdQueue>,
    /// The latest sealing time and the latest usage time of the slot's runs that have expired.
    pub expired: Option<SealMark>,
    /// The shard's runs, while this slot carries them to another shard.
    pub carried: Vec<IdRun>,
    /// The latest usage time of any sealed id. Derived from the queues.
    sealed_until: Option<UsageSecond>,
    /// No queue is longer. Derived from the queues.
    longest: u32,
}

/// Finds queues and ids. Only ever looked up, never iterated, and rebuilt rather than stored.
#[derive(Debug, Default)]
pub struct RecentIndex {
    queues: HashTable<u32>,
    /// The producer's part of each queue's owner.
    producers: HashTable<IdOwner>,
    ids: HashTable<IdAddress>,
}

/// Part of the key is repeated here, so that neither a miss nor growing the table reads a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IdAddress {
    key: u32,
    queue: u32,
    serial: u32,
}

impl IdAddress {
    fn of(id: &RecentId, queue: u32, serial: u32) -> IdAddress {
        IdAddress { key: { id.entry }.key[0] as u32, queue, serial }
    }
}

fn spread(key: u32) -> u64 {
    u64::from(key).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn owner_hash(owner: IdOwner) -> u64 {
    FixedState::with_seed(0x6964_6f77_6e65_7273).hash_one(owner)
}

impl RecentIndex {
    /// The index of ids that were read from a snapshot.
    pub fn build(recent: &RecentIds) -> RecentIndex {
        let count = recent.queues.iter().map(|queue| queue.length as usize).sum();
        let mut index = RecentIndex { ids: HashTable::with_capacity(count), ..RecentIndex::default() };
        for (number, queue) in (0..).zip(recent.queues.iter()) {
            index.add_queue(recent, number);
            (0..).zip(queue.iter()).for_each(|(at, id)| index.add_id(id, number, queue.first.wrapping_add(at)));
        }
        index
    }

    /// Reads where a key would be, so that the memory is on its way before the key is looked up.
    pub fn touch(&self, key: [u64; 2]) {
        let key = key[0] as u32;
        std::hint::black_box(self.ids.find(spread(key), |address| address.key == key).is_some());
    }

    /// Queues and ids.
    pub fn entries(&self) -> usize {
        self.queues.len() + self.ids.len()
    }

    /// The probable queue of an owner, found without reading any queue.
    pub fn guess_queue(&self, owner: IdOwner) -> Option<u32> {
        self.queues.find(owner_hash(owner), |_| true).copied()
    }

    /// Whether any customer of the slot has ids of this producer.
    pub fn has_producer(&self, name: &str) -> bool {
        let producer = (!self.producers.is_empty()).then(|| id_owner(producer_hash(name), 0));
        producer.is_some_and(|producer| self.producers.find(owner_hash(producer), |known| *known == producer).is_some())
    }

    fn add_queue(&mut self, recent: &RecentIds, number: u32) {
        let hash = |number: &u32| owner_hash(recent.queues[*number as usize].owner);
        self.queues.insert_unique(hash(&number), number, hash);
        let producer = id_owner(recent.queues[number as usize].owner, 0);
        self.producers
            .entry(owner_hash(producer), |known| *known == producer, |known| owner_hash(*known))
            .or_insert(producer);
    }

    fn add_id(&mut self, id: &RecentId, queue: u32, serial: u32) {
        let address = IdAddress::of(id, queue, serial);
        self.ids.insert_unique(spread(address.key), address, |address| spread(address.key));
    }
}

impl RecentIds {
    pub fn queues(&self) -> impl Iterator<Item = &IdQueue> {
        self.queues.iter()
    }

    pub fn queue_count(&self) -> usize {
        self.queues.len()
    }

    pub fn queue_length(&self, queue: u32) -> u32 {
        self.queues[queue as usize].length
    }

    /// The usage time of a queue's newest id, unless that id has completed a block.
    pub fn newest_second(&self, queue: u32) -> Option<UsageSecond> {
        self.queues[queue as usize].tail.last().map(|id| id.second)
    }

    /// The record with this key, if its id is in memory.
    pub fn find(&self, index: &RecentIndex, key: [u64; 2]) -> Option<IdEntry> {
        self.find_with_time(index, key).map(|id| id.entry)
    }

    #[inline]
    pub fn find_with_time(&self, index: &RecentIndex, key: [u64; 2]) -> Option<RecentId> {
        self.address_of(index, key).map(|address| *self.queues[address.queue as usize].get(address.serial))
    }

    #[inline]
    fn address_of(&self, index: &RecentIndex, key: [u64; 2]) -> Option<IdAddress> {
        let entry = |address: &IdAddress| self.queues[address.queue as usize].get(address.serial).entry;
        let short = key[0] as u32;
        index.ids.find(spread(short), |address| address.key == short && entry(address).key == key).copied()
    }

    /// Remembers the new state of a record. A sealed id comes back into memory, and so gets into a newer run.
    pub fn update(&mut self, index: &mut RecentIndex, sizes: &mut QueueSizes, owner: IdOwner, id: RecentId) {
        match self.address_of(index, { id.entry }.key) {
            Some(address) => *self.queues[address.queue as usize].get_mut(address.serial) = id,
            None => self.insert(index, sizes, owner, id),
        }
    }

    /// Whether the producer has had a record counted in this slot.
    pub fn has_sent(&self, producer: ProducerHash) -> bool {
        self.queues.iter().any(|queue| id_owner(queue.owner, 0) == id_owner(producer, 0))
    }

    /// Whether any sealed id of the slot has this usage time or a later one.
    pub fn has_sealed_since(&self, second: UsageSecond) -> bool {
        self.sealed_until >= Some(second)
    }

    /// What was sealed of an owner's ids.
    pub fn sealed(&self, index: &RecentIndex, owner: IdOwner) -> Option<SealMark> {
        self.queues[self.queue_of(index, owner)? as usize].sealed
    }

    /// The usage time up to which an owner's ids may have expired, if `second` is not after it.
    pub fn expired_until(&self, index: &RecentIndex, owner: IdOwner, second: UsageSecond) -> Option<UsageSecond> {
        let expired = self.expired.filter(|expired| second <= expired.until)?;
        let sealed = self.sealed(index, owner).filter(|sealed| sealed.sealed_at <= expired.sealed_at)?;
        Some(sealed.until.min(expired.until)).filter(|until| second <= *until)
    }

    /// Remembers an id that is new.
    pub fn insert(&mut self, index: &mut RecentIndex, sizes: &mut QueueSizes, owner: IdOwner, id: RecentId) {
        let number = self.queue_of(index, owner).unwrap_or_else(|| {
            let number = self.add_queue(owner, None);
            index.add_queue(self, number);
            number
        });
        let queue = &mut self.queues[number as usize];
        let serial = queue.push(id);
        sizes.resize(queue.length - 1, queue.length);
        self.longest = self.longest.max(queue.length);
        index.add_id(&id, number, serial);
    }

    /// Adds ids from a snapshot, in which the parts of one queue are adjacent. Build the index afterwards.
    pub fn restore(&mut self, owner: IdOwner, sealed: Option<SealMark>, ids: impl Iterator<Item = RecentId>) {
        let last = self.queues.len().checked_sub(1).filter(|last| self.queues[*last].owner == owner);
        let number = last.unwrap_or_else(|| self.add_queue(owner, sealed) as usize);
        let queue = &mut self.queues[number];
        for id in ids {
            queue.push(id);
        }
        self.longest = self.longest.max(queue.length);
        self.sealed_until = self.sealed_until.max(sealed.map(|sealed| sealed.until));
    }

    /// Whether a queue may be longer than `length`.
    pub fn may_exceed(&self, length: u32) -> bool {
        self.longest > length
    }

    /// Takes the oldest ids out of queues that are longer than `keep`, until it has about `wanted`.
    pub fn take_excess(
        &mut self,
        index: &mut RecentIndex,
        sizes: &mut QueueSizes,
        (keep, wanted): (u32, usize),
        now: UsageSecond,
    ) -> Vec<RecentId> {
        let mut taken = Vec::new();
        self.longest = 0;
        for number in 0..self.queues.len() {
            let length = self.queues[number].length;
            let count = (length.saturating_sub(keep) as usize).min(wanted.saturating_sub(taken.len()));
            if count > 0 {
                let (queue, from) = (&mut self.queues[number], taken.len());
                let first = queue.first;
                queue.take_oldest(count, &mut taken);
                sizes.resize(length, queue.length);

                let sealed = queue.sealed.get_or_insert(SealMark { sealed_at: now, until: 0 });
                for (at, id) in (0..).zip(&taken[from..]) {
                    sealed.until = sealed.until.max(id.second);
                    let address = IdAddress::of(id, number as u32, first.wrapping_add(at));
                    let found = index.ids.find_entry(spread(address.key), |other| *other == address);
                    found.expect("every id in a queue is in the index").remove();
                }
                self.sealed_until = self.sealed_until.max(Some(sealed.until));
            }
            self.longest = self.longest.max(self.queues[number].length);
        }

        // A slot that was busy once must not keep a large table.
        if index.ids.len() * 4 < index.ids.capacity() {
            index.ids.shrink_to(index.ids.len() * 2, |address| spread(address.key));
        }
        taken
    }

    /// A frozen copy that stays as it is now.
    pub fn freeze(&mut self) -> RecentIds {
        RecentIds { queues: self.queues.freeze(), carried: self.carried.clone(), ..*self }
    }

    pub(crate) fn queue_of(&self, index: &RecentIndex, owner: IdOwner) -> Option<u32> {
        index.queues.find(owner_hash(owner), |number| self.queues[*number as usize].owner == owner).copied()
    }

    fn add_queue(&mut self, owner: IdOwner, sealed: Option<SealMark>) -> u32 {
        self.queues.push(IdQueue { owner, sealed, first: 0, length: 0, blocks: None, tail: Vec::new() });
        self.queues.len() as u32 - 1
    }
}

/// A histogram of the queue lengths in a shard, by powers of two. Counted from the slots, not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueSizes {
    /// Class `n` has the number of queues, and of their ids, with a length from `2^n` to below `2^(n+1)`.
    classes: [(u64, u64); u32::BITS as usize],
}

impl QueueSizes {
    /// Ids in all queues.
    pub fn count(&self) -> u64 {
        self.classes.iter().map(|(_, ids)| ids).sum()
    }

    pub fn add_slot(&mut self, recent: &RecentIds) {
        recent.queues().for_each(|queue| self.resize(0, queue.length));
    }

    pub fn subtract_slot(&mut self, recent: &RecentIds) {
        recent.queues().for_each(|queue| self.resize(queue.length, 0));
    }

    /// The largest power of two, or zero, such that cutting all queues to that length frees at least `wanted` ids.
    pub fn length_that_frees(&self, wanted: u64) -> u32 {
        let (mut queues, mut ids) = (0, 0);
        for (class, own) in self.classes.iter().enumerate().rev() {
            (queues, ids) = (queues + own.0, ids + own.1);
            if ids - (queues << class) >= wanted {
                return 1 << class;
            }
        }
        0
    }

    fn resize(&mut self, from: u32, to: u32) {
        if let Some(class) = from.checked_ilog2() {
            let (queues, ids) = &mut self.classes[class as usize];
            (*queues, *ids) = (*queues - 1, *ids - u64::from(from));
        }
        if let Some(class) = to.checked_ilog2() {
            let (queues, ids) = &mut self.classes[class as usize];
            (*queues, *ids) = (*queues + 1, *ids + u64::from(to));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::ids::key_of;

    fn id(owner: u32, number: u32) -> RecentId {
        let key = key_of("p", owner, &number.to_le_bytes());
        RecentId {
            entry: IdEntry { key, series: owner, content: number },
            second: 1_000 + number,
            state: number.into(),
        }
    }

    #[test]
    fn long_queues_lose_their_oldest_ids_and_a_frozen_copy_keeps_them() {
        let (mut recent, mut index, mut sizes) = <(RecentIds, RecentIndex, QueueSizes)>::default();
        let lengths = [(0, 200), (1, 10), (2, 20)];
        for (owner, length) in lengths {
            (0..length).for_each(|number| recent.insert(&mut index, &mut sizes, owner.into(), id(owner, number)));
        }
        let frozen = recent.freeze();

        // Cutting to 128 frees 72 ids, to 32 frees 168, to 16 frees 184 + 4, and to 1 frees 227.
        assert_eq!([72, 73, 168, 169, 227, 228].map(|wanted| sizes.length_that_frees(wanted)), [128, 64, 32, 16, 1, 0]);

        // The 184 ids of the first queue round up to 6 blocks.
        let taken = recent.take_excess(&mut index, &mut sizes, (16, usize::MAX), 7);
        assert_eq!((taken.len(), sizes.count()), (192 + 4, 8 + 10 + 16));
        assert_eq!(recent.sealed(&index, 0), Some(SealMark { sealed_at: 7, until: 1_191 }));
        assert_eq!(recent.sealed(&index, 1), None);

        let (rebuilt, of_frozen) = (RecentIndex::build(&recent), RecentIndex::build(&frozen));
        for ((owner, length), gone) in lengths.into_iter().zip([192, 0, 4]) {
            for number in 0..length {
                let entry = id(owner, number).entry;
                assert_eq!(recent.find(&index, entry.key), (number >= gone).then_some(entry));
                assert_eq!(recent.find(&rebuilt, entry.key), (number >= gone).then_some(entry));
                assert_eq!(frozen.find(&of_frozen, entry.key), Some(entry));
            }
        }
    }
}
