//! The omitted dates and contract years of clauses.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use reckoner_core::base::time::{CycleId, CycleOrDay, YEAR};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_terms::document::scope::LadderPeriod;
use reckoner_terms::document::{ClauseDocument, ContractDocument};

use crate::source::stated_keys::Keys;

/// Takes back what an earlier completion has added to the listed clauses, which knew fewer versions.
pub(super) fn reset_clauses(contract: &mut ContractDocument, keys: &Keys<'_>) {
    contract.clauses.retain(|clause| !keys.entry_omits("clauses", clause.id(), "id"));
    for clause in &mut contract.clauses {
        let [no_start, no_year] = ["effective", "starts"].map(|key| keys.entry_omits("clauses", clause.id(), key));
        clause.dates_mut()[0].take_if(|_| no_start);
        if let Some(year) = yearly(clause) {
            year.starts.take_if(|_| no_year);
        }
    }
}

/// A limit with a first or a last day is prorated by days.
pub(super) fn prorate_limits(contract: &mut ContractDocument, keys: &Keys<'_>) {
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

/// The totals that a renewal lists under the id of one that has `ended`, without saying that they continue it.
pub(super) fn restated_totals<'c>(
    renewal: &'c ContractDocument,
    ended: &ContractDocument,
) -> impl Iterator<Item = &'c ClauseDocument> {
    let is_total = |clause: &&ClauseDocument| match clause {
        ClauseDocument::Credit(_) | ClauseDocument::Prepayment(_) => true,
        ClauseDocument::Fee(fee) => fee.once,
        ClauseDocument::FixedDiscount(discount) => discount.lasting,
        _ => false,
    };
    let known = BTreeSet::from_iter(ended.clauses.iter().filter(is_total).map(ClauseDocument::id));
    let is_new = |clause: &ClauseDocument| begins(clause, renewal.effective) >= renewal.effective;
    renewal.clauses.iter().filter(is_total).filter(move |clause| known.contains(clause.id()) && is_new(clause))
}

/// A clause keeps its contract year, and one that was charged or has ended keeps its start, or it would apply again.
pub(super) fn continue_clauses(contract: &mut ContractDocument, previous: ContractDocument) {
    let first = contract.effective;
    let mut omitted = BTreeMap::from_iter(previous.clauses.into_iter().map(|clause| (clause.id().to_owned(), clause)));
    for clause in &mut contract.clauses {
        let Some(known) = &mut omitted.remove(clause.id()) else { continue };
        let began = known.heading().effective.unwrap_or(CycleOrDay::Cycle(previous.effective));
        let keeps_start = match (&*clause, &*known) {
            (ClauseDocument::Fee(new), ClauseDocument::Fee(old)) => {
                new.once && old.once && (&new.amount, &new.quantity) == (&old.amount, &old.quantity)
            }
            (ClauseDocument::Prepayment(new), ClauseDocument::Prepayment(old)) => new.amount == old.amount,
            _ => yearly(clause).is_some() && yearly(known).is_some(),
        };
        let has_ended = clause.heading().until.is_some_and(|until| until.after() <= first);
        if (keeps_start || has_ended) && began.first() < first {
            let [effective, _] = clause.dates_mut();
            effective.get_or_insert(began);
        }

        let begins = begins(clause, first);
        if let Some((year, known)) = yearly(clause).zip(yearly(known)) {
            *year.starts =
                year.starts.or(Some(known.starts.unwrap_or(began.first())).filter(|starts| *starts < begins));
        }
    }
    // A renewal reads the terms of the commitment that it replaces.
    for (id, _) in renewals(contract) {
        let Some(mut replaced) = omitted.remove(&id) else { continue };
        let began = begins(&replaced, previous.effective);
        replaced.dates_mut()[0].get_or_insert(CycleOrDay::Cycle(began));
        contract.clauses.push(replaced);
    }
    keep_predecessors(contract, omitted.into_values().collect(), previous.effective);
}

/// The commitments that others replace in this version, each with the cycle in which that happens.
fn renewals(contract: &ContractDocument) -> Vec<(String, CycleId)> {
    let renewal = |clause: &ClauseDocument| {
        let ClauseDocument::Commitment(terms) = clause else { return None };
        let starts = terms.starts.unwrap_or(begins(clause, contract.effective));
        terms.replaces.clone().zip(Some(starts).filter(|starts| *starts >= contract.effective))
    };
    contract.clauses.iter().filter_map(renewal).collect()
}

/// A commitment ends at the latest when its renewal starts.
pub(super) fn end_replaced(contract: &mut ContractDocument) {
    for (id, starts) in renewals(contract) {
        for replaced in contract.clauses.iter_mut().filter(|clause| clause.id() == id) {
            let [_, until] = replaced.dates_mut();
            *until = until.filter(|until| until.after() < starts).or(Some(CycleOrDay::Cycle(starts)));
        }
    }
}

/// A yearly clause that another one replaces stays for a year as an ended clause, since its successor reads its totals.
fn keep_predecessors(contract: &mut ContractDocument, mut omitted: Vec<ClauseDocument>, previous: CycleId) {
    let first = contract.effective;
    omitted.sort_by_key(|clause| Reverse(begins(clause, previous)));
    for mut clause in omitted.into_iter().filter(|clause| !matches!(clause, ClauseDocument::Commitment(_))) {
        let began = begins(&clause, previous);
        let end = clause.heading().until.map_or(first, |until| until.after().min(first));
        let kind = discriminant(&clause);
        let Some(Year { scope, .. }) = yearly(&mut clause) else { continue };
        let succeeds = |other: &mut ClauseDocument| {
            (discriminant(other), begins(other, first)) == (kind, end)
                && yearly(other).is_some_and(|year| year.scope == scope)
        };
        if began < end && first.ordinal() < end.ordinal() + YEAR && contract.clauses.iter_mut().any(succeeds) {
            let [effective, until] = clause.dates_mut();
            (*effective, *until) = (Some(CycleOrDay::Cycle(began)), Some(CycleOrDay::Cycle(end)));
            contract.clauses.push(clause);
        }
    }
}

/// The first cycle of a clause in a version that takes effect in `version`.
fn begins(clause: &ClauseDocument, version: CycleId) -> CycleId {
    clause.heading().effective.map_or(version, CycleOrDay::first)
}

/// A clause that begins when another of the same kind and scope ends takes over its contract year.
pub(super) fn continue_successions(contract: &mut ContractDocument) {
    let first = contract.effective;
    let mut clauses = Vec::from_iter(&mut contract.clauses);
    clauses.sort_by_key(|clause| begins(clause, first));
    let mut ending = BTreeMap::<CycleId, Vec<_>>::new();
    for clause in clauses.into_iter().filter(|clause| !matches!(clause, ClauseDocument::Commitment(_))) {
        let (begins, until, kind) = (begins(clause, first), clause.heading().until, discriminant(clause));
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
