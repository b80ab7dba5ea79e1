//! Applies a retroactive amendment: it corrects the contract as a void does, and makes a correction due for each closed
//! cycle instead of cancelling its bills. The corrections are ordinary bill runs, so a new leader continues them.

use std::sync::Arc;

use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle::Inputs;
use reckoner_terms::document::ContractDocument;

use super::run_inputs::RunContext;
use crate::machine::command::Done;
use crate::machine::customers::amendment::{check_newer_fields, document_of, needs_upgrade};
use crate::machine::customers::catalogues::check_not_pending;
use crate::machine::customers::hierarchies::{is_done, read_document, remember};
use crate::machine::customers::reused_ids::check_prepayment_ids;
use crate::machine::state::{CONTRACT_BYTES_MAX, RootRow, State};

impl State {
    /// Stores a contract version that may change closed cycles.
    pub(in crate::machine) fn backdate_contract(&mut self, bytes: &[u8], job: &str) -> Result<Done, Refusal> {
        if !supports(self.machine, Feature::RetroactiveAmendments) {
            return Err(needs_upgrade());
        }
        let document: ContractDocument = read_document(bytes, CONTRACT_BYTES_MAX)?;
        let root = &document.root;
        let (live, number) = self.root_mut(root)?;
        let (before, is_erased) = (live.data.roots.row(number).clone(), live.data.is_erased(number));
        if is_done(&before.jobs, job) || !before.is_retroactive(&document) {
            return self.put_contract(bytes, job, None);
        }
        if is_erased {
            let detail = format!(
                "the closed cycles of customer '{root}' cannot be amended, because its data was erased and a \
                 correction would have no recipient; settle the difference outside Reckoner"
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        check_newer_fields(&document, self.machine)?;
        self.check_clause_days(&document)?;
        check_not_pending(&self.pending, &before.hierarchy.catalogue, CycleId::LAST, self.stamp)?;
        before
            .hierarchy
            .check_before_end("the contract version", before.hierarchy.calendar.start(document.effective))?;

        let (catalogues, blobs) = (&*self.catalogues, &self.compiled);
        let context = RunContext { catalogues, blobs, machine: self.machine, index: self.index, at: self.stamp };
        let Some(row) = context.amend(&before, &document)? else { return Ok(Done::Unchanged) };
        *self.root_mut(root)?.0.row_mut(number) = row;

        // Only its backdated clauses are stored so far. The version itself starts in an open cycle, like any other.
        if document.effective >= before.cycles.open
            && let Err(refusal) = self.put_contract(bytes, "", None)
        {
            *self.root_mut(root)?.0.row_mut(number) = before;
            return Err(refusal);
        }
        remember(&mut self.root_mut(root)?.0.row_mut(number).jobs, job);
        Ok(Done::Changed)
    }
}

impl RunContext<'_> {
    /// The customer with its closed cycles amended and their corrections due. `None` if they already have the terms.
    fn amend(&self, before: &RootRow, document: &ContractDocument) -> Result<Option<RootRow>, Refusal> {
        let mut row = before.clone();
        let amended = row.amend_closed_cycles(document, &|cycle| self.catalogue(before, cycle))?;
        if amended.is_empty() {
            return Ok(None);
        }

        // Bills in progress have fixed their contract.
        if let Some(cycle) = before.cycles.closing().or(before.cycles.run.as_ref().map(|run| run.cycle)) {
            let detail = format!(
                "the bills of cycle {cycle} are being computed; apply the contract again after they are issued"
            );
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }
        for cycle in amended {
            self.check_amended(cycle, before, &row)?;
            Arc::make_mut(&mut row.cycles).require_correction(cycle);
        }
        Arc::make_mut(&mut row.cycles).retry_unbillable();
        Ok(Some(row))
    }

    /// Rejects terms that a correction of `cycle` cannot bill. The inputs of an archived cycle are not in memory, so
    /// the versions that govern it stand in. The node's preview has loaded the cycle and checked its own.
    fn check_amended(&self, cycle: CycleId, before: &RootRow, row: &RootRow) -> Result<(), Refusal> {
        let billed = self.inputs(before, cycle);
        let version = row.billed_contract(cycle, Rules::of(billed.machine));
        let amended = Inputs { contract: version.map(|version| (version.version, version.hash)), ..billed.clone() };
        let needs_void = |why: &str| {
            let detail = format!(
                "cycle {cycle} cannot be amended, because {why}; start the change in a later cycle, or void each bill \
                 with this contract"
            );
            Refusal::new(Reason::InvalidDocument, detail).with_next_step(NextStep::VoidBill)
        };

        // A correction that charged the difference to bills with other taxes would not be a valid tax invoice.
        let taxes = |inputs: &Inputs| {
            let mut clauses = self.tax_terms(row, cycle, inputs);
            clauses.retain(|clause| clause.heading().effective.is_none_or(|start| start.first() <= cycle));
            clauses
        };
        if taxes(&billed) != taxes(&amended) {
            return Err(needs_void("its bills have other tax or currency clauses, which a correction cannot change"));
        }
        let Some(version) = version.filter(|version| !version.has_ended(cycle)) else { return Ok(()) };
        if document_of(version).is_some_and(|document| check_newer_fields(&document, billed.machine).is_err()) {
            return Err(needs_void("it keeps the billing rules of an earlier release, which lack some of the terms"));
        }
        self.check_stages(row, cycle, &amended)?;
        if version.effective == cycle {
            check_prepayment_ids(before, &version.compile()?, cycle, self.machine)?;
        }
        Ok(())
    }
}
