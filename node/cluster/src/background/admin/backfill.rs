//! Fetches in the background the bills and archives that a shard names and this disk lacks.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use reckoner_core::base::hash::hex;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::CycleId;
use reckoner_runtime::workers;
use tokio::time::{Instant, sleep, timeout};

use crate::peers::contents::{NamedContents, bring, missing_of, named};
use crate::replica::completeness::{Completeness, Search};
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// Shards that go through a month at a time: one can fetch while the other writes.
pub const TURNS: usize = 2;

/// Between two searches for what no node had, at first and at most.
const RETRY: Duration = Duration::from_secs(1);

const RETRY_MAX: Duration = Duration::from_secs(60);

/// Brings everything here that a shard's state names, and again whenever its state was replaced or a read found damage.
/// Ends with the shard, of which it holds nothing while it waits.
pub async fn complete(context: Weak<Context>, shard: ShardId, completeness: Arc<Completeness>) {
    let Some(damaged) = context.upgrade().map(|context| context.damaged_shards.clone()) else { return };
    let (mut patience, mut damage) = (RETRY, damaged.subscribe());
    loop {
        let search = completeness.search();
        let missing = {
            let Some(context) = context.upgrade() else { return };
            let own = context.shards.get(shard).filter(|own| Arc::ptr_eq(own.completeness(), &completeness));
            let Some(own) = own.filter(|_| !context.stopping.is_cancelled()) else { return };
            damaged.send_if_modified(|shards| shards.remove(&shard));
            match look(&context, &own, search).await {
                Ok(missing) => missing,
                // The shard closed.
                Err(reason) => return tracing::debug!(%shard, reason, "stopped checking for missing bills"),
            }
        };
        completeness.finish(search, &missing);
        if missing.is_empty() {
            patience = RETRY;
            tokio::select! {
                () = completeness.again() => (),
                _ = damage.wait_for(|shards| shards.contains(&shard)) => (),
            }
        } else {
            // Woken or not, it is time for the next search.
            let _ = timeout(patience, completeness.again()).await;
            patience = (patience * 2).min(RETRY_MAX);
        }
    }
}

/// An old replica is removed only after its successor's search, so replacing every node loses no page of the audit log.
/// A page that no node has does not count as a lost bill.
async fn fetch_audit_pages(context: &Arc<Context>) {
    let pages = context.meta.state().access().contents();
    if !pages.is_empty() {
        let _turn = context.backfill_turns.acquire().await;
        bring(context, pages).await;
    }
}

/// Looks for everything that the state names, month by month, and fetches what is missing; how many no node had.
async fn look(context: &Arc<Context>, shard: &Shard, search: Search) -> Result<BTreeMap<CycleId, u64>, String> {
    let closed = |error: reckoner_raft::error::Error| error.to_string();
    fetch_audit_pages(context).await;
    let view = shard.view(None).await.map_err(closed)?.view;
    let cycles = workers::run(context.workers.as_ref(), move || view.billed_cycles()).await;
    let (mut lost, was_whole) = (BTreeMap::new(), shard.completeness().is_whole());
    let mut lost_id_runs = 0;
    for cycle in cycles.map_err(|lost| lost.to_string())? {
        // Turns are never closed.
        let _turn = context.backfill_turns.acquire().await;
        let begun = Instant::now();
        let view = shard.view(None).await.map_err(closed)?.view;
        let NamedContents { ids, lost_pages, .. } = named(context, &view, cycle).await?;
        drop(view);
        let missing = missing_of(context, ids).await;
        // A damaged page is not missing, and hides what it names.
        lost.insert(cycle, lost_pages.iter().filter(|page| !missing.contains(page)).count() as u64);
        if missing.is_empty() {
            // No more than half of the time: others read bills, too.
            sleep(begun.elapsed()).await;
            continue;
        }
        shard.completeness().note(search, lost.values().sum::<u64>() + missing.len() as u64);
        // A state that was replaced meanwhile names bills that never were here.
        if was_whole && shard.completeness().missing().is_some() {
            context.counts.mended.inc_by(missing.len() as u64);
            tracing::error!(
                shard = %shard.id(), %cycle, missing = missing.len(),
                "bills or archives are missing from this node's disk"
            );
        }
        let left = bring(context, missing).await;
        if let Some(first) = left.first() {
            let (shard, missing, example) = (shard.id(), left.len(), hex(&first.hash));
            tracing::warn!(
                %shard, %cycle, missing, example,
                "no reachable node has a copy of the missing bills or archives"
            );
        }
        *lost.entry(cycle).or_default() += left.len() as u64;
        lost_id_runs += left.iter().filter(|id| id.is_id_run()).count() as u64;
    }
    shard.completeness().note_lost_id_runs(search, lost_id_runs);
    lost.retain(|_, count| *count > 0);
    Ok(lost)
}
