//! Writes a bill's body in the form of the messages in `wire.rs`. Names, dimensions and sources are written once each,
//! and numbered in order of first use.

use std::hash::BuildHasher as _;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use prost::encoding::{message, sint64};
use smallvec::SmallVec;

use super::bill::{
    BalanceChange, BillBody, FIRST_MACHINE, Item, Line, PricePart, SharedPool, Source, Tier, UnpricedReason,
    UnpricedUsage,
};
use super::field_numbers::{self as fields, body};
use super::wire::{self, ATTRIBUTE_KEY, BODY_FORMAT, Figures, stage_number, wide};
use crate::base::money::Rate;
use crate::base::packed::Pack as _;
use crate::base::protobuf::Fields as _;
use crate::base::time::CycleId;
use crate::base::zigzag;
use crate::pricing::pool::SplitKey;
use crate::usage::series::{Dimensions, is_same_text};

/// Encodes one body after another in the same memory.
#[derive(Default)]
pub struct Encoder {
    strings: Table,
    dimensions: Table,
    sources: Table,
    items: Vec<u8>,
    pools: Vec<u8>,
    lines: Vec<u8>,
    /// The fields between the lines and the customer's name.
    rest: Vec<u8>,
    figures: Figures,
    /// The value that is being looked up in a table.
    value: Vec<u8>,
    pub(super) bytes: Vec<u8>,
}

/// A repeated field whose values are distinct.
#[derive(Default)]
struct Table {
    /// The encoded field.
    bytes: Vec<u8>,
    count: u32,
    /// Only looked up, so its order cannot reach the bytes.
    index: HashTable<TableEntry>,
}

struct TableEntry {
    ends: Ends,
    /// The position of the value in the table's bytes.
    at: usize,
    number: u32,
}

/// The length of a value with its first and last bytes. That is all of a value of up to 16 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Ends(usize, u64, u64);

impl Ends {
    #[inline(always)]
    fn of(value: &[u8]) -> Ends {
        if let Some((first, last)) = value.first_chunk().zip(value.last_chunk()) {
            return Ends(value.len(), u64::from_le_bytes(*first), u64::from_le_bytes(*last));
        }
        if let Some((first, last)) = value.first_chunk().zip(value.last_chunk()) {
            return Ends(value.len(), u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into());
        }
        Ends(value.len(), value.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)), 0)
    }

    fn is_whole(self) -> bool {
        self.0 <= 16
    }

    #[inline(always)]
    fn hash(self, value: &[u8]) -> u64 {
        let hasher = FixedState::default();
        if self.is_whole() { hasher.hash_one((self.1, self.2)) } else { hasher.hash_one(value) }
    }
}

impl Table {
    fn clear(&mut self) {
        self.bytes.clear();
        self.index.clear();
        self.count = 0;
    }

    /// The number of a value, from 0. The value is added if it is new.
    #[inline]
    fn number_of(&mut self, field: u32, value: &[u8]) -> u32 {
        let ends = Ends::of(value);
        let hash = ends.hash(value);
        let is_it = |own: &TableEntry| own.ends == ends && (ends.is_whole() || self.bytes[own.at..].starts_with(value));
        if let Some(known) = self.index.find(hash, is_it) {
            return known.number;
        }
        let number = self.push(field, value);
        let entry = TableEntry { ends, at: self.bytes.len() - value.len(), number };
        self.index.insert_unique(hash, entry, |own| own.ends.hash(&self.bytes[own.at..][..own.ends.0]));
        number
    }

    /// Adds a value that is never looked up.
    fn push(&mut self, field: u32, value: &[u8]) -> u32 {
        self.bytes.delimited(field, value);
        self.count += 1;
        self.count - 1
    }
}

/// Numbers the strings of one bill. The customer's name is string 0.
struct Strings<'a> {
    root: &'a str,
    table: &'a mut Table,
}

impl Strings<'_> {
    fn of(&mut self, text: &str) -> u32 {
        if is_same_text(text, self.root) { 0 } else { self.table.number_of(body::STRINGS, text.as_bytes()) + 1 }
    }
}

