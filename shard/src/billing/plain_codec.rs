//! The canonical bytes of a plain bill, written from parts that many bills share. They must equal those of
//! [`super::codec::encode`]; the numbers of fields are those of `wire.rs`. What a bill says is up to `plain_bill.rs`.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::mem::swap;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;

use super::bill::{ContractVersion, FIRST_MACHINE, Source};
use super::codec::{BODY_FORMAT, source_to_wire};
use super::memo::Memo;
use super::wire::{self, stage_number, wide};
use crate::base::money::{Money, Quantity, Rate};
use crate::base::packed::{Pack, varint};
use crate::base::time::CycleId;
use crate::pricing::catalogue::Catalogue;
use crate::pricing::order::Stage;
use crate::usage::series::Dimensions;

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

/// One item of a bill.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlainItem {
    pub names: PartId,
    /// The sum at the meter's scale, and the number of records.
    pub counted: (i128, u64),
    pub quantity: Quantity,
}

impl PlainItem {
    /// That of a fee or a tax.
    pub fn uncounted(names: PartId) -> PlainItem {
        PlainItem { names, counted: (0, 0), quantity: Quantity::ZERO }
    }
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

/// All of a body that does not depend on amounts. Bills with the same items and the same sources of lines share it.
#[derive(Clone, Default)]
struct Layout {
    /// The tables of the body, encoded. The strings are those behind the customer's name.
    strings: Vec<u8>,
    dimensions: Vec<u8>,
    sources: Vec<u8>,
    /// Numbers in those tables: of the currency and the catalogue's name, of each item's names, of each line's source.
    head: [u32; 2],
    items: Vec<ItemNames>,
    lines: Vec<u32>,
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
}

/// Writes bodies of one catalogue version, one after the other.
pub(super) struct PlainCodec {
    parts: Parts,
    layouts: Memo<Layout>,
    /// Kept for their memory.
    numbers: NumberBuffer,
    body: Vec<u8>,
}

impl PlainCodec {
    pub fn new(catalogue: &Catalogue) -> PlainCodec {
        // The customer's id has no look-up, so no other string gets it.
        let mut strings = PartTable { parts: vec![Snippet::default()], numbers: vec![UNUSED], ..PartTable::new() };
        let head =
            [catalogue.currency.as_str(), catalogue.name.as_str()].map(|text| strings.id(Snippet::of_string(text)));
        let (dimensions, items, sources) = (PartTable::new(), PartTable::new(), PartTable::new());
        let (layouts, numbers, body) = Default::default();
        PlainCodec { parts: Parts { strings, dimensions, items, sources, head }, layouts, numbers, body }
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
    pub fn write(&mut self, customer: &str, items: &[PlainItem], lines: &[PlainLine], summary: &Summary<'_>) -> &[u8] {
        let PlainCodec { parts, layouts, numbers, body: out } = self;
        out.clear();
        field(out, 1, BODY_FORMAT);

        // A customer who is called like anything else on its bill shares that string.
        let name = out.len();
        delimited(out, 2, customer.as_bytes());
        let customer = parts.strings.ids.get(&out[name..]).copied().unwrap_or(CUSTOMER);
        let key = |key: &mut Vec<u32>| {
            key.extend([customer, items.len() as u32]);
            key.extend(items.iter().map(|item| item.names));
            key.extend(lines.iter().map(|line| line.source));
        };
        let layout = layouts.get(key, |layout| parts.lay_out(customer, items, lines, layout));

        out.extend_from_slice(&layout.strings);
        summary.write_head(layout.head, out);
        out.extend_from_slice(&layout.dimensions);
        numbers.append_to(out, items.iter().zip(&layout.items), |out, (item, names)| out.item(item, names));
        out.extend_from_slice(&layout.sources);
        numbers.append_to(out, lines.iter().zip(&layout.lines), |out, (line, source)| out.line(line, *source));
        let sums = [(17, summary.total), (18, summary.payable)];
        numbers.append_to(out, sums.into_iter(), |out, (tag, sum)| out.amount(tag, sum.0));
        unless_zero(out, 33, if summary.machine == FIRST_MACHINE { 0 } else { summary.machine });
        out
    }
}

impl Parts {
    /// Numbers the parts of a bill in order of their first use.
    fn lay_out(&mut self, customer: PartId, items: &[PlainItem], lines: &[PlainLine], layout: &mut Layout) {
        self.strings.begin_bill();
        self.dimensions.begin_bill();
        self.sources.begin_bill();

        self.strings.number(customer, |_, _| ());
        layout.head = self.head.map(|id| self.strings.string(id));
        layout.items.clear();
        layout.items.extend(items.iter().map(|item| self.number_item(item.names)));
        layout.lines.clear();
        layout.lines.extend(lines.iter().map(|line| self.number_source(line.source)));

        swap(&mut layout.strings, &mut self.strings.bytes);
        swap(&mut layout.dimensions, &mut self.dimensions.bytes);
        swap(&mut layout.sources, &mut self.sources.bytes);
    }

