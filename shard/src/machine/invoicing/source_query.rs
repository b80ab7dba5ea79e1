//! Takes the inputs of a fold out of a view.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::annual::year_terms::{BilledTerms, YearTerms};
use reckoner_rating::invoicing::cycle::{BillingRun, Cycles, Inputs, Status};
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Kind};
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::Contract;

use super::cycle_terms::CycleTerms;
use super::fold_source::{FoldContract, FoldSource, NoSource};
use crate::machine::customers::profiles::cycle_address::CycleAddress;
use crate::machine::query::View;
use crate::machine::state::{Blobs, CatalogueVersion, ContractVersion, RootRow, SlotData, governing};

/// Compiles a contract version together with the shared terms of a catalogue.
type CompileTerms<'a> =
    &'a dyn Fn(Option<&ContractVersion>, &CycleAddress, &Catalogue) -> Result<Option<Arc<Contract>>, Refusal>;

impl View {
    /// The input of a fold: of a cut cycle the versions that the cut fixed, else those that govern now. Usage that came
    /// late is not in it.
    pub fn fold_source(&self, root: &AccountId, cycle: CycleId, blobs: &dyn Blobs) -> Result<FoldSource, NoSource> {
        let slot = self.slot_of_root(root)?;
        let row = &*self.root_row(root)?;
        row.cycles.check_not_after_end(cycle)?;
        let status = row.cycles.status(cycle, self.stamp);
        if matches!(status, Status::Never | Status::Ahead | Status::Issued) {
            let (detail, reason) = match status {
                Status::Issued => {
                    ("is closed; read its issued bills or its archived usage instead".to_owned(), Reason::CycleClosed)
                }
                _ => {
                    (format!("is not open; use cycle {} or the cycle after it", row.cycles.open), Reason::CycleNotOpen)
                }
            };
            return Err(Refusal::new(reason, format!("cycle {cycle} of customer '{root}' {detail}")).into());
        }
        self.fold_source_of(slot, row, cycle, blobs)
    }

    /// The same of a cycle whose counters are in memory.
    pub(in crate::machine) fn fold_source_of(
        &self,
        slot: &SlotData,
        row: &RootRow,
        cycle: CycleId,
        blobs: &dyn Blobs,
    ) -> Result<FoldSource, NoSource> {
        let mut source = self.source_of(row, cycle, None, blobs)?;
        let counters = &mut source.counters;
        counters.reserve(row.series as usize);
        slot.add_counters(slot.series_of(row).into_iter(), (cycle, &source.catalogue), counters);
        Ok(source)
    }

    /// A source without counters.
    pub(in crate::machine) fn source_of(
        &self,
        row: &RootRow,
        cycle: CycleId,
        run: Option<&BillingRun>,
        blobs: &dyn Blobs,
    ) -> Result<FoldSource, NoSource> {
        self.source_with(row, (cycle, run), blobs, &|version, address, catalogue| {
            blobs.terms(&CycleTerms { row, cycle, version, address, catalogue })
        })
    }

