//! The canonical bytes of a plain bill, written from parts that many bills share. They must equal those of
//! [`crate::body::codec::encode`]. What a bill says is up to `plain_bill.rs`.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::packed::Pack;
use reckoner_core::base::rules::machine_to_wire;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::order::Stage;
use reckoner_core::usage::series::Dimensions;

use super::memo::Memo;
use crate::body::bill::{ContractVersion, Source};
use crate::body::codec::BODY_FORMAT;
use crate::body::field_numbers as tags;
use crate::body::field_numbers::dimensions::{OPERATION, REGION, SERVICE, USAGE_TYPE};
use crate::body::wire::{self, Figures, stage_number, wide};
use crate::body::wire_values::source_to_wire;

/// Names a string, dimensions, an item or a source among all that a codec was told.
pub(super) type PartId = u32;

/// The string that stands for the customer's name.
const CUSTOMER: PartId = 0;

/// What is the same of an item on every bill that has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ItemNames {
    pub dimensions: PartId,
    pub meter: Option<PartId>,
    pub sku: PartId,
    pub unit: PartId,
    /// Decimals of its counter.
    pub scale: u32,
}

/// A line of a bill without its figures.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlainLine {
    /// Those of usage have a quantity, and no others.
    pub stage: Stage,
    pub item: Option<u32>,
    pub source: PartId,
}

/// What a customer's bill says.
pub(super) struct PlainContent<'a> {
    pub customer: &'a str,
    pub contract: Option<ContractVersion>,
    pub stages: &'a [Stage],
    /// The names of each item.
    pub items: &'a [PartId],
    pub lines: &'a [PlainLine],
    pub figures: &'a Figures,
    pub total: Money,
    pub payable: Money,
}

/// The canonical bytes of a body, in two parts.
#[derive(Clone, Copy)]
pub struct PlainBytes<'a> {
    layout: &'a Layout,
    own: &'a [u8],
}

impl PlainBytes<'_> {
    /// As [`crate::body::codec::body_hash`] of all of them.
    pub fn hash(&self) -> [u8; 32] {
        *self.layout.hashed.clone().update(self.own).finalize().as_bytes()
    }

    pub fn to_vec(self) -> Vec<u8> {
        [&self.layout.bytes, self.own].concat()
    }
}

/// A source without the numbers of its strings, which differ from bill to bill.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SourceParts {
    kind: u32,
    /// Its id and its text, where it has them.
    strings: [Option<PartId>; 2],
    /// The fields behind them, encoded.
    rest: Snippet,
}

/// Some bytes that are copied often. Most are short, and a copy of a fixed length needs no call.
#[derive(Clone, Default, PartialEq, Eq)]
struct Snippet {
    /// [`SHORT`] bytes at least.
    padded: Box<[u8]>,
    length: usize,
}

const SHORT: usize = 48;

impl Snippet {
    fn new(mut bytes: Vec<u8>) -> Snippet {
        let length = bytes.len();
        bytes.resize(length.max(SHORT), 0);
        Snippet { padded: bytes.into(), length }
    }

    /// A string as a field of the body.
    fn of_string(text: &str) -> Snippet {
        let mut bytes = Vec::with_capacity(SHORT);
        delimited(&mut bytes, tags::body::STRINGS, text.as_bytes());
        Snippet::new(bytes)
    }

    #[inline(always)]
    fn write(&self, out: &mut Vec<u8>) {
        let end = out.len() + self.length;
        match <&[u8; SHORT]>::try_from(&*self.padded) {
            Ok(short) => out.extend_from_slice(short),
            Err(_) => out.extend_from_slice(&self.padded),
        }
        out.truncate(end);
    }
}

impl Borrow<[u8]> for Snippet {
    fn borrow(&self) -> &[u8] {
        &self.padded[..self.length]
    }
}

impl Hash for Snippet {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        Borrow::<[u8]>::borrow(self).hash(hasher);
    }
}

