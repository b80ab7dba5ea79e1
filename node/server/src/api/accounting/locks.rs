//! Locks a month of the books. A lock is a time: whatever is recorded from then on is booked after that month.

use std::sync::Arc;

use futures::TryStreamExt as _;
use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::metadata::commerce::CommerceChange;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::{books, shard_client};
use reckoner_core::base::id::Slot;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::SLOTS;
use reckoner_ledger::action::SlotAction;
use reckoner_render::books::reports::Books;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{BooksPartReply, BooksPartRequest, BooksSum, LockMonthRequest, PeriodLock, PeriodLocks};

use crate::api::receivables::books_wire::needed;
use crate::api::reports::slots::SlotScan;

/// The part that reports the time of a shard's latest entry.
pub const SHARD_TIME: &str = "shard_time";

pub async fn list(context: &Arc<Context>) -> Result<PeriodLocks, ApiError> {
    calls::latest_map(context).await?;
    let lock = |(month, at): &(CycleId, Timestamp)| PeriodLock { month: month.to_string(), locked_at_ns: at.0 };
    Ok(PeriodLocks { locks: context.meta.state().commerce().period_locks.iter().map(lock).collect() })
}

pub async fn lock(context: &Arc<Context>, request: LockMonthRequest) -> Result<PeriodLocks, ApiError> {
    let month: CycleId = needed("month", &request.month)?;
    let books = Books::of(&context.client, &request.month).await.map_err(ApiError::of_client)?;
    if books.is_locked() {
        return list(context).await;
    }
    let at = settled_time(context).await?;
    if at < month.end() {
        let detail = format!("{month} has not ended in UTC; lock it from {} on", month.end().date());
        return Err(Refusal::new(Reason::TooEarly, detail).into());
    }
    let tasks = if request.force { Vec::new() } else { books.tasks().await.map_err(ApiError::of_client)? };
    if let Some(task) = tasks.iter().find(|task| task.blocks_lock) {
        let detail = format!(
            "billing cycles up to {month} are not closed (customers: {}, such as {}); close them first, or lock with \
             `force`, which books their revenue in the first open month",
            task.count,
            task.customers.join(", ")
        );
        return Err(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::ForceLock).into());
    }
    change_tables(context, &CommerceChange::LockMonth(month, at)).await?;
    list(context).await
}

/// A time before which no shard can record anything more. A shard's time never goes back, so this is the earliest
/// among fresh entries of all shards.
async fn settled_time(context: &Arc<Context>) -> Result<Timestamp, ApiError> {
    let map = shard_client::map(context)?;
    let slots = map.shards().into_iter().filter_map(|shard| map.slots_of(shard).into_iter().next());
    books::change_all(context, slots.map(|range| (Slot(range.first), SlotAction::Look)).collect()).await?;

    let request = BooksPartRequest { report: SHARD_TIME.to_owned(), ..Default::default() };
    let parts: Vec<BooksPartReply> =
        context.client.books_parts(request, 0..SLOTS).try_collect().await.map_err(ApiError::of_client)?;
    if shard_client::map(context)?.epoch != map.epoch {
        return Err(ApiError::unavailable("slots have moved between shards meanwhile; try again"));
    }
    let times = parts.iter().flat_map(|part| &part.sums).flat_map(|sum| &sum.key).filter_map(|key| key.parse().ok());
    times.min().map(Timestamp).ok_or_else(|| ApiError::unavailable("no shard has reported its time; try again"))
}

pub async fn shard_time(context: &Arc<Context>, request: BooksPartRequest) -> Result<BooksPartReply, ApiError> {
    let scan = SlotScan::begin(context, request.slots, usize::MAX).await?;
    let sums = vec![BooksSum { key: vec![scan.view().stamp.0.to_string()], amounts: Vec::new() }];
    Ok(BooksPartReply { slots: scan.slot_count(), sums, ..BooksPartReply::default() })
}
