//! The prices of a catalogue or of a plan as people write them. They are checked in `compile/price.rs`.

use serde::{Deserialize, Serialize};

use super::fee::{Prorate, is_default, is_whole, whole};
use super::pool::{Attribution, PoolDocument};
use crate::base::time::Timestamp;
use crate::base::wide::Rounding;

/// A price turns a quantity into a charge. Several SKUs can share a price. The price applies to the total of a group of
/// usage, called a pool. By default, a pool is one payer's usage of one SKU in one billing cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PriceDocument {
    /// The unique id of the price, which SKUs refer to. In a plan, this is the id of the SKU that the price applies to.
    pub id: String,
    /// A display name for the price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The charge model, which determines how the quantity is priced.
    pub model: Model,
    /// The price of one unit for the `per_unit` model, or of one package for the `package` model. Required for these
    /// two models.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The tiers, in ascending order. The last tier must not have `up_to`. Required for the `graduated`,
    /// `graduated_percentage`, `volume` and `stairstep` models.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<TierDocument>,
    /// The percentage of the quantity to charge, from 0 to 10,000. For example, `2.9` is 2.9%. Required for the
    /// `percentage` model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// The factor by which the `dynamic` model multiplies the quantity. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub multiplier: Option<String>,
    /// Free usage and limits that apply to each record. Only for the `percentage` and `per_unit` models. The meters
    /// must have `keep_records: true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<RecordsDocument>,
    /// The package size and the rounding of partial packages. Required for the `package` model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<PackageDocument>,
    /// The number of free units in each pool (by default, one payer's usage of one SKU). Free units are subtracted
    /// before the tiers apply. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_units: Option<String>,
    /// Which tier applies when a quantity is exactly on the boundary between two tiers. Default: `upper`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bound: TierBound,
    /// How the total quantity is rounded before free units and tiers apply. Default: no rounding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_units: Option<RoundUnitsDocument>,
    /// How usage is grouped into pools. The usage in a pool is added up, and the total determines the tier. Default:
    /// one pool for each payer and SKU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolDocument>,
    /// How the charge is divided among accounts when their usage is added up (pooled) for pricing. Default: `prorata`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attribution: Attribution,
    /// A fixed fee for each usage record, regardless of the record's quantity. A correction is no further record.
    /// Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_record: Option<String>,
    /// The minimum charge for each pool (by default, one payer's usage of one SKU). The minimum applies only if the SKU
    /// has usage or a subscription. Any `per_record` fees count towards the minimum. A shortfall is billed as a
    /// separate true-up line. The true-up is divided among accounts in proportion to their billable quantity. If all
    /// usage was free, the true-up is divided in proportion to their free usage instead. Default: no minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The maximum charge for each pool (by default, one payer's usage of one SKU), including `per_record` fees. The
    /// maximum cannot be below `minimum`. Any excess is deducted on a separate bill line. The deduction is divided
    /// among accounts in proportion to their charges. Default: no maximum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
    /// How the price's `minimum` and `maximum` are prorated when a subscription to the SKU covers only part of the
    /// billing cycle. If one minimum or maximum applies to several subscriptions, it is prorated by the time in which
    /// at least one of them is active. Without a subscription, the minimum and maximum apply in full. Default: `days`.
    #[serde(default = "whole", skip_serializing_if = "is_whole")]
    pub prorate_limits: Prorate,
    /// If true, the flat fee of the first tier is charged even if there are no billable units. This covers two cases.
    /// In the first case, there is usage, but all of it is free. In the second case, the total quantity is zero, but
    /// the SKU has a usage record or a subscription. With a total of zero, the fee is charged to the account that
    /// subscribes to the SKU, or to the payer if no account does. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub flat_when_zero: bool,
    /// Changes to the price's rate or tiers that take effect on a given day, even in the middle of a billing cycle.
    /// List the oldest change first. A change does not
    /// reset the quantity accumulated in the cycle, and free units go to the earliest usage. With the `graduated` and
    /// `package` models, usage after a change continues from the quantity already reached, at the new prices. A flat
    /// fee or a partly used block is therefore never charged twice. With the `volume` and `stairstep` models, the whole
    /// cycle's quantity is priced at both the old and the new prices, and the results are weighted by usage. For
    /// example, if 30% of the usage came before the change, the charge is 30% of the old result plus 70% of the new
    /// result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeDocument>,
    /// Whether each unit of a gauge, such as a seat, is charged only for the part of the billing cycle in which it
    /// existed. Only for the `graduated` model on `time_weighted` meters. Default: `none`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: PriceProrate,
    /// The meters whose usage selects the price's tier, in place of the quantity being priced. For example, the number
    /// of seats can select the rate for storage. With several meters, the highest tier that any of them reaches
    /// applies. If you set `reached_by`, put the tier boundaries here and omit `up_to` from `tiers`. Only for the
    /// `volume` and `stairstep` models.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reached_by: Vec<ReachedByDocument>,
    /// If true, the amount that this price computes is paid to the customer instead of charged. The price's bill lines
    /// and their rates are negative. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub payout: bool,
}

/// How graduated tiers apply to a gauge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PriceProrate {
    /// The tiers apply to the meter's quantity for the whole billing cycle.
    #[default]
    None,
    /// Each unit of a gauge, such as a seat, is charged its tier's rate, prorated by how long the unit existed. For
    /// example, if the first 10 seats cost 30 and further seats cost 20, an 11th seat added halfway through the billing
    /// cycle costs 10. New units fill the lowest tier that has room, and units are removed from the highest tier first.
    /// Additions and removals with the same timestamp are combined into one change. A tier's flat fee is charged in
    /// full if the gauge reaches that tier at any time. If the meter has `level.records: share`, units fill the tiers
    /// in the order in which they were added. Each unit is then charged for the fraction of the cycle in its record's
    /// `amount`. The price cannot use `block`, `cap` or free units, but its first tier can have a rate of 0.
    Ladder,
}

