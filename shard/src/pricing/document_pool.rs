//! The pools of a catalogue as people write them: which usage climbs a ladder together, and which shares free units.

use serde::{Deserialize, Serialize};

use super::document_fee::is_default;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PoolDocument {
    /// `account`, `group`, `payer`, `customer`, `region`, `service`, `sku`, `attribute:<name>`. If none of the first
    /// four is named, `payer` is implied.
    #[serde(default)]
    pub split_by: Vec<String>,
    /// How long a pool lasts: ladder, free units, minimum and maximum begin anew with each.
    #[serde(default, skip_serializing_if = "is_default")]
    pub period: PoolPeriod,
}

/// How long a pool of a price lasts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PoolPeriod {
    /// The whole cycle.
    #[default]
    Cycle,
    /// Each UTC day; the meters keep days or hours.
    Day,
    /// Each hour; the meters keep hours.
    Hour,
    /// Twelve cycles, by the contract's `starts`; without a contract from the hierarchy's first cycle on. Of sums and
    /// counts, split by payer or customer; what earlier cycles of the year used stands in balances of the hierarchy.
    ContractYear,
}

/// How a shared slice is divided among the accounts that used it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Attribution {
    /// Each account gets its share of every slice.
    #[default]
    Prorata,
    /// Lots fill the tiers in order of time, then account; needs meters that keep hours or days.
    Sequence,
}

/// Free units shared by several SKUs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FreePoolDocument {
    pub id: String,
    /// For people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Free units a cycle, in the unit of its SKUs.
    pub units: String,
    /// Ids of SKUs; `*` stands for any run of characters.
    pub skus: Vec<String>,
    /// As a price pool's; default: per payer, all its SKUs together.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub split_by: Vec<String>,
    /// How the free units go to the ladders behind the pool.
    #[serde(default, skip_serializing_if = "is_default")]
    pub share: Attribution,
}
