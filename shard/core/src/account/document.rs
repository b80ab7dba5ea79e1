//! The hierarchy document as a person writes it, and its checks. How it becomes a tree, and what a second document may
//! change in one, lives in [`super::tree`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::calendar::{Calendar, ZoneOffsetDocument};
use crate::base::id::{AccountId, BadId, CatalogueName, Currency, GroupName, WaveName};
use crate::base::money::Money;
use crate::base::problem::{DocumentPath, Problem, Problems};
use crate::base::spelling::SpellChecker;
use crate::base::time::{CycleId, DAY, HOUR, Period, Timestamp};

/// Accounts of one hierarchy: one lives in one slot of one shard, and its close is one unit of work.
pub const ACCOUNTS_PER_ROOT_MAX: usize = 4_000_000;
/// Payers of one hierarchy: each is a bill a cycle, and every account keeps its payer in 16 bits.
pub const PAYERS_PER_ROOT_MAX: usize = 10_000;
/// Groups of one hierarchy: every account keeps its group in 16 bits.
pub const GROUPS_PER_ROOT_MAX: usize = 10_000;
/// Periods of one account in one hierarchy: leaving and joining again is rare, and each is looked at for every record.
pub const PERIODS_PER_ACCOUNT_MAX: usize = 64;
/// Longest grace in hours, 90 days: the cycle after the next could not count meanwhile.
pub const GRACE_HOURS_MAX: u32 = 90 * 24;

/// Days of interim bills: on the first nothing was used yet, and every month has a 28th.
pub const INTERIM_DAYS: RangeInclusive<u8> = 2..=28;

/// The document type. Always `Hierarchy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum HierarchyKind {
    #[default]
    Hierarchy,
}

/// A hierarchy defines a customer: its accounts, the payers that are billed for them, and its billing cycles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HierarchyDocument {
    /// The document type.
    pub kind: HierarchyKind,
    /// The name of the customer, which is also the id of its root account. The name cannot be changed later.
    #[serde(rename = "customer")]
    pub root: AccountId,
    /// The name of the catalogue that prices the customer's usage. The customer cannot switch to another catalogue
    /// later.
    pub catalogue: CatalogueName,
    /// The currency that you expect the catalogue to have, as an ISO 4217 code. This field is an optional check. The
    /// document is rejected if the catalogue has a different currency. The field cannot be changed later. To bill in
    /// another currency, use a `currency` clause in the contract.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub currency: Option<Currency>,
    /// The ids of the accounts that receive bills. Default: only the root account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub payers: Vec<AccountId>,
    /// The names of the billing groups that accounts can be assigned to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupName>,
    /// The accounts that belong to the customer. The root account and the payers belong to the customer even if they
    /// are not listed. If an account leaves and later rejoins, add one entry for each period, with `from` and `until`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<AccountDocument>,
    /// If true, the document adds or updates only the listed accounts, and all other accounts stay unchanged. The
    /// hierarchy must already exist and have the same payers. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// The customer's migration wave, which the catalogue must list in `waves`. The customer gets shadow bills until
    /// its wave is live. A later document that omits this field keeps the wave, and `""` removes it. Default: no wave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wave: Option<String>,
    /// The schedule of the customer's billing cycles.
    pub cycles: CyclesDocument,
}

/// An account in the hierarchy, or one period of the account's membership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AccountDocument {
    /// The id of the account, as it appears in usage records.
    pub id: AccountId,
    /// The payer that is billed for this account. Default: the root account if it is a payer, and otherwise the first
    /// entry in `payers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    /// The billing group of this account, which must be listed in `groups`. Default: no group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupName>,
    /// The time at which the account joins the hierarchy, as an RFC 3339 timestamp or a date. A date means midnight
    /// UTC. By default, the account belongs to the hierarchy from the beginning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Timestamp>,
    /// The time at which the account leaves the hierarchy, in the same format as `from`. The end time is exclusive. By
    /// default, the account never leaves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    /// When you change the account's `payer` or `group`, the billing cycle in which the change takes effect. Give a
    /// month such as `2024-09`. Default: the current cycle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<CycleId>,
    /// If true, the account stays when a later document omits it. Reckoner sets it for an account that a call, a move
    /// or a partial document adds. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub added_by_call: bool,
}

