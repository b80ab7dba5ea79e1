//! Finds the allowances of a subscription's plans that continue each other, and so share their grants.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::PriceId;
use reckoner_core::pricing::catalogue::{Allowance, Plan};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_terms::subscriptions::timeline::Phase;

/// For the name of each allowance, the first allowance that it continues.
#[derive(Default)]
pub(super) struct Lineages<'c>(BTreeMap<&'c PriceId, &'c PriceId>);

impl<'c> Lineages<'c> {
    /// An allowance continues an earlier one of the same period that has its id, or else its SKUs.
    pub fn new(phases: &[Phase<'c>]) -> Lineages<'c> {
        let mut lineages = Lineages::default();
        let plans = || phases.iter().map(|phase| phase.plan);
        if plans().all(|plan| std::ptr::eq(plan, phases[0].plan)) {
            return lineages;
        }
        let (mut earlier, mut paid_fees) = (Vec::<&Allowance>::new(), BTreeSet::new());
        for plan in plans() {
            // A further one-time fee buys a further pack.
            let known_fees = paid_fees.len();
            paid_fees.extend(plan.fees.iter().filter(|fee| fee.fee.period == FeePeriod::Once).map(|fee| &fee.id));
            let buys_pack = paid_fees.len() > known_fees;
            let is_new = |allowance: &&Allowance| !lineages.0.contains_key(&allowance.name);
            let new = Vec::from_iter(plan.allowances.iter().filter(is_new));

            let continuing = || new.iter().filter(|allowance| allowance.period != FeePeriod::Once || !buys_pack);
            for allowance in continuing() {
                lineages.join(plan, allowance, earlier.iter().filter(|known| known.id == allowance.id));
            }
            for allowance in continuing() {
                lineages.join(plan, allowance, earlier.iter().filter(|known| known.skus == allowance.skus));
            }
            for allowance in &new {
                lineages.0.entry(&allowance.name).or_insert(&allowance.name);
            }
            earlier.extend(new);
        }
        lineages
    }

    /// Lets an allowance continue the latest candidate that no other allowance of its plan continues.
    fn join<'e>(
        &mut self,
        plan: &Plan,
        allowance: &'c Allowance,
        candidates: impl DoubleEndedIterator<Item = &'e &'c Allowance>,
    ) where
        'c: 'e,
    {
        let is_taken =
            |lineage: &&PriceId| plan.allowances.iter().any(|other| self.0.get(&other.name) == Some(lineage));
        let mut lineages = candidates.filter(|known| known.period == allowance.period).map(|known| self.of(known));
        if let Some(lineage) = lineages.rfind(|lineage| !is_taken(lineage)) {
            self.0.entry(&allowance.name).or_insert(lineage);
        }
    }

    pub fn of(&self, allowance: &'c Allowance) -> &'c PriceId {
        self.0.get(&allowance.name).copied().unwrap_or(&allowance.name)
    }

    /// The names of a lineage's allowances, beginning with the first.
    pub fn names<'l>(&'l self, lineage: &'l PriceId) -> impl Iterator<Item = &'l PriceId> {
        let later = self.0.iter().filter(move |(name, first)| **first == lineage && **name != lineage);
        [lineage].into_iter().chain(later.map(|(name, _)| *name))
    }
}
