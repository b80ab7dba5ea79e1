//! Previews a retroactive amendment on a view, by the same bill runs that would issue its corrections.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::billing_run::BillingRunResult;
use reckoner_rating::invoicing::cycle::BillHash;

use crate::machine::apply::roots_of_command;
use crate::machine::command::Command;
use crate::machine::query::View;
use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, RootRow};

/// A customer after a retroactive amendment that was not applied.
pub struct AmendmentPreview {
    /// Has the amended contract versions, and their corrections due.
    pub view: View,
    /// The oldest amended cycle.
    pub first: CycleId,
    /// The first cycle of a later contract version that keeps its own terms.
    pub until: Option<CycleId>,
}

impl Command {
    /// The customer whose closed cycles the command may amend.
    pub fn amended_customer(&self) -> Option<AccountId> {
        matches!(self.unconditional(), Command::BackdateContract { .. }).then(|| roots_of_command(self).pop())?
    }
}

impl View {
    /// Applies the commands of a job that concern a customer to a copy of it, with the cycles that this view has
    /// recalled. `None` if they amend no closed cycle.
    ///
    /// # Errors
    /// A command would be rejected.
    pub fn with_amendments(
        &self,
        root: &AccountId,
        commands: &[Command],
        now: Timestamp,
        blobs: &dyn Blobs,
    ) -> Result<Option<AmendmentPreview>, Refusal> {
        let Ok(before) = self.root_row(root) else { return Ok(None) };
        let (slot, number) = (slot_of(root.as_str()), self.slot_of_root(root)?.root_number(root)?);
        let mut state = self.only(&[slot]).scratch_copy(&BTreeSet::from([slot]));
        *state.root_mut(root)?.0.row_mut(number) = RootRow::clone(&before);
        let concerns_customer = |command: &&Command| match command.unconditional() {
            Command::ActivateCatalogue { .. } => true,
            command => roots_of_command(command).contains(root),
        };
        if let Some((_, refusal)) = state.rehearse(commands.iter().filter(concerns_customer), now, blobs) {
            return Err(refusal);
        }

        let (after, known) = (state.root_mut(root)?.0.data.roots.row(number), before.newest_version());
        let amending = after.contracts.iter().find(|version| version.version > known && version.amends_until.is_some());
        let Some(first) = amending.map(|version| version.effective) else { return Ok(None) };
        let until = after.version_after_amendment(known).map(|version| version.effective);
        // The counters stay those of this view, which lacks any accounts that the job adds.
        let row = RootRow { series: before.series, newest: before.newest, ..after.clone() };
        Ok(Some(AmendmentPreview { view: self.with_row(row), first, until }))
    }

    /// This view as if the run that [`View::with_run`] has started had issued `bills`.
    ///
    /// # Errors
    /// The bills would be rejected.
    pub fn with_bills(&self, root: &AccountId, bills: &[BillBody]) -> Result<View, Refusal> {
        let mut row = self.root_row(root)?.into_owned();
        let run = row.cycles.run.clone().expect("a run has been started");
        let hash = |bill: &BillBody| BillHash {
            payer: bill.payer.clone(),
            currency: bill.currency,
            body_hash: body_hash(&encode(bill)),
        };
        let (postings, bills) = (&postings(bills), &Vec::from_iter(bills.iter().map(hash)));
        let result = BillingRunResult { cycle: run.cycle, index: run.index, bills, postings, archive: None };
        Arc::make_mut(&mut row.cycles).finish_run(&result, self.stamp)?;
        Ok(self.with_row(row))
    }

    pub(in crate::machine) fn with_row(&self, row: RootRow) -> View {
        View { recalled: Some(Customer::decoded(row, false)), ..self.clone() }
    }
}
