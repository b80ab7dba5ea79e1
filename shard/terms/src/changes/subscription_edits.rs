//! Writes a subscription request into a customer's subscriptions.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;

use super::request::SubscriptionRequest;
use crate::document::SubscriptionStatus::{Cancelled, Reinstated};
use crate::document::{ChangeDocument, SubscriptionDocument};
use crate::subscriptions::compile_reservation::{FIXED_RESERVATION_HELP, fixed_reservation, is_whole_hour};
use crate::subscriptions::subscription::{SubscribedItem, Subscription};
use crate::subscriptions::timeline::{Phase, first_difference, first_version, timeline};

/// From this many changes on one day, a change overwrites the previous one if it repeats all of its fields.
const DAILY_CHANGES_KEPT: usize = 8;

impl SubscriptionRequest {
    /// Those of `all` subscriptions that the request names, with their parents and their add-ons.
    pub fn related(&self, all: &[SubscriptionDocument]) -> Vec<SubscriptionDocument> {
        let parent = if let SubscriptionRequest::Start(new) = self { new.parent.as_deref() } else { None };
        let is_named =
            |known: &&SubscriptionDocument| parent.into_iter().chain([self.target().0]).any(|id| known.is_called(id));
        let named = Vec::from_iter(all.iter().filter(is_named));
        let is_related = |known: &&SubscriptionDocument| {
            named.iter().any(|other| {
                other.id == known.id
                    || other.parent.as_ref() == Some(&known.id)
                    || known.parent.as_ref() == Some(&other.id)
            })
        };
        all.iter().filter(is_related).cloned().collect()
    }
}

/// Edits the plan subscriptions of one contract version.
pub struct SubscriptionEditor<'a, 'c> {
    pub root: &'a AccountId,
    pub subscriptions: &'a mut Vec<SubscriptionDocument>,
    pub catalogue: &'c Catalogue,
    pub calendar: &'a Calendar,
}

