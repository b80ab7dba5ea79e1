//! Decides whether a prepayment is due for an automatic top-up.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_rating::body::bill::BillBody;
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::request::ChangeRequest;
use reckoner_terms::contract::Mechanism;
use reckoner_terms::holdings::split::SplitContract;

use super::proposal::Proposal;
use crate::machine::authorization::rater::Rater;
use crate::machine::command::Command;
use crate::machine::invoicing::fold_source::FoldSource;
use crate::machine::query::View;
use crate::machine::receivables::bookkeeping::Bookkeeper;
use crate::machine::state::Blobs;

impl View {
    /// The command for a customer's next automatic top-up, if one is due. `source` is its current cycle, and
    /// `documents` are those of its open cycles.
    pub fn top_up_command(
        &self,
        (source, documents): (&FoldSource, &[BillBody]),
        cluster: u128,
        blobs: &dyn Blobs,
    ) -> Result<Option<Command>, Refusal> {
        let Some((mut proposal, after_payment)) = self.propose_top_up(source, documents, blobs)? else {
            return Ok(None);
        };
        // Another top-up may have refilled the balance.
        proposal.require_same_contract();
        let Some((payer, purchase)) = self.top_up_purchase((&mut proposal, after_payment), documents, blobs)? else {
            return Ok(proposal.command());
        };

        let root = source.hierarchy.root.clone();
        let data = self.slot_of_root(&root)?;
        let keeper =
            Bookkeeper { catalogues: &self.catalogues, blobs, now: self.stamp, cluster, machine: self.machine };
        let key = (data.root_number(&root)?, payer.clone());
        let may_buy = keeper.session(data, &key, &source.catalogue).may_buy_automatically(&purchase)?;
        let action = SlotAction::Payer { root, payer, action: PayerAction::Buy(purchase.into()) };
        Ok(may_buy.then(|| Command::Books(Box::new(BooksCommand { slot: data.slot, cluster, action }))))
    }

    /// The top-up that is due, and whether it waits for its payment.
    pub(super) fn propose_top_up(
        &self,
        source: &FoldSource,
        documents: &[BillBody],
        blobs: &dyn Blobs,
    ) -> Result<Option<(Proposal, bool)>, Refusal> {
        let (root, cycle) = (&source.hierarchy.root, source.cycle);
        let row = self.root_row(root)?;
        let split = row.contract_at(cycle).map(|version| row.split_version(version)).transpose()?;
        let Some((SplitContract { holdings, .. }, _)) = split else { return Ok(None) };
        let (top_ups, rater) = (&holdings.grants.top_ups, Rater::of(source, documents, self.stamp));
        let watched = rater.watched_wallets();
        let watched = watched.map_err(|error| Refusal::new(Reason::InvalidDocument, error.to_string()))?;
        let (wallets, now) = (rater.wallets_of([&watched; 2]), source.hierarchy.calendar.local(self.stamp));

        for clause in source.contract.iter().flat_map(|terms| &terms.contract.clauses) {
            let Mechanism::Prepayment(prepayment) = &clause.mechanism else { continue };
            let applies = clause.is_in_force(cycle) && clause.days.iter().all(|days| days.contains(now));
            let Some(rule) = prepayment.auto_top_up.as_ref().filter(|_| applies) else { continue };
            let id = clause.id.as_str();
            let automatic = top_ups.iter().filter(|top_up| top_up.automatic == Some(cycle));
            let made = automatic.filter(|top_up| holdings.wallet_of(&top_up.prepayment) == id).count();
            let left = wallets.iter().find(|wallet| wallet.id == id).map(|wallet| wallet.sum(|lot| lot.left));
            if made >= rule.limit as usize || left >= Some(rule.below) {
                continue;
            }

            let is_free =
                |name: &String| top_ups.iter().all(|top_up| top_up.id != *name) && !row.past_grants.has_top_up(name);
            let name = (made + 1..).map(|number| format!("auto-{cycle}-{number}")).find(is_free);
            let (id, prepayment) = (name.expect("the numbers do not end"), Some(id.to_owned()));
            let (amount, expires_after) = (rule.amount, rule.expires_after.clone());
            let request = GrantRequest::TopUp { id, prepayment, amount, is_automatic: true, expires_after };
            return Ok(Some((
                self.propose(root, (ChangeRequest::Grant(request), documents), cycle, blobs)?,
                rule.after_payment,
            )));
        }
        Ok(None)
    }
}
