//! A contract as people write it: YAML or JSON, decimals as strings. Only shapes live here and in the files of clauses
//! and scopes; checking and compiling live in `compile.rs` and its kin. The canonical form, for hashes and storage,
//! is the compact JSON of these types.

pub mod clause;
pub mod commitment;
pub mod scope;
pub mod tax;

use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use reckoner_core::base::work_counts::{CONTRACT_PARSES, CONTRACT_SERIALISATIONS};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::entitlements::document::{CapDocument, Features};
use reckoner_core::pricing::order::Stage;
use serde::{Deserialize, Deserializer, Serialize};

use self::clause::{
    CreditDocument, CurrencyDocument, CustomLineDocument, FeeDocument, FixedDiscountDocument, MaximumDocument,
    MinimumDocument, PercentDocument, PercentFeeDocument, PrepaymentDocument, PrivateRateDocument, TaxDocument,
    VolumeDocument, WaiverDocument,
};
use self::commitment::{CommitmentDocument, UsageCommitmentDocument};
use crate::changes::grants::GrantsDocument;
use crate::clauses::agreement::AgreementDocument;
use crate::subscriptions::sharing::SharingRules;

/// Stands for the customer: as the contract's `customer`, as the `account` of each subscription, and as a clause's
/// `payer`. The contract's `effective` is [`CycleId::FIRST`], and each subscription's `from` is [`Timestamp::FIRST`].
pub const ANY_CUSTOMER: &str = "$customer";

/// The document type, which is always `Contract`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ContractKind {
    #[default]
    Contract,
}

/// One version of a customer's contract. It holds the customer's negotiated terms (clauses), subscriptions and billing
/// addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContractDocument {
    /// The document type.
    pub kind: ContractKind,
    /// Name of the customer that the contract applies to. This is the id of the customer's root account.
    #[serde(rename = "customer")]
    pub root: AccountId,
    /// Display name of the contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name of a shared contract in the customer's catalogue. Its clauses apply in addition to this contract's, in
    /// the version of each cycle. A clause of this contract replaces the shared clause with the same id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extends: Option<String>,
    /// First billing cycle that this version applies to, such as `2024-09`.
    pub effective: CycleId,
    /// Billing cycle at which this version ends. The end is exclusive, so this cycle is not covered. Its tax
    /// clauses and `bill_to` still apply. Default: the contract has no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<CycleId>,
    /// First billing cycle of the first contract year. Prices with `period: contract_year` count their years from this
    /// cycle. A later cycle than `effective` is not allowed. By default, the year of the previous version runs on, and
    /// a first contract counts from the customer's first cycle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<CycleId>,
    /// The order of the steps (stages) that compute this customer's bills, such as discounts, credits and tax. The list
    /// must start with `usage` and end with `rounding`. A stage that is left out is switched off. Default: the
    /// catalogue's order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages: Option<Vec<Stage>>,
    /// Decides which credit is used first when several credits apply in the same stage. Credits are sorted by the first
    /// key in this list, then by the second key, and so on. Credits that still tie are used in file order. Default:
    /// `priority`, `expiry`, `services`, `age`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credit_order: Option<Vec<CreditKey>>,
    /// The terms of the contract, such as discounts, credits, commitments, fees and taxes. At most 2,000.
    #[serde(default)]
    pub clauses: Vec<ClauseDocument>,
    /// The customer's subscriptions to plans, catalogue fees and SKUs. Subscription fees are due even without usage. A
    /// contract can have at most 10,000 subscriptions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<SubscriptionDocument>,
    /// The services of marketplace sellers that the customer has agreed to be charged for. Usage of any other seller's
    /// service is unpriced. At most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agreements: Vec<AgreementDocument>,
    /// Billing groups that get a pro forma bill, which is for information only and is not owed. Each group is priced
    /// separately. A contract can list at most 1,000 groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pro_forma: Vec<ProFormaDocument>,
    /// The recipient details and payment due dates for the payers' bills.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bill_to: Vec<BillToDocument>,
    /// The credits, coupons and top-ups that calls have added. Leave this out to keep them all.
    #[serde(default, skip_serializing_if = "GrantsDocument::is_empty")]
    pub grants: GrantsDocument,
    /// The customer's features, by name. Each replaces the same feature of a plan or a shared contract.
    #[serde(default, skip_serializing_if = "Features::is_empty")]
    pub features: Features,
    /// The limits that authorizations enforce. Each replaces a plan's or shared contract's cap with the same id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caps: Vec<CapDocument>,
    /// How the customer's accounts share their reservations. Default: that of the shared contract, or else `open`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sharing: Option<SharingRules>,
}