impl Encoder {
    /// The canonical bytes of a body.
    pub fn encode(&mut self, bill: &BillBody) -> &[u8] {
        let Encoder { strings, dimensions, sources, items, pools, lines, rest, figures, value, bytes } = self;
        [&mut *strings, &mut *dimensions, &mut *sources].into_iter().for_each(Table::clear);
        [&mut *items, pools, lines, rest, &mut figures.items, &mut figures.lines].into_iter().for_each(Vec::clear);
        let strings = Strings { root: bill.root.as_str(), table: strings };
        let mut writer = BodyWriter { strings, dimensions, sources, figures, value };

        // The order of these steps numbers the strings, so it is a part of the canonical bytes.
        let names = [bill.payer.as_str(), bill.currency.as_str(), bill.catalogue.name.as_str()];
        let [payer, currency, catalogue] = names.map(|name| writer.strings.of(name));
        bill.items.iter().for_each(|item| writer.item(item, items));
        bill.pools.iter().for_each(|pool| writer.pool(pool, pools));
        bill.lines.iter().for_each(|line| writer.line(line, lines));
        writer.rest(bill, rest);

        // The tables are complete only now.
        let tables = [&writer.dimensions.bytes, &*items, pools, &writer.sources.bytes, lines, rest];
        let large = [&writer.strings.table.bytes, &writer.figures.items, &writer.figures.lines];
        bytes.clear();
        bytes.reserve(tables.iter().chain(&large).map(|part| part.len()).sum::<usize>() + 384);
        bytes.scalar(body::FORMAT, BODY_FORMAT);
        bytes.extend_from_slice(&writer.strings.table.bytes);
        bytes.scalar(body::PAYER, payer);
        bytes.scalar(body::CURRENCY, currency);
        bytes.scalar(body::CYCLE, bill.cycle.ordinal());
        put_version(bytes, body::CATALOGUE, catalogue, bill.catalogue.effective, &bill.catalogue.hash);
        if let Some(difference) = &bill.difference {
            let earlier = difference.earlier.iter().map(|hash| hash.to_vec()).collect();
            message::encode(body::DIFFERENCE, &wire::Difference { interim: difference.interim, earlier }, bytes);
        }
        tables.into_iter().for_each(|part| bytes.extend_from_slice(part));
        put_own_fields(bytes, bill, writer.figures);
        bytes
    }
}

/// Writes the parts of one body.
struct BodyWriter<'a> {
    strings: Strings<'a>,
    dimensions: &'a mut Table,
    sources: &'a mut Table,
    figures: &'a mut Figures,
    value: &'a mut Vec<u8>,
}

