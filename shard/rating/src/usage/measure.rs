//! What the series of a pool come to together, by their meter's aggregation (docs/pricing/rules/meters.md): a sum, the
//! highest bucket of the sum, a percentile of it. Still in the meter's unit; `convert.rs` makes priced units of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ethnum::I256;
use reckoner_core::base::time::{HOUR, Period, Timestamp};
use reckoner_core::base::wide::{Rounding, divide};
use reckoner_core::pricing::catalogue::{Catalogue, Meter, MeterIndex};
use reckoner_core::pricing::document::{Aggregation, Bucket, LevelRecords, LevelWeigh};
use reckoner_core::pricing::limits::LEVEL_MAX;
use reckoner_core::usage::observation::{self, Addition, Entry, LevelRules, NoLevel, UNIQUE_MAX};

use super::attribute::netted;
use crate::body::bill::UnpricedReason;
use crate::input::Counter;

/// One series as its meter measures it.
#[derive(Clone, Debug)]
pub struct MeasuredSeries {
    pub meter: MeterIndex,
    /// What the whole cycle comes to, not below zero: at the meter's scale, of a level times the cycle's length.
    pub value: i128,
    /// The same as people read it, at the meter's scale, rounded half up where it does not end there.
    pub shown: i128,
    /// Sum of its counters where they are added up, else `value`.
    pub sum: i128,
    /// Its counters, sorted by bucket.
    pub counters: Range<usize>,
    /// Of a level: when it counts, in order.
    pub(super) active: Box<[ActivePeriod]>,
    /// Set if it is a part of a series whose quantities do not add up. `value` is then what the part adds.
    pub part: Option<Box<SeriesPart>>,
}

/// The days of a series that one set of terms prices.
#[derive(Clone, Debug)]
pub struct SeriesPart {
    pub time: Period,
    /// The counters of the whole series.
    pub whole: Range<usize>,
}

/// A part of a cycle in which a level counts.
#[derive(Clone, Copy, Debug)]
pub struct ActivePeriod {
    pub period: Period,
    /// Since when its account has belonged to the hierarchy: what was said before is of an earlier membership.
    pub since: Timestamp,
}

impl ActivePeriod {
    /// The entries that count for it, of some in order of time.
    fn entries<'e>(&self, entries: &'e [Entry]) -> &'e [Entry] {
        &entries[entries.partition_point(|entry| entry.at < i128::from(self.since.0))..]
    }
}

impl MeasuredSeries {
    /// A series that nothing was counted in.
    pub fn nothing(meter: MeterIndex) -> MeasuredSeries {
        MeasuredSeries { meter, value: 0, shown: 0, sum: 0, counters: 0..0, active: Box::default(), part: None }
    }

