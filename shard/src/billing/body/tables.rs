//! The tables of an encoded body: strings, dimensions and sources. Each value is written once, and numbered in order of
//! first use. Bill after bill has the same values, so they are remembered under ids that outlast a bill. The bytes of a
//! bill never depend on what is remembered.

use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::field_numbers::body;
use crate::base::protobuf::LongFields as _;
use crate::base::text::{Ends, is_same_text};

/// The position of a value among those that a table remembers.
pub(super) type ValueId = u32;

/// One repeated field.
#[derive(Default)]
pub(super) struct Table {
    /// The encoded field of the current bill, and how many values it has.
    pub bytes: Vec<u8>,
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
        self.bytes.clear();
        (self.count, self.bill) = (first, self.bill + 1);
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
            write(&self.values[entry.value()], &mut self.bytes);
        }
        entry.number
    }
}

/// The table of strings. The customer's name is string 0, and is not written into it.
pub(super) struct Strings<'a> {
    root: &'a str,
    table: &'a mut Table,
}

impl<'a> Strings<'a> {
    pub fn begin_bill(root: &'a str, table: &'a mut Table) -> Strings<'a> {
        table.begin_bill(1);
        let mut strings = Strings { root, table };
        strings.table.find(root.as_bytes()).into_iter().for_each(|id| strings.make_root(id));
        strings
    }

    fn make_root(&mut self, id: ValueId) {
        let entry = &mut self.table.entries[id as usize];
        (entry.bill, entry.number) = (self.table.bill, 0);
    }

    pub fn id_of(&mut self, text: &str) -> ValueId {
        let id = self.table.id_of(text.as_bytes());
        if is_same_text(text, self.root) {
            self.make_root(id);
        }
        id
    }

    /// The number of a text. The customer's name is not remembered for it, since no other bill has that.
    #[inline]
    pub fn of(&mut self, text: &str) -> u32 {
        if is_same_text(text, self.root) {
            return 0;
        }
        let id = self.table.id_of(text.as_bytes());
        self.number_of(id)
    }

    #[inline(always)]
    pub fn number_of(&mut self, id: ValueId) -> u32 {
        self.table.number_of(id, put_string)
    }

    /// Adds a string that is never looked up.
    pub fn push(&mut self, text: &str) -> u32 {
        put_string(text.as_bytes(), &mut self.table.bytes);
        self.table.count += 1;
        self.table.count - 1
    }
}

#[inline(never)]
fn put_string(text: &[u8], out: &mut Vec<u8>) {
    out.delimited(body::STRINGS, text);
}
