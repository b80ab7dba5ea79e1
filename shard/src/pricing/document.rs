//! A catalogue as people write it: YAML or JSON, decimals as strings. Only shapes live here; checking and compiling
//! live in `compile*.rs`. The canonical form, for hashes and storage, is the compact JSON of these types.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::document_fee::{FeeDocument, is_default};
use super::document_hours::{HoursDocument, ZoneDocument};
use super::document_plan::PlanDocument;
use super::document_pool::FreePoolDocument;
use super::document_price::PriceDocument;
use super::document_record::EachRecordDocument;
use super::order::Stage;
use crate::base::id::{AccountId, CatalogueName, Currency};
use crate::base::party::{IssuerDocument, ServiceDocument};
use crate::base::payment_terms::PaymentTerms;
use crate::base::time::{CycleId, DAY, HOUR, Period, Timestamp};
use crate::base::wide::Rounding;

/// The word `Catalogue` in the field `kind`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum CatalogueKind {
    #[default]
    Catalogue,
}

/// One version of a catalogue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CatalogueDocument {
    pub kind: CatalogueKind,
    pub name: CatalogueName,
    /// ISO 4217; all rates of the catalogue are in it.
    pub currency: Currency,
    /// First cycle of this version, `2024-09`.
    pub effective: CycleId,
    /// Where it was taken from, for people: code and version of each price list. It changes no bill.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
    /// Customers that stay on the version before this one. A later version that
    /// does not name them is theirs again. A version with such customers declares no new meters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_for: Vec<AccountId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub rounding: RoundingDocument,
    /// The order of stages; those left out are off. Default: all, in the order of `pricing::order::DEFAULT_ORDER`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages: Option<Vec<Stage>>,
    #[serde(default)]
    pub meters: Vec<MeterDocument>,
    /// Time zones that named hours are of.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<ZoneDocument>,
    #[serde(default)]
    pub skus: Vec<SkuDocument>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prices: Vec<PriceDocument>,
    /// Free pools: units that are free before the ladders behind them begin.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<FreePoolDocument>,
    /// Recurring and one-time fees; due from whom a contract subscribes to them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fees: Vec<FeeDocument>,
    /// All versions of all plans. Each is written as a document of its own, and whoever reads the files lists it here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plans: Vec<PlanDocument>,
    /// Who stands on its bills as their issuer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Box<IssuerDocument>>,
    /// What bills and exports call its services.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceDocument>,
    /// Terms of payment. With any, its bills are booked and collected; the first hold for a payer that names none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub terms: Vec<PaymentTerms>,
}

/// When and how amounts are rounded to what can be paid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RoundingDocument {
    #[serde(default)]
    pub at: RoundingAt,
    #[serde(default)]
    pub mode: Rounding,
    /// Decimals that the payable keeps, -12 to 12; default: those of the currency's minor unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decimals: Option<i32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RoundingAt {
    /// Lines keep 12 decimals; the payable is rounded once.
    #[default]
    Total,
    /// Every charge and every derived amount is rounded; the payable is their sum.
    Line,
}

/// What is measured. Nothing of a meter but `round` may change in a later version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MeterDocument {
    pub id: String,
    /// Exact.
    pub service: String,
    /// Exact.
    pub usage_type: String,
    /// May hold `*`; default `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub operation: String,
    /// May hold `*`; default `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub region: String,
    #[serde(default)]
    pub aggregation: Aggregation,
    /// Decimals that a record's quantity may have, 0 to 12; default 12, of `count` always 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<u32>,
    /// What a counter sums over; default `month`.
    #[serde(default)]
    pub bucket: Bucket,
    /// Names of the attributes that a series of this meter may have; any other is refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<String>,
    /// What of a record counts: needed by `unique`, for which it says what is counted once; of `sum` the default is
    /// `quantity`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<CountedOf>,
    /// Of a `sum` of months: keeps each record's amount, for prices that look at records one by one. No record of such
    /// a meter may correct another, a series has at most 4,096 of one instant, and a pool with more than 1,000,000 has
    /// no charge.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_records: bool,
    /// Of `time_weighted` alone: how its records are read.
    #[serde(default, skip_serializing_if = "is_default")]
    pub level: LevelDocument,
    /// Of `sum` alone: where a record that has an `end` counts.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spread: Spread,
    /// What a record counts by itself, and which size it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each_record: Option<EachRecordDocument>,
    /// Of a `sum` of months: records may be below zero, and a series that sums to less than zero is paid out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signed: bool,
    /// Rounds a quantity with more decimals than `scale`, and an amount with more than 12; default: they are refused.
    /// A later version may change this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Rounding>,
}

/// Where the quantity of a record counts that lasts some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Spread {
    /// All of it at its start.
    #[default]
    None,
    /// In proportion to its time: it is cut where the meter's hours or days end, where cycles end, and where its
    /// account moves from one hierarchy to another; shares are rounded towards zero at the meter's scale, the last part
    /// has the rest. Each part that is not zero counts as a record of its own time, late where its cycle is closed; one
    /// that cannot count refuses the whole record. A record lasts at most 31 days.
    Time,
}

