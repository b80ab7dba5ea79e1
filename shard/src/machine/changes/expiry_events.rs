//! Raises an event when a credit or a prepayment expires, and a warning a week before.
//!
//! Only rating knows whether anything is left of it, so the leader computes the events. A customer stores the day up to
//! which they were raised.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, CycleOrDay, DAY, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::{EventKind, ExpiryEvent};
use reckoner_rating::input::FoldError;
use reckoner_terms::document::ClauseDocument;

use crate::machine::authorization::rater::Rater;
use crate::machine::command::Done;
use crate::machine::customers::amendment::needs_upgrade;
use crate::machine::query::View;
use crate::machine::state::{ContractVersion, RootRow, State};

const WARNING_DAYS: i64 = 7;

/// The expiries of one customer that are due for an event.
pub struct DueExpiries {
    root: AccountId,
    /// The days after the first and up to the second.
    days: (Option<Day>, Day),
    /// The local expiry of each clause, by the cycle whose rating has its balance.
    clauses: BTreeMap<CycleId, BTreeMap<String, Timestamp>>,
    events: Vec<ExpiryEvent>,
}

impl DueExpiries {
    /// The cycles to pass to [`DueExpiries::add`].
    pub fn cycles(&self) -> Vec<CycleId> {
        self.clauses.keys().copied().collect()
    }

    /// Adds an event for each clause of a cycle that has something left.
    pub fn add(&mut self, rater: &Rater<'_>) -> Result<(), FoldError> {
        let (input, today) = (rater.input(), self.days.1.start());
        let Some(due) = self.clauses.get(&input.cycle) else { return Ok(()) };
        let wallets =
            if input.period().contains(today) { rater.current_wallets()? } else { rater.standing(&[])?.wallets };
        let currency = input.catalogue.currency;
        for clause in input.contract.iter().flat_map(|contract| &contract.clauses) {
            let Some((expiry, left)) = due.get(clause.id.as_str()).zip(wallets.left(clause)) else { continue };
            let amount = left.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(left);
            self.events.extend((amount > Money::ZERO).then(|| ExpiryEvent {
                id: clause.id.as_str().into(),
                wallet: clause.wallet().into(),
                expires_on: Day::of(*expiry),
                is_warning: *expiry > today,
                amount,
                currency,
            }));
        }
        Ok(())
    }

    pub fn into_action(self) -> SlotAction {
        let DueExpiries { root, days: (after, until), events, .. } = self;
        SlotAction::Expiries { root, after, until, events }
    }
}

impl ContractVersion {
    /// Its credits and prepayments that have an `until`.
    fn expiries(&self) -> Vec<(String, CycleOrDay)> {
        let expiry = |clause: &ClauseDocument| {
            let is_balance = matches!(clause, ClauseDocument::Credit(_) | ClauseDocument::Prepayment(_));
            clause.heading().until.filter(|_| is_balance).map(|until| (clause.id().to_owned(), until))
        };
        if self.split_content().is_none() && !self.mentions().expiry {
            return Vec::new();
        }
        match self.split() {
            Some((contract, _)) => contract.clauses().filter_map(expiry).collect(),
            None => self.document().iter().flat_map(|document| &document.clauses).filter_map(expiry).collect(),
        }
    }
}

impl RootRow {
    /// The local expiry of each clause that lasts into the open cycles and is not reported yet.
    fn pending_expiries(&self) -> BTreeMap<String, Timestamp> {
        let (calendar, mut expiries) = (&self.hierarchy.calendar, BTreeMap::new());
        if self.contracts.iter().all(|version| version.split_content().is_none() && !version.mentions().expiry) {
            return expiries;
        }
        let versions = self.versions_from(self.cycles.open);
        for (position, version) in versions.iter().enumerate() {
            // A later version decides about the days that it governs.
            let next = versions.get(position + 1).map_or(Timestamp(i64::MAX), |next| calendar.start(next.effective));
            for (id, until) in version.expiries() {
                let expiry = until.day().unwrap_or_else(|| calendar.start(until.after()));
                expiries.extend((expiry <= next).then_some((id, expiry)));
            }
        }
        let reported = self.expiries_until().map_or(Timestamp::FIRST, Day::start).max(calendar.start(self.cycles.open));
        expiries.retain(|_, expiry| *expiry > reported);
        expiries
    }

    fn expiries_until(&self) -> Option<Day> {
        self.cycles.schedule.expiries_until.map(Day)
    }

    /// The local day of the next event for an expiry.
    fn event_day(&self, expiry: Timestamp) -> Timestamp {
        let warning = Timestamp(expiry.0 - WARNING_DAYS * DAY);
        if self.expiries_until().is_none_or(|reported| reported.start() < warning) { warning } else { expiry }
    }

    /// When the customer's next event is due. `None` if none is to come.
    pub(in crate::machine) fn next_expiry_event(&self) -> Option<Timestamp> {
        let day = self.pending_expiries().into_values().map(|expiry| self.event_day(expiry)).min()?;
        let is_served = self.halted.is_none() && self.hierarchy.ends_on.is_none_or(|end| day < end);
        is_served.then(|| self.hierarchy.calendar.instant(day))
    }
}

impl View {
    /// The events of a customer that are due `now`, still without their amounts.
    pub fn due_expiries(&self, root: &AccountId, now: Timestamp) -> Result<DueExpiries, Refusal> {
        let row = self.root_row(root)?;
        let (calendar, mut clauses) = (&row.hierarchy.calendar, BTreeMap::<_, BTreeMap<_, _>>::new());
        let today = Day::of(calendar.local(now));
        for (id, expiry) in
            row.pending_expiries().into_iter().filter(|(_, expiry)| row.event_day(*expiry) <= today.start())
        {
            let cycle = calendar.cycle_of(today.start().min(Timestamp(expiry.0 - 1))).max(row.cycles.open);
            clauses.entry(cycle).or_default().insert(id, expiry);
        }
        Ok(DueExpiries { root: root.clone(), days: (row.expiries_until(), today), clauses, events: Vec::new() })
    }
}

impl State {
    /// Raises the `events` of some days, unless another leader has been first.
    pub(in crate::machine) fn raise_expiry_events(
        &mut self,
        root: &AccountId,
        (after, until): (Option<Day>, Day),
        events: &[ExpiryEvent],
    ) -> Result<Done, Refusal> {
        if !supports(self.machine, Feature::Wallets) {
            return Err(needs_upgrade());
        }
        let (live, number) = self.root_mut(root)?;
        if live.data.roots.row(number).expiries_until() != after || after >= Some(until) {
            return Ok(Done::Unchanged);
        }
        Arc::make_mut(&mut live.row_mut(number).cycles).schedule.expiries_until = Some(until.0);
        events.iter().for_each(|event| self.tell(root, EventKind::Expiry(event.clone().into())));
        Ok(Done::Changed)
    }
}
