//! Clauses of what a customer commits to, as people write them: spend over a contract year, usage over several prices.
//! What all clauses have is in `document_clause.rs`.

use serde::{Deserialize, Serialize};

use super::document_clause::{clause, is_default, one, zero};
use super::document_scope::{LadderPeriod, PercentBase, ScopeDocument};
use crate::base::id::AccountId;
use crate::base::time::CycleId;

clause!(
    /// A percentage over all services bound to a spend commitment a contract year; stage `cross_service_percent`, and
    /// `shortfall` for what was not spent. A contract year is twelve cycles from `starts`. Retired by a cycle: the net
    /// of the lines in scope, not excluded and not of the marketplace, after stage `cross_service_percent`, credits of
    /// stage `credits_before` added back; plus the marketplace's net after the same stage, of which the year counts at
    /// most `marketplace_share` of its amount. The bill of the year's last cycle, or of the clause's last if that comes
    /// first, has one line of max(0, amount - retired), which then counts as retired. What is spent beyond the amount
    /// does not carry over. A later version of the contract must keep the clause while a year of it runs, or end it
    /// with `until`.
    CommitmentDocument {
        /// Off the net of the lines in scope; default 0.
        #[serde(default = "zero")]
        percent: String,
        /// As of a percentage.
        #[serde(default, skip_serializing_if = "is_default")]
        base: PercentBase,
        #[serde(default)]
        scope: ScopeDocument,
        /// What is left out of the scope: neither discounted nor counted.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// First cycle of the first contract year; default: the clause's first. State it where a later version of the
        /// contract goes on with the clause.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// What is committed in each contract year, in order, 1 to 20 years. After the last year nothing is.
        years: Vec<String>,
        /// Lines that are not discounted and count up to `marketplace_share`; default: none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        marketplace: Option<ScopeDocument>,
        /// 0 to 1, of the year's amount; default `"0.25"`.
        #[serde(default = "quarter")]
        marketplace_share: String,
        /// Credits of stage `credits_before` lower what is retired; default no.
        #[serde(default, skip_serializing_if = "is_default")]
        credits_reduce: bool,
        /// Whose bill has the shortfall; default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// Of a year that `until` cuts short, only the part of its amount for its cycles is committed; default no: all
        /// of it.
        #[serde(default, skip_serializing_if = "is_default")]
        prorate: bool,
        /// What is missing is a bill of its own, made once the cycle that ends the year is closed; default no: a line
        /// of that cycle's bill.
        #[serde(default, skip_serializing_if = "is_default")]
        own_bill: bool,
    }
);

clause!(
    /// An amount, or a quantity, that the prices in scope are expected to come to, of all payers together; stage
    /// `usage_commitment`. Up to it usage costs its price; every unit beyond costs `overage_factor` times that, the
    /// difference on a line of its own. What counts is all that prices charge after private rates: parts per record,
    /// minima and maxima too, but no fees. Where the commitment ends, it is divided over the public ladders in scope
    /// pro rata to what they came to, and each ladder is cut there: its first units lie within, its last beyond.
    UsageCommitmentDocument {
        #[serde(default)]
        scope: ScopeDocument,
        /// What is left out of the scope.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Committed spend; or `quantity`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        amount: Option<String>,
        /// Committed units that are paid for, all in one priced unit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        quantity: Option<String>,
        /// 1 to 10; default 1.
        #[serde(default = "one")]
        overage_factor: String,
        /// What a cycle is short of is due on a line of its own, without usage too; default no. Not with `period:
        /// contract_year`: what a year is short of is up to a clause `commitment`.
        #[serde(default, skip_serializing_if = "is_default")]
        true_up: bool,
        /// What a missing unit costs, 0 to 10^9; only with `quantity` and `true_up`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        true_up_rate: Option<String>,
        /// Whose bill has the true-up; default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// How long usage counts towards the commitment.
        #[serde(default, skip_serializing_if = "is_default")]
        period: LadderPeriod,
        /// First cycle of the first contract year, with `period: contract_year`; default: the clause's first. State it
        /// where a later version of the contract goes on with the clause.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
    }
);

fn quarter() -> String {
    "0.25".to_owned()
}
