//! Records the credits, coupons and top-ups that calls have added to a contract, so that later versions keep them.

use serde::{Deserialize, Serialize};

use crate::base::time::CycleId;

/// The credits, coupons and top-ups that were added by calls such as `customers credit`. A new contract version keeps
/// every grant that it does not list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct GrantsDocument {
    /// Ids of the granted clauses. To change or end one, list its id here and write the new clause in the contract's
    /// `clauses`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clauses: Vec<String>,
    /// Amounts that were added to prepayments, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub top_ups: Vec<TopUpDocument>,
}

impl GrantsDocument {
    pub fn is_empty(&self) -> bool {
        self.clauses.is_empty() && self.top_ups.is_empty()
    }
}

/// An addition to the `amount` of a prepayment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TopUpDocument {
    /// Id of the top-up, unique among the customer's top-ups.
    pub id: String,
    /// Id of the prepayment clause.
    pub prepayment: String,
    /// The amount added.
    pub amount: String,
    /// For an automatic top-up, the billing cycle whose `limit` it counts towards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic: Option<CycleId>,
}

/// A rule that tops up a prepayment when its balance is low.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AutoTopUpDocument {
    /// A top-up is bought when the balance, less the estimated charges, is below this amount. Must be above 0.
    pub below: String,
    /// The amount of each top-up. Must be above 0.
    pub amount: String,
    /// The most automatic top-ups in one billing cycle, from 1 to 31. Default: 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}
