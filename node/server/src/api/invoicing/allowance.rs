//! May this customer still? What is left of allowances, free units, credits and prepayments is read off folds of the
//! cycle, so it is what the bill will say.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_sdk::proto::{AllowanceReply, AllowanceRequest, AllowanceRow};
use reckoner_shard::base::id::{AccountId, ClauseId, PriceId};
use reckoner_shard::base::money::Quantity;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::Timestamp;
use reckoner_shard::billing::bill::{BillBody, Source};
use reckoner_shard::billing::difference::after;
use reckoner_shard::billing::fold::{GrantsLeft, fold_with_grants};
use reckoner_shard::billing::input::FoldError;
use reckoner_shard::contract::subscription::Subscription;
use reckoner_shard::contract::terms::{Clause, Mechanism};
use reckoner_shard::machine::fold_source::FoldSource;
use reckoner_shard::machine::wallets::Wallets;
use reckoner_shard::pricing::catalogue::SkuIndex;
use reckoner_shard::pricing::document_pool::PoolPeriod;
use reckoner_shard::pricing::pool::SplitKey;

use crate::api::wire;
use crate::base::error::ApiError;
use crate::base::workers;
use crate::gate::caller;
use crate::replica::billing::{self, FoldScope};
use crate::routing::context::Context;

/// Answers the question.
pub async fn allowance(context: &Arc<Context>, request: AllowanceRequest) -> Result<AllowanceReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let (shard, mut read) = wire::read_of(context, &root, request.freshness).await?;
    Arc::make_mut(&mut read.view).expand(&root)?;
    let (cycles, instant) = (read.view.cycles(&root)?, caller::now(context));
    let (open, now) = (cycles.open, cycles.calendar.local(instant));
    let cycle = wire::cycle_in(&request.cycle)?.unwrap_or_else(|| cycles.calendar.cycle_of(now).max(open));
    if cycle < open {
        return Err(Refusal::new(
            Reason::CycleClosed,
            format!("cycle {cycle} is no longer open; request {open} or a later cycle"),
        )
        .into());
    }

    let source = billing::source(context, &read.view, &root, cycle, FoldScope::Balances).await?;
    let rows = workers::run(workers::for_size(context.workers.as_ref(), source.size()), move || {
        let billing::Source { fold: source, earlier, .. } = source;
        let (input, broken) =
            (after(source.input(), &earlier), |error: FoldError| ApiError::Broken { message: error.to_string() });
        let (bodies, grants) = fold_with_grants(&input).map_err(broken)?;
        let mut rows = of_plans(&source, &grants, &request, now)?;
        if !request.sku.is_empty() {
            rows.extend(free_units(&source, &bodies, &request)?);
        }
        let clauses = source.contract.iter().flat_map(|own| &own.contract.clauses);
        let at_close = Wallets::after(&input, &bodies);
        if clauses.clone().any(|clause| at_close.left(clause).is_some()) {
            let current = Wallets::at(&source, &earlier, instant).map_err(broken)?;
            rows.extend(clauses.filter_map(|clause| balance(&source, [&current, &at_close], clause)));
        }
        Ok::<_, ApiError>(rows)
    });
    Ok(AllowanceReply {
        cycle: cycle.to_string(),
        allowances: rows.await.map_err(|lost| ApiError::unavailable(lost.to_string()))??,
        position: Some(wire::position_out(shard, read.position, context.meta.state().epoch())),
    })
}

/// What is left of each allowance, with all that was carried over. In the running cycle: what can be used `now`.
fn of_plans(
    source: &FoldSource,
    grants: &GrantsLeft,
    request: &AllowanceRequest,
    now: Timestamp,
) -> Result<Vec<AllowanceRow>, Refusal> {
    let (catalogue, hierarchy, cycle) = (&source.catalogue, &source.hierarchy, source.cycle);
    let unknown = || Refusal::new(Reason::NotFound, format!("this customer has no account '{:.128}'", request.account));
    let account = Some(&request.account).filter(|own| !own.is_empty());
    let account = account
        .map(|own| AccountId::new(own).ok().and_then(|own| hierarchy.account(&own)).ok_or_else(unknown))
        .transpose()?;
    let covers = |subscription: &Subscription| {
        account.is_none_or(|account| {
            let (holder, payer) = (subscription.who.account(), hierarchy.payer_at(account, cycle));
            match subscription.who.group() {
                Some(group) => holder == payer && hierarchy.group_at(account, cycle) == Some(group),
                None => [&account.id, payer, &hierarchy.root].contains(&holder),
            }
        })
    };
    let plans = source.contract.iter().flat_map(|own| own.contract.plans());
    let plans: BTreeMap<&ClauseId, &Subscription> = plans.map(|(plan, _)| (&plan.id, plan)).collect();
    let own: BTreeSet<&ClauseId> = plans.values().filter(|plan| covers(plan)).map(|plan| &plan.id).collect();

    let (sku, is_running) = (catalogue.sku_by_id(&request.sku), hierarchy.calendar.period(cycle).contains(now));
    let mut sums: BTreeMap<_, (SkuIndex, i128, i128)> = BTreeMap::new();
    for (grant, left) in grants.iter().filter(|(grant, _)| grant.is_shared || own.contains(&grant.subscription)) {
        let usable = grant.usable.iter().filter(|(time, _)| !is_running || time.contains(now));
        let Some(unit) = usable.flat_map(|(_, skus)| skus).find(|own| sku.is_none_or(|sku| sku == **own)) else {
            continue;
        };
        let sum = sums.entry((&grant.subscription, &grant.name)).or_insert((*unit, 0, 0));
        (sum.1, sum.2) = (sum.1.saturating_add(grant.units.0), sum.2.saturating_add(left.0));
    }
    let row = |((subscription, name), (sku, granted, left)): ((&ClauseId, &PriceId), _)| AllowanceRow {
        kind: "allowance".into(),
        id: name.to_string(),
        unit: catalogue.sku(sku).unit.to_string(),
        granted: Quantity(granted).to_string(),
        left: Some(Quantity(left).to_string()),
        subscription: plans.get(subscription).map_or(subscription.as_str(), |plan| plan.name()).to_owned(),
        left_at_close: None,
    };
    Ok(sums.into_iter().map(row).collect())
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
                left_at_close: None,
                subscription: String::new(),
            }
        },
    );
    Ok(rows.collect())
}

/// A credit or prepayment that is in force.
fn balance(source: &FoldSource, wallets: [&Wallets; 2], clause: &Clause) -> Option<AllowanceRow> {
    let (word, amount) = match &clause.mechanism {
        Mechanism::Credit(credit) => ("credit", credit.amount),
        Mechanism::Prepayment(prepayment) => ("prepayment", prepayment.amount),
        _ => return None,
    };
    if !clause.is_active(source.cycle, &source.hierarchy.calendar) {
        return None;
    }
    let currency = source.catalogue.currency;
    let [left, left_at_close] = wallets.map(|wallets| Some(wallets.left(clause)?.digits(currency)));
    Some(AllowanceRow {
        kind: word.into(),
        id: clause.id.to_string(),
        unit: currency.to_string(),
        granted: amount.digits(currency),
        left,
        left_at_close,
        subscription: String::new(),
    })
}
