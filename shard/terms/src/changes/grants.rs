//! Records the credits, coupons and top-ups that calls have added to a contract, so that later versions keep them.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use serde::{Deserialize, Serialize};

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
    /// The months that credits and coupons were granted for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub durations: Vec<DurationDocument>,
    /// Amounts that were added to prepayments, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub top_ups: Vec<TopUpDocument>,
    /// The amounts that were already invoiced when a top-up or a coupon was granted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invoiced: Vec<InvoicedDocument>,
    /// The sellers' services whose public offer the customer has accepted itself. To end such an agreement, list its
    /// service here and omit it from the contract's `agreements`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agreements: Vec<String>,
}

impl GrantsDocument {
    pub fn is_empty(&self) -> bool {
        self.clauses.is_empty()
            && self.durations.is_empty()
            && self.top_ups.is_empty()
            && self.invoiced.is_empty()
            && self.agreements.is_empty()
    }

    pub fn duration(&self, clause: &str) -> Option<&DurationDocument> {
        self.durations.iter().find(|duration| duration.clause == clause)
    }
}

/// The months of a credit or a coupon. Reckoner records them, and sets the clause's `effective` and `until` from them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DurationDocument {
    /// Id of the credit or the coupon.
    pub clause: String,
    /// The earliest billing cycle in which it can start.
    pub from: CycleId,
    /// The number of months, at least 1. A coupon covers this many months of each subscription's fees.
    pub months: u32,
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
    /// The number of top-ups that `amount` is the sum of, if Reckoner has merged later ones into this entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u32>,
}

/// A rule that tops up a prepayment when its balance is low.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AutoTopUpDocument {
    /// A top-up is bought when the balance is below this amount. Must be above 0.
    pub below: String,
    /// The amount of each top-up. Must be above 0.
    pub amount: String,
    /// The most automatic top-ups in one billing cycle, from 1 to 31. Default: 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// A payer with a card always pays first. If true, a payer without one gets no top-up. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_payment: bool,
    /// The time after which each top-up expires, such as `12 months`, `90 days` or `never`. Default: as for any top-up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_after: Option<String>,
}

/// An amount that the bills of an open cycle had asked in money before a grant, without tax. Reckoner records it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct InvoicedDocument {
    /// Id of the coupon or the prepayment.
    pub clause: String,
    /// Id of the top-up. The amount also applies to later top-ups that have no amounts of their own for the cycle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub top_up: Option<String>,
    /// The billing cycle of the bills.
    pub cycle: CycleId,
    /// The payer of the bills.
    pub payer: AccountId,
    /// The service that was invoiced.
    pub service: String,
    /// The fee that was invoiced. Without it, the amount is for all other charges of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<InvoicedFee>,
    /// The invoiced amount, in the catalogue's currency.
    pub amount: String,
    /// The part of `amount` that credit notes had returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credited: Option<String>,
}

/// One period of one subscription's fee.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct InvoicedFee {
    /// Id of the fee.
    pub id: String,
    /// Id of the subscription, as on the bill.
    pub subscription: String,
    /// The first day of the period.
    pub from: String,
}
