//! The addresses that tax one cycle of a customer. The cycle's first invoice or its end fixes them, and a void renews
//! them.

use std::collections::BTreeSet;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::Location;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use reckoner_rating::invoicing::cycle::Inputs;
use reckoner_terms::shared::tax_selection::ContractAddress;

use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::record::root_row::RootRow;

/// The facts about a customer that select the tax rates of a cycle, beside its contract.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CycleAddress {
    pub residence: Residence,
    pub location: Location,
    /// The addresses that take the place of those in the contract's `bill_to`.
    pub bill_to: Vec<BillToDocument>,
    pub rules: Rules,
}

impl CycleAddress {
    pub(in crate::machine) fn of_profile(residence: Residence, location: &Location, rules: Rules) -> CycleAddress {
        CycleAddress { residence, location: location.clone(), bill_to: Vec::new(), rules }
    }

    pub fn of_inputs(inputs: &Inputs) -> CycleAddress {
        let (bill_to, rules) = (inputs.bill_to.clone(), Rules::of(inputs.machine));
        CycleAddress { bill_to, ..CycleAddress::of_profile(inputs.residence, &inputs.location, rules) }
    }

    pub(in crate::machine) fn write_to(self, inputs: &mut Inputs) {
        (inputs.residence, inputs.location, inputs.bill_to) = (self.residence, self.location, self.bill_to);
    }
}

impl RootRow {
    pub(in crate::machine) fn present_address(&self, rules: Rules) -> CycleAddress {
        CycleAddress::of_profile(self.residence, &self.location, rules)
    }

    /// The inputs of an open cycle's latest invoice.
    pub(in crate::machine) fn invoiced_inputs(&self, cycle: CycleId) -> Option<&Inputs> {
        self.cycles.bills_of(cycle).filter_map(|(run, _)| Some(&run?.inputs)).last().filter(|inputs| !inputs.is_shadow)
    }

    /// The address that an open cycle has fixed, or else the present one.
    pub(in crate::machine::customers) fn fixed_address(&self, cycle: CycleId, rules: Rules) -> CycleAddress {
        let invoiced = self.invoiced_inputs(cycle).filter(|_| rules.fixes_tax_addresses);
        match (invoiced, self.earlier_addresses.iter().find(|earlier| cycle < earlier.until)) {
            (Some(inputs), _) => CycleAddress {
                bill_to: self.changed_recipients(cycle, inputs, rules),
                ..CycleAddress::of_profile(inputs.residence, &inputs.location, rules)
            },
            (None, Some(earlier)) => CycleAddress::of_profile(earlier.residence, &earlier.location, rules),
            (None, None) => self.present_address(rules),
        }
    }

    /// The addresses that were `invoiced`, for the payers whose `bill_to` would now select other rates.
    fn changed_recipients(&self, cycle: CycleId, invoiced: &Inputs, rules: Rules) -> Vec<BillToDocument> {
        // Calls add a version for each top-up, and never change `bill_to`.
        let number = invoiced.contract.map_or(0, |(version, _)| version);
        let is_newer_file = |version: &ContractVersion| version.version > number && !version.is_amendment;
        if !self.contracts.iter().any(is_newer_file) {
            return invoiced.bill_to.clone();
        }
        let entries = |version: Option<&ContractVersion>| version.map(ContractVersion::bill_to).unwrap_or_default();
        let mut then = entries(self.contracts.iter().find(|version| version.version == number));
        BillToDocument::fix_addresses(&mut then, &invoiced.bill_to);
        let now = entries(self.billed_contract(cycle, rules));

        let customer = &self.hierarchy.root;
        let payers = BTreeSet::from_iter(self.cycles.bills_of(cycle).map(|(_, bill)| &bill.payer).chain([customer]));
        let changed = payers.into_iter().filter_map(|payer| {
            let [then, now] = [&then, &now].map(|all| address_of(all, payer, customer));
            let is_same = ContractAddress::of_entry(&then, rules) == ContractAddress::of_entry(&now, rules);
            (!is_same).then_some(then)
        });
        changed.collect()
    }
}

/// A payer's address in a contract. An entry for all payers selects only the customer's own rates.
fn address_of(all: &[BillToDocument], payer: &AccountId, customer: &AccountId) -> BillToDocument {
    let entry = BillToDocument::of(all, payer).filter(|entry| payer == customer || entry.payer.is_some());
    let empty = BillToDocument { payer: Some(payer.clone()), ..BillToDocument::default() };
    empty.addressed_like(&entry.cloned().unwrap_or_default())
}
