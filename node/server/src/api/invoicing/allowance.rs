//! Reports a customer's plans, features, balances and totals. All amounts are read off the bills that the open cycle
//! would have.

use std::sync::Arc;

use reckoner_cluster::replica::authorization::replies::{allowance_row, cap_rows, wallet_row};
use reckoner_cluster::replica::authorization::sources;
use reckoner_cluster::replica::billing::{self, FoldScope};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::money::{Quantity, print_scaled};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_ledger::day::Day;
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_rating::input::FoldError;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    AllowanceReply, AllowanceRequest, AllowanceRow, CurrentPlan, CycleTotalsReply, CycleTotalsRequest, Freshness,
    PayerCycleTotal, Position, UsageHold,
};
use reckoner_shard::machine::authorization::rater::{MERGED_COUNTERS_MIN, Rater};
use reckoner_shard::machine::invoicing::fold_source::FoldSource;
use reckoner_shard::machine::query::View;
use reckoner_terms::subscriptions::history::SubscriptionHistory;

use crate::api::wire;

const HOLDS_LISTED: usize = 100;

/// A read of one customer's open cycle.
struct CycleRead {
    root: AccountId,
    view: Arc<View>,
    cycle: CycleId,
    now: Timestamp,
    position: Position,
}

/// Returns everything that a customer has left, with its holds counted as usage.
pub async fn allowance(context: &Arc<Context>, request: AllowanceRequest) -> Result<AllowanceReply, ApiError> {
    let CycleRead { root, view, cycle, now, position } =
        read(context, (&request.customer, &request.cycle), request.freshness).await?;
    let source = sources::with_holds(context, (&view, &root), &[cycle], now).await?.remove(0);
    let (holds, hold_count) =
        (holds(&view, &source.fold, &request.account, now)?, view.held_usage(&root, now)?.records() as u32);
    drop(view);
    let reply = rate(context, source, move |source| remainders(source, &request, now)).await?;
    Ok(AllowanceReply { cycle: cycle.to_string(), position: Some(position), holds, hold_count, ..reply })
}

pub(crate) async fn totals(context: &Arc<Context>, request: CycleTotalsRequest) -> Result<CycleTotalsReply, ApiError> {
    let CycleRead { root, view, cycle, now, position } =
        read(context, (&request.customer, &request.cycle), request.freshness).await?;
    let source = billing::source(context, &view, &root, cycle, FoldScope::Balances).await?;
    drop(view);
    let summarize = move |source: &billing::Source| {
        let rater = Rater::of(&source.fold, &source.earlier, now).merging(MERGED_COUNTERS_MIN);
        let (totals, mut reply) = (rater.totals().map_err(broken)?, CycleTotalsReply::default());
        (reply.cycle, reply.position) = (cycle.to_string(), Some(position));
        reply.balances.extend(rater.wallets(totals.balances).iter().map(|wallet| wallet_row(&rater, wallet)));
        for (payer, currency, amount) in totals.payables {
            let mut row = PayerCycleTotal::default();
            (row.payer, row.currency, row.total) = (payer.to_string(), currency.to_string(), amount.digits(currency));
            reply.totals.push(row);
        }
        Ok(reply)
    };
    rate(context, source, summarize).await
}

/// This node's own clock is no substitute: if it is ahead, holds seem to have expired.
async fn cluster_time(context: &Context, shard: ShardId) -> Result<Timestamp, ApiError> {
    let replica = shard_client::replica(context, shard)?;
    let reading = match replica.reading() {
        None => replica.reading_closely().await,
        known => known,
    };
    Ok(reading.ok_or_else(|| ApiError::unavailable("the cluster's time is not known yet; try again"))?.now)
}

async fn read(
    context: &Arc<Context>,
    (customer, cycle): (&str, &str),
    freshness: Option<Freshness>,
) -> Result<CycleRead, ApiError> {
    let root = wire::account_in(customer)?;
    let (shard, mut read) = wire::read_of(context, &root, freshness).await?;
    Arc::make_mut(&mut read.view).expand(&root)?;
    let (cycles, now) = (read.view.cycles(&root)?, cluster_time(context, shard).await?);
    let (named, current) = (wire::cycle_in(cycle)?, cycles.calendar.cycle_at(now).max(cycles.open));
    if let Some(last) = cycles.last().filter(|last| named.is_none() && *last < current) {
        let detail = format!("customer '{root}' has ended; read the bills or the estimate of its last cycle, {last}");
        return Err(Refusal::new(Reason::CycleNotOpen, detail).into());
    }
    let cycle = named.unwrap_or(current);
    if cycle < cycles.open {
        let detail = format!("cycle {cycle} is no longer open; request {} or a later cycle", cycles.open);
        return Err(Refusal::new(Reason::CycleClosed, detail).into());
    }
    let position = wire::position_out(shard, read.position, context.meta.state().epoch());
    Ok(CycleRead { root, view: read.view, cycle, now, position })
}

async fn rate<T: Send + 'static>(
    context: &Context,
    source: billing::Source,
    job: impl FnOnce(&billing::Source) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let workers = workers::for_size(context.workers.as_ref(), source.size());
    workers::run(workers, move || job(&source)).await.map_err(|lost| ApiError::unavailable(lost.to_string()))?
}

fn broken(error: FoldError) -> ApiError {
    ApiError::Broken { message: error.to_string() }
}

