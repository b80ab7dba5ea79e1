//! The state that links a customer to the shared terms of its catalogue.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::shared_terms::{SharedTerms, tax_rates_at};
use reckoner_rating::invoicing::cycle::Inputs;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::holdings::split::SplitContract;
use reckoner_terms::holdings::terms::SharedInputs;
use reckoner_terms::shared::address_gaps::AddressGaps;
use reckoner_terms::shared::basis::TermsBasis;
use reckoner_terms::shared::merge::{TermsSource, overrides};
use reckoner_terms::shared::tax_selection::ContractAddress;

use super::contract_version::ContractVersion;
use super::profiles::cycle_address::CycleAddress;
use crate::machine::command::CatalogueVersion;
use crate::machine::record::root_row::{CompiledCatalogue, RootRow, governing, starts_in_shadow};

impl RootRow {
    /// The versions that govern a cycle now. Of one before the catalogue's first version the first stands in: such a
    /// cycle is before the hierarchy's first too.
    pub(in crate::machine) fn inputs_at(
        &self,
        cycle: CycleId,
        (catalogues, compiled): (&BTreeMap<CatalogueName, Vec<CatalogueVersion>>, CompiledCatalogue<'_>),
        machine: u32,
    ) -> Inputs {
        let versions = catalogues.get(&self.hierarchy.catalogue).expect("a hierarchy's catalogue is in use");
        let version = governing(versions, &self.hierarchy.root, cycle)
            .or(versions.first())
            .expect("a catalogue in use has a version");
        let (rules, catalogue) = (Rules::of(machine), compiled(&version.hash));
        let CycleAddress { residence, location, bill_to, .. } =
            self.address_in(cycle, rules, catalogue.as_ref().map_or(&[], |catalogue| &catalogue.shared));
        Inputs {
            catalogue_version: version.version,
            catalogue_hash: version.hash,
            contract: self.billed_contract(cycle, rules).map(|contract| (contract.version, contract.hash)),
            residence,
            location,
            bill_to,
            machine,
            is_shadow: self
                .cycles
                .is_shadow(cycle)
                .unwrap_or_else(|| starts_in_shadow(&self.hierarchy, cycle, || catalogue)),
        }
    }

    /// The address that taxes an open cycle under the `shared` terms of its catalogue.
    pub fn address_in(&self, cycle: CycleId, rules: Rules, shared: &[SharedTerms]) -> CycleAddress {
        self.deciding_address(cycle, (self.billed_contract(cycle, rules), self.fixed_address(cycle, rules)), shared)
    }

    /// An address that cannot decide the rate is not `fixed` after all, or nothing could release the cycle's bills.
    pub(in crate::machine) fn deciding_address(
        &self,
        cycle: CycleId,
        (own, fixed): (Option<&ContractVersion>, CycleAddress),
        shared: &[SharedTerms],
    ) -> CycleAddress {
        let present = self.present_address(fixed.rules);
        let decides = || {
            let document = own.map(ContractVersion::document).transpose();
            document.map_or(true, |document| self.address_gaps(cycle, (document.as_ref(), &fixed), shared).is_empty())
        };
        if fixed == present || decides() { fixed } else { present }
    }

    /// The gaps of a cycle's addresses under a contract. Rating reports terms that cannot be read.
    pub(in crate::machine) fn address_gaps(
        &self,
        cycle: CycleId,
        terms: (Option<&ContractDocument>, &CycleAddress),
        shared: &[SharedTerms],
    ) -> AddressGaps {
        let has_rates = terms.1.rules.holds_undecided_taxes && tax_rates_at(shared, cycle).is_some();
        let gaps = has_rates.then(|| self.with_document(cycle, terms, shared, |source| source.address_gaps()).ok());
        gaps.flatten().unwrap_or_default()
    }

    /// The address for a use that issues no bill.
    fn estimated_address(&self, cycle: CycleId, catalogue: &Catalogue) -> CycleAddress {
        self.address_in(cycle, Rules::NEWEST, &catalogue.shared)
    }

    /// Whether only its lack of documents shows that it was imported. The first document would hide that.
    pub(in crate::machine) fn lacks_import_mark(&self) -> bool {
        !self.is_imported && self.plain_until == self.hierarchy.first && self.was_imported()
    }

    /// The contract that the customer was imported with.
    pub(in crate::machine) fn imported_contract(&self) -> Option<&ContractVersion> {
        self.first_contract().filter(|_| self.was_imported())
    }

    fn first_contract(&self) -> Option<&ContractVersion> {
        self.contracts.iter().find(|contract| contract.version == 1 && contract.effective == self.hierarchy.first)
    }

    /// A contract version in the form that calls change, with its `SplitContent::overrides`.
    pub(in crate::machine) fn split_version(
        &self,
        version: &ContractVersion,
    ) -> Result<(SplitContract, Option<Vec<String>>), Refusal> {
        if let Some((contract, overrides)) = version.split() {
            return Ok((contract.clone(), overrides.map(<[String]>::to_vec)));
        }
        let contract = SplitContract::of(version.document()?);
        let base = &contract.base.document;
        let ids = match self.first_contract().filter(|_| base.name.is_some()) {
            Some(first) if first.version == version.version => Some(Vec::new()),
            first => first.and_then(|first| overrides(&first.document().ok()?, base)),
        };
        Ok((contract, ids))
    }

    /// As [`RootRow::terms_basis`], for a split contract with its `SplitContent::overrides`.
    fn split_basis(
        &self,
        (contract, overrides): (&SplitContract, Option<&[String]>),
        address: &CycleAddress,
    ) -> TermsBasis {
        let overrides = overrides.filter(|_| self.was_imported()).map(|changed| {
            let granted = contract.holdings.clauses.iter().map(|clause| clause.id().to_owned());
            Vec::from_iter(BTreeSet::from_iter(granted.chain(changed.iter().cloned())))
        });
        TermsBasis { overrides, ..self.terms_basis(None, address) }
    }

    /// The facts that select the shared terms for one of the customer's contract versions.
    pub fn terms_basis(&self, own: Option<&ContractDocument>, address: &CycleAddress) -> TermsBasis {
        let overrides = own
            .filter(|contract| contract.name.is_some())
            .and_then(|contract| overrides(&self.imported_contract()?.document().ok()?, contract));
        let CycleAddress { residence, location, bill_to, .. } = address.clone();
        TermsBasis { residence, location, overrides, bill_to }
    }

    /// A cycle's contract with the shared terms of its catalogue. `None` if it applies as it is.
    /// `CycleTerms::key` must cover every input.
    pub(in crate::machine) fn merged_contract(
        &self,
        cycle: CycleId,
        (own, address): (Option<&ContractVersion>, &CycleAddress),
        catalogue: &Catalogue,
    ) -> Result<Option<Contract>, Refusal> {
        if catalogue.shared.is_empty() && own.is_none_or(|version| !version.has_ended(cycle)) {
            return Ok(None);
        }
        if let Some((hash, split)) = own.and_then(|version| Some((version.hash, version.split()?))) {
            let basis = &self.split_basis(split, address);
            let shared = SharedInputs { first: self.hierarchy.first, cycle, catalogue, basis, rules: address.rules };
            return split.0.terms(hash, Some(shared)).map(Some);
        }
        self.with_source(cycle, (own, address), &catalogue.shared, |source| {
            source.compile_with(own.filter(|version| version.is_amendment).map(|version| version.hash))
        })
    }

    /// The address in a cycle's contract. `None` if the contract does not take the catalogue's tax rates.
    pub(in crate::machine) fn contract_address(
        &self,
        cycle: CycleId,
        own: Option<&ContractVersion>,
        (catalogue, rules): (&Catalogue, Rules),
    ) -> Result<Option<ContractAddress>, Refusal> {
        self.with_source(cycle, (own, &self.present_address(rules)), &catalogue.shared, |source| {
            source.contract_address()
        })
    }

    /// The terms that the customer has now in an open cycle.
    pub fn terms_in(&self, cycle: CycleId, catalogue: &Catalogue) -> Result<Option<Contract>, Refusal> {
        let version = self.contract_at(cycle);
        match self.merged_contract(cycle, (version, &self.estimated_address(cycle, catalogue)), catalogue)? {
            None => version.map(ContractVersion::compile).transpose(),
            merged => Ok(merged),
        }
    }

    /// The ids of the clauses that a contract has with its shared contract. Empty if the catalogue has none.
    pub(in crate::machine) fn shared_clause_ids(
        &self,
        split: (&SplitContract, Option<&[String]>),
        cycle: CycleId,
        catalogue: &Catalogue,
    ) -> Result<BTreeSet<String>, Refusal> {
        if catalogue.shared.iter().all(|terms| terms.name.is_none()) {
            return Ok(BTreeSet::new());
        }
        let address = self.estimated_address(cycle, catalogue);
        let basis = &self.split_basis(split, &address);
        let shared = SharedInputs { first: self.hierarchy.first, cycle, catalogue, basis, rules: address.rules };
        Ok(split.0.compiled_base(Some(shared))?.clause_ids.clone())
    }

    /// The contract that a cycle has under some inputs, with any `shared` terms.
    pub(in crate::machine) fn contract_under(
        &self,
        cycle: CycleId,
        inputs: &Inputs,
        shared: &[SharedTerms],
    ) -> Result<Option<ContractDocument>, Refusal> {
        let own = self.contracts.iter().find(|own| inputs.contract.is_some_and(|(version, _)| version == own.version));
        self.with_source(cycle, (own, &CycleAddress::of_inputs(inputs)), shared, |source| {
            Ok(source.merge()?.map(|(document, _)| document).or_else(|| source.own.cloned()))
        })
    }

    /// The errors of a cycle's contract after it is merged with the shared terms of a catalogue.
    pub(in crate::machine) fn merge_errors(&self, cycle: CycleId, catalogue: &Catalogue) -> Vec<String> {
        let own = self.contract_at(cycle).filter(|version| version.has_terms());
        let merged = own.and_then(|own| {
            self.with_source(
                cycle,
                (Some(own), &self.estimated_address(cycle, catalogue)),
                &catalogue.shared,
                |source| source.merge(),
            )
            .ok()?
        });
        let Some((document, _)) = merged else { return Vec::new() };
        let work = Work::checking(CHECK_STEPS_MAX);
        let problems = Contract::without_hash(&document, Some(catalogue), Some(&self.hierarchy), &work).err();
        problems.into_iter().flatten().filter(Problem::is_error).map(|problem| problem.message).collect()
    }

    fn with_source<T>(
        &self,
        cycle: CycleId,
        (own, address): (Option<&ContractVersion>, &CycleAddress),
        shared: &[SharedTerms],
        read: impl FnOnce(TermsSource<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let own = own.map(ContractVersion::document).transpose()?;
        self.with_document(cycle, (own.as_ref(), address), shared, read)
    }

    fn with_document<T>(
        &self,
        cycle: CycleId,
        (own, address): (Option<&ContractDocument>, &CycleAddress),
        shared: &[SharedTerms],
        read: impl FnOnce(TermsSource<'_>) -> T,
    ) -> T {
        let (customer, first) = (&self.hierarchy.root, self.hierarchy.first);
        let basis = &self.terms_basis(own, address);
        read(TermsSource { customer, first, cycle, own, shared, basis, rules: address.rules })
    }
}
