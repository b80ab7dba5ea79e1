//! Writes a bill's body in the form of the messages in `wire.rs`. Items and lines are written by `layout.rs`.

use prost::encoding::{message, sint64};
use reckoner_core::base::packed::Unpacker;
use reckoner_core::base::protobuf::{Fields as _, LongFields as _};
use reckoner_core::base::rules::machine_to_wire;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::party::BillToDocument;

use super::bill::{BalanceChange, BillBody, SharedPool, Source, UnpricedReason, UnpricedUsage};
use super::field_numbers::{self as fields, body};
use super::layout::Layouts;
use super::recognizer::Recognizer;
use super::shape::Shape;
use super::tables::{Strings, Table, Tables};
use super::wire::{self, BODY_FORMAT, Figures, stage_number, wide};
use super::wire_values::{put_tier, put_wide, tier};

/// Room for a slice of a pool: a tier and three numbers of 128 bits.
const SLICE_ROOM: usize = 144;

/// An encoder that remembers more values than this forgets them before the next bill. The sales taxes of
/// 4,000 areas take 24,000.
const REMEMBERED_MAX: usize = 65_536;

/// Encodes one body after another in the same memory.
#[derive(Default)]
pub struct Encoder {
    strings: Table,
    dimensions: Table,
    sources: Table,
    known: Recognizer,
    shape: Shape,
    layouts: Layouts,
    /// The fields between the lines and the customer's name.
    rest: Vec<u8>,
    figures: Figures,
    pub(super) bytes: Vec<u8>,
}

impl Encoder {
    /// The canonical bytes of a body.
    pub fn encode(&mut self, bill: &BillBody) -> &[u8] {
        match [&self.strings, &self.dimensions, &self.sources].into_iter().map(Table::remembered).sum() {
            0 => (),
            1..=REMEMBERED_MAX => self.known.expect_more_bills(),
            _ => *self = Encoder::default(),
        }
        let Encoder { strings, dimensions, sources, known, shape, layouts, rest, figures, bytes } = self;
        [&mut *rest, &mut figures.items, &mut figures.lines, bytes].into_iter().for_each(Vec::clear);
        dimensions.begin_bill(0);
        sources.begin_bill(0);
        let mut tables = Tables { strings: Strings::begin_bill(bill.root.as_str(), strings), dimensions, sources };

        shape.read(bill, known, &mut tables);
        let layout = layouts.of(shape, &mut tables);
        for source in &shape.local_sources {
            tables.number_source(*source);
        }
        RareFields { tables, known }.write(bill, rest);
        for item in &bill.items {
            figures.item((item.counted.value, item.counted.records), item.quantity);
        }
        for line in &bill.lines {
            let base = if let Source::Clause { base, .. } = &line.source { Some(*base) } else { None };
            figures.line(base, line.quantity, line.amount);
        }

        // The rare fields may have added to the tables.
        let [payer, currency, catalogue] = layout.names;
        let large = [&layout.strings.bytes, &layout.items, &layout.lines, &figures.items, &figures.lines];
        bytes.reserve(large.iter().map(|part| part.len()).sum::<usize>() + 1_024);
        bytes.scalar(body::FORMAT, BODY_FORMAT);
        append(bytes, [&layout.strings.bytes, &strings.section.bytes]);
        bytes.scalar(body::PAYER, payer);
        bytes.scalar(body::CURRENCY, currency);
        bytes.scalar(body::CYCLE, bill.cycle.ordinal());
        put_version(bytes, body::CATALOGUE, catalogue, bill.catalogue.effective, &bill.catalogue.hash);
        if let Some(difference) = &bill.difference {
            let earlier = difference.earlier.iter().map(|hash| hash.to_vec()).collect();
            message::encode(
                body::DIFFERENCE,
                &wire::Difference {
                    interim: difference.interim,
                    earlier,
                    credit_rules: difference.credit_rules,
                    absorbs_credits: difference.absorbs_credits,
                    removed_usage: Vec::from_iter(difference.removed_usage.iter().map(|removed| wire::RemovedUsage {
                        counter: removed.counter,
                        quantity: wide(removed.quantity),
                    })),
                },
                bytes,
            );
        }
        append(bytes, [&layout.dimensions.bytes, &dimensions.section.bytes, &layout.items]);
        let mut names = Unpacker(&layout.pools);
        bill.pools.iter().for_each(|pool| put_pool(bytes, pool, names.bytes().expect("a layout names every pool")));
        append(bytes, [&layout.sources.bytes, &sources.section.bytes, &layout.lines, rest]);
        put_own_fields(bytes, bill, figures);
        bytes
    }
}

