//! The slots of a shard. The table notes which of them were borrowed for writing, so that the end of a command finds the
//! customers that it has edited.

use std::ops::{Deref, Index, IndexMut};

use super::state::LiveSlot;
use crate::placement::SLOTS;

type Place = Option<Box<LiveSlot>>;

const WORD_BITS: usize = u64::BITS as usize;

/// By slot number. A slot is absent until it is first written.
#[derive(Debug)]
pub(super) struct SlotTable {
    all: Vec<Place>,
    borrowed: [u64; SLOTS as usize / WORD_BITS],
}

impl SlotTable {
    pub fn new() -> SlotTable {
        SlotTable { all: (0..SLOTS).map(|_| None).collect(), borrowed: [0; _] }
    }

    pub fn get_mut(&mut self, number: usize) -> Option<&mut Place> {
        (number < self.all.len()).then(|| &mut self[number])
    }

    pub fn iter_mut(&mut self) -> std::slice::IterMut<'_, Place> {
        self.borrowed.fill(u64::MAX);
        self.all.iter_mut()
    }

    /// The same for a caller that edits no customer.
    pub fn iter_unedited(&mut self) -> impl Iterator<Item = &mut LiveSlot> {
        self.all.iter_mut().flatten().map(|live| &mut **live)
    }

    /// Encodes the customers that were edited.
    pub fn finish_edits(&mut self) {
        for (word, bits) in self.borrowed.iter_mut().enumerate() {
            while *bits != 0 {
                let number = word * WORD_BITS + bits.trailing_zeros() as usize;
                *bits &= *bits - 1;
                self.all[number].iter_mut().for_each(|live| live.finish_edits());
            }
        }
    }
}

impl Deref for SlotTable {
    type Target = [Place];
    fn deref(&self) -> &[Place] {
        &self.all
    }
}

impl Index<usize> for SlotTable {
    type Output = Place;
    #[inline]
    fn index(&self, number: usize) -> &Place {
        &self.all[number]
    }
}

impl IndexMut<usize> for SlotTable {
    #[inline]
    fn index_mut(&mut self, number: usize) -> &mut Place {
        self.borrowed[number / WORD_BITS] |= 1 << (number % WORD_BITS);
        &mut self.all[number]
    }
}
