//! Keeps the plain customers of a slot in cohorts. A customer is plain while its slot has cohorts and it is unlisted.
//! A command that changes it makes it an exception, which has a directory entry and whole contracts.

use std::sync::Arc;

use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::placement::slot_of;
use reckoner_rating::invoicing::cycle::Phase;

use super::cohort_state::{Cohort, Promotion};
use super::plain_root::PlainRoot;
use crate::machine::customers::contract_version::Content;
use crate::machine::invoicing::timetable::Timetable;
use crate::machine::record::customer::Customer;
use crate::machine::record::roots::Roots;
use crate::machine::state::{LiveSlot, RootRow, SlotData, State};

impl Roots {
    /// Always false from machine version 4 on.
    pub fn is_in_cohort(&self, number: u32) -> bool {
        self.cohorts.is_some() && self.get(number).is_some_and(Customer::is_unlisted)
    }

    /// The cycle that is cut for plain customers, with the entry that did so. There is one at a time.
    pub fn plain_cut(&self) -> Option<(CycleId, u64)> {
        self.cohort_sizes().find_map(|(cohort, _)| Some((cohort.until, cohort.cut?)))
    }

    pub(super) fn cohort_sizes(&self) -> impl Iterator<Item = (&Cohort, u32)> {
        self.cohorts.iter().flat_map(|cohorts| cohorts.sizes.iter()).map(|(cohort, size)| (cohort, *size))
    }

    /// Whether any cohort has to be cut or billed.
    pub(super) fn is_plain_due(&self, now: Timestamp) -> bool {
        self.cohorts.as_ref().and_then(|cohorts| cohorts.due_at).is_some_and(|at| at <= now)
    }

    pub(super) fn plain(&self, number: u32) -> Option<PlainRoot> {
        self.is_in_cohort(number).then(|| PlainRoot::of(&self[number].row()))
    }

    /// The plain customers that are `wanted`, with their numbers and in that order.
    pub(super) fn plain_customers(&self, wanted: impl Fn(&Customer) -> bool) -> impl Iterator<Item = (u32, PlainRoot)> {
        let chosen = self.numbered().filter(move |(_, customer)| wanted(customer));
        chosen.filter_map(|(number, _)| Some((number, self.plain(number)?)))
    }

    /// Counts a customer that has just become unlisted.
    pub(super) fn join_cohort(&mut self, number: u32) {
        let cohort = Cohort::of(&self[number]);
        self.cohorts.iter_mut().for_each(|cohorts| cohorts.join(cohort));
    }

    fn leave(&mut self, number: u32) {
        let cohort = Cohort::of(&self[number]);
        self.cohorts.iter_mut().for_each(|cohorts| cohorts.leave(cohort));
    }

    /// Puts a plain customer in the place of what it was before.
    pub(super) fn put_plain(&mut self, number: u32, plain: &PlainRoot) {
        if self.is_in_cohort(number) {
            self.leave(number);
        }
        *self.row_mut(number) = plain.row();
        self.set_unlisted(number, true);
        self.join_cohort(number);
    }

    /// A plain customer stays one if its late usage is of its newest cut cycle.
    pub(in crate::machine) fn keeps_cohort_when_late(&self, number: u32, cycle: CycleId, machine: u32) -> bool {
        self.is_in_cohort(number) && supports(machine, Feature::GeneralClose) && self[number].open() == cycle.next()
    }

    /// Only an exception can keep its earlier address with a cut cycle.
    pub(in crate::machine) fn keeps_cohort_when_moving(&self, number: u32, address: (Residence, &Location)) -> bool {
        let is_same = |row: &RootRow| (row.residence, &row.location) == address;
        self.is_in_cohort(number) && (self[number].closing().is_none() || is_same(&self[number].row()))
    }
}

impl SlotData {
    /// Makes a new customer a plain one or an exception.
    pub(in crate::machine) fn admit_to_cohort(&mut self, number: u32, is_plain: bool) {
        if self.roots.cohorts.is_some() {
            self.roots.join_cohort(number);
            if !is_plain {
                self.leave_cohort(number);
            }
        }
    }

    /// Makes a plain customer an exception.
    pub(in crate::machine) fn leave_cohort(&mut self, number: u32) {
        if self.roots.is_in_cohort(number) {
            let row = exception_row(self.roots[number].row().into_owned());
            self.roots.leave(number);
            *self.roots.row_mut(number) = row;
            self.list(number);
        }
    }

    /// The same for a command, after which [`State::keep_plain`] may undo it.
    pub(in crate::machine) fn promote(&mut self, number: u32, marks_import: bool) -> Option<Promotion> {
        let plain = self.roots.plain(number)?;
        self.leave_cohort(number);
        self.roots.row_mut(number).is_imported = marks_import;
        Some(Promotion(number, plain))
    }

    /// Makes an exception a plain customer again.
    pub(super) fn put_plain(&mut self, number: u32, plain: &PlainRoot) {
        self.directory.put(&plain.name, &plain.name, &[]).expect("an entry can always be removed");
        self.roots.put_plain(number, plain);
    }

    /// Adds the bills of the closes that an exception has in memory to the slot's counts.
    pub(super) fn count_own_closes(&mut self, number: u32, machine: u32) {
        let cycles = self.roots[number].cycles();
        for cut in &cycles.cut {
            if let Phase::Issued { bills, .. } = &cut.phase
                && !self.roots[number].was_plain(cut.cycle)
            {
                let is_counted = !bills.is_empty() || supports(machine, Feature::OneClose);
                let is_shadow = is_counted && cut.inputs.is_shadow && supports(machine, Feature::ShadowBillCount);
                self.count_closing_bills(cut.cycle, bills.len(), is_shadow);
            }
        }
    }
}

/// A row as a snapshot of these versions restores it.
fn exception_row(mut row: RootRow) -> RootRow {
    if let Some(first) = Arc::make_mut(&mut row.contracts).first_mut().filter(|first| first.version == 1) {
        let json = first.json().into_owned();
        if first.split_content().is_some() {
            first.hash = blake3::hash(&json).into();
        }
        first.content = Content::Whole(json.into());
    }
    RootRow { start_day: 1, ..row }
}

impl LiveSlot {
    /// Brings a slot to the form of a machine version. From version 4 on, a plain customer whose cycle is cut gets its
    /// bills like any other, under the rules of its cutoff.
    pub(in crate::machine) fn upgrade_customers(&mut self, machine: u32) {
        let Some(cohorts) = &mut self.data.roots.cohorts else { return };
        cohorts.packs |= supports(machine, Feature::PackedCustomers);
        self.thaw();
        if supports(machine, Feature::OneClose) {
            let has_closes = |customer: &Customer| customer.oldest_in_memory() < customer.open();
            let closed = self.data.roots.numbered().filter(|(_, customer)| has_closes(customer));
            for number in Vec::from_iter(closed.map(|(number, _)| number)) {
                self.data.count_own_closes(number, machine);
            }
            self.data.roots.cohorts = None;
            self.due = Timetable::new(&self.data.roots);
        }
    }
}

impl State {
    /// Ends a command: a plain customer stays one where the command was refused or changed nothing.
    pub(in crate::machine) fn keep_plain(&mut self) {
        let Some(Promotion(number, plain)) = self.promoted.take() else { return };
        let live = self.slots[usize::from(slot_of(plain.name.as_str()).0)].as_mut().expect("its slot was just written");
        let is_imported = supports(self.machine, Feature::GeneralClose);
        if *live.data.roots[number].row() == (RootRow { is_imported, ..exception_row(plain.row()) }) {
            live.thaw();
            live.data.put_plain(number, &plain);
        }
    }
}
