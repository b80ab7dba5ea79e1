//! A catalogue as people write it: YAML or JSON, decimals as strings. Only shapes live here; checking and compiling
//! live in `compile*.rs`. The canonical form, for hashes and storage, is the compact JSON of these types.

pub mod fee;
pub mod hours;
pub mod plan;
pub mod pool;
pub mod price;
pub mod record;
pub mod scope;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use self::fee::{FeeDocument, is_default};
use self::hours::{HoursDocument, ZoneDocument};
use self::plan::PlanDocument;
use self::pool::FreePoolDocument;
use self::price::{PriceChange, PriceDocument};
use self::record::EachRecordDocument;
use super::order::Stage;
use super::self_service::SelfServiceDocument;
use super::shared_terms::SharedTerms;
use super::sign_up::SignUpDocument;
use crate::base::id::{AccountId, CatalogueName, Currency, WaveName};
use crate::base::time::{CycleId, DAY, HOUR, Period, Timestamp};
use crate::base::wide::Rounding;
use crate::parties::party::{IssuerDocument, ServiceDocument};
use crate::parties::payment_terms::PaymentTerms;
use crate::usage::day_log;

/// The document type. Always `Catalogue`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum CatalogueKind {
    #[default]
    Catalogue,
}

/// One version of a catalogue. A catalogue defines how usage is metered and what it costs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CatalogueDocument {
    /// The document type.
    pub kind: CatalogueKind,
    /// The name of the catalogue, which hierarchies and plans refer to. All versions of a catalogue have the same name.
    pub name: CatalogueName,
    /// The currency of all rates and amounts in the catalogue, as an ISO 4217 code such as `USD`. A later version
    /// cannot change the currency.
    pub currency: Currency,
    /// First cycle to which this version applies, as a month such as `2024-09`.
    pub effective: CycleId,
    /// Notes on where the prices came from, such as the code and version of each imported price list. The notes do not
    /// affect any charge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source: Vec<String>,
    /// The customers to exclude from this catalogue version. These customers stay on the previous version until a later
    /// version no longer excludes them. A catalogue version that sets `not_for` cannot add meters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_for: Vec<AccountId>,
    /// When and how amounts are rounded. By default, only the payable amount is rounded, half up, to the currency's
    /// minor unit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rounding: RoundingDocument,
    /// The steps in which a bill is computed (usage charges, discounts, credits, tax and so on), in order. The list
    /// must start with `usage`, and its end is fixed: `limits`, `fees`, `credits_after`, `shortfall`, `prepayment`,
    /// `tax`, `rounding`. A stage that is omitted is disabled. Default: all stages, in their standard order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages: Option<Vec<Stage>>,
    /// The meters, which aggregate usage records into quantities. Each record must match exactly one meter.
    #[serde(default)]
    pub meters: Vec<MeterDocument>,
    /// The time zones that SKUs refer to in `match.hours`, with their UTC offsets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zones: Vec<ZoneDocument>,
    /// The SKUs, which assign a unit and a price to metered usage. Usage without a SKU is counted but not charged.
    #[serde(default)]
    pub skus: Vec<SkuDocument>,
    /// The prices that SKUs refer to by id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prices: Vec<PriceDocument>,
    /// The prices that calls have set, oldest first. The cluster stores them beside the document, which metering
    /// clients of every release must be able to read.
    #[serde(skip)]
    pub price_changes: Vec<PriceChange>,
    /// The free pools. A free pool is a quantity of free units that several SKUs share. Free units are subtracted
    /// before tiers apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<FreePoolDocument>,
    /// Recurring and one-time fees. A customer is charged a fee only if its contract subscribes to that fee.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fees: Vec<FeeDocument>,
    /// Every version of every subscription plan in this catalogue. You normally write each version as a separate `Plan`
    /// document, and the command line adds it to this list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plans: Vec<PlanDocument>,
    /// Every version of the shared contracts and tax rates of this catalogue. You normally write each version as a
    /// separate `SharedContract` or `TaxRates` document, and the command line adds it to this list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared: Vec<SharedTerms>,
    /// The company that issues the bills, as shown on invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Box<IssuerDocument>>,
    /// The display names and categories of services, for invoices and exports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceDocument>,
    /// The collection policies. A payer uses the first policy unless you assign it another. Without a policy, bills
    /// enter the receivables ledger but are not collected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub terms: Vec<PaymentTerms>,
    /// The migration waves by name, each `live` or `shadow`. The customers of a wave get shadow bills in every cycle
    /// whose catalogue version does not call the wave live. A version must list every wave that has customers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, WaveState>"))]
    pub waves: BTreeMap<WaveName, WaveState>,
    /// The defaults for sign-ups and imports. Those of the newest catalogue version apply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sign_up: SignUpDocument,
    /// The changes that customers can make on their own page. Those of the newest catalogue version apply.
    #[serde(default, skip_serializing_if = "is_default")]
    pub self_service: SelfServiceDocument,
}

