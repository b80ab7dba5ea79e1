//! A hierarchy as the machine keeps it: root, payers, groups, accounts with their times, and what a second document may
//! change in it. The document's own form and checks live in [`super::document`].

use std::collections::{BTreeMap, BTreeSet};

use super::document::{AccountDocument, Close, CyclesDocument, Grace, HierarchyDocument, HierarchyKind, Interim};
use crate::base::calendar::Calendar;
use crate::base::id::{AccountId, CatalogueName, Currency, GroupName, WaveName};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Period, Timestamp};

/// Accounts billed together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hierarchy {
    pub root: AccountId,
    pub catalogue: CatalogueName,
    /// The catalogue's where it is `None`.
    pub currency: Option<Currency>,
    pub first: CycleId,
    pub close: Close,
    pub grace: Grace,
    pub interim: Interim,
    pub calendar: Calendar,
    /// The first day without service, in local time.
    pub ends_on: Option<Timestamp>,
    pub wave: Option<WaveName>,
    /// Earlier cycles get shadow bills.
    pub live_from: Option<CycleId>,
    /// In the order in which they were added: terms point into it, so nothing is ever removed.
    pub(super) payers: Vec<AccountId>,
    /// As `payers`.
    pub(super) groups: Vec<GroupName>,
    /// Sorted by id; root and payers included.
    pub(super) accounts: Vec<Account>,
}

/// One account of a hierarchy. Small, since there may be millions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    pub id: AccountId,
    /// When it belongs to the hierarchy, in order; `None` = always.
    pub(super) periods: Option<Box<[Period]>>,
    /// Payer and group from a cycle's start on, in order; the first also holds before its cycle.
    pub(super) terms: Terms,
    /// A file that omits the account keeps it.
    pub(super) is_added_by_call: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Term {
    pub since: CycleId,
    pub payer: u16,
    /// `u16::MAX` = none.
    pub group: u16,
}

pub(super) const NO_GROUP: u16 = u16::MAX;

/// Payers, and groups, that a hierarchy may ever have had: accounts keep the place of theirs in 16 bits, and one means
/// none.
const NAMES_EVER_MAX: usize = NO_GROUP as usize;

/// Almost every account has one term for ever.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Terms {
    One(Term),
    Many(Box<[Term]>),
}

impl Terms {
    pub fn as_slice(&self) -> &[Term] {
        match self {
            Terms::One(term) => std::slice::from_ref(term),
            Terms::Many(terms) => terms,
        }
    }

    fn at(&self, cycle: CycleId) -> Term {
        let terms = self.as_slice();
        let after = terms.partition_point(|term| term.since <= cycle);
        terms[after.saturating_sub(1)]
    }
}

impl Account {
    /// Whether it belongs to the hierarchy at that instant.
    pub fn is_member_at(&self, at: Timestamp) -> bool {
        self.periods.as_ref().is_none_or(|periods| periods.iter().any(|period| period.contains(at)))
    }

    /// Since when it has belonged to the hierarchy by a cycle's end, or had until it left; levels begin anew then.
    pub fn latest_since(&self, end: Timestamp) -> Timestamp {
        let begun = |period: &&Period| period.from < end;
        self.periods().and_then(|periods| periods.iter().rfind(begun)).map_or(Timestamp(i64::MIN), |own| own.from)
    }

    /// When it belongs to the hierarchy; `None` = always.
    pub fn periods(&self) -> Option<&[Period]> {
        self.periods.as_deref()
    }
}

/// What an amendment of a hierarchy may look at: how far each account's usage reaches, and which cycle is running.
pub struct CountedUsage<'a> {
    /// The oldest cycle that is not cut: everything before is fixed.
    pub open: CycleId,
    /// The first cycle that still runs by the log's stamps, at or after `open`.
    pub running: CycleId,
    /// The last open cycle that has an invoice. The payers of its accounts are fixed.
    pub invoiced: Option<CycleId>,
    /// First instant from which on nothing of the account has been counted; `None` = nothing ever.
    pub free_from: &'a dyn Fn(&AccountId) -> Option<Timestamp>,
}

