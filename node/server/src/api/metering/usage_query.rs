//! Usage by windows of time and by groups. Counters are sums by their meter's bucket, so a window that would cut a
//! bucket is refused and never estimated.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::civil::Date;
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, Zoned};
use reckoner_cluster::peers::blobs;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::print_scaled;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp};
use reckoner_core::pricing::catalogue::Meter;
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::day_log::is_dated;
use reckoner_core::usage::series::SeriesKey;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{Attribute, QueryUsageReply, QueryUsageRequest, UsageWindow};
use reckoner_shard::machine::query::{Resolution, UsageLine, View};

use super::counters::{bucket_start, with_its_size, with_lines};
use crate::access::caller;
use crate::api::wire;

/// Months of one query: each closed one is read from its archive.
const CYCLES_MAX: u32 = 24;

/// Rows of one answer.
pub(super) const ROWS_MAX: usize = 100_000;

/// What rows can be grouped and filtered by, beside attributes.
const DIMENSIONS: [&str; 5] = ["account", "payer", "group", "operation", "region"];
pub(super) const ATTRIBUTE: &str = "attribute:";

/// A query that makes sense.
struct Query {
    meter: Meter,
    hierarchy: Arc<Hierarchy>,
    /// The starts of the windows, and the end of the last.
    bounds: Vec<Zoned>,
    group_by: Vec<String>,
    /// By dimension: the values that count.
    filters: Filters,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    /// At the meter's scale.
    value: i128,
    records: u64,
    late_records: u64,
}

/// By the values of a group, then by the start of a bucket.
type Sums = BTreeMap<Vec<String>, BTreeMap<i64, Sum>>;

/// By dimension: the values that are asked for.
type Filters = BTreeMap<String, Vec<String>>;

/// Answers a query.
pub async fn query(context: &Arc<Context>, request: QueryUsageRequest) -> Result<QueryUsageReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let (shard, read) = wire::read_of(context, &root, request.freshness).await?;
    let hierarchy = read.view.hierarchy(&root)?;
    let meter = meter_of(context, &read.view, &hierarchy, &request.meter).await?;
    let bounds = bounds_of(&request, &hierarchy.calendar, caller::now(context))?;
    let row = read.view.meter_row(&root, &meter.id);
    let bucket_in = |cycle: CycleId| row.map_or(meter.bucket, |row| row.bucket_in(cycle.ordinal()));
    for bound in &bounds {
        check_bound(&meter, bucket_in(hierarchy.calendar.cycle_at(instant(bound))), &hierarchy.calendar, bound)?;
    }
    let (group_by, filters) = dimensions_of(&request, &meter)?;
    let query = Arc::new(Query { meter: meter.clone(), hierarchy, bounds, group_by, filters });

    let (first, last) = (instant(&query.bounds[0]), instant(&query.bounds[query.bounds.len() - 1]));
    let mut sums = Sums::new();
    let [first, last] = [first, Timestamp(last.0 - 1)].map(|at| query.hierarchy.calendar.cycle_at(at).ordinal());
    for cycle in (first..=last).filter_map(CycleId::from_ordinal) {
        let (own, bucket) = (query.clone(), bucket_in(cycle));
        let add = move |lines: Vec<UsageLine>| own.add(sums, cycle, bucket, &lines);
        let (period, mut bounds) = (query.hierarchy.calendar.instants(cycle), query.bounds.iter().map(instant));
        let is_divided = bounds.any(|bound| period.from < bound && bound < period.until);
        let resolution = if is_divided { Resolution::Days } else { Resolution::Buckets };
        sums = with_lines(context, &read.view, root.clone(), (cycle, resolution), add).await??;
        if sums.len() * (query.bounds.len() - 1) > ROWS_MAX {
            return Err(ApiError::invalid(format!(
                "the result has more than {ROWS_MAX} rows; request fewer groups or time windows"
            )));
        }
    }
    Ok(QueryUsageReply {
        from: text(&query.bounds[0]),
        to: text(&query.bounds[query.bounds.len() - 1]),
        rows: sums.iter().flat_map(|(group, buckets)| query.rows(group, buckets)).collect(),
        additive: query.meter.aggregation != Aggregation::Maximum,
        position: Some(wire::position_out(shard, read.position, context.meta.state().epoch())),
    })
}

