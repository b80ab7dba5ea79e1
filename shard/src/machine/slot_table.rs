//! The slots of a shard. The table notes which of them were borrowed for writing, so that the end of a command finds
//! the customers that it has edited.

use std::ops::{Deref, Index, IndexMut};

use reckoner_core::placement::SLOTS;

type Entry<S> = Option<Box<S>>;

const WORD_BITS: usize = u64::BITS as usize;

/// By slot number. A slot is absent until it is first written.
#[derive(Debug)]
pub(super) struct SlotTable<S> {
    all: Vec<Entry<S>>,
    borrowed: [u64; SLOTS as usize / WORD_BITS],
}

impl<S> SlotTable<S> {
    pub fn new() -> SlotTable<S> {
        SlotTable { all: (0..SLOTS).map(|_| None).collect(), borrowed: [0; _] }
    }

    pub fn get_mut(&mut self, number: usize) -> Option<&mut Entry<S>> {
        (number < self.all.len()).then(|| &mut self[number])
    }

    pub fn iter_mut(&mut self) -> std::slice::IterMut<'_, Entry<S>> {
        self.borrowed.fill(u64::MAX);
        self.all.iter_mut()
    }

    /// The same for a caller that edits no customer.
    pub fn iter_unedited(&mut self) -> impl Iterator<Item = &mut S> {
        self.all.iter_mut().flatten().map(|live| &mut **live)
    }

    /// Visits the slots that were borrowed since the last call.
    pub fn take_borrowed(&mut self, visit: impl Fn(&mut S)) {
        for (word, bits) in self.borrowed.iter_mut().enumerate() {
            while *bits != 0 {
                let number = word * WORD_BITS + bits.trailing_zeros() as usize;
                *bits &= *bits - 1;
                self.all[number].iter_mut().for_each(|live| visit(live));
            }
        }
    }
}

impl<S> Deref for SlotTable<S> {
    type Target = [Entry<S>];
    fn deref(&self) -> &[Entry<S>] {
        &self.all
    }
}

impl<S> Index<usize> for SlotTable<S> {
    type Output = Entry<S>;
    #[inline]
    fn index(&self, number: usize) -> &Entry<S> {
        &self.all[number]
    }
}

impl<S> IndexMut<usize> for SlotTable<S> {
    #[inline]
    fn index_mut(&mut self, number: usize) -> &mut Entry<S> {
        self.borrowed[number / WORD_BITS] |= 1 << (number % WORD_BITS);
        &mut self.all[number]
    }
}
