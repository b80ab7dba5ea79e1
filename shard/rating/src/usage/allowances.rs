//! Series use the grants of allowances, behind the catalogue's free pools and before their ladders
//! (docs/pricing/rules/plans.md). What is granted is up to `grants.rs`.

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::document::pool::Attribution;

use super::usage_stage::{Draw, Members, UsageStage};
use crate::body::bill::Source;
use crate::input::FoldError;

impl UsageStage<'_> {
    /// Subscribers use their grants first, then others what is shared; those that lapse first go first.
    pub(crate) fn allowances(&mut self) -> Result<(), FoldError> {
        let (plans, root) = (self.context.plans, self.context.root);
        if plans.grants.is_empty() {
            return Ok(());
        }
        let mut users: [Vec<Members>; 2] = [(); 2].map(|()| vec![Members::new(); plans.grants.len()]);
        let is_free = |sku| plans.free_prices.contains(&self.catalogue.sku(sku).price);
        let counted = self.used.iter().enumerate().filter(|(index, _)| self.left[*index] > 0);
        for (index, used) in counted.filter(|(_, used)| !is_free(used.sku)) {
            let sku = self.catalogue.listed(used.sku);
            let can_use = |at: &usize| plans.grants[*at].times_of(sku).any(|time| time.overlaps(&used.time));
            plans.grants_of(used.user(root)).filter(can_use).for_each(|at| users[0][at].push(index));
            plans.shared.iter().copied().filter(can_use).for_each(|at| users[1][at].push(index));
        }

        let mut order = Vec::from_iter(0..plans.grants.len());
        order.sort_by_key(|at| (plans.grants[*at].life.until, plans.grants[*at].usable[0].0.from));
        let first = self.charges.len();
        let mut spent = Vec::from_iter(plans.grants.iter().map(|grant| grant.used_before(self.context.balances)));
        for users in &mut users {
            order.iter().try_for_each(|at| self.use_grant(*at, std::mem::take(&mut users[*at]), &mut spent[*at]))?;
        }
        self.merge(first, None, &plans.grants[0].name)
    }

    /// Earlier days come first, and series of the same days share what is left by their quantities.
    fn use_grant(&mut self, at: usize, mut members: Members, spent: &mut i128) -> Result<(), FoldError> {
        let (grant, used) = (&self.context.plans.grants[at], self.used);
        let turn = |index: &usize| (used[*index].time.from, grant.until(used[*index].time.until));
        members.sort_by_key(turn);
        for some in members.chunk_by(|one, other| turn(one) == turn(other)) {
            let (_, (name, units)) = turn(&some[0]);
            let (first, source) = (self.charges.len(), Source::FreePool { pool: name.clone() });
            let left = Quantity(units.0.saturating_sub(*spent).max(0));
            self.give_free(left, Attribution::Prorata, source, None, &Members::from_slice(some), None)?;
            for charge in &self.charges[first..] {
                let taken = charge.quantity.unwrap_or_default();
                self.grants_left[at] = Quantity((self.grants_left[at].0 - taken).max(0));
                *spent += taken;
                if let Some(balance) = grant.balance.clone() {
                    let before = self.context.balances.get(&balance).copied().unwrap_or_default();
                    self.draws.push(Draw { payer: used[charge.item].payer, balance, before, amount: Money(taken) });
                }
            }
        }
        Ok(())
    }
}
