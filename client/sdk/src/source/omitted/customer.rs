//! The omitted keys of hierarchies and contracts.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_shard::account::document::{AccountDocument, HierarchyDocument};
use reckoner_shard::base::time::{CycleId, CycleOrDay};
use reckoner_shard::contract::document::{ClauseDocument, ContractDocument};
use reckoner_shard::contract::document_scope::{LadderPeriod, ScopeDocument};
use reckoner_shard::pricing::document_fee::Prorate;

use super::notes::{Notes, keep};
use crate::source::any_document::Document;
use crate::source::stated_keys::{Keys, StatedKeys};

/// The documents that a customer has so far.
#[derive(Debug, Default)]
pub struct CustomerVersions {
    pub hierarchy: Option<HierarchyDocument>,
    /// In the order in which they were applied.
    pub contracts: Vec<ContractDocument>,
}

impl CustomerVersions {
    /// Completes a hierarchy or a contract, which then counts as applied. Returns whether the document has changed.
    pub fn complete(&mut self, document: &mut Document, keys: &StatedKeys, notes: &mut Notes) -> bool {
        let (before, keys) = (document.clone(), keys.of_document());
        match document {
            Document::Hierarchy(hierarchy) => {
                if let Some((keys, stored)) = keys.zip(self.hierarchy.as_ref()) {
                    complete_hierarchy(hierarchy, &keys, stored, notes);
                }
                if !hierarchy.partial {
                    self.hierarchy = Some(HierarchyDocument::clone(hierarchy));
                }
            }
            Document::Contract(contract) => {
                if let Some(keys) = keys {
                    self.complete_contract(contract, &keys, notes);
                }
                self.contracts.push(ContractDocument::clone(contract));
            }
            Document::Catalogue(_) | Document::Plan(_) | Document::Shared(_) => (),
        }
        *document != before
    }

    fn complete_contract(&self, contract: &mut ContractDocument, keys: &Keys<'_>, notes: &mut Notes) {
        let effective = contract.effective;
        let previous = self.contracts.iter().filter(|known| known.effective <= effective);
        let previous = previous.max_by_key(|known| known.effective);
        if let Some(previous) = previous.filter(|previous| previous.until.is_none_or(|until| effective < until)) {
            // The shard adds grants and plan subscriptions itself.
            let (previous, mut kept) = (previous.clone().without_amendments(), Vec::new());
            keep!(kept, keys, "", contract, previous, [name, extends, until, stages, credit_order, clauses]);
            keep!(kept, keys, "", contract, previous, [subscriptions, agreements, pro_forma, bill_to, features, caps]);
            notes.add_kept(&format!("the contract of '{}'", contract.root), &kept);
            if keys.omits("starts") {
                contract.starts = previous.starts.or(Some(previous.effective).filter(|first| *first < effective));
            }
            continue_clauses(contract, previous);
        } else if keys.omits("starts") {
            let first = self.hierarchy.as_ref().map(|hierarchy| hierarchy.cycles.first);
            contract.starts = first.filter(|first| *first < effective && self.contracts.is_empty());
        }
        continue_successions(contract);

        for clause in &mut contract.clauses {
            let is_omitted = keys.entry_omits("clauses", clause.id(), "prorate");
            let (prorate, from, to) = match clause {
                ClauseDocument::Minimum(limit) => (&mut limit.prorate, limit.from, limit.to),
                ClauseDocument::Maximum(limit) => (&mut limit.prorate, limit.from, limit.to),
                ClauseDocument::PercentFee(fee) => (&mut fee.prorate, fee.from, fee.to),
                _ => continue,
            };
            if is_omitted && from.or(to).is_some() {
                *prorate = Prorate::Days;
            }
        }
    }
}

/// A clause keeps its contract year, and one that was charged or has ended keeps its start, or it would apply again.
fn continue_clauses(contract: &mut ContractDocument, previous: ContractDocument) {
    let first = contract.effective;
    let mut known = BTreeMap::from_iter(previous.clauses.into_iter().map(|clause| (clause.id().to_owned(), clause)));
    for clause in &mut contract.clauses {
        let Some(known) = known.get_mut(clause.id()) else { continue };
        let began = known.heading().effective.unwrap_or(CycleOrDay::Cycle(previous.effective));
        let is_same_total = match (&*clause, &*known) {
            (ClauseDocument::Fee(new), ClauseDocument::Fee(old)) => {
                new.once && old.once && (&new.amount, &new.quantity) == (&old.amount, &old.quantity)
            }
            (ClauseDocument::Prepayment(new), ClauseDocument::Prepayment(old)) => new.amount == old.amount,
            _ => false,
        };
        let has_ended = clause.heading().until.is_some_and(|until| until.after() <= first);
        if (is_same_total || has_ended) && began.first() < first {
            let [effective, _] = clause.dates_mut();
            effective.get_or_insert(began);
        }

        let begins = clause.heading().effective.map_or(first, CycleOrDay::first);
        if let Some((year, known)) = yearly(clause).zip(yearly(known)) {
            *year.starts =
                year.starts.or(Some(known.starts.unwrap_or(began.first())).filter(|starts| *starts < begins));
        }
    }
}

