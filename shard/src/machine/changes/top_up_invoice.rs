//! Prices a top-up, and issues its invoice in the log entry that adds it.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::cash::payment::Route;
use reckoner_ledger::day::Day;
use reckoner_ledger::payer::Purchase;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::input::FoldInput;
use reckoner_rating::invoicing::cycle::{BillHash, post};
use reckoner_rating::invoicing::difference::after;
use reckoner_rating::invoicing::kind::{Cause, Kind};
use reckoner_rating::invoicing::top_up::top_up_invoices;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::changes::request::CustomerChange;
use reckoner_terms::contract::Mechanism;

use super::proposal::Proposal;
use super::revision::Revision;
use crate::machine::command::{BilledRoot, Effect};
use crate::machine::customers::profiles::cycle_address::CycleAddress;
use crate::machine::invoicing::contents::emit;
use crate::machine::invoicing::run_inputs::RunContext;
use crate::machine::numbering::selection::NumberRules;
use crate::machine::query::View;
use crate::machine::state::{Blobs, ContractVersion, RootRow, State};

impl View {
    /// Whether a payer of the customer has a card, so that a top-up may have to wait for its payment.
    fn has_card(&self, root: &AccountId) -> Result<bool, Refusal> {
        let data = self.slot_of_root(root)?;
        let mut instruments =
            data.books.payers_of(data.root_number(root)?).flat_map(|(_, payer)| payer.without_history().instruments);
        Ok(instruments.any(|instrument| Route::of(&instrument.means) == Route::Provider))
    }

    /// The payer of a top-up, and the purchase that charges its invoice's amount first. `None` if the top-up is added
    /// at once, which takes a payer without a card and no `after_payment`. `documents` are those of the open cycles.
    pub fn top_up_purchase(
        &self,
        (proposal, after_payment): (&mut Proposal, bool),
        documents: &[BillBody],
        blobs: &dyn Blobs,
    ) -> Result<Option<(AccountId, Purchase)>, Refusal> {
        let root = &proposal.change.root.clone();
        if !after_payment && !self.has_card(root)? {
            return Ok(None);
        }
        let invalid = |detail: String| Refusal::new(Reason::InvalidValue, detail);
        let (row, cycle) = (self.root_row(&proposal.change.root)?, proposal.change.cycle);
        let source = self.source_of(&row, cycle, None, blobs).map_err(|error| invalid(error.to_string()))?;
        let contract = proposal.terms(&row, &source.catalogue)?;

        // Everything before this top-up counts as invoiced.
        let clauses = source.contract.iter().flat_map(|before| &before.contract.clauses);
        let balances = clauses.filter_map(|clause| match &clause.mechanism {
            Mechanism::Prepayment(before) => {
                Some((BalanceKey::new(BalanceKind::Purchase, clause.id.as_str()), before.amount))
            }
            _ => None,
        });
        let (contract, balances, (drawn, drawn_later)) = (Some(&*contract), balances.collect(), Default::default());
        let input = FoldInput { contract, balances, drawn, drawn_later, ..after(source.input(), documents) };
        let invoice = top_up_invoices(&input, &[]).map_err(|error| invalid(error.to_string()))?.pop();
        let (data, today) = (self.slot_of_root(root)?, Day::of(row.hierarchy.calendar.local(self.stamp)));
        let customer = data.root_number(root)?;
        let is_shadow =
            row.inputs_at(cycle, (&self.catalogues, &|hash| blobs.catalogue(hash)), MACHINE_VERSION).is_shadow;
        let is_paid_first = |invoice: &BillBody| {
            let payer = data.books.payer(&(customer, invoice.payer.clone()));
            after_payment
                || !is_shadow
                    && payer.is_some_and(|payer| payer.without_history().pays_by_card(invoice.currency, today))
        };
        let purchase =
            invoice.filter(|invoice| invoice.payable > Money::ZERO && is_paid_first(invoice)).and_then(|invoice| {
                proposal.set_quote(Purchase::TOP_UP, invoice.payable, invoice.currency);
                Some((invoice.payer, proposal.purchase()?))
            });
        if after_payment && purchase.is_none() {
            return Err(invalid(format!(
                "this top-up of {} has nothing to pay; omit `after_payment`, or give the prepayment `purchase: true`",
                proposal.subject()
            )));
        }
        Ok(purchase)
    }