impl Query {
    fn add(&self, mut sums: Sums, cycle: CycleId, bucket: Bucket, lines: &[UsageLine]) -> Result<Sums, ApiError> {
        let time = instant(&self.bounds[0]).0..instant(&self.bounds[self.bounds.len() - 1]).0;
        for line in lines.iter().filter(|line| line.meter == self.meter.id) {
            let line = &*with_its_size(line, self.meter.each_record.as_deref());
            let start = bucket_start(&self.hierarchy.calendar, cycle, line.bucket, bucket).0;
            if bucket == Bucket::Month && !line.bucket.is_some_and(is_dated) {
                self.check_undated(&bucket.times(&self.hierarchy.calendar.period(cycle), line.bucket))?;
            }
            let is_wanted =
                |(name, values): (&String, &Vec<String>)| values.contains(&self.dimension(name, line, cycle));
            if !time.contains(&start) || !self.filters.iter().all(is_wanted) {
                continue;
            }
            let group = self.group_by.iter().map(|name| self.dimension(name, line, cycle)).collect();
            let sum = sums.entry(group).or_default().entry(start).or_default();
            sum.value += self.combine(line.value, line.late_value);
            sum.records += line.records + line.late_records;
            sum.late_records += line.late_records;
        }
        Ok(sums)
    }

    /// A window must not cut the local `times` of usage that was counted without days.
    fn check_undated(&self, times: &Period) -> Result<(), ApiError> {
        let local = |bound: &Zoned| self.hierarchy.calendar.local(instant(bound));
        let cuts = |bound: &&Zoned| times.from < local(bound) && local(bound) < times.until;
        self.bounds.iter().find(cuts).map_or(Ok(()), |bound| {
            Err(ApiError::window_too_fine(format!(
                "the usage of meter {} around {} was counted by an earlier release, which stored no days; request whole \
                 billing cycles",
                self.meter.id,
                text(bound)
            )))
        })
    }

    /// As in a pool, the maximum of a group is the highest bucket of its series' sum.
    fn combine(&self, one: i128, other: i128) -> i128 {
        if self.meter.aggregation == Aggregation::Maximum { one.max(other) } else { one + other }
    }

    fn dimension(&self, name: &str, line: &UsageLine, cycle: CycleId) -> String {
        series_dimension(name, &line.series, &self.hierarchy, cycle).to_owned()
    }

    fn rows(&self, group: &[String], buckets: &BTreeMap<i64, Sum>) -> Vec<UsageWindow> {
        let named = || self.group_by.iter().zip(group);
        let value = |name: &str| named().find(|(own, _)| *own == name).map(|(_, value)| value.clone());
        let attribute = |(name, value): (&String, &String)| {
            Some(Attribute { name: name.strip_prefix(ATTRIBUTE)?.into(), value: value.clone() })
        };
        let row = |window: &[Zoned]| {
            let within = || buckets.range(instant(&window[0]).0..instant(&window[1]).0).map(|(_, sum)| sum);
            UsageWindow {
                from: text(&window[0]),
                to: text(&window[1]),
                account: value("account"),
                payer: value("payer"),
                group: value("group"),
                operation: value("operation"),
                region: value("region"),
                attributes: named().filter_map(attribute).collect(),
                quantity: print_scaled(within().fold(0, |all, sum| self.combine(all, sum.value)), self.meter.scale),
                records: within().map(|sum| sum.records).sum(),
                late_records: within().map(|sum| sum.late_records).sum(),
            }
        };
        self.bounds.windows(2).map(row).collect()
    }
}

/// The value of a dimension for a series. It is empty if the series has none.
pub(super) fn series_dimension<'a>(
    name: &str,
    series: &'a SeriesKey,
    hierarchy: &'a Hierarchy,
    cycle: CycleId,
) -> &'a str {
    let value = match name {
        "account" => Some(series.account.as_str()),
        "payer" => hierarchy.payer_of(&series.account, cycle).map(|payer| payer.as_str()),
        "group" => hierarchy.group_of(&series.account, cycle).map(|group| group.as_str()),
        "operation" => Some(series.operation.as_str()),
        "region" => Some(series.region.as_str()),
        _ => {
            let wanted = name.strip_prefix(ATTRIBUTE);
            series.attributes.iter().find(|(name, _)| Some(&**name) == wanted).map(|(_, value)| &**value)
        }
    };
    value.unwrap_or_default()
}

