//! What a series comes to by its meter's aggregation (docs/pricing/rules/meters.md): from records, not from counters.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::calendar::{hours_of, months, start_of};
use super::exact::{Exact, Total as _, ten_to, whole};
use super::record::Record;
use super::series::text;

pub const HOUR: i64 = 3_600_000_000_000;
const MINUTE: i64 = HOUR / 60;
const DAY: i64 = 24 * HOUR;
/// Decimal digits of the highest level, in steps of its meter.
const LEVEL_DIGITS: i32 = 22;

/// A cycle: its first instant in nanoseconds since 1970, and its hours.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub start: i64,
    pub hours: i64,
}

impl Span {
    /// The time of a cycle by its name, `2026-09`.
    pub fn of(cycle: &str) -> Span {
        let cycle = months(cycle);
        Span { start: start_of(cycle), hours: hours_of(cycle) }
    }

    pub fn end(&self) -> i64 {
        self.start + self.hours * HOUR
    }

    fn length(&self) -> Exact {
        whole((self.end() - self.start).into())
    }

    pub fn holds(&self, record: &Record) -> bool {
        (self.start..self.end()).contains(&record.start)
    }
}

pub fn aggregation(meter: &Value) -> &str {
    text(&meter["aggregation"], "sum")
}

/// Decimals of a meter's quantities.
pub fn scale_of(meter: &Value) -> i32 {
    let own = if ["count", "unique"].contains(&aggregation(meter)) { 0 } else { 12 };
    meter["scale"].as_i64().map_or(own, |scale| scale as i32)
}

/// Whether the level that a cycle ends with begins the next one.
pub fn carries(meter: &Value) -> bool {
    aggregation(meter) == "time_weighted" && meter["level"]["carry"] == true
}

/// What of a record its meter counts.
pub fn counted_of(meter: &Value, record: &Record) -> Exact {
    match (&record.amount, text(&meter["of"], "quantity")) {
        (Some(amount), "amount") => amount.clone(),
        _ => record.quantity.clone(),
    }
}

/// Units that are there for a part of a cycle, in the order in which they came: by time, those without a share first,
/// then by share.
pub type AddedUnits = (i64, Option<Exact>, Exact, Exact);

/// What one series comes to: what its records add up to by time, and the one number of the cycle.
#[derive(Clone, Debug, Default)]
pub struct Measure {
    /// By minute of the cycle in which the meter's buckets begin: the highest of a peak, else the sum.
    pub buckets: Vec<(i64, Exact)>,
    /// All values that came more often than they were taken back, where they are counted.
    pub values: BTreeSet<Exact>,
    /// Of a level: from which instant on it lasted, from the cycle's beginning on.
    pub steps: Vec<(i64, Exact)>,
    /// Units that were added to a level for a share of the cycle: (when, which share if any, units, nanoseconds).
    pub added: Vec<AddedUnits>,
    /// What the series comes to alone; of a level its integral in nanoseconds.
    pub alone: Exact,
    /// What was used, whatever the one number is: the sum of all intervals of a percentile.
    pub sum: Exact,
}

