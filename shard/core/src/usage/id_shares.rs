//! Who has how much of the memory that a shard has for ids.

use std::collections::{BTreeMap, BTreeSet};

use super::ids::{IdOwner, Ids};
use crate::base::id::Slot;

/// An owner of ids, and the slot that it is of.
pub type Holder = (u16, IdOwner);

/// Ids over all slots of the shard. Counted from the slots, not stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdShares {
    count: u64,
    pub shares: BTreeMap<Holder, u64>,
    by_size: BTreeSet<(u64, Holder)>,
    /// Slots whose look-ups still have places of forgotten ids.
    sweeping: BTreeSet<u16>,
}

impl IdShares {
    /// Ids remembered.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Takes in the ids of a slot that begins to count here.
    pub fn add_slot(&mut self, slot: Slot, ids: &Ids) {
        ids.hours.iter().for_each(|((owner, _), entries)| self.add((slot.0, *owner), entries.len() as u64));
    }

    /// The inverse.
    pub fn subtract_slot(&mut self, slot: Slot, ids: &Ids) {
        ids.hours.iter().for_each(|((owner, _), entries)| self.subtract((slot.0, *owner), entries.len() as u64));
        self.sweeping.remove(&slot.0);
    }

    /// Ids of an owner were remembered.
    pub fn add(&mut self, holder: Holder, count: u64) {
        let known = self.shares.get(&holder).copied().unwrap_or(0);
        self.put(holder, known, known + count);
    }

    fn subtract(&mut self, holder: Holder, count: u64) {
        let known = self.shares.get(&holder).copied().unwrap_or(0);
        self.put(holder, known, known - count);
    }

    fn put(&mut self, holder: Holder, known: u64, now: u64) {
        self.count = self.count - known + now;
        self.by_size.remove(&(known, holder));
        if now == 0 {
            self.shares.remove(&holder);
        } else {
            self.shares.insert(holder, now);
            self.by_size.insert((now, holder));
        }
    }

    /// Who has most.
    pub fn largest(&self) -> Option<Holder> {
        self.by_size.last().map(|(_, holder)| *holder)
    }

    /// An owner's ids were forgotten, whose places are still to leave the look-ups.
    pub fn forgot(&mut self, holder: Holder, count: u64) {
        self.subtract(holder, count);
        self.sweeping.insert(holder.0);
    }

    /// A slot whose look-ups have places of forgotten ids.
    pub fn sweeping(&self) -> Option<u16> {
        self.sweeping.first().copied()
    }

    /// None are left in a slot.
    pub fn swept(&mut self, slot: u16) {
        self.sweeping.remove(&slot);
    }
}
