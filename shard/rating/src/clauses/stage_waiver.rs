//! Usage waivers: what entitles, which lots are there to be taken, and the lines that come of it.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_terms::clauses::waiver::{Lot, Waiver};
use reckoner_terms::contract::Clause;

use super::derived::{DerivedLine, derived, overflow};
use crate::body::bill::Source;
use crate::draft::{Draft, ItemIndex, Terms};
use crate::input::FoldError;
use crate::usage::attribute::prorata;
use crate::usage::buckets::by_bucket;
use crate::usage::usage_stage::PricedSeries;

/// A paid slice of a target.
struct Slice {
    position: ItemIndex,
    line: u32,
    /// What no waiver has taken yet.
    units: i128,
    /// What is left to pay of it, and all its units.
    own: (Money, Quantity),
    /// The same of all slices that cost as much a unit. One account's share is rounded, so it does not tell the price.
    price: (Money, Quantity),
    /// Numbers those that do.
    class: usize,
}

/// What entitles, by hour and account.
type Sources = BTreeMap<(u32, AccountId), Quantity>;

impl Terms<'_> {
    pub(crate) fn waiver(&self, clause: &Clause, waiver: &Waiver, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        for group in self.together(waiver.per, drafts) {
            // Source usage earns the waiver and target usage receives it; both share one numbering of accounts.
            let sources = self.sources(waiver, &group, drafts).ok_or_else(overflow)?;
            let slices = self.targets(clause, &group, drafts).ok_or_else(overflow)?;
            let owners = slices.iter().map(|slice| self.account(&drafts[slice.position.0], slice.position.1).clone());
            let accounts: BTreeSet<AccountId> =
                sources.keys().map(|(_, account)| account.clone()).chain(owners).collect();
            let positions: BTreeMap<&AccountId, usize> =
                accounts.iter().enumerate().map(|(position, account)| (account, position)).collect();

            // Split the target usage by time.
            let mut lots: Vec<Lot> = Vec::new();
            for (index, slice) in slices.iter().enumerate() {
                let account = positions[self.account(&drafts[slice.position.0], slice.position.1)];
                let cut = self.lots(&drafts[slice.position.0], slice);
                lots.extend(cut.into_iter().map(|(begins, units)| Lot {
                    slice: index,
                    account,
                    begins,
                    units,
                    left: units,
                    price: slice.price,
                }));
            }

            // The whole cycle is one period, or each of its hours.
            let mut periods: BTreeMap<u32, Vec<(usize, i128)>> = BTreeMap::new();
            for ((hour, account), quantity) in &sources {
                let entitled = waiver.entitled(*quantity).ok_or_else(overflow)?;
                periods.entry(*hour).or_default().push((positions[account], entitled));
            }
            periods.values_mut().for_each(|entitled| self.deduct_waived(clause, &group, drafts, entitled));
            let mut by_period: BTreeMap<u32, Vec<Lot>> = BTreeMap::new();
            for lot in lots {
                by_period.entry(if waiver.hourly { lot.begins / 60 } else { 0 }).or_default().push(lot);
            }

            // An entitlement waives only usage of its own period.
            let mut taken: BTreeMap<usize, i128> = BTreeMap::new();
            for (period, entitled) in periods {
                let Some(lots) = by_period.get_mut(&period) else { continue };
                for (slice, units) in waiver.take(&entitled, lots) {
                    *taken.entry(slice).or_default() += units;
                }
            }
            let mut by_payer: BTreeMap<usize, Vec<(&Slice, i128)>> = BTreeMap::new();
            for (slice, units) in taken.into_iter().map(|(index, units)| (&slices[index], units)) {
                by_payer.entry(slice.position.0).or_default().push((slice, units));
            }
            by_payer.iter().try_for_each(|(payer, taken)| self.waive(clause, waiver, taken, &mut drafts[*payer]))?;
        }
        Ok(())
    }

    /// Waivers that succeed each other within the cycle share one entitlement.
    fn deduct_waived(&self, clause: &Clause, group: &[usize], drafts: &[Draft<'_>], entitled: &mut [(usize, i128)]) {
        let lines = group.iter().flat_map(|position| self.lines_of_succession(clause, &drafts[*position]));
        let waived = lines.filter_map(|(_, line)| line.quantity).fold(0, |sum, units| units.0.saturating_add(sum));
        if waived > 0 {
            let units = Vec::from_iter(entitled.iter().map(|(_, units)| *units));
            let parts = prorata(waived.min(units.iter().copied().fold(0, i128::saturating_add)), &units);
            entitled.iter_mut().zip(parts).for_each(|((_, units), part)| *units -= part);
        }
    }

    /// What each account used of the source, by hour where the waiver is used so, else all at 0.
    fn sources(&self, waiver: &Waiver, group: &[usize], drafts: &[Draft<'_>]) -> Option<Sources> {
        let mut sources = Sources::new();
        for draft in group.iter().map(|position| &drafts[*position]) {
            for (item, index) in draft.items.iter().enumerate() {
                if self.is_in(&waiver.source, draft, item) {
                    let (used, units) = (&self.used[*index], self.quantities[*index]);
                    let parts = if waiver.hourly { self.by_bucket(used, units) } else { vec![(0, units)] };
                    for (begins, units) in parts {
                        let hour = begins / 60;
                        let sum = sources.entry((hour, self.account(draft, item).clone())).or_default();
                        *sum = sum.checked_add(Quantity(units))?;
                    }
                }
            }
        }
        Some(sources)
    }

    /// The paid slices of the target with units that no waiver has taken, by account, SKU, dimensions and tier.
    fn targets(&self, clause: &Clause, group: &[usize], drafts: &[Draft<'_>]) -> Option<Vec<Slice>> {
        let (mut slices, mut classes) = (Vec::new(), BTreeMap::new());
        let mut prices: Vec<(Money, Quantity)> = Vec::new();
        for position in self.owing(drafts, group, |draft| self.usage_items(clause, draft)) {
            let draft = &drafts[position.0];
            for (line, quantity) in draft.paid_slices(position.1) {
                // The shares of one tier of a pool cost the same, unless a clause has repriced them.
                let current = draft.current(line)?;
                let pool = line.pool.ok_or(position);
                let class = match &line.source {
                    Source::Price { tier, .. } if current == line.amount => {
                        *classes.entry((pool, tier.index, line.rate)).or_insert(prices.len())
                    }
                    _ => prices.len(),
                };
                prices.resize(prices.len().max(class + 1), Default::default());
                prices[class] = (prices[class].0.checked_add(current)?, prices[class].1.checked_add(quantity)?);

                let waived = draft.waived.get(&line.id).copied().unwrap_or(0);
                let units = quantity.0 - waived - draft.covered(line.id).0.0;
                let own = (current, quantity);
                slices.push(Slice { position, line: line.id, units, own, price: own, class });
            }
        }
        slices.iter_mut().for_each(|slice| slice.price = prices[slice.class]);
        slices.retain(|slice| slice.units > 0 && slice.price.0 > Money::ZERO);
        Some(slices)
    }

    /// A slice's units by the minute of the cycle in which their bucket begins, in proportion to what was counted.
    fn lots(&self, draft: &Draft<'_>, slice: &Slice) -> Vec<(u32, i128)> {
        match draft.reserved.as_ref().and_then(|reserved| reserved.uncovered(slice.line)) {
            Some((minutes, left)) => minutes.into_iter().zip(prorata(slice.units, left)).collect(),
            None => self.by_bucket(&self.used[draft.items[slice.position.1]], slice.units),
        }
    }

    fn by_bucket(&self, series: &PricedSeries<'_>, units: i128) -> Vec<(u32, i128)> {
        by_bucket((self.catalogue, self.counters), series, units, |_| true)
    }

    /// Takes the waived units off: of each payer the whole first, then its parts (docs/pricing/rules/rounding.md).
    fn waive(
        &self,
        clause: &Clause,
        waiver: &Waiver,
        taken: &[(&Slice, i128)],
        draft: &mut Draft<'_>,
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let cost = |units: i128, (amount, quantity): (Money, Quantity)| {
            multiply_divide(amount.0, units, quantity.0, Rounding::HalfUp).map(Money)
        };
        let mut classes: BTreeMap<usize, (i128, (Money, Quantity))> = BTreeMap::new();
        for (slice, units) in taken {
            classes.entry(slice.class).or_insert((0, slice.price)).0 += units;
        }
        let whole: Option<Vec<Money>> = classes.into_values().map(|(units, price)| cost(units, price)).collect();
        let off = whole.and_then(checked_sum).and_then(|whole| whole.share(waiver.share));
        let off = off.and_then(|off| self.round_off(off)).ok_or_else(overflow)?;

        let bases: Option<Vec<Money>> = taken.iter().map(|(slice, units)| cost(*units, slice.own)).collect();
        let bases = bases.ok_or_else(overflow)?;
        let parts = self.divided(off, &bases.iter().map(|base| base.0).collect::<Vec<_>>());
        for (((slice, units), base), part) in taken.iter().zip(bases).zip(parts) {
            // Noted even where the amount comes to nothing that can be paid: a unit is waived once.
            *draft.waived.entry(slice.line).or_default() += units;
            // Where percentages came first, no more than what they left is taken off.
            let item = slice.position.1;
            let amount = -Money(part).min(draft.net[item]);
            if !amount.is_zero() {
                let (quantity, rate, slice) = (Some(Quantity(*units)), Some(waiver.share), Some(slice.line));
                let line = DerivedLine { base, quantity, rate, amount, slice, ..DerivedLine::default() };
                draft.add(item, derived(clause, line))?;
            }
        }
        Ok(())
    }
}
