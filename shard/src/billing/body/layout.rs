//! Writes the items and lines of a body without their figures. The names of an item and the source of a line are looked
//! up once, and then recognised in later bills.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use smallvec::SmallVec;

use super::bill::{Item, Line, Source, Tier};
use super::field_numbers::{self as fields, body};
use super::tables::{Strings, Table, ValueId};
use super::wire::stage_number;
use super::wire_values::{put_tier, put_wide, source_to_wire};
use crate::base::id::ClauseId;
use crate::base::money::Rate;
use crate::base::protobuf::{Fields as _, LongFields as _};
use crate::base::text::{Ends, is_same_text};
use crate::base::zigzag;
use crate::usage::series::Dimensions;

/// Room for an item, a line or the beginning of a table's value: six numbers of 32 bits.
const NUMBERS_ROOM: usize = 48;

/// In place of the id of a string that a source does not have.
const NO_STRING: ValueId = ValueId::MAX;

/// Items and sources that can be recognised. One that is not costs its lookups again.
const RECENT_MAX: usize = 512;

/// The tables of dimensions and sources. Their values hold the ids of strings, which each bill numbers anew.
#[derive(Default)]
pub(super) struct Layout {
    pub dimensions: Table,
    pub sources: Table,
    recent_items: Recent<(Item, ItemIds)>,
    recent_sources: Recent<(Source, Option<Rate>, ValueId)>,
    /// The value that is being looked up.
    value: Vec<u8>,
}

#[derive(Clone, Copy)]
struct ItemIds {
    dimensions: ValueId,
    meter: Option<ValueId>,
    sku: ValueId,
    unit: ValueId,
}

/// The latest value of each hash. It stays empty in an encoder that writes a single bill.
struct Recent<T>(Vec<Option<Box<T>>>);

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Recent(Vec::new())
    }
}

impl<T> Recent<T> {
    #[inline]
    fn get(&self, hash: u64) -> Option<&T> {
        self.0.get(hash as usize % RECENT_MAX)?.as_deref()
    }

    fn put(&mut self, hash: u64, value: impl FnOnce() -> T) {
        match self.0.get_mut(hash as usize % RECENT_MAX) {
            Some(Some(known)) => **known = value(),
            Some(empty) => *empty = Some(Box::new(value())),
            None => (),
        }
    }
}

impl Layout {
    pub fn begin_bill(&mut self) {
        if self.dimensions.remembered() > 0 {
            self.recent_items.0.resize_with(RECENT_MAX, || None);
            self.recent_sources.0.resize_with(RECENT_MAX, || None);
        }
        self.dimensions.begin_bill(0);
        self.sources.begin_bill(0);
    }

    pub fn item(&mut self, item: &Item, strings: &mut Strings<'_>, out: &mut Vec<u8>) {
        use fields::item::{ACCOUNT, DIMENSIONS, METER, SCALE, SKU, UNIT};
        let ids = self.ids_of(item, strings);
        let account = strings.of(item.series.account.as_str());
        let dimensions = self.number_dimensions(ids.dimensions, strings);
        let meter = ids.meter.map(|id| strings.number_of(id));
        let (sku, unit) = (strings.number_of(ids.sku), strings.number_of(ids.unit));
        out.bounded::<NUMBERS_ROOM>(|out| {
            out.message(body::ITEMS, |out| {
                out.scalar(ACCOUNT, account);
                out.scalar(DIMENSIONS, dimensions);
                out.optional(METER, meter);
                out.scalar(SKU, sku);
                out.scalar(UNIT, unit);
                out.scalar(SCALE, item.counted.scale);
            });
        });
    }

    /// The series of a slot share their dimensions, so the address of those finds an item.
    #[inline]
    fn ids_of(&mut self, item: &Item, strings: &mut Strings<'_>) -> ItemIds {
        let sku = Ends::of(item.sku.as_str().as_bytes());
        let hash = FixedState::default().hash_one((Arc::as_ptr(&item.series.dimensions), sku.words.1));
        if let Some((known, ids)) = self.recent_items.get(hash)
            && Arc::ptr_eq(&known.series.dimensions, &item.series.dimensions)
            && (&known.sku, &known.meter) == (&item.sku, &item.meter)
            && is_same_text(&known.unit, &item.unit)
        {
            return *ids;
        }
        self.look_up_item(item, hash, strings)
    }

    #[inline(never)]
    fn look_up_item(&mut self, item: &Item, hash: u64, strings: &mut Strings<'_>) -> ItemIds {
        let ids = ItemIds {
            dimensions: self.id_of_dimensions(&item.series.dimensions, strings),
            meter: item.meter.as_ref().map(|meter| strings.id_of(meter.as_str())),
            sku: strings.id_of(item.sku.as_str()),
            unit: strings.id_of(&item.unit),
        };
        self.recent_items.put(hash, || (item.clone(), ids));
        ids
    }

    pub fn dimensions(&mut self, dimensions: &Dimensions, strings: &mut Strings<'_>) -> u32 {
        let id = self.id_of_dimensions(dimensions, strings);
        self.number_dimensions(id, strings)
    }

    fn id_of_dimensions(&mut self, dimensions: &Dimensions, strings: &mut Strings<'_>) -> ValueId {
        let Dimensions { service, usage_type, operation, region, attributes } = dimensions;
        let attributes = attributes.iter().flat_map(|(name, value)| [name, value]);
        self.value.clear();
        for text in [service, usage_type, operation, region].into_iter().chain(attributes) {
            self.value.extend_from_slice(&strings.id_of(text).to_le_bytes());
        }
        self.dimensions.id_of(&self.value)
    }