/// Whether the customers of a migration wave get real bills.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum WaveState {
    /// Bills are numbered, booked, sent and exported.
    Live,
    /// Bills are computed and stored, but they charge nobody.
    Shadow,
}

/// The settings that determine when and how the amounts on a bill are rounded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RoundingDocument {
    /// The point at which amounts are rounded.
    #[serde(default)]
    pub at: RoundingAt,
    /// The rounding mode.
    #[serde(default)]
    pub mode: Rounding,
    /// The number of decimals to round to, from -12 to 12. A negative value rounds to tens, hundreds and so on.
    /// Default: the decimals of the currency's minor unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decimals: Option<i32>,
    /// How taxes are rounded. Default: `per_service`. European invoices need `per_rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax: Option<TaxRounding>,
}

/// The amount on which a tax is computed and rounded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TaxRounding {
    /// The tax is rounded for each service and rate, as on AWS bills.
    #[default]
    PerService,
    /// The tax is rounded once for each rate, on the sum of all charges at that rate, as EN 16931 requires.
    PerRate,
}

/// The point at which the amounts on a bill are rounded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RoundingAt {
    /// Bill lines keep 12 decimals, and the payable amount is rounded once.
    #[default]
    Total,
    /// Every charge and every amount that a clause adds or deducts is rounded. The payable amount is the sum of the
    /// rounded lines.
    Line,
}

/// A meter selects usage records and aggregates them into a quantity. A later catalogue version must keep every meter.
/// It can change `round` and `archive`. From a cycle that has no usage yet, it can also add `attributes` or set a finer
/// `bucket`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MeterDocument {
    /// The unique id of the meter.
    pub id: String,
    /// The service of the records that this meter counts. The name must match exactly and cannot contain `*`.
    pub service: String,
    /// The usage type of the records that this meter counts. The name must match exactly and cannot contain `*`.
    pub usage_type: String,
    /// The operation of the records that this meter counts. `*` matches any sequence of characters. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub operation: String,
    /// The region of the records that this meter counts. `*` matches any sequence of characters. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub region: String,
    /// How the meter combines records into a quantity for the billing cycle.
    #[serde(default)]
    pub aggregation: Aggregation,
    /// The number of decimals that a record's quantity can have, from 0 to 12. Default: 12. For `count` and `unique`
    /// meters, the scale is always 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scale: Option<u32>,
    /// The time resolution at which the meter stores usage, such as one value for each day. The `latest`, `unique` and
    /// `time_weighted` meters require `month`. A `percentile_95` meter requires `hour` or `five_minutes`.
    #[serde(default)]
    pub bucket: Bucket,
    /// The names of the attributes that records can have, up to 16. A record with any other attribute is rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<String>,
    /// The field of a usage record that the meter aggregates: `quantity` or `amount`. A `unique` meter counts the
    /// distinct values of `quantity`, and must set `of: quantity`. For a `sum` meter, the default is `quantity`. Other
    /// aggregations do not accept this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<CountedOf>,
    /// If true, the meter stores each usage record's value individually. Set this if the meter's price has per-record
    /// rules (`records`). Only for `sum` meters with `bucket: month`. The meter then rejects corrections. Two limits
    /// apply. In one series (one account's usage of one kind), at most 4,096 records can have the same timestamp. A
    /// pool (usage that is priced together) can have at most 1,000,000 records, and a larger pool is not charged.
    /// Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_records: bool,
    /// The gauge settings of a `time_weighted` meter. Other aggregations do not accept this field.
    #[serde(default, skip_serializing_if = "is_default")]
    pub level: LevelDocument,
    /// Whether a record with an `end` time is split over its duration. Only for `sum` meters. Default: `none`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spread: Spread,
    /// Rules that adjust each usage record before it is counted: a minimum quantity, a billing increment and size
    /// classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each_record: Option<EachRecordDocument>,
    /// If true, usage records can have negative quantities. If the records of a series (one account's usage of one
    /// kind) add up to a negative total, the resulting amount is paid to the customer. Only for `sum` meters with
    /// `bucket: month`. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signed: bool,
    /// How to round a usage record that has too many decimals. A `quantity` is rounded to the meter's `scale`, and an
    /// `amount` to 12 decimals. By default, such records are rejected. A later catalogue version can change this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Rounding>,
    /// If false, the usage archive does not keep this meter's records. A later catalogue version can change this field,
    /// and the change applies as soon as that version is applied. Default: true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<bool>,
}