/// Measures the records of one series, in any order; the error is why that cannot be charged, and what is shown of it.
/// A level counts at the `times` at which its account belongs to the hierarchy.
pub fn measure(
    meter: &Value,
    records: &[Record],
    span: Span,
    times: &[(i64, i64)],
) -> Result<Measure, (&'static str, Exact)> {
    let mut records: Vec<&Record> = records.iter().collect();
    records.sort_by(|a, b| (a.start, &a.id, &a.quantity).cmp(&(b.start, &b.id, &b.quantity)));
    let within: Vec<&Record> = records.iter().copied().filter(|record| span.holds(record)).collect();

    // A bucket holds the peak or the sum of its records.
    let mut buckets: BTreeMap<i64, Exact> = BTreeMap::new();
    let peak = aggregation(meter) == "maximum";
    for record in &within {
        let value = counted_of(meter, record);
        let own = buckets.entry(bucket_of(meter, record.start - span.start)).or_insert_with(|| whole(0));
        *own = if peak { value.max(own.clone()) } else { &*own + value };
    }
    let total: Exact = within.iter().map(|record| counted_of(meter, record)).total();
    let mut own = Measure { buckets: buckets.into_iter().collect(), ..Measure::default() };

    match aggregation(meter) {
        // Levels are weighted by time.
        "time_weighted" if meter["level"]["records"] == "share" => {
            own.added = added(meter, &within, span, times);
            if own.added.iter().map(|(.., units, _)| units).total() > ten_to(LEVEL_DIGITS - scale_of(meter)) {
                return Err(("too_much", total));
            }
            own.alone = own.added.iter().map(|(.., units, time)| units * time).total();
        }
        "time_weighted" => {
            let steps = steps(meter, &records, span, times).map_err(|why| {
                let changes = text(&meter["level"]["records"], "level") == "change";
                (why, if changes { total } else { whole(0) })
            })?;
            own.steps = within_times(&steps, times, span);
            own.alone = integral(&own.steps, span);
        }

        // These aggregations pick or count values and ignore the total.
        "latest" => {
            let latest = within.iter().max_by_key(|record| (record.end, &record.id, &record.quantity));
            own.alone = latest.map_or_else(|| whole(0), |record| record.quantity.clone());
        }
        "unique" => {
            own.values = values(&within);
            own.alone = whole(own.values.len() as i128);
        }
        "maximum" => own.alone = own.buckets.iter().map(|(_, value)| value.clone()).max().unwrap_or_else(|| whole(0)),

        // The remaining ones add records up, so a negative total cannot be charged.
        _ if total < whole(0) => return Err(("below_zero", total)),
        "percentile_95" => {
            own.alone = percentile_95(meter, own.buckets.iter().map(|(_, value)| value.clone()).collect(), span);
            own.sum = total;
            return Ok(own);
        }
        _ => own.alone = total,
    }
    own.sum = own.alone.clone();
    Ok(own)
}

/// The minute of the cycle in which a bucket begins.
pub fn bucket_of(meter: &Value, offset: i64) -> i64 {
    let length = match text(&meter["bucket"], "month") {
        "day" => DAY,
        "hour" => HOUR,
        "five_minutes" => 5 * MINUTE,
        _ => return 0,
    };
    offset / length * length / MINUTE
}

fn values(records: &[&Record]) -> BTreeSet<Exact> {
    let mut came: BTreeMap<Exact, i64> = BTreeMap::new();
    for record in records {
        let value = if record.quantity < whole(0) { -record.quantity.clone() } else { record.quantity.clone() };
        *came.entry(value).or_default() += if record.corrects { -1 } else { 1 };
    }
    came.into_iter().filter(|(_, times)| *times > 0).map(|(value, _)| value).collect()
}

/// Over all intervals of the cycle, those without a record being zero: the highest that is left without floor(5%).
pub fn percentile_95(meter: &Value, mut values: Vec<Exact>, span: Span) -> Exact {
    let an_hour = if text(&meter["bucket"], "month") == "five_minutes" { 12 } else { 1 };
    let intervals = (span.hours * an_hour) as usize;
    values.resize(values.len().max(intervals), whole(0));
    values.sort();
    values.reverse();
    values[intervals / 20].clone().max(whole(0))
}

/// What each record adds while its account belongs to the hierarchy: for the share that it names, or for what is left.
fn added(meter: &Value, records: &[&Record], span: Span, times: &[(i64, i64)]) -> Vec<AddedUnits> {
    let by_day = text(&meter["level"]["weigh"], "time") == "day";
    let one = |record: &&Record| {
        let (from, until) = times.iter().find(|(from, until)| (*from..*until).contains(&record.start))?;
        let since = if by_day { record.start / DAY * DAY } else { record.start };
        let left = until.min(&span.end()) - since.max(*from).max(span.start);
        let time = record.amount.as_ref().map_or_else(|| whole(left.into()), |share| share * span.length());
        Some((record.start, record.amount.clone(), record.quantity.clone(), time))
    };
    // What is there for no time is none.
    let mut added: Vec<AddedUnits> = records.iter().filter_map(one).filter(|(.., time)| *time > whole(0)).collect();
    added.sort();
    added
}

