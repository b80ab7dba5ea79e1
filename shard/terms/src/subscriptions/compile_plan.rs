//! From a subscription to a plan as it is written to one that counts, checked against the plans of a catalogue.

use reckoner_core::base::money::Quantity;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::compile::ladder::number;
use reckoner_core::pricing::limits::FEE_QUANTITY_MAX;

use super::subscription::{Change, PlanSubscription, Subscription};
use super::timeline::timeline;
use crate::compile::Compiler;
use crate::document::{ChangeDocument, Settle, SubscriptionDocument, SubscriptionStatus};

/// Bytes of the id of a subscription to a plan. Bills number its fees behind it, and a name has 128 at most.
const ID_BYTES_MAX: usize = 100;

/// One change a day for 27 years. A cancellation always has room.
const CHANGES_MAX: usize = 10_000;

/// Each add-on's timeline repeats that of its parent.
const ADD_ONS_MAX: usize = 100;

/// What one day of a timeline costs for each version of a plan, in steps.
const EVENT_STEPS: usize = 20;

impl Compiler<'_> {
    pub(crate) fn subscribed_plan(
        &mut self,
        own: &SubscriptionDocument,
        plan: &str,
        path: &DocumentPath,
    ) -> PlanSubscription {
        let id = &own.id;
        if id.len() > ID_BYTES_MAX || id.contains('/') {
            let help = format!(
                "use an `id` of at most {ID_BYTES_MAX} bytes without '/'; bills use '/' to number the subscription's \
                 fees, for example {id:.20}/1"
            );
            self.problems.error(&path.key("id"), "the id of a plan subscription is too long or contains '/'", help);
        }
        if own.quantity.is_some() {
            let message = format!("subscription {id} sets a quantity for a plan, but only a fee can have a quantity");
            self.problems.error(&path.key("quantity"), message, "use `seats` instead of `quantity`");
        }
        // Only the catalogue tells whether the plan follows days or hours.
        match self.catalogue.map(|catalogue| catalogue.is_reservation(plan)) {
            Some(true) => self.check_reservation(own, path),
            Some(false) => {
                if own.version.is_some() {
                    let message = format!("subscription {id} sets `version`, which only a reservation can have");
                    self.problems.error(&path.key("version"), message, "remove the field");
                }
                if own.to == Some(own.from) {
                    self.check_start_before_end(own, path);
                }
                for (field, day) in [("from", Some(own.from)), ("to", own.to), ("trial_until", own.trial_until)] {
                    day.into_iter().for_each(|day| self.check_day(id, day, &path.key(field)));
                }
            }
            None => (),
        }
        self.check_plan(id, plan, own.from, path);
        let changes_max = CHANGES_MAX + usize::from(own.cancellation().is_some());
        if own.changes.len() > changes_max {
            let message = format!("subscription {id} has more than {CHANGES_MAX} changes");
            self.problems.error(
                &path.key("changes"),
                message,
                "end the subscription at the end of its current period, and start a new one",
            );
        }

        // The changes of one day are one, in which the later ones win.
        let mut changes: Vec<Change> = Vec::new();
        for (index, written) in own.changes.iter().enumerate().take(changes_max) {
            let earliest = changes.last().map_or(own.from, |last| last.from);
            let next = self.change(id, written, earliest, &path.key("changes").index(index));
            match changes.last_mut().filter(|last| last.from == next.from) {
                Some(last) => last.add(next),
                None => changes.push(next),
            }
        }

        let seats = self.seats(own.seats.as_deref(), path).unwrap_or(Quantity::ONE);
        let subscription = PlanSubscription {
            plan: plan.into(),
            version: own.version,
            seats,
            trial_until: own.trial_until,
            changes,
            restarts: own.restarts.as_deref().map(Box::from),
            parent: None,
            by_plan_month: own.by_plan_month,
        };
        // An add-on's scheduled changes must not keep its parent from ending, so they are checked without it.
        self.check_course(own, &subscription, &path.key("changes"));
        self.check_reserved_term(own, &subscription, path);
        let parent = own.parent.as_ref().and_then(|parent| self.parent(id, parent, &path.key("parent")));
        PlanSubscription { parent: parent.map(Box::new), ..subscription }
    }

    fn parent(&mut self, id: &str, parent: &str, path: &DocumentPath) -> Option<Subscription> {
        let all = self.entries.subscriptions;
        let add_ons = all.iter().filter(|other| other.parent.as_deref() == Some(parent)).count();
        let (fault, help) = match all.iter().find(|other| other.id == parent && other.plan.is_some()) {
            None => ("is not a plan subscription of this contract".to_owned(), "list it too, or correct the id"),
            Some(found) if found.parent.is_some() => ("is itself an add-on".to_owned(), "name the main subscription"),
            Some(found) if found.plan.iter().any(|plan| self.is_reservation(plan)) => {
                ("is a reservation".to_owned(), "start the subscription without `parent`")
            }
            Some(_) if add_ons > ADD_ONS_MAX => {
                (format!("has more than {ADD_ONS_MAX} add-ons"), "start the subscription without `parent`")
            }
            Some(found) => {
                self.work.steps(all.len() + EVENT_STEPS * found.changes.len());
                // Its own problems are reported where it is listed.
                return found.read(self.entries.root, all);
            }
        };
        self.problems.error(path, format!("subscription {id} is an add-on to '{parent:.128}', which {fault}"), help);
        None
    }

    /// Refuses on any other subscription what only one to a plan has.
    pub(crate) fn check_no_plan(&mut self, own: &SubscriptionDocument, path: &DocumentPath) {
        if own.seats.is_some() || own.trial_until.is_some() || own.parent.is_some() || !own.changes.is_empty() {
            let message = format!(
                "subscription {} sets `seats`, `trial_until`, `parent` or `changes`, which only a subscription to a \
                 plan supports",
                own.id
            );
            self.problems.error(
                path,
                message,
                "subscribe to a plan instead; to change a fee or SKU subscription, give it an end date (`to`) \
                 and add a new subscription",
            );
        }
    }

    fn change(&mut self, id: &str, own: &ChangeDocument, earliest: Timestamp, path: &DocumentPath) -> Change {
        self.check_day(id, own.from, &path.key("from"));
        if own.from < earliest {
            let message = format!(
                "subscription {id} has a change dated {}, but the subscription's start or previous change is later, on \
                 {}",
                own.from.date(),
                earliest.date()
            );
            self.problems.error(
                &path.key("from"),
                message,
                "list the changes oldest first, on or after the subscription's first day",
            );
        }
        own.plan.iter().for_each(|plan| self.check_plan(id, plan, own.from, path));
        if let Some(plan) = own.plan.as_ref().filter(|plan| self.is_reservation(plan)) {
            let message = format!("subscription {id} cannot switch to plan {plan}, because that is a reservation");
            self.problems.error(&path.key("plan"), message, "start a subscription with another `id`");
        }

        let (switches, cancels) =
            (own.plan.is_some() || own.seats.is_some(), own.status == Some(SubscriptionStatus::Cancelled));
        if !switches && own.status.is_none() && own.trial_until.is_none() {
            let message = format!("the change to subscription {id} on {} is empty", own.from.date());
            self.problems.error(path, message, "set `plan`, `seats`, `status` or `trial_until`");
        }
        if own.at_period_end && !((cancels || switches) && matches!(own.settle, None | Some(Settle::Next))) {
            let message = format!("this change to subscription {id} sets `at_period_end`, but does not wait for it");
            let help = "use `at_period_end` only with a cancellation or a switch whose `settle` is `next` or omitted";
            self.problems.error(&path.key("at_period_end"), message, help);
        }
        if let Some(until) = own.trial_until {
            self.check_trial(id, own, until, path);
        } else if own.settle.is_some_and(|own| !(switches || cancels && matches!(own, Settle::Time | Settle::Next))) {
            let help = "for a cancellation, set `settle` to `time` or `next`; to pause, resume or reinstate the \
                        subscription, remove `settle` (a pause is always prorated)";
            self.problems.error(
                &path.key("settle"),
                format!("this change to subscription {id} does not support the given `settle` value"),
                help,
            );
        }
        let (plan, seats) = (own.plan.as_deref().map(Box::from), self.seats(own.seats.as_deref(), path));
        let (pauses, cancels) = match own.status {
            Some(SubscriptionStatus::Paused) => (Some(true), None),
            Some(SubscriptionStatus::Active) => (Some(false), None),
            Some(SubscriptionStatus::Cancelled) => (None, Some(true)),
            Some(SubscriptionStatus::Reinstated) => (None, Some(false)),
            None => (None, None),
        };
        let ChangeDocument { from, settle, trial_until, at_period_end, .. } = *own;
        Change { from, plan, seats, pauses, cancels, settle, trial_until, at_period_end }
    }

    fn check_trial(&mut self, id: &str, change: &ChangeDocument, until: Timestamp, path: &DocumentPath) {
        self.check_day(id, until, &path.key("trial_until"));
        if until < change.from {
            let (until, day) = (until.date(), change.from.date());
            let message = format!("the trial of subscription {id} cannot end on {until} by a change dated {day}");
            let help = format!("set `trial_until` to {day} or later, or backdate the change with `from`");
            self.problems.error(&path.key("trial_until"), message, help);
        }
        if change.settle.is_some() {
            let message = format!("this change to subscription {id} sets both `trial_until` and `settle`");
            self.problems.error(
                &path.key("settle"),
                message,
                "remove `settle`; a trial starts on the day of the change",
            );
        }
    }

    fn seats(&mut self, text: Option<&str>, path: &DocumentPath) -> Option<Quantity> {
        Some(number(text?, "seats", FEE_QUANTITY_MAX, &path.key("seats"), &mut self.problems))
    }

    fn check_day(&mut self, id: &str, day: Timestamp, path: &DocumentPath) {
        if day.0 % DAY != 0 {
            let message =
                format!("subscription {id} gives a time of day ({day}), but plan subscriptions use whole days");
            self.problems.error(path, message, "use a date in the customer's time zone, such as 2026-09-18");
        }
    }

    /// The catalogue has the plan by a day. A standard contract does not know its day yet.
    fn check_plan(&mut self, id: &str, plan: &str, day: Timestamp, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        let Some(first) = catalogue.plan(plan).first() else {
            let message = format!(
                "subscription {id} refers to plan '{plan}', which does not exist in catalogue {}",
                catalogue.name
            );
            let known = catalogue.plans().map(|own| own.name.as_str());
            let help = self.spelling.help(
                plan,
                known,
                "include the plan's document with the catalogue, or correct the plan name",
            );
            return self.problems.error(&path.key("plan"), message, help);
        };
        let day = self.hierarchy.map_or(day, |hierarchy| hierarchy.calendar.written(day));
        if day < first.effective && self.entries.root.as_str() != crate::document::ANY_CUSTOMER {
            let (day, first) = (day.date(), first.effective.date());
            let message =
                format!("subscription {id} starts plan {plan} on {day}, but the plan is not available until {first}");
            self.problems.error(
                &path.key("from"),
                message,
                "set an earlier `effective` date on the plan, or a later `from` date on the subscription",
            );
        }
    }

    /// Every change happens as it is written.
    fn check_course(&mut self, document: &SubscriptionDocument, own: &PlanSubscription, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue.filter(|_| !self.problems.has_errors() && !own.changes.is_empty()) else {
            return;
        };
        if !self.work.steps(EVENT_STEPS * own.changes.len() * catalogue.plan(&own.plan).len()) {
            return;
        }
        let calendar = self.hierarchy.map(|own| own.calendar.clone()).unwrap_or_default();
        let phases = timeline(own, &Span { from: document.from, to: None }, catalogue, &calendar);
        let end = phases.last().map_or(document.from, |last| last.span.end());

        for change in &own.changes {
            let (id, day) = (&document.id, change.from.date());
            let path = path.index(document.changes.partition_point(|own| own.from <= change.from) - 1);
            // A change on the last day may be the one that ends it.
            let is_late = end < change.from || end == change.from && change.cancels != Some(true);
            if is_late && self.hierarchy.is_some() {
                let message = format!("subscription {id} cannot change on {day}, because it ends on {}", end.date());
                self.problems.error(&path.key("from"), message, "start the subscription again");
            }
            let Ok(at @ 1..) = phases.binary_search_by_key(&change.from, |phase| phase.span.from) else { continue };
            let after = &phases[at];
            let needs = match change.settle {
                Some(Settle::Full) => "`settle: full` requires a plan with `anchor: start`",
                Some(Settle::Difference) => {
                    "`settle: difference` requires both plans to have the same period and anchor (the day on which \
                     billing periods start)"
                }
                _ => "",
            };
            if !needs.is_empty() && Some(after.settle) != change.settle {
                let message = format!(
                    "the change to subscription {id} on {day} cannot be billed as requested: {needs}, and the change \
                     must fall within a paid period"
                );
                self.problems.error(&path.key("settle"), message, "set `settle` to `time` or `next`");
            }
        }
    }
}
