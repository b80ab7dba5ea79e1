//! The months of a subscription that overlap one cycle. Balances carry a month's progress across the close.

use std::collections::BTreeSet;

use reckoner_core::base::id::{ClauseId, SkuId};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, SkuIndex};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::subscriptions::plan_months::can_span_cycles;
use reckoner_terms::subscriptions::timeline::Phase;

#[derive(Debug)]
pub(crate) struct PlanMonths {
    subscription: ClauseId,
    /// In order of time. A month also ends where the next one starts.
    pub periods: Vec<Period>,
    /// The forms of the SKUs whose tiers follow these months.
    pub skus: BTreeSet<SkuIndex>,
}

impl PlanMonths {
    /// `None` if the months are the cycles, or no price has tiers.
    pub fn of(
        subscription: &ClauseId,
        phases: &[Phase<'_>],
        catalogue: &Catalogue,
        cycle: &Period,
    ) -> Option<PlanMonths> {
        let (mut periods, mut skus) = (Vec::new(), BTreeSet::new());
        for (time, phase) in phases.iter().filter_map(|phase| Some((phase.span.part_of(cycle)?, phase))) {
            let month_at = |at| Some(phase.anchor.period(FeePeriod::Month, at)).filter(|_| at < time.until);
            periods.extend(std::iter::successors(month_at(time.from), |month| month_at(month.until)));
        }
        periods.dedup_by(|next, last| next.from <= last.from);
        if periods.iter().all(|month| month == cycle) {
            return None;
        }
        for phase in phases.iter().filter(|phase| phase.span.part_of(cycle).is_some()) {
            skus.extend(phase.tiered_skus(catalogue).filter(|(_, price)| can_span_cycles(price)).map(|(form, _)| form));
        }
        (!skus.is_empty()).then(|| PlanMonths { subscription: subscription.clone(), periods, skus })
    }

    pub fn renewals(&self) -> impl Iterator<Item = Timestamp> {
        self.periods.iter().map(|month| month.from)
    }

    /// The month that holds a time.
    pub fn at(&self, time: Timestamp) -> Option<Period> {
        self.periods.iter().rfind(|month| month.from <= time).copied()
    }

    /// The balances of the free and the paid units that one SKU has brought to a `pool` in a month.
    pub fn balances(&self, month: Period, sku: &SkuId, pool: &str) -> [BalanceKey; 2] {
        ["free", "paid"].map(|units| {
            let name = format!("{}:{sku}:{units}{pool}", self.subscription);
            BalanceKey { period: Some(month), ..BalanceKey::new(BalanceKind::Allowance, &name) }
        })
    }
}
