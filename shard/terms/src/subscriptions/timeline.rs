//! The course of a subscription to a plan: which version and how many seats it has when, and how each change was
//! settled (docs/pricing/rules/plans.md). It follows from the contract and the catalogue alone. All times are local
//! days, or the hours of a reservation.

use ethnum::I256;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::anchor::{Anchor, months_after};
use reckoner_core::pricing::catalogue::{Catalogue, Plan, PlanFee};
use reckoner_core::pricing::document::fee::FeePeriod;
use reckoner_core::pricing::document::plan::{Audience, PlanAnchor};

use super::subscription::{Change, PlanSubscription};
use crate::document::Settle;

/// A time in which nothing of a subscription changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phase<'c> {
    pub span: Span,
    pub plan: &'c Plan,
    pub seats: Quantity,
    pub status: PhaseStatus,
    pub anchor: Anchor,
    /// The first paid day on a plan of this name.
    pub joined: Timestamp,
    /// How the change that began it was settled; never [`Settle::Next`].
    pub settle: Settle,
    /// It is paid for from this day on, as far as that lies in its first period. Only the difference reaches back.
    pub since: Timestamp,
    /// The first day after the latest trial that has begun, or else the subscription's first day.
    pub trial_end: Timestamp,
}

impl Phase<'_> {
    /// The end of the plan's fixed term, at the time of day at which that began.
    pub fn term_end(&self) -> Option<Timestamp> {
        self.plan.months.map(|months| Timestamp(months_after(self.joined, months).0 + self.joined.0.rem_euclid(DAY)))
    }

    /// A plan's term and its discounts count from its first paid day, which moves too unless it is before `day`.
    fn move_trial_end(&mut self, day: Timestamp, until: Timestamp) {
        self.trial_end = until;
        if self.joined >= day {
            self.joined = until;
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PhaseStatus {
    /// No recurring fee is due.
    Trial,
    Active,
    /// Nothing of the plan counts.
    Paused,
}

impl PhaseStatus {
    /// The name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            PhaseStatus::Trial => "trial",
            PhaseStatus::Active => "active",
            PhaseStatus::Paused => "paused",
        }
    }
}

/// The phases of a subscription, each beginning where the one before ends. There are none where the catalogue lacks
/// its first plan, or where it ends on its first day. The `span` is that of its document.
pub fn timeline<'c>(
    own: &PlanSubscription,
    span: &Span,
    catalogue: &'c Catalogue,
    calendar: &Calendar,
) -> Vec<Phase<'c>> {
    let span = &span.written_hours(calendar);
    let Some(mut walk) = Walk::begin(own, span, catalogue, calendar) else { return Vec::new() };
    let (mut phases, mut changes) = (Vec::<Phase<'c>>::new(), own.changes.iter().peekable());
    let parent_end = own.parent.as_ref().and_then(|parent| {
        let phases = timeline(parent.plan()?, &parent.span, catalogue, calendar);
        Some(phases.last().map_or(span.from, |last| last.span.end()))
    });
    let (mut day, latest_end) = (span.from, span.end().min(parent_end.unwrap_or(Timestamp(i64::MAX))));
    while day < NEVER {
        let change = changes.next_if(|change| change.from <= day);
        let (mut renews, planned_end) = (walk.next_period(day) == day, walk.now.trial_end);
        if let Some(until) = change.and_then(|change| change.trial_until) {
            walk.set_trial_end(day, until);
            let of_trial =
                phases.iter_mut().rev().take_while(|phase| day <= planned_end && phase.trial_end == planned_end);
            of_trial.for_each(|phase| phase.move_trial_end(day, walk.now.trial_end));
            renews |= walk.next_period(day) == day;
        }
        walk.step(day, change, renews);
        let end = walk.end().min(latest_end);
        let is_over = end <= day;
        if is_over || phases.last().is_none_or(|last| last.span.from != walk.now.span.from) {
            phases.last_mut().into_iter().for_each(|last| last.span.to = Some(day));
            if is_over {
                break;
            }
            phases.push(walk.now);
        }
        day = walk.next_event(day).min(end).min(changes.peek().map_or(NEVER, |change| change.from));
    }
    phases
}

