//! Measures what is watched, outside the path of a record and only in slots that were written to. Counters are summed
//! twice a second; what needs a fold is looked at twice a minute. The machine decides what is a signal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_core::base::wide::Rounding;
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::notify::watch::{BURST_SERIES_MAX, MeasuredValue, Measurement, Watch, WatchRule};
use reckoner_rating::body::bill::Source;
use reckoner_rating::fold::fold;
use reckoner_runtime::workers;
use reckoner_shard::machine::authorization::rater::Rater;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::{WatchedCustomer, WatchedSlot};
use reckoner_shard::machine::state::Blobs;
use tokio::time::{Instant, sleep};

use crate::replica::authorization::sources;
use crate::replica::billing::{self, FoldScope};
use crate::replica::commitments;
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// A slot's customers rest for so many turns of the cycle clock between folds: a budget is told within a minute.
const MONEY_TURNS: u32 = 30;

/// How often slots with limits are looked at, so that one is told within a second.
const LIMIT_INTERVAL: Duration = Duration::from_millis(200);

/// A slot whose usage never pauses rests so long between two sums of its limits: one is still told within a second.
const COUNTERS_REST: Duration = Duration::from_millis(400);

/// How often each slot had been written to at its last look, and when that was. A new leader looks at all of them once.
#[derive(Default)]
struct LastLooks(BTreeMap<Slot, (u64, Instant)>);

/// What a leader knows of the slots with limits.
#[derive(Default)]
pub struct LimitWatch {
    /// As the bookkeeper last found them.
    pub slots: Vec<WatchedSlot>,
    looks: LastLooks,
}

/// What a leader has seen of the customers whose watches need a fold.
#[derive(Default)]
pub struct MoneyWatch {
    looks: LastLooks,
    /// Of each slot, the records that its customers had at its last look.
    records: BTreeMap<Slot, BTreeMap<AccountId, u64>>,
    /// The slots with shortfall rules, and the hour of their last look. A forecast also changes while no usage arrives.
    forecasts: BTreeMap<Slot, i64>,
}

impl LastLooks {
    /// The slots that were written to since their last look, and have rested.
    fn due(&self, watched: &[WatchedSlot], rest: Duration) -> Vec<WatchedSlot> {
        let is_due = |own: &&WatchedSlot| {
            self.0.get(&own.slot).is_none_or(|(writes, at)| *writes != own.writes && at.elapsed() >= rest)
        };
        watched.iter().filter(is_due).copied().collect()
    }

    fn note(&mut self, WatchedSlot { slot, writes, .. }: WatchedSlot) {
        self.0.insert(slot, (writes, Instant::now()));
    }
}

impl LimitWatch {
    /// Whether a slot has been written to since its limits were last summed.
    pub fn is_behind(&self) -> bool {
        !self.looks.due(&self.slots, Duration::ZERO).is_empty()
    }
}

impl MoneyWatch {
    /// The slots that are to be folded now, where the cycle clock takes `turn` for a turn.
    pub fn due(&mut self, watched: &[WatchedSlot], turn: Duration, now: Timestamp) -> Vec<WatchedSlot> {
        for (slot, _) in self.forecasts.extract_if(.., |_, hour| *hour < now.0.div_euclid(HOUR)) {
            self.looks.0.remove(&slot);
        }
        self.looks.due(watched, turn * MONEY_TURNS)
    }
}