impl AccountDocument {
    /// An account with the default payer, which always belongs to the hierarchy.
    pub fn new(id: AccountId) -> AccountDocument {
        AccountDocument { id, payer: None, group: None, from: None, until: None, since: None, added_by_call: false }
    }

    /// The stated period of membership; unbounded where nothing is stated.
    pub fn period(&self) -> Period {
        Period { from: self.from.unwrap_or(Timestamp(i64::MIN)), until: self.until.unwrap_or(Timestamp(i64::MAX)) }
    }
}

/// The settings that determine when a customer's billing cycles start and how they are closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CyclesDocument {
    /// The customer's first billing cycle, as a month such as `2024-09`. Earlier usage is rejected. The first cycle
    /// cannot be changed later.
    pub first: CycleId,
    /// Whether billing cycles are closed manually or automatically.
    #[serde(default)]
    pub close: Close,
    /// The grace period after a billing cycle ends. Usage for the cycle that arrives in this period is not treated as
    /// late. Give whole days or hours, such as `5d` or `36h`, up to 90 days.
    #[serde(default)]
    pub grace: Grace,
    /// The triggers for automatic interim bills. Default: no automatic interim bills.
    #[serde(default, skip_serializing_if = "Interim::is_none")]
    pub interim: Interim,
    /// The day of the month on which cycles start, from 1 to 31. A shorter month uses its last day. Each cycle is named
    /// after the month in which it starts. The day cannot be changed later. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub day: Option<u8>,
    /// The customer's time zone. Days and billing cycles start at midnight in this zone. Use an IANA name such as
    /// `Asia/Tokyo`, or a fixed UTC offset such as `+05:30`. The zone cannot be changed later. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The UTC offsets of a named `zone`, oldest first. The command line fills in 30 years of offsets when it reads the
    /// file, so nodes do not need a time zone database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offsets: Vec<ZoneOffsetDocument>,
    /// The customer's first day without service, such as `2026-12-11`. For an existing customer, only `customers end`
    /// changes this date, and a document that omits it keeps it. Default: no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_on: Option<Timestamp>,
    /// The first cycle with real bills, as a month such as `2024-09`. Earlier cycles get shadow bills. A later document
    /// that omits this field keeps it. Default: the first cycle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live_from: Option<CycleId>,
}

/// Checks that an end date is a whole day that leaves the customer at least one day of its first cycle.
pub fn check_end_date(calendar: &Calendar, first: CycleId, ends_on: Timestamp) -> Result<(), String> {
    ends_on.check_range("end date").map_err(|error| error.to_string())?;
    if ends_on.0 % DAY != 0 {
        return Err(format!("the end date {ends_on} has a time of day"));
    }
    if ends_on <= calendar.start(first) {
        return Err(format!("the end date {} is not after the start of the first cycle, {first}", ends_on.date()));
    }
    Ok(())
}

impl CyclesDocument {
    /// The customer's calendar, or what is wrong with it.
    pub fn calendar(&self) -> Result<Calendar, String> {
        let calendar = Calendar::new(self.day, self.zone.as_deref(), &self.offsets)?;
        if !calendar.is_default() && self.first == CycleId::FIRST {
            return Err(format!(
                "`cycles.first` must be later than {} when `cycles.day` or `cycles.zone` is set; set `cycles.first` \
                 to the month of the customer's first billing cycle",
                CycleId::FIRST
            ));
        }
        Ok(calendar)
    }
}

