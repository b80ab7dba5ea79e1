//! Clauses of what a customer commits to, as people write them: spend over a contract year, usage over several prices.
//! What all clauses have is in `clause.rs`.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::scope::ScopeDocument;
use serde::{Deserialize, Serialize};

use super::clause::{clause, is_default, one, zero};
use super::scope::{LadderPeriod, PercentBase};

clause!(
    /// An annual spend commitment, with an optional discount across services. A contract year is twelve billing cycles,
    /// counted from `starts`. The discount applies in stage `cross_service_percent`.
    ///
    /// All charges in `scope` count towards the commitment after their discounts, including fees and the true-ups of
    /// minimums. Charges that a credit or a prepayment pays count in full. Taxes and purchases of prepayments do not
    /// count. The year's last cycle bills the unspent part as a shortfall, which a prepayment can pay.
    CommitmentDocument {
        /// Percentage discount on the net amount of the lines in scope, from 0 to 100. Default: 0.
        #[serde(default = "zero")]
        percent: String,
        /// A percentage for each entry of `years`, instead of `percent`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        percent_by_year: Vec<String>,
        /// The amount that the discount is computed from. Default: `remaining`.
        #[serde(default, skip_serializing_if = "is_default")]
        base: PercentBase,
        /// The bill lines that are discounted and count towards the commitment. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Bill lines to leave out of `scope`. These lines are not discounted and do not count towards the commitment.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// First billing cycle of the first contract year. Default: the clause's first cycle. A new contract
        /// version keeps the year of the clause with the same id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// Committed spend for each contract year, in order. List 1 to 20 amounts. Nothing is committed after the last
        /// listed year.
        years: Vec<String>,
        /// Selects the bill lines that are marketplace spend, such as third-party products that you resell. These lines
        /// get no commitment discount. They can satisfy only a fraction of each year's commitment, which
        /// `marketplace_share` sets. Default: no lines.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        marketplace: Option<ScopeDocument>,
        /// Largest fraction of a year's commitment that marketplace spend can satisfy, from 0 to 1. The default of
        /// `"0.25"` is 25 percent.
        #[serde(default = "quarter")]
        marketplace_share: String,
        /// If true, charges that a credit pays do not count towards the commitment. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        credits_reduce: bool,
        /// The payer that is billed for a shortfall. Default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// If false, fees and custom lines of the contract count only if `scope` names them. Default: true.
        #[serde(default, skip_serializing_if = "is_default")]
        counts_fees: bool,
        /// Largest fraction of a year's commitment that moves into the next year instead of being billed, from 0 to 1.
        /// The last year moves nothing. Default: 0.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rollover: Option<String>,
        /// If true, spend above a year's commitment counts towards the next year. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        carry_surplus: bool,
        /// Id of a commitment that this one renews early. That commitment ends without a shortfall when this one
        /// starts, and the unspent part of its running year is added to this one's first year.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaces: Option<String>,
        /// Charges due if the clause, the contract or the customer ends before the last listed year. Default: `term`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        on_end: Option<OnEnd>,
        /// If true, the same as `on_end: elapsed`.
        #[serde(default, skip_serializing_if = "is_default")]
        prorate: bool,
        /// If true, the shortfall is issued as a separate bill after the last cycle of the contract year is closed.
        /// Default: false, so the shortfall is a line on that cycle's bill.
        #[serde(default, skip_serializing_if = "is_default")]
        own_bill: bool,
    }
);

clause!(
    /// A commitment to an amount or a quantity of usage, shared by all payers of the customer. It applies in stage
    /// `usage_commitment`. Set exactly one of `amount` and `quantity`. Also set `overage_factor`, `true_up` or both.
    ///
    /// Usage up to the commitment costs its normal price. Usage above the commitment (overage) costs that price
    /// multiplied by `overage_factor`. The surcharge appears on a separate line. Usage charges count towards the
    /// commitment after any negotiated (private) rates are applied. Fees per usage record also count, as does any
    /// adjustment for a price's `minimum` or `maximum`. Subscription fees do not count.
    ///
    /// The scope can cover several pools, which are groups of usage that move through price tiers separately. The
    /// commitment is then divided among the pools. An `amount` is divided in proportion to each pool's charges, and a
    /// `quantity` in proportion to each pool's billable units. In each pool, the first units count as committed usage
    /// and the rest as overage.
    UsageCommitmentDocument {
        /// The bill lines that count towards the commitment. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Committed spend for each period. Cannot be combined with `quantity`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        amount: Option<String>,
        /// Number of billable units that the customer commits to in each period. All SKUs in the scope must have the
        /// same unit. Cannot be combined with `amount`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        quantity: Option<String>,
        /// Multiplier for the price of usage above the commitment, from 1 to 10. The default of 1 adds no surcharge.
        #[serde(default = "one")]
        overage_factor: String,
        /// If true, the unused part of each cycle's commitment is charged on a separate line, even if there is no
        /// usage. Not allowed with `period: contract_year`. Use a `commitment` clause to charge for an annual
        /// shortfall. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        true_up: bool,
        /// If true, the true-up gets the discounts that the missing usage would have had. Default: true.
        #[serde(default, skip_serializing_if = "is_default")]
        discount_true_up: bool,
        /// The price charged for each unit that the customer committed to but did not use, from 0 to 10^9. Required if
        /// both `quantity` and `true_up` are set, and not allowed otherwise.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        true_up_rate: Option<String>,
        /// The payer that is billed for the true-up. Allowed only with `true_up`. Default: the payer of the root
        /// account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// The period that the commitment covers. Default: `cycle`.
        #[serde(default, skip_serializing_if = "is_default")]
        period: LadderPeriod,
        /// First billing cycle of the first contract year. Allowed only with `period: contract_year`. Default: the
        /// clause's first cycle. A new contract version keeps the year of the clause with the same id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
    }
);

/// The amount that is due when a commitment ends early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum OnEnd {
    /// The unspent part of the running year, and all later years.
    Term,
    /// The unspent part of the running year.
    Year,
    /// The unspent part of the elapsed cycles. After 9 cycles, 9/12 of the year's amount is committed.
    Elapsed,
}

fn quarter() -> String {
    "0.25".to_owned()
}
