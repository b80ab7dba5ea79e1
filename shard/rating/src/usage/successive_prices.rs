//! Charges the parts of split pools in order of time. Tiers, free units, rounding and limits run on from part to part.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::document::RoundingAt;
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_terms::clauses::floor::Floor;

use super::attribute::{Parts, prorata, prorata_parts};
use super::progress::{Progress, SharedMaximum, capped_tier_cost};
use super::split_pools::{PoolPart, PriceTerm};
use super::usage_stage::{Draw, Ladders, Members, UsageStage, parts_of};
use crate::input::FoldError;
use crate::portion::{Portion, final_size, running_size};

impl PoolPart<'_> {
    /// The sum of a number for each series that the pool has on earlier days.
    fn earlier(&self, stage: &UsageStage<'_>, number: impl Fn(usize) -> i128) -> i128 {
        total(self.pool.series.iter().filter(|index| stage.used[**index].at < self.time.from), number)
    }

    /// The same for the days since its tiers have restarted.
    fn earlier_in_month(&self, stage: &UsageStage<'_>, number: impl Fn(usize) -> i128) -> i128 {
        let is_in_month = |index: usize| self.month.is_none_or(|month| month.from <= stage.used[index].at);
        self.earlier(stage, |index| if is_in_month(index) { number(index) } else { 0 })
    }

    fn later(&self, stage: &UsageStage<'_>, number: impl Fn(usize) -> i128) -> i128 {
        total(self.pool.series.iter().filter(|index| stage.used[**index].at >= self.time.until), number)
    }
}

/// A sum that is too large stays too large, so the ladder reports the overflow.
fn total<'s>(series: impl IntoIterator<Item = &'s usize>, number: impl Fn(usize) -> i128) -> i128 {
    series.into_iter().fold(0, |sum, index| sum.saturating_add(number(*index)))
}

