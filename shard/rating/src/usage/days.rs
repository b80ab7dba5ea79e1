//! Divides monthly counters at the days on which terms change. A cycle without a change keeps one counter per series.

use std::borrow::Cow;
use std::collections::BTreeMap;

use reckoner_core::base::time::{DAY, Period, Timestamp};
use reckoner_core::pricing::catalogue::Meter;
use reckoner_core::pricing::document::record::EachRecord;
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::counter::SideCell;
use reckoner_core::usage::day_log::{DAYS, day_number, is_dated, times_of};
use reckoner_core::usage::observation::{Entry, correction_key};
use reckoner_terms::contract::Contract;

use super::attribute::netted;
use crate::input::{Counter, FoldInput};
use crate::plans::plan_terms::{PlanTerms, User};

/// Days of a cycle, each as the bit of its day number.
pub(crate) type DaySet = u32;

/// Divides every counter into single days.
pub(crate) const EVERY_DAY: DaySet = DaySet::MAX;

/// The days on which `times` begin a part of the cycle. A time within a day sets that day apart.
fn day_set(cycle: &Period, times: impl Iterator<Item = Timestamp>) -> DaySet {
    let inside =
        times.filter(|at| cycle.from < *at && *at < cycle.until).flat_map(|at| [at, Timestamp(at.0 + DAY - 1)]);
    inside.fold(0, |days, at| days | 1 << day_number(cycle, at))
}

/// The days on which a plan, an allowance or a clause of the customer starts or ends.
pub(crate) fn change_days(input: &FoldInput<'_>, contract: Option<&Contract>, plans: &PlanTerms) -> DaySet {
    let spans = contract.iter().flat_map(|contract| &contract.clauses).flat_map(|clause| &clause.days);
    day_set(&input.period(), spans.flat_map(|span| [span.from, span.end()]).chain(plans.bounds()))
}

/// Sorts counters by series and bucket, and divides the monthly ones at the `changes` and where their prices need it.
pub(crate) fn divide_by_days<'a>(
    input: &FoldInput<'a>,
    (plans, changes): (&PlanTerms, DaySet),
    counters: &mut Vec<Counter<'a>>,
) {
    let cycle = input.period();
    let starts_of = |counter: &Counter<'_>| match input.catalogue.meter(counter.meter) {
        meter if meter.bucket != Bucket::Month || !input.rules.splits_all_usage => 0,
        meter if meter.is_rated_by_day => EVERY_DAY,
        meter => changes | day_set(&cycle, meter.price_days.iter().copied()),
    };
    if counters.iter().all(|counter| starts_of(counter) == 0) {
        return;
    }

    let mut whole = std::mem::replace(counters, Vec::with_capacity(2 * counters.len()));
    whole.sort_by(|one, other| one.series.cmp(other.series));
    for series in whole.chunk_by(|one, next| one.series == next.series) {
        let (first, starts) = (series[0], starts_of(&series[0]));
        if starts == 0 {
            counters.extend_from_slice(series);
            continue;
        }
        let (meter, before) = (input.catalogue.meter(first.meter), counters.len());
        let observations = series.iter().map(|counter| counter.observations).find(|entries| !entries.is_empty());
        if let Some(records) = observations.filter(|_| meter.keeps_records) {
            counters.extend(records_by_day(first, records, &cycle));
            continue;
        }

        let (is_peak, mut start) = (meter.aggregation == Aggregation::Maximum, None);
        for (day, total) in (0..).zip(daily_totals(input, plans, meter, series)) {
            start = start.filter(|_| starts & 1 << day == 0);
            if total == SideCell::default() {
                continue;
            }
            let at = *start.get_or_insert_with(|| {
                counters.push(Counter {
                    bucket: Some(day),
                    value: 0,
                    records: 0,
                    observations: &[],
                    days: &[],
                    ..first
                });
                counters.len() - 1
            });
            let SideCell { value, records } = counters[at].total().join(total, is_peak);
            (counters[at].value, counters[at].records) = (value, records);
        }
        if counters.len() == before {
            counters.push(Counter { bucket: Some(1), value: 0, records: 0, days: &[], ..first });
        }
        counters[before].observations = observations.unwrap_or_default();
    }
}

