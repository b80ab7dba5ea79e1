//! The prices of a catalogue or of a plan as people write them. They are checked in `compile_price.rs`.

use serde::{Deserialize, Serialize};

use super::document_fee::{Prorate, is_default, is_whole, whole};
use super::document_pool::{Attribution, PoolDocument};
use crate::base::time::Timestamp;
use crate::base::wide::Rounding;

/// A price, for one SKU or for several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PriceDocument {
    pub id: String,
    /// For people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub model: Model,
    /// Of `per_unit`: each unit; of `package`: each package.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// Of `graduated`, `graduated_percentage`, `volume` and `stairstep`, lowest first; the last has no `up_to`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<TierDocument>,
    /// Of `percentage`: the share of the quantity, 0 to 10,000 percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// Of `dynamic`: what the quantity is multiplied by; default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub multiplier: Option<String>,
    /// Of `percentage` and `per_unit`: what holds for each record. Its meters keep their records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<RecordsDocument>,
    /// Of `package`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<PackageDocument>,
    /// Units of the pool that are free before the ladder begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_units: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub bound: TierBound,
    /// Rounds the pool's total before free units and ladder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_units: Option<RoundUnitsDocument>,
    /// Which counters climb the ladder together; default: per payer and SKU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolDocument>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub attribution: Attribution,
    /// Added for each record that the pool's counters took in, whatever its quantity, corrections too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_record: Option<String>,
    /// The least that a pool with usage, or with a subscription, is charged by ladder and `per_record` together; what
    /// is missing is a line of its own, divided by quantity (that beyond the free units, where there is any).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The most that a pool is charged by ladder and `per_record` together, not below `minimum`; what is beyond is
    /// taken off by a line of its own, divided by amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
    /// What of `minimum` and `maximum` holds for a pool whose SKU a contract subscribes to for a part of the cycle: the
    /// days, or the time, that any of the pool's subscriptions fills over those of the cycle; a pool that nobody
    /// subscribes to has them in full.
    #[serde(default = "whole", skip_serializing_if = "is_whole")]
    pub prorate_limits: Prorate,
    /// Whether the flat part of the first tier is due where nothing climbs the ladder: all that a pool has is free, or
    /// it has a record or a subscription and a quantity of zero. In the latter case it belongs to the subscriber, else
    /// to the payer.
    #[serde(default, skip_serializing_if = "is_default")]
    pub flat_when_zero: bool,
    /// What changes on a day, oldest first. Pools go on across a change: under `graduated` and `package` what was used
    /// from the day on pays the new ladder at its end less the new ladder at its beginning, so that nothing that has
    /// begun is due twice; under `volume` and `stairstep` the whole cycle's quantity chooses the tier of each ladder,
    /// and what was used in its time pays its share of what the whole would cost there. Free units are used up in order
    /// of time. The meters keep days or hours.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeDocument>,
    /// Of `graduated`, on meters of levels.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prorate: PriceProrate,
    /// Of `volume` and `stairstep`: what chooses the tier in place of the pool's own quantity, the highest that any of
    /// these reaches. The tiers then have no `up_to`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reached_by: Vec<ReachedByDocument>,
    /// The customer is paid what this price comes to: its lines and their rates are below zero.
    #[serde(default, skip_serializing_if = "is_default")]
    pub payout: bool,
}

/// How a ladder is climbed by a level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PriceProrate {
    /// By what the meter makes of the cycle.
    #[default]
    None,
    /// By the pool's level at every instant: what is added goes up, what is taken away comes off the top, and each unit
    /// pays its tier's rate for the share of the cycle in which it was there. The flat part of each tier that the
    /// pool's highest level reaches is due in full; a level that lasted no time is none. Changes of one instant are
    /// one, as the meter has it. Where its records name their share of the cycle, units climb in the order in which
    /// they came, and each pays for its own share. Tiers have no blocks and caps; there are no free units, the first
    /// tier may be free.
    Ladder,
}

/// The new rate or tiers of a price from a day on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeDocument {
    /// The first day, UTC: `2026-09-16`.
    pub from: Timestamp,
    /// Of a model without tiers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// Of a model with tiers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tiers: Vec<TierDocument>,
}

/// What a percentage does with records one by one: a pool's in order of time, then id (that of the producer, or
/// `producer/number`), then account. A wholly free record costs nothing, and one that is free in part pays the
/// percentage on the rest and `per_record` in full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RecordsDocument {
    /// Records that are free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free: Option<u64>,
    /// What of the records' quantities is free. Where both are given, nothing is free after the first of them is used
    /// up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_amount: Option<String>,
    /// The least that a record which is not wholly free costs, `per_record` included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<String>,
    /// The most that a record costs, `per_record` included; not below `minimum`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maximum: Option<String>,
}

/// A meter that chooses a price's tier by what the pool's owner (account, group, payer or customer, as the pool is
/// split) used of it in the cycle, in the meter's own unit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReachedByDocument {
    /// Id of a meter.
    pub meter: String,
    /// Where each tier but the last ends, lowest first.
    pub up_to: Vec<String>,
}

/// How a quantity becomes an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Model {
    /// Every unit at one rate.
    PerUnit,
    /// Each slice of the quantity at its own tier's rate.
    Graduated,
    /// All units at the rate of the tier that the quantity reaches.
    Volume,
    /// The flat part of the tier that the quantity reaches, and nothing for its units.
    Stairstep,
    /// Per started package of units.
    Package,
    /// A share of the quantity, which is an amount of money.
    Percentage,
    /// Each slice of the quantity, which is an amount of money, at its own tier's share.
    GraduatedPercentage,
    /// The quantity itself, which is an amount of money, times a multiplier.
    Dynamic,
}

/// One step of a ladder: from the tier before up to `up_to`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TierDocument {
    /// Where the tier ends, in priced units; absent only on the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
    /// Per unit, or per started block; default 0, for tiers with only a flat part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// Of `graduated_percentage`, in place of the rate: the share of the tier's slice, 0 to 10,000 percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<String>,
    /// Due once, in full, when the tier is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat: Option<String>,
    /// Units of a block: `rate` is then per started block of the tier's slice, of the whole quantity under `volume`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<String>,
    /// The most that the tier's slice costs, flat part included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cap: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PackageDocument {
    /// Units in a package.
    pub size: String,
    /// `up` (default): a started package counts; `down`: only full ones do.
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

/// Which tier holds a quantity that is exactly at a bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TierBound {
    /// The tier that ends there: a tier holds (begin, end].
    #[default]
    Upper,
    /// The tier that begins there: a tier holds [begin, end).
    Lower,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RoundUnitsDocument {
    /// -12 to 12; below zero for tens, hundreds, ...
    pub decimals: i32,
    #[serde(default)]
    pub mode: Rounding,
}