    /// What the counters of a series, sorted by bucket, come to; a level counts while it is `active`, `position` is the
    /// sum of their values and where the first of them is. The error has a measure to be shown.
    pub fn of(
        meter: &Meter,
        (index, active): (MeterIndex, &[ActivePeriod]),
        cycle: &Period,
        counters: &[Counter<'_>],
        position: (i128, usize),
    ) -> Result<MeasuredSeries, (MeasuredSeries, UnpricedReason)> {
        let (sum, first) = position;
        let whole = |value, shown, sum| {
            let counters = first..first + counters.len();
            MeasuredSeries { meter: index, value, shown, sum, counters, active: active.into(), part: None }
        };
        let observations =
            || counters.iter().flat_map(|counter| counter.observations.iter().cloned()).collect::<Vec<Entry>>();
        let plain = |value| Ok(whole(value, value, value));
        match meter.aggregation {
            _ if sum < 0 && meter.aggregation != Aggregation::TimeWeighted => {
                Err((whole(0, sum, 0), UnpricedReason::BelowZero))
            }

            // The counters alone answer these aggregations.
            Aggregation::Sum | Aggregation::Count => plain(sum),
            Aggregation::Maximum => plain(counters.iter().map(|counter| counter.value).max().unwrap_or(0)),
            Aggregation::Percentile95 => {
                let values = counters.iter().map(|counter| I256::from(counter.value)).collect();
                // One of the counters' own values, so it fits.
                let value = i128::try_from(percentile_95(values, intervals(cycle, meter.bucket))).unwrap_or(i128::MAX);
                Ok(whole(value, value, sum))
            }

            // The others need the observations of single records.
            Aggregation::Latest => plain(observations().last().map_or(0, |entry| entry.value)),
            Aggregation::Unique => plain(observation::values(&observations()).count() as i128),
            Aggregation::TimeWeighted => {
                let mut entries = observations();
                entries.sort_by_key(|entry| entry.at);
                let integral = if meter.level.takes_shares() {
                    of_additions(&additions(meter, &entries, cycle, active))
                } else {
                    let integral = |own: &ActivePeriod| {
                        observation::integral(own.entries(&entries), &own.period, &leveling(meter))
                    };
                    active.iter().map(integral).sum()
                };
                let integral = integral.map_err(|wrong| {
                    let reason = match wrong {
                        NoLevel::BelowZero => UnpricedReason::BelowZero,
                        NoLevel::TooLarge => UnpricedReason::TooMuch,
                    };
                    (whole(0, sum, 0), reason)
                })?;

                // The bill shows the average level over the cycle.
                let length = I256::from(cycle.until.0 - cycle.from.0);
                let shown = divide(I256::from(integral), length, Rounding::HalfUp);
                Ok(whole(integral, i128::try_from(shown).unwrap_or(i128::MAX), integral))
            }
        }
    }

    fn active_within(&self, time: &Period) -> impl Iterator<Item = ActivePeriod> {
        self.active.iter().filter(|active| active.period.overlaps(time)).map(|active| {
            let period = Period { from: active.period.from.max(time.from), until: active.period.until.min(time.until) };
            ActivePeriod { period, ..*active }
        })
    }

    /// Whether anything was used.
    pub fn is_used(&self) -> bool {
        self.sum > 0
    }
}

/// Where measures are taken.
#[derive(Clone, Copy)]
pub struct Measure<'a> {
    pub catalogue: &'a Catalogue,
    /// In local time.
    pub cycle: Period,
    pub counters: &'a [Counter<'a>],
}

/// Hours of the cycle, from 0, half open.
pub type Window = Range<u32>;