/// The first day on which any two timelines differ.
pub fn first_difference(one: &[Phase<'_>], other: &[Phase<'_>]) -> Option<Timestamp> {
    // During a trial the anchor only says when that will end.
    let terms = |own: &Phase<'_>| {
        let anchor = Some(own.anchor).filter(|_| own.status != PhaseStatus::Trial);
        (own.span.from, own.plan.hash, own.seats, own.status, own.settle, own.since, anchor)
    };
    (0..one.len().max(other.len())).find_map(|at| match (one.get(at), other.get(at)) {
        (Some(one), Some(other)) if terms(one) != terms(other) => Some(one.span.from.min(other.span.from)),
        (Some(one), Some(other)) => (one.span.to != other.span.to).then(|| one.span.end().min(other.span.end())),
        (one, other) => one.or(other).map(|phase| phase.span.from),
    })
}

const NEVER: Timestamp = Timestamp::END;

/// A plan or a number of seats that somebody asked for.
#[derive(Clone, Copy, Default)]
struct Wish<'c> {
    versions: Option<&'c [Plan]>,
    seats: Option<Quantity>,
}

impl<'c> Wish<'c> {
    fn or(self, other: Wish<'c>) -> Wish<'c> {
        Wish { versions: self.versions.or(other.versions), seats: self.seats.or(other.seats) }
    }

    fn is_empty(&self) -> bool {
        self.versions.is_none() && self.seats.is_none()
    }
}

/// A subscription on its way from one event to the next.
struct Walk<'w, 'c> {
    catalogue: &'c Catalogue,
    calendar: &'w Calendar,
    first_day: Timestamp,
    now: Phase<'c>,
    is_paused: bool,
    /// It takes effect with the next period.
    waiting: Wish<'c>,
    /// The day on which a cancellation takes effect.
    cancelled: Timestamp,
}

impl<'w, 'c> Walk<'w, 'c> {
    fn begin(own: &PlanSubscription, span: &Span, catalogue: &'c Catalogue, calendar: &'w Calendar) -> Option<Self> {
        let (first_day, versions) = (span.from, catalogue.plan(&own.plan));
        let plan = first_version(versions, own.version, first_day, calendar)?;
        let trial_end = own.trial_until.filter(|_| plan.reservation.is_none());
        let trial_end = trial_end.unwrap_or(days_after(first_day, plan.trial_days)).max(first_day);
        let now = Phase {
            span: Span { from: first_day, to: None },
            plan,
            seats: own.seats,
            status: if trial_end > first_day { PhaseStatus::Trial } else { PhaseStatus::Active },
            anchor: anchor_of(plan, trial_end, calendar),
            joined: trial_end,
            settle: Settle::Time,
            since: first_day,
            trial_end,
        };
        let waiting = Wish::default();
        Some(Walk { catalogue, calendar, first_day, now, is_paused: false, waiting, cancelled: NEVER })
    }

    /// Whether a trial runs on a day, or has its first paid day then.
    fn is_trial(&self, day: Timestamp) -> bool {
        day <= self.now.trial_end && self.now.trial_end > self.first_day
    }

    /// Starts, extends or shortens a trial on a day. A cancellation that waits for the trial's end moves with it.
    fn set_trial_end(&mut self, day: Timestamp, until: Timestamp) {
        if until <= day && !self.is_trial(day) {
            return;
        }
        if self.is_trial(day) && self.cancelled == self.now.trial_end {
            self.cancelled = until;
        }
        self.now.move_trial_end(day, until);
        self.now.anchor = anchor_of(self.now.plan, until, self.calendar);
    }

