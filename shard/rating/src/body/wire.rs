//! The messages of a bill's body as they are stored. Only the codecs read and write them. Numbers are never used
//! again for something else.

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::packed::Pack;
use reckoner_core::base::{formats, zigzag};
use reckoner_core::pricing::order::Stage;

/// Number of this encoding; a later one reads this one too.
pub const BODY_FORMAT: u32 = formats::BILL_BODY.newest;

/// A 128-bit integer, zigzag, so that small ones of either sign are short.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Wide {
    #[prost(uint64, tag = "1")]
    pub low: u64,
    #[prost(uint64, tag = "2")]
    pub high: u64,
}

/// The fields below 40 are its layout, which the bills of many customers have in common: the writer of machine
/// version 1 hashes it once for all of them. From 40 on come the customer's own name, terms and figures.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Body {
    #[prost(uint32, tag = "1")]
    pub format: u32,
    /// Numbered from 1. String 0 is `root`.
    #[prost(string, repeated, tag = "2")]
    pub strings: Vec<String>,
    #[prost(uint32, tag = "4")]
    pub payer: u32,
    #[prost(uint32, tag = "5")]
    pub currency: u32,
    #[prost(uint32, tag = "6")]
    pub cycle: u32,
    #[prost(message, required, tag = "7")]
    pub catalogue: Version,
    #[prost(message, optional, tag = "10")]
    pub difference: Option<Difference>,
    #[prost(message, repeated, tag = "11")]
    pub dimensions: Vec<Dimensions>,
    #[prost(message, repeated, tag = "12")]
    pub items: Vec<Item>,
    #[prost(message, repeated, tag = "13")]
    pub pools: Vec<Pool>,
    #[prost(message, repeated, tag = "14")]
    pub sources: Vec<Source>,
    #[prost(message, repeated, tag = "15")]
    pub lines: Vec<Line>,
    #[prost(message, repeated, tag = "16")]
    pub unpriced: Vec<UnpricedUsage>,
    #[prost(message, repeated, tag = "19")]
    pub balances: Vec<Balance>,
    #[prost(message, optional, tag = "30")]
    pub exchange: Option<Exchange>,
    /// A billing group's name.
    #[prost(uint32, optional, tag = "31")]
    pub pro_forma: Option<u32>,
    #[prost(message, optional, tag = "32")]
    pub refund: Option<Refund>,
    /// 0: the first.
    #[prost(uint32, tag = "33")]
    pub machine: u32,
    #[prost(sint64, optional, tag = "34")]
    pub until: Option<i64>,
    /// Absent: nothing.
    #[prost(message, optional, tag = "35")]
    pub already_refunded: Option<Wide>,
    #[prost(string, tag = "40")]
    pub root: String,
    #[prost(message, optional, tag = "41")]
    pub contract: Option<Version>,
    #[prost(uint32, repeated, tag = "42")]
    pub stages: Vec<u32>,
    #[prost(message, required, tag = "43")]
    pub total: Wide,
    #[prost(message, required, tag = "44")]
    pub payable: Wide,
    /// See [`Figures`].
    #[prost(bytes = "vec", tag = "45")]
    pub item_figures: Vec<u8>,
    #[prost(bytes = "vec", tag = "46")]
    pub line_figures: Vec<u8>,
    /// This and the next four fields are the contract's `TermsBasis`.
    #[prost(uint32, tag = "47")]
    pub residence: u32,
    #[prost(bool, tag = "48")]
    pub has_overrides: bool,
    #[prost(string, repeated, tag = "49")]
    pub overrides: Vec<String>,
    #[prost(string, tag = "50")]
    pub location: String,
    #[prost(bytes = "vec", tag = "60")]
    pub bill_to: Vec<u8>,
}

/// The numbers of a bill's items and lines, packed in their order.
#[derive(Default)]
pub(crate) struct Figures {
    pub items: Vec<u8>,
    pub lines: Vec<u8>,
}

impl Figures {
    /// `counted` is the sum at the meter's scale, and the number of records.
    #[inline(always)]
    pub fn item(&mut self, counted: (i128, u64), quantity: Quantity) {
        self.items.signed(counted.0);
        self.items.number(counted.1);
        self.items.signed(quantity.0);
    }

