//! A prorated ladder: the pool's level climbs it at every instant, and each unit pays its slice's rate for the share of
//! the cycle in which it was there (docs/pricing/rules/charge-models.md). What a slice costs is `apply_tiers.rs`'s and
//! the ladder's own matter.

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use reckoner_core::base::money::{Money, Quantity, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, divide, power_of_ten};
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::pricing::document::price::TierBound;
use reckoner_core::pricing::rate::{Slice, Tier};
use reckoner_core::usage::observation::Addition;

use super::usage_stage::{Members, UsageStage};
use crate::body::bill::Source;

impl UsageStage<'_> {
    /// The slices that a pool's level climbs, flat parts of all that its peak reaches included. Its members convert
    /// alike. `None` on overflow.
    pub(super) fn time_weighted_slices(&self, price: &Price, members: &Members) -> Option<Vec<Slice>> {
        let Some(first) = members.first().map(|index| &self.used[*index]) else { return Some(Vec::new()) };
        let convert = self.catalogue.sku(first.sku).convert;
        let scale = self.catalogue.meter(first.measured.meter).scale;
        let hours = if convert.by_hours_of_cycle { self.hours } else { 1 };
        // Levels and bounds as integers of 24 decimals in the meter's unit: a level has at most 22 digits and 12
        // decimals, a bound 28 and a divisor 30, and a cycle 10^16 nanoseconds, so that all products stay below 10^75.
        let unit = I256::from(convert.divide.0) * I256::from(hours);
        let step = I256::from(power_of_ten(2 * SCALE - scale));
        let ends: Vec<I256> =
            price.ladder.tiers.iter().filter_map(|tier| Some(I256::from(tier.end?.0) * unit)).collect();
        let is_below = |end: &I256, level: I256| match price.ladder.bound {
            TierBound::Upper => *end < level,
            TierBound::Lower => *end <= level,
        };
        let tier_of = |level: I256| ends.partition_point(|end| is_below(end, level));
        let (within, peak) = match self.catalogue.meter(first.measured.meter).level.takes_shares() {
            true => cut_additions(&self.additions(members), step, &ends),
            false => cut_levels(&self.levels(members), step, &ends, tier_of),
        };

        // What lies below each tier's end is rounded once, so that the slices sum to the whole measure.
        let length = unit * I256::from(self.measure.length(Aggregation::TimeWeighted));
        let (mut sum, mut before) = (I256::ZERO, 0i128);
        let mut quantities = Vec::with_capacity(within.len());
        for own in within.iter().take(tier_of(peak) + 1) {
            sum += *own;
            let below = i128::try_from(divide(sum, length, Rounding::HalfUp)).ok()?;
            quantities.push(Quantity(below - before));
            before = below;
        }
        let mut slices = price.ladder.charge_slices(&quantities)?;
        if self.context.rules.prorates_tiers_exactly {
            for (slice, own) in slices.iter_mut().zip(within).filter(|(slice, _)| !slice.quantity.is_zero()) {
                slice.amount = exact_cost(&price.ladder.tiers[slice.tier], own, length).unwrap_or(slice.amount);
            }
        }
        self.deduct_earlier_parts(price, &mut slices);
        Some(slices)
    }

    /// A tier's flat fee is due once, and its cap holds for all parts of the cycle together.
    fn deduct_earlier_parts(&self, price: &Price, slices: &mut [Slice]) {
        let earlier = BTreeSet::from_iter(&self.progress.earlier);
        for slice in slices.iter_mut().filter(|_| !earlier.is_empty()) {
            let tier = &price.ladder.tiers[slice.tier];
            let is_in_tier =
                |source: &Source| matches!(source, Source::Price { tier: known, .. } if known.begin == tier.begin);
            let charges =
                self.charges.iter().filter(|charge| earlier.contains(&charge.item) && is_in_tier(&charge.source));
            let cost = charges.fold(0, |sum, charge| charge.amount.abs().saturating_add(sum));
            let amount = slice.amount.0 - tier.flat.0.min(cost);
            slice.amount = Money(tier.cap.map_or(amount, |cap| amount.min(cap.0 - cost)).max(0));
        }
    }

    /// The units that were added to a pool, each with the nanoseconds that it is there for, in order of time.
    fn additions(&self, members: &Members) -> Vec<(i128, i128)> {
        let mut additions: Vec<Addition> =
            members.iter().flat_map(|index| self.measure.additions(&self.used[*index].measured)).collect();
        additions.sort_by_key(|own| own.key);

        // The units of earlier parts have filled the first tiers.
        let earlier =
            self.progress.earlier.iter().flat_map(|index| self.measure.additions(&self.used[*index].measured));
        earlier.map(|own| (own.units, 0)).chain(additions.iter().map(|own| (own.units, own.time))).collect()
    }

    /// The levels of a pool and for how many nanoseconds each lasted.
    fn levels(&self, members: &Members) -> Vec<(i128, i128)> {
        let mut changes: BTreeMap<i128, i128> = BTreeMap::new();
        for index in members {
            let mut level = 0;
            for (at, own) in self.measure.levels(&self.used[*index].measured) {
                *changes.entry(at).or_default() += own - level;
                level = own;
            }
        }
        let end = i128::from(self.measure.cycle.until.0);
        let untils = changes.keys().skip(1).copied().chain(std::iter::once(end));
        let mut level = 0;
        let levels = changes.iter().zip(untils).map(|((at, change), until)| {
            level += change;
            (level, until - at)
        });
        levels.collect()
    }
}

