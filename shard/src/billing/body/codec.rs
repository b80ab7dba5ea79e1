//! A bill's body as canonical bytes, and their hash. Equal bodies have equal bytes; names, dimensions and sources are
//! written once. `body_reader.rs` reads them back.

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use prost::Message;

use super::bill::{
    BalanceChange, BillBody, CounterValue, FIRST_MACHINE, Item, Line, PricePart, SharedPool, Source, Tier,
    UnpricedReason, UnpricedUsage,
};
pub use super::body_reader::CodecError;
use super::body_reader::Reader;
pub use super::wire::BODY_FORMAT;
use super::wire::{self, ATTRIBUTE_KEY, Figures, stage_number, wide};
use crate::base::formats;
use crate::base::id::ClauseId;
use crate::base::money::Rate;
use crate::base::packed::Pack as _;
use crate::pricing::pool::SplitKey;
use crate::usage::series::Dimensions;

/// Numbers of the fields `format` and `strings` of [`wire::Body`].
const FORMAT_TAG: u32 = 1;
const STRINGS_TAG: u32 = 2;

/// A bill with more lines is measured before it is written.
const LINES_WITH_ROOM: usize = 128;

/// The canonical bytes of a body.
pub fn encode(body: &BillBody) -> Vec<u8> {
    Writer::with_room(body).body(body)
}

/// Reads what [`encode`] wrote.
pub fn decode(bytes: &[u8]) -> Result<BillBody, CodecError> {
    let wire = wire::Body::decode(bytes).map_err(|error| CodecError::Malformed(error.to_string()))?;
    if !formats::BILL_BODY.reads(wire.format) {
        return Err(CodecError::UnknownFormat(wire.format));
    }
    Reader { wire: &wire }.body()
}

/// blake3 of a body's canonical bytes.
pub fn body_hash(bytes: &[u8]) -> [u8; 32] {
    *blake3::hash(bytes).as_bytes()
}

/// Values to their numbers: looked up, never iterated, so its order cannot reach the bytes.
type NumberTable<K> = HashMap<K, u32, FixedState>;

/// Gives each distinct value a number, in order of first use.
struct Writer<'a> {
    /// The format and the strings so far, encoded: they are the first fields.
    bytes: Vec<u8>,
    strings: u32,
    string_numbers: NumberTable<&'a str>,
    dimensions: Vec<wire::Dimensions>,
    dimension_numbers: NumberTable<&'a Dimensions>,
    sources: Vec<wire::Source>,
    source_numbers: NumberTable<(SourceKey<'a>, Option<Rate>)>,
    figures: Figures,
}

/// A source without what differs from line to line.
#[derive(PartialEq, Eq, Hash)]
enum SourceKey<'a> {
    Whole(&'a Source),
    Clause(&'a ClauseId, &'a str, Option<Tier>, bool),
}

impl<'a> Writer<'a> {
    /// With tables that a small bill does not outgrow. A large one repeats most of its values.
    fn with_room(body: &BillBody) -> Self {
        let (items, lines) = (body.items.len().min(64), body.lines.len().min(LINES_WITH_ROOM));
        let strings = 8 + 4 * items + lines;
        let mut bytes = Vec::with_capacity(256 + 64 * (items + lines));
        prost::encoding::uint32::encode(FORMAT_TAG, &BODY_FORMAT, &mut bytes);
        Writer {
            bytes,
            strings: 0,
            string_numbers: NumberTable::with_capacity_and_hasher(strings, FixedState::default()),
            dimensions: Vec::with_capacity(items),
            dimension_numbers: NumberTable::with_capacity_and_hasher(items, FixedState::default()),
            sources: Vec::with_capacity(lines),
            source_numbers: NumberTable::with_capacity_and_hasher(lines, FixedState::default()),
            figures: Figures { items: Vec::with_capacity(16 * items), lines: Vec::with_capacity(16 * lines) },
        }
    }