    fn number_item(&mut self, item: PartId) -> ItemNames {
        let (names, strings) = (self.items.parts[item as usize], &mut self.strings);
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
        ItemNames { dimensions, meter, sku, unit, scale: names.scale }
    }

    fn number_source(&mut self, source: PartId) -> u32 {
        self.sources.number(source, |parts, out| {
            nested(out, 14, |out| {
                field(out, 1, parts.kind);
                for (tag, id) in (2..).zip(parts.strings) {
                    unless_zero(out, tag, id.map_or(0, |id| self.strings.string(id)));
                }
                parts.rest.write(out);
            });
        })
    }
}

impl Summary<'_> {
    /// Writes the fields between strings and dimensions. Root and payer are string 0, which is left out.
    fn write_head(&self, [currency, catalogue]: [u32; 2], out: &mut Vec<u8>) {
        let version = |out: &mut Vec<u8>, tag, name: u32, effective: CycleId, hash: &[u8; 32]| {
            nested(out, tag, |out| {
                unless_zero(out, 1, name);
                unless_zero(out, 2, effective.ordinal());
                delimited(out, 3, hash);
            });
        };
        unless_zero(out, 5, currency);
        unless_zero(out, 6, self.cycle.ordinal());
        version(out, 7, catalogue, self.catalogue.effective, &self.catalogue.hash);
        self.contract.iter().for_each(|own| version(out, 8, 0, own.effective, &own.hash));
        nested(out, 9, |out| self.stages.iter().for_each(|stage| out.number(stage_number(*stage))));
    }
}

/// Room for eight bytes at any position that a byte can name, so that no write needs a check.
const MESSAGE_ROOM: usize = 256 + 8;

/// Where messages of numbers are written one behind the other, so that one copy takes them all.
#[derive(Default)]
struct NumberBuffer(Vec<u8>);

impl NumberBuffer {
    #[inline(always)]
    fn append_to<T>(
        &mut self,
        out: &mut Vec<u8>,
        all: impl ExactSizeIterator<Item = T>,
        write: impl Fn(&mut Numbers<'_>, T),
    ) {
        self.0.resize(self.0.len().max(all.len() * MESSAGE_ROOM), 0);
        let (buffer, mut end) = (self.0.as_mut_slice(), 0);
        for message in all {
            let bytes = buffer[end..].first_chunk_mut().expect("every message has its room");
            let mut numbers = Numbers { bytes, length: 0 };
            write(&mut numbers, message);
            end += usize::from(numbers.length);
        }
        out.extend_from_slice(&buffer[..end]);
    }
}

/// Writes a message of numbers alone, such as an item or a line. Those have 100 bytes at most.
struct Numbers<'a> {
    bytes: &'a mut [u8; MESSAGE_ROOM],
    length: u8,
}

impl Numbers<'_> {
    /// `names` are numbers in the tables of the body.
    #[inline(always)]
    fn item(&mut self, item: &PlainItem, names: &ItemNames) {
        let begun = self.begin(12);
        self.unless_zero(2, names.dimensions);
        if let Some(meter) = names.meter {
            self.field(3, meter);
        }
        self.unless_zero(4, names.sku);
        self.unless_zero(5, names.unit);

        let counted = self.begin(6);
        self.amount(1, item.counted.0);
        self.unless_zero(2, names.scale);
        self.unless_zero(3, item.counted.1);
        self.end(counted);
        self.amount(7, item.quantity.0);
        self.end(begun);
    }

    #[inline(always)]
    fn line(&mut self, line: &PlainLine, source: u32) {
        let begun = self.begin(15);
        self.field(1, stage_number(line.stage));
        if let Some(item) = line.item {
            self.field(2, item);
        }
        self.unless_zero(3, source);
        if let Some(base) = line.base {
            self.amount(4, base.0);
        }
        if let Some(quantity) = line.quantity {
            self.amount(5, quantity.0);
        }
        self.amount(6, line.amount.0);
        self.end(begun);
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
