//! The tables of an encoded body: strings, dimensions and sources. Each value is written once, and numbered in order of
//! first use. Bill after bill has the same values, so they are remembered under ids that outlast a bill. The bytes of a
//! bill never depend on what is remembered.

use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use reckoner_core::base::protobuf::LongFields as _;
use reckoner_core::base::text::{Ends, is_same_text};

use super::field_numbers::body;

/// The position of a value among those that a table remembers.
pub(super) type ValueId = u32;

/// In place of the id of a string that is missing.
pub(super) const NO_STRING: ValueId = ValueId::MAX;

/// In place of the id of the customer's name, which is not remembered since no other bill has it.
const ROOT: ValueId = ValueId::MAX - 1;

/// The tables of the current bill. The values of dimensions and sources hold the ids of strings.
pub(super) struct Tables<'a> {
    pub strings: Strings<'a>,
    pub dimensions: &'a mut Table,
    pub sources: &'a mut Table,
}

/// Values of a table that a bill has numbered one after the other, and their encoded fields.
#[derive(Clone, Default)]
pub(super) struct Section {
    ids: Vec<ValueId>,
    pub bytes: Vec<u8>,
}

impl Section {
    /// Its bytes in memory.
    pub fn size(&self) -> usize {
        size_of_val(&self.ids[..]) + self.bytes.len()
    }

    fn clear(&mut self) {
        self.ids.clear();
        self.bytes.clear();
    }
}

/// One repeated field.
#[derive(Default)]
pub(super) struct Table {
    /// The values of the current bill since the last cut.
    pub section: Section,
    /// The number of the bill's next value.
    count: u32,
    /// Counts bills, from 1.
    bill: u64,
    entries: Vec<Entry>,
    values: Vec<u8>,
    /// Only looked up, so its order cannot reach the bytes.
    index: HashTable<ValueId>,
}

struct Entry {
    ends: Ends,
    /// Its position in `values`.
    at: usize,
    /// The latest bill that used it, and its number there.
    bill: u64,
    number: u32,
}

impl Entry {
    fn value(&self) -> Range<usize> {
        self.at..self.at + self.ends.length
    }
}

#[inline(always)]
fn hash_of(value: &[u8]) -> u64 {
    let (ends, hasher) = (Ends::of(value), FixedState::default());
    if ends.is_whole() { hasher.hash_one(ends.words) } else { hasher.hash_one(value) }
}

impl Table {
    /// The first value of the bill gets the number `first`.
    pub fn begin_bill(&mut self, first: u32) {
        self.section.clear();
        (self.count, self.bill) = (first, self.bill + 1);
    }

    pub fn next_number(&self) -> u32 {
        self.count
    }

    pub fn remembered(&self) -> usize {
        self.entries.len()
    }

    pub fn find(&self, value: &[u8]) -> Option<ValueId> {
        let ends = Ends::of(value);
        let is_it = |id: &ValueId| {
            let own = &self.entries[*id as usize];
            own.ends == ends && (ends.is_whole() || self.values[own.value()] == *value)
        };
        self.index.find(hash_of(value), is_it).copied()
    }

    /// The id of a value, which is remembered if it is new. That does not add it to the bill.
    pub fn id_of(&mut self, value: &[u8]) -> ValueId {
        self.find(value).unwrap_or_else(|| self.remember(value))
    }

    fn remember(&mut self, value: &[u8]) -> ValueId {
        let Table { entries, values, index, .. } = self;
        let id = entries.len() as ValueId;
        entries.push(Entry { ends: Ends::of(value), at: values.len(), bill: 0, number: 0 });
        values.extend_from_slice(value);
        index.insert_unique(hash_of(value), id, |id| hash_of(&values[entries[*id as usize].value()]));
        id
    }

    /// The number of a value in the current bill. At its first use, `write` appends it to the field.
    #[inline(always)]
    pub fn number_of(&mut self, id: ValueId, write: impl FnOnce(&[u8], &mut Vec<u8>)) -> u32 {
        let entry = &mut self.entries[id as usize];
        if entry.bill != self.bill {
            (entry.bill, entry.number) = (self.bill, self.count);
            self.count += 1;
            self.section.ids.push(id);
            write(&self.values[entry.value()], &mut self.section.bytes);
        }
        entry.number
    }

    /// Moves the values so far into `section`. They keep their numbers.
    pub fn cut(&mut self, section: &mut Section) {
        std::mem::swap(&mut self.section, section);
        self.section.clear();
    }

    /// Numbers the values that were cut from another bill at this point, without writing them again.
    pub fn resume(&mut self, section: &Section) {
        for (id, number) in section.ids.iter().zip(self.count..) {
            let entry = &mut self.entries[*id as usize];
            (entry.bill, entry.number) = (self.bill, number);
        }
        self.count += section.ids.len() as u32;
    }
}

/// The table of strings. The customer's name is string 0, and is not written into it.
pub(super) struct Strings<'a> {
    root: &'a str,
    /// [`ROOT`], unless the same text is remembered as another name.
    root_id: ValueId,
    table: &'a mut Table,
}

impl<'a> Strings<'a> {
    pub fn begin_bill(root: &'a str, table: &'a mut Table) -> Strings<'a> {
        table.begin_bill(1);
        let mut strings = Strings { root, root_id: ROOT, table };
        strings.table.find(root.as_bytes()).into_iter().for_each(|id| strings.make_root(id));
        strings
    }

    fn make_root(&mut self, id: ValueId) {
        let entry = &mut self.table.entries[id as usize];
        (entry.bill, entry.number, self.root_id) = (self.table.bill, 0, id);
    }

    pub fn root_id(&self) -> ValueId {
        self.root_id
    }

    pub fn id_of(&mut self, text: &str) -> ValueId {
        let id = self.table.id_of(text.as_bytes());
        if is_same_text(text, self.root) {
            self.make_root(id);
        }
        id
    }

    /// The same for a text that is often the customer's name.
    #[inline(always)]
    pub fn id_unless_root(&mut self, text: &str) -> ValueId {
        if is_same_text(text, self.root) { ROOT } else { self.table.id_of(text.as_bytes()) }
    }

    /// The number of a text.
    pub fn of(&mut self, text: &str) -> u32 {
        let id = self.id_unless_root(text);
        self.number_of(id)
    }

    #[inline(always)]
    pub fn number_of(&mut self, id: ValueId) -> u32 {
        if id == ROOT { 0 } else { self.table.number_of(id, put_string) }
    }

    /// Adds a string that is never looked up. It must come after the last cut.
    pub fn push(&mut self, text: &str) -> u32 {
        put_string(text.as_bytes(), &mut self.table.section.bytes);
        self.table.count += 1;
        self.table.count - 1
    }

    pub fn cut(&mut self, section: &mut Section) {
        self.table.cut(section);
    }

    pub fn resume(&mut self, section: &Section) {
        self.table.resume(section);
    }
}

#[inline(never)]
fn put_string(text: &[u8], out: &mut Vec<u8>) {
    out.delimited(body::STRINGS, text);
}