impl BodyWriter<'_> {
    fn dimensions(&mut self, dimensions: &Dimensions) -> u32 {
        use fields::dimensions::{ATTRIBUTES, OPERATION, REGION, SERVICE, USAGE_TYPE};
        let mut attributes = SmallVec::<[u64; 8]>::new();
        for (name, value) in &dimensions.attributes {
            attributes.extend([name, value].map(|text| self.strings.of(text).into()));
        }
        self.value.clear();
        self.value.scalar(SERVICE, self.strings.of(&dimensions.service));
        self.value.scalar(USAGE_TYPE, self.strings.of(&dimensions.usage_type));
        self.value.scalar(OPERATION, self.strings.of(&dimensions.operation));
        self.value.scalar(REGION, self.strings.of(&dimensions.region));
        self.value.packed(ATTRIBUTES, attributes.iter().copied());
        self.dimensions.number_of(body::DIMENSIONS, self.value)
    }

    fn item(&mut self, item: &Item, out: &mut Vec<u8>) {
        use fields::item::{ACCOUNT, DIMENSIONS, METER, SCALE, SKU, UNIT};
        self.figures.item((item.counted.value, item.counted.records), item.quantity);
        out.message(body::ITEMS, |out| {
            out.scalar(ACCOUNT, self.strings.of(item.series.account.as_str()));
            out.scalar(DIMENSIONS, self.dimensions(&item.series.dimensions));
            out.optional(METER, item.meter.as_ref().map(|meter| self.strings.of(meter.as_str())));
            out.scalar(SKU, self.strings.of(item.sku.as_str()));
            out.scalar(UNIT, self.strings.of(&item.unit));
            out.scalar(SCALE, item.counted.scale);
        });
    }

    fn pool(&mut self, pool: &SharedPool, out: &mut Vec<u8>) {
        use fields::{pool as of_pool, slice as of_slice};
        self.value.clear();
        for (key, value) in &pool.keys {
            let numbers = [self.key(key), self.strings.of(value)];
            numbers.into_iter().for_each(|number| self.value.number(number));
        }
        out.message(body::POOLS, |out| {
            out.scalar(of_pool::ID, self.strings.of(pool.id.as_str()));
            if !pool.keys.is_empty() {
                out.delimited(of_pool::KEYS, self.value);
            }
            put_wide(out, of_pool::QUANTITY, wide(pool.quantity.0));
            for slice in &pool.slices {
                out.message(of_pool::SLICES, |out| {
                    put_tier(out, of_slice::TIER, &tier(&slice.tier));
                    put_wide(out, of_slice::QUANTITY, wide(slice.quantity.0));
                    put_wide(out, of_slice::RATE, wide(slice.rate.0));
                    put_wide(out, of_slice::AMOUNT, wide(slice.amount.0));
                });
            }
        });
    }

    /// A pool key by its word; an attribute's by its name, marked by a number beyond all words.
    fn key(&mut self, key: &SplitKey) -> u32 {
        match key {
            SplitKey::Attribute(name) => ATTRIBUTE_KEY + self.strings.of(name),
            SplitKey::Customer => 0,
            SplitKey::Payer => 1,
            SplitKey::Group => 2,
            SplitKey::Account => 3,
            SplitKey::Region => 4,
            SplitKey::Service => 5,
            SplitKey::Sku => 6,
        }
    }

    fn source(&mut self, source: &Source, rate: Option<Rate>) -> u32 {
        use fields::source::{DRAWN, ID, KIND, LIMIT, NUMBER, PACKAGE, RATE, TEXT, TIER, TIMES};
        let (own, out) = (source_to_wire(source, rate, |text| self.strings.of(text)), &mut *self.value);
        out.clear();
        out.scalar(KIND, own.kind);
        out.scalar(ID, own.id);
        out.scalar(TEXT, own.text);
        own.tier.iter().for_each(|tier| put_tier(out, TIER, tier));
        own.package.into_iter().for_each(|size| put_wide(out, PACKAGE, size));
        own.rate.into_iter().for_each(|rate| put_wide(out, RATE, rate));
        out.scalar(DRAWN, own.drawn);
        own.limit.into_iter().for_each(|limit| put_wide(out, LIMIT, limit));
        out.packed(TIMES, own.times.iter().map(|time| zigzag::encode((*time).into()) as u64));
        out.scalar(NUMBER, own.number);
        self.sources.number_of(body::SOURCES, out)
    }

    fn line(&mut self, line: &Line, out: &mut Vec<u8>) {
        use fields::line::{HAS_QUANTITY, ITEM, POOL, SLICE, SOURCE, STAGE};
        let base = if let Source::Clause { base, .. } = &line.source { Some(*base) } else { None };
        self.figures.line(base, line.quantity, line.amount);
        out.message(body::LINES, |out| {
            out.scalar(STAGE, stage_number(line.stage));
            out.optional(ITEM, line.item);
            out.scalar(SOURCE, self.source(&line.source, line.rate));
            out.scalar(HAS_QUANTITY, line.quantity.is_some());
            out.optional(POOL, line.pool);
            out.optional(SLICE, line.slice);
        });
    }

    /// The fields from `unpriced` to `already_refunded`, which few bills have.
    fn rest(&mut self, bill: &BillBody, out: &mut Vec<u8>) {
        bill.unpriced.iter().for_each(|own| message::encode(body::UNPRICED, &self.unpriced(own), out));
        bill.balances.iter().for_each(|own| message::encode(body::BALANCES, &self.balance(own), out));
        if let Some(exchange) = &bill.exchange {
            let exchange = wire::Exchange {
                clause: self.strings.of(exchange.clause.as_str()),
                from: self.strings.of(exchange.from.as_str()),
                rate: wide(exchange.rate.0),
                since: exchange.since.0,
                decimals: exchange.decimals,
            };
            message::encode(body::EXCHANGE, &exchange, out);
        }
        out.optional(body::PRO_FORMA, bill.pro_forma.as_ref().map(|group| self.strings.of(group.as_str())));
        if let Some(refund) = &bill.refund {
            let refund = wire::Refund {
                number: refund.number,
                body: refund.body.to_vec(),
                asked: wide(refund.asked.0),
                left: wide(refund.left.0),
                reason: self.strings.of(&refund.reason),
                reference: self.strings.of(&refund.reference),
            };
            message::encode(body::REFUND, &refund, out);
        }
        out.scalar(body::MACHINE, if bill.machine == FIRST_MACHINE { 0 } else { bill.machine });
        bill.until.into_iter().for_each(|until| sint64::encode(body::UNTIL, &until.0, out));
        if !bill.already_refunded.is_zero() {
            put_wide(out, body::ALREADY_REFUNDED, wide(bill.already_refunded.0));
        }
    }

    fn balance(&mut self, balance: &BalanceChange) -> wire::Balance {
        let name = self.strings.table.push(body::STRINGS, balance.key.to_string().as_bytes()) + 1;
        wire::Balance { name, before: wide(balance.before.0), change: wide(balance.change.0) }
    }

    fn unpriced(&mut self, unpriced: &UnpricedUsage) -> wire::UnpricedUsage {
        let counted = &unpriced.counted;
        wire::UnpricedUsage {
            account: self.strings.of(unpriced.series.account.as_str()),
            dimensions: self.dimensions(&unpriced.series.dimensions),
            meter: self.strings.of(unpriced.meter.as_str()),
            counted: wire::CounterValue { value: wide(counted.value), scale: counted.scale, records: counted.records },
            reason: match unpriced.reason {
                UnpricedReason::NoSku => 1,
                UnpricedReason::BelowZero => 2,
                UnpricedReason::TooMuch => 20,
            },
        }
    }
}

