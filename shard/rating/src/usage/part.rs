//! A price that changes within the cycle: what was used while each of its ladders held is a part of the pool, and the
//! pool goes on from part to part (docs/pricing/rules/versions.md). What a part costs is `pricing/rate.rs`'s matter.

use reckoner_core::base::money::Quantity;
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::rate::Ladder;

use super::measure::Window;
use super::progress::{capped_tier_cost, keep_tier_cap};
use super::usage_stage::{Members, UsageStage, sum};
use crate::body::bill::Source;
use crate::input::FoldError;

/// The hours in which each of a cycle's ladders holds.
pub(crate) fn windows_of(ladders: &[(u32, &Ladder)]) -> Vec<Window> {
    let ends = ladders.iter().skip(1).map(|(hour, _)| *hour).chain(std::iter::once(u32::MAX));
    ladders.iter().zip(ends).map(|((begin, _), end)| *begin..end).collect()
}

impl UsageStage<'_> {
    /// Gives a price's free units to the earliest windows.
    pub(crate) fn give_free_in_order(
        &mut self,
        (price, mut free): (&Price, Quantity),
        windows: &[Window],
        pool: Option<u32>,
        members: &Members,
    ) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let start = self.charges.len();
        for window in windows {
            let before = sum(&self.amounts(members, Some(window))).ok_or_else(overflow)?;
            let source = Source::FreeUnits { price: price.id.clone() };
            self.give_free(free, price.attribution, source, pool, members, Some(window))?;
            let after = sum(&self.amounts(members, Some(window))).ok_or_else(overflow)?;
            free = Quantity(free.0 - (before - after));
        }
        self.merge(start, None, &price.id)
    }

    /// Charges a pool under several ladders, each from an hour of the cycle on.
    pub(super) fn apply_tiers_by_part(
        &mut self,
        price: &Price,
        ladders: &[(u32, &Ladder)],
        pool: Option<u32>,
        members: &Members,
    ) -> Result<(), FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the amount under price {}", price.id) };
        let (start, windows) = (self.charges.len(), windows_of(ladders));
        self.give_free_in_order((price, self.free_units(price)), &windows, pool, members)?;
        let first = self.charges.len();
        let weights = self.amounts(members, None);
        let mut begin = self.progress.before;
        let whole = sum(&weights).and_then(|units| sum(&[begin.0, units, self.progress.after.0]));
        let whole = Quantity(whole.ok_or_else(overflow)?);
        for ((_, ladder), window) in ladders.iter().zip(&windows) {
            let own = self.amounts(members, Some(window));
            let part = Quantity(sum(&own).ok_or_else(overflow)?);
            if part.is_zero() {
                continue;
            }
            let end = begin.checked_add(part).ok_or_else(overflow)?;
            let mut slices = ladder.charge_part(begin, end, whole).ok_or_else(overflow)?;
            if self.context.rules.shares_progress {
                keep_tier_cap(ladder, &mut slices, capped_tier_cost(ladder, begin, &self.charges[first..]));
            }
            for slice in slices {
                self.divide((price, ladder), &slice, pool, members, &own, Some(window));
            }
            begin = end;
        }
        let first = if self.order_by_days(price, start, members) { start } else { first };
        self.add_rest((price, ladders[0].1), pool, first, members, &weights, None)
    }
}
