//! Checks a subscription to a plan with a reservation (docs/pricing/reservations.md).

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_core::pricing::active::Span;

use super::subscription::PlanSubscription;
use super::timeline::timeline;
use crate::compile::Compiler;
use crate::document::SubscriptionDocument;

pub(crate) const FIXED_RESERVATION_HELP: &str =
    "to reserve more, start a subscription with another `id`; to release the customer early, end the subscription";

pub(crate) fn fixed_reservation(id: &str) -> String {
    format!("subscription {id} is a reservation, so it cannot be changed, paused or cancelled")
}

/// Whether a time of a document begins an hour of the customer. It may be [`Timestamp::unlike_a_date`].
pub(crate) fn is_whole_hour(time: Timestamp, calendar: &Calendar) -> bool {
    calendar.written(time).0.rem_euclid(HOUR) <= 1
}

impl Compiler<'_> {
    pub(super) fn is_reservation(&self, plan: &str) -> bool {
        self.catalogue.is_some_and(|catalogue| catalogue.is_reservation(plan))
    }

    pub(super) fn check_reservation(&mut self, subscription: &SubscriptionDocument, path: &DocumentPath) {
        let SubscriptionDocument { id, from, to, changes, parent, trial_until, .. } = subscription;
        if !changes.is_empty() {
            self.problems.error(&path.key("changes"), fixed_reservation(id), FIXED_RESERVATION_HELP);
        }
        let versions = self.catalogue.zip(subscription.plan.as_ref()).map_or(&[][..], |(known, plan)| known.plan(plan));
        if let Some(day) = subscription.version.filter(|day| versions.iter().all(|plan| plan.effective != *day)) {
            let message = format!("the plan of subscription {id} has no version from {}", day.date());
            self.problems.error(
                &path.key("version"),
                message,
                "use the `effective` date of one of the plan's versions",
            );
        }
        let has_trial = trial_until.is_some_and(|until| until != *from);
        for (field, _) in [("parent", parent.is_some()), ("trial_until", has_trial)].into_iter().filter(|field| field.1)
        {
            let message = format!("subscription {id} is a reservation, so it cannot have `{field}`");
            self.problems.error(&path.key(field), message, "remove the field");
        }
        for (field, time) in [("from", Some(*from)), ("to", *to)] {
            let times = time.zip(self.hierarchy);
            if let Some((time, _)) = times.filter(|(time, hierarchy)| !is_whole_hour(*time, &hierarchy.calendar)) {
                let message = format!("subscription {id} gives the time {time}, but reservations use whole hours");
                let help = "use a date, or the start of an hour in the customer's time zone";
                self.problems.error(&path.key(field), message, help);
            }
        }
    }

    /// Subscriptions end with their contract, which would forfeit the hours that the customer has bought.
    pub(super) fn check_reserved_term(
        &mut self,
        document: &SubscriptionDocument,
        subscription: &PlanSubscription,
        path: &DocumentPath,
    ) {
        let (Some(catalogue), Some(hierarchy), Some(until)) = (self.catalogue, self.hierarchy, self.document.until)
        else {
            return;
        };
        if !catalogue.is_reservation(&subscription.plan) {
            return;
        }
        let (span, calendar) = (Span { from: document.from, to: document.to }, &hierarchy.calendar);
        let end = timeline(subscription, &span, catalogue, calendar).last().and_then(|phase| phase.span.to);
        if let Some(end) = end.filter(|end| calendar.start(until) < *end) {
            let message = format!(
                "subscription {} is a reservation until {}, but the contract ends before cycle {until}",
                document.id,
                end.date()
            );
            let help = "move the contract's `until` to its clauses, or to a later cycle; to release the customer early, \
                        end the subscription";
            self.problems.error(path, message, help);
        }
    }
}