impl<'c> SubscriptionEditor<'_, 'c> {
    /// Returns the position of the subscription concerned.
    pub fn apply(&mut self, request: &SubscriptionRequest) -> Result<usize, Refusal> {
        let (name, day) = request.target();
        let all = &*self.subscriptions;
        let mut named = Vec::from_iter((0..all.len()).filter(|at| all[*at].is_called(name)));
        named.sort_by_key(|at| all[*at].from);
        if let SubscriptionRequest::Start(new) = request {
            let parent = new.parent.as_ref().map(|parent| self.running(parent, day)).transpose()?;
            let at_once = new.at_once || parent.is_some_and(|parent| parent.at_once);
            let parent = parent.map(|parent| parent.id.clone());
            let versions = new.plan.as_ref().map_or(&[][..], |plan| self.catalogue.plan(plan));
            let sold = first_version(versions, new.version, self.calendar.written(day), self.calendar);
            let version = sold.filter(|plan| plan.reservation.is_some()).map(|plan| plan.effective);
            return self.start(&SubscriptionDocument { parent, at_once, version, ..new.clone() }, &named);
        }

        let current = named.iter().rposition(|at| all[*at].from <= day).unwrap_or_default();
        let Some(&at) = named.get(current) else {
            let detail = format!(
                "customer '{}' has no plan subscription with the id '{name:.128}'; start one, or set `id` to one of \
                 the customer's subscriptions",
                self.root
            );
            return Err(Refusal::new(Reason::NotFound, detail));
        };
        let parent = all.iter().find(|other| Some(&other.id) == all[at].parent.as_ref());
        let is_reservation = all[at].plan.iter().any(|plan| self.catalogue.is_reservation(plan));
        if all[at].to.into_iter().chain(parent.map(|parent| self.end_of(parent))).any(|end| end < day) {
            let help = if is_reservation {
                "to postpone that, change its `to` in the contract"
            } else {
                "start a new subscription"
            };
            return Err(conflict(format!("subscription {name} ended before {}; {help}", day.date())));
        }
        let restart = named.get(current + 1).map(|next| all[*next].from);
        match request {
            SubscriptionRequest::Change(..) if is_reservation => {
                let detail = format!("{}; {FIXED_RESERVATION_HELP}", fixed_reservation(name));
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
            SubscriptionRequest::Change(_, change) => {
                let at_period_end = change.at_period_end && self.would_skip_period(&all[at], change);
                self.change(at, &ChangeDocument { at_period_end, ..change.clone() })
            }
            _ => self.end(at, day, is_reservation)?,
        }
        match restart.filter(|restart| *restart < self.end_of(&self.subscriptions[at])) {
            Some(restart) => Err(conflict(format!(
                "subscription {name} starts again on {0}, so it cannot run past that day; date the change {0} or later",
                restart.date()
            ))),
            None => Ok(at),
        }
    }

    /// The phases of a subscription. An invalid one has none.
    pub fn phases(&self, subscription: &SubscriptionDocument) -> Vec<Phase<'c>> {
        match subscription.read(self.root, self.subscriptions) {
            Some(Subscription { what: SubscribedItem::Plan(plan), span, .. }) => {
                timeline(&plan, &span, self.catalogue, self.calendar)
            }
            _ => Vec::new(),
        }
    }

    /// The first day on which a subscription no longer runs.
    pub fn end_of(&self, subscription: &SubscriptionDocument) -> Timestamp {
        self.phases(subscription).last().map_or(subscription.from, |last| last.span.end())
    }

    /// The subscription that calls know by a `name`, and that runs on a day.
    fn running(&self, name: &str, day: Timestamp) -> Result<&SubscriptionDocument, Refusal> {
        let mut named = self.subscriptions.iter().filter(|known| known.is_called(name));
        let found = named.find(|known| known.from <= day && day < self.end_of(known));
        found.ok_or_else(|| {
            let detail = format!(
                "customer '{}' has no subscription '{name:.128}' that runs on {}; check `parent`, or start that \
                 subscription before its add-on",
                self.root,
                day.date()
            );
            Refusal::new(Reason::NotFound, detail)
        })
    }

    /// Whether a change needs `at_period_end` to keep the period that is running on its day.
    fn would_skip_period(&self, known: &SubscriptionDocument, change: &ChangeDocument) -> bool {
        let phases_with = |at_period_end: Option<bool>| {
            let mut changed = known.clone();
            changed.changes.retain(|earlier| earlier.from <= change.from);
            changed
                .changes
                .extend(at_period_end.map(|at_period_end| ChangeDocument { at_period_end, ..change.clone() }));
            self.phases(&changed)
        };
        let immediate = phases_with(Some(false));
        [None, Some(true)].into_iter().all(|other| first_difference(&immediate, &phases_with(other)).is_some())
    }

    /// `named` are the subscriptions that already have the id, oldest first.
    fn start(&mut self, new: &SubscriptionDocument, named: &[usize]) -> Result<usize, Refusal> {
        let all = &*self.subscriptions;
        let Some(&latest) = named.last() else { return Ok(self.push(new.clone())) };
        let is_repeated = |at: &&usize| {
            let known = &all[**at];
            let start = if known.restarts.is_some() { restart_of(new, known, known.id.clone()) } else { new.clone() };
            let is_same = start
                == SubscriptionDocument {
                    to: None,
                    changes: Vec::new(),
                    by_plan_month: new.by_plan_month,
                    version: new.version,
                    ..known.clone()
                };
            let is_cancelled = known.cancellation().is_some_and(|cancellation| cancellation.from <= new.from);
            let is_withdrawn = known.to == Some(known.from);
            !is_cancelled
                && !is_withdrawn
                && (is_same || known.to.is_none() && known.changes.contains(&reinstatement(new)))
        };
        if let Some(at) = named.iter().rfind(is_repeated) {
            return Ok(*at);
        }

        let (known, end) = (&all[latest], self.end_of(&all[latest]));
        if end <= self.calendar.written(new.from) || known.to == Some(known.from) {
            let number = known.id.rsplit_once('~').and_then(|(_, number)| number.parse::<u16>().ok()).unwrap_or(1);
            let mut ids = (u32::from(number) + 1..).map(|number| format!("{}~{number}", new.id));
            let id = ids.find(|id| all.iter().all(|other| other.id != *id)).expect("the numbers do not end");
            return Ok(self.push(restart_of(new, known, id)));
        }

        // The period is already paid for, so the subscription continues instead of being charged again.
        let is_ending = known.cancellation().map_or(known.to.is_some(), |cancellation| cancellation.from <= new.from);
        let has_reservation = known.plan.iter().chain(&new.plan).any(|plan| self.catalogue.is_reservation(plan));
        if has_reservation {
            return Err(conflict(format!(
                "customer '{}' already has subscription {}; reservations add up and replace no plan, so use another `id`",
                self.root, new.id
            )));
        }
        if !is_ending || new.from < known.from {
            let phases = self.phases(known);
            let phase = phases.iter().rfind(|phase| phase.span.from <= new.from).or(phases.first());
            let plan = phase.map(|phase| phase.plan.name.as_str()).or(known.plan.as_deref()).unwrap_or_default();
            return Err(conflict(format!(
                "customer '{}' is already subscribed to plan {plan}, from {}; to switch plans, change that \
                 subscription; to add a second plan, start it with an `id` other than '{}'",
                self.root,
                known.from.date(),
                new.id
            )));
        }
        let account = known.account.as_ref().or(known.payer.as_ref()).unwrap_or(self.root);
        if new.account.as_ref().is_some_and(|new| new != account)
            || new.at_once && !known.at_once
            || new.parent.is_some() && new.parent != known.parent
            || new.trial_until.is_some_and(|day| Some(day) != known.trial_until)
        {
            return Err(conflict(format!(
                "subscription {} runs until {} with another `account`, `at_once`, `parent` or `trial_until`; omit that \
                 field, or start the subscription on that day",
                new.id,
                end.date()
            )));
        }
        self.subscriptions[latest].to = None;
        self.change(latest, &reinstatement(new));
        Ok(latest)
    }

    fn push(&mut self, subscription: SubscriptionDocument) -> usize {
        self.subscriptions.push(subscription);
        self.subscriptions.len() - 1
    }

    fn change(&mut self, at: usize, change: &ChangeDocument) {
        let changes = &mut self.subscriptions[at].changes;
        let position = changes.partition_point(|known| known.from <= change.from);
        let is_busy_day = position >= DAILY_CHANGES_KEPT && changes[position - DAILY_CHANGES_KEPT].from == change.from;
        if is_busy_day && overrides(change, &changes[position - 1]) {
            changes[position - 1] = change.clone();
            return;
        }
        changes.insert(position, change.clone());

        // Changes that were scheduled for after the end must not block a cancellation.
        if change.status == Some(Cancelled) && position + 1 < changes.len() {
            let scheduled = changes.split_off(position + 1);
            let end = self.end_of(&self.subscriptions[at]);
            self.subscriptions[at].changes.extend(scheduled.into_iter().filter(|later| later.from < end));
        }
    }

    fn end(&mut self, at: usize, day: Timestamp, is_reservation: bool) -> Result<(), Refusal> {
        let (subscription, calendar) = (&mut self.subscriptions[at], self.calendar);
        let (unit, is_whole) =
            if is_reservation { ("hour", is_whole_hour(day, calendar)) } else { ("day", day.0 % DAY == 0) };
        if !is_whole {
            let detail =
                format!("subscription {} cannot end at {day}; use the start of the customer's {unit}", subscription.id);
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        let has_begun = calendar.written_hour(subscription.from) < calendar.written_hour(day);
        if !has_begun && !is_reservation {
            let detail = format!(
                "subscription {} starts on {} and must last at least one day; set `from` to a later day to end the \
                 subscription, then issue a credit note to cancel its charges",
                subscription.id,
                subscription.from.date()
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        subscription.to = Some(if has_begun { day } else { subscription.from });
        Ok(())
    }
}

/// A returning customer is billed as promptly as before, and gets a second trial only if the request asks for one.
fn restart_of(new: &SubscriptionDocument, earlier: &SubscriptionDocument, id: String) -> SubscriptionDocument {
    let (restarts, trial_until) = (Some(new.id.clone()), new.trial_until.or(Some(new.from)));
    SubscriptionDocument { id, restarts, trial_until, at_once: new.at_once || earlier.at_once, ..new.clone() }
}

fn reinstatement(new: &SubscriptionDocument) -> ChangeDocument {
    let (plan, seats) = (new.plan.clone(), new.seats.clone());
    ChangeDocument { from: new.from, plan, seats, status: Some(Reinstated), ..ChangeDocument::default() }
}

fn overrides(later: &ChangeDocument, earlier: &ChangeDocument) -> bool {
    let fields = |change: &ChangeDocument| {
        (change.plan.is_some(), change.seats.is_some(), change.trial_until.is_some(), change.settle, change.status)
    };
    later.status.is_none() && fields(later) == fields(earlier)
}

fn conflict(detail: String) -> Refusal {
    Refusal::new(Reason::VersionConflict, detail)
}
