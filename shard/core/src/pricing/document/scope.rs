//! A scope as people write it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::pricing::selector::PatternTexts;

/// A scope selects bill lines. A line must match every field that is set, so an empty scope matches all lines. Each
/// field takes a pattern or a list of up to 1,000 patterns. A list matches if any of its patterns matches. In a
/// pattern, `*` matches any sequence of characters.
///
/// A scope can also match a charge that a clause adds, such as a fee, a true-up or a tax. The `sku` and `usage_type` of
/// such a charge are the clause's `id`, and its `service` is the clause's `service`. The charge has no operation,
/// region or attributes.
///
/// When several clauses of an `exclusive_group` or several pro forma rules match a line, only the most specific scope
/// applies. A scope that sets `sku` is more specific than a scope that does not. If that is a tie, the scope that sets
/// more of `usage_type`, `operation`, `region` and the attributes wins. If that is also a tie, a scope that sets
/// `service` wins. The last tie-breaker is how many of `account`, `group` and `payer` each scope sets.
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
