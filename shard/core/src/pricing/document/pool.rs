//! The pools of a catalogue as people write them: which usage climbs a ladder together, and which shares free units.

use serde::{Deserialize, Serialize};

use super::fee::is_default;

/// How a price groups usage into pools. The usage in a pool is added up, and the total determines the tier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PoolDocument {
    /// How the usage of this price's SKUs is grouped before tiers apply. Each group (pool) moves through the tiers
    /// separately. You can group by `account`, `group`, `payer`, `customer`, `region`, `service`, `sku` and
    /// `attribute:<name>`. If the list has none of `account`, `group`, `payer` and `customer`, usage is also grouped by
    /// payer. For example, `[region]` gives each payer one pool per region.
    #[serde(default)]
    pub split_by: Vec<String>,
    /// How long usage accumulates towards the price's tiers. The tiers, free units, minimum and maximum reset at the
    /// start of each period. Default: `cycle`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub period: PoolPeriod,
}

/// How long usage accumulates in a price's pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PoolPeriod {
    /// One billing cycle.
    #[default]
    Cycle,
    /// One day in the customer's time zone. A meter that is neither `sum` nor `count` needs a `bucket`.
    Day,
    /// One hour. The meters must store hourly buckets.
    Hour,
    /// Usage accumulates towards the price's tiers for twelve billing cycles, counted from the start of the contract
    /// (`starts`). Without a contract, the twelve cycles are counted from the customer's first billing cycle. Requires
    /// `sum` or `count` meters, and `split_by` can contain only `payer` or `customer`. Each issued bill records the
    /// year-to-date usage as a balance, and the next bill continues from that total.
    ContractYear,
}

/// How shared tiers or free units are divided among the accounts that used them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Attribution {
    /// Each tier or free quantity is divided in proportion to usage.
    #[default]
    Prorata,
    /// When accounts share tiers or free units, they are assigned in time order: the earliest usage gets the first
    /// tiers or the free units. Usage in the same time bucket is ordered by account id. Requires `sum` or `count`
    /// meters.
    Sequence,
}

/// A free pool is a quantity of free units that several SKUs share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FreePoolDocument {
    /// The unique id of the free pool.
    pub id: String,
    /// A display name for the free pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The number of free units for each billing cycle, in the priced unit of the pool's SKUs.
    pub units: String,
    /// The ids of the SKUs that share the free units. `*` matches any sequence of characters.
    pub skus: Vec<String>,
    /// How usage is grouped for the free units. Each group gets the full number of `units`. For example, `[account]`
    /// gives every account its own free units. The allowed values are the same as in a price's `pool.split_by`.
    /// Default: one pool for each payer, shared by all the listed SKUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub split_by: Vec<String>,
    /// How the free units are divided among the usage that the pool covers. Default: `prorata`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub share: Attribution,
}
