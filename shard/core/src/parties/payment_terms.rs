//! Terms of payment as a catalogue states them: when to collect again, which steps follow an overdue bill, what to
//! watch. When a bill is due stands with its parties, since the bill prints it. The rules are in `books`.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::money::Money;
use crate::base::problem::{DocumentPath, Problems};

/// The step of a payer that is at none.
pub const CLEAR: &str = "clear";

/// Ten years: longer than any debt is pursued.
const DAYS_MAX: u16 = 3_660;
/// With the first try this stays below the card schemes' 20 refusals in 30 days.
const RETRIES_MAX: usize = 15;
const STEPS_MAX: usize = 16;
const TERMS_MAX: usize = 100;

/// A number of days, written `14d`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Days(pub u16);

/// A collection policy, which determines how a payer's bills are collected and what happens when they are overdue.
/// Durations are whole days, written like `14d`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PaymentTerms {
    /// The unique name of the policy. Use this name with `payers set --terms` to assign the policy to a payer.
    pub name: String,
    /// If true, each bill is collected automatically from the payer's payment method on its due date.
    #[serde(default = "yes")]
    pub collect: bool,
    /// The retry schedule after a soft decline, such as insufficient funds. Each entry is a number of days after the
    /// due date, as in `[3d, 15d]`. List up to 15 entries in ascending order.
    #[serde(default)]
    pub retry: Vec<Days>,
    /// The minimum time between issuing a bill and collecting it by direct debit, such as `14d`. The bill itself gives
    /// the payer advance notice of the debit.
    #[serde(default = "notice")]
    pub notice: Days,
    /// If true, one payment collects all bills that are due. If false, each bill is collected by a separate payment.
    #[serde(default = "yes")]
    pub bundle: bool,
    /// Whether a payment that does not name a bill is matched to bills by its amount. If true, and exactly one open
    /// bill has the payment's amount, the payment settles that bill. If true, and the payment instead equals the total
    /// of all due bills, it settles those bills. In all other cases, the payment settles the oldest bills first.
    #[serde(default = "yes")]
    pub exact: bool,
    /// The dunning levels for overdue bills, in order. A payer moves up one level at a time. A policy can have up to 16
    /// levels.
    #[serde(default)]
    pub steps: Vec<CollectionStep>,
    /// The minimum overdue amount for dunning. A payer's overdue bills are totalled for each currency, and a total
    /// below this amount does not trigger dunning.
    #[serde(default)]
    pub ignore_below: Money,
    /// The underpayment tolerance for bank transfers. If a transfer falls short of its bill by at most this amount, and
    /// covers at least half of the bill, the bill is settled. The difference is booked as a bank charge.
    #[serde(default)]
    pub short_by: Money,
    /// How unapplied cash is handled. Unapplied cash is any payment or credit that does not settle a bill.
    #[serde(default)]
    pub credit: FreeMoney,
    /// Raises an alert when an established account uses a service or a region for the first time. The value is the
    /// minimum age of the account, such as `30d`. This setting is read only from the catalogue's first collection
    /// policy. Default: no alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_use: Option<Days>,
    /// Raises an alert when a new customer's charges exceed its payments by more than a set amount. This setting is
    /// read only from the catalogue's first collection policy. Default: no alert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newcomer: Option<NewcomerRule>,
}

/// One dunning level of a collection policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CollectionStep {
    /// The name of the dunning level, such as `reminded`. Events show this name. The name must be unique within the
    /// collection policy and cannot be `clear`.
    pub id: String,
    /// The payer reaches this dunning level when its oldest unpaid item is this many days overdue, such as `16d`. The
    /// value must be greater than the previous level's `after`.
    pub after: Days,
    /// The minimum time between the previous dunning level and this one. The time is counted from when the previous
    /// level's event was published. The value must be at least `1d`.
    #[serde(default = "one_day")]
    pub least: Days,
    /// If true, the payer does not reach this level automatically. An operator must set the level with
    /// `payers set --step`.
    #[serde(default)]
    pub by_hand: bool,
    /// If true, authorizations are denied for the payer's accounts at this level and all later ones. Reported usage is
    /// still counted. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deny: bool,
}

/// How unapplied cash is handled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FreeMoney {
    /// The cash is kept and applied to the next bill.
    #[default]
    NextBill,
    /// The cash is refunded automatically, the same way that it was paid.
    PayBack,
    /// For marketplace sellers: the unapplied amount of credit documents, such as statements, is paid out to the
    /// payer's first payment method. Other cash is kept for the next bill.
    PayOut,
}

