//! Terms of payment as a catalogue states them: when to collect again, which steps follow an overdue bill, what to
//! watch. When a bill is due stands with its parties, since the bill prints it. The rules are in `books`.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::money::Money;
use super::problem::{DocumentPath, Problems};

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

/// How the bills of a payer are collected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PaymentTerms {
    /// What `payers set --terms` calls them.
    pub name: String,
    /// Whether bills are collected from instruments on their due day; default true.
    #[serde(default = "yes")]
    pub collect: bool,
    /// After a refusal that may heal, the days after the due day on which it is tried again: `[3d, 15d]`.
    #[serde(default)]
    pub retry: Vec<Days>,
    /// A direct debit comes no sooner than this after its bill, which announces it; default `14d`.
    #[serde(default = "notice")]
    pub notice: Days,
    /// Whether one payment collects all that is due, or each bill has its own; default true.
    #[serde(default = "yes")]
    pub bundle: bool,
    /// Whether money that names no bill settles the one bill of that very amount before older ones; default true.
    #[serde(default = "yes")]
    pub exact: bool,
    /// What follows an overdue bill, one step at a time.
    #[serde(default)]
    pub steps: Vec<CollectionStep>,
    /// No step follows while less is overdue in a currency; default 0.
    #[serde(default)]
    pub ignore_below: Money,
    /// A transfer that lacks no more settles its bill, and the rest is a bank charge; default 0.
    #[serde(default)]
    pub short_by: Money,
    /// What becomes of money that settles nothing; default `next_bill`.
    #[serde(default)]
    pub credit: FreeMoney,
    /// An account of this age that uses a service or a region for the first time raises a signal; default: none does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_use: Option<Days>,
    /// A young customer that spends too fast raises a signal; default: none does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newcomer: Option<NewcomerRule>,
}

/// One step of collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CollectionStep {
    /// What events call it: `reminded`.
    pub id: String,
    /// Days after the due day of the oldest overdue item.
    pub after: Days,
    /// Days after the step before was told, at least; default `1d`.
    #[serde(default = "one_day")]
    pub least: Days,
    /// Whether a person takes it; default false.
    #[serde(default)]
    pub by_hand: bool,
}

/// What becomes of money that settles nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FreeMoney {
    /// It waits for the next bill.
    #[default]
    NextBill,
    /// It goes back the way it came.
    PayBack,
}

/// What a young customer may spend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewcomerRule {
    /// A customer is young for so long after it began.
    pub within: Days,
    /// What a cycle may cost it, beyond what it has paid so far.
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
            return problems.error(path, format!("{} terms, at most {TERMS_MAX}", all.len()), "merge some");
        }
        let mut names = BTreeSet::new();
        for (index, own) in all.iter().enumerate() {
            let path = path.index(index);
            if !is_word(&own.name) || !names.insert(&own.name) {
                problems.error(&path.key("name"), format!("terms cannot be called '{:.40}'", own.name), WORD_HELP);
            }
            if own.retry.len() > RETRIES_MAX || !own.retry.is_sorted_by(|one, next| one < next) {
                let help = format!("list up to {RETRIES_MAX} days after the due day, each later than the one before");
                problems.error(&path.key("retry"), "these are no days for retries", help);
            }
            let may_owe = own.newcomer.map_or(Money::ZERO, |rule| rule.may_owe);
            for (key, amount) in [("ignore_below", own.ignore_below), ("short_by", own.short_by), ("newcomer", may_owe)]
            {
                if amount < Money::ZERO {
                    problems.error(&path.key(key), format!("{amount} is below zero"), "state 0 or more");
                }
            }
            own.check_steps(&path.key("steps"), problems);
        }
    }

    fn check_steps(&self, path: &DocumentPath, problems: &mut Problems) {
        if self.steps.len() > STEPS_MAX {
            return problems.error(path, format!("{} steps, at most {STEPS_MAX}", self.steps.len()), "leave some out");
        }
        let (mut ids, mut before) = (BTreeSet::from([CLEAR]), Days(0));
        for (index, step) in self.steps.iter().enumerate() {
            let path = path.index(index);
            if !is_word(&step.id) || !ids.insert(&step.id) {
                problems.error(&path.key("id"), format!("a step cannot be called '{:.40}'", step.id), WORD_HELP);
            }
            if step.after <= before {
                let help = format!("state more than {before}");
                problems.error(&path.key("after"), format!("{} is too early for this step", step.after), help);
            }
            if step.least.0 == 0 {
                problems.error(&path.key("least"), "two steps would be told at once", "state 1d or more");
            }
            before = step.after;
        }
    }
}

const WORD_HELP: &str = "use 1 to 64 letters, digits, hyphens and underscores that nothing else here has";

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
        let why = || format!("'{text:.40}' is no number of days up to {DAYS_MAX}; write it like 14d");
        days.map(Days).ok_or_else(|| serde::de::Error::custom(why()))
    }
}

crate::base::schema::written_as!(Days, "days", {"type": "string", "pattern": "^[0-9]{1,4}d$"});