    /// A line has a base where its source is a clause, and a quantity where it says so.
    #[inline(always)]
    pub fn line(&mut self, base: Option<Money>, quantity: Option<Quantity>, amount: Money) {
        if let Some(base) = base {
            self.lines.signed(base.0);
        }
        if let Some(quantity) = quantity {
            self.lines.signed(quantity.0);
        }
        self.lines.signed(amount.0);
    }
}

/// A [`Body`] of which the lines are counted and not read.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Overview {
    #[prost(uint32, tag = "1")]
    pub format: u32,
    #[prost(message, repeated, tag = "15")]
    pub lines: Vec<()>,
    #[prost(message, required, tag = "44")]
    pub payable: Wide,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Refund {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub body: Vec<u8>,
    #[prost(message, required, tag = "3")]
    pub asked: Wide,
    #[prost(message, required, tag = "4")]
    pub left: Wide,
    #[prost(uint32, tag = "5")]
    pub reason: u32,
    #[prost(uint32, tag = "6")]
    pub reference: u32,
    #[prost(message, repeated, tag = "7")]
    pub unspent: Vec<UnspentPrepayment>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UnspentPrepayment {
    #[prost(uint32, tag = "1")]
    pub clause: u32,
    #[prost(message, required, tag = "2")]
    pub amount: Wide,
}

/// The currency that it leads to is the body's.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Exchange {
    #[prost(uint32, tag = "1")]
    pub clause: u32,
    #[prost(uint32, tag = "2")]
    pub from: u32,
    #[prost(message, required, tag = "3")]
    pub rate: Wide,
    #[prost(sint64, tag = "4")]
    pub since: i64,
    #[prost(sint32, tag = "5")]
    pub decimals: i32,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Balance {
    #[prost(uint32, tag = "1")]
    pub name: u32,
    #[prost(message, required, tag = "2")]
    pub before: Wide,
    #[prost(message, required, tag = "3")]
    pub change: Wide,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Version {
    #[prost(uint32, tag = "1")]
    pub name: u32,
    #[prost(uint32, tag = "2")]
    pub effective: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub hash: Vec<u8>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Difference {
    #[prost(bool, tag = "1")]
    pub interim: bool,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub earlier: Vec<Vec<u8>>,
    #[prost(uint32, optional, tag = "3")]
    pub credit_rules: Option<u32>,
    #[prost(bool, tag = "4")]
    pub absorbs_credits: bool,
    #[prost(message, repeated, tag = "5")]
    pub removed_usage: Vec<RemovedUsage>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct RemovedUsage {
    #[prost(fixed64, tag = "1")]
    pub counter: u64,
    #[prost(message, required, tag = "2")]
    pub quantity: Wide,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Dimensions {
    #[prost(uint32, tag = "1")]
    pub service: u32,
    #[prost(uint32, tag = "2")]
    pub usage_type: u32,
    #[prost(uint32, tag = "3")]
    pub operation: u32,
    #[prost(uint32, tag = "4")]
    pub region: u32,
    /// Names and values in turn.
    #[prost(uint32, repeated, tag = "5")]
    pub attributes: Vec<u32>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CounterValue {
    #[prost(message, required, tag = "1")]
    pub value: Wide,
    #[prost(uint32, tag = "2")]
    pub scale: u32,
    #[prost(uint64, tag = "3")]
    pub records: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Item {
    #[prost(uint32, tag = "1")]
    pub account: u32,
    #[prost(uint32, tag = "2")]
    pub dimensions: u32,
    /// Absent where a clause charges.
    #[prost(uint32, optional, tag = "3")]
    pub meter: Option<u32>,
    #[prost(uint32, tag = "4")]
    pub sku: u32,
    #[prost(uint32, tag = "5")]
    pub unit: u32,
    /// Decimals of its counter.
    #[prost(uint32, tag = "6")]
    pub scale: u32,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Tier {
    #[prost(uint32, tag = "1")]
    pub index: u32,
    #[prost(message, required, tag = "2")]
    pub begin: Wide,
    #[prost(message, optional, tag = "3")]
    pub end: Option<Wide>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Pool {
    #[prost(uint32, tag = "1")]
    pub id: u32,
    /// Keys and values in turn.
    #[prost(uint32, repeated, tag = "2")]
    pub keys: Vec<u32>,
    #[prost(message, required, tag = "3")]
    pub quantity: Wide,
    #[prost(message, repeated, tag = "4")]
    pub slices: Vec<Slice>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Slice {
    #[prost(message, required, tag = "1")]
    pub tier: Tier,
    #[prost(message, required, tag = "2")]
    pub quantity: Wide,
    #[prost(message, required, tag = "3")]
    pub rate: Wide,
    #[prost(message, required, tag = "4")]
    pub amount: Wide,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Source {
    /// 1 free units, 2 free pool, 3 price, 4 clause, 5 rounding, 20 per record, 21 minimum, 22 maximum,
    /// 23 fee, 24 refund.
    #[prost(uint32, tag = "1")]
    pub kind: u32,
    #[prost(uint32, tag = "2")]
    pub id: u32,
    #[prost(uint32, tag = "3")]
    pub text: u32,
    #[prost(message, optional, tag = "4")]
    pub tier: Option<Tier>,
    #[prost(message, optional, tag = "5")]
    pub package: Option<Wide>,
    #[prost(message, optional, tag = "6")]
    pub rate: Option<Wide>,
    #[prost(bool, tag = "7")]
    pub drawn: bool,
    /// Of a minimum or maximum.
    #[prost(message, optional, tag = "20")]
    pub limit: Option<Wide>,
    /// Of a fee: its period's two ends, then those of the part.
    #[prost(sint64, repeated, tag = "21")]
    pub times: Vec<i64>,
    /// Of a refund: the bill's.
    #[prost(uint64, tag = "22")]
    pub number: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Line {
    #[prost(uint32, tag = "1")]
    pub stage: u32,
    #[prost(uint32, optional, tag = "2")]
    pub item: Option<u32>,
    #[prost(uint32, tag = "3")]
    pub source: u32,
    #[prost(bool, tag = "5")]
    pub has_quantity: bool,
    #[prost(uint32, optional, tag = "7")]
    pub pool: Option<u32>,
    #[prost(uint32, optional, tag = "8")]
    pub slice: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct UnpricedUsage {
    #[prost(uint32, tag = "1")]
    pub account: u32,
    #[prost(uint32, tag = "2")]
    pub dimensions: u32,
    #[prost(uint32, tag = "3")]
    pub meter: u32,
    #[prost(message, required, tag = "4")]
    pub counted: CounterValue,
    #[prost(uint32, tag = "5")]
    pub reason: u32,
}

/// What stages are called: the numbers are those of docs/pricing/rules/stages.md; what it has no number for comes from
/// 15 on.
#[inline]
pub fn stage_number(stage: Stage) -> u32 {
    match stage {
        Stage::Reservations => 1,
        Stage::Usage => 3,
        Stage::PrivateRates => 4,
        Stage::UsageWaiver => 5,
        Stage::AttributePercent => 6,
        Stage::ServicePercent => 7,
        Stage::Volume => 8,
        Stage::CreditsBefore => 9,
        Stage::CrossServicePercent => 10,
        Stage::Prepayment => 11,
        Stage::Fees => 12,
        Stage::CreditsAfter => 13,
        Stage::Tax => 14,
        Stage::Rounding => 15,
        Stage::Limits => 16,
        Stage::Shortfall => 17,
        Stage::UsageCommitment => 18,
    }
}

/// The stage of a number.
pub fn stage_of(number: u32) -> Option<Stage> {
    Stage::all().find(|stage| stage_number(*stage) == number)
}

/// Pool keys from here on are attributes: the string's number plus this.
pub(super) const ATTRIBUTE_KEY: u32 = 16;

/// A number as two halves, with the sign in the lowest bit.
pub(crate) fn wide(value: i128) -> Wide {
    let (low, high) = zigzag::to_halves(value);
    Wide { low, high }
}

/// Reads what [`wide`] wrote.
pub(crate) fn narrow(wide: &Wide) -> i128 {
    zigzag::from_halves(wide.low, wide.high)
}