#[inline(always)]
fn append<const N: usize>(out: &mut Vec<u8>, parts: [&[u8]; N]) {
    parts.into_iter().filter(|part| !part.is_empty()).for_each(|part| out.extend_from_slice(part));
}

/// `names` are the encoded id and keys of the pool.
fn put_pool(out: &mut Vec<u8>, pool: &SharedPool, names: &[u8]) {
    use fields::{pool as of_pool, slice as of_slice};
    out.message(body::POOLS, |out| {
        out.extend_from_slice(names);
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

/// Writes the fields that few bills have.
struct RareFields<'a> {
    tables: Tables<'a>,
    known: &'a mut Recognizer,
}

impl RareFields<'_> {
    /// The fields from `unpriced` to `already_refunded`.
    fn write(&mut self, bill: &BillBody, out: &mut Vec<u8>) {
        bill.unpriced.iter().for_each(|own| message::encode(body::UNPRICED, &self.unpriced(own), out));
        bill.balances.iter().for_each(|own| message::encode(body::BALANCES, &self.balance(own), out));
        if let Some(exchange) = &bill.exchange {
            let exchange = wire::Exchange {
                clause: self.tables.strings.of(exchange.clause.as_str()),
                from: self.tables.strings.of(exchange.from.as_str()),
                rate: wide(exchange.rate.0),
                since: exchange.since.0,
                decimals: exchange.decimals,
            };
            message::encode(body::EXCHANGE, &exchange, out);
        }
        out.optional(body::PRO_FORMA, bill.pro_forma.as_ref().map(|group| self.tables.strings.of(group.as_str())));
        if let Some(refund) = &bill.refund {
            let refund = wire::Refund {
                number: refund.number,
                body: refund.body.to_vec(),
                asked: wide(refund.asked.0),
                left: wide(refund.left.0),
                reason: self.tables.strings.of(&refund.reason),
                reference: self.tables.strings.of(&refund.reference),
                unspent: Vec::from_iter(refund.unspent.iter().map(|(clause, amount)| wire::UnspentPrepayment {
                    clause: self.tables.strings.of(clause.as_str()),
                    amount: wide(amount.0),
                })),
            };
            message::encode(body::REFUND, &refund, out);
        }
        out.scalar(body::MACHINE, machine_to_wire(bill.machine));
        bill.until.into_iter().for_each(|until| sint64::encode(body::UNTIL, &until.0, out));
        if !bill.already_refunded.is_zero() {
            put_wide(out, body::ALREADY_REFUNDED, wide(bill.already_refunded.0));
        }
    }

    fn balance(&mut self, balance: &BalanceChange) -> wire::Balance {
        let name = self.tables.strings.push(&balance.key.to_string());
        wire::Balance { name, before: wide(balance.before.0), change: wide(balance.change.0) }
    }

    fn unpriced(&mut self, unpriced: &UnpricedUsage) -> wire::UnpricedUsage {
        let counted = &unpriced.counted;
        let dimensions = self.known.dimensions(&unpriced.series.dimensions, &mut self.tables);
        wire::UnpricedUsage {
            account: self.tables.strings.of(unpriced.series.account.as_str()),
            dimensions: self.tables.number_dimensions(dimensions),
            meter: self.tables.strings.of(unpriced.meter.as_str()),
            counted: wire::CounterValue { value: wide(counted.value), scale: counted.scale, records: counted.records },
            reason: match unpriced.reason {
                UnpricedReason::NoSku => 1,
                UnpricedReason::BelowZero => 2,
                UnpricedReason::TooMuch => 20,
                UnpricedReason::NoAgreement => 21,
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
    if let Some(contract) = &bill.contract {
        out.scalar(body::RESIDENCE, contract.basis.residence.code());
        out.scalar(body::HAS_OVERRIDES, u32::from(contract.basis.overrides.is_some()));
        contract.basis.overrides.iter().flatten().for_each(|id| out.delimited(body::OVERRIDES, id.as_bytes()));
        if !contract.basis.location.is_empty() {
            out.delimited(body::LOCATION, contract.basis.location.code().as_bytes());
        }
        if !contract.basis.bill_to.is_empty() {
            out.delimited(body::BILL_TO, &BillToDocument::list_to_wire(&contract.basis.bill_to));
        }
    }
}

fn put_version(out: &mut Vec<u8>, field: u32, name: u32, effective: CycleId, hash: &[u8]) {
    out.message(field, |out| {
        out.scalar(fields::version::NAME, name);
        out.scalar(fields::version::EFFECTIVE, effective.ordinal());
        out.delimited(fields::version::HASH, hash);
    });
}