    /// The invoice for the prepaid amounts that no bill has charged, and whether it is final. It is not if an earlier
    /// bill has fixed an exchange rate, which only the body of that bill has.
    fn open_top_up(
        &self,
        (row, revision): (&RootRow, &Revision),
        cycle: CycleId,
        blobs: &dyn Blobs,
    ) -> Option<(BillBody, bool)> {
        let terms = |_: Option<&ContractVersion>, address: &CycleAddress, catalogue: &Catalogue| {
            revision.terms(row, (cycle, address.rules), catalogue).map(Some)
        };
        let mut source = self.source_with(row, (cycle, None), blobs, &terms).ok()?;
        (source.kind, source.until) = (Kind::Purchase, self.stamp);
        let (mut input, mut earlier, mut is_final) = (source.input(), Vec::new(), true);
        let posted = row.cycles.off_cycle_of(cycle).flat_map(|bills| &bills.postings);
        posted.for_each(|posting| post(&mut input.drawn, &posting.balance, posting.amount));
        input.drawn.retain(|_, amount| !amount.is_zero());
        for (_, bill) in row.cycles.rated_documents(cycle).filter(|(run, bill)| bill.kind(*run) != Kind::Refund) {
            earlier.push((&bill.payer, bill.body_hash));
            is_final &= bill.currency == source.catalogue.currency;
        }
        let [invoice] = <[BillBody; 1]>::try_from(top_up_invoices(&input, &earlier).ok()?).ok()?;
        let is_final = is_final && (earlier.is_empty() || invoice.exchange.is_none());
        Some((invoice, is_final))
    }
}

impl State {
    /// Starts the bill run of a top-up that was just added, and finishes it if it needs no invoice number and no
    /// earlier bill. `None` leaves the top-up to a purchase run, because other bills or purchases are pending.
    pub(super) fn invoice_top_up(
        &mut self,
        (change, revision): (&CustomerChange, &Revision),
        amount: Money,
        effects: &mut Vec<Effect>,
    ) -> Option<()> {
        let (root, cycle, slot) = (&change.root, change.cycle, slot_of(change.root.as_str()));
        let (view, catalogues, blobs) = (self.view_with(BTreeMap::new()), &*self.catalogues, &self.compiled);
        let live = self.slots[usize::from(slot.0)].as_mut()?;
        let number = live.data.roots.number_of(root)?;
        let row = live.row_mut(number);
        let is_running = row.cycles.calendar.instants(cycle).from <= self.stamp
            && row.cycles.counting(self.stamp).any(|counting| counting == cycle)
            && row.hierarchy.end_reached(self.stamp).is_none();
        let (invoice, is_final) =
            view.open_top_up((row, revision), cycle, blobs).filter(|_| is_running && row.cycles.run.is_none())?;
        let bought = invoice.balances.iter().filter(|posting| posting.key.kind == BalanceKind::Purchase);
        if !bought.map(|posting| posting.change).eq([amount]) {
            return None;
        }
        let context = RunContext { catalogues, blobs, machine: self.machine, index: self.index, at: self.stamp };
        context.start(row, cycle, &Cause::TopUp).ok()?;

        let body = encode(&invoice);
        let billed = BilledRoot {
            root: root.clone(),
            cycle,
            bills: vec![BillHash {
                payer: invoice.payer.clone(),
                currency: invoice.currency,
                body_hash: body_hash(&body),
            }],
            payables: vec![invoice.payable],
            sales: Vec::new(),
            postings: postings(std::slice::from_ref(&invoice)),
            run: Some(self.index),
            archive: None,
            unpriced: None,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            failure: None,
        };
        let needs =
            NumberRules { catalogues, compiled: blobs }.needs_of_root(&live.data, &live.data.roots[number], &billed);
        // The effect of a finished run would wake the leader, who has nothing to do for this one.
        if is_final && needs.is_empty() && self.billed(slot, &[billed], 0, &mut Vec::new()).is_ok() {
            emit(slot, cycle, body, effects);
            effects.push(Effect::TopUpInvoiced);
        } else {
            self.slots[usize::from(slot.0)].as_mut()?.hand_over_run(number, effects);
        }
        Some(())
    }
}
