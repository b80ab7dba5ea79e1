//! Measures what is watched, outside the path of a record and only in slots that were written to. Counters are summed
//! twice a second; what needs a fold is looked at twice a minute. The machine decides what is a signal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_shard::base::id::{AccountId, Slot};
use reckoner_shard::base::money::Money;
use reckoner_shard::base::time::{CycleId, Timestamp};
use reckoner_shard::base::wide::Rounding;
use reckoner_shard::billing::bill::Source;
use reckoner_shard::billing::fold::fold;
use reckoner_shard::books::action::SlotAction;
use reckoner_shard::books::watch::{BURST_SERIES_MAX, MeasuredValue, Measurement, Watch, WatchRule};
use reckoner_shard::machine::books_query::{WatchedCustomer, WatchedSlot};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs;
use tokio::time::{Instant, sleep};

use crate::base::workers;
use crate::replica::billing::{self, FoldScope};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// A slot's customers rest for so many turns of the cycle clock between folds: a budget is told within a minute.
const MONEY_TURNS: u32 = 30;

/// How often slots with limits are looked at, so that one is told within a second.
const LIMIT_INTERVAL: Duration = Duration::from_millis(200);

/// A slot whose usage never pauses rests so long between two sums of its limits: one is still told within a second.
const COUNTERS_REST: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchKind {
    Counters,
    Money,
}

/// What a leader has looked at. A new one looks at everything once.
#[derive(Default)]
pub struct WatchMemory {
    /// How often each slot had been written to at its last look, and when that was.
    slots: BTreeMap<Slot, (u64, Instant)>,
    /// Of each slot, the records that its customers had then.
    records: BTreeMap<Slot, BTreeMap<AccountId, u64>>,
    /// The slots that have limits, as the bookkeeper last found them.
    pub with_limits: Vec<WatchedSlot>,
}

impl WatchMemory {
    /// The slots that are to be looked at now.
    pub fn changed(&self, kind: WatchKind, watched: &[WatchedSlot], turn: Duration) -> Vec<WatchedSlot> {
        let is_due = |own: &&WatchedSlot| {
            let rest = if kind == WatchKind::Counters { COUNTERS_REST } else { turn * MONEY_TURNS };
            let is_rested = |at: &Instant| at.elapsed() >= rest;
            self.slots.get(&own.slot).is_none_or(|(writes, at)| *writes != own.writes && is_rested(at))
        };
        watched.iter().filter(is_due).copied().collect()
    }
}

/// Follows the slots with limits for as long as there are any. It asks about these alone, since it asks so often.
pub async fn follow_limits(
    context: Arc<Context>,
    shard: Shard,
    memory: Arc<Mutex<WatchMemory>>,
) -> Result<bool, String> {
    loop {
        let slots = memory.lock().with_limits.clone();
        if slots.is_empty() || shard.reading().is_none_or(|time| !time.is_trusted) {
            return Ok(false);
        }
        let slots = shard.inspect(move |state| state.watched_again(&slots)).await.map_err(|error| error.to_string())?;
        let changed = memory.lock().changed(WatchKind::Counters, &slots, Duration::ZERO);
        look(context.clone(), shard.clone(), (WatchKind::Counters, memory.clone()), changed).await?;
        sleep(LIMIT_INTERVAL).await;
    }
}

/// Looks at some slots, and proposes the readings that matter.
pub async fn look(
    context: Arc<Context>,
    shard: Shard,
    (kind, memory): (WatchKind, Arc<Mutex<WatchMemory>>),
    slots: Vec<WatchedSlot>,
) -> Result<bool, String> {
    for WatchedSlot { slot, writes, .. } in slots {
        let Some(now) = shard.reading().map(|time| time.now) else { break };
        let view = shard.view(Some(slot)).await.map_err(|error| error.to_string())?.view;
        let blobs = (kind == WatchKind::Money).then_some(context.catalogues.as_ref() as &dyn Blobs);
        let (customers, mut commands, mut records) = (view.watched(slot, blobs, now), Vec::new(), BTreeMap::new());
        for customer in customers {
            let root = customer.root.clone();
            let known = memory.lock().records.get(&slot).and_then(|own| own.get(&root).copied());
            match measure(&context, &view, customer, (kind, known), now).await {
                Ok((count, actions)) => {
                    commands.extend(actions.into_iter().map(|action| books::command(&context, (slot, action))));
                    records.insert(root, count);
                }
                Err(why) => tracing::warn!(%root, why, "a watch cannot be looked at"),
            }
        }
        for entry in commands.chunks(books::ENTRY_COMMANDS) {
            shard.command(entry).await.map_err(|error| error.to_string())?;
        }

        // Webhooks tell of a limit at once.
        if kind == WatchKind::Counters && !commands.is_empty() {
            context.books_wake.notify_one();
        }
        let mut memory = memory.lock();
        memory.slots.insert(slot, (writes, Instant::now()));
        memory.records.insert(slot, records);
    }
    Ok(false)
}

