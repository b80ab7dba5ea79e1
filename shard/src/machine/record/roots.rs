//! The customers of a slot, by number and by name. Only this file keeps their counts and indexes right.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::usage::chunks::Chunks;

use super::customer::Customer;
use super::root_row::RootRow;
use super::standings::{CycleStanding, Standings};
use crate::machine::v3::cohort_state::Cohorts;

/// The customers of one slot. Numbers never change.
#[derive(Clone, Debug, Default)]
pub struct Roots {
    all: Chunks<Customer>,
    numbers: SortedMap<AccountId, u32>,
    /// The customers whose rows stay decoded between commands.
    decoded: SortedMap<u32, ()>,
    standings: Arc<Standings>,
    /// The customers that the current command edits, each with the standing that it is counted under.
    edited: BTreeMap<u32, Option<CycleStanding>>,
    /// `None` from machine version 4 on.
    pub(in crate::machine) cohorts: Option<Cohorts>,
}

impl Roots {
    pub(in crate::machine) fn new(cohorts: Option<Cohorts>) -> Roots {
        Roots { cohorts, ..Roots::default() }
    }

    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn get(&self, number: u32) -> Option<&Customer> {
        self.all.get(number as usize)
    }

    /// All customers in the order of their numbers. Deleted ones are skipped, so a position is not a number.
    pub fn iter(&self) -> impl Iterator<Item = &Customer> {
        self.numbered().map(|(_, customer)| customer)
    }

    /// The same with their numbers.
    pub fn numbered(&self) -> impl Iterator<Item = (u32, &Customer)> {
        (0..).zip(self.all.iter()).filter(|(_, customer)| !customer.is_deleted())
    }

    /// The numbers of all, by name.
    pub fn by_name(&self) -> &SortedMap<AccountId, u32> {
        &self.numbers
    }

    pub fn number_of(&self, name: &AccountId) -> Option<u32> {
        self.numbers.get(name).copied()
    }

    pub fn standings(&self) -> &Standings {
        &self.standings
    }

    /// A few customers, among which are all that are halted or whose bills are being computed or have failed.
    pub(in crate::machine) fn exceptional(&self) -> impl Iterator<Item = (u32, &RootRow)> {
        self.decoded_rows().filter(|(_, row)| !row.hierarchy.is_tombstone())
    }

    /// The rows of deleted customers.
    pub(in crate::machine) fn tombstones(&self) -> impl Iterator<Item = &RootRow> {
        self.decoded_rows().map(|(_, row)| row).filter(|row| row.hierarchy.is_tombstone())
    }

    fn decoded_rows(&self) -> impl Iterator<Item = (u32, &RootRow)> {
        self.decoded.iter().map(|(number, ())| (*number, self.row(*number)))
    }

    /// The row of a customer that the current command edits, or whose bills are being computed.
    pub(in crate::machine) fn row(&self, number: u32) -> &RootRow {
        self[number].decoded_row().expect("the customer is being edited or billed")
    }

    /// Adds a customer whose name is new, and returns its number.
    pub(in crate::machine) fn push(&mut self, customer: Customer) -> u32 {
        let number = self.len() as u32;
        if !customer.is_deleted() {
            self.numbers.insert(customer.name().clone(), number);
            Arc::make_mut(&mut self.standings).add(CycleStanding::of(&customer));
        }
        if customer.decoded_row().is_some() {
            self.decoded.insert(number, ());
        }
        self.all.push(customer);
        number
    }

    /// Frees the name of a deleted customer. Its tombstone keeps the number.
    pub(in crate::machine) fn free_name(&mut self, number: u32) {
        self.numbers.remove(self.all[number as usize].name());
    }

    pub(in crate::machine) fn set_unlisted(&mut self, number: u32, is_unlisted: bool) {
        self.all[number as usize].traits.is_unlisted = is_unlisted;
    }

    /// Begins or continues the change of a customer.
    pub(in crate::machine) fn row_mut(&mut self, number: u32) -> &mut RootRow {
        let customer = &mut self.all[number as usize];
        self.edited.entry(number).or_insert_with(|| standing_of(customer));
        customer.edit()
    }

    pub(in crate::machine) fn has_edits(&self) -> bool {
        !self.edited.is_empty()
    }

    /// Ends the change of one customer, and returns its number. `None` if no customer is being changed.
    pub(in crate::machine) fn finish_next_edit(&mut self) -> Option<u32> {
        let (number, before) = self.edited.pop_first()?;
        let customer = &mut self.all[number as usize];
        customer.finish_edit();
        match (self.decoded.get(&number).is_some(), customer.decoded_row().is_some()) {
            (false, true) => self.decoded.insert(number, ()),
            (true, false) => self.decoded.remove(&number),
            _ => {}
        }
        let after = standing_of(customer);
        if after != before {
            let standings = Arc::make_mut(&mut self.standings);
            after.into_iter().for_each(|standing| standings.add(standing));
            before.into_iter().for_each(|standing| standings.remove(standing));
        }
        Some(number)
    }

    /// How many series a customer has, and its newest member, to be changed with the table.
    pub(in crate::machine) fn series_mut(&mut self, number: u32) -> (&mut u32, &mut u32) {
        self.all[number as usize].series_mut()
    }

    /// A frozen copy that stays as it is now.
    pub(in crate::machine) fn freeze(&mut self) -> Roots {
        Roots {
            all: self.all.freeze(),
            numbers: self.numbers.clone(),
            decoded: self.decoded.clone(),
            standings: self.standings.clone(),
            edited: self.edited.clone(),
            cohorts: self.cohorts.clone(),
        }
    }
}

fn standing_of(customer: &Customer) -> Option<CycleStanding> {
    (!customer.is_deleted()).then(|| CycleStanding::of(customer))
}

impl std::ops::Index<u32> for Roots {
    type Output = Customer;
    #[inline]
    fn index(&self, number: u32) -> &Customer {
        &self.all[number as usize]
    }
}
