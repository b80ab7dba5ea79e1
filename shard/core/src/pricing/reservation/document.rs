//! The reservation of a plan as people write it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::pricing::document::fee::is_default;
use crate::pricing::document::scope::ScopeDocument;
use crate::pricing::selector::PatternTexts;

/// Reserved capacity or a savings plan. Each seat gives a budget for every hour of the subscription. A covered unit
/// takes its `rate` from that budget, and the rest of an hour's budget is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReservationDocument {
    /// Whether the budget is capacity or money.
    pub category: ReservationCategory,
    /// The budget of one seat for one hour, above 0 and at most 10^9.
    pub per_hour: String,
    /// Among the reservations of one category, those with a lower priority apply first. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub priority: u32,
    /// The usage that the reservation covers, in up to 2,000 entries. The first entry that matches counts.
    pub covers: Vec<CoverDocument>,
}

/// The unit of a reservation's budget. In each hour, `usage` reservations apply before `spend` reservations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum ReservationCategory {
    /// Reserved capacity. The budget is in normalised units, and the usage with the lowest rate is covered first.
    Usage,
    /// A savings plan. The budget is money, and the usage with the highest percentage saved is covered first.
    Spend,
}

impl ReservationCategory {
    pub fn name(self) -> &'static str {
        match self {
            ReservationCategory::Usage => "usage",
            ReservationCategory::Spend => "spend",
        }
    }
}

/// A scope of usage that a reservation covers, with its rate. Usage must match every field that is set. Its meters must
/// be sums with `bucket: hour` or `bucket: five_minutes`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CoverDocument {
    /// Matches usage by SKU id.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub sku: PatternTexts,
    /// Matches usage by service.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub service: PatternTexts,
    /// Matches usage by usage type.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub usage_type: PatternTexts,
    /// Matches usage by operation.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub operation: PatternTexts,
    /// Matches usage by region.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub region: PatternTexts,
    /// Maps attribute names to patterns. Usage must have each listed attribute, with a matching value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, PatternTexts>,
    /// Matches usage by the id of its account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub account: PatternTexts,
    /// Matches usage by the billing group of its account.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub group: PatternTexts,
    /// Matches usage by the id of its payer.
    #[serde(default, skip_serializing_if = "PatternTexts::is_empty")]
    pub payer: PatternTexts,
    /// The part of the budget that one priced unit takes, above 0: its price under a savings plan, or its normalisation
    /// factor under reserved capacity.
    pub rate: String,
}

impl CoverDocument {
    pub fn scope(&self) -> ScopeDocument {
        let CoverDocument { sku, service, usage_type, operation, region, attributes, account, group, payer, rate: _ } =
            self.clone();
        ScopeDocument { sku, service, usage_type, operation, region, attributes, account, group, payer }
    }
}