/// The records of a customer's running cycle, and the readings that are signals or that a burst is learned from.
async fn measure(
    context: &Arc<Context>,
    view: &Arc<View>,
    WatchedCustomer { root, watches, may_owe }: WatchedCustomer,
    (kind, known): (WatchKind, Option<u64>),
    now: Timestamp,
) -> Result<(u64, Vec<SlotAction>), String> {
    let cycle = view.hierarchy(&root).map_err(|why| why.detail)?.calendar.cycle_at(now);
    let is_of_kind = |rule: &WatchRule| matches!(rule, WatchRule::Limit { .. }) == (kind == WatchKind::Counters);
    let watches: Vec<_> = watches.into_iter().filter(|own| is_of_kind(&own.rule)).collect();
    if watches.is_empty() || !view.cycles(&root).is_ok_and(|own| own.counting(now).any(|open| open == cycle)) {
        return Ok((0, Vec::new()));
    }
    let (of, name) = (view.clone(), root.clone());
    if kind == WatchKind::Counters {
        let passed = workers::run(context.workers.as_ref(), move || limits_passed(&of, &name, watches, (cycle, now)));
        return Ok((0, passed.await.map_err(|lost| lost.to_string())??));
    }
    let records = workers::run(context.workers.as_ref(), move || of.record_count(&name, cycle)).await;
    let records: u64 = records.map_err(|lost| lost.to_string())?.map_err(|why| why.detail)?;

    // A budget also sees fees, which come without a record.
    let has_budget = watches.iter().any(|own| matches!(own.rule, WatchRule::Budget { .. }));
    let has_news = known != Some(records);
    let needs_fold = has_budget || has_news;
    let money = if needs_fold { Some(money_of(context, view, &root, cycle, may_owe).await?) } else { None };

    let mut actions = Vec::new();
    for mut watch in watches {
        let value = match (&watch.rule, &money) {
            (WatchRule::Burst { .. }, Some([_, values])) if has_news => values.clone(),
            (WatchRule::Budget { .. } | WatchRule::Newcomer, Some([estimate, _])) => estimate.clone(),
            _ => continue,
        };
        let (reading, learns) = (Measurement { cycle, value }, matches!(watch.rule, WatchRule::Burst { .. }));
        if learns || !watch.observe(&root, &reading, now).is_empty() {
            actions.push(SlotAction::Observe { root: root.clone(), name: watch.name, reading });
        }
    }
    Ok((records, actions))
}

/// The readings of those limits that are passed and not told yet.
fn limits_passed(
    view: &View,
    root: &AccountId,
    watches: Vec<Watch>,
    (cycle, now): (CycleId, Timestamp),
) -> Result<Vec<SlotAction>, String> {
    let mut actions = Vec::new();
    for mut watch in watches {
        let WatchRule::Limit { meter, .. } = &watch.rule else { continue };
        let total = view.meter_total(root, cycle, meter).map_err(|why| why.detail)?;
        let reading = Measurement { cycle, value: MeasuredValue::Counter(total) };
        if !watch.observe(root, &reading, now).is_empty() {
            actions.push(SlotAction::Observe { root: root.clone(), name: watch.name, reading });
        }
    }
    Ok(actions)
}

/// What a cycle costs so far, and what each account's services are worth at list prices.
async fn money_of(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
    may_owe: Option<Money>,
) -> Result<[MeasuredValue; 2], String> {
    let source = billing::source(context, view, root, cycle, FoldScope::Now).await.map_err(|why| why.detail)?;
    let measure = move || {
        let bodies = fold(&source.fold.input()).map_err(|error| error.to_string())?;
        let mut values: BTreeMap<(AccountId, Box<str>), Money> = BTreeMap::new();
        for body in &bodies {
            let lines = body.lines.iter().filter(|line| matches!(line.source, Source::Price { .. }));
            for (line, item) in lines.filter_map(|line| Some((line, body.item(line)?))) {
                values.entry((item.series.account.clone(), item.series.service.as_str().into())).or_default().0 +=
                    line.amount.0;
            }
        }
        let values = values.into_iter().take(BURST_SERIES_MAX).map(|((account, service), sum)| (account, service, sum));

        let (currency, total) = (source.fold.catalogue.currency, Money(bodies.iter().map(|own| own.total.0).sum()));
        let amount = total.round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(total);
        Ok([
            MeasuredValue::Estimate { amount, currency, may_owe },
            MeasuredValue::ListValues(currency, values.collect()),
        ])
    };
    workers::run(context.workers.as_ref(), measure).await.map_err(|lost| lost.to_string())?
}
