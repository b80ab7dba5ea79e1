//! Writes a bill's body in the form of the messages in `wire.rs`. Items and lines are written by `layout.rs`.

use prost::encoding::{message, sint64};

use super::bill::{BalanceChange, BillBody, FIRST_MACHINE, SharedPool, Source, UnpricedReason, UnpricedUsage};
use super::field_numbers::{self as fields, body};
use super::layout::Layout;
use super::tables::{Strings, Table};
use super::wire::{self, ATTRIBUTE_KEY, BODY_FORMAT, Figures, stage_number, wide};
use super::wire_values::{put_tier, put_wide, tier};
use crate::base::packed::Pack as _;
use crate::base::protobuf::{Fields as _, LongFields as _};
use crate::base::time::CycleId;
use crate::pricing::pool::SplitKey;

/// Room for a slice of a pool: a tier and three numbers of 128 bits.
const SLICE_ROOM: usize = 144;

/// An encoder that remembers more values than this forgets them before the next bill.
const REMEMBERED_MAX: usize = 16_384;

/// Encodes one body after another in the same memory.
#[derive(Default)]
pub struct Encoder {
    strings: Table,
    layout: Layout,
    items: Vec<u8>,
    pools: Vec<u8>,
    lines: Vec<u8>,
    /// The fields between the lines and the customer's name.
    rest: Vec<u8>,
    figures: Figures,
    /// Of the current pool.
    keys: Vec<u8>,
    pub(super) bytes: Vec<u8>,
}

impl Encoder {
    /// The canonical bytes of a body.
    pub fn encode(&mut self, bill: &BillBody) -> &[u8] {
        let tables = [&self.strings, &self.layout.dimensions, &self.layout.sources];
        if tables.into_iter().map(Table::remembered).sum::<usize>() > REMEMBERED_MAX {
            *self = Encoder::default();
        }
        let Encoder { strings, layout, items, pools, lines, rest, figures, keys, bytes } = self;
        [&mut *items, pools, lines, rest, &mut figures.items, &mut figures.lines].into_iter().for_each(Vec::clear);
        layout.begin_bill();
        let mut writer = BodyWriter { strings: Strings::begin_bill(bill.root.as_str(), strings), layout, keys };

        // The order of these steps numbers the strings, so it is a part of the canonical bytes.
        let names = [bill.payer.as_str(), bill.currency.as_str(), bill.catalogue.name.as_str()];
        let [payer, currency, catalogue] = names.map(|name| writer.strings.of(name));
        for item in &bill.items {
            figures.item((item.counted.value, item.counted.records), item.quantity);
            writer.layout.item(item, &mut writer.strings, items);
        }
        bill.pools.iter().for_each(|pool| writer.pool(pool, pools));
        for line in &bill.lines {
            let base = if let Source::Clause { base, .. } = &line.source { Some(*base) } else { None };
            figures.line(base, line.quantity, line.amount);
            writer.layout.line(line, &mut writer.strings, lines);
        }
        writer.rest(bill, rest);

        // The tables are complete only now.
        let tables = [&layout.dimensions.bytes, &*items, pools, &layout.sources.bytes, lines, rest];
        let large = [&strings.bytes, &figures.items, &figures.lines];
        bytes.clear();
        bytes.reserve(tables.iter().chain(&large).map(|part| part.len()).sum::<usize>() + 384);
        bytes.scalar(body::FORMAT, BODY_FORMAT);
        bytes.extend_from_slice(&strings.bytes);
        bytes.scalar(body::PAYER, payer);
        bytes.scalar(body::CURRENCY, currency);
        bytes.scalar(body::CYCLE, bill.cycle.ordinal());
        put_version(bytes, body::CATALOGUE, catalogue, bill.catalogue.effective, &bill.catalogue.hash);
        if let Some(difference) = &bill.difference {
            let earlier = difference.earlier.iter().map(|hash| hash.to_vec()).collect();
            message::encode(body::DIFFERENCE, &wire::Difference { interim: difference.interim, earlier }, bytes);
        }
        tables.into_iter().for_each(|part| bytes.extend_from_slice(part));
        put_own_fields(bytes, bill, figures);
        bytes
    }
}

/// Writes the pools of one body, and the fields that few bills have.
struct BodyWriter<'a> {
    strings: Strings<'a>,
    layout: &'a mut Layout,
    keys: &'a mut Vec<u8>,
}

impl BodyWriter<'_> {
    fn pool(&mut self, pool: &SharedPool, out: &mut Vec<u8>) {
        use fields::{pool as of_pool, slice as of_slice};
        self.keys.clear();
        for (key, value) in &pool.keys {
            let numbers = [self.key(key), self.strings.of(value)];
            numbers.into_iter().for_each(|number| self.keys.number(number));
        }
        out.message(body::POOLS, |out| {
            out.scalar(of_pool::ID, self.strings.of(pool.id.as_str()));
            if !pool.keys.is_empty() {
                out.delimited(of_pool::KEYS, self.keys);
            }
            put_wide(out, of_pool::QUANTITY, wide(pool.quantity.0));
            for slice in &pool.slices {
                out.bounded::<SLICE_ROOM>(|out| {
                    out.message(of_pool::SLICES, |out| {
                        put_tier(out, of_slice::TIER, &tier(&slice.tier));
                        put_wide(out, of_slice::QUANTITY, wide(slice.quantity.0));
                        put_wide(out, of_slice::RATE, wide(slice.rate.0));
                        put_wide(out, of_slice::AMOUNT, wide(slice.amount.0));
                    });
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
        let name = self.strings.push(&balance.key.to_string());
        wire::Balance { name, before: wide(balance.before.0), change: wide(balance.change.0) }
    }

    fn unpriced(&mut self, unpriced: &UnpricedUsage) -> wire::UnpricedUsage {
        let counted = &unpriced.counted;
        wire::UnpricedUsage {
            account: self.strings.of(unpriced.series.account.as_str()),
            dimensions: self.layout.dimensions(&unpriced.series.dimensions, &mut self.strings),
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
