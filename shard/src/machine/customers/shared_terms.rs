//! The state that links a customer to the shared terms of its catalogue.

use std::sync::Arc;

use super::root_row::{ContractVersion, RootRow};
use crate::base::location::TaxAddress;
use crate::base::problem::Problem;
use crate::base::refusal::{Reason, Refusal, refusal_of};
use crate::base::residence::Residence;
use crate::base::rules::Rules;
use crate::base::time::CycleId;
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::billing::invoicing::cycle::Inputs;
use crate::contract::document::ContractDocument;
use crate::contract::shared::basis::TermsBasis;
use crate::contract::shared::merge::{TermsSource, overrides};
use crate::contract::shared::tax_selection::ContractAddress;
use crate::contract::terms::Contract;
use crate::pricing::catalogue::Catalogue;
use crate::pricing::shared_terms::SharedTerms;

impl ContractVersion {
    /// Whether it may have anything that a shared contract can conflict with. The document is not parsed.
    pub(in crate::machine) fn has_terms(&self) -> bool {
        let json = str::from_utf8(&self.document).unwrap_or_default();
        ["\"mechanism\"", "\"stages\"", "\"caps\""].iter().any(|key| json.contains(key))
    }
}

impl Inputs {
    pub(in crate::machine) fn tax_address(&self) -> TaxAddress<'_> {
        TaxAddress { residence: self.residence, location: &self.location, rules: Rules::of(self.machine) }
    }
}

impl RootRow {
    /// The address for a use that issues no bill.
    fn tax_address(&self, cycle: CycleId) -> TaxAddress<'_> {
        self.tax_address_in(cycle, Rules::NEWEST)
    }

    /// Whether only its lack of documents shows that it was imported. The first document would hide that.
    pub(in crate::machine) fn lacks_import_mark(&self) -> bool {
        !self.is_imported && self.plain_until == self.hierarchy.first && self.was_imported()
    }

    /// The contract that the customer was imported with.
    pub(in crate::machine) fn imported_contract(&self) -> Option<&ContractVersion> {
        let is_first =
            |contract: &&ContractVersion| contract.version == 1 && contract.effective == self.hierarchy.first;
        self.contracts.iter().find(is_first).filter(|_| self.was_imported())
    }

    /// The facts that select the shared terms for one of the customer's contract versions, except its location.
    pub fn terms_basis(&self, own: Option<&ContractDocument>, residence: Residence) -> TermsBasis {
        let overrides = own.filter(|contract| contract.name.is_some()).and_then(|contract| {
            overrides(&ContractDocument::from_json(&self.imported_contract()?.document).ok()?, contract)
        });
        TermsBasis { residence, overrides, ..TermsBasis::default() }
    }

    /// A cycle's contract with the shared terms of its catalogue. `None` if none apply.
    /// `CycleTerms::key` must cover every input.
    pub(in crate::machine) fn merged_contract(
        &self,
        cycle: CycleId,
        (own, address): (Option<&ContractVersion>, TaxAddress<'_>),
        catalogue: &Catalogue,
    ) -> Result<Option<Contract>, Refusal> {
        if catalogue.shared.is_empty() {
            return Ok(None);
        }
        self.with_source(cycle, (own.map(|own| &*own.document), address), &catalogue.shared, |source| {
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
        let own = own.map(|version| &*version.document);
        self.with_source(cycle, (own, self.tax_address_in(cycle, rules)), &catalogue.shared, |source| {
            source.contract_address()
        })
    }

    /// The terms that a canonical contract, or the lack of one, would give the customer in an open cycle.
    pub fn terms_with(
        &self,
        own: Option<&[u8]>,
        cycle: CycleId,
        catalogue: &Catalogue,
    ) -> Result<Option<Contract>, Refusal> {
        self.with_source(cycle, (own, self.tax_address(cycle)), &catalogue.shared, |source| match source.compile()? {
            None => source.own.map(Contract::read).transpose().map_err(|problems| refusal_of(&problems)),
            merged => Ok(merged),
        })
    }

    /// The same for a contract that is already parsed and `compiled`.
    pub(in crate::machine) fn terms_of(
        &self,
        (own, compiled): (&ContractDocument, &Arc<Contract>),
        (cycle, rules): (CycleId, Rules),
        catalogue: &Catalogue,
    ) -> Result<Arc<Contract>, Refusal> {
        let compile = |source: TermsSource<'_>| source.compile_with(Some(compiled.hash));
        let merged =
            self.with_document(cycle, (Some(own), self.tax_address_in(cycle, rules)), &catalogue.shared, compile)?;
        Ok(merged.map_or_else(|| compiled.clone(), Arc::new))
    }

    /// A contract with the clauses of its shared contract. `None` if the catalogue has none.
    pub(in crate::machine) fn with_shared_clauses(
        &self,
        own: &ContractDocument,
        cycle: CycleId,
        catalogue: &Catalogue,
    ) -> Result<Option<ContractDocument>, Refusal> {
        if catalogue.shared.iter().all(|terms| terms.name.is_none()) {
            return Ok(None);
        }
        let merged = self
            .with_document(cycle, (Some(own), self.tax_address(cycle)), &catalogue.shared, |source| source.merge())?;
        Ok(merged.map(|(document, _)| document))
    }

    /// The contract that a cycle has under some inputs, with any `shared` terms.
    pub(in crate::machine) fn contract_under(
        &self,
        cycle: CycleId,
        inputs: &Inputs,
        shared: &[SharedTerms],
    ) -> Result<Option<ContractDocument>, Refusal> {
        let own = self.contracts.iter().find(|own| inputs.contract.is_some_and(|(version, _)| version == own.version));
        self.with_source(cycle, (own.map(|own| &*own.document), inputs.tax_address()), shared, |source| {
            Ok(source.merge()?.map(|(document, _)| document).or_else(|| source.own.cloned()))
        })
    }

    /// The errors of a cycle's contract after it is merged with the shared terms of a catalogue.
    pub(in crate::machine) fn merge_errors(&self, cycle: CycleId, catalogue: &Catalogue) -> Vec<String> {
        let own = self.contract_at(cycle).filter(|version| version.has_terms()).map(|version| &*version.document);
        let merged = own.and_then(|own| {
            self.with_source(cycle, (Some(own), self.tax_address(cycle)), &catalogue.shared, |source| source.merge())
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
        (own, address): (Option<&[u8]>, TaxAddress<'_>),
        shared: &[SharedTerms],
        read: impl FnOnce(TermsSource<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let unreadable = |error| Refusal::new(Reason::InvalidDocument, format!("a contract cannot be read: {error}"));
        let own = own.map(ContractDocument::from_json).transpose().map_err(unreadable)?;
        self.with_document(cycle, (own.as_ref(), address), shared, read)
    }

    fn with_document<T>(
        &self,
        cycle: CycleId,
        (own, address): (Option<&ContractDocument>, TaxAddress<'_>),
        shared: &[SharedTerms],
        read: impl FnOnce(TermsSource<'_>) -> T,
    ) -> T {
        let (customer, first) = (&self.hierarchy.root, self.hierarchy.first);
        let basis = &TermsBasis { location: address.location.clone(), ..self.terms_basis(own, address.residence) };
        read(TermsSource { customer, first, cycle, own, shared, basis, rules: address.rules })
    }
}
