//! Counts the customers of a slot by where their cycles stand, so that no question about all of them visits each one.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use reckoner_core::account::document::Grace;
use reckoner_core::base::time::{CycleId, Timestamp};

use super::customer::Customer;

/// Where the cycles of a customer stand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CycleStanding {
    /// When a [quiet](Customer::is_quiet) customer is cut automatically. It is the first field, and so sorts the
    /// counts.
    pub(in crate::machine) quiet_until: Timestamp,
    /// The oldest cycle that is not issued, and its first instant after the end.
    pub unissued: CycleId,
    pub ends_at: Timestamp,
    /// When that cycle can first be cut on request.
    earliest_cut: Timestamp,
    pub grace: Grace,
    pub is_cut: bool,
    first: CycleId,
    last: Option<CycleId>,
    is_quiet: bool,
    has_calendar: bool,
}

/// Where a customer stands in the close of one cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseStage {
    /// An older cycle is still open.
    Behind,
    /// The cycle has not ended yet.
    Running,
    Open,
    /// The cycle is cut, or an older one is.
    Cut,
    Issued,
}

impl CycleStanding {
    pub fn of(customer: &Customer) -> CycleStanding {
        let (cycles, settings) = (customer.schedule(), customer.settings());
        let unissued = cycles.closing().unwrap_or(cycles.open);
        let due_at = customer.is_quiet().then(|| cycles.due_at(settings.close, settings.grace)).flatten();
        CycleStanding {
            quiet_until: due_at.unwrap_or(Timestamp(i64::MAX)),
            unissued,
            ends_at: cycles.end(unissued),
            earliest_cut: cycles.earliest_cut(unissued),
            grace: settings.grace,
            is_cut: unissued < cycles.open,
            first: cycles.first,
            last: cycles.last(),
            is_quiet: customer.is_quiet(),
            has_calendar: !cycles.calendar.is_default(),
        }
    }

    /// Whether the customer's last cycle is issued.
    pub fn has_ended(&self) -> bool {
        self.last.is_some_and(|last| last < self.unissued)
    }

    /// `None` if the customer has no such cycle.
    pub fn stage(&self, cycle: CycleId, now: Timestamp) -> Option<CloseStage> {
        Some(match () {
            () if cycle < self.first || self.last.is_some_and(|last| last < cycle) => return None,
            () if cycle < self.unissued => CloseStage::Issued,
            () if self.is_cut => CloseStage::Cut,
            () if cycle > self.unissued => CloseStage::Behind,
            () if now < self.earliest_cut => CloseStage::Running,
            () => CloseStage::Open,
        })
    }
}

/// The number of customers with each standing. Deleted customers have none.
#[derive(Clone, Debug, Default)]
pub struct Standings {
    counts: BTreeMap<CycleStanding, u32>,
    /// The customers whose close is in progress.
    pub closing: u32,
    pub quiet: u32,
    /// The customers with a time zone or a billing day.
    pub with_calendar: u32,
}

impl Standings {
    pub fn iter(&self) -> impl Iterator<Item = (&CycleStanding, u32)> {
        self.counts.iter().map(|(standing, count)| (standing, *count))
    }

    /// Whether a quiet customer is due for its cutoff.
    pub(in crate::machine) fn has_due_cut(&self, now: Timestamp) -> bool {
        self.counts.keys().next().is_some_and(|standing| standing.quiet_until <= now)
    }

    pub(super) fn add(&mut self, standing: CycleStanding) {
        *self.counts.entry(standing).or_default() += 1;
        self.closing += u32::from(standing.is_cut);
        self.quiet += u32::from(standing.is_quiet);
        self.with_calendar += u32::from(standing.has_calendar);
    }

    pub(super) fn remove(&mut self, standing: CycleStanding) {
        let Entry::Occupied(mut count) = self.counts.entry(standing) else { unreachable!("every customer is counted") };
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }
        self.closing -= u32::from(standing.is_cut);
        self.quiet -= u32::from(standing.is_quiet);
        self.with_calendar -= u32::from(standing.has_calendar);
    }
}
