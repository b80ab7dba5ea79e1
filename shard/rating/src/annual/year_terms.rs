//! What the earlier cycles of a contract year were billed by. Under a volume price all months are at the tier that the
//! year has reached, each at its own list's rate; so it matters by which list they were priced
//! (docs/pricing/rules/annual-tiers.md).

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, YEAR};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use crate::invoicing::cycle::{Cycles, Inputs, Posting, post};

/// One price list of earlier cycles, and what their bills brought to ladders of the year.
#[derive(Clone, Debug)]
pub struct YearTerms {
    /// The first of these cycles.
    pub first: CycleId,
    pub catalogue: Arc<Catalogue>,
    pub brought: BTreeMap<BalanceKey, Money>,
}

/// The same where the documents are still to be looked up.
#[derive(Clone, Debug)]
pub struct BilledTerms<'a> {
    pub first: CycleId,
    pub inputs: &'a Inputs,
    pub brought: BTreeMap<BalanceKey, Money>,
}

impl Cycles {
    /// What the cycles within a year before one were billed by, oldest first, and what they brought to its ladders.
    pub fn billed_terms(&self, cycle: CycleId) -> Vec<BilledTerms<'_>> {
        let mut all: Vec<BilledTerms<'_>> = Vec::new();
        let earlier = (cycle.ordinal().saturating_sub(YEAR - 1)..cycle.ordinal()).filter_map(CycleId::from_ordinal);
        for other in earlier.filter(|other| (self.first..=self.open.next()).contains(other)) {
            let Some((inputs, brought)) = self.ladder_postings(other) else { continue };
            let goes_on = |before: &BilledTerms<'_>| before.inputs.catalogue_hash == inputs.catalogue_hash;
            if !all.last().is_some_and(goes_on) {
                all.push(BilledTerms { first: other, inputs, brought: BTreeMap::new() });
            }
            if let Some(terms) = all.last_mut() {
                brought.into_iter().for_each(|own| post(&mut terms.brought, &own.balance, own.amount));
            }
        }
        all
    }

    /// What a cycle's bills brought to ladders of contract years, and the versions that priced it; `None` for nothing.
    pub(crate) fn ladder_postings(&self, cycle: CycleId) -> Option<(&Inputs, Vec<&Posting>)> {
        if self.is_stored(cycle) {
            let stored = self.carried.as_ref()?.ladder_postings.iter().find(|own| own.cycle == cycle)?;
            return Some((&stored.inputs, stored.postings.iter().collect()));
        }
        let cut = self.find(cycle);
        let of_close = cut.into_iter().flat_map(|cut| &cut.postings);
        let all = of_close.chain(self.off_cycle_of(cycle).flat_map(|own_run| &own_run.postings));
        let brought: Vec<&Posting> = all.filter(|own| is_climbed(own)).collect();
        let of_run = self.off_cycle_of(cycle).last().map(|own_run| &own_run.run.inputs);
        let inputs = cut.map(|cut| &*cut.inputs).or(of_run)?;
        (!brought.is_empty()).then_some((inputs, brought))
    }
}

/// Whether something climbed a price's ladder of a contract year, or was free before it.
pub fn is_climbed(posting: &Posting) -> bool {
    use BalanceKind::{PoolFree, PoolUnits};
    matches!(posting.balance.kind, PoolUnits | PoolFree)
}