/// A clause that begins when another of the same kind and scope ends takes over its contract year.
fn continue_successions(contract: &mut ContractDocument) {
    let first = contract.effective;
    let begins = |clause: &ClauseDocument| clause.heading().effective.map_or(first, CycleOrDay::first);
    let mut clauses = Vec::from_iter(&mut contract.clauses);
    clauses.sort_by_key(|clause| begins(clause));
    let mut ending = BTreeMap::<CycleId, Vec<_>>::new();
    for clause in clauses.into_iter().filter(|clause| !matches!(clause, ClauseDocument::Commitment(_))) {
        let (begins, until, kind) = (begins(clause), clause.heading().until, std::mem::discriminant(&*clause));
        let Some(Year { starts, scope }) = yearly(clause) else { continue };
        let previous = ending.get(&begins).into_iter().flatten().find(|(other, _)| *other == (kind, scope));
        *starts = starts.or(previous.map(|(_, starts)| *starts));
        if let Some(until) = until {
            ending.entry(until.after()).or_default().push(((kind, scope), starts.unwrap_or(begins)));
        }
    }
}

/// The fields of a clause that counts by contract years.
struct Year<'c> {
    starts: &'c mut Option<CycleId>,
    /// With its exclusions.
    scope: (&'c ScopeDocument, &'c [ScopeDocument]),
}

fn yearly(clause: &mut ClauseDocument) -> Option<Year<'_>> {
    use ClauseDocument::{Commitment, PrivateRate, UsageCommitment, Volume};
    let (period, starts, scope) = match clause {
        Commitment(terms) => (LadderPeriod::ContractYear, &mut terms.starts, (&terms.scope, &terms.exclude[..])),
        PrivateRate(terms) => (terms.period?, &mut terms.starts, (&terms.scope, &[][..])),
        UsageCommitment(terms) => (terms.period, &mut terms.starts, (&terms.scope, &terms.exclude[..])),
        Volume(terms) => (terms.period, &mut terms.starts, (&terms.scope, &terms.exclude[..])),
        _ => return None,
    };
    (period == LadderPeriod::ContractYear).then_some(Year { starts, scope })
}

fn complete_hierarchy(
    hierarchy: &mut HierarchyDocument,
    keys: &Keys<'_>,
    stored: &HierarchyDocument,
    notes: &mut Notes,
) {
    let mut kept = Vec::new();
    keep!(kept, keys, "", hierarchy, stored, [currency, payers]);
    keep!(kept, keys, "cycles/", hierarchy.cycles, stored.cycles, [close, grace, interim, day]);
    if keys.omits("cycles/zone") {
        keep!(kept, keys, "cycles/", hierarchy.cycles, stored.cycles, [zone, offsets]);
    }
    if keys.omits("groups") {
        hierarchy.groups.clone_from(&stored.groups);
    }

    if hierarchy.partial {
        let added =
            BTreeSet::from_iter(stored.accounts.iter().filter(|known| known.added_by_call).map(|known| &known.id));
        hierarchy.accounts.iter_mut().for_each(|account| account.added_by_call |= added.contains(&account.id));
    }

    let listed = BTreeSet::from_iter(hierarchy.accounts.iter().map(|account| &account.id));
    let keeps_all = keys.omits("accounts");
    let is_kept = |account: &&AccountDocument| (keeps_all || account.added_by_call) && !listed.contains(&account.id);
    let mut accounts = Vec::from_iter(stored.accounts.iter().filter(|_| !hierarchy.partial).filter(is_kept).cloned());
    let (payers, default_payer) = (BTreeSet::from_iter(hierarchy.payers()), stored.default_payer());
    if default_payer != hierarchy.default_payer() && payers.contains(&default_payer) {
        for account in accounts.iter_mut().filter(|account| !payers.contains(&account.id)) {
            account.payer.get_or_insert_with(|| default_payer.clone());
        }
    }
    let mut groups = BTreeSet::from_iter(hierarchy.groups.iter().cloned());
    let used = accounts.iter().filter_map(|account| account.group.clone());
    hierarchy.groups.extend(used.filter(|group| groups.insert(group.clone())));
    kept.extend(
        (!accounts.is_empty()).then(|| format!("{} that it omits", crate::wording::count(accounts.len(), "account"))),
    );
    hierarchy.accounts.append(&mut accounts);
    notes.add_kept(&format!("the hierarchy of '{}'", hierarchy.root), &kept);
}