/// Settings for the pro forma bill of one billing group. A pro forma bill shows what the group would pay as a separate
/// customer. It is for information only and is never issued. Price tiers and free units are based only on the group's
/// usage. Charges are list prices adjusted by `rules`. The contract's clauses, subscriptions, credits and taxes do not
/// apply, and the pro forma bill does not affect the real bills. If an account is in the group at the end of a cycle,
/// its usage for the whole cycle is included.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProFormaDocument {
    /// Name of the billing group. The group must be defined in the hierarchy.
    pub group: GroupName,
    /// The account that appears as the payer on the pro forma bill. By default, the extra fees and credits in `lines`
    /// are also charged to this account.
    pub account: AccountId,
    /// Markups and discounts on list prices. If several rules match a bill line, only the rule with the most specific
    /// `scope` applies. The contract is rejected if two equally specific rules can match the same line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<ProFormaRuleDocument>,
    /// Extra fees and credits for the group, applied after `rules`. Each entry has the fields of a `custom_line`
    /// clause, without `mechanism`. An entry's `percent` is computed from the usage charges after `rules`. Its
    /// `effective` and `until` must be billing cycles, not days.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<CustomLineDocument>,
}

/// A percentage markup or discount on a pro forma bill. It applies to each account's list-price charge for each SKU.
/// Set exactly one of `markup` and `discount`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProFormaRuleDocument {
    /// Id of the rule. It must be unique among the rules and lines of the billing group.
    pub id: String,
    /// Description shown on the pro forma bill. Default: the rule's `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// The bill lines that the rule applies to. Default: all lines.
    #[serde(default, skip_serializing_if = "is_everything")]
    pub scope: ScopeDocument,
    /// Percentage added to the list price, from 0 to 1,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub markup: Option<String>,
    /// Percentage taken off the list price, from 0 to 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discount: Option<String>,
}

fn is_everything(scope: &ScopeDocument) -> bool {
    *scope == ScopeDocument::default()
}

/// A subscription to a plan, a catalogue fee or a SKU. Set exactly one of `plan`, `fee` and `sku`. The subscriber is an
/// `account`, a `payer`, or a `group` together with its `payer`. By default, the subscriber is the customer's root
/// account. Only a plan subscription supports `changes`. To change any other subscription, end it and start a new one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SubscriptionDocument {
    /// Id of the subscription, unique within the contract. The id of a plan subscription can have at most 100 bytes and
    /// must not contain `/`.
    pub id: String,
    /// The subscribing account, which must belong to the hierarchy. Cannot be combined with `payer` or `group`.
    /// Default: the customer's root account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<AccountId>,
    /// The payer that holds the subscription. The subscription is charged to the payer's own account. If `group` is
    /// also set, this field names the payer of that billing group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    /// The billing group that holds the subscription. You must also set `payer`. The subscription is charged to that
    /// payer's own account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupName>,
    /// Name of the plan to subscribe to. When a customer, a payer or a billing group subscribes, the plan covers the
    /// usage of every account that belongs to that subscriber.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// Id of the catalogue fee to subscribe to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fee: Option<String>,
    /// Id of the SKU to subscribe to. The subscriber then owes the `minimum` of the SKU's price, even without usage. If
    /// the price sets `flat_when_zero`, the subscriber also owes the flat fee of the first tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sku: Option<String>,
    /// Number of units of the fee, from 0 to 10^9. Allowed only with `fee`. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantity: Option<String>,
    /// The `effective` date of the plan version that a reservation was sold under. Calls set it, so that a new version
    /// cannot reprice a reservation that has not started. Default: the version in force at `from`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Timestamp>,
    /// Number of seats at the start of the subscription, from 0 to 10^9. Allowed only with `plan`. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<String>,
    /// First day of the subscription, such as `2026-09-18`. It can be a timestamp for a fee that is prorated by time,
    /// and the start of an hour for a plan with a reservation.
    #[serde(deserialize_with = "written_time")]
    pub from: Timestamp,
    /// Id of the plan subscription that this one is an add-on to. The add-on ends no later than its parent, which
    /// cannot itself be an add-on. Allowed only with `plan`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Day or timestamp at which the subscription ends. The end is exclusive, so this day is not charged. Default: no
    /// end.
    #[serde(default, deserialize_with = "written_end", skip_serializing_if = "Option::is_none")]
    pub to: Option<Timestamp>,
    /// If true, one-time fees and fees due in advance get a separate bill on the day they are due. If false, they
    /// appear on the regular bill for the cycle. Allowed only with `plan` or `fee`. Default: true for a new
    /// subscription.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_once: bool,
    /// If true, the tiers and free units of a plan with `anchor: start` restart when the plan renews. If false, they
    /// restart with each billing cycle. Default: true for a new subscription to a plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_plan_month: bool,
    /// First paid day after the free trial, such as `2026-10-01`. Overrides the plan's `trial_days`. Allowed only with
    /// `plan`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_until: Option<Timestamp>,
    /// Changes of plan, seats or status, oldest first. Changes on the same day are merged, and later entries override
    /// earlier entries. Allowed only with `plan`. A subscription can have at most 10,000 changes before its last
    /// cancellation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ChangeDocument>,
    /// Id of an ended plan subscription that this one starts again. Calls and lists use that id for both. Reckoner sets
    /// it when a customer subscribes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarts: Option<String>,
}

