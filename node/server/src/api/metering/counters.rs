//! The counters of a hierarchy, a page at a time.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::peers::history::CyclesWith;
use reckoner_cluster::peers::{blobs, contents, history};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::print_scaled;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::record::{EachRecord, with_size};
use reckoner_core::pricing::document::{Aggregation, Bucket};
use reckoner_core::usage::counter::SideCell;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::bundle::unhex;
use reckoner_rating::invoicing::cycle::Phase;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{GetUsageReply, GetUsageRequest, UsageCounter};
use reckoner_sdk::wire::usage::attributes;
use reckoner_shard::machine::invoicing::archive::read_archive;
use reckoner_shard::machine::invoicing::fold_source::FoldCounter;
use reckoner_shard::machine::pages::issued_month::IssuedMonth;
use reckoner_shard::machine::query::{Resolution, UsageLine, View};
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::state::{Blobs, MeterRow};

use crate::api::wire;

/// Reads counters of one cycle: on time first, what came late beside it.
pub async fn get(context: &Arc<Context>, request: GetUsageRequest) -> Result<GetUsageReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let (rows, after) = (wire::page_rows(request.page_size), key_in(&request.page_token)?);
    let (shard, read) = wire::read_of(context, &root, request.freshness).await?;
    let cycle = match wire::cycle_in(&request.cycle)? {
        Some(cycle) => cycle,
        None => read.view.cycles(&root)?.default_cycle(),
    };
    let (view, account, hierarchy) = (read.view.clone(), request.account, read.view.hierarchy(&root)?);
    let (counters, next_page_token) =
        with_lines(context, &read.view, root.clone(), (cycle, Resolution::Buckets), move |lines| {
            let is_left = |line: &&UsageLine| {
                after.as_ref().is_none_or(|(series, bucket, _)| (&line.series, line.bucket) >= (series, *bucket))
            };
            let wanted = lines
                .iter()
                .filter(is_left)
                .filter(|line| account.is_empty() || line.series.account.as_str() == account);

            // Only what is on the page is put into words: a customer may have a million counters.
            let all = wanted.flat_map(|line| {
                let meter = view.meter_row(&root, &line.meter);
                counters_out(line, meter, cycle, &hierarchy.calendar).map(move |counter| (line, counter))
            });
            let key = |(line, counter): &(&UsageLine, UsageCounter)| (line.series.clone(), line.bucket, counter.late);
            let mut page: Vec<_> = all.skip_while(|row| Some(key(row)) <= after).take(rows + 1).collect();
            let next = if page.len() > rows { key_out(key(&page[rows - 1])) } else { String::new() };
            page.truncate(rows);
            (page.into_iter().map(|(_, counter)| counter).collect(), next)
        })
        .await?;
    Ok(GetUsageReply {
        counters,
        next_page_token,
        cycle: cycle.to_string(),
        position: Some(wire::position_out(shard, read.position, context.meta.state().epoch())),
    })
}

/// Hands all counters of a cycle to a worker, those of its archives too.
pub(super) async fn with_lines<T: Send + 'static>(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: AccountId,
    (cycle, resolution): (CycleId, Resolution),
    work: impl FnOnce(Vec<UsageLine>) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let (view, archived) = (view.clone(), archive_of(context, view, &root, cycle).await?);
    let done = workers::run(context.workers.as_ref(), move || {
        let mut lines = view.usage_at(&root, cycle, resolution)?;
        if let Some((archives, catalogue)) = archived {
            for (at, bytes) in archives.iter().enumerate() {
                let counters = read_archive(bytes, &catalogue).map_err(ApiError::unavailable)?;
                put_back(&mut lines, counters, (&catalogue, resolution), at > 0);
            }
        }
        Ok(work(lines))
    });
    done.await.map_err(|lost| ApiError::unavailable(lost.to_string()))?
}

