//! Rows of usage at the gate: under whose name, how many, and of which customers. gRPC and HTTP both come here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::directory;
use reckoner_cluster::routing::rows::{self, Row};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::moved_totals;
use reckoner_intake::records::Records;
use reckoner_intake::totals::TotalList;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::batch::buffer::RecordBuffer;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::proto::{Position, RestatedSeries, UsageRow};

use super::caller::Caller;
pub use reckoner_cluster::routing::usage::intake::unknown_account;
use reckoner_cluster::routing::usage::intake::{Access, Intake, IntakeResult};

/// Producers of one request. Only CloudEvents can have several.
const SOURCES_MAX: usize = 64;

/// Admits so many rows of one call, which may be of several producers, by their number and the caller's rate.
pub fn admit(caller: &Caller, rows: usize) -> Result<(), ApiError> {
    rows::check_count(rows)?;
    caller.take_records(rows as u32)
}

/// Counts admitted rows of one producer as far as the caller may send them, and answers a verdict for each. `bytes` is
/// their size.
pub async fn push(
    context: &Arc<Context>,
    caller: &Caller,
    (producer, epoch): (&str, Option<u64>),
    mut rows: Vec<Row>,
    bytes: usize,
) -> Result<(Vec<Verdict>, Vec<Position>), ApiError> {
    caller.check_producer(producer)?;
    if epoch.is_none() {
        let (mut rows, buffer) = rows::list_of(&rows).of(rows::producer_in(producer)?);
        return count(context, caller, &mut rows, buffer, bytes).await.map(|own| (own.verdicts, own.positions));
    }
    caller.check_numbering()?;
    let _permit = context.admission_of_rows.admit(rows.len() as u32, bytes, None)?;
    refuse_foreign(context, caller, &mut rows).await?;
    rows::check_texts(context, &mut rows).await?;
    rows::push(context, producer, epoch, &rows).await
}

/// Counts admitted rows as restated totals, as far as the caller may send them. `bytes` is their size.
pub async fn restate(
    context: &Arc<Context>,
    caller: &Caller,
    (producer, as_of, is_partial): (&str, Option<Timestamp>, bool),
    mut rows: Vec<Row>,
    bytes: usize,
) -> Result<(Vec<Verdict>, Vec<Position>), ApiError> {
    caller.check_producer(producer)?;
    caller.check_own_producers()?;
    let _permit = context.admission_of_rows.admit(rows.len() as u32, bytes, None)?;
    // A total without one of its rows would be too low.
    let fault = |row: &Row| row.record.as_ref().err().or(row.unless_unique.as_ref()).cloned();
    if let Some((at, refusal)) = rows.iter().enumerate().find_map(|(at, row)| Some((at, fault(row)?))) {
        return Err(ApiError::invalid(format!("row {at}: {}; no total was restated", refusal.detail)));
    }
    refuse_foreign(context, caller, &mut rows).await?;

    let mut list = TotalList::default();
    let add = |row: Row| row.record.and_then(|record| list.add_with_properties(record, row.properties));
    let places: Vec<_> = rows.into_iter().map(add).collect();
    let as_of = list.as_of(as_of, context.clock.now()).map_err(ApiError::of_client)?;
    let producer = rows::producer_in(producer)?;
    if !is_partial {
        let may_see = |series: &RestatedSeries| {
            let may_send = |row: &UsageRow| caller.check_service(&row.service, &row.usage_type).is_ok();
            caller.may_see(&series.customer) && series.row.as_ref().map_or(!caller.is_sellers(), may_send)
        };
        let checked = moved_totals::check(&context.client, (&producer, as_of), list.totals(), &may_see).await;
        checked.map_err(ApiError::of_client)?;
    }
    let sent = list.send(&context.client, producer, as_of, BatchSettings::default()).await;
    let (verdicts, positions) = sent.map_err(ApiError::of_client)?;
    Ok((places.into_iter().map(|at| at.map_or_else(Verdict::Refused, |at| verdicts[at].clone())).collect(), positions))
}

/// Counts admitted records with ids as far as the caller may send them, and answers a verdict for each. `buffer` holds
/// the texts of those that have been read already, and `bytes` is their size.
pub async fn count(
    context: &Arc<Context>,
    caller: &Caller,
    records: &mut dyn Records,
    buffer: RecordBuffer,
    bytes: usize,
) -> Result<IntakeResult, ApiError> {
    let is_by_service = caller.is_sellers() && caller.grant().producers.is_empty();
    count_in(context, caller, (records, buffer), (bytes, is_by_service)).await
}

/// The same. With `is_by_service` each service has its own ids, so that a seller cannot use up those of another.
pub async fn count_in(
    context: &Arc<Context>,
    caller: &Caller,
    (records, buffer): (&mut dyn Records, RecordBuffer),
    (bytes, is_by_service): (usize, bool),
) -> Result<IntakeResult, ApiError> {
    let _permit = context.admission_of_rows.admit(records.count() as u32, bytes, None)?;
    let may_see = |customer: &str| caller.may_see(customer);
    let check_service = |service: &str, usage_type: &str| caller.check_service(service, usage_type);
    let access = Access {
        customers: caller.is_confined().then_some(&may_see),
        producers: &|producer| caller.check_producer(producer).is_ok(),
        services: (caller.is_confined() || caller.is_sellers()).then_some(&check_service),
    };
    let intake = Intake::prepare(context, records, buffer, access).await?;
    let producers = intake.producers();
    if producers.len() > SOURCES_MAX {
        let detail = format!(
            "the batch of events has {} different `source` values, but the limit is {SOURCES_MAX}; split it into \
             smaller batches",
            producers.len()
        );
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    producers.iter().try_for_each(|producer| caller.check_producer(producer))?;
    context.counts.producers.note(producers.into_iter(), context.clock.now());
    if is_by_service { intake.by_service() } else { intake }.count().await
}

/// Rejects the rows of other services and customers than the caller's.
/// The directory is asked afresh: a cache would let a former owner send usage for an account that has moved.
async fn refuse_foreign(context: &Arc<Context>, caller: &Caller, rows: &mut [Row]) -> Result<(), ApiError> {
    for row in rows.iter_mut() {
        if let Some(Err(refusal)) =
            row.record.as_ref().ok().map(|own| caller.check_service(&own.service, &own.usage_type))
        {
            row.record = Err(refusal);
        }
    }
    if !caller.is_confined() {
        return Ok(());
    }
    let accounts: BTreeSet<&AccountId> =
        rows.iter().flat_map(|row| &row.record).map(|record| &record.account).collect();
    let accounts: Vec<AccountId> = accounts.into_iter().cloned().collect();
    let known = directory::memberships(context, &accounts, true).await?;
    let known: BTreeMap<_, _> = accounts.iter().zip(known).collect();
    for row in rows {
        let Ok(record) = &row.record else { continue };
        let until = record.end.unwrap_or(record.start).max(Timestamp(record.start.0.saturating_add(1)));
        let time = Period { from: record.start, until };
        let mut owners = known[&record.account].iter().filter(|own| own.period.overlaps(&time)).peekable();
        if owners.peek().is_none() || !owners.all(|own| caller.may_see(own.root.as_str())) {
            row.record = Err(unknown_account(record.account.as_str(), record.start));
        }
    }
    Ok(())
}