/// The parts of one kind, each once, and those of them that the current bill has, in order of first use.
struct PartTable<T> {
    parts: Vec<T>,
    /// Looked up, never iterated.
    ids: HashMap<T, PartId, FixedState>,
    /// By id: the number on the current bill, or [`UNUSED`].
    numbers: Vec<u32>,
    used: Vec<PartId>,
    /// What the current bill has of them, encoded.
    bytes: Vec<u8>,
}

const UNUSED: u32 = u32::MAX;

impl<T: Clone + Eq + Hash> PartTable<T> {
    fn new() -> Self {
        Self { parts: Vec::new(), ids: HashMap::default(), numbers: Vec::new(), used: Vec::new(), bytes: Vec::new() }
    }

    fn id(&mut self, part: T) -> PartId {
        *self.ids.entry(part).or_insert_with_key(|part| {
            self.parts.push(part.clone());
            self.numbers.push(UNUSED);
            self.parts.len() as PartId - 1
        })
    }

    /// The number of a part on the current bill. `write` encodes it with its first use.
    #[inline(always)]
    fn number(&mut self, id: PartId, write: impl FnOnce(&T, &mut Vec<u8>)) -> u32 {
        if self.numbers[id as usize] == UNUSED {
            self.numbers[id as usize] = self.used.len() as u32;
            self.used.push(id);
            write(&self.parts[id as usize], &mut self.bytes);
        }
        self.numbers[id as usize]
    }

    fn begin_bill(&mut self) {
        self.used.drain(..).for_each(|id| self.numbers[id as usize] = UNUSED);
        self.bytes.clear();
    }
}

impl PartTable<Snippet> {
    #[inline(always)]
    fn string(&mut self, id: PartId) -> u32 {
        self.number(id, Snippet::write)
    }
}

/// What a body begins with. Bills share it that have the same items and the same sources of lines.
#[derive(Clone, Default)]
struct Layout {
    bytes: Vec<u8>,
    /// It has taken in those bytes.
    hashed: blake3::Hasher,
}

/// All parts that a codec was told.
struct Parts {
    strings: PartTable<Snippet>,
    /// The strings of attributes, then service, usage type, operation and region.
    dimensions: PartTable<Vec<PartId>>,
    items: PartTable<ItemNames>,
    sources: PartTable<SourceParts>,
    /// The strings of the currency and of the catalogue's name.
    head: [PartId; 2],
    catalogue: Arc<Catalogue>,
    cycle: CycleId,
    machine: u32,
}

/// Writes bodies of one catalogue version and cycle, one after the other.
pub(super) struct PlainCodec {
    parts: Parts,
    layouts: Memo<Layout>,
    /// What follows the layout; kept for its memory.
    own: Vec<u8>,
}

impl PlainCodec {
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> PlainCodec {
        // The customer's id has no look-up, so no other string gets it.
        let mut strings = PartTable { parts: vec![Snippet::default()], numbers: vec![UNUSED], ..PartTable::new() };
        let head =
            [catalogue.currency.as_str(), catalogue.name.as_str()].map(|text| strings.id(Snippet::of_string(text)));
        let (dimensions, items, sources) = (PartTable::new(), PartTable::new(), PartTable::new());
        let parts = Parts { strings, dimensions, items, sources, head, catalogue, cycle, machine };
        PlainCodec { parts, layouts: Memo::default(), own: Vec::new() }
    }

    pub fn string(&mut self, text: &str) -> PartId {
        self.parts.strings.id(Snippet::of_string(text))
    }

    pub fn item(&mut self, names: ItemNames) -> PartId {
        self.parts.items.id(names)
    }

    pub fn dimensions(&mut self, own: &Dimensions) -> PartId {
        let attributes = own.attributes.iter().flat_map(|(name, value)| [name, value]);
        let texts = attributes.chain([&own.service, &own.usage_type, &own.operation, &own.region]);
        let strings = texts.map(|text| self.string(text)).collect();
        self.parts.dimensions.id(strings)
    }

