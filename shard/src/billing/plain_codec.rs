//! The canonical bytes of a plain bill, written from parts that many bills share. They must equal those of
//! [`super::codec::encode`]; the numbers of fields are those of `wire.rs`. What a bill says is up to `plain_bill.rs`.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;

use super::bill::{ContractVersion, FIRST_MACHINE, Source};
use super::codec::{BODY_FORMAT, source_to_wire};
use super::wire::{self, stage_number, wide};
use crate::base::money::{Money, Quantity, Rate};
use crate::base::packed::{Pack, varint};
use crate::base::time::CycleId;
use crate::pricing::catalogue::Catalogue;
use crate::pricing::order::Stage;
use crate::usage::series::Dimensions;

/// Names a string, dimensions or a source among all that a codec was told.
pub(super) type PartId = u32;

/// The string that stands for the customer's name.
const CUSTOMER: PartId = 0;

/// What is the same of an item on every bill that has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ItemNames {
    pub dimensions: PartId,
    pub meter: Option<PartId>,
    pub sku: PartId,
    pub unit: PartId,
    /// Decimals of its counter.
    pub scale: u32,
}

/// One line of a bill.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlainLine {
    pub stage: Stage,
    pub item: Option<u32>,
    pub source: PartId,
    pub base: Option<Money>,
    pub quantity: Option<Quantity>,
    pub amount: Money,
}

/// What a body says beside its items and lines.
pub(super) struct Summary<'a> {
    pub catalogue: &'a Catalogue,
    pub cycle: CycleId,
    pub machine: u32,
    pub contract: Option<ContractVersion>,
    pub stages: &'a [Stage],
    pub total: Money,
    pub payable: Money,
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
        delimited(&mut bytes, 2, text.as_bytes());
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

/// Writes bodies of one catalogue version, one after the other: `begin`, items, lines, `finish`.
pub(super) struct PlainCodec {
    strings: PartTable<Snippet>,
    /// The strings of attributes, then service, usage type, operation and region.
    dimensions: PartTable<Vec<PartId>>,
    sources: PartTable<SourceParts>,
    /// The strings of the currency and of the catalogue's name.
    head: [PartId; 2],
    items: Vec<u8>,
    lines: Vec<u8>,
    /// Kept for their memory.
    scratch: Scratch,
    body: Vec<u8>,
}

impl PlainCodec {
    pub fn new(catalogue: &Catalogue) -> PlainCodec {
        // The customer's id has no look-up, so no other string gets it.
        let mut strings = PartTable { parts: vec![Snippet::default()], numbers: vec![UNUSED], ..PartTable::new() };
        let head =
            [catalogue.currency.as_str(), catalogue.name.as_str()].map(|text| strings.id(Snippet::of_string(text)));
        let (dimensions, sources) = (PartTable::new(), PartTable::new());
        let (items, lines, body) = Default::default();
        PlainCodec { strings, dimensions, sources, head, items, lines, scratch: [0; _], body }
    }

    pub fn string(&mut self, text: &str) -> PartId {
        self.strings.id(Snippet::of_string(text))
    }

    pub fn dimensions(&mut self, own: &Dimensions) -> PartId {
        let attributes = own.attributes.iter().flat_map(|(name, value)| [name, value]);
        let texts = attributes.chain([&own.service, &own.usage_type, &own.operation, &own.region]);
        let strings = texts.map(|text| self.string(text)).collect();
        self.dimensions.id(strings)
    }

    pub fn source(&mut self, source: &Source, rate: Option<Rate>) -> PartId {
        let own = source_to_wire(source, rate, |text| self.string(text));
        let (kind, strings) = (own.kind, [own.id, own.text].map(|id| Some(id).filter(|id| *id != CUSTOMER)));
        let rest = Snippet::new(wire::Source { kind: 0, id: 0, text: 0, ..own }.encode_to_vec());
        self.sources.id(SourceParts { kind, strings, rest })
    }

    /// Begins a body. All its parts must have been told by now.
    pub fn begin(&mut self, customer: &str) {
        self.strings.begin_bill();
        self.dimensions.begin_bill();
        self.sources.begin_bill();
        self.items.clear();
        self.lines.clear();

        // A customer who is called like anything else on its bill shares that string.
        delimited(&mut self.strings.bytes, 2, customer.as_bytes());
        let id = self.strings.ids.get(self.strings.bytes.as_slice()).copied().unwrap_or(CUSTOMER);
        self.strings.number(id, |_, _| ());
        self.head.into_iter().for_each(|id| _ = self.strings.string(id));
    }

    pub fn item(&mut self, names: &ItemNames, (value, records): (i128, u64), quantity: Quantity) {
        let strings = &mut self.strings;
        let dimensions = self.dimensions.number(names.dimensions, |ids, out| {
            let (attributes, fields) = ids.split_at(ids.len() - 4);
            attributes.iter().for_each(|id| _ = strings.string(*id));
            nested(out, 11, |out| {
                (1..).zip(fields).for_each(|(tag, id)| unless_zero(out, tag, strings.string(*id)));
                if !attributes.is_empty() {
                    nested(out, 5, |out| attributes.iter().for_each(|id| out.number(strings.string(*id))));
                }
            });
        });
        let meter = names.meter.map(|meter| strings.string(meter));
        let (sku, unit) = (strings.string(names.sku), strings.string(names.unit));

        let mut out = Numbers::new(&mut self.scratch);
        let item = out.begin(12);
        out.unless_zero(2, dimensions);
        if let Some(meter) = meter {
            out.field(3, meter);
        }
        out.unless_zero(4, sku);
        out.unless_zero(5, unit);
        let counted = out.begin(6);
        out.amount(1, value);
        out.unless_zero(2, names.scale);
        out.unless_zero(3, records);
        out.end(counted);
        out.amount(7, quantity.0);
        out.end(item);
        out.append_to(&mut self.items);
    }

