//! Gathers the sources of a customer's open cycles, with all the usage that its balances must pay.

use std::sync::Arc;

use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::refusal::Refusal;
use reckoner_shard::base::time::{CycleId, Timestamp};
use reckoner_shard::machine::authorization::pending::PendingUsage;
use reckoner_shard::machine::query::View;

use crate::peers::resources::Resources;
use crate::replica::billing::{FoldScope, Source, UnbilledUsage, expected_with, source_alone};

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