/// The meter by the newest version of the customer's catalogue.
async fn meter_of(context: &Arc<Context>, view: &View, hierarchy: &Hierarchy, id: &str) -> Result<Meter, ApiError> {
    let newest = view.catalogues.get(&hierarchy.catalogue).and_then(|versions| versions.last());
    let missing =
        || ApiError::unavailable(format!("catalogue {} has not reached this node yet; try again", hierarchy.catalogue));
    let hash = &newest.ok_or_else(missing)?.hash;
    blobs::catalogue(context, hash).await.map_err(ApiError::unavailable)?;
    let catalogue = context.catalogues.load(hash).ok().flatten().ok_or_else(missing)?;
    let unknown =
        || Refusal::new(Reason::NotFound, format!("catalogue {} has no meter '{id:.128}'", hierarchy.catalogue));
    let meter = catalogue.meters().iter().find(|meter| meter.id.as_str() == id).ok_or_else(unknown)?;
    if !matches!(meter.aggregation, Aggregation::Sum | Aggregation::Count | Aggregation::Maximum) {
        let message = format!(
            "meter {id} can be aggregated only over a whole billing cycle, not by time window; \
             request the estimate or the usage counters instead"
        );
        return Err(ApiError::invalid(message));
    }
    Ok(meter.clone())
}

/// Windows begin at `from`, and then wherever the calendar of the zone begins one.
fn bounds_of(request: &QueryUsageRequest, calendar: &Calendar, now: Timestamp) -> Result<Vec<Zoned>, ApiError> {
    let invalid = |error: jiff::Error| ApiError::invalid(format!("{:.200}", error.to_string()));
    let zone = match (request.zone.as_str(), calendar.zone()) {
        ("", None) => TimeZone::UTC,
        ("", Some(own)) => TimeZone::get(own).unwrap_or_else(|_| {
            let seconds = (calendar.local(now).0 - now.0) / 1_000_000_000;
            Offset::from_seconds(seconds as i32).map_or(TimeZone::UTC, TimeZone::fixed)
        }),
        (stated, _) => TimeZone::get(stated).map_err(invalid)?,
    };
    // The months of a customer with a day of its own are its cycles.
    let cycle = |at: &Zoned| Some(calendar.instants(calendar.cycle_at(instant(at)))).filter(|_| calendar.day() > 1);
    let month =
        |at: &Zoned| cycle(at).map_or_else(|| at.first_of_month()?.start_of_day(), |own| Ok(zoned(own.from, &zone)));
    let next_month = |at: &Zoned| {
        cycle(at).map_or_else(|| at.last_of_month()?.tomorrow()?.start_of_day(), |own| Ok(zoned(own.until, &zone)))
    };
    let from = match request.from.as_str() {
        "" => month(&zoned(now, &zone)).map_err(invalid)?,
        stated => time_in(stated, &zone)?,
    };
    let to = match request.to.as_str() {
        "" => next_month(&from).map_err(invalid)?,
        stated => time_in(stated, &zone)?,
    };
    let cycles =
        instant(&to).check_range("to").map(|to| to.cycle().ordinal().saturating_sub(instant(&from).cycle().ordinal()));
    if to <= from || !cycles.is_ok_and(|cycles| cycles <= CYCLES_MAX) {
        return Err(ApiError::invalid(format!("`to` must be after `from`, and at most {CYCLES_MAX} months later")));
    }

    let mut bounds = vec![from];
    while let Some(last) = bounds.last().filter(|last| **last < to) {
        let next = match request.window.as_str() {
            "" => Ok(to.clone()),
            "hour" => last.checked_add(Span::new().hours(1)),
            "day" => last.tomorrow().and_then(|day| day.start_of_day()),
            "week" => last.nth_weekday(1, jiff::civil::Weekday::Monday).and_then(|day| day.start_of_day()),
            "month" => next_month(last),
            _ => return Err(ApiError::invalid("`window` must be `hour`, `day`, `week` or `month`")),
        };
        bounds.push(next.map_err(invalid)?.min(to.clone()));
    }
    Ok(bounds)
}