impl Hierarchy {
    /// The tree of a first document, which must have passed its own check.
    pub fn create(document: &HierarchyDocument) -> Hierarchy {
        let mut hierarchy = Hierarchy {
            root: document.root.clone(),
            catalogue: document.catalogue.clone(),
            currency: document.currency,
            first: document.cycles.first,
            close: document.cycles.close,
            grace: document.cycles.grace,
            interim: document.cycles.interim.clone(),
            calendar: document.cycles.calendar().unwrap_or_default(),
            ends_on: document.cycles.ends_on,
            wave: document.wave_after(None),
            live_from: document.cycles.live_from,
            payers: document.payers(),
            groups: document.groups.clone(),
            accounts: Vec::new(),
        };
        let first = document.cycles.first;
        let (rows, indexes) = (Hierarchy::rows_of(document, true), hierarchy.indexes());
        let accounts = rows.into_iter().map(|row| indexes.account_of(row, first)).collect();
        drop(indexes);
        hierarchy.accounts = accounts;
        hierarchy
    }

    /// The tree after a second document of the same root. Accounts, periods, payers and groups may be added at any
    /// time; payer and group change at a cycle's start; a period changes only where no usage would lose its owner. A
    /// partial document amends an [`Hierarchy::excerpt`].
    pub fn amend(&self, document: &HierarchyDocument, counted: &CountedUsage<'_>) -> Result<Hierarchy, Refusal> {
        self.check_fixed(document, counted.running)?;
        self.check_same_end(&document.cycles)?;
        let mut next = self.clone();
        next.calendar = document.cycles.calendar().unwrap_or_default();
        (next.close, next.grace) = (document.cycles.close, document.cycles.grace);
        next.interim = document.cycles.interim.clone();
        next.wave = document.wave_after(self.wave.as_ref());
        next.live_from = document.cycles.live_from.or(self.live_from);
        let indexes = self.indexes();
        next.payers.extend(document.payers().into_iter().filter(|payer| !indexes.payers.contains_key(payer)));
        next.groups.extend(document.groups.iter().filter(|group| !indexes.groups.contains_key(group)).cloned());
        for (what, count) in [("payers", next.payers.len()), ("groups", next.groups.len())] {
            if count > NAMES_EVER_MAX {
                let detail = format!(
                    "customer '{}' would have {count} {what} including removed ones, but the limit is \
                     {NAMES_EVER_MAX} over the customer's lifetime; reuse an earlier name, or create a new customer",
                    self.root
                );
                return Err(Refusal::new(Reason::LimitReached, detail));
            }
        }
        let (rows, indexes) = (Hierarchy::rows_of(document, !document.partial), next.indexes());
        let mut accounts = Vec::with_capacity(rows.len());
        let mut old = self.accounts.iter().peekable();
        for row in rows {
            while let Some(gone) = old.next_if(|account| account.id < *row.id) {
                check_removed(gone, counted)?;
            }
            match old.next_if(|account| account.id == *row.id) {
                Some(account) => accounts.push(indexes.amended(account, row, counted)?),
                None => {
                    let since = row.since.unwrap_or(counted.running);
                    accounts.push(indexes.account_of(row, since));
                }
            }
        }
        for gone in old {
            check_removed(gone, counted)?;
        }
        drop(indexes);
        next.accounts = accounts;
        Ok(next)
    }

    /// What a document may never change.
    fn check_fixed(&self, document: &HierarchyDocument, running: CycleId) -> Result<(), Refusal> {
        let fixed = |what: &str, was: String, is: String| {
            let detail = format!(
                "the {what} of hierarchy '{}' is {was} and cannot be changed to {is}; create a new customer instead \
                 of changing this one",
                self.root
            );
            Err(Refusal::new(Reason::VersionConflict, detail))
        };
        if document.catalogue != self.catalogue {
            return fixed("catalogue", format!("'{}'", self.catalogue), format!("'{}'", document.catalogue));
        }
        if document.cycles.first != self.first {
            return fixed("first cycle", self.first.to_string(), document.cycles.first.to_string());
        }
        // A zone may get other rules for the time of which nothing can have been counted.
        let calendar = document.cycles.calendar().unwrap_or_default();
        if !self.calendar.agrees_until(&calendar, running.next().next().end()) {
            let name = |own: &Calendar| format!("day {} in {}", own.day(), own.zone().unwrap_or("UTC"));
            let offsets = if name(&calendar) == name(&self.calendar) { " with different UTC offsets" } else { "" };
            return fixed("calendar", name(&self.calendar), name(&calendar) + offsets);
        }
        if document.currency != self.currency {
            let name =
                |currency: Option<Currency>| currency.map_or("the catalogue's currency".to_owned(), |c| c.to_string());
            return fixed("currency", name(self.currency), name(document.currency));
        }
        Ok(())
    }