/// How a meter assigns a record that spans a period of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Spread {
    /// The whole quantity is counted at the record's `start` time.
    #[default]
    None,
    /// The record's quantity is spread evenly from its `start` to its `end`. For example, with hourly buckets, 10 units
    /// from 09:00 to 11:00 count as 5 units in each hour. The record is split into parts at the end of each hourly or
    /// daily bucket, at the end of each billing cycle, and when the account moves to another customer. Each part is
    /// rounded towards zero to the meter's number of decimals (`scale`), and the last part gets the remainder. Each
    /// non-zero part counts as a separate record, so a part that falls in a closed cycle is late usage. If any part
    /// cannot be accepted, the whole record is rejected. A record can span at most 31 days.
    Time,
}

/// How a meter combines the usage records of a billing cycle into a quantity. The meter computes a quantity for each
/// series (one account's usage of one kind), and for each pool (the series that are priced together).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Aggregation {
    /// The sum of the records' quantities.
    #[default]
    Sum,
    /// The number of records.
    Count,
    /// The highest quantity in any time bucket of the billing cycle. When usage is pooled, for example across accounts,
    /// the quantities are first added up for each bucket, and the highest total is billed. To lower a wrong peak, use
    /// `usage retract`.
    Maximum,
    /// The meter reports the quantity of the usage record with the latest end time. If two records end at the same
    /// time, the record with the greater id is used. For this comparison, a record that has a sequence number instead
    /// of an id gets the id `<producer>/<sequence number>`. When usage is pooled, for example across accounts, the
    /// latest quantities are added up. The meter rejects corrections.
    Latest,
    /// The exact number of distinct values, such as user ids, in the `quantity` field of the usage records. The
    /// meter must set `of: quantity`. When usage is pooled, for example across accounts, each value is counted once for
    /// the whole pool.
    Unique,
    /// The time-weighted average of a gauge, such as provisioned storage, over the whole billing cycle. When usage is
    /// pooled, for example across accounts, the averages are added up. If a gauge drops below zero at any time in the
    /// cycle, its usage is listed on the bill as unpriced and is not charged. The meter rejects corrections.
    TimeWeighted,
    /// The 95th percentile of the cycle's hourly or five-minute buckets. A bucket without records counts as zero. The
    /// highest 5% of the buckets (rounded down to a whole number of buckets) are ignored, and the highest remaining
    /// value is billed. When usage is pooled, for example across accounts, the quantities are first added up for each
    /// bucket.
    #[serde(rename = "percentile_95")]
    Percentile95,
}

/// The field of each record that a meter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CountedOf {
    /// The meter aggregates each usage record's `quantity`. A `unique` meter treats the quantity as an id, such as `42`
    /// or `usr_8f3a`, and counts the distinct ids. On a `unique` meter, a correction cancels one record with the same
    /// value. For example, if user 42 appears in two records, that user is counted until both records are cancelled.
    Quantity,
    /// The amount of money in the record's `amount` field, which every record must then have. The record's quantity is
    /// ignored. Only for `sum` meters.
    Amount,
}

/// The settings of a gauge, which a `time_weighted` meter measures. A gauge is a value that holds until a record
/// changes it, such as a number of seats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LevelDocument {
    /// How each record affects the gauge.
    #[serde(default)]
    pub records: LevelRecords,
    /// How the gauge's values are weighted in the average for the billing cycle.
    #[serde(default)]
    pub weigh: LevelWeigh,
    /// If true, each billing cycle starts with the gauge's final value from the previous cycle. If false, each cycle
    /// starts at zero. With `records: share`, it is always false.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(extend("default" = true)))]
    pub carry: bool,
}

/// How a record affects a gauge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelRecords {
    /// Each record's `quantity` becomes the gauge's new value at the record's `start` time. If two records have the
    /// same `start`, the record with the greater id is used.
    #[default]
    Level,
    /// Each usage record adds its `quantity` to the gauge's value at the record's `start` time. For example, `2` adds
    /// two seats and `-1` removes one. The quantities of records with the same `start` are added up and applied as one
    /// change.
    Change,
    /// Each usage record adds units to the gauge and states the fraction of the billing cycle to charge them for. For
    /// example, a record with `quantity: 12` and `amount: 0.5` adds 12 seats at its `start` time and charges them for
    /// half a cycle. The `amount` is from 0 to 1, with at most 9 decimals. Without an `amount`, the units are charged
    /// for the rest of the cycle. Records cannot remove units. If several records have the same `start`, those without
    /// an `amount` fill the price's tiers first, followed by the others in ascending order of `amount`.
    Share,
}