/// A new rate or new tiers for a price, starting on a given day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeDocument {
    /// The first day of the new price, as a date such as `2026-09-16`. The day starts in the customer's time zone.
    pub from: Timestamp,
    /// The new rate, for a model without tiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The new tiers, for a model with tiers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<TierDocument>,
}

/// A price that `catalogue set-price` has set. The price itself is in `prices` or `skus`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriceChange {
    /// The id of a SKU or of a price.
    pub id: String,
    /// The new rate or tiers, and their first day.
    pub change: ChangeDocument,
    /// If true, the price starts with each customer's cycle of that month, whatever its billing day.
    #[serde(rename = "by_cycle", default, skip_serializing_if = "is_default")]
    pub is_by_cycle: bool,
    /// The rate or tiers that applied on that day before the change.
    pub replaced: Rates,
}

/// The rate or the tiers of a price.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rates {
    /// The rate, for a model without tiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The tiers, for a model with tiers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<TierDocument>,
}

/// Free usage and charge limits that apply to individual usage records, such as card transactions. Free usage goes to
/// the earliest records. Records with the same time are ordered by id, and then by account. For this ordering, a record
/// that has a sequence number instead of an id gets the id `<producer>/<sequence number>`. A record that is fully
/// covered by free usage costs nothing. If a record is partly covered, the rest is charged at the rate or percentage,
/// plus the whole `per_record` fee.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordsDocument {
    /// The number of free records in each pool. The earliest records are free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free: Option<u64>,
    /// The total quantity that is free, starting with the earliest usage records. For example, with `150`, a first
    /// payment of 100 is free, and so is 50 of the next payment. If a number of free records (`free`) is also set, free
    /// usage ends as soon as either limit is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_amount: Option<String>,
    /// The minimum charge for a record that is not fully free, including the `per_record` fee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The maximum charge for a record, including the `per_record` fee. The maximum cannot be below `minimum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
}

/// A meter whose usage in the billing cycle selects the tier of a price. For example, a meter of seats can select the
/// rate for storage. The meter's usage is totalled for each account, billing group, payer or customer, as set in the
/// price's `pool.split_by`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReachedByDocument {
    /// The id of the meter.
    pub meter: String,
    /// The amounts of this meter's usage at which the price's tiers end, in ascending order and in the meter's unit.
    /// Give one value for every tier except the last. For example, `[10, 50]` defines three tiers.
    pub up_to: Vec<String>,
}

/// The charge model, which turns a quantity into an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Model {
    /// Every unit costs the same `rate`.
    PerUnit,
    /// Each unit costs the rate of the tier that it falls in.
    Graduated,
    /// All units cost the rate of the tier that the total quantity reaches.
    Volume,
    /// The charge is the flat fee of the tier that the total quantity reaches. There is no charge per unit.
    Stairstep,
    /// Units are sold in packages, and each package costs `rate`.
    Package,
    /// The quantity is an amount of money, and the charge is a percentage of that amount.
    Percentage,
    /// The quantity is an amount of money. Each part of that amount is charged the percentage of the tier that it falls
    /// in.
    GraduatedPercentage,
    /// The quantity is an amount of money, and the charge is that amount multiplied by `multiplier`.
    Dynamic,
}

/// One tier of a price. The tier starts where the previous tier ends, or at zero if it is the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TierDocument {
    /// The upper bound of the tier, in priced units. Omit it on the last tier, and on all tiers of a price with
    /// `reached_by`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
    /// The price of one unit in this tier. If `block` is set, this is the price of one block of units, and a partial
    /// block is charged as a whole block. Default: 0, for a tier that has only a flat fee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The percentage to charge on the part of the metered amount of money that falls in this tier, from 0 to 10,000.
    /// The `graduated_percentage` model uses this field instead of `rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// A flat fee that is charged once, in full, when the quantity reaches this tier. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat: Option<String>,
    /// The number of units in a block, if the tier sells units in whole blocks. Each block costs `rate`, and a partial
    /// block is charged in full. For example, with `block: 100`, 250 units cost 3 times `rate`. With `model: volume`,
    /// the whole quantity is divided into blocks, not only the units in this tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<String>,
    /// The maximum charge for this tier, including its flat fee. Default: no cap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cap: Option<String>,
}

/// The packages in which a `package` price sells units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PackageDocument {
    /// The number of units in one package. The size must be greater than zero.
    pub size: String,
    /// How a partial package is counted. With `up`, it is charged as a whole package. With `down`, it is not charged.
    #[serde(default)]
    pub round: PackageRounding,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PackageRounding {
    #[default]
    Up,
    Down,
}

/// The tier to which a value belongs if it is exactly on a tier boundary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TierBound {
    /// A tier includes its upper bound, so a value exactly on a boundary stays in the lower tier.
    #[default]
    Upper,
    /// A tier includes its lower bound, so a value exactly on a boundary reaches the higher tier.
    Lower,
}

/// The rounding of a pool's total quantity before it is priced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RoundUnitsDocument {
    /// The number of decimals to round to, from -12 to 12. Use 0 for whole units, and a negative value for tens,
    /// hundreds and so on.
    pub decimals: i32,
    /// The rounding mode.
    #[serde(default)]
    pub mode: Rounding,
}