    /// The document's rows by account; `with_implied` adds those of root and payers.
    fn rows_of<'a>(document: &'a HierarchyDocument, with_implied: bool) -> Vec<Row<'a>> {
        let payers: &'a [AccountId] = &document.payers;
        let mut rows: BTreeMap<&'a AccountId, Row<'a>> = BTreeMap::new();
        for account in &document.accounts {
            let row = rows.entry(&account.id).or_insert_with(|| Row::empty(&account.id));
            row.add(account);
        }
        for id in payers.iter().chain([&document.root]).filter(|_| with_implied) {
            rows.entry(id).or_insert_with(|| Row::empty(id));
        }
        let default = document.default_payer();
        let all_payers: BTreeSet<AccountId> = document.payers().into_iter().collect();
        rows.into_values()
            .map(|mut row| {
                row.periods.sort();
                let own = all_payers.contains(row.id).then(|| row.id.clone());
                row.pays = Some(own.or_else(|| row.payer.cloned()).unwrap_or_else(|| default.clone()));
                row
            })
            .collect()
    }

    /// Where payers and groups are in their lists, to be found by each of millions of accounts.
    fn indexes(&self) -> PayerAndGroupIndexes<'_> {
        PayerAndGroupIndexes {
            payers: self.payers.iter().zip(0..).collect(),
            groups: self.groups.iter().zip(0..).collect(),
        }
    }
}

/// The places of payers and groups in the lists of a hierarchy.
struct PayerAndGroupIndexes<'a> {
    payers: BTreeMap<&'a AccountId, u16>,
    groups: BTreeMap<&'a GroupName, u16>,
}

impl PayerAndGroupIndexes<'_> {
    fn term_of(&self, row: &Row<'_>, since: CycleId) -> Term {
        let payer = row.pays.as_ref().and_then(|payer| self.payers.get(payer));
        let group = row.group.and_then(|group| self.groups.get(group));
        Term {
            since,
            payer: *payer.expect("every row's payer was checked and added"),
            group: group.copied().unwrap_or(NO_GROUP),
        }
    }

    fn account_of(&self, row: Row<'_>, since: CycleId) -> Account {
        let terms = Terms::One(self.term_of(&row, since));
        Account { id: row.id.clone(), is_added_by_call: row.is_added_by_call, periods: row.into_periods(), terms }
    }

    fn amended(&self, account: &Account, row: Row<'_>, counted: &CountedUsage<'_>) -> Result<Account, Refusal> {
        let latest = *account.terms.as_slice().last().expect("an account has a term");
        let mut wanted = self.term_of(&row, row.since.unwrap_or(counted.running));
        let mut terms = account.terms.clone();
        if (latest.payer, latest.group) != (wanted.payer, wanted.group) {
            // A change that waits for the next cycle takes later changes with it.
            let is_held = |after: &CycleId| latest.payer != wanted.payer || latest.since == *after;
            let after_invoice = counted.invoiced.map(CycleId::next).filter(is_held).unwrap_or(counted.open);
            let since = row.since.unwrap_or(counted.running.max(after_invoice));
            let earliest = after_invoice.max(latest.since);
            wanted.since = since;
            if since < earliest {
                let detail = format!(
                    "the payer or group of account '{}' cannot change as early as {since}; the earliest possible cycle \
                     is {earliest}",
                    account.id
                );
                return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
            }
            let mut all = terms.as_slice().to_vec();
            all.retain(|term| term.since != since);
            all.push(wanted);
            terms = if all.len() == 1 { Terms::One(all[0]) } else { Terms::Many(all.into()) };
        }
        let (is_added_by_call, periods) = (row.is_added_by_call, row.into_periods());
        if periods != account.periods {
            check_periods(account, periods.as_deref(), counted)?;
        }
        Ok(Account { id: account.id.clone(), periods, terms, is_added_by_call })
    }
}

/// The first instant that lies in some of one account's periods and in none of the other's; without periods an account
/// is always a member.
fn first_difference(one: Option<&[Period]>, other: Option<&[Period]>) -> Option<Timestamp> {
    let bounds = |periods: Option<&[Period]>| {
        periods.into_iter().flatten().flat_map(|period| [period.from, period.until]).collect::<Vec<_>>()
    };
    let is_member = |periods: Option<&[Period]>, at: Timestamp| {
        periods.is_none_or(|periods| periods.iter().any(|period| period.contains(at)))
    };
    let instants = [Timestamp(i64::MIN)].into_iter().chain(bounds(one)).chain(bounds(other));
    instants.filter(|at| is_member(one, *at) != is_member(other, *at)).min()
}