impl LevelDocument {
    /// Whether the amount of a record is its share of the cycle.
    pub fn takes_shares(&self) -> bool {
        self.records == LevelRecords::Share
    }
}

/// How a gauge's values are weighted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelWeigh {
    /// Each value is weighted by the exact time for which it held.
    #[default]
    Time,
    /// Each day counts with the gauge's value at the end of that day, in the customer's time zone.
    Day,
}

/// The time interval for which a meter stores one value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Bucket {
    /// One value for each billing cycle, which also knows its days.
    #[default]
    Month,
    /// One value for each day.
    Day,
    /// One value for each hour.
    Hour,
    /// The meter stores one value for every five minutes. Use this bucket for the `percentile_95` aggregation, or for
    /// time-of-day prices that do not start and end on a whole hour in UTC.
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

    /// The number of the bucket that contains a local time. Buckets count from 0, but a month is divided by the
    /// [day numbers](crate::usage::day_log::DAY_BITS) of its log.
    pub fn number(self, cycle: &Period, local: Timestamp) -> u16 {
        self.length()
            .map_or_else(|| day_log::day_number(cycle, local), |length| ((local.0 - cycle.from.0) / length) as u16)
    }

    /// The local times that the bucket of a number covers.
    pub fn times(self, cycle: &Period, number: Option<u16>) -> Period {
        let Some(length) = self.length() else { return day_log::times_of(cycle, number.unwrap_or(0)) };
        let from = cycle.from.0 + i64::from(number.unwrap_or(0)) * length;
        Period { from: Timestamp(from), until: Timestamp(from + length) }
    }

    /// The local time at which the bucket of a number begins.
    pub fn start(self, cycle: &Period, number: Option<u16>) -> Timestamp {
        self.times(cycle, number).from
    }
}

/// A SKU selects metered usage and assigns it a unit and a price.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SkuDocument {
    /// The unique id of the SKU. Bills, free pools, plans and contract scopes refer to the SKU by this id.
    pub id: String,
    /// A display name for the SKU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The conditions that select the usage for this SKU. The same usage cannot match two SKUs.
    #[serde(rename = "match")]
    pub matches: MatchDocument,
    /// The name of the priced unit, after any conversion, such as `GB-Mo` or `Requests`.
    pub unit: String,
    /// The conversion from the meter's unit to the priced unit. Default: no conversion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub convert: Option<ConvertDocument>,
    /// The id of an entry in the catalogue's `prices`. Set either `price` or `rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<String>,
    /// A price per unit for this SKU alone, as a decimal such as `0.023`. Set either `price` or `rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
}

/// The conditions that usage must meet to be priced by a SKU. All conditions must match. In a pattern, `*` matches any
/// sequence of characters and can appear at any position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MatchDocument {
    /// A name or pattern for the service. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub service: String,
    /// A name or pattern for the usage type. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub usage_type: String,
    /// A name or pattern for the operation. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub operation: String,
    /// A name or pattern for the region. Default: `*`.
    #[serde(default = "any", skip_serializing_if = "is_any")]
    pub region: String,
    /// A map from attribute names to values or patterns. The usage must have every listed attribute, with a matching
    /// value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// The hours of the week in which the SKU applies, for time-of-day prices. Default: all hours. Requires a `sum`,
    /// `count` or `maximum` meter with hourly or five-minute buckets. Several SKUs can match the same usage at
    /// different hours, such as peak and off-peak. Each SKU then prices only the usage in its own hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hours: Option<HoursDocument>,
}

/// The conversion from the meter's unit to the priced unit. The conversion applies once to the total quantity that is
/// priced, not to each usage record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConvertDocument {
    /// The number of metered units in one priced unit. For example, `1073741824` converts bytes to GB. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divide: Option<String>,
    /// If true, the metered quantity is divided by the number of hours in the billing cycle, as well as by `divide`.
    /// For example, 720 GB-hours in a 30-day cycle become 1 GB-month.
    #[serde(default)]
    pub by_hours_of_cycle: bool,
}

fn any() -> String {
    "*".to_owned()
}

fn is_any(value: &str) -> bool {
    value == "*"
}