impl<'a> Measure<'a> {
    fn of(&self, series: &MeasuredSeries) -> &'a [Counter<'a>] {
        &self.counters[series.counters.clone()]
    }

    /// The counters of a series, or of the whole series if it is a part.
    pub fn whole(&self, series: &MeasuredSeries) -> &'a [Counter<'a>] {
        &self.counters[series.part.as_ref().map_or(&series.counters, |part| &part.whole).clone()]
    }

    /// The part of the cycle that a series stands for.
    pub fn time_of(&self, series: &MeasuredSeries) -> Period {
        series.part.as_ref().map_or(self.cycle, |part| part.time)
    }

    /// Hour of the cycle in which a counter's bucket begins.
    pub fn hour_of(&self, series: &MeasuredSeries, counter: &Counter<'_>) -> u32 {
        let start = self.catalogue.meter(series.meter).bucket.start(&self.cycle, counter.bucket);
        ((start.0 - self.cycle.from.0) / HOUR) as u32
    }

    /// The counters of a series as (hour, value), corrections taken off what they correct; their sum is not below zero.
    pub fn lots(&self, series: &MeasuredSeries) -> Vec<(u32, i128)> {
        let counters = self.of(series);
        let values = netted(&counters.iter().map(|counter| counter.value).collect::<Vec<_>>());
        counters.iter().map(|counter| self.hour_of(series, counter)).zip(values).collect()
    }

    /// What the lots of one series come to.
    pub fn sum_of(&self, series: &MeasuredSeries, lots: &[(u32, i128)]) -> i128 {
        let values = lots.iter().map(|(_, value)| *value);
        match self.catalogue.meter(series.meter).aggregation {
            Aggregation::Maximum => values.max().unwrap_or(0),
            _ => values.sum(),
        }
    }

    /// The counters of a series that begin within some hours.
    fn within(&self, series: &MeasuredSeries, window: Option<&Window>) -> &'a [Counter<'a>] {
        let counters = self.of(series);
        &counters[within(counters, |counter| self.hour_of(series, counter), window)]
    }

    /// Records of one series, within some hours or all.
    pub fn records(&self, series: &MeasuredSeries, window: Option<&Window>) -> u64 {
        self.within(series, window).iter().fold(0, |sum, counter| sum.saturating_add(counter.records))
    }

    /// What series of one aggregation come to together, in the cycle or within some hours; `values` are theirs alone.
    pub fn together(&self, members: &[&MeasuredSeries], values: &[i128], window: Option<&Window>) -> I256 {
        let aggregation = members.first().map(|series| self.catalogue.meter(series.meter).aggregation);
        let is_monthly = || self.catalogue.meter(members[0].meter).bucket == Bucket::Month;
        match aggregation {
            Some(Aggregation::Maximum) if !is_monthly() => {
                self.buckets(members, window).into_values().max().unwrap_or_default()
            }
            Some(Aggregation::Percentile95) => {
                let bucket = self.catalogue.meter(members[0].meter).bucket;
                percentile_95(self.buckets(members, window).into_values().collect(), intervals(&self.cycle, bucket))
            }
            Some(Aggregation::Unique) => match members {
                [_] => values.iter().map(|value| I256::from(*value)).sum(),
                _ => I256::from(self.union(members).len() as u64),
            },
            _ => values.iter().map(|value| I256::from(*value)).sum(),
        }
    }

    /// The sum of the members, bucket by bucket.
    fn buckets(&self, members: &[&MeasuredSeries], window: Option<&Window>) -> BTreeMap<Option<u16>, I256> {
        let mut buckets = BTreeMap::new();
        for series in members {
            for counter in self.within(series, window) {
                *buckets.entry(counter.bucket).or_insert(I256::ZERO) += I256::from(counter.value);
            }
        }
        buckets
    }

    /// The entries of a level, in order of time.
    fn level_entries(&self, series: &MeasuredSeries) -> Vec<Entry> {
        let mut entries = Vec::from_iter(self.whole(series).iter().flat_map(|counter| counter.observations).cloned());
        entries.sort_by_key(|entry| entry.at);
        entries
    }

    /// The levels of one series, each with the instant from which on it lasts; zero where it does not count.
    pub fn levels(&self, series: &MeasuredSeries) -> Vec<(i128, i128)> {
        let (entries, mut levels) = (self.level_entries(series), Vec::new());
        let leveling = leveling(self.catalogue.meter(series.meter));
        for own in series.active_within(&self.time_of(series)) {
            levels.extend(observation::levels(own.entries(&entries), &own.period, &leveling));
            levels.push((i128::from(own.period.until.0), 0));
        }
        levels
    }

    /// The units that were added to a level of one series, each with the time that it is there for.
    pub fn additions(&self, series: &MeasuredSeries) -> Vec<Addition> {
        self.additions_within(series, &self.time_of(series))
    }

    /// Added units belong to the time at which they were added, however long they stay.
    fn additions_within(&self, series: &MeasuredSeries, time: &Period) -> Vec<Addition> {
        let entries = self.level_entries(series);
        let mut all = additions(self.catalogue.meter(series.meter), &entries, &self.cycle, &series.active);
        all.retain(|addition| time.contains(addition.time_added()));
        all
    }

    /// The integral of a level within a time. The whole series has been measured without a fault.
    pub(super) fn integral(&self, series: &MeasuredSeries, time: &Period) -> i128 {
        let meter = self.catalogue.meter(series.meter);
        if meter.level.takes_shares() {
            return of_additions(&self.additions_within(series, time)).unwrap_or_default();
        }
        let entries = self.level_entries(series);
        let integral = |own: ActivePeriod| observation::integral(own.entries(&entries), &own.period, &leveling(meter));
        series.active_within(time).filter_map(|period| integral(period).ok()).sum()
    }

    /// What several series keep, as (instant, id, place of the series, value), in order.
    pub fn observed_records(&self, members: &[&MeasuredSeries]) -> Vec<(i128, &'a [u8], usize, i128)> {
        let mut records = Vec::new();
        for (position, series) in members.iter().enumerate() {
            let observations = self.of(series).iter().flat_map(|counter| counter.observations);
            records.extend(observations.map(|entry| (entry.at, &*entry.id, position, entry.value)));
        }
        records.sort();
        records
    }

    /// The different values of several series; one beyond [`UNIQUE_MAX`] is enough.
    pub fn union(&self, members: &[&MeasuredSeries]) -> BTreeSet<i128> {
        let counters = members.iter().flat_map(|series| self.whole(series));
        let mut union = BTreeSet::new();
        for value in counters.flat_map(|counter| observation::values(counter.observations)) {
            union.insert(value);
            if union.len() > UNIQUE_MAX {
                break;
            }
        }
        union
    }

    /// What the measure of a meter is to be divided by to be at its scale: of a level, the cycle's length.
    pub fn length(&self, aggregation: Aggregation) -> i128 {
        match aggregation {
            Aggregation::TimeWeighted => i128::from(self.cycle.until.0 - self.cycle.from.0),
            _ => 1,
        }
    }
}

