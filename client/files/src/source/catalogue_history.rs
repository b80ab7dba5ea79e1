//! Merges new prices, plans, shared contracts and tax rates into the versions of a catalogue.
//!
//! A version stores all of these together, but people change them separately. A change of one must therefore keep the
//! others, and must reach the versions that are scheduled after it.

use std::collections::BTreeMap;

use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_shard::machine::preview::catalogue_use::CatalogueUse;

use super::omitted::catalogue::{complete_catalogue, complete_plans, complete_shared};
use super::omitted::notes::Notes;
use super::stated_keys::StatedKeys;

/// Plans and shared terms: the parts of a catalogue that are documents of their own.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Parts {
    pub plans: Vec<PlanDocument>,
    pub shared: Vec<SharedTerms>,
}

impl Parts {
    fn of(version: &CatalogueDocument) -> Parts {
        Parts { plans: version.plans.clone(), shared: version.shared.clone() }
    }

    fn missing_from(mut self, version: &CatalogueDocument) -> Parts {
        self.plans.retain(|plan| !version.plans.contains(plan));
        self.shared.retain(|terms| !version.shared.contains(terms));
        self
    }

    fn cycles(&self) -> impl Iterator<Item = CycleId> {
        self.plans.iter().map(|plan| plan.effective.cycle()).chain(self.shared.iter().map(|terms| terms.effective))
    }

    /// Each part replaces the one with the same name and date.
    fn put_into(&self, version: &mut CatalogueDocument) {
        let key = |plan: &PlanDocument| (plan.name.clone(), plan.effective);
        version
            .plans
            .retain(|old| self.plans.iter().all(|new| (&new.name, new.effective) != (&old.name, old.effective)));
        version.plans.extend_from_slice(&self.plans);
        version.plans.sort_by_key(key);
        version.shared.retain(|old| self.shared.iter().all(|new| new.key() != old.key()));
        version.shared.extend_from_slice(&self.shared);
        version.shared.sort_by(|one, other| one.key().cmp(&other.key()));
    }
}

/// The versions of one catalogue that are in force or scheduled.
#[derive(Clone, Debug)]
pub struct CatalogueHistory {
    /// By first cycle.
    pub versions: BTreeMap<CycleId, CatalogueDocument>,
    /// The cycle that runs now.
    pub month: CycleId,
    /// Without it, parts join only the newest version.
    pub usage: Option<CatalogueUse>,
}

impl CatalogueHistory {
    /// The version that applies to a cycle.
    pub fn at(&self, cycle: CycleId) -> Option<&CatalogueDocument> {
        self.versions.range(..=cycle).next_back().map(|(_, version)| version)
    }

    /// The version that starts in a cycle. If there is none, it is copied from the version that applies then.
    pub fn split_at(&mut self, cycle: CycleId) -> Option<&mut CatalogueDocument> {
        let copy = CatalogueDocument { effective: cycle, ..self.at(cycle)?.clone() };
        Some(self.versions.entry(cycle).or_insert(copy))
    }

    /// Fills in the keys that a version's text omits.
    pub fn complete(&self, version: &mut CatalogueDocument, keys: &StatedKeys, notes: &mut Notes) {
        complete_catalogue(version, keys, self.at(version.effective).or(self.versions.values().next()), notes);
        self.complete_parts((&mut version.plans, &mut version.shared), keys, notes);
    }

    /// The same for plans and shared terms.
    pub fn complete_parts(
        &self,
        parts: (&mut [PlanDocument], &mut [SharedTerms]),
        keys: &StatedKeys,
        notes: &mut Notes,
    ) {
        let newest = self.at(CycleId::LAST);
        complete_plans(parts.0, keys, newest.map_or(&[], |newest| &newest.plans), notes);
        complete_shared(parts.1, keys, newest.map_or(&[], |newest| &newest.shared), notes);
    }

