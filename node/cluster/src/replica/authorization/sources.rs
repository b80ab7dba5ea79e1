//! Gathers the sources of a customer's open cycles, with all the usage that its balances must pay.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::body::bill::postings;
use reckoner_rating::invoicing::cycle::post;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::standing::wallets::Wallets;
use reckoner_runtime::workers;
use reckoner_shard::machine::authorization::pending::PendingUsage;
use reckoner_shard::machine::query::View;

use crate::peers::history;
use crate::peers::resources::Resources;
use crate::replica::billing::{FoldScope, Source, UnbilledUsage, current_cycle, expected_with, is_final, source_alone};

/// The sources of consecutive `cycles`. All start with the balances that the cycles before the first leave.
pub async fn with_holds(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    cycles: &[CycleId],
    now: Timestamp,
) -> Result<Vec<Source>, Refusal> {
    with_usage(resources, (view, root), (cycles, now), view.held_usage(root, now)?).await
}

/// The source of one cycle for rules that watch its balances. A hold is often far above its usage, and does not count.
pub async fn without_holds(
    resources: &Arc<Resources>,
    customer: (&Arc<View>, &AccountId),
    cycle: CycleId,
    now: Timestamp,
) -> Result<Source, Refusal> {
    Ok(with_usage(resources, customer, (&[cycle], now), PendingUsage::default()).await?.remove(0))
}

/// The unspent amount of each of some prepayments that a `cycle` has sold, after all usage that is counted or held.
pub async fn unspent(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    (prepayments, cycle): (Vec<ClauseId>, CycleId),
    now: Timestamp,
) -> Result<Vec<(ClauseId, Money)>, Refusal> {
    if prepayments.is_empty() {
        return Ok(Vec::new());
    }
    // This node's clock can be behind the leader's, which has dated the purchase and the usage.
    let now = now.max(view.stamp);
    let view = &history::recalled(resources, view, root, |carried| carried.until > cycle).await?;
    let (cycles, usage) = (view.cycles(root)?, UnbilledUsage { held: view.held_usage(root, now)?, has_late: true });
    let current = current_cycle(view, root, now)?;
    let current = cycles.counting(now).last().map_or(current, |newest| newest.min(current));
    let (expected, mut posted) = (expected_with(resources, view, root, current, &usage).await?, cycles.posted());
    expected.iter().flat_map(|bills| &bills.terms.brought).for_each(|(key, amount)| post(&mut posted, key, *amount));

    if !is_final(view, root, current)? {
        let mut source = source_alone(resources, view, root, current, FoldScope::Now).await?;
        source.fold.counters.extend(usage.held.counters(&source.fold));
        source.fold.expect(&expected);
        if now < cycles.end(current) && current >= cycles.open {
            (source.fold.kind, source.fold.until) = (Kind::Interim, now);
        }
        let bills = workers::run(workers::for_size(resources.workers.as_ref(), source.size()), move || source.bills());
        let bills = bills.await.map_err(|lost| Refusal::new(Reason::ResourceExhausted, lost.to_string()))?;
        let bills = bills.map_err(|why| Refusal::new(Reason::Unbillable, why))?;
        postings(&bills).iter().for_each(|posting| post(&mut posted, &posting.balance, posting.amount));
    }
    let wallets = Wallets::of_postings(posted);
    Ok(Vec::from_iter(prepayments.into_iter().map(|id| (id.clone(), wallets.unspent(&id)))))
}

async fn with_usage(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    (cycles, now): (&[CycleId], Timestamp),
    held: PendingUsage,
) -> Result<Vec<Source>, Refusal> {
    let mut sources = Vec::with_capacity(cycles.len());
    for cycle in cycles {
        // The postings for the next cycle depend on all earlier bills.
        let scope = if Some(cycle) == cycles.last() { FoldScope::Balances } else { FoldScope::Now };
        let mut source = source_alone(resources, view, root, *cycle, scope).await?;
        source.fold.counters.extend(held.counters(&source.fold));
        sources.push(source);
    }
    if sources.iter().any(|source| source.fold.looks_at_balances()) {
        let has_late =
            !view.cycles(root)?.late.is_empty() && sources.iter().any(|source| source.fold.has_unfunded_cap(now));
        let expected = expected_with(resources, view, root, cycles[0], &UnbilledUsage { held, has_late }).await?;
        sources.iter_mut().for_each(|source| source.fold.expect(&expected));
    }
    Ok(sources)
}
