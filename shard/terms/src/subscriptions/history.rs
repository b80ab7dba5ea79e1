//! The status, the renewal date and the scheduled changes of a plan subscription on a given day. All times are local
//! days.

use std::collections::BTreeMap;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ClauseId, Currency};
use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::{Catalogue, Plan};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::fee::Schedule;

use super::subscription::Subscription;
use super::timeline::{Phase, PhaseStatus, timeline};
use crate::document::SubscriptionDocument;

/// One plan subscription from its start to its end. A customer who subscribes again has a second one of the same name.
pub struct SubscriptionHistory<'c> {
    pub id: ClauseId,
    /// The id that calls and lists use.
    pub name: Box<str>,
    pub start: Timestamp,
    /// They stop where the contract, the customer or the subscriber's membership ends.
    phases: Vec<Phase<'c>>,
    account: AccountId,
    parent: Option<Box<str>>,
    /// The plan and the seats at the start.
    initial: (Box<str>, Quantity),
    catalogue: &'c Catalogue,
}

/// A subscription as of one day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionSummary {
    pub id: Box<str>,
    pub account: AccountId,
    pub plan: Box<str>,
    pub seats: Quantity,
    /// `scheduled`, `trial`, `active`, `paused` or `ended`.
    pub status: &'static str,
    pub started_on: Timestamp,
    pub trial_until: Option<Timestamp>,
    pub period_start: Option<Timestamp>,
    /// The first day of the next paid period, and the plan's recurring fees for that period.
    pub renewal: Option<(Timestamp, Money)>,
    pub currency: Currency,
    pub ends_on: Option<Timestamp>,
    /// The day, the plan and the seats of the next scheduled switch.
    pub next: Option<(Timestamp, Box<str>, Quantity)>,
    pub parent: Option<Box<str>>,
}