fn written_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
    Timestamp::parse_written(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

fn written_end<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| Timestamp::parse_written(&text)).transpose().map_err(serde::de::Error::custom)
}

impl SubscriptionDocument {
    /// Whether it is a plan subscription that calls know by this id.
    pub fn is_called(&self, id: &str) -> bool {
        self.plan.is_some() && (self.id == id || self.restarts.as_deref() == Some(id))
    }

    /// Its latest cancellation, unless that was withdrawn.
    pub fn cancellation(&self) -> Option<&ChangeDocument> {
        use SubscriptionStatus::{Cancelled, Reinstated};
        let latest = self.changes.iter().rfind(|change| matches!(change.status, Some(Cancelled | Reinstated)));
        latest.filter(|change| change.status == Some(Cancelled))
    }
}

/// A change to a plan subscription. Set at least one of `plan`, `seats`, `status` and `trial_until`. A field that is
/// left out keeps its current value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeDocument {
    /// Date of the change in the customer's time zone, such as `2026-09-11`. Depending on `settle` and the plan's
    /// notice period, the change can take effect later.
    pub from: Timestamp,
    /// Name of the plan to switch to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// The new total number of seats, from 0 to 10^9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seats: Option<String>,
    /// Pauses, resumes, cancels or reinstates the subscription.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<SubscriptionStatus>,
    /// How a change in the middle of a billing period is billed. An upgrade defaults to `time`, which prorates the
    /// change. A downgrade or a cancellation defaults to `next`, which waits for the next period. A change is an
    /// upgrade if the new plan has a longer billing period, or the same period at an equal or higher price. A
    /// cancellation accepts only `time` and `next`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle: Option<Settle>,
    /// The first paid day after a trial, on or after `from`. It moves the end of a running trial. Otherwise it starts a
    /// trial on the day of the change, and the unused time of a paid period is credited. Cannot be combined with
    /// `settle`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial_until: Option<Timestamp>,
    /// If true, a cancellation or a downgrade that is dated on the first day of a period lets that period run to its
    /// end. Reckoner sets it for a request on the renewal day that names no date. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_period_end: bool,
}

/// The status that a change gives to a plan subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionStatus {
    /// Resumes a paused subscription.
    Active,
    /// Suspends the plan's fees, prices and allowances. Fees paid in advance earn a proration credit for the paused
    /// days.
    Paused,
    /// Cancels the subscription. The subscription runs through the plan's notice period (`notice_days`), and ends when
    /// the next billing period starts. With `settle: time`, it ends as soon as the notice period is over.
    Cancelled,
    /// Withdraws a cancellation that has not yet taken effect.
    Reinstated,
}

/// How a subscription change in the middle of a period is billed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Settle {
    /// Prorates the change. The old plan and the new plan are each charged for their own days.
    Time,
    /// Applies the new plan to the whole current billing period, and charges the price difference between the old plan
    /// and the new plan. Both plans must have the same billing period and the same `anchor`, which sets the day on
    /// which periods start.
    Difference,
    /// Starts a new billing period on the day of the plan change, and charges it in full. The unused days of the old
    /// plan are not credited. The new plan must have `anchor: start`, which counts billing periods from the start day
    /// instead of by the calendar.
    Full,
    /// Defers the change to the start of the next period.
    Next,
}

/// A sort key that decides which credit is used first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CreditKey {
    /// The credit with the lowest `priority` is used first.
    Priority,
    /// The credit with the earliest `until` is used first. Credits that never expire are used last.
    Expiry,
    /// The credit whose `scope` lists the fewest `service` patterns is used first. Credits that apply to all services
    /// are used last.
    Services,
    /// The credit with the earliest `effective` is used first.
    Age,
}

