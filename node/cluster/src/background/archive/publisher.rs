//! The loop on every node that gives the shards it leads the archive setting, and starts their publications when due.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_sdk::task;
use reckoner_shard::machine::records::{FILE_BLOCKS_MAX, Outbox};
use tokio::time::{sleep, timeout};

use super::{erasure, location, publication, upkeep};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::peers::calls::CALL_TIMEOUT;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

const INTERVAL: Duration = Duration::from_secs(1);

/// Between two checks of the location, which let the status report an outage before a file is due.
const PROBE_INTERVAL: Duration = Duration::from_secs(15);

/// The pause after a failed publication. A query does not wait for it.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// A file is cut when its oldest row has this age.
const ROW_AGE_MAX: i64 = HOUR;

/// Starts the node's loops for the usage archive. They set no timer until the cluster has one.
pub fn start(context: &Arc<Context>) {
    let (mut tables, stopping) = (context.meta.watch(), context.stopping.clone());
    let context = Arc::downgrade(context);
    task::spawn(stopping.run_until_cancelled_owned(async move {
        if tables.wait_for(|state| state.usage_archive().is_some()).await.is_ok() {
            futures::join!(publish_when_due(&context), watch_location(&context), upkeep::run(&context));
        }
    }));
}

async fn watch_location(context: &Weak<Context>) {
    while let Some(context) = context.upgrade() {
        location::probe(&context).await;
        drop(context);
        sleep(PROBE_INTERVAL).await;
    }
}

async fn publish_when_due(context: &Weak<Context>) {
    while let Some(context) = context.upgrade() {
        look(&context).await;
        drop(context);
        sleep(INTERVAL).await;
    }
}

async fn look(context: &Arc<Context>) {
    let Some(setting) = context.meta.state().usage_archive().cloned() else { return };
    let shards = Vec::from_iter(context.shards.all().into_iter().filter(|shard| shard.leads() && shard.has_begun()));
    context.usage_archive.failures.lock().retain(|id, _| shards.iter().any(|shard| shard.id() == *id));

    let erasures = join_all(shards.iter().map(|shard| timeout(CALL_TIMEOUT, tend(context, shard, &setting)))).await;
    if setting.belongs_to(context.cluster) && erasures.contains(&Ok(true)) {
        erasure::request(context).await;
    }
}

/// Returns whether the shard has pending erasures.
async fn tend(context: &Arc<Context>, shard: &Shard, setting: &ArchiveSetting) -> bool {
    let now = context.clock.now();
    let found = shard.inspect(move |state| {
        let outbox = state.outbox();
        (outbox.version, outbox.waiting_rows() > 0, is_due(outbox, now), !outbox.erasures.is_empty())
    });
    let Ok((version, has_rows, is_due, has_erasures)) = found.await else { return false };
    if version < setting.version
        && let Err(reason) = publication::propose(shard, publication::configuration(setting)).await
    {
        tracing::debug!(shard = %shard.id(), reason, "could not give the shard the archive setting; retrying");
    }

    // A shard that gets no more rows has no reason to wait for a larger file.
    let is_final = !setting.is_recording || context.meta.state().ranges().iter().all(|row| row.shard != shard.id().0);
    let mut failures = context.usage_archive.failures.lock();
    let failed_at = failures.get(&shard.id()).map(|(at, _)| *at);
    if !has_rows {
        failures.remove(&shard.id());
    }
    drop(failures);
    let is_time = failed_at.map_or(is_due || is_final, |at| at.elapsed() >= RETRY_DELAY);
    if has_rows && is_time && setting.belongs_to(context.cluster) {
        drop(publication::join_or_start(context, shard));
    }
    has_erasures
}

fn is_due(outbox: &Outbox, now: Timestamp) -> bool {
    outbox.next_file().is_some()
        || outbox.sealed().len() >= FILE_BLOCKS_MAX
        || outbox.waiting().next().is_some_and(|block| now.0 - block.since.0 >= ROW_AGE_MAX)
}