/// A window must not cut a bucket. `bucket` is that of the meter's version at `bound`.
fn check_bound(meter: &Meter, bucket: Bucket, calendar: &Calendar, bound: &Zoned) -> Result<(), ApiError> {
    let name = match bucket {
        Bucket::Month | Bucket::Day => "day",
        Bucket::Hour => "hour",
        Bucket::FiveMinutes => "five-minute",
    };
    let at = calendar.local(instant(bound));
    if at.0 % bucket.length().unwrap_or(DAY) == 0 {
        return Ok(());
    }
    let (id, at, zone) = (&meter.id, text(bound), calendar.zone().unwrap_or("UTC"));
    Err(ApiError::window_too_fine(format!(
        "meter {id} stores usage in {name} buckets (time zone {zone}), and the window boundary {at} falls inside a \
         bucket; request time windows that start and end on bucket boundaries, or use a meter with a finer `bucket`"
    )))
}

/// What rows are grouped by, and the filters.
fn dimensions_of(request: &QueryUsageRequest, meter: &Meter) -> Result<(Vec<String>, Filters), ApiError> {
    let mut group_by: Vec<String> =
        request.group_by.iter().flat_map(|names| names.split(',')).map(str::to_owned).collect();
    group_by.sort();
    group_by.dedup();
    let lists = [&request.account, &request.payer, &request.group, &request.operation, &request.region];
    let stated = DIMENSIONS.into_iter().zip(lists).filter(|(_, values)| !values.is_empty());
    let mut filters: Filters = stated.map(|(name, values)| (name.to_owned(), values.clone())).collect();
    for filter in &request.attribute {
        let (name, value) =
            filter.split_once(':').ok_or_else(|| ApiError::invalid("`attribute` must have the form NAME:VALUE"))?;
        filters.entry(format!("{ATTRIBUTE}{name}")).or_default().push(value.to_owned());
    }

    let attributes = meter.attributes.iter().map(|name| format!("{ATTRIBUTE}{name}"));
    let known: Vec<String> = DIMENSIONS.into_iter().map(str::to_owned).chain(attributes).collect();
    match group_by.iter().chain(filters.keys()).find(|name| !known.contains(name)) {
        Some(name) => Err(ApiError::invalid(format!(
            "meter {} has no dimension '{name:.128}'; its dimensions are {}",
            meter.id,
            known.join(", ")
        ))),
        None => Ok((group_by, filters)),
    }
}

/// A day means its first instant in the zone.
fn time_in(stated: &str, zone: &TimeZone) -> Result<Zoned, ApiError> {
    let at: Timestamp = stated.parse().map_err(|why| ApiError::invalid(format!("{why}")))?;
    let midnight = stated.parse::<Date>().ok().filter(|_| stated.len() <= "2026-09-01".len());
    let at = midnight.and_then(|day| day.to_zoned(zone.clone()).ok()).unwrap_or_else(|| zoned(at, zone));
    instant(&at).check_range("time").map(|_| at).map_err(|why| ApiError::invalid(why.to_string()))
}

fn zoned(at: Timestamp, zone: &TimeZone) -> Zoned {
    jiff::Timestamp::from_nanosecond(at.0.into()).expect("every i64 of nanoseconds is a time").to_zoned(zone.clone())
}

fn instant(at: &Zoned) -> Timestamp {
    Timestamp(at.timestamp().as_nanosecond().try_into().unwrap_or(i64::MAX))
}

fn text(at: &Zoned) -> String {
    at.timestamp().display_with_offset(at.offset()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_follow_the_calendar_of_their_zone() {
        let check = |from: &str, to: &str, window: &str, hours: &[i64]| {
            let (from, to, window, zone) = (from.into(), to.into(), window.into(), "Europe/Berlin".into());
            let request = QueryUsageRequest { from, to, window, zone, ..QueryUsageRequest::default() };
            let bounds = bounds_of(&request, &Calendar::default(), "2026-02-10".parse().unwrap()).unwrap();
            let lengths = bounds.windows(2).map(|pair| pair[0].duration_until(&pair[1]).as_hours());
            assert_eq!(lengths.collect::<Vec<_>>(), hours, "{request:?}");
        };
        // Clocks go back on 25 October 2026, a Sunday, and forward on 29 March.
        check("2026-10-24", "2026-10-27", "day", &[24, 25, 24]);
        check("2026-10-23", "2026-11-03", "week", &[73, 168, 24]);
        check("2026-02-15", "2026-04-01", "month", &[14 * 24, 31 * 24 - 1]);
        check("2026-10-25T00:00:00Z", "2026-10-25T02:00:00Z", "hour", &[1, 1]);
        check("", "", "", &[28 * 24]);
    }
}