/// The spending alert for new customers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewcomerRule {
    /// How long a customer counts as new after it starts, such as `30d`.
    pub within: Days,
    /// The alert threshold. The alert is raised when a new customer's estimated charges for the current billing cycle
    /// exceed all its payments so far by more than this amount.
    pub may_owe: Money,
}

fn yes() -> bool {
    true
}

fn notice() -> Days {
    Days(14)
}

fn one_day() -> Days {
    Days(1)
}

impl PaymentTerms {
    /// Those of a payer with books whose catalogue no longer has its terms: nothing happens by itself.
    pub const NONE: &PaymentTerms = &PaymentTerms {
        name: String::new(),
        collect: false,
        retry: Vec::new(),
        notice: Days(14),
        bundle: true,
        exact: true,
        steps: Vec::new(),
        ignore_below: Money::ZERO,
        short_by: Money::ZERO,
        credit: FreeMoney::NextBill,
        first_use: None,
        newcomer: None,
    };

    /// Tells what is wrong with the terms of a catalogue.
    pub fn check_all(all: &[PaymentTerms], path: &DocumentPath, problems: &mut Problems) {
        if all.len() > TERMS_MAX {
            return problems.error(
                path,
                format!("the catalogue has {} collection policies, but the limit is {TERMS_MAX}", all.len()),
                "merge some policies",
            );
        }
        let mut names = BTreeSet::new();
        for (index, own) in all.iter().enumerate() {
            let path = path.index(index);
            if !is_word(&own.name) || !names.insert(&own.name) {
                problems.error(
                    &path.key("name"),
                    format!("collection policy name '{:.40}' is invalid or already in use", own.name),
                    WORD_HELP,
                );
            }
            if own.retry.len() > RETRIES_MAX || !own.retry.is_sorted_by(|one, next| one < next) {
                let help = format!(
                    "list up to {RETRIES_MAX} retries in ascending order, each as a number of days after the due date, \
                     such as [3d, 15d]"
                );
                problems.error(&path.key("retry"), "the retry schedule is too long or not in ascending order", help);
            }
            let may_owe = own.newcomer.map_or(Money::ZERO, |rule| rule.may_owe);
            for (key, amount) in [("ignore_below", own.ignore_below), ("short_by", own.short_by), ("newcomer", may_owe)]
            {
                if amount < Money::ZERO {
                    problems.error(&path.key(key), format!("{amount} is below zero"), "use a value of zero or more");
                }
            }
            own.check_steps(&path.key("steps"), problems);
        }
    }

    fn check_steps(&self, path: &DocumentPath, problems: &mut Problems) {
        if self.steps.len() > STEPS_MAX {
            return problems.error(
                path,
                format!("the policy has {} dunning levels, but the limit is {STEPS_MAX}", self.steps.len()),
                "remove some levels",
            );
        }
        let (mut ids, mut before) = (BTreeSet::from([CLEAR]), Days(0));
        for (index, step) in self.steps.iter().enumerate() {
            let path = path.index(index);
            if !is_word(&step.id) || !ids.insert(&step.id) {
                problems.error(
                    &path.key("id"),
                    format!("dunning level id '{:.40}' is invalid, reserved or already in use", step.id),
                    WORD_HELP,
                );
            }
            if step.after <= before {
                let help = format!(
                    "set `after` to more than {before}, because each dunning level must start later than the due date \
                     and the previous level"
                );
                problems.error(&path.key("after"), format!("{} is too early for this dunning level", step.after), help);
            }
            if step.least.0 == 0 {
                problems.error(
                    &path.key("least"),
                    "`least` (the minimum time between dunning levels) is 0d, so a payer could reach two levels at \
                     once",
                    "use 1d or more",
                );
            }
            before = step.after;
        }
    }
}

const WORD_HELP: &str = "use a unique name of 1 to 64 letters, digits, hyphens and underscores";

/// Whether a name can stand in a path, a file and an event as it is.
pub fn is_word(name: &str) -> bool {
    (1..=64).contains(&name.len()) && name.bytes().all(|own| own.is_ascii_alphanumeric() || b"-_".contains(&own))
}

impl fmt::Display for Days {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}d", self.0)
    }
}

impl Serialize for Days {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Days {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let days = text.strip_suffix('d').and_then(|digits| digits.parse().ok()).filter(|days| *days <= DAYS_MAX);
        let why = || format!("'{text:.40}' is not a number of days from 0 to {DAYS_MAX}; write it like 14d");
        days.map(Days).ok_or_else(|| serde::de::Error::custom(why()))
    }
}

crate::base::schema::written_as!(Days, "days", {"type": "string", "pattern": "^[0-9]{1,4}d$"});