/// The customer's name, terms and figures.
fn put_own_fields(out: &mut Vec<u8>, bill: &BillBody, figures: &Figures) {
    out.delimited(body::ROOT, bill.root.as_str().as_bytes());
    bill.contract.iter().for_each(|own| put_version(out, body::CONTRACT, 0, own.effective, &own.hash));
    out.packed(body::STAGES, bill.stages.iter().map(|stage| stage_number(*stage).into()));
    put_wide(out, body::TOTAL, wide(bill.total.0));
    put_wide(out, body::PAYABLE, wide(bill.payable.0));
    let figures = [(body::ITEM_FIGURES, &figures.items), (body::LINE_FIGURES, &figures.lines)];
    figures.into_iter().filter(|(_, bytes)| !bytes.is_empty()).for_each(|(field, bytes)| out.delimited(field, bytes));
}

fn put_version(out: &mut Vec<u8>, field: u32, name: u32, effective: CycleId, hash: &[u8]) {
    out.message(field, |out| {
        out.scalar(fields::version::NAME, name);
        out.scalar(fields::version::EFFECTIVE, effective.ordinal());
        out.delimited(fields::version::HASH, hash);
    });
}

#[inline]
fn put_wide(out: &mut Vec<u8>, field: u32, value: wire::Wide) {
    out.message(field, |out| {
        out.scalar(fields::wide::LOW, value.low);
        out.scalar(fields::wide::HIGH, value.high);
    });
}

fn put_tier(out: &mut Vec<u8>, field: u32, tier: &wire::Tier) {
    out.message(field, |out| {
        out.scalar(fields::tier::INDEX, tier.index);
        put_wide(out, fields::tier::BEGIN, tier.begin);
        tier.end.into_iter().for_each(|end| put_wide(out, fields::tier::END, end));
    });
}

/// `string` answers the number of each of its strings.
pub(in crate::billing) fn source_to_wire<'a>(
    source: &'a Source,
    rate: Option<Rate>,
    mut string: impl FnMut(&'a str) -> u32,
) -> wire::Source {
    let mut wire = wire::Source { rate: rate.map(|rate| wide(rate.0)), ..Default::default() };
    match source {
        Source::FreeUnits { price } => (wire.kind, wire.id) = (1, string(price.as_str())),
        Source::FreePool { pool } => (wire.kind, wire.id) = (2, string(pool.as_str())),
        Source::Price { price, tier: own, package } => {
            (wire.kind, wire.id) = (3, string(price.as_str()));
            wire.tier = Some(tier(own));
            wire.package = package.map(|size| wide(size.0));
        }
        Source::PricePart { price, part } => {
            wire.id = string(price.as_str());
            (wire.kind, wire.limit) = match part {
                PricePart::PerRecord => (20, None),
                PricePart::YearToDate => (25, None),
                PricePart::AsPaid => (26, None),
                PricePart::Minimum { least } => (21, Some(wide(least.0))),
                PricePart::Maximum { most } => (22, Some(wide(most.0))),
            };
        }
        Source::Fee { fee, subscription, of, part } => {
            (wire.kind, wire.id) = (23, string(fee.as_str()));
            wire.text = string(subscription.as_str());
            wire.times = vec![of.from.0, of.until.0, part.from.0, part.until.0];
        }
        Source::Clause { clause, text, tier: own, drawn, .. } => {
            (wire.kind, wire.id) = (4, string(clause.as_str()));
            wire.text = string(text);
            wire.tier = own.as_ref().map(tier);
            wire.drawn = *drawn;
        }
        Source::Rounding => wire.kind = 5,
        Source::Refund { number } => (wire.kind, wire.number) = (24, *number),
    }
    wire
}

fn tier(tier: &Tier) -> wire::Tier {
    wire::Tier { index: tier.index, begin: wide(tier.begin.0), end: tier.end.map(|end| wide(end.0)) }
}