impl Hierarchy {
    /// From when on an account that both versions have belongs to only one of them.
    pub fn first_difference(&self, next: &Hierarchy) -> Option<Timestamp> {
        let both = self.accounts.iter().filter_map(|own| Some((own, next.account(&own.id)?)));
        let changed = both.filter(|(own, next)| own.periods != next.periods);
        changed.filter_map(|(own, next)| first_difference(own.periods(), next.periods())).min()
    }

    /// Accounts sorted by id, root and payers among them.
    pub fn accounts(&self) -> &[Account] {
        &self.accounts
    }

    pub fn account(&self, id: &AccountId) -> Option<&Account> {
        let found = self.accounts.binary_search_by(|account| account.id.cmp(id));
        found.ok().map(|index| &self.accounts[index])
    }

    /// Accounts that receive bills, in the order in which they were added.
    pub fn payers(&self) -> &[AccountId] {
        &self.payers
    }

    pub fn groups(&self) -> &[GroupName] {
        &self.groups
    }

    /// Who pays for the account's usage of a cycle; `None` for a stranger.
    pub fn payer_of(&self, account: &AccountId, cycle: CycleId) -> Option<&AccountId> {
        self.account(account).map(|account| self.payer_at(account, cycle))
    }

    /// Who pays for usage of a cycle, the account at hand.
    pub fn payer_at(&self, account: &Account, cycle: CycleId) -> &AccountId {
        &self.payers[usize::from(account.terms.at(cycle).payer)]
    }

    /// The account's billing group in a cycle.
    pub fn group_of(&self, account: &AccountId, cycle: CycleId) -> Option<&GroupName> {
        self.account(account).and_then(|account| self.group_at(account, cycle))
    }

    /// The billing group in a cycle, the account at hand.
    pub fn group_at(&self, account: &Account, cycle: CycleId) -> Option<&GroupName> {
        match account.terms.at(cycle).group {
            NO_GROUP => None,
            group => Some(&self.groups[usize::from(group)]),
        }
    }
}

impl Hierarchy {
    /// The accounts that a billing group has in a cycle, for a pro forma bill: `account`, which may be none of them,
    /// pays for all of them.
    pub fn of_group(&self, group: &GroupName, account: &AccountId, cycle: CycleId) -> Hierarchy {
        let in_group = |own: &&Account| self.group_at(own, cycle) == Some(group) || own.id == *account;
        let of = |own: &Account| {
            let group = if self.group_at(own, cycle) == Some(group) { 0 } else { NO_GROUP };
            Account {
                id: own.id.clone(),
                periods: own.periods.clone(),
                terms: Terms::One(Term { since: self.first, payer: 0, group }),
                is_added_by_call: false,
            }
        };
        Hierarchy {
            payers: vec![account.clone()],
            groups: vec![group.clone()],
            accounts: self.accounts.iter().filter(in_group).map(of).collect(),
            root: self.root.clone(),
            catalogue: self.catalogue.clone(),
            currency: self.currency,
            first: self.first,
            close: self.close,
            grace: self.grace,
            interim: Interim::default(),
            calendar: self.calendar.clone(),
            ends_on: self.ends_on,
            wave: self.wave.clone(),
            live_from: self.live_from,
        }
    }

