//! Checks and changes the address that taxes a customer. Cycles that have ended keep the one that they ended with.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::{Location, TaxAddress};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::profile::CustomerProfile;
use reckoner_core::parties::residence::Residence;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::shared::address_gaps::AddressGaps;
use reckoner_terms::shared::tax_selection::{ContractAddress, TaxSelector};

use crate::machine::record::customer::Customer;
use crate::machine::record::root_row::{EarlierAddress, RootRow};
use crate::machine::state::{LiveSlot, State};

/// Tests profiles against the tax rates of one catalogue and contract.
pub(in crate::machine::customers) struct AddressCheck {
    rates: TaxSelector,
    contract: ContractAddress,
    rules: Rules,
}

impl AddressCheck {
    /// Rejects a profile whose address cannot decide the tax rate.
    pub fn check(&self, customer: &AccountId, profile: &CustomerProfile) -> Result<(), Refusal> {
        let (location, rules) = (&profile.location(), self.rules);
        let address = self.contract.complete(TaxAddress { residence: profile.residence(rules), location, rules });
        let gaps = AddressGaps { customer: self.rates.gap(address), ..AddressGaps::default() };
        gaps.describe(customer, customer).map_or(Ok(()), |why| Err(Refusal::new(Reason::InvalidValue, why)))
    }
}

impl State {
    /// `None` if the customer's tax does not depend on its address now.
    pub(in crate::machine::customers) fn address_check(
        &self,
        (root, catalogue): (&Customer, &CatalogueName),
    ) -> Option<AddressCheck> {
        let (rules, cycle) = (Rules::of(self.machine), root.calendar().cycle_at(self.stamp).max(root.open()));
        let catalogue = self.catalogue_of(catalogue, root.name(), cycle)?;
        let rates = TaxSelector::at(&catalogue.shared, cycle).ok()?;
        let rates = rates.filter(|rates| rates.uses_address() && rules.holds_undecided_taxes)?;
        let row = root.row();
        let contract = row.contract_address(cycle, row.billed_contract(cycle, rules), (&catalogue, rules)).ok()??;
        Some(AddressCheck { rates, contract, rules })
    }

    /// Rejects a contract version with a new or changed address in `bill_to` that cannot decide the tax rate.
    pub(in crate::machine::customers) fn check_bill_to(
        &self,
        row: &RootRow,
        document: &ContractDocument,
        effective: CycleId,
    ) -> Result<(), Refusal> {
        let (customer, rules) = (&document.root, Rules::of(self.machine));
        let cycle = row.hierarchy.calendar.cycle_at(self.stamp).max(effective);
        let catalogue = self.catalogue_of(&row.hierarchy.catalogue, customer, cycle);
        let Some(catalogue) = catalogue.filter(|_| !document.bill_to.is_empty()) else { return Ok(()) };
        let gaps = row.address_gaps(cycle, (Some(document), &row.present_address(rules)), &catalogue.shared);
        let known = row.contracts.last().map(|latest| latest.bill_to()).unwrap_or_default();
        let is_new = |entry: &&BillToDocument| {
            let before = known.iter().find(|other| other.payer == entry.payer).cloned().unwrap_or_default();
            ContractAddress::of_entry(entry, rules) != ContractAddress::of_entry(&before, rules)
        };
        let mut entered = document.bill_to.iter().filter(is_new);
        let why = entered.find_map(|entry| gaps.describe(customer, entry.payer.as_ref().unwrap_or(customer)));
        why.map_or(Ok(()), |why| Err(Refusal::new(Reason::InvalidDocument, why)))
    }
}

impl LiveSlot {
    /// Records the facts of a customer's profile that select its tax rates, for the cycles that have not fixed theirs.
    pub(in crate::machine) fn set_tax_address(
        &mut self,
        number: u32,
        (residence, location): (Residence, Location),
        rules: Rules,
    ) {
        let stays_in_cohort = self.data.roots.keeps_cohort_when_moving(number, (residence, &location));
        let row = if stays_in_cohort { self.data.roots.row_mut(number) } else { self.row_mut(number) };
        (row.residence, row.location) = (residence, location);
        if !row.cycles.unbillable.is_empty() && rules.holds_undecided_taxes {
            Arc::make_mut(&mut row.cycles).retry_unbillable();
        }
    }

    /// Keeps the customer's present address for its open cycles before `until`.
    pub(in crate::machine::customers) fn keep_tax_address(&mut self, number: u32, until: CycleId) {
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
pub(in crate::machine::customers) fn is_same_place(
    before: TaxAddress<'_>,
    residence: Residence,
    location: &Location,
) -> bool {
    before.residence.recorded() == residence.recorded() && location.completes(before.location)
}