    fn string(&mut self, text: &'a str) -> u32 {
        let next = self.strings + 1;
        let number = *self.string_numbers.entry(text).or_insert(next);
        if number == next { self.text(text) } else { number }
    }

    /// A string that nothing else on the bill is.
    fn text(&mut self, text: &str) -> u32 {
        self.bytes.number(STRINGS_TAG << 3 | 2);
        self.bytes.bytes(text.as_bytes());
        self.strings += 1;
        self.strings
    }

    fn body(mut self, body: &'a BillBody) -> Vec<u8> {
        let contract = body.contract.as_ref().map(|contract| wire::Version {
            name: 0,
            effective: contract.effective.ordinal(),
            hash: contract.hash.to_vec(),
        });
        let difference = body.difference.as_ref().map(|difference| wire::Difference {
            interim: difference.interim,
            earlier: difference.earlier.iter().map(|hash| hash.to_vec()).collect(),
        });

        // The order of these fields numbers the strings, so it is a part of the canonical bytes.
        self.string_numbers.insert(body.root.as_str(), 0);
        let mut wire = wire::Body {
            root: body.root.to_string(),
            payer: self.string(body.payer.as_str()),
            currency: self.string(body.currency.as_str()),
            cycle: body.cycle.ordinal(),
            until: body.until.map(|until| until.0),
            catalogue: wire::Version {
                name: self.string(body.catalogue.name.as_str()),
                effective: body.catalogue.effective.ordinal(),
                hash: body.catalogue.hash.to_vec(),
            },
            contract,
            stages: body.stages.iter().map(|stage| stage_number(*stage)).collect(),
            difference,
            items: body.items.iter().map(|item| self.item(item)).collect(),
            pools: body.pools.iter().map(|pool| self.pool(pool)).collect(),
            lines: body.lines.iter().map(|line| self.line(line)).collect(),
            unpriced: body.unpriced.iter().map(|unpriced| self.unpriced(unpriced)).collect(),
            balances: body.balances.iter().map(|balance| self.balance(balance)).collect(),
            total: wide(body.total.0),
            already_refunded: (!body.already_refunded.is_zero()).then(|| wide(body.already_refunded.0)),
            payable: wide(body.payable.0),
            exchange: body.exchange.as_ref().map(|exchange| wire::Exchange {
                clause: self.string(exchange.clause.as_str()),
                from: self.string(exchange.from.as_str()),
                rate: wide(exchange.rate.0),
                since: exchange.since.0,
                decimals: exchange.decimals,
            }),
            pro_forma: body.pro_forma.as_ref().map(|group| self.string(group.as_str())),
            machine: if body.machine == FIRST_MACHINE { 0 } else { body.machine },
            refund: body.refund.as_ref().map(|refund| wire::Refund {
                number: refund.number,
                body: refund.body.to_vec(),
                asked: wide(refund.asked.0),
                left: wide(refund.left.0),
                reason: self.string(&refund.reason),
                reference: self.string(&refund.reference),
            }),
            ..wire::Body::default()
        };

        // The tables are complete only now.
        (wire.dimensions, wire.sources) = (self.dimensions, self.sources);
        (wire.item_figures, wire.line_figures) = (self.figures.items, self.figures.lines);
        if body.lines.len() > LINES_WITH_ROOM {
            self.bytes.reserve_exact(wire.encoded_len());
        }
        wire.encode(&mut self.bytes).expect("a vector takes any number of bytes");
        self.bytes
    }

    fn dimensions(&mut self, dimensions: &'a Dimensions) -> u32 {
        if let Some(index) = self.dimension_numbers.get(dimensions) {
            return *index;
        }
        let mut attributes = Vec::with_capacity(2 * dimensions.attributes.len());
        for (name, value) in &dimensions.attributes {
            attributes.push(self.string(name));
            attributes.push(self.string(value));
        }
        let wire = wire::Dimensions {
            service: self.string(&dimensions.service),
            usage_type: self.string(&dimensions.usage_type),
            operation: self.string(&dimensions.operation),
            region: self.string(&dimensions.region),
            attributes,
        };
        let index = self.dimensions.len() as u32;
        self.dimensions.push(wire);
        self.dimension_numbers.insert(dimensions, index);
        index
    }

