//! Keeps the filters of sealed record ids current on every replica, so that a new leader need not build them first.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::sleep;

use crate::peers::id_search::update_filters;
use crate::routing::context::Context;

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs for as long as the node lives.
pub async fn keep_current(context: Weak<Context>) {
    loop {
        sleep(INTERVAL).await;
        let Some(context) = context.upgrade() else { return };
        let shards = context.shards.all();
        context.run_filters.retain(&shards.iter().map(|shard| shard.id()).collect());
        for shard in shards.iter().filter(|shard| shard.has_id_runs()) {
            let Ok(runs) = shard.inspect(|state| state.id_runs().clone()).await else { continue };
            if let Err(why) = update_filters(&context, shard.id(), &runs).await {
                tracing::warn!(why, "could not index the files of record ids");
            }
        }
    }
}