    fn number_dimensions(&mut self, id: ValueId, strings: &mut Strings<'_>) -> u32 {
        use fields::dimensions::{ATTRIBUTES, OPERATION, REGION, SERVICE, USAGE_TYPE};
        self.dimensions.number_of(id, |value, out| {
            let mut number = |id: &[u8; 4]| strings.number_of(ValueId::from_le_bytes(*id));
            let (names, of_attributes) = value.as_chunks().0.split_at(4);

            // The strings of attributes are numbered first.
            let mut attributes = SmallVec::<[u64; 8]>::new();
            of_attributes.iter().for_each(|id| attributes.push(number(id).into()));
            let (service, usage_type) = (number(&names[0]), number(&names[1]));
            let (operation, region) = (number(&names[2]), number(&names[3]));
            out.message(body::DIMENSIONS, |out| {
                out.bounded::<NUMBERS_ROOM>(|out| {
                    out.scalar(SERVICE, service);
                    out.scalar(USAGE_TYPE, usage_type);
                    out.scalar(OPERATION, operation);
                    out.scalar(REGION, region);
                });
                out.packed(ATTRIBUTES, attributes.iter().copied());
            });
        })
    }

    pub fn line(&mut self, line: &Line, strings: &mut Strings<'_>, out: &mut Vec<u8>) {
        use fields::line::{HAS_QUANTITY, ITEM, POOL, SLICE, SOURCE, STAGE};
        let source = self.id_of_source(line, strings);
        let source = self.number_source(source, strings);
        out.bounded::<NUMBERS_ROOM>(|out| {
            out.message(body::LINES, |out| {
                out.scalar(STAGE, stage_number(line.stage));
                out.optional(ITEM, line.item);
                out.scalar(SOURCE, source);
                out.scalar(HAS_QUANTITY, line.quantity.is_some());
                out.optional(POOL, line.pool);
                out.optional(SLICE, line.slice);
            });
        });
    }

    #[inline]
    fn id_of_source(&mut self, line: &Line, strings: &mut Strings<'_>) -> ValueId {
        let (name, detail) = match &line.source {
            Source::FreeUnits { price } | Source::PricePart { price, .. } => (price.as_str(), 0),
            Source::FreePool { pool } => (pool.as_str(), 0),
            Source::Price { price, tier, .. } => (price.as_str(), tier.index.into()),
            Source::Fee { fee, part, .. } => (fee.as_str(), part.from.0 as u64),
            Source::Clause { clause, .. } => (clause.as_str(), 0),
            Source::Rounding | Source::Refund { .. } => ("", 0),
        };
        let ((first, last), rate) = (Ends::of(name.as_bytes()).words, line.rate.map_or(0, |rate| rate.0 as u64));
        let hash = FixedState::default().hash_one((first.wrapping_add(detail), last ^ rate));
        match self.recent_sources.get(hash) {
            Some((source, rate, id)) if *rate == line.rate && is_same_source(source, &line.source) => *id,
            _ => self.look_up_source(line, hash, strings),
        }
    }

    /// The value of a source is its kind and the ids of its two strings, and then its other fields as they are encoded.
    #[inline(never)]
    fn look_up_source(&mut self, line: &Line, hash: u64, strings: &mut Strings<'_>) -> ValueId {
        use fields::source::{DRAWN, LIMIT, NUMBER, PACKAGE, RATE, TIER, TIMES};
        let (mut ids, mut count) = ([NO_STRING; 2], 0);
        let own = source_to_wire(&line.source, line.rate, |text| {
            (ids[count], count) = (strings.id_of(text), count + 1);
            0
        });

        let out = &mut self.value;
        out.clear();
        [own.kind, ids[0], ids[1]].into_iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes()));
        own.tier.iter().for_each(|tier| put_tier(out, TIER, tier));
        own.package.into_iter().for_each(|size| put_wide(out, PACKAGE, size));
        own.rate.into_iter().for_each(|rate| put_wide(out, RATE, rate));
        out.scalar(DRAWN, own.drawn);
        own.limit.into_iter().for_each(|limit| put_wide(out, LIMIT, limit));
        out.packed(TIMES, own.times.iter().map(|time| zigzag::encode((*time).into()) as u64));
        out.scalar(NUMBER, own.number);
        let id = self.sources.id_of(out);
        self.recent_sources.put(hash, || (line.source.clone(), line.rate, id));
        id
    }

    fn number_source(&mut self, id: ValueId, strings: &mut Strings<'_>) -> u32 {
        use fields::source::{ID, KIND, TEXT};
        self.sources.number_of(id, |value, out| {
            let word = |at: usize| u32::from_le_bytes(value.as_chunks().0[at]);
            let mut number = |id: ValueId| if id == NO_STRING { 0 } else { strings.number_of(id) };
            let (name, text) = (number(word(1)), number(word(2)));
            out.message(body::SOURCES, |out| {
                out.bounded::<NUMBERS_ROOM>(|out| {
                    out.scalar(KIND, word(0));
                    out.scalar(ID, name);
                    out.scalar(TEXT, text);
                });
                out.extend_from_slice(&value[12..]);
            });
        })
    }
}

/// The base of a clause's line is a figure, and no part of its encoded source.
#[inline]
fn is_same_source(one: &Source, other: &Source) -> bool {
    fn of_clause(source: &Source) -> Option<(&ClauseId, &Arc<str>, &Option<Tier>, bool)> {
        let Source::Clause { clause, text, tier, drawn, base: _ } = source else { return None };
        Some((clause, text, tier, *drawn))
    }
    of_clause(one).map_or_else(|| one == other, |own| Some(own) == of_clause(other))
}