    fn item(&mut self, item: &'a Item) -> wire::Item {
        self.figures.item((item.counted.value, item.counted.records), item.quantity);
        wire::Item {
            account: self.string(item.series.account.as_str()),
            dimensions: self.dimensions(&item.series.dimensions),
            meter: item.meter.as_ref().map(|meter| self.string(meter.as_str())),
            sku: self.string(item.sku.as_str()),
            unit: self.string(&item.unit),
            scale: item.counted.scale,
        }
    }

    fn pool(&mut self, pool: &'a SharedPool) -> wire::Pool {
        let mut keys = Vec::with_capacity(2 * pool.keys.len());
        for (key, value) in &pool.keys {
            keys.push(self.key(key));
            keys.push(self.string(value));
        }
        let slices = pool.slices.iter().map(|slice| wire::Slice {
            tier: tier(&slice.tier),
            quantity: wide(slice.quantity.0),
            rate: wide(slice.rate.0),
            amount: wide(slice.amount.0),
        });
        wire::Pool {
            id: self.string(pool.id.as_str()),
            keys,
            quantity: wide(pool.quantity.0),
            slices: slices.collect(),
        }
    }

    /// A pool key by its word; an attribute's by its name, marked by a number beyond all strings.
    fn key(&mut self, key: &'a SplitKey) -> u32 {
        match key {
            SplitKey::Attribute(name) => ATTRIBUTE_KEY + self.string(name),
            SplitKey::Customer => 0,
            SplitKey::Payer => 1,
            SplitKey::Group => 2,
            SplitKey::Account => 3,
            SplitKey::Region => 4,
            SplitKey::Service => 5,
            SplitKey::Sku => 6,
        }
    }

    fn source(&mut self, source: &'a Source, rate: Option<Rate>) -> u32 {
        let key = match source {
            Source::Clause { clause, text, tier, drawn, .. } => SourceKey::Clause(clause, text, *tier, *drawn),
            whole => SourceKey::Whole(whole),
        };
        let key = (key, rate);
        if let Some(index) = self.source_numbers.get(&key) {
            return *index;
        }
        let wire = source_to_wire(source, rate, |text| self.string(text));
        let index = self.sources.len() as u32;
        self.sources.push(wire);
        self.source_numbers.insert(key, index);
        index
    }

    fn line(&mut self, line: &'a Line) -> wire::Line {
        let base = match &line.source {
            Source::Clause { base, .. } => Some(*base),
            _ => None,
        };
        self.figures.line(base, line.quantity, line.amount);
        wire::Line {
            stage: stage_number(line.stage),
            item: line.item,
            source: self.source(&line.source, line.rate),
            has_quantity: line.quantity.is_some(),
            pool: line.pool,
            slice: line.slice,
        }
    }

    fn balance(&mut self, balance: &'a BalanceChange) -> wire::Balance {
        wire::Balance {
            name: self.text(&balance.key.to_string()),
            before: wide(balance.before.0),
            change: wide(balance.change.0),
        }
    }

    fn unpriced(&mut self, unpriced: &'a UnpricedUsage) -> wire::UnpricedUsage {
        wire::UnpricedUsage {
            account: self.string(unpriced.series.account.as_str()),
            dimensions: self.dimensions(&unpriced.series.dimensions),
            meter: self.string(unpriced.meter.as_str()),
            counted: counted(&unpriced.counted),
            reason: match unpriced.reason {
                UnpricedReason::NoSku => 1,
                UnpricedReason::BelowZero => 2,
                UnpricedReason::TooMuch => 20,
            },
        }
    }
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

fn counted(counted: &CounterValue) -> wire::CounterValue {
    wire::CounterValue { value: wide(counted.value), scale: counted.scale, records: counted.records }
}

#[cfg(test)]
#[path = "codec_test.rs"]
mod tests;
