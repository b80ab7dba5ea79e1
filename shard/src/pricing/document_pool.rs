//! The pools of a catalogue as people write them: which usage climbs a ladder together, and which shares free units.

use serde::{Deserialize, Serialize};

use super::document_fee::is_default;

/// The definition of a price's pools. A pool is the usage that accumulates towards the same tiers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PoolDocument {
    /// The keys that split the usage of all SKUs with this price into separate pools. The keys are `account`, `group`,
    /// `payer`, `customer`, `region`, `service`, `sku` and `attribute:<name>`. If the list has none of the first four
    /// keys, `payer` is added.
    #[serde(default)]
    pub split_by: Vec<String>,
    /// How long usage accumulates in a pool. The tiers, free units, minimum and maximum restart with each period.
    /// Default: `cycle`.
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
    /// One day in the customer's time zone. The meters must store daily or finer buckets.
    Day,
    /// One hour. The meters must store hourly buckets.
    Hour,
    /// Twelve billing cycles, counted from the contract's `starts`. Without a contract, the year is counted from the
    /// hierarchy's first cycle. Only for `sum` and `count` meters, and for pools that are split by `payer` or
    /// `customer`. The usage of the year's earlier cycles is stored in the hierarchy's balances.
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
    /// Usage fills the tiers or takes the free units in order of time, then account id. Requires `sum` or `count`
    /// meters with daily or finer buckets.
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
    /// The keys that split the free pool into separate pools, each with the full number of `units`. The keys are the
    /// same as in a price's `pool.split_by`. Default: one pool for each payer, shared by all the listed SKUs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub split_by: Vec<String>,
    /// How the free units are divided among the usage that the pool covers. Default: `prorata`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub share: Attribution,
}