    /// The tree as a document that can be applied again: payers and groups as of a cycle, or as they were last set.
    /// Payers and groups that nobody has any more are left out, and so is what goes without saying.
    pub fn document(&self, cycle: Option<CycleId>) -> HierarchyDocument {
        let term_of = |account: &Account| match cycle {
            Some(cycle) => account.terms.at(cycle),
            None => *account.terms.as_slice().last().expect("an account has a term"),
        };
        let payer_of = |account: &Account| &self.payers[usize::from(term_of(account).payer)];
        let group_of = |account: &Account| self.groups.get(usize::from(term_of(account).group));

        // The document declares only the payers and groups in use.
        let payers: Vec<AccountId> =
            self.accounts.iter().filter(|own| *payer_of(own) == own.id).map(|own| own.id.clone()).collect();
        let default = if payers.contains(&self.root) { Some(&self.root) } else { payers.first() };
        let mut groups: Vec<GroupName> = self.accounts.iter().filter_map(group_of).cloned().collect();
        groups.sort();
        groups.dedup();

        // Each membership period gets a row, unless the rest of the document implies it.
        let mut accounts = Vec::with_capacity(self.accounts.len());
        for account in &self.accounts {
            let (payer, group) = (payer_of(account), group_of(account));
            let implied = *payer == account.id || account.id == self.root && Some(payer) == default;
            if implied && group.is_none() && account.periods.is_none() {
                continue;
            }
            let row = |from, until| AccountDocument {
                id: account.id.clone(),
                payer: (*payer != account.id && Some(payer) != default).then(|| payer.clone()),
                group: group.cloned(),
                from,
                until,
                since: None,
                added_by_call: account.is_added_by_call,
            };
            let bound = |at: Timestamp, open: i64| (at.0 != open).then_some(at);
            match account.periods() {
                None => accounts.push(row(None, None)),
                Some(periods) => accounts.extend(
                    periods.iter().map(|period| row(bound(period.from, i64::MIN), bound(period.until, i64::MAX))),
                ),
            }
        }

        HierarchyDocument {
            kind: HierarchyKind::Hierarchy,
            root: self.root.clone(),
            catalogue: self.catalogue.clone(),
            currency: self.currency,
            payers: if payers == [self.root.clone()] { Vec::new() } else { payers },
            groups,
            accounts,
            partial: false,
            wave: self.wave.as_ref().map(ToString::to_string),
            cycles: CyclesDocument {
                first: self.first,
                close: self.close,
                grace: self.grace,
                interim: self.interim.clone(),
                day: Some(self.calendar.day()).filter(|day| *day > 1),
                zone: self.calendar.zone().map(str::to_owned),
                offsets: self.calendar.listed().to_vec(),
                ends_on: self.ends_on,
                live_from: self.live_from,
            },
        }
    }
}

/// An account's rows of a document, gathered.
struct Row<'a> {
    id: &'a AccountId,
    payer: Option<&'a AccountId>,
    /// `payer` with the defaults filled in.
    pays: Option<AccountId>,
    group: Option<&'a GroupName>,
    since: Option<CycleId>,
    periods: Vec<Period>,
    is_added_by_call: bool,
}

impl<'a> Row<'a> {
    fn empty(id: &'a AccountId) -> Row<'a> {
        Row { id, payer: None, pays: None, group: None, since: None, periods: Vec::new(), is_added_by_call: false }
    }

    fn add(&mut self, account: &'a AccountDocument) {
        self.payer = self.payer.or(account.payer.as_ref());
        self.group = self.group.or(account.group.as_ref());
        self.since = self.since.max(account.since);
        self.is_added_by_call |= account.added_by_call;
        self.periods.push(account.period());
    }

    /// `None` for membership without bounds, so that it costs nothing to check.
    fn into_periods(self) -> Option<Box<[Period]>> {
        let always = Period { from: Timestamp(i64::MIN), until: Timestamp(i64::MAX) };
        let bounded = !self.periods.is_empty() && !self.periods.contains(&always);
        bounded.then(|| self.periods.into())
    }
}

fn check_removed(account: &Account, counted: &CountedUsage<'_>) -> Result<(), Refusal> {
    let Some(free_from) = (counted.free_from)(&account.id) else {
        return Ok(());
    };
    let detail = format!(
        "account '{}' has recorded usage and cannot be removed; keep the account in `accounts`, and end its membership \
         by setting `until` to {free_from} or later",
        account.id
    );
    Err(Refusal::new(Reason::VersionConflict, detail))
}

/// A period may change where no instant that may hold counted usage loses its membership.
fn check_periods(account: &Account, next: Option<&[Period]>, counted: &CountedUsage<'_>) -> Result<(), Refusal> {
    let (Some(next), Some(free_from)) = (next, (counted.free_from)(&account.id)) else {
        return Ok(());
    };
    let always = [Period { from: Timestamp(i64::MIN), until: Timestamp(i64::MAX) }];
    for was in account.periods().unwrap_or(&always) {
        let used = Period { from: was.from, until: was.until.min(free_from) };
        // Walks what was a member and may be used; every instant of it must stay inside some period.
        let mut at = used.from;
        while at < used.until {
            match next.iter().find(|period| period.contains(at)) {
                Some(period) => at = period.until,
                None => {
                    let detail = format!(
                        "account '{}' must remain in the hierarchy between {at} and {free_from}, because it may have \
                         recorded usage in that time; the earliest possible end is {free_from}",
                        account.id
                    );
                    return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "tree_test.rs"]
mod tests;