/// A clause is one term of the contract, and `mechanism` selects its type. A bill is computed in a series of steps
/// (stages), and each type of clause applies in its own stage. Each clause works on the net amount, which is the amount
/// left after earlier clauses. Within a stage, percentages always apply before fixed amounts, and maximums before
/// minimums. Credits apply in the order that `credit_order` sets. Other clauses apply in the order in which the
/// contract lists them.
///
/// Amounts are decimals in the catalogue's currency, from 0 to 10^15 with at most 12 decimal places. Percentages range
/// from 0 to 100 with at most 16 decimal places, so `"12"` means 12 percent. Fields with a different range say so in
/// their descriptions.
///
/// A clause can start or end in the middle of a cycle. However,
/// the mechanisms `usage_commitment`, `commitment`, `fee`, `custom_line`, `minimum`, `maximum` and `currency` accept
/// only whole cycles. A clause with `period: contract_year` also accepts only whole cycles. A prepayment with
/// `purchase: true` must start at the beginning of a cycle.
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

/// Evaluates an expression on the fields that all clauses have.
macro_rules! of_any_clause {
    ($document:expr, |$clause:ident| $value:expr) => {
        of_any_clause!($document, $clause, $value, PrivateRate UsageCommitment Percent Waiver Volume FixedDiscount Credit
            Commitment Prepayment PercentFee Fee CustomLine Minimum Maximum Tax Currency)
    };
    ($document:expr, $clause:ident, $value:expr, $($mechanism:ident)*) => {
        match $document {
            $(ClauseDocument::$mechanism($clause) => $value,)*
        }
    };
}

impl ClauseDocument {
    pub fn id(&self) -> &str {
        self.heading().id
    }

    /// Whether it has a term of a minimum or a commitment that machine version 3 cannot read.
    pub fn has_floor_terms(&self) -> bool {
        match self {
            ClauseDocument::Minimum(minimum) => minimum.counts_fees || minimum.only_if_used.is_some(),
            ClauseDocument::PercentFee(fee) => fee.only_if_used.is_some(),
            ClauseDocument::UsageCommitment(commitment) => commitment.discount_true_up,
            ClauseDocument::Commitment(terms) => {
                let carries = terms.rollover.is_some() || terms.carry_surplus || terms.replaces.is_some();
                carries || terms.counts_fees || terms.on_end.is_some() || !terms.percent_by_year.is_empty()
            }
            _ => false,
        }
    }

    /// Whether it has a term of a prepayment that machine version 3 cannot read.
    pub fn has_wallet_terms(&self) -> bool {
        let ClauseDocument::Prepayment(terms) = self else { return false };
        terms.usage_only || terms.wallet.is_some() || terms.auto_top_up.iter().any(|rule| rule.expires_after.is_some())
    }

    /// `effective` and `until`, if a credit or a coupon can be such a clause.
    pub fn grant_dates_mut(&mut self) -> Option<[&mut Option<CycleOrDay>; 2]> {
        match self {
            ClauseDocument::Credit(clause) => Some([&mut clause.effective, &mut clause.until]),
            ClauseDocument::Percent(clause) => Some([&mut clause.effective, &mut clause.until]),
            ClauseDocument::FixedDiscount(clause) => Some([&mut clause.effective, &mut clause.until]),
            _ => None,
        }
    }

    pub fn heading(&self) -> Heading<'_> {
        of_any_clause!(self, |clause| Heading {
            id: &clause.id,
            text: clause.text.as_deref(),
            effective: clause.effective,
            until: clause.until,
        })
    }

    /// `effective` and `until`.
    pub fn dates_mut(&mut self) -> [&mut Option<CycleOrDay>; 2] {
        of_any_clause!(self, |clause| [&mut clause.effective, &mut clause.until])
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
            extends: None,
            effective,
            until,
            starts,
            stages,
            credit_order,
            clauses,
            subscriptions,
            pro_forma,
            bill_to,
            agreements: Vec::new(),
            grants: GrantsDocument::default(),
            features: Features::new(),
            caps: Vec::new(),
            sharing: None,
        }
    }

    /// The bytes that are stored and hashed.
    pub fn canonical(&self) -> Vec<u8> {
        CONTRACT_SERIALISATIONS.add();
        serde_json::to_vec(self).expect("a document of strings serializes")
    }

    /// Reads such bytes. Other crates call this, so that the reader is compiled once.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        CONTRACT_PARSES.add();
        // One check of the whole text is faster than one for each string.
        serde_json::from_str(str::from_utf8(json).map_err(serde::de::Error::custom)?)
    }
}