/// All counters of a customer in a cycle whose pages are at hand. `None` where they have to be read by [`get`].
pub(in crate::api) fn with_pages(
    (view, blobs): (&View, &dyn Blobs),
    month: &IssuedMonth<'_>,
    root: &Customer,
) -> Option<Vec<UsageCounter>> {
    let (cycle, name) = (month.cycle(), root.name());
    let mut lines = view.usage(name, cycle).ok()?;
    if cycle < root.closing().unwrap_or(root.open()) {
        let (catalogue, [on_time, late]) =
            month.archived_counters(name, blobs).filter(|_| cycle < root.oldest_in_memory())?;
        put_back(&mut lines, on_time, (&catalogue, Resolution::Buckets), false);
        put_back(&mut lines, late, (&catalogue, Resolution::Buckets), true);
    }
    let out = |line| counters_out(line, view.meter_row(name, &line.meter), cycle, root.calendar());
    Some(lines.iter().flat_map(out).collect())
}

/// Where a counter stands among all: series, bucket, and whether it is late. A page token is that of the page's last
/// counter, so that counters which appear meanwhile move no page.
type CounterKey = (SeriesKey, Option<u16>, bool);

fn key_out((series, bucket, late): CounterKey) -> String {
    let names = [&series.service, &series.usage_type, &series.operation, &series.region];
    hex(serde_json::json!([series.account, names, series.attributes, bucket, late]).to_string().as_bytes())
}

fn key_in(token: &str) -> Result<Option<CounterKey>, ApiError> {
    let read = || {
        let (account, [service, usage_type, operation, region], attributes, bucket, late): (_, [String; 4], _, _, _) =
            serde_json::from_slice(&unhex(token)?).ok()?;
        Some((SeriesKey::new(account, service, usage_type, operation, region, attributes), bucket, late))
    };
    if token.is_empty() { Ok(None) } else { read().map(Some).ok_or_else(|| wire::no_token(token)) }
}