/// The totals of one series by day number. A day that corrections took below zero is set against the others.
fn daily_totals(
    input: &FoldInput<'_>,
    plans: &PlanTerms,
    meter: &Meter,
    series: &[Counter<'_>],
) -> [SideCell; DAYS as usize + 1] {
    let mut days = [SideCell::default(); DAYS as usize + 1];
    for (bucket, total) in series.iter().flat_map(Counter::by_day) {
        let day = bucket.unwrap_or(0);
        let day = usize::from(if is_dated(day) { day } else { last_day_on_a_plan(input, plans, &series[0], day) });
        days[day] = days[day].join(total, meter.aggregation == Aggregation::Maximum);
    }

    let sum = days.iter().try_fold(0_i128, |sum, day| sum.checked_add(day.value));
    let sign = sum.map(|sum| if sum < 0 { -1 } else { 1 }).filter(|sign| *sign > 0 || meter.is_signed);
    if let Some(sign) =
        sign.filter(|sign| meter.aggregation.rules().is_additive && days.iter().any(|day| day.value * sign < 0))
    {
        let values = netted(&days.map(|day| day.value * sign));
        days.iter_mut().zip(values).for_each(|(day, value)| day.value = value * sign);
    }
    days
}

/// The day of usage that was counted without one. Machine version 3 priced it by the customer's last plan.
fn last_day_on_a_plan(input: &FoldInput<'_>, plans: &PlanTerms, counter: &Counter<'_>, undated: u16) -> u16 {
    let (hierarchy, cycle, account) = (input.hierarchy, input.cycle, &counter.series.account);
    let (period, times) = (input.period(), times_of(&input.period(), undated));
    let last = hierarchy.account(account).map_or(Timestamp(times.until.0 - 1), |entry| {
        let (group, payer) = (hierarchy.group_at(entry, cycle), hierarchy.payer_at(entry, cycle));
        plans.last_moment(User { account, group, payer, root: &hierarchy.root }, &times)
    });
    day_number(&period, last)
}

/// A counter for each day of a meter that keeps its records. Records have their times whenever they were counted.
fn records_by_day<'a>(series: Counter<'a>, records: &'a [Entry], cycle: &Period) -> impl Iterator<Item = Counter<'a>> {
    let (start, cycle) = (i128::from(cycle.from.0), *cycle);
    let day_of = move |record: &Entry| {
        day_number(&cycle, Timestamp(record.at.clamp(start, start + i128::from(32 * DAY)) as i64))
    };
    records.chunk_by(move |one, next| day_of(one) == day_of(next)).map(move |day| Counter {
        bucket: Some(day_of(&day[0])),
        value: day.iter().fold(0, |sum, record| record.value.saturating_add(sum)),
        records: day.len() as u64,
        observations: day,
        days: &[],
        ..series
    })
}

/// The usage before a local midnight, or `None` if there is none after it. Gauges, latest values and distinct counts
/// stay whole.
pub fn counters_before<'a>(input: &FoldInput<'a>, midnight: Timestamp) -> Option<Vec<Counter<'a>>> {
    let (cycle, mut before, mut has_later) = (input.period(), Vec::new(), false);
    for counter in without_corrections(input).iter() {
        let meter = input.catalogue.meter(counter.meter);
        let is_earlier =
            |bucket| meter.bucket.start(&cycle, EachRecord::time_of(meter.each_record.as_deref(), bucket)) < midnight;
        let (count, day) = (before.len(), |(bucket, SideCell { value, records })| Counter {
            bucket,
            value,
            records,
            days: &[],
            ..*counter
        });
        if meter.keeps_records && meter.bucket.length().is_none() {
            before.extend(records_by_day(*counter, counter.observations, &cycle));
        } else if meter.aggregation.rules().is_additive || meter.aggregation == Aggregation::Maximum {
            before.extend(counter.by_day().map(day));
        } else {
            before.push(*counter);
            continue;
        }
        has_later |= before.extract_if(count.., |part| !is_earlier(part.bucket)).count() > 0;
    }
    has_later.then_some(before)
}

/// The counters without the records that only correct others, and without those that were retracted.
pub(crate) fn without_corrections<'i, 'a>(input: &'i FoldInput<'a>) -> Cow<'i, [Counter<'a>]> {
    let corrections = |counter: &Counter<'a>| match counter.observations {
        [] => &[][..],
        _ if input.catalogue.meter(counter.meter).aggregation == Aggregation::TimeWeighted => &[],
        entries => &entries[..entries.partition_point(|entry| entry.at <= correction_key(None))],
    };
    if input.counters.iter().all(|counter| corrections(counter).is_empty()) {
        return Cow::Borrowed(&input.counters);
    }

    let (mut sorted, mut counters) = (input.counters.clone(), Vec::with_capacity(input.counters.len()));
    sorted.sort_by(|one, other| one.series.cmp(other.series));
    for series in sorted.chunk_by(|one, next| one.series == next.series) {
        let Some(first) = series.iter().find(|counter| !corrections(counter).is_empty()) else {
            counters.extend_from_slice(series);
            continue;
        };
        let is_peak = input.catalogue.meter(first.meter).aggregation == Aggregation::Maximum;
        let mut buckets = BTreeMap::<Option<u16>, SideCell>::new();
        for (bucket, total) in series.iter().flat_map(Counter::by_day) {
            buckets.entry(bucket).and_modify(|known| *known = known.join(total, is_peak)).or_insert(total);
        }

        // A record that has no day is in another bucket than its correction.
        for entry in corrections(first) {
            let mut left = u64::try_from(entry.value.saturating_neg()).unwrap_or_default();
            let has_day = |bucket: Option<u16>| bucket.is_some_and(is_dated);
            let mut order = Vec::from_iter(buckets.iter_mut());
            order.sort_by_key(|(bucket, _)| (correction_key(**bucket) != entry.at, has_day(**bucket)));
            for (_, total) in order {
                let taken = left.min(total.records);
                (total.records, left) = (total.records - taken, left - taken);
            }
        }
        let mut observations = &first.observations[corrections(first).len()..];
        counters.extend(buckets.into_iter().map(|(bucket, SideCell { value, records })| Counter {
            bucket,
            value,
            records,
            observations: std::mem::take(&mut observations),
            days: &[],
            ..*first
        }));
    }
    Cow::Owned(counters)
}