/// The levels of a cycle, each from its instant on; several records of one instant make one level.
fn steps(
    meter: &Value,
    records: &[&Record],
    span: Span,
    times: &[(i64, i64)],
) -> Result<Vec<(i64, Exact)>, &'static str> {
    let own = &meter["level"];
    let changes = text(&own["records"], "level") == "change";
    let by_day = text(&own["weigh"], "time") == "day";
    let most = ten_to(LEVEL_DIGITS - scale_of(meter));
    let first = if carries(meter) { i64::MIN } else { span.start };
    // Also a day that is not over counts with what is known of it.
    let known = times.iter().map(|(_, ends)| *ends).max().unwrap_or(span.end()).min(span.end());
    let counted = records.iter().filter(|record| (first..known).contains(&record.start));

    let mut level = whole(0);
    // What the cycle begins with, and what each instant leaves; each time that the account comes begins with nothing.
    let mut left: BTreeMap<i64, Exact> = BTreeMap::from([(span.start, level.clone())]);
    let mut comes: Vec<i64> = times.iter().map(|(begins, _)| *begins).filter(|begins| *begins < known).collect();
    comes.sort();
    let mut comes = comes.into_iter().peekable();
    for record in counted {
        while let Some(begins) = comes.next_if(|begins| *begins <= record.start) {
            level = whole(0);
            left.insert(begins.max(span.start), level.clone());
        }
        level = if changes { &level + &record.quantity } else { record.quantity.clone() };
        left.insert(record.start.max(span.start), level.clone());
    }
    left.extend(comes.map(|begins| (begins.max(span.start), whole(0))));

    // A level out of range makes the series unchargeable.
    let untils: Vec<i64> = left.keys().skip(1).copied().chain([span.end()]).collect();
    for ((from, level), until) in left.iter().zip(untils) {
        // What it is when it does not count is nobody's matter.
        if !times.iter().any(|(begins, ends)| *begins < until && from < ends) {
            continue;
        }
        if *level < whole(0) {
            return Err("below_zero");
        }
        if *level > most {
            return Err("too_much");
        }
    }

    if by_day {
        // A day counts with the level at its end. Where an account comes back within it, each stay has its own.
        let mut days: BTreeMap<i64, Exact> = BTreeMap::new();
        for (at, level) in left {
            let came = times.iter().map(|(begins, _)| *begins).filter(|begins| *begins <= at);
            days.insert(came.fold(at.div_euclid(DAY) * DAY, i64::max), level);
        }
        left = days;
    }
    Ok(left.into_iter().collect())
}

/// The same levels, zero outside of some times.
fn within_times(steps: &[(i64, Exact)], times: &[(i64, i64)], span: Span) -> Vec<(i64, Exact)> {
    let mut edges: BTreeSet<i64> = steps.iter().map(|(at, _)| *at).collect();
    let inside = |at: &i64| (span.start..span.end()).contains(at);
    edges.extend(times.iter().flat_map(|(from, until)| [*from, *until]).filter(inside));
    let level = |at: i64| match times.iter().any(|(from, until)| (*from..*until).contains(&at)) {
        true => steps.iter().rev().find(|(from, _)| *from <= at).map_or_else(|| whole(0), |(_, level)| level.clone()),
        false => whole(0),
    };
    edges.into_iter().map(|at| (at, level(at))).collect()
}

/// Every stretch of the cycle times the level in it.
fn integral(steps: &[(i64, Exact)], span: Span) -> Exact {
    let untils = steps.iter().skip(1).map(|(at, _)| *at).chain([span.end()]);
    steps.iter().zip(untils).map(|((at, level), until)| level * whole((until - at).into())).total()
}

/// What a measure is divided by to be what people read.
pub fn divisor(meter: &Value, span: Span) -> Exact {
    if aggregation(meter) == "time_weighted" { span.length() } else { whole(1) }
}