impl<'a> UsageStage<'a> {
    fn price_of(&self, series: usize) -> &'a Price {
        self.catalogue.price(self.catalogue.sku(self.used[series].sku).price)
    }

    /// Rounds the units up to the end of each part, instead of each part by itself.
    pub(super) fn round_parts(&mut self, parts: &[PoolPart<'_>]) -> Result<(), FoldError> {
        let exact = self.left.clone();
        for part in parts {
            let (price, units) = (self.price_of(part.members[0]), parts_of(&part.members, |index| exact[index]));
            let Some((decimals, mode)) = price.round_units.filter(|_| units.iter().any(|units| *units != 0)) else {
                continue;
            };
            let so_far =
                part.earlier(self, |index| exact[index]).saturating_add(total(&part.members, |index| exact[index]));
            let overflow = || FoldError::Overflow { what: format!("the quantity under price {}", price.id) };
            let rounded = Money(so_far).round(decimals, mode).ok_or_else(overflow)?;
            let added = (rounded.0 - part.earlier(self, |index| self.left[index])).max(0);
            part.members.iter().zip(prorata_parts(added, &units)).for_each(|(index, units)| self.left[*index] = units);
        }
        Ok(())
    }

    /// `brought` is each series' quantity before the free units of its price. All other pools are already charged.
    pub(super) fn charge_parts(
        &mut self,
        parts: &[PoolPart<'_>],
        pools: &Ladders<'a>,
        brought: &[i128],
    ) -> Result<(), FoldError> {
        // A volume price needs the paid units of later parts, so they are computed first.
        let mut paid = self.left.clone();
        for part in parts {
            let [free_used, _] = self.progress_of(part, pools, (brought, &paid));
            let free = self.price_of(part.members[0]).free_units.0 - free_used;
            let free = free.min(total(&part.members, |index| brought[index])).max(0);
            let shares = prorata(free, &parts_of(&part.members, |index| brought[index]));
            part.members.iter().zip(shares).for_each(|(index, share)| paid[*index] -= share);
        }

        let (mut charged, mut owing) = (vec![0; self.used.len()], vec![Vec::new(); pools.len()]);
        self.add_up_charges(0, &mut charged);
        for part in parts {
            let (((price, _), keys, _), first) = (&pools[part.pool.position], self.charges.len());
            let [free_used, before] = self.progress_of(part, pools, (brought, &paid)).map(Quantity);
            self.carry_on(part, keys, (brought, &paid));
            let looks_back = self.catalogue.price(*price).prorates || self.catalogue.price(*price).records.is_some();
            let earlier = part.pool.series.iter().filter(|index| looks_back && self.used[**index].at < part.time.from);
            self.progress = Progress {
                earlier: earlier.copied().collect(),
                free_used,
                before,
                tier_cost: self.earlier_tier_cost(part, before),
                after: Quantity(part.later(self, |index| paid[index])),
                has_later_flat_fee: part.later(self, |index| self.price_of(index).flat_when_zero.into()) > 0,
                shared_maximum: Some(self.maximum_of(part, &charged)),
            };
            let shared = self.apply_tiers(*price, keys, &part.members)?;
            // A pool without usage puts its flat fee on the payer's series, which can belong to another pool.
            let (home, before) = (self.home, charged[self.home]);
            self.add_up_charges(first, &mut charged);
            if charged[home] != before && !part.pool.series.contains(&home) {
                let flat_fee = std::mem::replace(&mut charged[home], before).saturating_sub(before);
                charged[part.members[0]] = charged[part.members[0]].saturating_add(flat_fee);
            }
            if !self.context.interim
                && !self.catalogue.price(*price).minimum.is_zero()
                && self.owes_minimum(&part.members)
            {
                owing[part.pool.position].push((part, shared));
            }
        }
        self.progress = Progress::default();

        // The last part with a minimum settles those of the earlier ones too.
        let mut is_settled = vec![false; pools.len()];
        for pool in parts.iter().rev().map(|part| part.pool) {
            if owing[pool.position].is_empty() {
                continue;
            }
            let terms = pool.terms.iter().filter(|term| term.pool.is_none_or(|position| !is_settled[position]));
            let least = final_size(terms.filter_map(|term| self.portion(term, |price| Some(price.minimum))));
            let mut bearers = Vec::new();
            for position in pool.terms.iter().filter_map(|term| term.pool) {
                is_settled[position] = true;
                bearers.append(&mut owing[position]);
            }
            self.charge_minimum(&bearers, Money(least), total(&pool.series, |index| charged[index].abs()))?;
        }
        Ok(())
    }

    /// The free and the paid units before a part, including those of its plan's month in the previous cycle.
    fn progress_of(&self, part: &PoolPart<'_>, pools: &Ladders<'a>, (brought, paid): (&[i128], &[i128])) -> [i128; 2] {
        let free = part.earlier_in_month(self, |index| brought[index] - paid[index]);
        let mut units = [free, part.earlier_in_month(self, |index| paid[index])];
        let Some((months, month)) =
            part.pool.months.zip(part.month).filter(|(_, month)| month.from < self.measure.cycle.from)
        else {
            return units;
        };
        let ((price, _), keys, _) = &pools[part.pool.position];
        for sku in months.skus.iter().map(|form| self.catalogue.sku(*form)).filter(|sku| sku.price == *price) {
            for (units, balance) in units.iter_mut().zip(months.balances(month, &sku.id, &self.pool_name(keys))) {
                *units = units.saturating_add(self.context.balances.get(&balance).map_or(0, |carried| carried.0));
            }
        }
        units
    }

    /// Posts the units of a part whose month has days in another cycle. The postings of the later cycle make it follow
    /// a correction of the earlier one.
    fn carry_on(&mut self, part: &PoolPart<'_>, keys: &[&str], (brought, paid): (&[i128], &[i128])) {
        let cycle = self.measure.cycle;
        let crosses = |month: &Period| month.from < cycle.from || cycle.until < month.until;
        let Some((months, month)) = part.pool.months.zip(part.month.filter(crosses)) else { return };
        for (index, used) in part.members.iter().map(|index| (*index, &self.used[*index])) {
            let balances = months.balances(month, &self.catalogue.sku(used.sku).id, &self.pool_name(keys));
            let units = [brought[index] - paid[index], paid[index]];
            for (balance, units) in balances.into_iter().zip(units).filter(|(_, units)| *units != 0) {
                let before = self.context.balances.get(&balance).copied().unwrap_or_default();
                self.draws.push(Draw { payer: used.payer, balance, before, amount: Money(units) });
            }
        }
    }

    /// Tells the pools of one price apart. It is empty for the customer's own pool.
    fn pool_name(&self, keys: &[&str]) -> String {
        keys.iter().filter(|key| **key != self.context.root.as_str()).flat_map(|key| [":", key]).collect()
    }

    fn earlier_tier_cost(&self, part: &PoolPart<'_>, before: Quantity) -> Money {
        let series = LazyCell::new(|| BTreeSet::from_iter(&part.pool.series));
        let earlier = self.charges.iter().filter(|charge| self.used[charge.item].at < part.time.from);
        let ladder = &self.price_of(part.members[0]).ladder;
        capped_tier_cost(ladder, before, earlier.filter(|charge| series.contains(&charge.item)))
    }

    fn add_up_charges(&self, first: usize, by_series: &mut [i128]) {
        for charge in &self.charges[first..] {
            by_series[charge.item] = by_series[charge.item].saturating_add(charge.amount);
        }
    }

    fn portion(&self, term: &PriceTerm, limit: impl Fn(&Price) -> Option<Money>) -> Option<Portion> {
        let price = self.catalogue.price(term.price);
        let is_prorated = price.prorate_limits != Prorate::None;
        Some(Portion { size: limit(price)?.0, time: term.time, period: self.measure.cycle, is_prorated })
    }

    /// Days without a maximum add nothing to its size, and their charges do not count towards it.
    fn maximum_of(&self, part: &PoolPart<'_>, charged: &[i128]) -> SharedMaximum {
        let terms = part.pool.terms.iter().take_while(|term| term.time.from <= part.time.from);
        let portions = Vec::from_iter(terms.filter_map(|term| self.portion(term, |price| price.maximum)));
        let is_capped = |index: usize| portions.iter().any(|portion| portion.time.contains(self.used[index].at));
        SharedMaximum {
            size: self.price_of(part.members[0]).maximum.map(|_| Money(running_size(&portions, part.pool.end))),
            used: Money(part.earlier(self, |index| if is_capped(index) { charged[index].abs() } else { 0 })),
        }
    }

    /// Divides the true-up over some parts, each with its shared pool, as one pool divides it over its members.
    fn charge_minimum(
        &mut self,
        parts: &[(&PoolPart<'_>, Option<u32>)],
        least: Money,
        charged: i128,
    ) -> Result<(), FoldError> {
        let sums = |units: &dyn Fn(&Members) -> Parts| {
            Vec::from_iter(parts.iter().map(|(part, _)| units(&part.members).iter().sum()))
        };
        let weights: [Vec<i128>; 3] = [
            sums(&|members| self.amounts(members, None)),
            sums(&|members| self.brought(members, None)),
            parts.iter().map(|(part, _)| part.time.length().into()).collect(),
        ];
        let weights = weights.iter().find(|weights| weights.iter().any(|weight| *weight != 0));
        let shares = prorata(Floor::new(least, Money(charged)).true_up().0, weights.expect("a part has a length"));

        let first = self.charges.len();
        for ((PoolPart { members, .. }, shared), share) in parts.iter().zip(shares) {
            let (price, added) = (self.price_of(members[0]), self.charges.len());
            let (brought, paid) = (self.brought(members, None), self.amounts(members, None));
            self.home = self.home_of(members);
            self.true_up(price, *shared, (least, Money(least.0 - share)), members, (&brought, &paid));
            if price.pays_out != self.used[members[0]].is_negative {
                self.charges[added..].iter_mut().for_each(|charge| charge.amount = -charge.amount);
            }
        }
        if self.catalogue.rounding.at == RoundingAt::Line && first < self.charges.len() {
            self.round_charge(first, &self.price_of(parts[0].0.members[0]).id)?;
        }
        Ok(())
    }
}
