//! The parts that clauses share as people write them: which lines, whose lines count together, thresholds and bands.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::pricing::document_price::TierBound;
use crate::pricing::selector::PatternTexts;

/// A scope selects bill lines. A line must match every field that is set, so an empty scope matches all lines. Each
/// field takes a pattern or a list of up to 1,000 patterns, of which one must match. In a pattern, `*` matches any
/// sequence of characters.
///
/// A charge that a clause adds, such as a fee, a true-up or a tax, has the clause's id as its `sku` and `usage_type`.
/// The charge has the clause's `service`, and no operation, region or attributes.
///
/// Exclusive groups and pro forma rules apply the most specific matching scope. A scope that sets `sku` is the most
/// specific. Ties are broken first by how many of `usage_type`, `operation`, `region` and the attributes a scope sets.
/// They are then broken by whether it sets `service`, and finally by how many of `account`, `group` and `payer` it
/// sets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ScopeDocument {
    /// Matches lines by SKU id.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub sku: PatternTexts,
    /// Matches lines by service.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub service: PatternTexts,
    /// Matches lines by usage type.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub usage_type: PatternTexts,
    /// Matches lines by operation.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub operation: PatternTexts,
    /// Matches lines by region.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub region: PatternTexts,
    /// Maps attribute names to patterns. A line must have each listed attribute, with a matching value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, PatternTexts>,
    /// Matches lines by the id of the account that incurred the charge.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub account: PatternTexts,
    /// Matches lines by the billing group of their account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub group: PatternTexts,
    /// Matches lines by the id of the payer that is billed for them.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub payer: PatternTexts,
}

/// Whether a clause treats each payer separately or all payers together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Per {
    /// Each payer is treated separately.
    #[default]
    Payer,
    /// All payers of the customer are treated together.
    Customer,
}

/// The amount that a percentage discount is computed from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PercentBase {
    /// The amount left after earlier clauses, so percentages compound. Discounts of 10 and 20 percent take off 28
    /// percent in total.
    #[default]
    Remaining,
    /// The amount at the start of the stage, so percentages add up. Discounts of 10 and 20 percent take off 30 percent
    /// in total. The total discount never exceeds the charge.
    Stage,
}

/// A spend or quantity threshold that must be reached before a discount applies. The threshold has its own scope, so it
/// can measure another service. Set exactly one of `spend` and `quantity`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TriggerDocument {
    /// The bill lines that count towards the threshold.
    pub scope: ScopeDocument,
    /// Spend threshold. It is compared with the net amount of the lines in `scope`, after earlier clauses have been
    /// applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spend: Option<String>,
    /// Quantity threshold. It is compared with the total quantity of the lines in `scope`, which must all have the same
    /// unit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<String>,
    /// With `lower` (default), the discount applies at or above the threshold. With `upper`, it applies only above the
    /// threshold.
    #[serde(default = "lower")]
    pub bound: TierBound,
    /// Whether each payer must reach the threshold separately, or all payers count together.
    #[serde(default)]
    pub per: Per,
}

/// How the tiers or bands of a clause apply to a total.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TierModel {
    /// Each tier or band applies only to the part of the total that falls within it.
    Graduated,
    /// The tier or band that the total reaches applies to the whole total.
    Volume,
}

/// The period over which a clause accumulates usage or spend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum LadderPeriod {
    /// The total restarts at zero in each billing cycle.
    #[default]
    Cycle,
    /// The total accumulates over a contract year of twelve billing cycles, for at most 20 years. A balance carries the
    /// total from each bill to the next. With `model: volume`, the year's total including the current cycle selects the
    /// tier for that cycle. Earlier cycles are not repriced.
    ContractYear,
}

/// One tier of a private rate. The tiers count the billable units of all lines in the clause's scope together, so those
/// lines must have the same unit.
///
/// If the scope covers several pools with their own list-price tiers, each private tier is divided among those pools,
/// lowest tier first. A pool's share is proportional to its units that earlier private tiers have not covered. Pools
/// are ordered by their first bill line (payer, item, tier), and each pool's units keep their order.
///
/// The units are then split into ranges at every list tier bound and every private tier bound. A range is divided among
/// its lines by the largest remainder method. In each range, the private rate applies if it is lower than the list
/// rate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PrivateTierDocument {
    /// Upper bound of the tier, as a total quantity in the SKUs' unit. Required on every tier except the last, which
    /// must omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
    /// Price per unit in this tier, from 0 to 10^9.
    pub rate: String,
}

/// One band of a volume discount, or one tier of a percentage fee. The first band starts at zero, and each later band
/// starts where the previous band ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BandDocument {
    /// Upper bound of the band. This is an amount of money, or a quantity if the clause has `measure: quantity`.
    /// Required on every band except the last, which must omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_to: Option<String>,
    /// Percentage for this band, from 0 to 100.
    pub percent: String,
}

pub(super) fn lower() -> TierBound {
    TierBound::Lower
}
