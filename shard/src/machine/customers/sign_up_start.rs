//! The calendar and the first contract of a customer that signs up, and their comparison with an existing customer.

use std::sync::Arc;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_terms::document::{ContractDocument, SubscriptionDocument};

use super::amendment::document_of;
use super::contract_version::{Content, ContractVersion, SplitContent};
use crate::machine::command::{Enrolment, SignUpDates};
use crate::machine::record::root_row::RootRow;

/// The id of the subscription to a sign-up's plan.
pub const MAIN_SUBSCRIPTION: &str = "main";

/// When one customer starts.
pub(super) struct Start {
    calendar: Calendar,
    /// The first day of its subscriptions.
    since: Timestamp,
    trial_until: Option<Timestamp>,
    dates: SignUpDates,
    /// The caller gave no start date, so an existing customer matches with any.
    pub is_implied: bool,
}

impl Start {
    /// The start of the customer at a `position` of an enrolment.
    pub fn of(enrolment: &Enrolment, position: usize) -> Result<Start, Refusal> {
        let (first, day) = (enrolment.first, enrolment.customers[position].1);
        let dates = enrolment.dates.get(position).copied().unwrap_or_default();
        let calendar = enrolment.zone.with_day(dates.billing_day.unwrap_or(1).try_into().unwrap_or(u8::MAX));
        let calendar = calendar.map_err(invalid)?;
        let since = Timestamp(calendar.start(first).0 + (i64::from(day) - 1) * DAY);
        if !calendar.period(first).contains(since) || !calendar.is_default() && first == CycleId::FIRST {
            return Err(invalid(format!("the month {first} has no day {day}; check the date")));
        }
        let trial_until = dates.trial_until.map(|days| Timestamp(i64::from(days).saturating_mul(DAY)));
        if let Some(Err(error)) = trial_until.map(|day| day.check_range("trial_until")) {
            return Err(invalid(error.to_string()));
        }
        Ok(Start { calendar, since, trial_until, dates, is_implied: enrolment.is_start_implied })
    }

    /// Only a new customer is checked, so that a sign-up can be repeated after its trial.
    pub fn check_trial(&self) -> Result<(), Refusal> {
        self.trial_until.filter(|day| *day < self.since).map_or(Ok(()), |day| {
            let (day, since) = (day.date(), self.since.date());
            Err(invalid(format!("the trial ends on {day}, before the start date {since}; check `trial_until`")))
        })
    }

    /// As [`RootRow::start_day`].
    pub fn day(&self, first: CycleId) -> u8 {
        ((self.since.0 - first.start().0) / DAY + 1) as u8
    }

    /// Whether it has calendar months in UTC, and no trial of its own.
    pub fn is_plain(&self) -> bool {
        self.calendar.is_default() && self.trial_until.is_none()
    }

    /// Gives a new customer its calendar and its trial.
    pub fn write_to(&self, row: &mut RootRow) {
        Arc::make_mut(&mut row.hierarchy).calendar = self.calendar.clone();
        Arc::make_mut(&mut row.cycles).calendar = self.calendar.clone();
        let Some(standard) = row.contracts.first().filter(|_| self.trial_until.is_some()) else { return };
        let (mut contract, overrides) = row.split_version(standard).expect("the whole enrolment has read it");
        main_of(&mut contract.holdings.subscriptions).into_iter().for_each(|main| main.trial_until = self.trial_until);
        let (split, version) = (SplitContent::new(contract, overrides), &mut Arc::make_mut(&mut row.contracts)[0]);
        (version.hash, version.content) = (split.hash(), Content::Split(Arc::new(split)));
    }

    fn dated(&self, standard: &ContractVersion, since: Timestamp) -> ContractDocument {
        let mut document = document_of(standard).expect("the standard contract was read for the whole enrolment");
        document.subscriptions.iter_mut().for_each(|subscription| subscription.from = since);
        main_of(&mut document.subscriptions).into_iter().for_each(|main| main.trial_until = self.trial_until);
        document
    }

    /// Whether an existing customer has the time zone and the billing day that the caller has named.
    pub fn has_calendar(&self, known: &Calendar) -> bool {
        (!self.dates.names_zone || known.zone() == self.calendar.zone())
            && (!self.dates.names_day || known.day() == self.calendar.day())
    }

    /// The first cycle that this start has in the calendar of an existing customer.
    pub fn first_cycle(&self, known: &RootRow) -> CycleId {
        if self.is_implied { known.hierarchy.first } else { known.hierarchy.calendar.cycle_of(self.since) }
    }

    /// Whether an existing customer began with this `standard` contract, or without any.
    pub fn has_contract(&self, known: &RootRow, standard: Option<&ContractVersion>) -> bool {
        let Some(mut first) = known.contracts.first().and_then(document_of) else { return standard.is_none() };
        let Some(standard) = standard else {
            // Later calls have created the contract. A sign-up's own subscription would name its account.
            let empty = ContractDocument::empty(&first.root, first.effective, known.hierarchy.first);
            return main_of(&mut first.subscriptions).is_none_or(|main| main.account.is_none())
                && first.without_amendments() == empty;
        };
        let since = first.subscriptions.first().filter(|_| self.is_implied).map(|subscription| subscription.from);
        let mut wanted = self.dated(standard, since.unwrap_or(self.since));
        // The defaults may have changed since.
        for (wanted, known) in wanted.subscriptions.iter_mut().zip(&first.subscriptions) {
            wanted.by_plan_month = known.by_plan_month;
            if !self.dates.names_at_once || wanted.id != MAIN_SUBSCRIPTION {
                wanted.at_once = known.at_once;
            }
        }
        wanted == first
    }
}

fn main_of(subscriptions: &mut [SubscriptionDocument]) -> Option<&mut SubscriptionDocument> {
    subscriptions.iter_mut().find(|main| main.id == MAIN_SUBSCRIPTION && main.plan.is_some())
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}
