//! Counters become priced units: a pool's total is divided once and, if asked, rounded; the members get parts of it by
//! largest remainder (docs/pricing/rules/tiers-and-pools.md). Where a price begins anew each day or hour, each of them
//! is a pool.

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use reckoner_core::base::money::{Money, Quantity, SCALE};
use reckoner_core::base::time::{HOUR, Period};
use reckoner_core::base::wide::{Rounding, divide, power_of_ten, product};
use reckoner_core::pricing::catalogue::{Convert, Price};
use reckoner_core::pricing::document::pool::{Attribution, PoolPeriod};
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::observation::{RECORDS_MAX, UNIQUE_MAX};

use super::attribute::{Parts, prorata, prorata_parts};
use super::measure::{MeasuredSeries, Window, within};
use super::usage_stage::{ChargeReason, Ladders, Members, PoolKeys, PricedSeries, UsageStage, parts_of};
use crate::body::bill::UnpricedReason;
use crate::input::FoldError;

/// What series counted as (hour of the cycle, value), in order of time, by their places.
type CountedLots = BTreeMap<usize, Vec<(u32, i128)>>;

/// Series are converted together if they have the same rule, scale, aggregation and bucket.
type Conversion = (Convert, u32, Aggregation, Option<Bucket>);

/// A price, with the decimals and the mode to which its pool is rounded here.
type RoundedPrice<'p> = (&'p Price, Option<(i32, Rounding)>);

impl<'a> UsageStage<'a> {
    /// Each day or hour in which a member has a counter, with those that have one and those that are subscribed to.
    /// `None` where the price's pools do not begin anew within the cycle.
    #[inline]
    pub(super) fn windows(&self, price: &Price, members: &Members) -> Option<Vec<(Window, Members)>> {
        match price.period {
            PoolPeriod::Cycle | PoolPeriod::ContractYear => None,
            PoolPeriod::Day => Some(self.windows_of(24, members)),
            PoolPeriod::Hour => Some(self.windows_of(1, members)),
        }
    }

    fn windows_of(&self, hours: u32, members: &Members) -> Vec<(Window, Members)> {
        let mut windows: BTreeMap<u32, Members> = BTreeMap::new();
        for index in members {
            let measured = &self.used[*index].measured;
            for counter in &self.measure.counters[measured.counters.clone()] {
                let here = windows.entry(self.measure.hour_of(measured, counter) / hours * hours).or_default();
                if here.last() != Some(index) {
                    here.push(*index);
                }
            }
        }
        let subscribed: Members =
            members.iter().copied().filter(|index| self.used[*index].reason == ChargeReason::Subscribed).collect();
        let with_subscribed = |mut here: Members| {
            here.extend_from_slice(&subscribed);
            here.sort_unstable();
            here.dedup();
            here
        };
        windows.into_iter().map(|(begin, here)| (begin..begin + hours, with_subscribed(here))).collect()
    }

    /// Takes those of a pool's members out of it that count different values, where there are more than can be counted;
    /// all where a price looks at records, and there are too many of them.
    pub(super) fn drop_too_many(&mut self, price: &Price, members: &mut Members) {
        if price.records.is_some() {
            let counters =
                members.iter().flat_map(|index| &self.measure.counters[self.used[*index].measured.counters.clone()]);
            if counters.map(|counter| counter.observations.len()).sum::<usize>() > RECORDS_MAX {
                self.dropped.extend(members.drain(..).map(|index| (index, UnpricedReason::TooMuch)));
            }
            return;
        }
        let is_unique = |index: &usize| {
            let meter = self.used[*index].measured.meter;
            self.catalogue.meter(meter).aggregation == Aggregation::Unique
        };
        if !members.iter().any(is_unique) {
            return;
        }
        let counting: Vec<usize> = members.iter().copied().filter(is_unique).collect();
        let series: Vec<_> = counting.iter().map(|index| &self.used[*index].measured).collect();
        if self.measure.union(&series).len() <= UNIQUE_MAX {
            return;
        }
        members.retain(|index| !counting.contains(index));
        self.dropped.extend(counting.into_iter().map(|index| (index, UnpricedReason::TooMuch)));
    }

