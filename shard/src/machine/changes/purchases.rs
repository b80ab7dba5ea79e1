//! Checks a change before its card is charged, and makes it when the payment arrives.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, MACHINE_VERSION};
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_ledger::action::BooksCommand;
use reckoner_ledger::payer::{Purchase, WaitingPurchase};
use reckoner_ledger::storage::payer_table::PayerKey;

use super::revision::Reviser;
use crate::machine::command::{Done, Effect};
use crate::machine::customers::amendment::NO_CONTRACT;
use crate::machine::query::View;
use crate::machine::receivables::bookkeeping::Bookkeeper;
use crate::machine::state::{RootRow, State, governing};

impl Bookkeeper<'_> {
    /// A purchase that is paid first needs a change that is still to be made, and a real bill to pay.
    pub(in crate::machine) fn check_purchase(&self, row: &RootRow, purchase: &Purchase) -> Result<(), Refusal> {
        let is_current = match &purchase.change() {
            Some(change) => {
                let version = |cycle| governing(self.catalogues.get(&row.hierarchy.catalogue)?, &change.root, cycle);
                let catalogue_of = &|cycle| self.blobs.catalogue(&version(cycle)?.hash);
                let machine = self.machine.max(Feature::CustomerChanges.since());
                let reviser = Reviser { row, change, catalogue_of, machine, now: self.now };
                reviser.revise(&Work::trusting(APPLY_STEPS_MAX))?.effective.is_some()
            }
            None => row.contracts.last().map_or(NO_CONTRACT, |newest| newest.hash) == purchase.replaces,
        };
        if !is_current {
            let detail = "the contract has changed since this purchase was priced; send the subscription change again";
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let cycle = row.cycles.open.max(row.hierarchy.calendar.cycle_at(self.now));
        if row.inputs_at(cycle, (self.catalogues, &|hash| self.blobs.catalogue(hash)), MACHINE_VERSION).is_shadow {
            let detail = "a customer in shadow is never charged; make the change without waiting for its payment";
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        Ok(())
    }
}

impl State {
    /// Makes the change that a command has paid for. If it is no longer possible, the money stays with the payer.
    pub(in crate::machine) fn make_purchase(
        &mut self,
        command: &BooksCommand,
        key: &PayerKey,
        paid: &WaitingPurchase,
        effects: &mut Vec<Effect>,
    ) {
        let purchase = &paid.purchase;
        let (done, event) = match purchase.change() {
            Some(change) => (self.make_paid_change(change, effects), None),
            None => (self.put_contract(&purchase.contract, "", Some(&purchase.replaces)), Some(purchase.event())),
        };
        let is_made = done.is_ok_and(|done| done != Done::Unchanged);
        let (catalogues, blobs, now) = (&*self.catalogues, &self.compiled, self.stamp);
        let keeper = Bookkeeper { catalogues, blobs, now, cluster: command.cluster, machine: self.machine };
        let data = &mut self.slots[usize::from(command.slot.0)].as_mut().expect("the command has just changed it").data;

        let customer = data.roots[key.0].name().clone();
        if let Some(event) = if is_made { event } else { Some(purchase.dropped()) } {
            data.books_mut().tell(now, Some(&customer), None, event);
        }
        if !is_made {
            keeper.update(data, key, |session| session.release_advance(paid));
        }
    }
}

impl View {
    /// The purchases of a customer's payers that wait for their payments.
    pub fn waiting_purchases(&self, root: &AccountId) -> Result<Vec<Purchase>, Refusal> {
        let data = self.slot_of_root(root)?;
        let payers = data.books.payers_of(data.root_number(root)?);
        Ok(payers.filter_map(|(_, payer)| Some(payer.without_history().purchase?.purchase)).collect())
    }
}
