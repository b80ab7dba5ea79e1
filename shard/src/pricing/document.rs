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
    /// Customers that stay on the previous catalogue version. They move to the next version that does not list them. A
    /// version that lists any customers here cannot declare new meters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_for: Vec<AccountId>,
    /// When and how amounts are rounded. By default, only the payable amount is rounded, half up, to the currency's
    /// minor unit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rounding: RoundingDocument,
    /// The order of the stages that compute a bill. The list must start with `usage` and end with `rounding`. A stage
    /// that is omitted is disabled. Default: all stages, in the order listed here.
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
    /// The free pools. A free pool is a quantity of free units that several SKUs share. Free units are subtracted
    /// before tiers apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<FreePoolDocument>,
    /// Recurring and one-time fees. A customer is charged a fee only if its contract subscribes to that fee.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fees: Vec<FeeDocument>,
    /// All versions of all plans in this catalogue. You normally write each version as a separate `Plan` document, and
    /// the command line adds it to this list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub plans: Vec<PlanDocument>,
    /// The company that issues the bills, as shown on invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Box<IssuerDocument>>,
    /// The display names and categories of services, for invoices and exports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceDocument>,
    /// The collection policies. If the catalogue has at least one policy, its bills are posted to the receivables
    /// ledger and collected. A payer uses the first policy unless you assign it another.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub terms: Vec<PaymentTerms>,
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

/// A meter selects usage records and aggregates them into a quantity. A later catalogue version must keep every meter,
/// and can change only its `round` field.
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
    /// The time interval for which the meter stores one value. `latest`, `unique` and `time_weighted` meters require
    /// `month`. A `percentile_95` meter requires `hour` or `five_minutes`.
    #[serde(default)]
    pub bucket: Bucket,
    /// The names of the attributes that records can have, up to 16. A record with any other attribute is rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attributes: Vec<String>,
    /// The field of each record that the meter counts. A `unique` meter requires `of: quantity`. For a `sum` meter, the
    /// default is `quantity`. Other aggregations do not accept this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<CountedOf>,
    /// If true, the meter stores the value of each record, which prices with per-record rules (`records`) require. Only
    /// for `sum` meters with `bucket: month`. Such a meter rejects corrections, and accepts at most 4,096 records per
    /// series with the same timestamp. A pool with more than 1,000,000 records is not charged. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_records: bool,
    /// The gauge settings of a `time_weighted` meter. Other aggregations do not accept this field.
    #[serde(default, skip_serializing_if = "is_default")]
    pub level: LevelDocument,
    /// Whether a record with an `end` time is split over its duration. Only for `sum` meters. Default: `none`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spread: Spread,
    /// A minimum, a rounding step and size classes that apply to each record before it is counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each_record: Option<EachRecordDocument>,
    /// If true, records can have negative quantities, and a series with a negative total is paid out to the customer.
    /// Only for `sum` meters with `bucket: month`. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signed: bool,
    /// The rounding mode for a quantity with more decimals than `scale`, or an amount with more than 12 decimals. By
    /// default, such records are rejected. A later catalogue version can change this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round: Option<Rounding>,
}

/// How a meter assigns a record that spans a period of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Spread {
    /// The whole quantity is counted at the record's `start` time.
    #[default]
    None,
    /// The quantity is split in proportion to time. The record is split where the meter's hours or days end, where
    /// billing cycles end, and where the account moves to another hierarchy. Each part is rounded towards zero at the
    /// meter's scale, and the last part gets the remainder. Each non-zero part counts as a record at its own time, so a
    /// part in a closed cycle is late usage. If any part cannot be accepted, the whole record is rejected. A record can
    /// span at most 31 days.
    Time,
}

/// How a meter combines records into a quantity. The quantity of a series is computed from all its buckets in the
/// billing cycle. The quantity of a pool is computed from all its series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Aggregation {
    /// The sum of the records' quantities.
    #[default]
    Sum,
    /// The number of records.
    Count,
    /// The highest quantity in any bucket of the cycle. For a pool, the series are added bucket by bucket, and the
    /// highest total counts. The meter rejects corrections.
    Maximum,
    /// The quantity of the record with the latest end time. If two records end at the same time, the record with the
    /// greater id counts. For a producer that sends sequence numbers, the id is `producer/number`. A pool's quantity is
    /// the sum of its series. The meter rejects corrections.
    Latest,
    /// The exact number of distinct values in the field that `of` names. A pool's quantity is the number of distinct
    /// values across all its series.
    Unique,
    /// The time-weighted average of a gauge, such as provisioned storage, over the whole billing cycle. A pool's
    /// quantity is the sum of its series. A series whose gauge is below zero at any time is not charged. The meter
    /// rejects corrections.
    TimeWeighted,
    /// The 95th percentile of the cycle's hourly or five-minute buckets. A bucket without records counts as zero. The
    /// highest 5% of the buckets are dropped, rounding that count down, and the highest remaining value is the
    /// quantity. For a pool, the series are first added bucket by bucket.
    #[serde(rename = "percentile_95")]
    Percentile95,
}

/// The field of each record that a meter counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CountedOf {
    /// The record's `quantity`. For a `unique` meter, the quantity is a number that identifies something, such as a
    /// user or a device. A correction cancels one record with the same value, and a value is counted while it has more
    /// records than corrections.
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
    /// starts at zero.
    #[serde(default)]
    pub carry: bool,
}

/// How a record affects a gauge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LevelRecords {
    /// The record sets the gauge to its quantity from its `start` time. If two records have the same `start`, the
    /// record with the greater id counts.
    #[default]
    Level,
    /// The record adds its quantity to the gauge at its `start` time. The quantity can be negative. All changes with
    /// the same `start` are combined into one change.
    Change,
    /// The record adds its quantity at its `start` time, for the share of the cycle given in its `amount`. The share is
    /// from 0 to 1, with at most 9 decimals. A record without an `amount` counts for the rest of the cycle. Records
    /// cannot remove units. Among records with the same `start`, records without a share apply first, then the others
    /// from the smallest share upwards.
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
    /// One value for each billing cycle.
    #[default]
    Month,
    /// One value for each day.
    Day,
    /// One value for each hour.
    Hour,
    /// One value for every five minutes. Use this for `percentile_95`, or for time-of-day prices that do not start and
    /// end on a whole hour in UTC.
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
    /// The usage that this SKU prices. A series can match only one SKU at a time.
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
    /// `count` or `maximum` meter with hourly or five-minute buckets. A series is split by time among its matching
    /// SKUs, and each SKU prices the usage in its own hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hours: Option<HoursDocument>,
}

/// The conversion from the meter's unit to the priced unit. The conversion applies once to the total of a pool, not to
/// each record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConvertDocument {
    /// The number of metered units in one priced unit. For example, `1073741824` converts bytes to GB. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub divide: Option<String>,
    /// If true, the quantity is also divided by the number of hours in the billing cycle. This converts unit-hours to
    /// unit-months.
    #[serde(default)]
    pub by_hours_of_cycle: bool,
}

fn any() -> String {
    "*".to_owned()
}

fn is_any(value: &str) -> bool {
    value == "*"
}