/// The triggers for automatic interim bills, which charge the usage so far before a billing cycle ends. Automatic
/// interim bills are issued only for the customer's oldest open cycle, and they stop when that cycle ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Interim {
    /// The days of the billing cycle on which interim bills are issued, such as `[10, 20]`. List days from 2 to 28 in
    /// ascending order. An interim bill is issued at the start of each listed day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<u8>,
    /// A billing threshold, as a decimal amount in the catalogue's currency. A payer gets an interim bill as soon as
    /// its unbilled charges reach this amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub spend: Option<Money>,
}

impl Interim {
    pub fn is_none(&self) -> bool {
        self.days.is_empty() && self.spend.is_none()
    }
}

/// How a billing cycle is closed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Close {
    /// A cycle is closed only when you run `cycles close`.
    Manual,
    /// A cycle is closed automatically when its grace period ends.
    #[default]
    Automatic,
}

/// How long usage still counts after a cycle's end, in whole hours: `5d`, `36h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grace {
    pub hours: u32,
}

impl Grace {
    /// In nanoseconds.
    pub fn nanoseconds(self) -> i64 {
        i64::from(self.hours) * HOUR
    }
}

/// Five days: the field's usual time to settle late meters.
impl Default for Grace {
    fn default() -> Grace {
        Grace { hours: (5 * DAY / HOUR) as u32 }
    }
}

impl fmt::Display for Grace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.hours % 24 {
            0 => write!(f, "{}d", self.hours / 24),
            _ => write!(f, "{}h", self.hours),
        }
    }
}

impl FromStr for Grace {
    type Err = BadId;
    fn from_str(value: &str) -> Result<Grace, BadId> {
        let bad = || BadId::BadForm {
            kind: "grace period of at most 90 days",
            value: value.to_owned(),
            example: "5d or 36h",
        };
        let (digits, hours) = match (value.strip_suffix('d'), value.strip_suffix('h')) {
            (Some(digits), _) => (digits, 24),
            (None, Some(digits)) => (digits, 1),
            (None, None) => return Err(bad()),
        };
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(bad());
        }
        let count: u32 = digits.parse().map_err(|_| bad())?;
        let hours = count.checked_mul(hours).filter(|hours| *hours <= GRACE_HOURS_MAX).ok_or_else(bad)?;
        Ok(Grace { hours })
    }
}

crate::base::schema::written_as!(Grace, "grace", {"type": "string", "pattern": "^[0-9]+[dh]$"});

impl Serialize for Grace {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Grace {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Grace, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl HierarchyDocument {
    /// Whether it describes a whole customer whose only account is its root. All of that is stored in one slot.
    pub fn has_only_root(&self) -> bool {
        !self.partial && self.accounts.is_empty() && self.payers.iter().all(|payer| *payer == self.root)
    }

    /// The payers, the default filled in.
    pub fn payers(&self) -> Vec<AccountId> {
        if self.payers.is_empty() { vec![self.root.clone()] } else { self.payers.clone() }
    }

    /// The payer of accounts that name none: the root if it pays, else the first payer.
    pub fn default_payer(&self) -> AccountId {
        let payers = self.payers();
        if payers.contains(&self.root) { self.root.clone() } else { payers[0].clone() }
    }

    /// The customer's wave once this document is applied to a customer in the `current` one.
    pub fn wave_after(&self, current: Option<&WaveName>) -> Option<WaveName> {
        self.wave.as_deref().map_or_else(|| current.cloned(), |name| WaveName::new(name).ok())
    }

    /// Canonical bytes, for entries and hashes.
    pub fn canonical(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a document of strings is always JSON")
    }

    /// Reads such bytes. Other crates call this, so that the reader is compiled once.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }

