//! Chooses the catalogue, the contract and the billing rules of a bill run, and starts it in the customer's row.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::order::bits_of;
use reckoner_rating::invoicing::cycle::{BillingRun, Inputs, Step};
use reckoner_rating::invoicing::kind::{Cause, OneOff, Void};
use reckoner_terms::changes::past_grants::GrantKey;
use reckoner_terms::document::ClauseDocument;

use crate::machine::customers::profiles::cycle_address::CycleAddress;
use crate::machine::state::{Blobs, CatalogueVersion, RootRow, governing};

/// The parts of a shard that a run depends on besides its customer.
#[derive(Clone, Copy)]
pub(in crate::machine) struct RunContext<'a> {
    pub catalogues: &'a BTreeMap<CatalogueName, Vec<CatalogueVersion>>,
    pub blobs: &'a dyn Blobs,
    pub machine: u32,
    pub index: u64,
    pub at: Timestamp,
}

impl RootRow {
    /// A reference stays used when its invoice leaves memory with its cycle.
    fn use_reference(&mut self, OneOff { payer, reference, .. }: &OneOff) -> Result<(), Refusal> {
        let key = GrantKey::of_one_off(payer.as_str(), reference);
        if self.past_grants.compare(key).is_some() {
            let detail = format!(
                "payer '{payer}' has used the reference '{reference}' for a one-off invoice of an earlier cycle; for a new \
                 invoice, use a different reference"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        self.past_grants.extend(&[key]);
        Ok(())
    }
}

impl RunContext<'_> {
    /// Starts a run. A rejection may leave `row` half changed, so the caller passes a copy.
    pub fn start(&self, row: &mut RootRow, cycle: CycleId, cause: &Cause) -> Result<Step<BillingRun>, Refusal> {
        if matches!(cause, Cause::Void(_) | Cause::OneOff(_)) {
            if !supports(self.machine, Feature::VoidsAndOneOffs) {
                let detail = "voids and one-off invoices need every node to run this release; finish the upgrade first";
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
            row.cycles.check_in_memory(cycle)?;
            if let Some(known) = row.cycles.repeated(cycle, cause)? {
                return Ok(Step { now: known, changed: false });
            }
        }
        let run = match cause {
            Cause::Void(void) => self.void(row, cycle, void)?,
            Cause::OneOff(own) if !row.hierarchy.payers().contains(&own.payer) => {
                let detail = format!(
                    "account '{}' is not a payer of customer '{}'; specify one of the customer's payers",
                    own.payer, row.hierarchy.root
                );
                return Err(Refusal::new(Reason::UnknownAccount, detail));
            }
            _ => self.run(row, cycle, cause.clone()),
        };
        if let Cause::OneOff(one_off) = cause
            && supports(self.machine, Feature::ReservedNames)
        {
            row.use_reference(one_off)?;
        }
        if run.cause.takes_late_usage() {
            row.check_settled(cycle)?;
        }
        Arc::make_mut(&mut row.cycles).start_run(run)
    }

    /// A run under the documents of its cycle.
    pub fn run(&self, row: &RootRow, cycle: CycleId, cause: Cause) -> BillingRun {
        let (interim, mut inputs) = (row.cycles.find(cycle).is_none(), self.inputs(row, cycle));
        if cause.takes_late_usage() && !interim {
            row.follow_amendment(cycle, &mut inputs);
        }

        // A correction keeps the rules of its cycle's cutoff, or it would bill the change of rules. A refund takes the
        // current ones, or an old bill could be over-refunded for ever. A void cancels the result of the old ones.
        if matches!(cause, Cause::Refund(_) | Cause::Void(_)) {
            inputs.machine = inputs.machine.max(self.machine);
        }

        // Prices that were added since the close apply to the usage that had none.
        let adds_prices = |version: &&CatalogueVersion| {
            let [added, billed] = [&version.hash, &inputs.catalogue_hash].map(|hash| self.blobs.catalogue(hash));
            added.zip(billed).is_some_and(|(added, billed)| {
                let period = row.hierarchy.calendar.period(cycle);
                added.extends(&billed)
                    || supports(self.machine, Feature::DatedPrices) && added.extends_during(&billed, &period)
            })
        };
        if let Some(version) = self
            .version(row, cycle)
            .filter(|_| cause.takes_late_usage() && supports(self.machine, Feature::CatalogueRevisions))
            .filter(adds_prices)
        {
            (inputs.catalogue_version, inputs.catalogue_hash) = (version.version, version.hash);
        }

        // A cycle without charges was closed whatever its address lacked.
        if let Some(catalogue) =
            self.blobs.catalogue(&inputs.catalogue_hash).filter(|_| cause.takes_late_usage() && !interim)
        {
            let own = row.contracts.iter().find(|version| inputs.contract == Some((version.version, version.hash)));
            row.deciding_address(cycle, (own, CycleAddress::of_inputs(&inputs)), &catalogue.shared)
                .write_to(&mut inputs);
        }
        let [billed, current] = [inputs.machine, self.machine].map(Rules::of);
        let is_older = current.has_open_items() && !billed.has_open_items()
            || current.holds_credited_usage && !billed.holds_credited_usage;
        let credit_rules = (is_older && row.cycles.refunds_of(cycle).next().is_some()).then_some(self.machine);
        BillingRun { cycle, index: self.index, at: self.at, interim, cause, inputs, credit_rules }
    }

    /// The inputs that a cycle in memory was last billed with since its cutoff, or else those that govern it now.
    pub(super) fn inputs(&self, row: &RootRow, cycle: CycleId) -> Inputs {
        let current = || row.inputs_at(cycle, (self.catalogues, &|hash| self.blobs.catalogue(hash)), self.machine);
        row.cycles.find(cycle).map_or_else(current, |cut| Inputs::clone(&cut.inputs))
    }

    /// The run of a void. Its corrected contract becomes a version in `row`.
    fn void(&self, row: &mut RootRow, cycle: CycleId, void: &Void) -> Result<BillingRun, Refusal> {
        if void.latest_catalogue && cycle >= row.cycles.open {
            let detail = format!(
                "cycle {cycle} is still open; apply a catalogue version with `effective: {cycle}`, and void the bill \
                 without asking for the latest catalogue"
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        if let Some(json) = &void.contract {
            let before = row.clone();
            row.correct_contract(cycle, json, &|cycle| self.catalogue(&before, cycle))?;
            if supports(self.machine, Feature::LastingCorrections) {
                row.correct_amendments(cycle, &before)?;
            }
        }

        let latest = self.version(row, CycleId::LAST).filter(|_| void.latest_catalogue);
        let rules = Rules::of(self.machine);
        let contract = row.billed_contract(cycle, rules);
        if let Some(latest) = latest {
            let billed = self.run(row, cycle, Cause::Void(void.clone())).inputs.catalogue_hash;
            let [billed, newest] = [&billed, &latest.hash].map(|hash| self.blobs.catalogue(hash));
            if let Some(meter) =
                billed.zip(newest).and_then(|(own, other)| own.meter_with_other_bucket(&other).cloned())
            {
                let detail = format!(
                    "the latest catalogue cannot rate {cycle}, because meter {meter} had a coarser `bucket` then; void \
                     the bill without asking for the latest catalogue, and correct its prices in the contract"
                );
                return Err(Refusal::new(Reason::InvalidValue, detail));
            }
        }
        let run_of = |void: Void| {
            let mut run = self.run(row, cycle, Cause::Void(Void { contract: None, ..void }));
            run.inputs.contract = contract.map(|own| (own.version, own.hash));
            row.present_address(rules).write_to(&mut run.inputs);
            if let Some(latest) = latest {
                (run.inputs.catalogue_version, run.inputs.catalogue_hash) = (latest.version, latest.hash);
            }
            run
        };

        let (terms, mut compared) = (self.tax_terms(row, cycle, &run_of(void.clone()).inputs), BTreeMap::new());
        let mut has_other_tax = |inputs: &Inputs| {
            let address =
                (inputs.residence.code(), inputs.location.clone(), BillToDocument::list_to_wire(&inputs.bill_to));
            let key = (inputs.contract, inputs.catalogue_version, address);
            *compared.entry(key).or_insert_with(|| self.tax_terms(row, cycle, inputs) != terms)
        };
        let run = run_of(row.cycles.complete_void(cycle, (void, self.machine), &mut has_other_tax)?);
        self.check_stages(row, cycle, &run.inputs)?;
        Ok(run)
    }

    /// The catalogue of a cycle's `inputs` must offer the stages that the contract which governs the cycle needs.
    pub(super) fn check_stages(&self, row: &RootRow, cycle: CycleId, inputs: &Inputs) -> Result<(), Refusal> {
        let offered = self.blobs.catalogue(&inputs.catalogue_hash).map(|own| bits_of(&own.stages));
        if row.contract_at(cycle).zip(offered).is_some_and(|(contract, offered)| contract.stages & !offered != 0) {
            let detail = format!(
                "the catalogue for {cycle} omits stages that the contract needs; list them in the contract's `stages`"
            );
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }
        Ok(())
    }

    /// The tax and currency clauses that a cycle has under some inputs.
    pub(super) fn tax_terms(&self, row: &RootRow, cycle: CycleId, inputs: &Inputs) -> Vec<ClauseDocument> {
        let catalogue = self.blobs.catalogue(&inputs.catalogue_hash);
        let contract = row.contract_under(cycle, inputs, catalogue.as_ref().map_or(&[], |own| &own.shared));
        let clauses = contract.ok().flatten().into_iter().flat_map(|own| own.clauses);
        clauses.filter(|own| matches!(own, ClauseDocument::Tax(_) | ClauseDocument::Currency(_))).collect()
    }

    /// The catalogue version that governs a customer's cycle.
    pub(super) fn catalogue(&self, row: &RootRow, cycle: CycleId) -> Option<Arc<Catalogue>> {
        self.blobs.catalogue(&self.version(row, cycle)?.hash)
    }

    fn version(&self, row: &RootRow, cycle: CycleId) -> Option<&CatalogueVersion> {
        governing(self.catalogues.get(&row.hierarchy.catalogue)?, &row.hierarchy.root, cycle)
    }
}
