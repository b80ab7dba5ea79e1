//! Changes the address that taxes a customer. Cycles that have ended keep the one that they ended with.

use super::root_row::{EarlierAddress, RootRow};
use crate::base::location::{Location, TaxAddress};
use crate::base::residence::Residence;
use crate::base::time::CycleId;
use crate::machine::state::LiveSlot;

impl LiveSlot {
    /// Records the facts of a customer's profile that select its tax rates, for the cycles that have not fixed theirs.
    pub(in crate::machine) fn set_tax_address(&mut self, number: u32, residence: Residence, location: Location) {
        match self.data.roots[number].plain() {
            Some(plain) if plain.residence == residence && *plain.location() == location => (),
            Some(plain) if plain.cut.is_none() => self.data.roots.change_plain(number, |plain| {
                plain.residence = residence;
                plain.set_location(location);
            }),
            // A full row keeps the earlier address with the cut cycle.
            _ => {
                let row = self.row_mut(number);
                (row.residence, row.location) = (residence, location);
            }
        }
    }

    /// Keeps the customer's present address for its open cycles before `until`.
    pub(super) fn keep_tax_address(&mut self, number: u32, until: CycleId) {
        let row = self.row_mut(number);
        let open = row.cycles.open;
        row.earlier_addresses.retain(|earlier| open < earlier.until);
        row.earlier_addresses.push(EarlierAddress { until, residence: row.residence, location: row.location.clone() });
    }
}

impl RootRow {
    /// Whether an open cycle has ended under another address than the present one.
    pub(in crate::machine) fn has_earlier_address(&self) -> bool {
        self.earlier_addresses.iter().any(|earlier| self.cycles.open < earlier.until)
    }
}

/// An address that only gains a state, a postal code or a city is the same place, so it applies to all open cycles.
pub(super) fn is_same_place(before: TaxAddress<'_>, residence: Residence, location: &Location) -> bool {
    before.residence == residence && location.completes(before.location)
}
