//! Replaces the contract of a cycle that already has bills, as part of a void or a retroactive amendment.

use std::sync::Arc;

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;

use super::amendment::{check_plans, document_of};
use super::unbilled_terms::check_unbilled_terms;
use super::versions::{check_balances, check_successor};
use crate::machine::state::{CONTRACT_BYTES_MAX, CONTRACT_VERSIONS_MAX, ContractVersion, RootRow};

impl RootRow {
    /// Adds a contract version that governs from `cycle` until the next version begins. Other closed cycles keep the
    /// version that they were billed with. `catalogue_of` gives the catalogue version of a cycle.
    pub(in crate::machine) fn correct_contract(
        &mut self,
        cycle: CycleId,
        json: &[u8],
        catalogue_of: &dyn Fn(CycleId) -> Option<Arc<Catalogue>>,
    ) -> Result<(), Refusal> {
        self.check_room(json)?;
        let invalid = |detail: String| Refusal::new(Reason::InvalidDocument, detail);
        let mut document = ContractDocument::from_json(json)
            .map_err(|error| invalid(format!("the contract cannot be read: {error}")))?;
        let json = &*self.with_changes(&mut document, json, self.contract_at(cycle), None)?;
        if self.contract_at(cycle).is_some_and(|governing| governing.json() == json) {
            return Ok(());
        }
        let (catalogue, work) = (catalogue_of(CycleId::LAST), Work::trusting(APPLY_STEPS_MAX));
        let contract = Contract::compile_within(&document, catalogue.as_deref(), Some(&self.hierarchy), &work);
        let contract = contract.map_err(|problems| refusal_of(&problems))?;
        if contract.root != self.hierarchy.root || !contract.is_in_force(cycle) {
            return Err(invalid(format!(
                "the corrected contract must apply to customer '{}' in {cycle}; set `effective` to {cycle} or earlier, \
                 and end the contract after that cycle",
                self.hierarchy.root
            )));
        }

        // Later bills have built on the subscriptions, and are not issued again.
        let contract = Contract { effective: cycle, ..contract };
        let position = self.contracts.partition_point(|own| own.effective <= cycle);
        let replaced = self.contract_at(cycle).and_then(document_of);
        if replaced.map(|own| own.subscriptions).unwrap_or_default() != document.subscriptions {
            if position < self.contracts.len() || cycle.next() < self.cycles.open {
                return Err(invalid(format!(
                    "the subscriptions of {cycle} cannot be corrected, because later bills or contract versions depend \
                     on them; leave `subscriptions` out, and settle the difference with a `custom_line` clause"
                )));
            }
            check_plans(self, &contract, cycle, catalogue_of)?;
        }
        check_successor(self, &contract, catalogue.as_deref())?;
        check_unbilled_terms(self, &contract, cycle, catalogue_of)?;
        self.check_prepayments(cycle, &contract)?;
        check_balances(self, self.hierarchy.payers(), Some(&contract))?;

        self.add_version(ContractVersion::new(cycle, json, &contract));
        Ok(())
    }

    /// Gives the corrected terms of `cycle` to the later versions that only changed plans or grants of the old terms,
    /// which the customer had `before`. Calls make such versions, so nobody would think of correcting them.
    pub(in crate::machine) fn correct_amendments(&mut self, cycle: CycleId, before: &RootRow) -> Result<(), Refusal> {
        let terms = |row: &RootRow| Some(document_of(row.contract_at(cycle)?)?.without_amendments());
        let old = terms(before);
        let Some(corrected) = terms(self).filter(|corrected| Some(corrected) != old.as_ref()) else { return Ok(()) };
        let in_force = before.contracts.chunk_by(|one, next| one.effective == next.effective).filter_map(<[_]>::last);
        for version in in_force.filter(|version| version.effective > cycle) {
            let is_amendment = |later: &ContractDocument| {
                let none = || ContractDocument::empty(&later.root, later.effective, self.cycles.first);
                later.clone().without_amendments() == old.clone().unwrap_or_else(none)
            };
            let is_covered = corrected.until.is_none_or(|until| version.effective < until);
            let Some(later) = document_of(version).filter(|later| is_covered && is_amendment(later)) else { break };
            let mut document = corrected.clone();
            document.inherit_grants(&later)?;
            document
                .subscriptions
                .extend(later.subscriptions.into_iter().filter(|subscription| subscription.plan.is_some()));
            let (contract, json) =
                (Contract::read(&document).map_err(|problems| refusal_of(&problems))?, document.canonical());
            self.check_room(&json)?;
            self.add_version(ContractVersion::new(version.effective, &json, &contract));
        }
        Ok(())
    }

    fn check_room(&self, json: &[u8]) -> Result<(), Refusal> {
        if json.len() > CONTRACT_BYTES_MAX || self.applied_versions() >= CONTRACT_VERSIONS_MAX {
            let detail = format!(
                "a customer can have at most {CONTRACT_VERSIONS_MAX} contract versions of {CONTRACT_BYTES_MAX} bytes"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        Ok(())
    }

    /// Other cycles keep their draws, so a prepayment that shrank below those would pay for usage without money.
    fn check_prepayments(&self, cycle: CycleId, corrected: &Contract) -> Result<(), Refusal> {
        let Some(replaced) = self.contract_at(cycle).map(ContractVersion::compile).transpose()? else { return Ok(()) };
        let before = self.cycles.balances_before(cycle);
        for (key, later) in self.cycles.drawn_later(cycle) {
            if key.kind != BalanceKind::Prepayment || later <= Money::ZERO {
                continue;
            }
            let amount = |own: &Contract| own.clauses.iter().find_map(|own| own.amount_of(&key)).unwrap_or_default();
            let least = Money(later.0.saturating_add(before.get(&key).map_or(0, |own| own.0))).min(amount(&replaced));
            if amount(corrected) < least {
                let detail = format!(
                    "the bills of other cycles have already drawn {least} from prepayment {}; keep the clause, with an \
                     `amount` of at least {least}",
                    key.of
                );
                return Err(Refusal::new(Reason::InvalidDocument, detail));
            }
        }
        Ok(())
    }
}