    pub fn line(&mut self, line: &PlainLine) {
        let strings = &mut self.strings;
        let source = self.sources.number(line.source, |parts, out| {
            nested(out, 14, |out| {
                field(out, 1, parts.kind);
                for (tag, id) in (2..).zip(parts.strings) {
                    unless_zero(out, tag, id.map_or(0, |id| strings.string(id)));
                }
                parts.rest.write(out);
            });
        });

        let mut out = Numbers::new(&mut self.scratch);
        let begun = out.begin(15);
        out.field(1, stage_number(line.stage));
        if let Some(item) = line.item {
            out.field(2, item);
        }
        out.unless_zero(3, source);
        if let Some(base) = line.base {
            out.amount(4, base.0);
        }
        if let Some(quantity) = line.quantity {
            out.amount(5, quantity.0);
        }
        out.amount(6, line.amount.0);
        out.end(begun);
        out.append_to(&mut self.lines);
    }

    pub fn finish(&mut self, summary: &Summary<'_>) -> &[u8] {
        let [currency, catalogue] = self.head.map(|id| self.strings.string(id));
        let version = |out: &mut Vec<u8>, tag, name: u32, effective: CycleId, hash: &[u8]| {
            nested(out, tag, |out| {
                unless_zero(out, 1, name);
                unless_zero(out, 2, effective.ordinal());
                delimited(out, 3, hash);
            });
        };

        // Root and payer are string 0, which is left out.
        let out = &mut self.body;
        out.clear();
        field(out, 1, BODY_FORMAT);
        out.extend_from_slice(&self.strings.bytes);
        unless_zero(out, 5, currency);
        unless_zero(out, 6, summary.cycle.ordinal());
        version(out, 7, catalogue, summary.catalogue.effective, &summary.catalogue.hash);
        summary.contract.iter().for_each(|own| version(out, 8, 0, own.effective, &own.hash));
        nested(out, 9, |out| summary.stages.iter().for_each(|stage| out.number(stage_number(*stage))));

        for part in [&self.dimensions.bytes, &self.items, &self.sources.bytes, &self.lines] {
            out.extend_from_slice(part);
        }
        let mut sums = Numbers::new(&mut self.scratch);
        sums.amount(17, summary.total.0);
        sums.amount(18, summary.payable.0);
        sums.append_to(out);
        unless_zero(out, 33, if summary.machine == FIRST_MACHINE { 0 } else { summary.machine });
        out
    }
}

/// Room for eight bytes at any position that a byte can name, so that no write needs a check.
type Scratch = [u8; 256 + 8];

/// Writes a message of numbers alone, such as an item or a line. Those have 100 bytes at most.
struct Numbers<'a> {
    bytes: &'a mut Scratch,
    length: u8,
}

impl Numbers<'_> {
    #[inline(always)]
    fn new(bytes: &mut Scratch) -> Numbers<'_> {
        Numbers { bytes, length: 0 }
    }

    #[inline(always)]
    fn byte(&mut self, byte: u8) {
        self.bytes[usize::from(self.length)] = byte;
        self.length += 1;
    }

    #[inline(always)]
    fn number(&mut self, mut value: u64) {
        if value < 0x80 {
            return self.byte(value as u8);
        }
        loop {
            if let Some((bytes, length)) = varint(value) {
                self.bytes[usize::from(self.length)..][..8].copy_from_slice(&bytes);
                return self.length += length as u8;
            }
            self.byte(value as u8 | 0x80);
            value >>= 7;
        }
    }

    #[inline(always)]
    fn field(&mut self, tag: u64, value: impl Into<u64>) {
        self.number(tag << 3);
        self.number(value.into());
    }

    #[inline(always)]
    fn unless_zero(&mut self, tag: u64, value: impl Into<u64>) {
        let value = value.into();
        if value != 0 {
            self.field(tag, value);
        }
    }

    /// Begins a message, and answers where [`Numbers::end`] has to put its length.
    #[inline(always)]
    fn begin(&mut self, tag: u64) -> u8 {
        self.number(tag << 3 | 2);
        self.byte(0);
        self.length - 1
    }

    #[inline(always)]
    fn end(&mut self, begun: u8) {
        self.bytes[usize::from(begun)] = self.length - begun - 1;
    }

    /// A [`wire::Wide`], which has 22 bytes at most.
    #[inline(always)]
    fn amount(&mut self, tag: u64, value: i128) {
        let wire::Wide { low, high } = wide(value);
        let begun = self.begin(tag);
        self.unless_zero(1, low);
        self.unless_zero(2, high);
        self.end(begun);
    }

    #[inline(always)]
    fn append_to(self, out: &mut Vec<u8>) {
        let end = out.len() + usize::from(self.length);
        match usize::from(self.length) {
            ..=SHORT => out.extend_from_slice(&self.bytes[..SHORT]),
            length => out.extend_from_slice(&self.bytes[..length]),
        }
        out.truncate(end);
    }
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
