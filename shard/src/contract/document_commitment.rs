//! Clauses of what a customer commits to, as people write them: spend over a contract year, usage over several prices.
//! What all clauses have is in `document_clause.rs`.

use serde::{Deserialize, Serialize};

use super::document_clause::{clause, is_default, one, zero};
use super::document_scope::{LadderPeriod, PercentBase, ScopeDocument};
use crate::base::id::AccountId;
use crate::base::time::CycleId;

clause!(
    /// An annual spend commitment, with an optional discount across services. A contract year is twelve billing cycles,
    /// counted from `starts`. The discount applies in stage `cross_service_percent`. Any shortfall is charged in stage
    /// `shortfall`.
    ///
    /// The charges in `scope` count towards the commitment. They are measured after all discounts up to and including
    /// stage `cross_service_percent`. By default, a charge still counts in full if a credit with `stage: before` paid
    /// for it. Charges that the `marketplace` field selects are measured in the same way, but can satisfy only a
    /// fraction of the commitment (`marketplace_share`). Spend above one year's commitment does not carry over to the
    /// next year.
    ///
    /// If the counted spend is below the commitment, the difference is the shortfall. The shortfall is charged as one
    /// line in the last cycle of the contract year, or in the clause's last cycle if the clause ends earlier. A billed
    /// shortfall then counts as spend for that year. While a contract year is running, a later contract version must
    /// keep the clause or end it with `until`.
    CommitmentDocument {
        /// Percentage discount on the net amount of the lines in scope, from 0 to 100. Default: 0.
        #[serde(default = "zero")]
        percent: String,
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
        /// If true, charges that are paid by a credit with `stage: before` do not count towards the commitment.
        /// Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        credits_reduce: bool,
        /// The payer that is billed for a shortfall. Default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// If true, the commitment is prorated when `until` ends a contract year early. For example, if the clause ends
        /// after 9 of the year's 12 cycles, 9/12 of that year's amount is committed. Default: false, so the full amount
        /// is committed.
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

fn quarter() -> String {
    "0.25".to_owned()
}