impl<'c> SubscriptionHistory<'c> {
    /// The history of a subscription whose contract lasts `until` a cycle. `None` if it is not to a plan.
    pub fn new(
        subscription: &Subscription,
        until: Option<CycleId>,
        hierarchy: &Hierarchy,
        catalogue: &'c Catalogue,
    ) -> Option<Self> {
        let (plan, account, calendar) = (subscription.plan()?, subscription.who.account(), &hierarchy.calendar);
        let membership =
            subscription.holder(catalogue, hierarchy).and_then(|account| account.periods()?.last().copied());
        let leaves =
            membership.filter(|period| period.until < Timestamp::END).map(|period| calendar.local(period.until));
        let ends =
            [until.map(|cycle| calendar.start(cycle)), hierarchy.ends_on, leaves.map(day_of), subscription.span.to];
        let span =
            Span { to: ends.into_iter().flatten().min_by_key(|end| calendar.written(*end)), ..subscription.span };
        // A reservation counts on every day of which it has an hour.
        let whole_days = |mut phase: Phase<'c>| {
            phase.span =
                Span { from: day_of(phase.span.from), to: phase.span.to.map(|to| day_of(Timestamp(to.0 + DAY - 1))) };
            phase.trial_end = day_of(phase.trial_end);
            phase
        };
        Some(SubscriptionHistory {
            id: subscription.id.clone(),
            name: subscription.name().into(),
            start: day_of(calendar.written(span.from)),
            phases: timeline(plan, &span, catalogue, calendar).into_iter().map(whole_days).collect(),
            account: account.clone(),
            parent: plan.parent.as_ref().map(|parent| parent.name().into()),
            initial: (plan.plan.clone(), plan.seats),
            catalogue,
        })
    }

    /// The histories of the `subscriptions` of a contract.
    pub fn all_in(
        subscriptions: &[SubscriptionDocument],
        until: Option<CycleId>,
        hierarchy: &Hierarchy,
        catalogue: &'c Catalogue,
    ) -> Vec<Self> {
        let compiled = subscriptions.iter().filter_map(|written| written.read(&hierarchy.root, subscriptions));
        compiled.filter_map(|subscription| Self::new(&subscription, until, hierarchy, catalogue)).collect()
    }

    /// The first day on which it no longer runs.
    pub fn end(&self) -> Option<Timestamp> {
        self.phases.last().map_or(Some(self.start), |last| last.span.to)
    }

    pub fn phase_on(&self, day: Timestamp) -> Option<&Phase<'c>> {
        self.phases.get(self.position(day)).filter(|phase| phase.span.contains(day))
    }

    /// The next day on which it starts, changes or ends.
    pub fn next_transition(&self, day: Timestamp) -> Option<Timestamp> {
        let phase = self.phases.get(self.position(day))?;
        if phase.span.from > day { Some(phase.span.from) } else { phase.span.to }
    }

    /// The next day on which a paid period begins, and its phase.
    pub fn next_renewal(&self, day: Timestamp) -> Option<(Timestamp, &Phase<'c>)> {
        (self.position(day)..self.phases.len()).find_map(|at| {
            let phase = &self.phases[at];
            let renewal = match phase.span.from > day && self.starts_new_periods(at) {
                true => phase.span.from,
                false => phase.anchor.next(phase.plan.period, phase.span.from.max(Timestamp(day.0 + DAY))),
            };
            let renews = phase.status == PhaseStatus::Active && !is_pack(phase.plan) && phase.span.contains(renewal);
            renews.then_some((renewal, phase))
        })
    }

    pub fn renews_on(&self, day: Timestamp) -> bool {
        self.next_renewal(Timestamp(day.0 - DAY)).is_some_and(|(renewal, _)| renewal == day)
    }

    pub fn summary(&self, day: Timestamp) -> SubscriptionSummary {
        let (at, current) = (self.position(day), self.phase_on(day));
        let shown = self.phases.get(at).or(self.phases.last());
        let terms = |phase: &Phase<'_>| (Box::<str>::from(phase.plan.name.as_str()), phase.seats);
        let (plan, seats) = shown.map_or_else(|| self.initial.clone(), terms);
        let next = self.phases[at..].iter().find(|phase| (phase.plan.name.as_str(), phase.seats) != (&*plan, seats));
        let next = next.map(|phase| (phase.span.from, phase.plan.name.as_str().into(), phase.seats));
        SubscriptionSummary {
            id: self.name.clone(),
            account: self.account.clone(),
            plan,
            seats,
            status: match current {
                Some(phase) => phase.status.name(),
                None if at < self.phases.len() => "scheduled",
                None => "ended",
            },
            started_on: self.start,
            trial_until: shown.map(|phase| phase.trial_end).filter(|end| *end > self.start),
            period_start: current.and_then(|_| self.period_start(at, day)),
            renewal: self.next_renewal(day).and_then(|(day, phase)| Some((day, self.fees_from(day, phase)?))),
            currency: self.catalogue.currency,
            ends_on: self.end(),
            next,
            parent: self.parent.clone(),
        }
    }

    /// The position of the first phase that has not ended by a day.
    fn position(&self, day: Timestamp) -> usize {
        self.phases.partition_point(|phase| phase.span.end() <= day)
    }

    /// Whether a phase does not continue the period, or the trial, of the one before.
    fn starts_new_periods(&self, at: usize) -> bool {
        let Some((before, phase)) = at.checked_sub(1).map(|before| (&self.phases[before], &self.phases[at])) else {
            return true;
        };
        let is_trial = |phase: &Phase<'_>| phase.span.from < phase.trial_end;
        let periods = |phase: &Phase<'_>| (!is_trial(phase)).then_some((phase.anchor, phase.plan.period));
        periods(before) != periods(phase)
    }

    /// The first day of the trial or the period in progress.
    fn period_start(&self, at: usize, day: Timestamp) -> Option<Timestamp> {
        let first = self.phases[(0..=at).rfind(|at| self.starts_new_periods(*at))?].span.from;
        let phase = &self.phases[at];
        match phase.status {
            PhaseStatus::Trial => Some(first),
            PhaseStatus::Active if is_pack(phase.plan) => Some(first),
            PhaseStatus::Active => Some(first.max(phase.anchor.period(phase.plan.period, day).from)),
            PhaseStatus::Paused => None,
        }
    }

    /// The recurring fees of the period that begins on a day. A short first period is prorated.
    fn fees_from(&self, day: Timestamp, phase: &Phase<'_>) -> Option<Money> {
        let period = Period { from: day, ..phase.anchor.period(phase.plan.period, day) };
        let span = Span { from: day, to: None };
        let (schedule, mut parts) = (Schedule::anchored(span, span, phase.anchor), Vec::new());
        for charge in phase.plan.fees.iter().filter(|charge| charge.fee.period != FeePeriod::Once) {
            parts.extend(charge.fee.due_in(&period, charge.quantity(phase.seats), &schedule, period.until, false)?);
        }
        self.catalogue.rounding.round(checked_sum(parts.iter().map(|part| part.amount))?)
    }
}

/// One summary for each subscription id: of the running subscription, else of the next one, else of the last one.
/// The `histories` are sorted by their start.
pub fn summaries(histories: &[SubscriptionHistory<'_>], day: Timestamp) -> Vec<SubscriptionSummary> {
    let mut by_name = BTreeMap::new();
    for history in histories {
        let shown: &mut &SubscriptionHistory<'_> = by_name.entry(&history.name).or_insert(history);
        if shown.position(day) == shown.phases.len() {
            *shown = history;
        }
    }
    by_name.into_values().map(|history| history.summary(day)).collect()
}

pub fn day_of(time: Timestamp) -> Timestamp {
    Timestamp(time.0.div_euclid(DAY) * DAY)
}

/// A reservation has nothing to renew, and neither has a plan that is paid for once and grants its units once.
fn is_pack(plan: &Plan) -> bool {
    let mut periods =
        plan.fees.iter().map(|fee| fee.fee.period).chain(plan.allowances.iter().map(|units| units.period));
    plan.reservation.is_some() || !plan.fees.is_empty() && periods.all(|period| period == FeePeriod::Once)
}