/// What a counter makes of its records. A series is priced by what comes of all its buckets in the cycle, a pool by
/// what comes of all its series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Aggregation {
    /// The sum of their quantities.
    #[default]
    Sum,
    /// How many there were.
    Count,
    /// The highest quantity of a bucket; of a cycle its highest bucket. A pool's is the highest bucket of its series'
    /// sum. No record of such a meter may correct another.
    Maximum,
    /// The quantity of the record that ends last, of two that end together the one with the greater id: the id that the
    /// producer gave, or `producer/number` where it numbers its records. A pool's is the sum of its series'. No record
    /// of such a meter may correct another.
    Latest,
    /// How many different values there were, exactly; `of` says of what. A pool's is that of the union of its series.
    Unique,
    /// The level over time: its integral over the whole cycle divided by the cycle's length. A pool's is the sum of its
    /// series'. A series whose level is below zero at any time has no charge. No record of such a meter may correct
    /// another.
    TimeWeighted,
    /// The 95th percentile of the buckets, which are hours or five minutes: over all of the cycle, those without a
    /// record being zero, the highest floor(5%) are dropped, and the highest left counts. A pool's buckets are the sums
    /// of its series'.
    #[serde(rename = "percentile_95")]
    Percentile95,
}

/// What of a record a meter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CountedOf {
    /// Its quantity; of `unique` a number that names something: a user, a device. A correction takes one record of its
    /// value back; a value counts while more records brought it than took it back.
    Quantity,
    /// The amount of money that it carries, which it then must; of `sum` alone. Its quantity is not looked at.
    Amount,
}

/// How the records of a `time_weighted` meter are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LevelDocument {
    #[serde(default)]
    pub records: LevelRecords,
    #[serde(default)]
    pub weigh: LevelWeigh,
    /// Whether the level at a cycle's end is that of the next one's beginning; else each cycle begins at zero.
    #[serde(default)]
    pub carry: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelRecords {
    /// The quantity is the level from the record's `start` on; of two at one instant the one with the greater id
    /// counts.
    #[default]
    Level,
    /// The quantity is added to the level at the record's `start`; it may be negative. All changes of one instant are
    /// one.
    Change,
    /// The quantity is added at the record's `start` for the share of the cycle that its `amount` names, 0 to 1 with at
    /// most 9 decimals; without one, for what is left of the cycle. Nothing is taken away. Of one instant those without
    /// a share come first, then the smallest shares.
    Share,
}

impl LevelDocument {
    /// Whether the amount of a record is its share of the cycle.
    pub fn takes_shares(&self) -> bool {
        self.records == LevelRecords::Share
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelWeigh {
    /// By exact time.
    #[default]
    Time,
    /// By UTC day: a day counts with the level at its end.
    Day,
}

/// The period of one counter within a cycle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Bucket {
    #[default]
    Month,
    Day,
    Hour,
    /// For `percentile_95`, and for named hours that begin or end within an hour of UTC.
    FiveMinutes,
}

impl Bucket {
    /// In nanoseconds; `None` of a month.
    pub fn length(self) -> Option<i64> {
        match self {
            Bucket::Month => None,
            Bucket::Day => Some(DAY),
            Bucket::Hour => Some(HOUR),
            Bucket::FiveMinutes => Some(HOUR / 12),
        }
    }

    /// The local time at which the bucket of a number begins.
    pub fn start(self, cycle: &Period, number: Option<u16>) -> Timestamp {
        Timestamp(cycle.from.0 + i64::from(number.unwrap_or(0)) * self.length().unwrap_or(0))
    }
}

/// What is priced: a selector over series, a unit and a price.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SkuDocument {
    pub id: String,
    /// For people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(rename = "match")]
    pub matches: MatchDocument,
    /// The unit that is priced, after conversion: `GB-Mo`, `Requests`.
    pub unit: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub convert: Option<ConvertDocument>,
    /// Id of a price; or `rate` for a price per unit of this SKU's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
}

/// Which series a SKU prices: `*` stands for any run of characters, at the start, the end or between.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MatchDocument {
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub service: String,
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub usage_type: String,
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub operation: String,
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub region: String,
    /// Each named attribute must be there and match.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// When in the week; default: always. The meters keep hours. A series is then divided by its hours over the SKUs
    /// that match it, each of which prices what was used in its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hours: Option<HoursDocument>,
}

/// From the meter's unit to the priced unit: the pool's total is divided once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConvertDocument {
    /// `1073741824` makes GB of bytes; default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divide: Option<String>,
    /// Also divides by the hours of the cycle's month: unit-hours become unit-months.
    #[serde(default)]
    pub by_hours_of_cycle: bool,
}

fn any() -> String {
    "*".to_owned()
}

fn is_any(value: &str) -> bool {
    value == "*"
}
