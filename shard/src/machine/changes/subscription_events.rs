//! Raises an event when a plan subscription starts, renews, changes or ends.
//!
//! A customer stores the day up to which its events were raised. The events of later days follow from its timelines,
//! and the scheduler asks for them when such a day begins. A command that alters the timelines first raises the events
//! of the old ones up to today, and then one for each difference that it makes today.
//!
//! Imported customers on plain terms have no stored day. They get one only while a change or an end is scheduled, and
//! their renewals raise no events.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, MINUTE, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::{EventKind, SubscriptionEvent, Transition};
use reckoner_terms::subscriptions::history::{SubscriptionHistory, SubscriptionSummary, day_of, summaries};
use reckoner_terms::subscriptions::timeline::{Phase, PhaseStatus};

use crate::machine::command::Done;
use crate::machine::customers::amendment::CatalogueOf;
use crate::machine::record::customer::Customer;
use crate::machine::state::{AutomaticBills, RootRow, State};

/// An imported customer with more accounts raises events for its renewals.
const PLAIN_ACCOUNTS_MAX: usize = 100;

/// A call that has changed a subscription.
pub(super) struct SubscriptionCall<'a> {
    /// The id of the subscription in the contract.
    pub id: &'a str,
    pub effective: Timestamp,
    pub quote: Option<(Box<str>, Money, Currency)>,
}

impl RootRow {
    /// The customer's plan subscriptions as of a local day, by id.
    pub fn subscriptions(&self, catalogue: &Catalogue, day: Timestamp) -> Vec<SubscriptionSummary> {
        summaries(&self.histories(catalogue, day), day)
    }

    /// When the customer's next subscription event is due. `None` if none is to come.
    pub(in crate::machine) fn subscription_events_due(
        &self,
        now: Timestamp,
        catalogue_of: CatalogueOf<'_>,
    ) -> Option<Timestamp> {
        let raised_until = self.events_until();
        if self.halted.is_some() || !self.may_have_subscription_events() {
            return None;
        }
        // A restored shard compiles its catalogues with its first entry.
        let Some(catalogue) = catalogue_of(CycleId::LAST) else { return Some(Timestamp(now.0.saturating_add(MINUTE))) };
        let day = raised_until.unwrap_or_else(|| self.today(now));
        let next = self.next_event_day(&self.histories(&catalogue, day), day);
        match (raised_until, next) {
            (Some(_), Some(next)) => Some(self.hierarchy.calendar.instant(next)),
            (None, None) => None,
            // Only the stored day has to be set or cleared, as after an upgrade or a new plan version.
            _ => Some(now),
        }
    }

    pub(in crate::machine) fn may_have_subscription_events(&self) -> bool {
        self.events_until().is_some() || self.reports_renewals() && self.has_plans()
    }

    /// Has the events of an imported customer begin after the day of its import.
    pub(in crate::machine) fn skip_subscription_events(&mut self, now: Timestamp) {
        if self.has_plans() {
            Arc::make_mut(&mut self.cycles).schedule.events_until = Some(Day::of(self.today(now)).0);
        }
    }

    fn today(&self, now: Timestamp) -> Timestamp {
        day_of(self.hierarchy.calendar.local(now))
    }

    fn events_until(&self) -> Option<Timestamp> {
        self.cycles.schedule.events_until.map(|day| Day(day).start())
    }

    fn reports_renewals(&self) -> bool {
        self.cycles.schedule.reports_renewals || !(self.was_imported() && self.has_plain_terms())
    }

    /// Whether it has one payer, calendar months in UTC, no end date, and no bills between its closes.
    pub(in crate::machine) fn has_plain_terms(&self) -> bool {
        let Hierarchy { root, calendar, interim, .. } = &*self.hierarchy;
        self.hierarchy.payers() == std::slice::from_ref(root)
            && calendar.is_default()
            && interim.is_none()
            && self.hierarchy.ends_on.is_none()
            && self.hierarchy.accounts().len() <= PLAIN_ACCOUNTS_MAX
            && self.contracts.iter().all(|version| version.automatic == AutomaticBills::default())
    }

    /// Most customers without plans are recognised without reading their contracts.
    fn has_plans(&self) -> bool {
        self.contracts.iter().any(|version| version.may_have_plans())
    }

