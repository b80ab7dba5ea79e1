//! Looks for documents that are lost, and removes documents and runs of record ids that nobody needs any more.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use reckoner_core::base::id::ShardId;
use reckoner_runtime::workers;
use tokio::time::{sleep, timeout};

use crate::peers::blobs::blob;
use crate::peers::calls::{CALL_TIMEOUT, latest_map};
use crate::routing::context::Context;
use crate::store::bills::BillStore as _;
use crate::store::content::Hash;

/// Between two looks for documents that nobody needs: each reads all of them, and they are few.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);

/// From the start to the first look for documents that are lost.
const FIRST_LOOK: Duration = Duration::from_millis(200);

/// Between two looks as long as some are.
const LOST_INTERVAL: Duration = Duration::from_secs(2);

/// Looks for the documents of price lists, and removes those that nobody needs any more, for as long as the node lives.
pub async fn keep_tidy(context: Weak<Context>) {
    let mut pause = FIRST_LOOK;
    loop {
        sleep(pause).await;
        let Some(context) = context.upgrade() else { return };
        // Which there are is known once the node has caught up with the cluster's tables.
        if pause == FIRST_LOOK && !matches!(timeout(CALL_TIMEOUT, latest_map(&context)).await, Ok(Ok(()))) {
            continue;
        }
        let lost = lost(&context).await;
        let is_whole = lost.is_empty();
        *context.lost_documents.lock() = lost;
        if !is_whole {
            pause = LOST_INTERVAL;
            continue;
        }
        pause = SWEEP_INTERVAL;
        match sweep(&context).await {
            Ok(0) => (),
            Ok(gone) => tracing::info!(gone, "deleted unused documents from disk"),
            Err(why) => tracing::warn!(why, "could not delete unused documents from disk"),
        }
        match sweep_id_runs(&context).await {
            Ok(0) => (),
            Ok(gone) => tracing::info!(gone, "deleted files of expired record ids or of published records"),
            Err(why) => tracing::warn!(why, "could not delete files of expired record ids or of published records"),
        }
    }
}

/// Removes the runs of record ids that no shard of this node has named now or at the sweep before.
pub async fn sweep_id_runs(context: &Context) -> Result<usize, String> {
    // A shard that is not open yet may need any run.
    let state = context.meta.state();
    let mut hosted = state.replicas().iter().filter(|row| row.nodes.contains(&context.node));
    if !context.shards.all_failed().is_empty() || hosted.any(|row| context.shards.get(ShardId(row.shard)).is_none()) {
        return Ok(0);
    }
    let mut needed = BTreeSet::new();
    for shard in context.shards.all() {
        let view = shard.view(None).await.map_err(|error| error.to_string())?.view;
        if view.is_moving() {
            return Ok(0);
        }
        needed.extend(view.id_run_contents().map(|id| id.hash));
    }
    context.run_indexes.retain(&needed);
    let bills = context.bills.clone();
    let swept = workers::run(context.workers.as_ref(), move || bills.sweep_id_runs(&needed)).await;
    swept.map_err(|lost| lost.to_string())?.map_err(|error| error.to_string())
}

/// Price lists whose documents are on no disk of a node that answers. What only this one lacked is here then.
async fn lost(context: &Arc<Context>) -> Vec<String> {
    let mut lost = Vec::new();
    for row in context.meta.state().catalogues() {
        let Ok(hash) = row.hash.as_ref().try_into() else { continue };
        if let Err(reason) = blob(context, &hash).await {
            tracing::warn!(
                name = row.name,
                version = row.version,
                reason,
                "the document of a catalogue version is missing"
            );
            lost.push(format!("{} (version {})", row.name, row.version));
        }
    }
    lost
}

/// Removes documents that nobody needed now or at the sweep before. A bill names the catalogue that priced it for as
/// long as it is kept; hierarchies and contracts are in their shard's state once their job has ended.
pub async fn sweep(context: &Context) -> Result<usize, String> {
    let state = context.meta.state();
    let catalogues = state.catalogues().iter().chain(state.withdrawn_catalogues()).map(|row| &row.hash);
    let open = state.jobs().iter().filter(|job| !job.ended()).flat_map(|job| &job.documents).map(|row| &row.hash);
    let needed: BTreeSet<Hash> = catalogues.chain(open).filter_map(|hash| hash.as_ref().try_into().ok()).collect();
    let blobs = context.blobs.clone();
    let swept = workers::run(context.workers.as_ref(), move || blobs.sweep(&needed)).await;
    swept.map_err(|lost| lost.to_string())?.map_err(|error| error.to_string())
}
