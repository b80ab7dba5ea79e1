//! The prices of a catalogue or of a plan as people write them. They are checked in `compile_price.rs`.

use serde::{Deserialize, Serialize};

use super::document_fee::{Prorate, is_default, is_whole, whole};
use super::document_pool::{Attribution, PoolDocument};
use crate::base::time::Timestamp;
use crate::base::wide::Rounding;

/// A price turns a quantity into a charge. Several SKUs can share a price. The quantity is the total of a pool, which
/// by default is one payer's usage of one SKU in the billing cycle.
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
    /// The number of free units in each pool. Free units are subtracted before the tiers apply. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_units: Option<String>,
    /// The tier to which a quantity belongs if it is exactly on a tier boundary. Default: `upper`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bound: TierBound,
    /// How the pool's total quantity is rounded before free units and tiers apply. Default: no rounding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_units: Option<RoundUnitsDocument>,
    /// The usage that accumulates towards the same tiers. Default: one pool for each payer and SKU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolDocument>,
    /// How the cost of a pool is divided among the accounts that used it. Default: `prorata`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attribution: Attribution,
    /// A fixed fee for each record in the pool, regardless of the record's quantity. Corrections also count as records.
    /// Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_record: Option<String>,
    /// The minimum charge for a pool that has usage or a subscription, including `per_record` fees. A shortfall is
    /// billed as a separate true-up line. The true-up is divided among accounts in proportion to their billable
    /// quantity, or to their total quantity if all usage was free. Default: no minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The maximum charge for a pool, including `per_record` fees. The maximum cannot be below `minimum`. Any excess is
    /// deducted by a separate line, which is divided among accounts in proportion to their charges. Default: no
    /// maximum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
    /// How `minimum` and `maximum` are prorated if a contract subscribes to the pool's SKU for only part of the billing
    /// cycle. The active part is the time covered by any of the pool's subscriptions. For a pool without a
    /// subscription, the limits apply in full. Default: `none`.
    #[serde(default = "whole", skip_serializing_if = "is_whole")]
    pub prorate_limits: Prorate,
    /// If true, the flat fee of the first tier is charged even if the pool has no billable units. This happens if all
    /// usage is free, or if the pool has a record or a subscription but a quantity of zero. With a quantity of zero,
    /// the fee is assigned to the subscriber, or to the payer if there is no subscriber. Default: false.
    #[serde(default, skip_serializing_if = "is_default")]
    pub flat_when_zero: bool,
    /// Scheduled changes of the rate or tiers, oldest first. Requires `sum` or `count` meters with daily or finer
    /// buckets. A pool continues across a change, and free units are used in time order. Under `graduated` and
    /// `package`, later usage pays the new price of the pool's total after that usage, minus the new price of the total
    /// before it. A flat fee or a started block is therefore never charged twice. Under `volume` and `stairstep`, the
    /// whole cycle's quantity selects the tier of each price. The usage under each price then pays its proportional
    /// share of what the whole quantity would cost at that price.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeDocument>,
    /// Whether each unit of a gauge is charged only for the time it was present. Only for the `graduated` model on
    /// `time_weighted` meters. Default: `none`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: PriceProrate,
    /// Meters that select the tier instead of the pool's own quantity. The highest tier that any of these meters
    /// reaches applies. The entries in `tiers` must then have no `up_to`. Only for the `volume` and `stairstep` models.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reached_by: Vec<ReachedByDocument>,
    /// If true, the amount is paid to the customer instead of charged. The price's bill lines and their rates are
    /// negative. Default: false.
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
    /// The tiers apply to the pool's gauge at every moment. Added units fill the tiers upwards, and removed units leave
    /// the highest tier first. Each unit pays its tier's rate for the share of the cycle in which it was present. Every
    /// tier that the gauge's peak reaches charges its flat fee in full. Changes with the same timestamp are combined,
    /// so a value that lasts no time is not a peak. With `level.records: share`, units fill the tiers in the order in
    /// which they were added, and each unit pays for its stated share. The price cannot have blocks, caps or free
    /// units, but its first tier can have a rate of 0.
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

/// Rules that a price applies to each record. A pool's records are processed in order of time, then id, then account.
/// For a producer that sends sequence numbers, the id is `producer/number`. A fully free record costs nothing. A partly
/// free record pays the rate or percentage on its remainder, plus the whole `per_record` fee.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordsDocument {
    /// The number of free records in each pool. The earliest records are free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free: Option<u64>,
    /// The part of the records' total quantity that is free. If `free` is also set, free usage ends as soon as either
    /// is used up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_amount: Option<String>,
    /// The minimum charge for a record that is not fully free, including the `per_record` fee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The maximum charge for a record, including the `per_record` fee. The maximum cannot be below `minimum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
}

/// A meter that selects the tier of a price. The tier depends on how much of this meter the pool's owner used in the
/// billing cycle. The owner is the account, billing group, payer or customer by which the pool is split.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReachedByDocument {
    /// The id of the meter.
    pub meter: String,
    /// The upper bound of every tier except the last, in ascending order and in the meter's own unit.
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
    /// The price of one unit, or of one started block if `block` is set. Default: 0, for a tier that has only a flat
    /// fee.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// The percentage to charge on the part of the amount that falls in this tier, from 0 to 10,000. The
    /// `graduated_percentage` model uses this field instead of `rate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// A flat fee that is charged once, in full, when the quantity reaches this tier. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat: Option<String>,
    /// The number of units in a block. If set, each started block of the tier's units costs `rate`. Under the `volume`
    /// model, blocks are counted over the whole quantity.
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