fn remainders(
    source: &billing::Source,
    request: &AllowanceRequest,
    now: Timestamp,
) -> Result<AllowanceReply, ApiError> {
    let rater = &Rater::of(&source.fold, &source.earlier, now);
    let user = AccountId::new(&request.account).ok().and_then(|account| rater.user(&account));
    if user.is_none() && !request.account.is_empty() {
        let detail = format!("this customer has no account '{:.128}'", request.account);
        return Err(Refusal::new(Reason::NotFound, detail).into());
    }

    let (standing, sku) = (rater.standing(&[]).map_err(broken)?, source.fold.catalogue.sku_by_id(&request.sku));
    let mut allowances =
        Vec::from_iter(rater.allowances(&standing, user, sku).map(|units| allowance_row(rater, units)));
    if !request.sku.is_empty() {
        allowances.extend(free_units(&source.fold, &standing.bills, request)?);
    }
    if rater.funds().next().is_some() {
        let wallets = rater.wallets_of([&rater.current_wallets().map_err(broken)?, &standing.wallets]);
        allowances.extend(wallets.iter().map(|wallet| wallet_row(rater, wallet)));
    }

    let plans = rater.entitlements.plans.iter();
    let plans = plans.filter(|(subscription, _)| user.is_none_or(|user| user.is_covered_by(&subscription.who)));
    let FoldSource { hierarchy, catalogue, .. } = &source.fold;
    let today = Day::of(hierarchy.calendar.local(now)).start();
    let plans = plans.map(|(subscription, phase)| {
        let history = SubscriptionHistory::new(subscription, None, hierarchy, catalogue);
        let (renews_on, ends_on) =
            history.map_or((None, None), |history| (history.next_renewal(today).map(|(day, _)| day), history.end()));
        let [renews_on, ends_on] =
            [renews_on, ends_on].map(|day| day.map(|day| day.date().to_string()).unwrap_or_default());
        CurrentPlan {
            subscription: subscription.name().into(),
            plan: phase.plan.name.to_string(),
            status: phase.status.name().into(),
            seats: phase.seats.to_string(),
            account: subscription.who.account().to_string(),
            renews_on,
            ends_on,
        }
    });
    Ok(AllowanceReply {
        allowances,
        plans: plans.collect(),
        features: serde_json::to_string(&rater.entitlements.features(user)).expect("they are plain values"),
        caps: cap_rows(rater, &standing, user),
        ..AllowanceReply::default()
    })
}

fn holds(view: &View, source: &FoldSource, account: &str, now: Timestamp) -> Result<Vec<UsageHold>, Refusal> {
    let (catalogue, all) = (&source.catalogue, view.usage_holds(&source.hierarchy.root, now)?);
    let listed = all.filter(|hold| account.is_empty() || hold.counter.account.as_str() == account).take(HOLDS_LISTED);
    let mut holds = Vec::from_iter(listed.filter_map(|hold| {
        let meter = catalogue.meter(catalogue.meter_by_id(hold.counter.meter.as_str())?);
        Some(UsageHold {
            account: hold.counter.account.to_string(),
            source: hold.producer.to_string(),
            id: hold.id.to_string(),
            meter: meter.id.to_string(),
            quantity: print_scaled(hold.value, meter.scale),
            expires_ns: hold.expires.0,
        })
    }));
    holds.sort_by_key(|hold| hold.expires_ns);
    Ok(holds)
}

/// The free pools of a SKU, then the free units of its price: the order in which they are used.
fn free_units(
    source: &FoldSource,
    bodies: &[BillBody],
    request: &AllowanceRequest,
) -> Result<Vec<AllowanceRow>, Refusal> {
    let (catalogue, hierarchy) = (&source.catalogue, &source.hierarchy);
    let unknown =
        |what: &str, name: &str| Refusal::new(Reason::NotFound, format!("this customer has no {what} '{name:.128}'"));
    let sku = catalogue.sku(catalogue.sku_by_id(&request.sku).ok_or_else(|| unknown("SKU", &request.sku))?);
    let payer: Option<&AccountId> = match request.payer.as_str() {
        "" => hierarchy.payer_of(&hierarchy.root, source.cycle),
        named => {
            Some(hierarchy.payers().iter().find(|own| own.as_str() == named).ok_or_else(|| unknown("payer", named))?)
        }
    };

    let price = catalogue.price(sku.price);
    let pools = sku.pools.iter().map(|index| catalogue.pool(*index));
    let pools =
        pools.map(|pool| (&pool.id, Source::FreePool { pool: pool.id.clone() }, pool.units, &pool.split_by.0, true));
    let own = Source::FreeUnits { price: price.id.clone() };
    let own = (&price.id, own, price.free_units, &price.split_by.0, price.period == PoolPeriod::Cycle);
    let rows = pools.chain([own]).filter(|(_, _, units, ..)| !units.is_zero()).map(
        |(id, made_by, units, keys, is_monthly)| {
            let own = bodies.iter().filter(|body| !keys.contains(&SplitKey::Payer) || Some(&body.payer) == payer);
            let lines = own
                .flat_map(|body| body.lines.iter().filter_map(|line| Some((&body.items[line.item? as usize], line))));
            let lines = lines.filter(|(item, line)| {
                line.source == made_by && (item.sku == sku.id || !keys.contains(&SplitKey::Sku))
            });
            let used: i128 = lines.filter_map(|(_, line)| line.quantity).map(|quantity| quantity.0).sum();
            let is_one_pool =
                keys.iter().all(|key| matches!(key, SplitKey::Customer | SplitKey::Payer | SplitKey::Sku));
            let left = (is_one_pool && is_monthly).then(|| Quantity((units.0 - used).max(0)).to_string());
            AllowanceRow {
                kind: "free_units".into(),
                id: id.to_string(),
                unit: sku.unit.to_string(),
                granted: units.to_string(),
                left,
                ..AllowanceRow::default()
            }
        },
    );
    Ok(rows.collect())
}
