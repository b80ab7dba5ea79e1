//! Finds the ids of an item's names and of a line's source in an encoder's tables. They are looked up once, and then
//! recognised in later bills.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;
use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Rate;
use reckoner_core::base::protobuf::Fields as _;
use reckoner_core::base::text::{Ends, is_same_text};
use reckoner_core::base::zigzag;
use reckoner_core::usage::series::Dimensions;

use super::bill::{Item, Line, Source, Tier};
use super::field_numbers as fields;
use super::tables::{NO_STRING, Tables, ValueId};
use super::wire_values::{put_tier, put_wide, source_to_wire};

/// Items and sources that can be recognised. One that is not costs its lookups again.
const RECENT_MAX: usize = 512;

/// The ids of an item's dimensions, meter, SKU and unit.
type ItemIds = [ValueId; 4];

/// The items and sources of recent bills.
#[derive(Default)]
pub(super) struct Recognizer {
    items: Recent<(Item, ItemIds)>,
    sources: Recent<(Source, Option<Rate>, ValueId)>,
    /// The value that is being looked up.
    value: Vec<u8>,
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

impl Recognizer {
    /// Makes room to remember items and sources.
    pub fn expect_more_bills(&mut self) {
        self.items.0.resize_with(RECENT_MAX, || None);
        self.sources.0.resize_with(RECENT_MAX, || None);
    }

    /// The series of a slot share their dimensions, so the address of those finds an item.
    #[inline]
    pub fn item(&mut self, item: &Item, tables: &mut Tables<'_>) -> ItemIds {
        let sku = Ends::of(item.sku.as_str().as_bytes());
        let hash = FixedState::default().hash_one((Arc::as_ptr(&item.series.dimensions), sku.words.1));
        if let Some((known, ids)) = self.items.get(hash)
            && Arc::ptr_eq(&known.series.dimensions, &item.series.dimensions)
            && (&known.sku, &known.meter) == (&item.sku, &item.meter)
            && is_same_text(&known.unit, &item.unit)
        {
            return *ids;
        }
        self.look_up_item(item, hash, tables)
    }

    #[inline(never)]
    fn look_up_item(&mut self, item: &Item, hash: u64, tables: &mut Tables<'_>) -> ItemIds {
        let ids = [
            self.dimensions(&item.series.dimensions, tables),
            item.meter.as_ref().map_or(NO_STRING, |meter| tables.strings.id_of(meter.as_str())),
            tables.strings.id_of(item.sku.as_str()),
            tables.strings.id_of(&item.unit),
        ];
        self.items.put(hash, || (item.clone(), ids));
        ids
    }

    pub fn dimensions(&mut self, dimensions: &Dimensions, tables: &mut Tables<'_>) -> ValueId {
        let Dimensions { service, usage_type, operation, region, attributes } = dimensions;
        let attributes = attributes.iter().flat_map(|(name, value)| [name, value]);
        self.value.clear();
        for text in [service, usage_type, operation, region].into_iter().chain(attributes) {
            self.value.extend_from_slice(&tables.strings.id_of(text).to_le_bytes());
        }
        tables.dimensions.id_of(&self.value)
    }

    #[inline]
    pub fn source(&mut self, line: &Line, tables: &mut Tables<'_>) -> ValueId {
        let (name, detail) = match &line.source {
            Source::FreeUnits { price } | Source::PricePart { price, .. } => (price.as_str(), 0),
            Source::FreePool { pool } => (pool.as_str(), 0),
            Source::Price { price, tier, .. } => (price.as_str(), tier.index.into()),
            Source::Fee { fee, part, .. } => (fee.as_str(), part.from.0 as u64),
            // Two taxes of one clause can have the same rate.
            Source::Clause { clause, text, .. } => (clause.as_str(), text.len() as u64),
            Source::Rounding | Source::Refund { .. } => ("", 0),
        };
        let ((first, last), rate) = (Ends::of(name.as_bytes()).words, line.rate.map_or(0, |rate| rate.0 as u64));
        let hash = FixedState::default().hash_one((first.wrapping_add(detail), last ^ rate));
        match self.sources.get(hash) {
            Some((source, rate, id)) if *rate == line.rate && is_same_source(source, &line.source) => *id,
            _ => self.look_up_source(line, hash, tables),
        }
    }

    /// The value of a source is its kind and the ids of its two strings, and then its other fields as they are encoded.
    #[inline(never)]
    fn look_up_source(&mut self, line: &Line, hash: u64, tables: &mut Tables<'_>) -> ValueId {
        use fields::source::{DRAWN, LIMIT, NUMBER, PACKAGE, RATE, TIER, TIMES};
        let (mut ids, mut count) = ([NO_STRING; 2], 0);
        let own = source_to_wire(&line.source, line.rate, |text| {
            (ids[count], count) = (tables.strings.id_of(text), count + 1);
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
        let id = tables.sources.id_of(out);
        self.sources.put(hash, || (line.source.clone(), line.rate, id));
        id
    }
}

/// The base of a clause's line is a figure, and no part of its encoded source.
#[inline]
fn is_same_source(one: &Source, other: &Source) -> bool {
    fn of_clause(source: &Source) -> Option<(&ClauseId, &Arc<str>, &Option<Tier>, bool)> {
        let Source::Clause { clause, text, tier, drawn, base: _ } = source else { return None };
        Some((clause, text, tier, *drawn))
    }
    if let (
        Source::Price { price, tier, package },
        Source::Price { price: its, tier: its_tier, package: its_package },
    ) = (one, other)
    {
        return tier == its_tier && package == its_package && is_same_text(price.as_str(), its.as_str());
    }
    of_clause(one).map_or_else(|| one == other, |own| Some(own) == of_clause(other))
}
