//! The parts that clauses share as people write them: whose lines count together, thresholds and bands.

use reckoner_core::pricing::document::price::TierBound;
use reckoner_core::pricing::document::scope::ScopeDocument;
use serde::{Deserialize, Serialize};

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
    /// The discount is computed from the amount left after earlier clauses, so percentages compound. Discounts of 10
    /// and 20 percent take off 28 percent in total.
    #[default]
    Remaining,
    /// The discount is computed from the amount before any clause of the same stage, so percentages add up. Discounts
    /// of 10 and 20 percent take off 30 percent in total. The total discount never exceeds the charge.
    Stage,
}

/// A spend or quantity threshold that must be reached before a discount applies. The threshold has its own `scope`, so
/// usage of one service can unlock a discount on another service. Set exactly one of `spend` and `quantity`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TriggerDocument {
    /// The bill lines that count towards the threshold.
    pub scope: ScopeDocument,
    /// The spend that unlocks the discount. It is compared with the total of the bill lines in the trigger's `scope`,
    /// after earlier discounts and before credits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spend: Option<String>,
    /// The quantity of usage that unlocks the discount. It is compared with the total quantity of the bill lines in the
    /// trigger's `scope`. Those lines must all have the same unit of measure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<String>,
    /// Decides whether usage that exactly equals the threshold earns the discount. With `lower` (default), it does.
    /// With `upper`, usage must exceed the threshold.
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
    /// Usage or spend accumulates over each contract year of twelve billing cycles. Each bill adds to the year-to-date
    /// total of the previous bill. With `model: volume`, a cycle is priced at the tier that the year-to-date total
    /// reaches, including that cycle. Earlier cycles are not repriced. The clause can run for at most 20 years.
    ContractYear,
}

/// One tier of a negotiated (private) rate. The tiers apply to the combined billable units of all lines in the clause's
/// `scope`, so those lines must have the same unit.
///
/// The scope can cover several pools, which are groups of usage that move through the list-price tiers separately. The
/// private tiers are then filled from the lowest tier up. Each pool contributes to a tier in proportion to its units
/// that are not yet in a tier. For example, pools of 300 and 100 units fill a first tier of 100 units with 75 and 25
/// units. Pools are ordered by their first bill line (payer, item, tier), and each pool's units keep their order.
///
/// Each unit is then charged at the lower of its private rate and its list rate. For this comparison, the units are
/// split into ranges at every list tier boundary and every private tier boundary. If a range covers several bill lines,
/// it is divided among them, and rounding differences go to the lines with the largest remainders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PrivateTierDocument {
    /// The total quantity at which the tier ends, in the unit of measure of the clause's SKUs, such as GB. Required on
    /// every tier except the last, which must omit it.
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

pub(crate) fn lower() -> TierBound {
    TierBound::Lower
}
