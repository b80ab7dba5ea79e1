//! The end date of a customer: its first day without service, as midnight in the customer's local time.

use super::document::CyclesDocument;
use super::tree::Hierarchy;
use crate::base::calendar::Calendar;
use crate::base::next_step::NextStep;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Timestamp};

/// The cycle that contains the last day before an end date.
pub fn last_cycle(calendar: &Calendar, ends_on: Timestamp) -> CycleId {
    calendar.cycle_of(Timestamp(ends_on.0 - 1))
}

impl Hierarchy {
    /// The end date, if `cycle` is the last one. Earlier cycles are rated without it, so their bills still verify.
    pub fn end_in(&self, cycle: CycleId) -> Option<Timestamp> {
        self.ends_on.filter(|day| last_cycle(&self.calendar, *day) <= cycle)
    }

    /// The end date, if it has come by an instant.
    pub fn end_reached(&self, at: Timestamp) -> Option<Timestamp> {
        self.ends_on.filter(|day| *day <= self.calendar.local(at))
    }

    /// Rejects a `change` that would take effect at a local time on or after the end date.
    pub fn check_before_end(&self, change: &str, local: Timestamp) -> Result<(), Refusal> {
        let Some(day) = self.ends_on.filter(|day| *day <= local) else { return Ok(()) };
        let detail = format!(
            "{change} would take effect on {}, but the end date of customer '{}' is {}; to continue the service, \
             withdraw the end if it is still scheduled, or else create a new customer",
            local.date(),
            self.root,
            day.date()
        );
        Err(Refusal::new(Reason::InvalidValue, detail))
    }

    /// A later document may repeat or omit the end date. Changing it issues bills, so that takes its own call.
    pub(super) fn check_same_end(&self, cycles: &CyclesDocument) -> Result<(), Refusal> {
        if cycles.ends_on.is_none() || cycles.ends_on == self.ends_on {
            return Ok(());
        }
        let detail = format!(
            "a document cannot change the end date of customer '{}'; remove `cycles.ends_on`, which changes only when \
             you end the customer",
            self.root
        );
        Err(Refusal::new(Reason::VersionConflict, detail).with_next_step(NextStep::EndCustomer))
    }

    /// The hierarchy of a deleted customer. It has no accounts, so it accepts no usage.
    pub fn tombstone(&self) -> Hierarchy {
        let single = Hierarchy::single(&self.root, &self.catalogue, self.first, self.close, self.grace);
        Hierarchy { accounts: Vec::new(), ..single }
    }

    /// Whether the customer was deleted. Every other customer has at least its root account.
    pub fn is_tombstone(&self) -> bool {
        self.accounts.is_empty()
    }
}