    /// Lets a day begin: what waited for it, its change, and a new version of the plan.
    fn step(&mut self, day: Timestamp, change: Option<&Change>, mut renews: bool) {
        let mut wish = if renews { std::mem::take(&mut self.waiting) } else { Wish::default() };
        if renews && change.is_some_and(|change| change.at_period_end) {
            self.enter(day, std::mem::take(&mut wish), Settle::Time, true);
            renews = false;
        }
        let mut settle = Settle::Time;
        if let Some(change) = change {
            let versions = change.plan.as_ref().map(|name| self.catalogue.plan(name));
            let asked = Wish { versions: versions.filter(|own| !own.is_empty()), seats: change.seats };
            let chosen = change.settle.unwrap_or(if self.is_up(asked, day) { Settle::Time } else { Settle::Next });
            let is_paid = self.now.status == PhaseStatus::Active && day > self.first_day && day >= self.now.trial_end;
            if chosen == Settle::Next && is_paid && !renews {
                self.waiting = asked.or(self.waiting);
            } else {
                self.waiting.versions.take_if(|_| asked.versions.is_some());
                self.waiting.seats.take_if(|_| asked.seats.is_some());
                (wish, settle) = (asked.or(wish), if is_paid && !asked.is_empty() { chosen } else { Settle::Time });
            }
        }
        self.is_paused = change.and_then(|change| change.pauses).unwrap_or(self.is_paused);
        self.enter(day, wish, settle, renews);
        if let Some((change, cancels)) = change.and_then(|change| Some((change, change.cancels?))) {
            self.cancelled = if cancels { self.end_by_notice(day, change) } else { NEVER };
        }
    }

    /// Begins a phase where anything is different from a day on.
    fn enter(&mut self, day: Timestamp, wish: Wish<'c>, settle: Settle, renews: bool) {
        let status = match (self.is_paused, day < self.now.trial_end) {
            (true, _) => PhaseStatus::Paused,
            (false, true) => PhaseStatus::Trial,
            (false, false) => PhaseStatus::Active,
        };
        let (before, wanted) = (self.now, self.plan_of(wish, day));
        let is_due = |own: &&Plan| takes_effect(own, self.calendar) <= day && (renews || own.audience == Audience::All);
        let plan = self.later_versions(wanted).rfind(is_due).unwrap_or(wanted);
        let seats = wish.seats.unwrap_or(before.seats);
        if (plan.hash, seats, status) == (before.plan.hash, before.seats, before.status) {
            return;
        }

        // The periods go on where they can; the difference needs that, and `full` is for those that can begin anew.
        let begins_anew = settle == Settle::Full && plan.anchor == PlanAnchor::Start;
        let goes_on = (plan.anchor, plan.period) == (before.plan.anchor, before.plan.period) && !begins_anew;
        let paid_day = day.max(before.trial_end);
        let anchor = if goes_on { before.anchor } else { anchor_of(plan, paid_day, self.calendar) };
        let (settle, since) = match settle {
            Settle::Difference if goes_on && status == PhaseStatus::Active => (settle, before.since),
            Settle::Full if begins_anew => (settle, day),
            _ => (Settle::Time, day),
        };
        let joined = if plan.name == before.plan.name { before.joined } else { paid_day };
        self.now =
            Phase { span: Span { from: day, to: None }, plan, seats, status, anchor, joined, settle, since, ..before };
    }