    pub fn source(&mut self, source: &Source, rate: Option<Rate>) -> PartId {
        let own = source_to_wire(source, rate, |text| self.string(text));
        let (kind, strings) = (own.kind, [own.id, own.text].map(|id| Some(id).filter(|id| *id != CUSTOMER)));
        let rest = Snippet::new(wire::Source { kind: 0, id: 0, text: 0, ..own }.encode_to_vec());
        self.parts.sources.id(SourceParts { kind, strings, rest })
    }

    /// Writes a body. All its parts must have been told by now.
    pub fn write(&mut self, content: &PlainContent<'_>) -> PlainBytes<'_> {
        let (PlainCodec { parts, layouts, own }, PlainContent { items, lines, .. }) = (self, content);

        // A customer who is called like anything else on its bill shares that string.
        own.clear();
        delimited(own, tags::body::STRINGS, content.customer.as_bytes());
        let customer = parts.strings.ids.get(own.as_slice()).copied().unwrap_or(CUSTOMER);
        let key = |key: &mut Vec<u32>| {
            let place = |line: &PlainLine| line.item.map_or(0, |item| item + 1) << 8 | line.stage as u32;
            key.extend([customer, items.len() as u32]);
            key.extend_from_slice(items);
            key.extend(lines.iter().map(|line| line.source));
            key.extend(lines.iter().map(place));
        };
        let layout = layouts.get(key, |layout| parts.lay_out(customer, items, lines, layout));

        own.clear();
        delimited(own, tags::body::ROOT, content.customer.as_bytes());
        content
            .contract
            .iter()
            .for_each(|contract| version(own, tags::body::CONTRACT, 0, contract.effective, &contract.hash));
        nested(own, tags::body::STAGES, |out| {
            out.extend(content.stages.iter().map(|stage| stage_number(*stage) as u8))
        });
        amount(own, tags::body::TOTAL, content.total);
        amount(own, tags::body::PAYABLE, content.payable);
        delimited(own, tags::body::ITEM_FIGURES, &content.figures.items);
        if !lines.is_empty() {
            delimited(own, tags::body::LINE_FIGURES, &content.figures.lines);
        }
        PlainBytes { layout, own }
    }
}

impl Parts {
    /// Writes the layout of a bill. Its parts are numbered in order of their first use.
    fn lay_out(&mut self, customer: PartId, items: &[PartId], lines: &[PlainLine], layout: &mut Layout) {
        self.strings.begin_bill();
        self.dimensions.begin_bill();
        self.sources.begin_bill();
        self.strings.number(customer, |_, _| ());
        let [currency, catalogue] = self.head.map(|id| self.strings.string(id));
        let items: Vec<ItemNames> = items.iter().map(|item| self.number_item(*item)).collect();
        let sources: Vec<u32> = lines.iter().map(|line| self.number_source(line.source)).collect();

        // The payer is string 0, which is left out.
        let out = &mut layout.bytes;
        out.clear();
        field(out, tags::body::FORMAT, BODY_FORMAT);
        out.extend_from_slice(&self.strings.bytes);
        unless_zero(out, tags::body::CURRENCY, currency);
        unless_zero(out, tags::body::CYCLE, self.cycle.ordinal());
        version(out, tags::body::CATALOGUE, catalogue, self.catalogue.effective, &self.catalogue.hash);
        out.extend_from_slice(&self.dimensions.bytes);
        items.iter().for_each(|names| nested(out, tags::body::ITEMS, |out| names.write(out)));
        out.extend_from_slice(&self.sources.bytes);
        lines
            .iter()
            .zip(sources)
            .for_each(|(line, source)| nested(out, tags::body::LINES, |out| line.write(source, out)));
        unless_zero(out, tags::body::MACHINE, machine_to_wire(self.machine));
        layout.hashed.reset().update(out);
    }