/// Follows the slots with limits for as long as there are any. It asks about these alone, since it asks so often.
pub async fn follow_limits(context: Arc<Context>, shard: Shard, watch: Arc<Mutex<LimitWatch>>) -> Result<bool, String> {
    loop {
        let slots = watch.lock().slots.clone();
        let Some(time) = shard.reading().filter(|time| time.is_trusted && !slots.is_empty()) else { return Ok(false) };
        let slots = shard.inspect(move |state| state.watched_again(&slots)).await.map_err(|error| error.to_string())?;
        let due = watch.lock().looks.due(&slots, COUNTERS_REST);
        for own in due {
            let view = shard.view(Some(own.slot)).await.map_err(|error| error.to_string())?.view;
            let now = shard.reading().map_or(time.now, |time| time.now);
            let passed = workers::run(context.workers.as_ref(), move || limits_crossed(&view, own.slot, now));
            let actions = passed.await.map_err(|lost| lost.to_string())?;

            // Webhooks tell of a limit at once.
            if !actions.is_empty() {
                propose(&context, &shard, own.slot, actions).await?;
                context.books_wake.notify_one();
            }
            watch.lock().looks.note(own);
        }
        sleep(LIMIT_INTERVAL).await;
    }
}

/// Folds the watched customers of some slots, and proposes the readings that matter.
pub async fn look_at_money(
    context: Arc<Context>,
    shard: Shard,
    watch: Arc<Mutex<MoneyWatch>>,
    slots: Vec<WatchedSlot>,
) -> Result<bool, String> {
    for own in slots {
        let Some(now) = shard.reading().map(|time| time.now) else { break };
        let view = shard.view(Some(own.slot)).await.map_err(|error| error.to_string())?.view;
        let (mut actions, mut records) = (Vec::new(), BTreeMap::new());
        for customer in view.watched(own.slot, Some(context.catalogues.as_ref() as &dyn Blobs), now) {
            let root = customer.root.clone();
            if customer.watches.iter().any(|watch| matches!(watch.rule, WatchRule::Shortfall { .. })) {
                watch.lock().forecasts.insert(own.slot, now.0.div_euclid(HOUR));
            }
            let known = watch.lock().records.get(&own.slot).and_then(|counts| counts.get(&root).copied());
            match measure(&context, &view, customer, known, now).await {
                Ok((count, readings)) => {
                    actions.extend(readings);
                    records.insert(root, count);
                }
                Err(why) => tracing::warn!(%root, why, "could not evaluate an alert rule"),
            }
        }
        propose(&context, &shard, own.slot, actions).await?;

        let mut watch = watch.lock();
        watch.looks.note(own);
        watch.records.insert(own.slot, records);
    }
    Ok(false)
}

