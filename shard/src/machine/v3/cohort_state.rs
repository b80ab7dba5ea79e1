//! The state that a shard keeps for its plain customers beside their records.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::invoicing::cycle::Cycles;

use super::plain_root::PlainRoot;
use crate::machine::record::customer::Customer;

/// Plain customers whose cycles stand alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cohort {
    /// The oldest cycle that is not issued, and the entry that has cut it, if one has.
    pub until: CycleId,
    pub cut: Option<u64>,
    pub close: Close,
    pub grace: Grace,
    pub first: CycleId,
}

impl Cohort {
    pub fn of(customer: &Customer) -> Cohort {
        let (closing, settings) = (customer.closing(), customer.settings());
        let cut = closing.and_then(|cycle| Some(customer.cycles().find(cycle)?.index));
        let (until, first) = (closing.unwrap_or(customer.open()), customer.first());
        Cohort { until, cut, close: settings.close, grace: settings.grace, first }
    }

    /// When its cycle is cut without being asked for.
    pub fn due_at(&self) -> Option<Timestamp> {
        Cycles::new(self.until).due_at(self.close, self.grace).filter(|_| self.cut.is_none())
    }
}

/// The cohorts of one slot.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct Cohorts {
    /// None of them is 0.
    pub(super) sizes: Arc<BTreeMap<Cohort, u32>>,
    /// From when on a step is due for a cohort. `None` if never by itself.
    pub(super) due_at: Option<Timestamp>,
    /// Whether its snapshots compress idle exceptions.
    pub(super) packs: bool,
}

impl Cohorts {
    /// Those of a new slot.
    pub fn under(machine: u32) -> Option<Cohorts> {
        (!supports(machine, Feature::OneClose)).then(|| Cohorts::new(supports(machine, Feature::PackedCustomers)))
    }

    pub(super) fn new(packs: bool) -> Cohorts {
        Cohorts { packs, ..Cohorts::default() }
    }

    pub(super) fn join(&mut self, cohort: Cohort) {
        let size = Arc::make_mut(&mut self.sizes).entry(cohort).or_default();
        *size += 1;
        if *size == 1 {
            self.find_due();
        }
    }

    pub(super) fn leave(&mut self, cohort: Cohort) {
        let Entry::Occupied(mut size) = Arc::make_mut(&mut self.sizes).entry(cohort) else {
            unreachable!("a plain customer is counted in its cohort")
        };
        *size.get_mut() -= 1;
        if *size.get() == 0 {
            size.remove();
            self.find_due();
        }
    }

    fn find_due(&mut self) {
        let due_at = |cohort: &Cohort| cohort.cut.map(|_| Timestamp(i64::MIN)).or_else(|| cohort.due_at());
        self.due_at = self.sizes.keys().filter_map(due_at).min();
    }
}

/// A plain customer as it was before the current command made it an exception.
#[derive(Debug)]
pub(in crate::machine) struct Promotion(pub(super) u32, pub(super) PlainRoot);