/// The cost of `integral / length` units. Rounding the units first would turn a third of 9.975 into less than 3.325.
/// `None` if the tier charges whole blocks, or on overflow.
fn exact_cost(tier: &Tier, integral: I256, length: I256) -> Option<Money> {
    let product = integral.checked_mul(I256::from(tier.rate.0)).filter(|_| tier.block.is_none())?;
    let by_units = divide(product, length.checked_mul(I256::from(Rate::ONE.0))?, Rounding::HalfUp);
    let cost = Money(i128::try_from(by_units).ok()?).checked_add(tier.flat)?;
    Some(tier.cap.map_or(cost, |cap| cost.min(cap)))
}

/// By tier: what lay in it, times how long, and the highest level. A tier holds what each level has between its bounds.
fn cut_levels(
    levels: &[(i128, i128)],
    step: I256,
    ends: &[I256],
    tier_of: impl Fn(I256) -> usize,
) -> (Vec<I256>, I256) {
    // By the tier that a level reaches: the integral of such levels, and for how long they lasted.
    let mut integrals = vec![I256::ZERO; ends.len() + 1];
    let mut times = integrals.clone();
    let mut peak = I256::ZERO;
    for (level, time) in levels {
        let (level, time) = (I256::from(*level) * step, I256::from(*time));
        let tier = tier_of(level);
        integrals[tier] += level * time;
        times[tier] += time;
        peak = peak.max(level);
    }

    // Levels beyond a tier fill it while they last; one that reaches it has what lies above the tier's begin.
    let mut beyond: I256 = times.iter().copied().sum();
    let mut begin = I256::ZERO;
    let mut within = Vec::with_capacity(integrals.len());
    for (tier, (integral, time)) in integrals.iter().zip(&times).enumerate() {
        beyond -= *time;
        let end = ends.get(tier).copied().unwrap_or(begin);
        within.push(*integral - *time * begin + beyond * (end - begin));
        begin = end;
    }
    (within, peak)
}

/// The same of units that are added: they climb from tier to tier, each for its own time.
fn cut_additions(additions: &[(i128, i128)], step: I256, ends: &[I256]) -> (Vec<I256>, I256) {
    let mut within = vec![I256::ZERO; ends.len() + 1];
    let (mut level, mut tier) = (I256::ZERO, 0);
    for (units, time) in additions {
        let mut left = I256::from(*units) * step;
        while left > I256::ZERO {
            let part = ends.get(tier).map_or(left, |end| left.min(*end - level));
            within[tier] += part * I256::from(*time);
            (level, left) = (level + part, left - part);
            tier += usize::from(left > I256::ZERO);
        }
    }
    (within, level)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tiers_hold_what_lies_between_their_bounds() {
        let numbers = |of: &[i128]| of.iter().copied().map(I256::from).collect::<Vec<I256>>();
        let ends = numbers(&[10, 20]);
        let tier_of = |level: I256| ends.partition_point(|end| *end < level);
        // 12 for 3 hours, 25 for 2, 4 for 5: below 10 lie 30 + 20 + 20, then 6 + 20, then 10.
        let (within, peak) = cut_levels(&[(12, 3), (25, 2), (4, 5)], I256::ONE, &ends, tier_of);
        assert_eq!((within, peak), (numbers(&[70, 26, 10]), I256::from(25)));
        // 8 for 10 hours, 4 for 1, 10 for 2: 80 + 2, 2 + 16, 4.
        let (within, peak) = cut_additions(&[(8, 10), (4, 1), (10, 2)], I256::ONE, &ends);
        assert_eq!((within, peak), (numbers(&[82, 18, 4]), I256::from(22)));
    }
}