    /// Everything that is wrong with the document by itself; what depends on usage already counted is found when it is
    /// applied.
    pub fn check(&self) -> Vec<Problem> {
        let mut problems = Problems::default();
        let top = DocumentPath::top();
        self.check_lists(&top, &mut problems);
        self.check_accounts(&top.key("accounts"), &mut problems);
        self.check_interim(&top.key("cycles").key("interim"), &mut problems);
        if let Some(day) = self.cycles.ends_on
            && let Err(why) = check_end_date(&self.cycles.calendar().unwrap_or_default(), self.cycles.first, day)
        {
            problems.error(&top.key("cycles").key("ends_on"), why, "give a date such as 2026-12-11, or remove the key");
        }
        if let Some(Err(why)) = self.wave.as_deref().filter(|name| !name.is_empty()).map(WaveName::new) {
            problems.error(&top.key("wave"), why.to_string(), "use one of the catalogue's `waves`");
        }
        if let Err(why) = self.cycles.calendar() {
            problems.error(
                &top.key("cycles"),
                why,
                "set `day` to a number from 1 to 31, and `zone` to a time zone such as Europe/Berlin or +05:30",
            );
        }
        problems.into_vec()
    }

    /// A hierarchy is priced in its catalogue's currency; a stated other one has no rate.
    pub fn check_currency(&self, catalogue: Currency) -> Option<Problem> {
        let wanted = self.currency.filter(|wanted| *wanted != catalogue)?;
        let mut problems = Problems::default();
        problems.error(
            &DocumentPath::top().key("currency"),
            format!(
                "catalogue '{}' is priced in {catalogue}, but the hierarchy's `currency` is {wanted}",
                self.catalogue
            ),
            format!(
                "remove `currency`; to bill in {wanted}, put the exchange rates in a contract clause with `mechanism: \
                 currency`"
            ),
        );
        problems.into_vec().pop()
    }

    fn check_interim(&self, path: &DocumentPath, problems: &mut Problems) {
        let Interim { days, spend } = &self.cycles.interim;
        for (index, day) in days.iter().enumerate() {
            if !INTERIM_DAYS.contains(day) {
                let (first, last) = (INTERIM_DAYS.start(), INTERIM_DAYS.end());
                let message = format!("interim bills can be scheduled on days {first} to {last}, not on day {day}");
                problems.error(
                    &path.key("days").index(index),
                    message,
                    "choose a day from 2 to 28, because a cycle has no usage to bill on day 1 and some months have \
                     only 28 days",
                );
            }
        }
        if !days.is_sorted_by(|one, next| one < next) {
            problems.error(
                &path.key("days"),
                "the days are not in ascending order, or a day is listed twice",
                "sort the days and remove duplicates",
            );
        }
        if let Some(spend) = spend.filter(|spend| *spend <= Money::ZERO) {
            let message = format!(
                "a spend threshold of {spend} would trigger interim bills endlessly, because unbilled \
                 charges of zero already reach it"
            );
            problems.error(&path.key("spend"), message, "use an amount greater than zero");
        }
    }

    fn check_lists(&self, top: &DocumentPath, problems: &mut Problems) {
        check_count(problems, &top.key("payers"), "payers", self.payers.len(), PAYERS_PER_ROOT_MAX);
        check_count(problems, &top.key("groups"), "groups", self.groups.len(), GROUPS_PER_ROOT_MAX);
        check_count(problems, &top.key("accounts"), "accounts", self.accounts.len(), ACCOUNTS_PER_ROOT_MAX);
        let mut payers = BTreeSet::new();
        for (index, payer) in self.payers.iter().enumerate() {
            if !payers.insert(payer) {
                problems.error(
                    &top.key("payers").index(index),
                    format!("payer '{payer}' is listed twice"),
                    "remove the duplicate",
                );
            }
        }
        let mut groups = BTreeSet::new();
        for (index, group) in self.groups.iter().enumerate() {
            if !groups.insert(group) {
                problems.error(
                    &top.key("groups").index(index),
                    format!("group '{group}' is listed twice"),
                    "remove the duplicate",
                );
            }
        }
    }

