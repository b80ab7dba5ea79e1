//! The slots that one part of a report covers, and the rules that all reports share.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_cluster::store::bills::BillStore as _;
use reckoner_core::base::id::Slot;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::SLOTS;
use reckoner_rating::invoicing::cycle::newest_counting;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::client::{Client, ReportParts};
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::proto::SlotInterval;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::state::SlotData;

/// Payers in a list, by default and at most.
const TOP: (u32, u32) = (10, 100);

/// A customer that is not quiet counts as so many others, since it is usually computed by itself.
const ACTIVE_WEIGHT: usize = 20;

/// Customers of one part of a report that reads only ledgers: about a tenth of a second of work.
pub const LEDGER_PART_CUSTOMERS: usize = 200_000;

/// How long one customer may take. The largest hierarchies need a few seconds for each bill.
pub const CUSTOMER_PATIENCE: Duration = Duration::from_secs(60);

/// Customers that are computed by themselves at once.
pub const CUSTOMERS_AT_ONCE: usize = 4;

/// Parts that are computed at once, each in another shard.
const PARTS_AT_ONCE: usize = 8;

/// Consecutive slots of one shard, as of one moment.
#[derive(Clone)]
pub struct SlotScan {
    pub context: Arc<Context>,
    pub read: Arc<Read>,
    pub now: Timestamp,
    slots: Range<u16>,
}

impl SlotScan {
    /// Takes slots from the first on, while its shard owns them and until they have `customers`. So a part ends soon,
    /// and bills that are due wait behind it only briefly.
    pub async fn begin(
        context: &Arc<Context>,
        wanted: Option<SlotInterval>,
        customers: usize,
    ) -> Result<SlotScan, ApiError> {
        let SlotInterval { first, end } = wanted.unwrap_or_default();
        if first >= end || end > u32::from(SLOTS) {
            return Err(ApiError::invalid(format!(
                "the slots from {first} up to {end} are not a valid range; use a range within 0 to {SLOTS}"
            )));
        }
        let (first, shard) = (first as u16, shard_client::shard_of(context, Slot(first as u16))?);
        let mut read = shard_client::read(context, shard, None, Freshness::Linearizable).await?;
        read.view.check_owned(Slot(first))?;

        let (mut slots, mut weight) = (Vec::new(), 0);
        for slot in (first..end as u16).map(Slot).take_while(|slot| read.view.check_owned(*slot).is_ok()) {
            let roots = read.view.slot(slot).map(|data| &data.roots);
            weight += roots.map_or(0, |all| all.len() + (all.len() - all.standings().quiet as usize) * ACTIVE_WEIGHT);
            slots.push(slot);
            if weight >= customers {
                break;
            }
        }
        read.view = Arc::new(read.view.only(&slots));
        let now = read.view.stamp.max(context.clock.now());
        Ok(SlotScan { context: context.clone(), read: Arc::new(read), now, slots: first..first + slots.len() as u16 })
    }

    pub fn view(&self) -> &View {
        &self.read.view
    }

    pub fn slot_count(&self) -> u32 {
        self.slots.len() as u32
    }

    /// Those of its slots that hold anything.
    pub fn slots(&self) -> impl Iterator<Item = &Arc<SlotData>> {
        self.slots.clone().filter_map(|slot| self.view().slot(Slot(slot)))
    }

    /// A page or a body, if it is on this node's disk. Blocks.
    pub fn content(&self, id: &ContentId) -> Option<Vec<u8>> {
        self.context.bills.get(id).ok().flatten().map(Vec::from)
    }

    pub async fn on_worker<T: Send + 'static>(
        &self,
        work: impl FnOnce(&SlotScan) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let scan = self.clone();
        let done = workers::run(self.context.workers.as_ref(), move || work(&scan)).await;
        done.map_err(|lost| ApiError::unavailable(lost.to_string()))
    }

    /// Where a customer's cycle stands, as lists of customers report it.
    pub fn state(&self, root: &Customer, cycle: CycleId) -> CycleState {
        let (open, first) = (root.open(), root.first());
        if cycle < first
            || root.is_after_end(cycle)
            || cycle.ordinal() > newest_counting(open, self.now.cycle().ordinal())
        {
            return CycleState::Absent;
        }
        if cycle < open {
            return if root.closing() == Some(cycle) { CycleState::Closing } else { CycleState::Issued };
        }
        match root.calendar().instants(cycle) {
            period if period.until <= self.now => CycleState::Grace,
            period if cycle == open || period.from <= self.now => CycleState::Open,
            _ => CycleState::Absent,
        }
    }
}

/// The parts of a report for all slots, as they arrive. Each shard computes one at a time.
pub fn scan_shards<T: Send + 'static>(
    context: &Context,
    shards_at_once: usize,
    parts: impl Fn(Range<u16>) -> ReportParts<T>,
) -> Result<ReportParts<T>, ApiError> {
    let map = shard_client::map(context)?;
    let ranges = map.shards().into_iter().flat_map(|shard| map.slots_of(shard));
    let of_shards = Vec::from_iter(ranges.map(|range| parts(range.first..range.last + 1)));
    Ok(stream::iter(of_shards).flatten_unordered(shards_at_once).boxed())
}

pub async fn all_parts<T: Send + 'static>(
    context: &Context,
    parts: impl Fn(&Client, Range<u16>) -> ReportParts<T>,
) -> Result<Vec<T>, ApiError> {
    let parts = scan_shards(context, PARTS_AT_ONCE, |slots| parts(&context.client, slots))?;
    parts.try_collect().await.map_err(ApiError::of_client)
}

/// How many payers a list has.
pub fn top_in(top: u32) -> usize {
    (if top == 0 { TOP.0 } else { top.min(TOP.1) }) as usize
}

/// An amount that a node has written into a part. An empty one is zero.
pub fn amount(text: &str) -> Money {
    text.parse().unwrap_or_default()
}

/// Joins two lists, and keeps the `top` rows with the lowest keys.
pub fn keep_first<T, K: Ord>(rows: &mut Vec<T>, more: Vec<T>, top: usize, key: impl Fn(&T) -> K) {
    if !more.is_empty() {
        rows.extend(more);
        rows.sort_by_cached_key(key);
        rows.truncate(top);
    }
}

/// The entry with a name in a list that is sorted by name. It is added if it is missing.
pub fn entry_of<'l, T: Default>(list: &'l mut Vec<T>, wanted: &str, name: fn(&mut T) -> &mut String) -> &'l mut T {
    let at = list.iter_mut().map(name).take_while(|own| own.as_str() < wanted).count();
    if list.get_mut(at).is_none_or(|own| name(own) != wanted) {
        wanted.clone_into(name(list.insert_mut(at, T::default())));
    }
    &mut list[at]
}