/// The archives of a closed cycle, that of its close before those of late usage, and the catalogue to read them.
async fn archive_of(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Option<(Vec<bytes::Bytes>, Arc<Catalogue>)>, ApiError> {
    let CyclesWith { cycles, in_page } = history::cycles_with(context, view, root, cycle).await?;
    let Some(cut) = cycles.find(cycle) else { return Ok(None) };
    let Phase::Issued { archive, .. } = &cut.phase else { return Ok(None) };
    let mut archives = vec![archive_bytes(context, (root, cycle), *archive, &in_page).await?];
    for late in &cut.late_archives {
        archives.push(archive_bytes(context, (root, cycle), *late, &in_page).await?);
    }
    let hash = &cut.inputs.catalogue_hash;
    blobs::catalogue(context, hash).await.map_err(ApiError::unavailable)?;
    let catalogue = context.catalogues.load(hash).map_err(|error| ApiError::unavailable(error.to_string()))?;
    let missing =
        || ApiError::unavailable(format!("the catalogue for {cycle} has not reached this node yet; try again"));
    Ok(Some((archives, catalogue.ok_or_else(missing)?)))
}

/// The counters that the latest bills of a cycle were made of, where they are kept beside them.
pub(in crate::api) async fn billed_counters(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Option<bytes::Bytes>, ApiError> {
    match view.cycles(root)?.archive_of(cycle) {
        Some(hash) => archive_bytes(context, (root, cycle), hash, &view.recalled_contents).await.map(Some),
        None => Ok(None),
    }
}

async fn archive_bytes(
    context: &Arc<Context>,
    (root, cycle): (&AccountId, CycleId),
    hash: Hash,
    in_page: &BTreeMap<Hash, Vec<u8>>,
) -> Result<bytes::Bytes, ApiError> {
    if let Some(bytes) = in_page.get(&hash) {
        return Ok(bytes.clone().into());
    }
    let id = ContentId { cycle, slot: slot_of(root.as_str()), hash };
    contents::read(context, id).await.map_err(ApiError::unavailable)
}

/// Adds the counters of an archive to those that are known; both are sorted as a reader expects them.
fn put_back(
    lines: &mut Vec<UsageLine>,
    counters: Vec<FoldCounter>,
    (catalogue, resolution): (&Catalogue, Resolution),
    is_late: bool,
) {
    for counter in &counters {
        let (meter, mut counter) = (catalogue.meter(counter.meter), counter.borrowed());
        if resolution == Resolution::Buckets {
            counter.days = &[];
        }
        for (bucket, total) in counter.by_day() {
            let [on_time, late] = if is_late { [SideCell::default(), total] } else { [total, SideCell::default()] };
            lines.push(UsageLine {
                series: counter.series.clone(),
                meter: meter.id.clone(),
                scale: meter.scale,
                bucket: resolution.listed((meter.bucket, meter.each_record.as_deref()), bucket),
                value: on_time.value,
                records: on_time.records,
                late_value: late.value,
                late_records: late.records,
            });
        }
    }

    lines.sort_by(|one, other| (&one.series, one.bucket).cmp(&(&other.series, other.bucket)));
    lines.dedup_by(|next, line| {
        if (&next.series, next.bucket) != (&line.series, line.bucket) {
            return false;
        }
        let meter = catalogue.meter_by_id(line.meter.as_str()).map(|index| catalogue.meter(index));
        let is_peak = meter.is_some_and(|meter| meter.aggregation == Aggregation::Maximum);
        let join = |one: i128, other: i128| if is_peak { one.max(other) } else { one.saturating_add(other) };
        (line.value, line.late_value) = (join(line.value, next.value), join(line.late_value, next.late_value));
        (line.records, line.late_records) = (line.records + next.records, line.late_records + next.late_records);
        true
    });
}

fn counters_out(
    line: &UsageLine,
    meter: Option<&MeterRow>,
    cycle: CycleId,
    calendar: &Calendar,
) -> impl Iterator<Item = UsageCounter> + use<> {
    let line = &*with_its_size(line, meter.and_then(|meter| meter.each_record.as_deref()));
    let kind = meter.map_or(Bucket::Month, |meter| meter.bucket_in(cycle.ordinal()));
    let start = bucket_start(calendar, cycle, line.bucket, kind);
    let on_time = (line.records > 0).then(|| counter(line, start, line.value, line.records, false));
    let late = (line.late_records > 0).then(|| counter(line, start, line.late_value, line.late_records, true));
    on_time.into_iter().chain(late)
}

/// A counter of a meter with sizes, with its size as an attribute and its time alone as the bucket.
pub(super) fn with_its_size<'l>(line: &'l UsageLine, rules: Option<&EachRecord>) -> Cow<'l, UsageLine> {
    let Some((size, time)) = rules.and_then(|rules| rules.size_of(line.bucket)) else { return Cow::Borrowed(line) };
    Cow::Owned(UsageLine { series: with_size(&line.series, size), bucket: Some(time), ..line.clone() })
}

fn counter(line: &UsageLine, start: Timestamp, value: i128, records: u64, late: bool) -> UsageCounter {
    let series = &line.series;
    UsageCounter {
        account: series.account.to_string(),
        service: series.service.clone(),
        usage_type: series.usage_type.clone(),
        operation: series.operation.clone(),
        region: series.region.clone(),
        attributes: attributes(series.attributes.iter().map(|(name, value)| (name, value))),
        meter: line.meter.to_string(),
        bucket_start_ns: start.0,
        quantity: print_scaled(value, line.scale),
        records,
        late,
    }
}

/// First instant of a bucket, which counts hours or days from the cycle's start as its meter says.
pub(super) fn bucket_start(calendar: &Calendar, cycle: CycleId, bucket: Option<u16>, kind: Bucket) -> Timestamp {
    calendar.instant(kind.start(&calendar.period(cycle), bucket))
}
