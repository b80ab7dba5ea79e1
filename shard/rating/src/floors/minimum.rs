//! Settles the minimum of a contract for one cycle.

use std::collections::BTreeSet;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::scope::Scope;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::fee::Limit;
use reckoner_terms::clauses::floor::Floor;
use reckoner_terms::contract::Clause;
use reckoner_terms::document::scope::Per;

use super::counting::spend_stages;
use crate::clauses::derived::{DerivedLine, derived, overflow};
use crate::draft::{Draft, Terms};
use crate::input::FoldError;
use crate::v3;

impl<'a> Terms<'a> {
    pub(crate) fn minimum(
        &self,
        clause: &'a Clause,
        limit: &Limit,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let Some(amount) = self.limit_of(clause).filter(|_| !self.interim) else { return Ok(()) };
        for payer in self.payers_of_minimum(clause, limit, drafts) {
            let group = match limit.per {
                Per::Customer => Vec::from_iter(0..drafts.len()),
                Per::Payer => Vec::from_iter(drafts.binary_search_by(|draft| draft.payer.cmp(payer))),
            };
            let counted = group.iter().map(|index| self.count_towards_minimum(clause, limit, &mut drafts[*index]));
            let counted = counted.collect::<Option<Vec<_>>>().and_then(checked_sum).ok_or_else(overflow)?;
            let floor = Floor::new(amount, counted);
            let (gap, true_up) = self.round(floor.gap()).zip(self.round(floor.true_up())).ok_or_else(overflow)?;
            if true_up > Money::ZERO {
                let line = derived(clause, DerivedLine { base: counted, amount: true_up, ..DerivedLine::default() });
                let index = Draft::index_of(payer, drafts);
                let item = drafts[index].charge(payer, &limit.service, &clause.id, line)?;
                drafts[index].true_up(item, clause);
            }
            self.note_minimum((clause, limit), -gap, &group, drafts).ok_or_else(overflow)?;
            if limit.carries_over {
                self.carry_over(clause, payer, gap, drafts)?;
            }
        }
        Ok(())
    }

    /// The payers that are billed a true-up.
    fn payers_of_minimum(&self, clause: &Clause, limit: &Limit, drafts: &[Draft<'a>]) -> BTreeSet<&'a AccountId> {
        if limit.per == Per::Customer || limit.payer.is_some() {
            return BTreeSet::from([self.payer_of(limit.payer.as_ref())]);
        }
        let has_charges =
            |draft: &&Draft<'_>| self.usage_items(clause, draft).into_iter().any(|item| self.is_of_now(draft, item));
        let mut payers = if limit.only_if_used { BTreeSet::new() } else { self.payers_in_scope(clause) };
        payers.extend(drafts.iter().filter(has_charges).map(|draft| draft.payer));
        payers
    }

    /// The payers of the accounts that belong to the customer in this cycle and could have charges in a clause's scope.
    pub(crate) fn payers_in_scope(&self, clause: &Clause) -> BTreeSet<&'a AccountId> {
        let (hierarchy, cycle) = (self.hierarchy, self.hierarchy.calendar.instants(self.cycle));
        let mut payers = BTreeSet::new();
        for account in hierarchy.accounts() {
            let payer = hierarchy.payer_at(account, self.cycle);
            let group = hierarchy.group_at(account, self.cycle).map_or("", |group| group.as_str());
            let matches = |scope: &Scope| scope.matches_member(account.id.as_str(), group, payer.as_str());
            let is_in_scope =
                matches(&clause.scope) && !clause.exclude.iter().any(|scope| !scope.names_product() && matches(scope));
            if is_in_scope && account.periods().is_none_or(|periods| periods.iter().any(|time| time.overlaps(&cycle))) {
                payers.insert(payer);
            }
            if payers.len() == hierarchy.payers().len() {
                break;
            }
        }
        payers
    }

    /// `None` on overflow.
    fn count_towards_minimum(&self, clause: &'a Clause, limit: &Limit, draft: &mut Draft<'a>) -> Option<Money> {
        let stages = match self.input.rules.settles_floors_together {
            true => spend_stages(limit.counts_fees, false),
            false => v3::floors::stages_of_minimum(),
        };
        let mut items = self.usage_items(clause, draft);
        items.retain(|item| self.is_of_now(draft, *item));
        items.extend(self.count_true_ups(clause, draft));
        let fees = self.counted_fees(clause, limit.counts_fees, draft).into_iter().map(|item| Some(draft.net[item]));
        let amounts = items.into_iter().map(|item| self.spend(draft, item, stages)).chain(fees);
        checked_sum(amounts.collect::<Option<Vec<_>>>()?)
    }

    /// Keeps what a minimum fills up for later, or takes what was kept off what lies above it.
    fn carry_over(
        &self,
        clause: &Clause,
        payer: &'a AccountId,
        missing: Money,
        drafts: &mut Vec<Draft<'a>>,
    ) -> Result<(), FoldError> {
        let balance = BalanceKey::new(BalanceKind::CarriedOver, clause.id.as_str()).of_payer(Some(payer));
        let (before, index) = (self.used_of(&balance), Draft::index_of(payer, drafts));
        let owing = self.owing(drafts, &[index], |draft| self.usage_items(clause, draft));
        let owed = checked_sum(owing.iter().map(|(draft, item)| drafts[*draft].net[*item]));
        let change = missing.max(-self.round_down(before.min(owed.ok_or_else(|| overflow(clause))?).max(Money::ZERO)));
        if change < Money::ZERO {
            self.take_off(clause, true, -change, &owing, drafts)?;
        }
        drafts[index].draw(&balance, before, change).ok_or_else(|| overflow(clause))
    }
}
