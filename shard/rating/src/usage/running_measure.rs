//! Measures parts of a cycle for meters whose quantities do not add up. The quantity up to a day is what the meter
//! would measure if usage stopped there, and a part has what that quantity grows by.

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::base::wide::{Rounding, divide};
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::day_log::{self, times_of};
use reckoner_core::usage::observation::Entry;

use super::measure::{Measure, MeasuredSeries, SeriesPart, intervals, percentile_95};
use crate::input::Counter;

impl<'a> Measure<'a> {
    /// The part of a `whole` series that has some of its `counters` and lasts for a `time`.
    pub fn part(&self, whole: &MeasuredSeries, counters: std::ops::Range<usize>, time: Period) -> MeasuredSeries {
        let part = Some(Box::new(SeriesPart { time, whole: whole.counters.clone() }));
        let part = MeasuredSeries { counters, part, ..whole.clone() };
        let (meter, value) = (self.catalogue.meter(part.meter), self.growth(&part, &time));
        let shown = divide(I256::from(value), I256::from(self.length(meter.aggregation)), Rounding::HalfUp);

        // Usage below a series' own peak can still raise the peak of its pool.
        let is_pooled = matches!(meter.aggregation, Aggregation::Maximum | Aggregation::Percentile95);
        let usage = || self.counters[part.counters.clone()].iter().map(|counter| counter.value.max(0));
        let sum =
            if is_pooled && meter.bucket != Bucket::Month { usage().fold(0, i128::saturating_add) } else { value };
        MeasuredSeries { value, shown: i128::try_from(shown).unwrap_or(i128::MAX), sum, ..part }
    }

    /// The growth of one series within a period.
    pub fn growth(&self, series: &MeasuredSeries, time: &Period) -> i128 {
        let growth = self.until(&[series], time.until) - self.until(&[series], time.from);
        i128::try_from(growth).unwrap_or(i128::MAX).max(0)
    }

    /// The combined quantity of the members' whole series before a local time. They have one aggregation.
    pub fn until(&self, members: &[&MeasuredSeries], end: Timestamp) -> I256 {
        let Some(meter) =
            members.first().filter(|_| end > self.cycle.from).map(|first| self.catalogue.meter(first.meter))
        else {
            return I256::ZERO;
        };
        let earlier = |series: &&MeasuredSeries| {
            self.whole(series).iter().filter(move |counter| meter.bucket.start(&self.cycle, counter.bucket) < end)
        };
        let buckets = || {
            let mut buckets = BTreeMap::new();
            for counter in members.iter().flat_map(earlier) {
                *buckets.entry(counter.bucket).or_insert(I256::ZERO) += I256::from(counter.value);
            }
            buckets.into_values()
        };
        let sum = |of: &dyn Fn(&&MeasuredSeries) -> i128| members.iter().map(|series| I256::from(of(series))).sum();
        match meter.aggregation {
            Aggregation::Sum | Aggregation::Count => buckets().sum(),
            Aggregation::Maximum if meter.bucket == Bucket::Month => {
                sum(&|series| earlier(series).map(|counter| counter.value).max().unwrap_or(0))
            }
            Aggregation::Maximum => buckets().max().unwrap_or_default(),
            Aggregation::Percentile95 => percentile_95(buckets().collect(), intervals(&self.cycle, meter.bucket)),
            Aggregation::Latest => sum(&|series| self.latest_until(series, end)),
            Aggregation::TimeWeighted => sum(&|series| self.integral(series, &Period { until: end, ..self.cycle })),
            Aggregation::Unique => {
                let values = members.iter().flat_map(|series| self.values_until(series, end));
                I256::from(BTreeSet::from_iter(values).len() as u64)
            }
        }
    }

    /// The latest value before a time, but no more than any later one, so that it never falls from day to day.
    fn latest_until(&self, series: &MeasuredSeries, end: Timestamp) -> i128 {
        let entries = Vec::from_iter(self.whole(series).iter().flat_map(|counter| counter.observations));
        let count = entries.partition_point(|entry| end >= self.cycle.until || entry.at < i128::from(end.0));
        count.checked_sub(1).and_then(|last| entries[last..].iter().map(|entry| entry.value).min()).unwrap_or(0)
    }

    /// The distinct values that came before a time. One without a day came with the series' first counter.
    fn values_until(&self, series: &MeasuredSeries, end: Timestamp) -> impl Iterator<Item = i128> + use<'a> {
        let (counters, cycle) = (self.whole(series), self.cycle);
        let first_day = move |counter: &Counter<'_>, entry: &Entry| {
            let days = day_log::entries(&entry.id);
            let is_dated = days.clone().map(|(_, total)| total.value).sum::<i128>() >= entry.value;
            let first = days.filter(|(_, total)| is_dated && total.value > 0).map(|(day, _)| day).next();
            times_of(&cycle, first.or(counter.bucket).unwrap_or(0)).from
        };
        counters.iter().flat_map(move |counter| {
            let is_earlier = move |entry: &&Entry| entry.value > 0 && first_day(counter, entry) < end;
            counter.observations.iter().filter(is_earlier).map(|entry| entry.at)
        })
    }
}