    fn number_item(&mut self, item: PartId) -> ItemNames {
        let (names, strings) = (self.items.parts[item as usize], &mut self.strings);
        let dimensions = self.dimensions.number(names.dimensions, |ids, out| {
            let (attributes, fields) = ids.split_at(ids.len() - 4);
            attributes.iter().for_each(|id| _ = strings.string(*id));
            nested(out, tags::body::DIMENSIONS, |out| {
                [SERVICE, USAGE_TYPE, OPERATION, REGION]
                    .into_iter()
                    .zip(fields)
                    .for_each(|(tag, id)| unless_zero(out, tag, strings.string(*id)));
                if !attributes.is_empty() {
                    nested(out, tags::dimensions::ATTRIBUTES, |out| {
                        attributes.iter().for_each(|id| out.number(strings.string(*id)))
                    });
                }
            });
        });
        let meter = names.meter.map(|meter| strings.string(meter));
        let (sku, unit) = (strings.string(names.sku), strings.string(names.unit));
        ItemNames { dimensions, meter, sku, unit, scale: names.scale }
    }

    fn number_source(&mut self, source: PartId) -> u32 {
        self.sources.number(source, |parts, out| {
            nested(out, tags::body::SOURCES, |out| {
                field(out, tags::source::KIND, parts.kind);
                for (tag, id) in [tags::source::ID, tags::source::TEXT].into_iter().zip(parts.strings) {
                    unless_zero(out, tag, id.map_or(0, |id| self.strings.string(id)));
                }
                parts.rest.write(out);
            });
        })
    }
}

impl ItemNames {
    /// Its parts must be numbers in the tables of the body.
    fn write(&self, out: &mut Vec<u8>) {
        unless_zero(out, tags::item::DIMENSIONS, self.dimensions);
        self.meter.into_iter().for_each(|meter| field(out, tags::item::METER, meter));
        unless_zero(out, tags::item::SKU, self.sku);
        unless_zero(out, tags::item::UNIT, self.unit);
        unless_zero(out, tags::item::SCALE, self.scale);
    }
}

impl PlainLine {
    /// `source` is its number in the table of the body.
    fn write(&self, source: u32, out: &mut Vec<u8>) {
        field(out, tags::line::STAGE, stage_number(self.stage));
        self.item.into_iter().for_each(|item| field(out, tags::line::ITEM, item));
        unless_zero(out, tags::line::SOURCE, source);
        unless_zero(out, tags::line::HAS_QUANTITY, self.stage == Stage::Usage);
    }
}

#[inline(always)]
fn version(out: &mut Vec<u8>, tag: u32, name: u32, effective: CycleId, hash: &[u8; 32]) {
    nested(out, tag, |out| {
        unless_zero(out, tags::version::NAME, name);
        unless_zero(out, tags::version::EFFECTIVE, effective.ordinal());
        delimited(out, tags::version::HASH, hash);
    });
}

#[inline(always)]
fn amount(out: &mut Vec<u8>, tag: u32, value: Money) {
    let wire::Wide { low, high } = wide(value.0);
    nested(out, tag, |out| {
        unless_zero(out, tags::wide::LOW, low);
        unless_zero(out, tags::wide::HIGH, high);
    });
}

#[inline(always)]
fn field(out: &mut Vec<u8>, tag: u32, value: impl Into<u64>) {
    out.number(tag << 3);
    out.number(value);
}

/// A field that protobuf leaves out where it is zero.
#[inline(always)]
fn unless_zero(out: &mut Vec<u8>, tag: u32, value: impl Into<u64>) {
    let value = value.into();
    if value != 0 {
        field(out, tag, value);
    }
}

#[inline(always)]
fn delimited(out: &mut Vec<u8>, tag: u32, bytes: &[u8]) {
    out.number(tag << 3 | 2);
    out.bytes(bytes);
}

/// A message, whose length is filled in afterwards. Nearly all have less than 128 bytes.
#[inline(always)]
fn nested(out: &mut Vec<u8>, tag: u32, write: impl FnOnce(&mut Vec<u8>)) {
    out.number(tag << 3 | 2);
    let at = out.len();
    out.push(0);
    write(out);
    match out.len() - at - 1 {
        length @ ..0x80 => out[at] = length as u8,
        _ => lengthen(out, at),
    }
}

#[cold]
fn lengthen(out: &mut Vec<u8>, at: usize) {
    let message = out.split_off(at);
    out.bytes(&message[1..]);
}
