//! Decides when a cycle can be cut, and how a customer's end date changes the schedule of its bills.

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::account::end_date::last_cycle;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};

use super::cycle::Cycles;

impl Cycles {
    /// When the open cycle is cut automatically. All cycles are due on the end date, whatever the close mode.
    pub fn due_at(&self, close: Close, grace: Grace) -> Option<Timestamp> {
        if self.open == CycleId::LAST || self.has_ended() {
            return None;
        }
        let after_grace = || Timestamp(self.end(self.open).0.saturating_add(grace.nanoseconds()));
        let end = self.ends_on.map(|day| self.calendar.instant(day));
        (close == Close::Automatic).then(after_grace).into_iter().chain(end).min()
    }

    /// When a cycle can first be cut on request: at its end, or on the customer's last day of service.
    pub fn earliest_cut(&self, cycle: CycleId) -> Timestamp {
        let last_day = self.ends_on.map(|day| self.calendar.instant(Timestamp(day.0 - DAY)));
        last_day.into_iter().fold(self.end(cycle), Ord::min)
    }

    /// The customer's last cycle, if it has an end date.
    pub fn last(&self) -> Option<CycleId> {
        self.ends_on.map(|day| last_cycle(&self.calendar, day))
    }

    /// Whether a cycle comes after the customer's last one.
    pub fn is_after_end(&self, cycle: CycleId) -> bool {
        self.last().is_some_and(|last| last < cycle)
    }

    /// Whether the customer's last cycle is cut.
    pub fn has_ended(&self) -> bool {
        self.is_after_end(self.open)
    }

    /// The cycle of a request that names none: the oldest open one, or the last one of a customer that has ended.
    pub fn default_cycle(&self) -> CycleId {
        self.last().map_or(self.open, |last| last.min(self.open))
    }

    /// Rejects a cycle after the customer's last one.
    pub fn check_not_after_end(&self, cycle: CycleId) -> Result<(), Refusal> {
        let Some((day, last)) = self.ends_on.zip(self.last()).filter(|(_, last)| *last < cycle) else { return Ok(()) };
        let detail = format!(
            "the customer has no cycle {cycle}, because its end date is {}; its last cycle is {last}",
            day.date()
        );
        Err(Refusal::new(Reason::CycleNotOpen, detail))
    }

    /// When a cycle's late usage is billed if the customer has ended, since no further close will bill it. The delay of
    /// one day after the previous bill keeps a trickle of records from producing an invoice each.
    pub fn correction_due_at(&self, cycle: CycleId) -> Option<Timestamp> {
        self.has_ended().then(|| {
            let billed = self.off_cycle_of(cycle).map(|own| own.run.at).chain(self.cut.last().map(|cut| cut.at));
            Timestamp(billed.max().map_or(0, |at| at.0.saturating_add(DAY)))
        })
    }

    /// Whether a cycle's late usage is due for an automatic correction.
    pub(super) fn is_correction_due(&self, cycle: CycleId, now: Timestamp) -> bool {
        self.late.get(&cycle).is_some_and(|late| late.due || self.correction_due_at(cycle).is_some_and(|at| at <= now))
    }
}