    /// Adds a version as a person wrote it. It keeps the parts that it omits.
    pub fn put_version(&mut self, stated: CatalogueDocument) {
        let (effective, parts) = (stated.effective, Parts::of(&stated));
        let Some((first, newest)) = self.versions.values().next().zip(self.at(CycleId::LAST)) else {
            self.versions.insert(effective, stated);
            return;
        };
        let (base, new_parts) = (self.at(effective).unwrap_or(first).clone(), parts.clone().missing_from(newest));
        let has_parts = parts.cycles().chain(Parts::of(newest).cycles()).next().is_some();
        if has_parts && effective <= base.effective && has_same_prices(&stated, &base) {
            return self.put_parts(new_parts);
        }

        // Later versions that only brought parts, or prices that calls set, must not bring the old prices back.
        for later in self.versions.range_mut(effective.next()..).map(|(_, version)| version) {
            let own_parts = Parts::of(later);
            let is_for_parts =
                own_parts != Parts::of(&base) || own_parts.cycles().any(|cycle| cycle >= later.effective);
            let calls = later.price_changes.strip_prefix(&base.price_changes[..]).unwrap_or_default();
            let with_calls = |version: &CatalogueDocument| {
                let mut version = version.clone();
                calls.iter().try_for_each(|call| call.record_in(&mut version)).ok().map(|()| version)
            };
            let is_derived = (is_for_parts || !calls.is_empty())
                && with_calls(&base).is_some_and(|derived| has_same_prices(later, &derived));
            let Some(prices) = with_calls(&stated).filter(|_| is_derived) else { break };
            *later = with_prices(later, &prices);
        }

        let mut version = CatalogueDocument { effective, ..with_prices(&base, &stated) };
        parts.put_into(&mut version);
        self.versions.insert(effective, version);
        self.put_from(effective, &new_parts);
        if let Some(first) =
            new_parts.cycles().min().map(|first| first.max(self.month)).filter(|first| *first < effective)
        {
            self.offer_earlier(first, &new_parts);
        }
        self.offer_to_later_billing_days(&new_parts);
    }

    /// Adds plans and shared terms from the month of the earliest, or at once if that month is still to come.
    pub fn put_parts(&mut self, parts: Parts) {
        let Some((oldest, newest)) = self.versions.values().next().zip(self.at(CycleId::LAST)) else { return };
        let parts = parts.missing_from(newest);
        let Some(first) = parts.cycles().min() else { return };
        let open = self.usage.map_or(CycleId::LAST, |usage| usage.closed_until.cycle());
        let earliest = self.at(first).unwrap_or(oldest).effective.max(open.min(newest.effective));
        self.put_from(first.min(self.month).max(earliest), &parts);
        self.offer_to_later_billing_days(&parts);
    }

    fn put_from(&mut self, cycle: CycleId, parts: &Parts) {
        if parts.cycles().next().is_some() {
            self.split_at(cycle);
            self.versions.range_mut(cycle..).for_each(|(_, version)| parts.put_into(version));
        }
    }

    /// For a customer with a later billing day, a plan's first day is in the cycle of the month before.
    fn offer_to_later_billing_days(&mut self, parts: &Parts) {
        let Some(usage) = self.usage else { return };
        for plan in parts.plans.iter().filter(|plan| plan.effective >= usage.closed_until) {
            let cycle = usage.first_cycle_with(plan.effective);
            if cycle < plan.effective.cycle() && self.at(cycle).is_some_and(|version| !version.plans.contains(plan)) {
                self.offer_earlier(cycle, &Parts { plans: vec![plan.clone()], shared: Vec::new() });
            }
        }
    }

    /// Does nothing if the parts need SKUs that the earlier version lacks.
    fn offer_earlier(&mut self, cycle: CycleId, parts: &Parts) {
        let Some(mut version) = self.at(cycle).filter(|_| self.usage.is_some()).cloned() else { return };
        parts.put_into(&mut version);
        if Catalogue::read(&version).is_ok() {
            self.put_from(cycle, parts);
        }
    }
}

/// A version with its own first cycle and parts, and everything else from `prices`.
fn with_prices(version: &CatalogueDocument, prices: &CatalogueDocument) -> CatalogueDocument {
    let Parts { plans, shared } = Parts::of(version);
    CatalogueDocument { effective: version.effective, plans, shared, ..prices.clone() }
}

pub(crate) fn has_same_prices(one: &CatalogueDocument, other: &CatalogueDocument) -> bool {
    with_prices(one, other) == *one
}