    /// The same for a caller that compiles the customer's terms itself.
    pub(in crate::machine) fn source_with(
        &self,
        row: &RootRow,
        (cycle, run): (CycleId, Option<&BillingRun>),
        blobs: &dyn Blobs,
        compile: CompileTerms<'_>,
    ) -> Result<FoldSource, NoSource> {
        row.cycles.check_in_memory(cycle)?;

        // A billing run or a cut has fixed the versions of catalogue and contract; the run takes precedence.
        let cut = row.cycles.find(cycle).map(|cut| &*cut.inputs);
        let fixed = run.map(|run| &run.inputs).or(cut);
        let (version, contract) = self.inputs(row, cycle, fixed)?;
        let catalogue = blobs.catalogue(&version.hash).ok_or(NoSource::BlobMissing(version.hash))?;
        let billed = row.cycles.rated_documents(cycle);

        // Yearly tiers also need the terms that other cycles were billed under.
        let year_terms = row.cycles.billed_terms(cycle).into_iter().map(|BilledTerms { first, inputs, brought }| {
            let (version, _) = self.inputs(row, cycle, Some(inputs))?;
            let catalogue = blobs.catalogue(&version.hash).ok_or(NoSource::BlobMissing(version.hash))?;
            Ok(YearTerms { first, catalogue, brought })
        });
        let year_terms = year_terms.collect::<Result<_, NoSource>>()?;

        let of_open_cycle = || row.address_in(cycle, Rules::of(self.machine), &catalogue.shared);
        let compiled = compile(contract, &fixed.map_or_else(of_open_cycle, CycleAddress::of_inputs), &catalogue)?;
        let (number, hash) = contract.map(|stored| (stored.version, stored.hash)).unwrap_or_default();
        Ok(FoldSource {
            hierarchy: row.hierarchy.clone(),
            cycle,
            machine: fixed.map_or(self.machine, |fixed| fixed.machine),
            credit_rules: run.and_then(|run| run.credit_rules),
            absorbs_credits: run.is_some_and(|run| run.cause == Cause::Decided(CreditedUsage::Same)),
            version,
            catalogue,
            contract: compiled.map(|contract| FoldContract { version: number, hash, contract }),
            counters: Vec::new(),
            balances: row.cycles.balances_before(cycle),
            drawn_later: row.drawn_later(&row.cycles, cycle),
            year_terms,
            earlier: billed.map(|(_, bill)| bill.content()).collect(),
            drawn: Default::default(),
            kind: Kind::Anniversary,
            until: Timestamp(i64::MAX),
            least: None,
            run: None,
        })
    }

    /// The amounts that the later ones of `cycles` have drawn from the customer's balances.
    pub fn drawn_later(
        &self,
        root: &AccountId,
        cycles: &Cycles,
        cycle: CycleId,
    ) -> Result<BTreeMap<BalanceKey, Money>, Refusal> {
        Ok(self.root_row(root)?.drawn_later(cycles, cycle))
    }

    /// The catalogue and contract versions that a cycle is priced by: of a cut cycle those that the cut fixed, else
    /// those that govern now.
    pub fn versions_of(
        &self,
        root: &AccountId,
        cycle: CycleId,
    ) -> Result<(CatalogueVersion, Option<ContractVersion>), Refusal> {
        let row = &*self.root_row(root)?;
        row.cycles.check_in_memory(cycle)?;
        let cut = row.cycles.find(cycle).map(|cut| &*cut.inputs);
        let (catalogue, contract) = self.inputs(row, cycle, cut)?;
        Ok((catalogue, contract.cloned()))
    }

    /// Catalogue and contract versions of a cycle: those that are fixed, else those that govern now.
    pub(super) fn inputs<'a>(
        &self,
        row: &'a RootRow,
        cycle: CycleId,
        fixed: Option<&Inputs>,
    ) -> Result<(CatalogueVersion, Option<&'a ContractVersion>), Refusal> {
        let versions = self.catalogues.get(&row.hierarchy.catalogue).map_or(&[][..], Vec::as_slice);
        let missing = || {
            let detail = format!(
                "catalogue '{}' has no version for cycle {cycle}; apply a version that covers this cycle",
                row.hierarchy.catalogue
            );
            Refusal::new(Reason::UnknownCatalogue, detail)
        };
        let Some(fixed) = fixed else {
            return Ok((
                governing(versions, &row.hierarchy.root, cycle).ok_or_else(missing)?.clone(),
                row.billed_contract(cycle, Rules::of(self.machine)),
            ));
        };
        let version = versions.iter().find(|version| version.hash == fixed.catalogue_hash);
        let contract = fixed
            .contract
            .as_ref()
            .and_then(|(version, _)| row.contracts.iter().find(|contract| contract.version == *version));
        Ok((version.ok_or_else(missing)?.clone(), contract))
    }
}