async fn propose(context: &Context, shard: &Shard, slot: Slot, actions: Vec<SlotAction>) -> Result<(), String> {
    let commands: Vec<_> = actions.into_iter().map(|action| books::command(context, (slot, action))).collect();
    for entry in commands.chunks(books::ENTRY_COMMANDS) {
        shard.command(entry).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// A customer's cycle of this moment, if that counts usage.
fn running_cycle(view: &View, root: &AccountId, now: Timestamp) -> Result<Option<CycleId>, String> {
    let cycle = view.hierarchy(root).map_err(|why| why.detail)?.calendar.cycle_at(now);
    Ok(view.cycles(root).is_ok_and(|own| own.counting(now).any(|open| open == cycle)).then_some(cycle))
}

/// The records of a customer's running cycle, and the readings that are signals or that a burst is learned from.
async fn measure(
    context: &Arc<Context>,
    view: &Arc<View>,
    WatchedCustomer { root, mut watches, may_owe }: WatchedCustomer,
    known: Option<u64>,
    now: Timestamp,
) -> Result<(u64, Vec<SlotAction>), String> {
    watches.retain(|own| !matches!(own.rule, WatchRule::Limit { .. }));
    let Some(cycle) = running_cycle(view, &root, now)?.filter(|_| !watches.is_empty()) else {
        return Ok((0, Vec::new()));
    };
    let (of, name) = (view.clone(), root.clone());
    let records = workers::run(context.workers.as_ref(), move || of.record_count(&name, cycle)).await;
    let records: u64 = records.map_err(|lost| lost.to_string())?.map_err(|why| why.detail)?;

    // A budget also sees fees, which come without a record.
    let has_budget = watches.iter().any(|own| matches!(own.rule, WatchRule::Budget { .. }));
    let has_news = known != Some(records);
    let has_others =
        watches.iter().any(|watch| !matches!(watch.rule, WatchRule::LowBalance { .. } | WatchRule::Shortfall { .. }));
    let needs_fold = has_budget || has_news && has_others;
    let money = if needs_fold { Some(money_of(context, view, &root, cycle, may_owe).await?) } else { None };

    let mut actions = Vec::new();
    for mut watch in watches {
        let value = match (&watch.rule, &money) {
            (WatchRule::Burst { .. }, Some([_, values])) if has_news => values.clone(),
            (WatchRule::Budget { .. } | WatchRule::Newcomer, Some([estimate, _])) => estimate.clone(),
            (WatchRule::LowBalance { .. }, _) => balance_of(context, view, &root, cycle, now).await?,
            (WatchRule::Shortfall { .. }, _) if watch.told.iter().all(|(told, _)| *told != cycle) => {
                let Some(shortfall) = shortfall_of(context, view, &root, now).await? else { continue };
                shortfall
            }
            _ => continue,
        };
        let (reading, learns) = (Measurement { cycle, value }, matches!(watch.rule, WatchRule::Burst { .. }));
        let told = watch.told.clone();
        if learns || !watch.observe(&root, &reading, now, view.machine).is_empty() || watch.told != told {
            actions.push(SlotAction::Observe { root: root.clone(), name: watch.name, reading });
        }
    }
    Ok((records, actions))
}

/// The readings of a slot's limits that were crossed in either direction.
fn limits_crossed(view: &View, slot: Slot, now: Timestamp) -> Vec<SlotAction> {
    let passed = |root: &AccountId, mut watch: Watch| {
        let WatchRule::Limit { meter, .. } = &watch.rule else { return Ok(None) };
        let Some(cycle) = running_cycle(view, root, now)? else { return Ok(None) };
        let total = view.meter_total(root, cycle, meter).map_err(|why| why.detail)?;
        let reading = Measurement { cycle, value: MeasuredValue::Counter(total) };
        let told = watch.told.clone();
        watch.observe(root, &reading, now, view.machine);
        Ok::<_, String>((watch.told != told).then(|| SlotAction::Observe {
            root: root.clone(),
            name: watch.name,
            reading,
        }))
    };

    let mut actions = Vec::new();
    for WatchedCustomer { root, watches, .. } in view.watched(slot, None, now) {
        for watch in watches {
            match passed(&root, watch) {
                Ok(action) => actions.extend(action),
                Err(why) => tracing::warn!(%root, why, "could not evaluate an alert rule"),
            }
        }
    }
    actions
}

/// The sum of the credits and prepayments that can still be used.
async fn balance_of(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
    now: Timestamp,
) -> Result<MeasuredValue, String> {
    let source = sources::without_holds(context, (view, root), cycle, now).await.map_err(|why| why.detail)?;
    let measure = move || {
        let rater = Rater::of(&source.fold, &source.earlier, now);
        let watched = rater.watched_wallets().map_err(|error| error.to_string())?;
        let left = rater.wallets_of([&watched; 2]).iter().map(|wallet| wallet.sum(|lot| lot.left).0).sum();
        Ok(MeasuredValue::Balance(source.fold.catalogue.currency, Money(left)))
    };
    workers::run(context.workers.as_ref(), measure).await.map_err(|lost| lost.to_string())?
}

/// The largest forecast shortfall of a customer's commitments, if any has a forecast.
async fn shortfall_of(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: &AccountId,
    now: Timestamp,
) -> Result<Option<MeasuredValue>, String> {
    let burn_downs = commitments::burn_down(context, (view, root), now).await.map_err(|why| why.detail)?;
    Ok(burn_downs.and_then(|(currency, all)| {
        let (amount, clause) = all.into_iter().filter_map(|year| Some((year.shortfall()?, year.clause))).max()?;
        Some(MeasuredValue::Shortfall(clause, currency, amount.round(currency.minor_unit() as i32, Rounding::HalfUp)?))
    }))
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