    /// The subscriptions of the contract versions from a day on, by start. The newest version of each counts.
    fn histories<'c>(&self, catalogue: &'c Catalogue, day: Timestamp) -> Vec<SubscriptionHistory<'c>> {
        let mut histories = Vec::new();
        for version in self.versions_from(self.hierarchy.calendar.cycle_of(day)).into_iter().rev() {
            histories.extend(SubscriptionHistory::all_in(
                &version.subscriptions(),
                version.until,
                &self.hierarchy,
                catalogue,
            ));
        }
        histories.sort_by(|one, other| one.id.cmp(&other.id));
        histories.dedup_by(|later, first| later.id == first.id);
        histories.sort_by_key(|history| history.start);
        histories
    }

    fn next_event_day(&self, histories: &[SubscriptionHistory<'_>], day: Timestamp) -> Option<Timestamp> {
        let renewing = histories.iter().filter(|_| self.reports_renewals());
        let renewals = renewing.filter_map(|history| Some(history.next_renewal(day)?.0));
        histories.iter().filter_map(|history| history.next_transition(day)).chain(renewals).min()
    }

    /// The events of the days after the stored one, up to `today`.
    fn scheduled_events(&self, histories: &[SubscriptionHistory<'_>], today: Timestamp) -> Vec<EventKind> {
        let (mut events, Some(mut previous)) = (Vec::new(), self.events_until()) else { return Vec::new() };
        while let Some(day) = self.next_event_day(histories, previous).filter(|day| *day <= today) {
            for history in histories {
                let (before, after) = (history.phase_on(previous), history.phase_on(day));
                let renews = before.is_some() && self.reports_renewals() && history.renews_on(day);
                let transitions = transition(before, after).into_iter().chain(renews.then_some(Transition::Renewal));
                events.extend(transitions.map(|transition| event(history, transition, day, day)));
            }
            previous = day;
        }
        events
    }

    /// The events for the differences that a command makes `today`. The event of a `call` describes its change.
    fn immediate_events(
        &self,
        [old, new]: [&[SubscriptionHistory<'_>]; 2],
        today: Timestamp,
        call: Option<SubscriptionCall<'_>>,
    ) -> Vec<EventKind> {
        let (mut unmatched, mut events) =
            (BTreeMap::from_iter(old.iter().map(|history| (&history.id, history))), Vec::new());
        for history in new {
            let earlier = unmatched.remove(&history.id);
            let (before, after) = (earlier.and_then(|earlier| earlier.phase_on(today)), history.phase_on(today));
            let request = call.as_ref().filter(|call| call.id == history.id.as_str()).and_then(|call| {
                let (action, due, currency) = call.quote.clone()?;
                Some(event(history, Transition::Request(action, due, currency), call.effective, today))
            });
            let change = transition(before, after).and_then(|transition| match transition {
                Transition::Start => Some((transition, history.start)),
                Transition::End => Some((transition, history.end().unwrap_or(today).min(today))),
                _ => after.filter(|_| request.is_none()).map(|phase| (transition, phase.span.from)),
            });
            // A subscription that was paused on its renewal day may have renewed before that.
            let renews = before.is_some_and(|phase| phase.status != PhaseStatus::Paused)
                && self.reports_renewals()
                && history.renews_on(today)
                && !earlier.is_some_and(|earlier| earlier.renews_on(today));
            let transitions = change.into_iter().chain(renews.then_some((Transition::Renewal, today)));
            events.extend(request.into_iter().chain(transitions.map(|(kind, from)| event(history, kind, from, today))));
        }
        let removed = unmatched.into_values().filter(|history| history.phase_on(today).is_some());
        removed.map(|history| event(history, Transition::End, today, today)).chain(events).collect()
    }
}

impl State {
    /// Runs a command that may alter the subscriptions of a customer, and raises their events.
    pub(in crate::machine) fn with_subscription_events(
        &mut self,
        root: Option<&AccountId>,
        command: impl FnOnce(&mut State) -> Result<Done, Refusal>,
    ) -> Result<Done, Refusal> {
        let Some(root) = root.filter(|_| supports(self.machine, Feature::CustomerChanges)) else {
            return command(self);
        };
        let before = self.subscriber(root);
        let done = command(self)?;
        if done != Done::Unchanged {
            self.raise_subscription_events(root, before.as_ref(), None);
        }
        Ok(done)
    }

    pub(in crate::machine) fn raise_due_subscription_events(&mut self, root: &AccountId) -> Result<Done, Refusal> {
        let (live, number) = self.root_mut(root)?;
        let before = live.data.roots.row(number).clone();
        let is_changed = self.raise_subscription_events(root, Some(&before), None);
        Ok(if is_changed { Done::Changed } else { Done::Unchanged })
    }

    /// From now on, the renewals of a customer with a plan raise events.
    pub(super) fn report_renewals(&mut self, root: &AccountId) {
        if supports(self.machine, Feature::CustomerChanges)
            && self.subscriber(root).is_some()
            && let Ok((live, number)) = self.root_mut(root)
        {
            Arc::make_mut(&mut live.row_mut(number).cycles).schedule.reports_renewals = true;
        }
    }

    /// Raises the events that have happened since the customer was as it is in `before`, which is `None` if it had no
    /// plans. Returns whether the state has changed.
    pub(super) fn raise_subscription_events(
        &mut self,
        root: &AccountId,
        before: Option<&RootRow>,
        call: Option<SubscriptionCall<'_>>,
    ) -> bool {
        let row = self.customer(root).filter(|_| supports(self.machine, Feature::CustomerChanges)).map(Customer::row);
        let Some(row) = row.filter(|row| before.is_some() || row.has_plans()) else { return false };
        let Some(catalogue) = self.catalogue_of(&row.hierarchy.catalogue, root, CycleId::LAST) else { return false };
        let raised_until = before.and_then(RootRow::events_until);
        let today = row.today(self.stamp).max(raised_until.unwrap_or(Timestamp::FIRST));

        let old = before.map_or(Vec::new(), |before| before.histories(&catalogue, raised_until.unwrap_or(today)));
        let new = row.histories(&catalogue, today);
        let mut events = before.map_or(Vec::new(), |before| before.scheduled_events(&old, today));
        events.extend(row.immediate_events([&old, &new], today, call));
        let events_until = row.next_event_day(&new, today).map(|_| Day::of(today).0);
        if events.is_empty() && events_until == row.cycles.schedule.events_until {
            return false;
        }

        let Ok((live, number)) = self.root_mut(root) else { return false };
        Arc::make_mut(&mut live.row_mut(number).cycles).schedule.events_until = events_until;
        events.into_iter().for_each(|event| self.tell(root, event));
        true
    }

    /// A copy of a customer that has plans.
    pub(super) fn subscriber(&self, root: &AccountId) -> Option<RootRow> {
        Some(self.customer(root)?.row()).filter(|row| row.has_plans()).map(|row| row.into_owned())
    }

    fn customer(&self, root: &AccountId) -> Option<&Customer> {
        let roots = &self.slots[usize::from(slot_of(root.as_str()).0)].as_ref()?.data.roots;
        roots.get(roots.number_of(root)?)
    }
}

/// A new version of the same plan is no transition.
fn transition(before: Option<&Phase<'_>>, after: Option<&Phase<'_>>) -> Option<Transition> {
    match (before, after) {
        (None, None) => None,
        (None, Some(_)) => Some(Transition::Start),
        (Some(_), None) => Some(Transition::End),
        (Some(old), Some(new)) if (old.status, new.status) == (PhaseStatus::Trial, PhaseStatus::Active) => {
            Some(Transition::TrialEnd)
        }
        (Some(old), Some(new)) => ((&old.plan.name, old.seats, old.status) != (&new.plan.name, new.seats, new.status))
            .then_some(Transition::Update),
    }
}

/// An event that takes effect on the day `from`, and describes the subscription as of `today`.
fn event(history: &SubscriptionHistory<'_>, transition: Transition, from: Timestamp, today: Timestamp) -> EventKind {
    let SubscriptionSummary { id, account, plan, seats, status, renewal, ends_on, next, parent, .. } =
        history.summary(today);
    let is_end = transition == Transition::End;
    EventKind::PlanSubscription(Box::new(SubscriptionEvent {
        id,
        transition,
        from: Day::of(from),
        plan,
        seats,
        status: if is_end { "ended" } else { status }.into(),
        account,
        parent,
        renews_on: renewal.filter(|_| !is_end).map(|(day, _)| Day::of(day)),
        ends_on: if is_end { Some(from) } else { ends_on }.map(Day::of),
        next: next.filter(|_| !is_end).map(|(_, plan, seats)| (plan, seats)),
    }))
}