/// Which of some things, in order of their hours, lie within a window; all without one.
pub fn within<T>(sorted: &[T], hour: impl Fn(&T) -> u32, window: Option<&Window>) -> Range<usize> {
    let Some(window) = window else { return 0..sorted.len() };
    let before = |end: u32| sorted.partition_point(|own| hour(own) < end);
    before(window.start)..before(window.end)
}

fn additions(meter: &Meter, entries: &[Entry], cycle: &Period, active: &[ActivePeriod]) -> Vec<Addition> {
    let active: Vec<Period> = active.iter().map(|own| own.period).collect();
    observation::additions(entries, cycle, &active, meter.level.weigh == LevelWeigh::Day)
}

/// What added units come to, each times the nanoseconds that it is there for.
fn of_additions(additions: &[Addition]) -> Result<i128, NoLevel> {
    let units = additions.iter().fold(0i128, |sum, own| sum.saturating_add(own.units));
    if units > LEVEL_MAX {
        return Err(NoLevel::TooLarge);
    }
    Ok(additions.iter().map(|own| own.units * own.time).sum())
}

/// How a meter of levels reads what it keeps.
fn leveling(meter: &Meter) -> LevelRules {
    LevelRules {
        changes: meter.level.records == LevelRecords::Change,
        by_day: meter.level.weigh == LevelWeigh::Day,
        max: LEVEL_MAX,
    }
}

/// Buckets of a cycle.
pub(super) fn intervals(cycle: &Period, bucket: Bucket) -> usize {
    let hours = ((cycle.until.0 - cycle.from.0) / HOUR) as usize;
    match bucket {
        Bucket::Month => 1,
        Bucket::Day => hours / 24,
        Bucket::Hour => hours,
        Bucket::FiveMinutes => hours * 12,
    }
}

/// Of `intervals` values, those not given being zero, the highest that is left when the highest floor(5%) are dropped.
pub(super) fn percentile_95(mut values: Vec<I256>, intervals: usize) -> I256 {
    let dropped = intervals / 20;
    values.sort_by(|a, b| b.cmp(a));
    values.get(dropped).copied().unwrap_or_default().max(I256::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_floor_of_five_percent_are_dropped() {
        fn check(values: &[i128], intervals: usize, expected: i128) {
            let values = values.iter().map(|value| I256::from(*value)).collect();
            assert_eq!(percentile_95(values, intervals), I256::from(expected));
        }
        check(&[5, 9, 7], 19, 9);
        check(&[5, 9, 7], 20, 7);
        check(&[5, 9, 7], 39, 7);
        check(&[5, 9, 7], 40, 5);
        check(&[5, 9, 7], 60, 0);
        check(&[-5], 19, 0);
        check(&[], 720, 0);
        // 1 to 100: five are dropped, 95 is left.
        check(&(1..=100).collect::<Vec<_>>(), 100, 95);
    }
}
