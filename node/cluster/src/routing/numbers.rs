//! Asks all shards which invoice numbers their bills have. Each slot's register leads from a number to a cycle, so a
//! search reads only that cycle of that slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::try_join_all;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::parties::numbering::NumberPattern;
use reckoner_core::placement::SLOTS;
use reckoner_rating::body::bill::bill_number;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{CounterRange, NumberedBill, NumbersReply, NumbersRequest, SeriesUse};
use reckoner_runtime::workers;
use reckoner_shard::machine::pages::issued_month::MonthPages;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;

use super::context::Context;
use super::shard_client::{self, Freshness};
use crate::peers::history;
use crate::store::bills::BillStore as _;

/// The bills with these invoice numbers. A number whose bill cannot be read has an entry without a customer.
pub async fn find(context: &Arc<Context>, numbers: Vec<String>) -> Result<Vec<NumberedBill>, ApiError> {
    if numbers.is_empty() {
        return Ok(Vec::new());
    }
    Ok(ask_all(context, numbers).await?.into_iter().flat_map(|own| own.bills).collect())
}

/// The counters that bills have. A pattern has one entry for each shard that uses it.
pub async fn used(context: &Arc<Context>) -> Result<Vec<SeriesUse>, ApiError> {
    Ok(ask_all(context, Vec::new()).await?.into_iter().flat_map(|own| own.used).collect())
}

async fn ask_all(context: &Arc<Context>, numbers: Vec<String>) -> Result<Vec<NumbersReply>, ApiError> {
    let ask = |shard: ShardId| {
        let request = NumbersRequest { shard: shard.0, numbers: numbers.clone() };
        async move {
            match context.shards.get(shard) {
                Some(_) => here(context, request).await,
                None => shard_client::ask_holder(context, shard, internal::NUMBERS, request).await,
            }
        }
    };
    let replies = try_join_all(shard_client::map(context)?.shards().into_iter().map(ask)).await?;
    let mut slots: Vec<u32> = replies.iter().flat_map(|own| own.slots.iter().copied()).collect();
    slots.sort_unstable();
    if !slots.into_iter().eq(0..u32::from(SLOTS)) {
        return Err(ApiError::unavailable("invoice numbers cannot be read while slots are moving; try again"));
    }
    Ok(replies)
}

/// Answers for a shard that has a replica on this node.
pub async fn here(context: &Arc<Context>, request: NumbersRequest) -> Result<NumbersReply, ApiError> {
    let view = shard_client::read(context, ShardId(request.shard), None, Freshness::Linearizable).await?.view;
    let owned: Vec<Slot> = (0..SLOTS).map(Slot).filter(|slot| view.check_owned(*slot).is_ok()).collect();
    let mut reply = NumbersReply { slots: owned.iter().map(|slot| slot.0.into()).collect(), ..Default::default() };
    let view = view.only(&owned);
    if request.numbers.is_empty() {
        reply.used = on_worker(context, move || used_in(&view)).await?;
        return Ok(reply);
    }

    for (data, cycle, numbers) in on_worker(context, move || locate(&view, &request.numbers)).await? {
        let pages = history::pages(context, &data, cycle, None).await.map_err(ApiError::unavailable)?;
        let node = context.clone();
        let read = move || {
            let content =
                |id: &ContentId| pages.get(&id.hash).cloned().or_else(|| node.bills.get(id).ok()?).map(Vec::from);
            bills_in(&data, &MonthPages::read(&data, cycle, &content), numbers)
        };
        reply.bills.extend(on_worker(context, read).await?);
    }
    Ok(reply)
}

async fn on_worker<T: Send + 'static>(
    context: &Context,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    workers::run(context.workers.as_ref(), work).await.map_err(|lost| ApiError::unavailable(lost.to_string()))
}

fn used_in(view: &View) -> Vec<SeriesUse> {
    let mut by_pattern: BTreeMap<&str, Vec<CounterRange>> = BTreeMap::new();
    for used in view.slots.values().flat_map(|data| &data.numbers.used) {
        let ranges = used.ranges.iter().map(|own| CounterRange { first: own.first, end: own.end() });
        by_pattern.entry(&used.pattern).or_default().extend(ranges);
    }
    let joined = |(pattern, mut ranges): (&str, Vec<CounterRange>)| {
        ranges.sort_unstable_by_key(|own| own.first);
        let runs = ranges.chunk_by(|one, next| one.end == next.first);
        let ranges = runs.map(|run| CounterRange { first: run[0].first, end: run[run.len() - 1].end }).collect();
        SeriesUse { pattern: pattern.to_owned(), ranges }
    };
    by_pattern.into_iter().map(joined).collect()
}

/// The slots and cycles that have some of the numbers.
fn locate(view: &View, numbers: &[String]) -> Vec<(Arc<SlotData>, CycleId, BTreeSet<String>)> {
    let (mut places, mut counters) = (Vec::new(), BTreeMap::<&str, BTreeMap<u64, &String>>::new());
    for data in view.slots.values() {
        let mut by_cycle: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
        for used in &data.numbers.used {
            let wanted = counters.entry(&used.pattern).or_insert_with(|| {
                let pattern = NumberPattern::of(&used.pattern);
                let read = numbers.iter().filter_map(|number| Some((pattern.counter(number)?, number)));
                read.filter(|(counter, number)| pattern.number(*counter) == **number).collect()
            });
            for range in &used.ranges {
                for (_, &number) in wanted.range(range.first..range.end()) {
                    by_cycle.entry(range.cycle).or_default().insert(number.clone());
                }
            }
        }
        let place = |(cycle, numbers)| Some((data.clone(), CycleId::from_ordinal(cycle)?, numbers));
        places.extend(by_cycle.into_iter().filter_map(place));
    }
    places
}

fn bills_in(data: &SlotData, pages: &MonthPages<'_>, mut numbers: BTreeSet<String>) -> Vec<NumberedBill> {
    let (month, mut found) = (pages.by_customer(), Vec::new());
    for root in data.roots.iter() {
        for bill in month.bills(root).unwrap_or_default() {
            let Some(invoice_number) = bill.invoice_number.as_deref().and_then(|own| numbers.take(own)) else {
                continue;
            };
            found.push(NumberedBill {
                invoice_number,
                customer: root.name().to_string(),
                payer: bill.payer.to_string(),
                id: bill_number(&bill.payer, bill.number),
                currency: bill.currency.to_string(),
                payable: month.payable(&bill).map(|own| own.to_string()).unwrap_or_default(),
                cycle: month.cycle().to_string(),
            });
        }
    }
    found.extend(numbers.into_iter().map(|invoice_number| NumberedBill { invoice_number, ..Default::default() }));
    found
}
