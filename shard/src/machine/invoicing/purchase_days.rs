//! Finds the next day on which a customer buys something, so that no purchase run starts on the days in between.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::anchor::Anchor;
use reckoner_core::pricing::catalogue::{Catalogue, Fee};
use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod};
use reckoner_rating::invoicing::billing_run::Plan;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::contract::Mechanism;
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscription};
use reckoner_terms::subscriptions::timeline::{PhaseStatus, timeline};

use crate::machine::customers::amendment::CatalogueOf;
use crate::machine::query::View;
use crate::machine::state::{Blobs, RootRow};

impl RootRow {
    /// The local day up to which everything that the current contract version buys is billed, counted from 1970.
    pub(in crate::machine) fn purchases_checked_on(&self, now: Timestamp) -> Option<i64> {
        let Some(version) = self.plan(now).purchases else { return Some(self.cycles.day_of(now)) };
        self.cycles.schedule.purchases.filter(|(checked, _)| *checked == version).map(|(_, day)| day)
    }

    pub(in crate::machine) fn set_purchases_checked(&mut self, day: i64, now: Timestamp) {
        if let Some(version) = self.plan(now).purchases {
            Arc::make_mut(&mut self.cycles).schedule.purchases = Some((version, day));
        }
    }

    /// [`RootRow::plan`] with purchases only if one may be due, and the time at which that can change.
    pub(super) fn plan_with(&self, now: Timestamp, catalogue_of: CatalogueOf<'_>) -> (Plan<'_>, Timestamp) {
        let (mut plan, calendar) = (self.plan(now), &self.cycles.calendar);
        if self.contracts.iter().all(|version| !version.automatic.purchases) {
            return (plan, Timestamp(i64::MAX));
        }
        let (today, cycle) = (self.cycles.day_of(now), calendar.cycle_at(now));
        let mut next = calendar.period(cycle).until.0 / DAY;
        if plan.purchases.is_some() && (self.cycles.open..=self.cycles.open.next()).contains(&cycle) {
            let (day, has_fees) = self.next_purchase_day(now, catalogue_of).unwrap_or((today, true));
            plan.purchases.take_if(|_| day > today);
            // Only a later cycle's own prices or contract could add a purchase.
            if day == i64::MAX && !has_fees && self.contracts.last().is_some_and(|newest| newest.effective <= cycle) {
                return (plan, Timestamp(i64::MAX));
            }
            next = next.min(day.max(today + 1));
        }
        (plan, calendar.instant(Timestamp(next * DAY)))
    }

    /// The first day after the last purchase run on which something may be bought, and whether any fees are billed at
    /// once. `None` if that is not known.
    fn next_purchase_day(&self, now: Timestamp, catalogue_of: CatalogueOf<'_>) -> Option<(i64, bool)> {
        let (calendar, cycle) = (&self.cycles.calendar, self.cycles.calendar.cycle_at(now));
        let checked = self.purchases_checked_on(now).filter(|_| self.cycles.unbillable.is_empty())?;
        let (contract, first) = (self.contract_at(cycle)?.compile().ok()?, Timestamp((checked + 1) * DAY));
        let prepayments = contract.clauses.iter().filter(|clause| matches!(clause.mechanism, Mechanism::Prepayment(_)));
        let mut times = Vec::from_iter(prepayments.map(|clause| calendar.start(clause.effective)));
        let has_fees = contract.subscriptions.iter().any(|subscription| subscription.at_once);
        if has_fees {
            let catalogue = catalogue_of(cycle)?;
            for subscription in contract.subscriptions.iter().filter(|subscription| subscription.at_once) {
                times.extend(self.fee_times(subscription, &catalogue, first));
            }
        }

        // A run at midnight misses a purchase later on that day.
        let days =
            times.iter().flat_map(|time| [time.0, time.0.saturating_add(DAY - 1)]).map(|time| time.div_euclid(DAY));
        Some((days.filter(|day| *day > checked).min().unwrap_or(i64::MAX), has_fees))
    }

    /// The local times at which a subscription starts, changes or ends, and its first renewals from a day on.
    fn fee_times(&self, subscription: &Subscription, catalogue: &Catalogue, first: Timestamp) -> Vec<Timestamp> {
        let (calendar, span) = (&self.cycles.calendar, subscription.span);
        let renewal = |fee: &Fee, anchor: &Anchor| {
            let renews = fee.due == FeeDue::Advance && fee.period != FeePeriod::Once && !fee.amount.is_zero();
            renews.then(|| anchor.next(fee.period, first))
        };
        let memberships = self.hierarchy.account(subscription.who.account()).and_then(|account| account.periods());
        let bounds = memberships.into_iter().flatten().flat_map(|period| [period.from, period.until]);
        let mut times = Vec::from_iter(bounds.map(|bound| calendar.local(bound)).chain([span.from, span.end()]));

        if let SubscribedItem::Plan(plan) = &subscription.what {
            for phase in timeline(plan, &span, catalogue, calendar).iter().filter(|phase| first <= phase.span.end()) {
                let fees = phase.plan.fees.iter().filter(|_| phase.status == PhaseStatus::Active);
                let renewals = fees.filter_map(|charge| renewal(&charge.fee, &phase.anchor));
                times.extend(
                    renewals.filter(|time| phase.span.from <= *time).chain([phase.span.from, phase.span.end()]),
                );
                // Each cycle credits its own paused days.
                let next_cycle = calendar.period(calendar.cycle_of(Timestamp(first.0 - 1))).until;
                times.extend((phase.status == PhaseStatus::Paused).then_some(next_cycle));
            }
        } else if let Some(charge) = subscription.fee(catalogue, calendar).filter(|_| first <= span.end()) {
            times.extend(renewal(&charge.fee, &charge.schedule.anchor).filter(|time| span.from <= *time));
        }
        times
    }
}

impl View {
    /// Whether the bill of a purchase is due at `now`, or is being made.
    pub fn has_pending_purchase(&self, root: &AccountId, now: Timestamp, blobs: &dyn Blobs) -> Result<bool, Refusal> {
        let row = self.root_row(root)?;
        let due = || row.cycles.run_due(row.plan_with(now, &self.catalogue_lookup(&row, blobs)).0, now);
        let cause = row.cycles.run.as_ref().map(|run| run.cause.clone()).or_else(|| Some(due()?.1));
        Ok(matches!(cause, Some(Cause::Purchases | Cause::TopUp)))
    }

    /// Whether a customer's terms have changed since its last purchase run.
    pub fn has_changed_since_purchases(&self, root: &AccountId, now: Timestamp) -> bool {
        self.root(root).is_ok_and(|customer| customer.row().purchases_checked_on(now).is_none())
    }
}
