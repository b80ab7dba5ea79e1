//! A contract as people write it: YAML or JSON, decimals as strings. Only shapes live here and in the files of clauses
//! and scopes; checking and compiling live in `compile.rs` and its kin. The canonical form, for hashes and storage,
//! is the compact JSON of these types.

use serde::{Deserialize, Serialize};

use super::document_clause::{
    CreditDocument, CurrencyDocument, CustomLineDocument, FeeDocument, FixedDiscountDocument, MaximumDocument,
    MinimumDocument, PercentDocument, PercentFeeDocument, PrepaymentDocument, PrivateRateDocument, TaxDocument,
    VolumeDocument, WaiverDocument,
};
use super::document_commitment::{CommitmentDocument, UsageCommitmentDocument};
use super::document_scope::ScopeDocument;
use crate::base::id::{AccountId, GroupName};
use crate::base::party::BillToDocument;
use crate::base::time::{CycleId, CycleOrDay, Timestamp};
use crate::pricing::order::Stage;

/// Stands for the customer: as the contract's `customer`, as the `account` of each subscription, and as a clause's
/// `payer`. The contract's `effective` is [`CycleId::FIRST`], and each subscription's `from` is [`Timestamp::FIRST`].
pub const ANY_CUSTOMER: &str = "$customer";

/// The word `Contract` in the field `kind`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ContractKind {
    #[default]
    Contract,
}

/// One version of a hierarchy's contract.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContractDocument {
    pub kind: ContractKind,
    /// The customer whose terms these are.
    #[serde(rename = "customer")]
    pub root: AccountId,
    /// For people.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// First cycle of this version, `2024-09`.
    pub effective: CycleId,
    /// First cycle that it no longer governs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<CycleId>,
    /// First cycle of the contract's years, for prices whose pools last one; default: `effective`. State it where a
    /// later version of the contract goes on with the years.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<CycleId>,
    /// The order of stages; wins over the catalogue's. Those left out are off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages: Option<Vec<Stage>>,
    /// What decides which credit of a stage is used first, then second, ...; file order decides last. Default: all, in
    /// the order of [`CreditKey`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credit_order: Option<Vec<CreditKey>>,
    #[serde(default)]
    pub clauses: Vec<ClauseDocument>,
    /// Who takes which fees and prices, whether they use anything or not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<SubscriptionDocument>,
    /// Billing groups that have pro forma bills beside the real ones, each priced by itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pro_forma: Vec<ProFormaDocument>,
    /// To whom bills are addressed, and when they are due.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bill_to: Vec<BillToDocument>,
}

/// A billing group as if its accounts were a family of their own: ladders, free units and free pools count only what
/// they used, at public prices changed by the group's rules. Nothing of the real bills' clauses, subscriptions, credits
/// and taxes applies, and nothing of it counts in them. Who is in the group when a cycle ends was in it for the whole
/// cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProFormaDocument {
    /// A billing group of the hierarchy.
    pub group: GroupName,
    /// Stands as payer on the group's bill and bears its lines.
    pub account: AccountId,
    /// Of those that match a line the most granular applies: one that names a sku, before usage types, operations,
    /// regions or attributes (more of them first), a service, accounts, nothing. Two equally granular ones must not
    /// overlap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<ProFormaRuleDocument>,
    /// Fees and credits of the group, after the rules, as clauses `custom_line` without the mechanism; a percentage is
    /// of what the rules left of usage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<CustomLineDocument>,
}

/// A percentage on the public charge of each account's SKU.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProFormaRuleDocument {
    /// Each rule and line its own within the group.
    pub id: String,
    /// What the bill's reader sees; default: the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Default: everything.
    #[serde(default, skip_serializing_if = "is_everything")]
    pub scope: ScopeDocument,
    /// Added: 0 to 1,000 percent,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub markup: Option<String>,
    /// or taken off: 0 to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discount: Option<String>,
}

fn is_everything(scope: &ScopeDocument) -> bool {
    *scope == ScopeDocument::default()
}