    /// The version that a wish comes to on a day.
    fn plan_of(&self, wish: Wish<'c>, day: Timestamp) -> &'c Plan {
        let other = wish.versions.filter(|versions| versions[0].name != self.now.plan.name);
        other.and_then(|versions| version_on(versions, day, self.calendar)).unwrap_or(self.now.plan)
    }

    /// The versions after one that those who have it get too.
    fn later_versions(&self, plan: &'c Plan) -> impl DoubleEndedIterator<Item = &'c Plan> + use<'c> {
        let versions = self.catalogue.plan(plan.name.as_str()).iter();
        versions.filter(move |own| own.effective > plan.effective && own.audience != Audience::New)
    }

    /// Whether a wish leads to longer periods, or to the same ones for no less money. Within one plan the seats decide,
    /// because volume tiers can make more seats cost less.
    fn is_up(&self, wish: Wish<'c>, day: Timestamp) -> bool {
        let rank = |plan: &Plan, seats| (plan.period, plan.fees.iter().map(|own| yearly(own, seats)).sum::<I256>());
        let (plan, seats) = (self.plan_of(wish, day), wish.seats.unwrap_or(self.now.seats));
        let order = rank(plan, seats).cmp(&rank(self.now.plan, self.now.seats));
        if order.is_ne() && plan.name == self.now.plan.name { seats > self.now.seats } else { order.is_ge() }
    }

    /// The first day, from one on, on which a paid period begins.
    fn next_period(&self, day: Timestamp) -> Timestamp {
        if self.is_trial(day) {
            return self.now.trial_end;
        }
        self.now.anchor.next(self.now.plan.period, day)
    }

    /// A trial needs no notice, and a pause has no period to wait for.
    fn end_by_notice(&self, day: Timestamp, change: &Change) -> Timestamp {
        let earliest = if self.is_trial(day) { day } else { days_after(day, self.now.plan.notice_days) };
        match change.settle {
            _ if self.is_paused => earliest,
            _ if change.at_period_end => self.next_period(earliest.max(days_after(day, 1))),
            None | Some(Settle::Next) => self.next_period(earliest),
            Some(_) => earliest,
        }
    }

    fn end(&self) -> Timestamp {
        self.cancelled.min(self.now.term_end().unwrap_or(NEVER))
    }

    /// The next day on which something happens without a change.
    fn next_event(&self, day: Timestamp) -> Timestamp {
        let tomorrow = days_after(day, 1);
        let versions = self.later_versions(self.now.plan).map(|own| {
            let first = takes_effect(own, self.calendar).max(tomorrow);
            if own.audience == Audience::All { first } else { self.next_period(first) }
        });
        let waiting = (!self.waiting.is_empty()).then(|| self.next_period(tomorrow));
        versions.chain(waiting).chain(Some(self.now.trial_end).filter(|end| *end > day)).min().unwrap_or(NEVER)
    }
}

/// The version with which a subscription starts on a day, unless it was `sold` under that of another date.
pub fn first_version<'c>(
    versions: &'c [Plan],
    sold: Option<Timestamp>,
    day: Timestamp,
    calendar: &Calendar,
) -> Option<&'c Plan> {
    let sold = sold.and_then(|effective| versions.iter().find(|plan| plan.effective == effective));
    sold.or_else(|| version_on(versions, day, calendar))
}

/// The version for whoever comes to a plan on a day. The first stands in before its time.
fn version_on<'c>(versions: &'c [Plan], day: Timestamp, calendar: &Calendar) -> Option<&'c Plan> {
    versions.iter().rfind(|own| takes_effect(own, calendar) <= day).or(versions.first())
}

/// A version waits for the customer's cycle of its month: the cycle before may be priced by a catalogue without it.
fn takes_effect(plan: &Plan, calendar: &Calendar) -> Timestamp {
    if calendar.day() == 1 { plan.effective } else { plan.effective.max(calendar.start(plan.effective.cycle())) }
}

fn anchor_of(plan: &Plan, first_paid_day: Timestamp, calendar: &Calendar) -> Anchor {
    match plan.anchor {
        PlanAnchor::Calendar => Anchor::of_calendar(calendar),
        PlanAnchor::Start => Anchor::on(first_paid_day),
    }
}

fn days_after(day: Timestamp, days: u32) -> Timestamp {
    Timestamp(day.0 + i64::from(days) * DAY)
}

/// What a fee comes to in a year, in steps of 10^-24.
fn yearly(own: &PlanFee, seats: Quantity) -> I256 {
    let periods = match own.fee.period {
        FeePeriod::Once => 0,
        FeePeriod::Day => 365,
        FeePeriod::Week => 52,
        FeePeriod::Month => 12,
        FeePeriod::Quarter => 4,
        FeePeriod::Year => 1,
    };
    I256::from(own.fee.amount.0) * I256::from(own.quantity(seats).0) * I256::new(periods)
}
