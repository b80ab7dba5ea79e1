//! The shape of a body: all that its items, pools and lines say besides their figures, as a list of numbers. Names
//! stand for themselves by their ids in an encoder's tables, so bills of different customers can have the same shape.

use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::pool::SplitKey;

use super::bill::BillBody;
use super::recognizer::Recognizer;
use super::tables::{NO_STRING, Tables, ValueId};
use super::wire::{ATTRIBUTE_KEY, stage_number};

/// The three names, the id of the customer's name, and the numbers of items and lines.
const HEAD_WORDS: usize = 6;
const ITEM_WORDS: usize = 6;
const LINE_WORDS: usize = 5;

/// A bill with more lines keeps its taxes in its shape, since setting them apart takes a search for each tax line.
const LOCAL_LINES_MAX: usize = 256;

/// The flag of a line whose source is a position in [`Shape::local_sources`]. The stage follows it.
const IS_LOCAL: u32 = 4;

#[derive(Default)]
pub(super) struct Shape {
    /// The head, then the items, the lines and the pools.
    words: Vec<u32>,
    /// If taxes depend on the customer's location: the sources that are new from the first tax line on. They are no
    /// part of the words, so customers in thousands of tax areas share a layout.
    pub local_sources: Vec<ValueId>,
}

pub(super) struct Item {
    pub account: ValueId,
    pub dimensions: ValueId,
    pub meter: Option<ValueId>,
    pub sku: ValueId,
    pub unit: ValueId,
    pub scale: u32,
}

pub(super) enum LineSource {
    Id(ValueId),
    /// A position in [`Shape::local_sources`].
    Local(u32),
}

pub(super) struct Line {
    pub source: LineSource,
    pub stage: u32,
    pub has_quantity: bool,
    pub item: Option<u32>,
    pub pool: Option<u32>,
    pub slice: Option<u32>,
}

pub(super) struct Pool<'a> {
    pub id: ValueId,
    /// The kind of each key, the name of an attribute or [`NO_STRING`], and the value.
    pub keys: &'a [[u32; 3]],
}

impl Shape {
    /// Becomes the shape of a bill.
    #[inline]
    pub fn read(&mut self, bill: &BillBody, known: &mut Recognizer, tables: &mut Tables<'_>) {
        let words = &mut self.words;
        let names = [bill.payer.as_str(), bill.currency.as_str(), bill.catalogue.name.as_str()];
        let [payer, currency, catalogue] = names.map(|name| tables.strings.id_unless_root(name));
        words.clear();
        words.extend_from_slice(&[payer, currency, catalogue, 0, bill.items.len() as u32, bill.lines.len() as u32]);

        for item in &bill.items {
            let [dimensions, meter, sku, unit] = known.item(item, tables);
            let account = tables.strings.id_unless_root(item.series.account.as_str());
            words.extend_from_slice(&[account, dimensions, meter, sku, unit, item.counted.scale]);
        }
        for line in &bill.lines {
            let present = [line.quantity.is_some(), line.item.is_some(), line.pool.is_some(), line.slice.is_some()];
            let flags = present.iter().rfold(stage_number(line.stage) << 1, |flags, is| flags << 1 | u32::from(*is));
            let [item, pool, slice] = [line.item, line.pool, line.slice].map(Option::unwrap_or_default);
            words.extend_from_slice(&[known.source(line, tables), flags, item, pool, slice]);
        }
        for pool in &bill.pools {
            words.extend_from_slice(&[tables.strings.id_unless_root(pool.id.as_str()), pool.keys.len() as u32]);
            for (key, value) in &pool.keys {
                let (kind, attribute) = key_kind(key);
                let attribute = attribute.map_or(NO_STRING, |name| tables.strings.id_unless_root(name));
                words.extend_from_slice(&[kind, attribute, tables.strings.id_unless_root(value)]);
            }
        }

        // A service or SKU that is named like the customer is written differently.
        words[3] = tables.strings.root_id();

        self.local_sources.clear();
        let has_location = bill.contract.as_ref().is_some_and(|contract| !contract.basis.location.is_empty());
        if has_location && bill.lines.len() <= LOCAL_LINES_MAX {
            self.set_taxes_apart(bill);
        }
    }

    fn set_taxes_apart(&mut self, bill: &BillBody) {
        let lines = &mut self.words[HEAD_WORDS + bill.items.len() * ITEM_WORDS..][..bill.lines.len() * LINE_WORDS];
        let first_tax = bill.lines.iter().take_while(|line| line.stage != Stage::Tax).count();
        let (earlier, later) = lines.as_chunks_mut::<LINE_WORDS>().0.split_at_mut(first_tax);
        for [source, flags, ..] in later {
            let position = match self.local_sources.iter().position(|known| known == source) {
                Some(position) => position,
                None if earlier.iter().any(|line| line[0] == *source) => continue,
                None => {
                    self.local_sources.push(*source);
                    self.local_sources.len() - 1
                }
            };
            (*source, *flags) = (position as u32, *flags | 1 << IS_LOCAL);
        }
    }

    pub fn words(&self) -> &[u32] {
        &self.words
    }

    pub fn hash(&self) -> u64 {
        FixedState::default().hash_one(&self.words)
    }

    /// Of the payer, the currency and the catalogue.
    pub fn names(&self) -> [ValueId; 3] {
        [self.words[0], self.words[1], self.words[2]]
    }

    /// The words of items, lines and pools.
    fn parts(&self) -> [&[u32]; 3] {
        let (items, rest) = self.words[HEAD_WORDS..].split_at(self.words[4] as usize * ITEM_WORDS);
        let (lines, pools) = rest.split_at(self.words[5] as usize * LINE_WORDS);
        [items, lines, pools]
    }

    pub fn items(&self) -> impl Iterator<Item = Item> {
        self.parts()[0].as_chunks::<ITEM_WORDS>().0.iter().map(|&[account, dimensions, meter, sku, unit, scale]| Item {
            account,
            dimensions,
            meter: Some(meter).filter(|id| *id != NO_STRING),
            sku,
            unit,
            scale,
        })
    }

    pub fn lines(&self) -> impl Iterator<Item = Line> {
        self.parts()[1].as_chunks::<LINE_WORDS>().0.iter().map(|&[source, flags, item, pool, slice]| {
            let has = |bit: u32| flags >> bit & 1 == 1;
            let (item, pool, slice) = (has(1).then_some(item), has(2).then_some(pool), has(3).then_some(slice));
            let source = if has(IS_LOCAL) { LineSource::Local(source) } else { LineSource::Id(source) };
            Line { source, stage: flags >> (IS_LOCAL + 1), has_quantity: has(0), item, pool, slice }
        })
    }

    pub fn pools(&self) -> impl Iterator<Item = Pool<'_>> {
        let mut words = self.parts()[2];
        std::iter::from_fn(move || {
            let ([id, count], rest) = words.split_first_chunk()?;
            let keys;
            (keys, words) = rest.split_at(*count as usize * 3);
            Some(Pool { id: *id, keys: keys.as_chunks().0 })
        })
    }
}

/// The number of a pool's key on the wire. That of an attribute's name is added to it.
fn key_kind(key: &SplitKey) -> (u32, Option<&str>) {
    match key {
        SplitKey::Attribute(name) => (ATTRIBUTE_KEY, Some(name)),
        SplitKey::Customer => (0, None),
        SplitKey::Payer => (1, None),
        SplitKey::Group => (2, None),
        SplitKey::Account => (3, None),
        SplitKey::Region => (4, None),
        SplitKey::Service => (5, None),
        SplitKey::Sku => (6, None),
    }
}