    /// Fills in what is left of the members, and their lots where their price begins anew within the cycle.
    pub(super) fn convert(
        &mut self,
        (price, rounding): RoundedPrice<'_>,
        (members, unused): (&Members, &[&PricedSeries<'_>]),
    ) -> Result<(), FoldError> {
        let Some(windows) = self.windows(price, members) else {
            let parts = self.convert_within((price, rounding), (members, unused), None)?;
            members.iter().zip(&parts).for_each(|(index, part)| self.left[*index] += part);
            return Ok(());
        };

        // Cut once a series, not once a window.
        let lots = |index: &usize| (*index, self.measure.lots(&self.used[*index].measured));
        let counted: CountedLots = members.iter().map(lots).collect();
        for (window, here) in windows {
            let parts = self.convert_within((price, rounding), (&here, &[]), Some((&window, &counted)))?;
            for (index, part) in here.iter().zip(parts) {
                self.left[*index] += part;
                let lots = self.lots_within(*index, part, &window, &counted[index]);
                self.lots.entry(*index).or_default().extend(lots);
            }
        }
        Ok(())
    }

    /// A part of a window as lots of its hours, where they can tell.
    fn lots_within(&self, index: usize, part: i128, window: &Window, counted: &[(u32, i128)]) -> Vec<(u32, i128)> {
        let measured = &self.used[index].measured;
        if self.catalogue.meter(measured.meter).aggregation == Aggregation::Maximum {
            return vec![(window.start, part)];
        }
        let inside = &counted[within(counted, |lot| lot.0, Some(window))];
        let values: Vec<i128> = inside.iter().map(|(_, value)| *value).collect();
        if values.iter().all(|value| *value == 0) {
            return vec![(window.start, part)];
        }
        inside.iter().map(|(hour, _)| *hour).zip(prorata(part, &values)).collect()
    }

    /// The members' priced units, in the cycle or within some hours. Members of another conversion or aggregation are
    /// divided apart, and peaks and percentiles of other buckets: an hour's quantity is not added to a day's.
    fn convert_within(
        &self,
        (price, rounding): RoundedPrice<'_>,
        (members, unused): (&Members, &[&PricedSeries<'_>]),
        part: Option<(&Window, &CountedLots)>,
    ) -> Result<Parts, FoldError> {
        let overflow = || FoldError::Overflow { what: format!("the quantity under price {}", price.id) };
        let window = part.map(|(window, _)| window);
        let value_of = |index: usize| {
            let measured = &self.used[index].measured;
            match part {
                None => measured.value,
                Some((_, counted)) => {
                    let lots = &counted[&index];
                    self.measure.sum_of(measured, &lots[within(lots, |lot| lot.0, window)])
                }
            }
        };

        // Plain sums only change scale. Other members are grouped with those that they can be added to.
        let mut units = parts_of(members, |_| 0);
        let mut others: Vec<(Conversion, usize)> = Vec::new();
        for (position, index) in members.iter().enumerate() {
            let conversion @ (convert, scale, aggregation, _) = self.conversion(&self.used[*index]);
            if aggregation == Aggregation::Sum && convert.divide == Quantity::ONE && !convert.by_hours_of_cycle {
                units[position] = product(value_of(*index), power_of_ten(SCALE - scale)).ok_or_else(overflow)?;
                continue;
            }
            others.push((conversion, position));
        }

        // Each group is converted as a whole and then shared out.
        others.sort_unstable();
        for group in others.chunk_by(|one, next| one.0 == next.0) {
            let (conversion, positions) = (group[0].0, || group.iter().map(|(_, position)| *position));
            let series: Vec<_> = positions().map(|position| &self.used[members[position]].measured).collect();
            let shares = if window.is_none() && series.iter().any(|series| series.part.is_some()) {
                let alike = unused.iter().filter(|part| self.conversion(part) == conversion);
                self.convert_parts(conversion, &series, &Vec::from_iter(alike.map(|part| &part.measured)))
            } else {
                let alone: Vec<i128> = positions().map(|position| value_of(members[position])).collect();
                let total = self.units(conversion, self.measure.together(&series, &alone, window));
                total.map(|total| self.shares(total, &series, alone))
            };
            for (position, part) in positions().zip(shares.ok_or_else(overflow)?) {
                units[position] = part;
            }
        }

        // The price rounds the total, and the members share the result pro rata.
        if let Some((decimals, mode)) = rounding {
            let total = units.iter().try_fold(0i128, |sum, part| sum.checked_add(*part)).ok_or_else(overflow)?;
            if total != 0 {
                let rounded = Money(total).round(decimals, mode).ok_or_else(overflow)?;
                units = prorata_parts(rounded.0, &units);
            }
        }
        Ok(units)
    }

    fn conversion(&self, used: &PricedSeries<'_>) -> Conversion {
        let meter = self.catalogue.meter(used.measured.meter);
        // Sums and counts are added up alike, so they are divided together.
        let aggregation = if meter.aggregation == Aggregation::Count { Aggregation::Sum } else { meter.aggregation };
        let by_bucket = matches!(aggregation, Aggregation::Maximum | Aggregation::Percentile95);
        (self.catalogue.sku(used.sku).convert, meter.scale, aggregation, by_bucket.then_some(meter.bucket))
    }

    /// A measure in priced units. `None` on overflow.
    fn units(&self, (convert, scale, aggregation, _): Conversion, measure: I256) -> Option<i128> {
        let hours = if convert.by_hours_of_cycle { self.hours } else { 1 };
        let scaled = measure.checked_mul(I256::from(power_of_ten(2 * SCALE - scale)))?;
        let divisor = I256::from(convert.divide.0) * I256::from(hours) * I256::from(self.measure.length(aggregation));
        i128::try_from(divide(scaled, divisor, Rounding::HalfUp)).ok()
    }

    /// The units of members that include parts of series. In each stretch of days, the series that are in the pool then
    /// share what their joint measure grows by. Rounding the running measure keeps the sum of the parts exact.
    fn convert_parts(
        &self,
        conversion: Conversion,
        members: &[&MeasuredSeries],
        unused: &[&MeasuredSeries],
    ) -> Option<Vec<i128>> {
        let (measure, mut units) = (&self.measure, vec![0; members.len()]);
        let times = members.iter().chain(unused).map(|series| measure.time_of(series));
        let bounds = Vec::from_iter(BTreeSet::from_iter(times.flat_map(|time| [time.from, time.until])));
        for time in bounds.windows(2).map(|pair| Period { from: pair[0], until: pair[1] }) {
            let is_present = |series: &&MeasuredSeries| measure.time_of(series).contains(time.from);
            let positions = Vec::from_iter((0..members.len()).filter(|position| is_present(&members[*position])));
            let present = Vec::from_iter(positions.iter().map(|position| members[*position]));
            let pool = Vec::from_iter(present.iter().copied().chain(unused.iter().copied().filter(is_present)));
            let [before, after] = [time.from, time.until].map(|end| self.units(conversion, measure.until(&pool, end)));
            let growth = Vec::from_iter(present.iter().map(|series| measure.growth(series, &time)));
            let total = if present.iter().any(|series| series.is_used()) { (after? - before?).max(0) } else { 0 };
            positions.iter().zip(self.shares(total, &present, growth)).for_each(|(at, share)| units[*at] += share);
        }
        Some(units)
    }

    /// The unused parts of series by the position of the pool that they would be in.
    pub(super) fn unused_parts_by_pool(&self, pools: &Ladders<'a>) -> BTreeMap<usize, Vec<&'a PricedSeries<'a>>> {
        let (mut parts, mut keys) = (BTreeMap::<usize, Vec<_>>::new(), PoolKeys::new());
        for part in self.context.unused_parts {
            let price = self.catalogue.sku(part.sku).price;
            keys.clear();
            self.keys(part, &self.catalogue.price(price).split_by, &mut keys);
            if let Ok(position) = pools.binary_search_by(|(id, known, _)| (*id, known).cmp(&((price, false), &keys))) {
                parts.entry(position).or_default().push(part);
            }
        }
        parts
    }

    /// A total divided by what each series comes to alone. The percentiles of all may be zero where that of their sum
    /// is not; then it is divided by what they used.
    fn shares(&self, total: i128, series: &[&MeasuredSeries], mut alone: Vec<i128>) -> Vec<i128> {
        if total == 0 {
            return vec![0; series.len()];
        }
        if alone.iter().all(|value| *value == 0) {
            alone = series.iter().map(|series| series.sum).collect();
        }
        prorata(total, &alone)
    }

    /// Cuts the series that any sequence or change of price will ask for into lots of their buckets.
    pub(super) fn cut_lots(&mut self) {
        for (index, used) in self.used.iter().enumerate() {
            let sku = self.catalogue.sku(used.sku);
            let by_pool = sku.pools.iter().any(|pool| self.catalogue.pool(*pool).share == Attribution::Sequence);
            let by_price = self.catalogue.price(sku.price).attribution == Attribution::Sequence;
            let changes = &self.catalogue.price(sku.price).changes;
            let by_change =
                !changes.is_empty() && self.catalogue.price(sku.price).ladders(&self.measure.cycle).len() > 1;
            if !by_pool && !by_price && !by_change || self.lots.contains_key(&index) {
                continue;
            }
            // A series whose quantities do not add up is in parts, one for each price.
            if !self.catalogue.meter(used.measured.meter).aggregation.rules().is_additive {
                let hour = ((used.time.from.0 - self.measure.cycle.from.0) / HOUR) as u32;
                self.lots.insert(index, vec![(hour, self.left[index])]);
                continue;
            }
            let (times, values): (Vec<u32>, Vec<i128>) = self.measure.lots(&used.measured).into_iter().unzip();
            let parts = match self.left[index] {
                0 => vec![0; values.len()],
                left => prorata(left, &values),
            };
            self.lots.insert(index, times.into_iter().zip(parts).collect());
        }
    }
}