/// Someone takes a plan, or a fee or a price of the catalogue, for a time. Only a plan has changes; of the others a
/// change is an end and another subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SubscriptionDocument {
    /// Each its own within the contract.
    pub id: String,
    /// Who, by default the customer: an account of the hierarchy,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<AccountId>,
    /// or a payer, whose own account it then is,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    /// or a billing group of that payer; its charges are on the payer's own account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupName>,
    /// What: a plan, which covers the usage of all accounts that the subscriber stands for,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// or a fee,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<String>,
    /// or a SKU, whose price's minimum, and flat part where it says `flat_when_zero`, are then due without usage too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sku: Option<String>,
    /// How many of a fee, zero to 10^9; default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<String>,
    /// Of a plan, zero to 10^9; default 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<String>,
    /// The first day, or the first instant where the fee is prorated by time: `2026-09-18`.
    pub from: Timestamp,
    /// The day or instant that no longer counts; default: without end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Timestamp>,
    /// What is due once or in advance is a bill of its own on its day, not a line of the cycle's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_once: bool,
    /// Of a plan: the first paid day, in place of the plan's own trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_until: Option<Timestamp>,
    /// Of a plan, oldest first. Those of one day are one change, in which the later ones win.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeDocument>,
}

/// What is asked of a subscription to a plan on a day. What it leaves out stays as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeDocument {
    /// The customer's day: `2026-09-11`.
    pub from: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<SubscriptionStatus>,
    /// Default: `time` on the way up, and `next` on the way down and for a cancellation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle: Option<Settle>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionStatus {
    /// A pause ends.
    Active,
    /// Nothing of the plan counts; what was paid for the rest of the period comes back.
    Paused,
    /// It ends once the plan's notice has run.
    Cancelled,
    /// A cancellation that has not taken effect is withdrawn.
    Reinstated,
}

/// What a change in the middle of a period costs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Settle {
    /// Each side is paid for its days.
    Time,
    /// The whole period counts as one of the new plan, so the difference of the two is due.
    Difference,
    /// Nothing comes back, and a whole new period begins; the plan needs `anchor: start`.
    Full,
    /// The change waits for the next period.
    Next,
}

/// What credits are sorted by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CreditKey {
    /// Lower `priority` first.
    Priority,
    /// Sooner `until` first; those without one last.
    Expiry,
    /// Fewer patterns under the scope's `service` first; those without any last.
    Services,
    /// Earlier `effective` first.
    Age,
}

/// One rule. Within a stage percentages come before fixed amounts, whatever the file's order; else clauses apply in
/// file order, each on what the ones before left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "mechanism", rename_all = "snake_case")]
pub enum ClauseDocument {
    PrivateRate(PrivateRateDocument),
    UsageCommitment(UsageCommitmentDocument),
    Percent(PercentDocument),
    Waiver(WaiverDocument),
    Volume(VolumeDocument),
    FixedDiscount(FixedDiscountDocument),
    Credit(CreditDocument),
    Commitment(CommitmentDocument),
    Prepayment(PrepaymentDocument),
    PercentFee(PercentFeeDocument),
    Fee(FeeDocument),
    CustomLine(CustomLineDocument),
    Minimum(MinimumDocument),
    Maximum(MaximumDocument),
    Tax(TaxDocument),
    Currency(CurrencyDocument),
}

/// What all clauses have.
#[derive(Clone, Copy, Debug)]
pub struct Heading<'a> {
    pub id: &'a str,
    pub text: Option<&'a str>,
    pub effective: Option<CycleOrDay>,
    pub until: Option<CycleOrDay>,
}

impl ClauseDocument {
    pub fn id(&self) -> &str {
        self.heading().id
    }

    pub fn heading(&self) -> Heading<'_> {
        macro_rules! heading {
            ($($mechanism:ident)*) => {
                match self {
                    $(ClauseDocument::$mechanism(clause) => Heading {
                        id: &clause.id,
                        text: clause.text.as_deref(),
                        effective: clause.effective,
                        until: clause.until,
                    },)*
                }
            };
        }
        heading!(PrivateRate UsageCommitment Percent Waiver Volume FixedDiscount Credit Commitment Prepayment PercentFee
            Fee CustomLine Minimum Maximum Tax Currency)
    }
}

impl ContractDocument {
    /// One without terms, whose years go on from a customer's `first` cycle.
    pub fn empty(root: &AccountId, effective: CycleId, first: CycleId) -> ContractDocument {
        let (kind, name, until, stages, credit_order, clauses, subscriptions, pro_forma, bill_to) = Default::default();
        let (root, starts) = (root.clone(), Some(first).filter(|first| *first < effective));
        ContractDocument {
            kind,
            root,
            name,
            effective,
            until,
            starts,
            stages,
            credit_order,
            clauses,
            subscriptions,
            pro_forma,
            bill_to,
        }
    }

    /// The bytes that are stored and hashed.
    pub fn canonical(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a document of strings serializes")
    }

    /// Reads such bytes. Other crates call this, so that the reader is compiled once.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}
