//! Usage waivers: what entitles, which lots are there to be taken, and the lines that come of it.

use std::collections::{BTreeMap, BTreeSet};

use super::attribute::{netted, prorata};
use super::draft::{DerivedLine, Draft, ItemIndex, Terms, derived, overflow};
use super::input::FoldError;
use super::usage_stage::PricedSeries;
use crate::base::id::AccountId;
use crate::base::money::{Money, Quantity};
use crate::base::wide::{Rounding, multiply_divide};
use crate::contract::terms::Clause;
use crate::contract::waiver::{Lot, Waiver};
use crate::pricing::document::Bucket;

/// A paid slice of a target.
struct Slice {
    position: ItemIndex,
    line: u32,
    /// What no waiver has taken yet.
    units: i128,
    /// What is left to pay of it, and all its units.
    price: (Money, Quantity),
}

/// What entitles, by hour and account.
type Sources = BTreeMap<(u32, AccountId), Quantity>;

impl Terms<'_> {
    pub(super) fn waiver(&self, clause: &Clause, waiver: &Waiver, drafts: &mut [Draft<'_>]) -> Result<(), FoldError> {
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
            self.waive(clause, waiver, &slices, &taken, drafts)?;
        }
        Ok(())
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
        let mut slices = Vec::new();
        for position in self.owing(drafts, group, |draft| self.usage_items(clause, draft)) {
            let draft = &drafts[position.0];
            for (line, quantity) in draft.paid_slices(position.1) {
                let waived = draft.waived.get(&line.id).copied().unwrap_or(0);
                let (units, current) = (quantity.0 - waived, draft.current(line)?);
                if units > 0 && current > Money::ZERO {
                    slices.push(Slice { position, line: line.id, units, price: (current, quantity) });
                }
            }
        }
        Some(slices)
    }

    /// A slice's units by the minute of the cycle in which their bucket begins, in proportion to what was counted.
    fn lots(&self, draft: &Draft<'_>, slice: &Slice) -> Vec<(u32, i128)> {
        self.by_bucket(&self.used[draft.items[slice.position.1]], slice.units)
    }

    /// Units of a series by the minute of the cycle in which their bucket begins.
    fn by_bucket(&self, used: &PricedSeries<'_>, units: i128) -> Vec<(u32, i128)> {
        let minutes = match self.catalogue.meter(used.measured.meter).bucket {
            Bucket::Month => 0,
            Bucket::Day => 24 * 60,
            Bucket::Hour => 60,
            Bucket::FiveMinutes => 5,
        };
        let counters = &self.counters[used.measured.counters.clone()];
        let begins = |bucket: Option<u16>| u32::from(bucket.unwrap_or(0)) * minutes;
        let values: Vec<i128> = counters.iter().map(|counter| counter.value).collect();
        match values.iter().try_fold(0i128, |sum, value| sum.checked_add(*value)) {
            Some(sum) if sum > 0 && values.len() > 1 => {
                let parts = prorata(units, &netted(&values));
                counters.iter().map(|counter| begins(counter.bucket)).zip(parts).collect()
            }
            _ => vec![(counters.first().map_or(0, |counter| begins(counter.bucket)), units)],
        }
    }

    fn waive(
        &self,
        clause: &Clause,
        waiver: &Waiver,
        slices: &[Slice],
        taken: &BTreeMap<usize, i128>,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        for (index, units) in taken {
            let Slice { position: (draft, item), line, price: (current, quantity), .. } = slices[*index];
            let draft = &mut drafts[draft];
            // Kept even where the amount comes to nothing that can be paid: a unit is waived once.
            *draft.waived.entry(line).or_default() += units;
            let base = multiply_divide(current.0, *units, quantity.0, Rounding::HalfUp).map(Money);
            let base = base.ok_or_else(overflow)?;
            // Where percentages came first, no more than what they left is taken off.
            let amount = base.share(waiver.share).and_then(|off| self.line_of(-off, draft.net[item]));
            let amount = amount.ok_or_else(overflow)?;
            if !amount.is_zero() {
                let (quantity, rate, slice) = (Some(Quantity(*units)), Some(waiver.share), Some(line));
                let line = DerivedLine { base, quantity, rate, amount, slice, ..DerivedLine::default() };
                draft.add(item, derived(clause, line))?;
            }
        }
        Ok(())
    }
}