    fn check_accounts(&self, rows: &DocumentPath, problems: &mut Problems) {
        let payers: BTreeSet<AccountId> = self.payers().into_iter().collect();
        let groups: BTreeSet<&GroupName> = self.groups.iter().collect();
        let spelling = SpellChecker::default();
        let mut seen: BTreeMap<&AccountId, Vec<&AccountDocument>> = BTreeMap::new();
        for (index, account) in self.accounts.iter().enumerate() {
            let path = rows.index(index);

            // A row may name only declared payers and groups.
            if let Some(payer) = account.payer.as_ref().filter(|payer| !payers.contains(payer)) {
                let message =
                    format!("payer '{payer}' of account '{}' is not listed in the hierarchy's `payers`", account.id);
                let known = payers.iter().map(AccountId::as_str);
                problems.error(&path.key("payer"), message, spelling.help(payer.as_str(), known, "add it to `payers`"));
            }
            if payers.contains(&account.id) && account.payer.as_ref().is_some_and(|payer| *payer != account.id) {
                let message =
                    format!("account '{}' is itself a payer, so it cannot be billed to another payer", account.id);
                problems.error(
                    &path.key("payer"),
                    message,
                    "remove the account's `payer` field, or remove the account from `payers`",
                );
            }
            if let Some(group) = account.group.as_ref().filter(|group| !groups.contains(group)) {
                let message = format!("group '{group}' of account '{}' is not declared", account.id);
                let known = groups.iter().map(|group| group.as_str());
                problems.error(&path.key("group"), message, spelling.help(group.as_str(), known, "add it to `groups`"));
            }

            // Its dates must be in order, and a change cannot precede the first cycle.
            let period = account.period();
            if period.from >= period.until {
                let message = format!("account '{}' has an empty membership period", account.id);
                problems.error(&path.key("until"), message, "set `until` to a later time than `from`");
            }
            if account.since.is_some_and(|since| since < self.cycles.first) {
                let message = format!("`since` is before the hierarchy's first cycle, {}", self.cycles.first);
                problems.error(&path.key("since"), message, "use the first cycle or a later one");
            }

            // The rows of one account must agree with each other.
            let earlier = seen.entry(&account.id).or_default();
            if earlier.len() > PERIODS_PER_ACCOUNT_MAX {
                // Told already, and each further row would be compared with all of them.
                continue;
            }
            if earlier.iter().any(|row| row.period().overlaps(&period)) {
                let message = format!("account '{}' has two entries with overlapping membership periods", account.id);
                problems.error(
                    &path,
                    message,
                    "remove one of the account's entries, or set `from` and `until` so that the periods do not overlap",
                );
            }
            if earlier.first().is_some_and(|row| (&row.payer, &row.group) != (&account.payer, &account.group)) {
                let message = format!("account '{}' has entries with different payers or groups", account.id);
                problems.error(
                    &path,
                    message,
                    "use the same `payer` and `group` in all of the account's entries; to schedule a change, set \
                     `since` to the first cycle that it applies to",
                );
            }
            earlier.push(account);
            if earlier.len() == PERIODS_PER_ACCOUNT_MAX + 1 {
                let message =
                    format!("account '{}' has more than {PERIODS_PER_ACCOUNT_MAX} membership periods", account.id);
                problems.error(&path, message, "merge some periods");
            }
        }
    }
}

fn check_count(problems: &mut Problems, path: &DocumentPath, what: &str, count: usize, max: usize) {
    if count > max {
        problems.error(
            path,
            format!("the hierarchy has {count} {what}, but the limit is {max}"),
            "split the hierarchy",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(rest: &str) -> Result<HierarchyDocument, String> {
        let text = format!(
            r#"{{"kind":"Hierarchy","customer":"acme","catalogue":"aws","cycles":{{"first":"2024-09"}}{rest}}}"#
        );
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    #[test]
    fn documents_are_checked_with_the_place_of_each_problem() {
        fn check(rest: &str, expected: &[&str]) {
            let found: Vec<String> = read(rest).unwrap().check().iter().map(Problem::to_string).collect();
            let starts: Vec<&str> = found.iter().map(|problem| problem.split(": ").next().unwrap()).collect();
            assert_eq!(starts, expected, "{found:?}");
        }
        check("", &[]);
        check(r#","accounts":[{"id":"a"},{"id":"b","from":"2024-09-10"}]"#, &[]);
        check(r#","payers":["acme","acme"]"#, &["payers[1]"]);
        check(r#","accounts":[{"id":"a","payer":"b"}]"#, &["accounts[0].payer"]);
        check(r#","payers":["b"],"accounts":[{"id":"b","payer":"acme"}]"#, &["accounts[0].payer", "accounts[0].payer"]);
        check(r#","accounts":[{"id":"a","group":"x"}]"#, &["accounts[0].group"]);
        check(r#","accounts":[{"id":"a","from":"2024-09-10","until":"2024-09-10"}]"#, &["accounts[0].until"]);
        check(r#","accounts":[{"id":"a"},{"id":"a","from":"2024-09-10"}]"#, &["accounts[1]"]);
        check(r#","accounts":[{"id":"a","until":"2024-09-10"},{"id":"a","from":"2024-09-10"}]"#, &[]);
        check(r#","accounts":[{"id":"a","since":"2024-08"}]"#, &["accounts[0].since"]);
    }

    #[test]
    fn interim_bills_have_days_that_every_month_has() {
        fn check(interim: &str, expected: &[&str]) {
            let text = format!(
                r#"{{"kind":"Hierarchy","customer":"a","catalogue":"c","cycles":{{"first":"2024-09","interim":{interim}}}}}"#
            );
            let document: HierarchyDocument = serde_json::from_str(&text).unwrap();
            assert_eq!(document.canonical(), serde_json::to_vec(&document).unwrap());
            let found = document.check();
            let indexes: Vec<String> =
                found.iter().map(|problem| problem.to_string().split(": ").next().unwrap().to_owned()).collect();
            assert_eq!(indexes, expected, "{interim}");
        }
        check(r#"{"days":[10,20],"spend":"1000"}"#, &[]);
        check(r#"{"days":[2,28]}"#, &[]);
        check(r#"{"days":[1]}"#, &["cycles.interim.days[0]"]);
        check(r#"{"days":[10,29]}"#, &["cycles.interim.days[1]"]);
        check(r#"{"days":[20,10]}"#, &["cycles.interim.days"]);
        check(r#"{"days":[10,10]}"#, &["cycles.interim.days"]);
        check(r#"{"spend":"0"}"#, &["cycles.interim.spend"]);
    }

    #[test]
    fn unknown_fields_and_bad_values_are_refused() {
        assert!(read(r#","acounts":[]"#).unwrap_err().contains("unknown field"));
        assert!(read(r#","accounts":[{"id":"a","grp":"x"}]"#).is_err());
        assert!(read(r#","currency":"usd""#).is_err());
        let document = read(r#","accounts":[{"id":"a","from":"2024-09-10"}]"#).unwrap();
        assert_eq!(serde_json::from_slice::<HierarchyDocument>(&document.canonical()).unwrap(), document);
    }

    #[test]
    fn grace_is_days_or_hours() {
        fn check(value: &str, hours: Option<u32>, printed: &str) {
            let read = value.parse::<Grace>().ok();
            assert_eq!(read.map(|grace| grace.hours), hours, "{value}");
            assert_eq!(read.map_or(String::new(), |grace| grace.to_string()), printed);
        }
        check("5d", Some(120), "5d");
        check("36h", Some(36), "36h");
        check("48h", Some(48), "2d");
        check("0h", Some(0), "0d");
        for bad in ["5", "d", "-1d", "91d", "1w", "+5d", "99999999999d"] {
            check(bad, None, "");
        }
    }
}
