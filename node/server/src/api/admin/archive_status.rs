//! Finds this node's waiting rows and problems with the usage archive, for `cluster status` and the metrics.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use reckoner_cluster::background::archive::{location, outboxes};
use reckoner_cluster::metadata::layout;
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::internal::{Backlog, BacklogKind, OutboxReply};
use tokio::time::timeout;

/// How long a status waits for a fresh check of the location. Otherwise it reports the latest periodic one.
const PROBE_PATIENCE: Duration = Duration::from_millis(500);

/// The outboxes of the shards that this node leads; none without an archive.
async fn led_outboxes(context: &Context) -> Vec<OutboxReply> {
    let mut found = Vec::new();
    if context.meta.state().usage_archive().is_some() {
        for shard in context.shards.all().into_iter().filter(|shard| shard.leads()) {
            found.extend(outboxes::describe(&shard).await);
        }
    }
    found
}

pub(super) async fn backlogs(context: &Context) -> impl Iterator<Item = Backlog> {
    led_outboxes(context).await.into_iter().filter_map(|outbox| {
        let (kind, since_ns) = (BacklogKind::ArchiveRows.into(), outbox.waiting_since_ns?);
        Some(Backlog { kind, count: outbox.waiting_rows, since_ns, ..Backlog::default() })
    })
}

/// Why this node fails to publish, copy or erase.
pub(super) fn failures(context: &Context) -> BTreeSet<String> {
    let shared = &context.usage_archive;
    let mut failures = BTreeSet::from_iter(shared.failures.lock().values().map(|(_, why)| why.clone()));
    failures.extend(shared.unusable.lock().clone());

    let upkeep = shared.upkeep.lock().clone();
    let copies = upkeep.copies.into_iter().filter(|(_, copy)| !copy.error.is_empty());
    failures
        .extend(copies.map(|(source, copy)| format!("the usage archive's copy from {source} fails: {}", copy.error)));
    let erasure = upkeep.erasure_failure;
    failures.extend(erasure.map(|why| format!("erased customers still have properties in the usage archive: {why}")));
    failures
}

/// The failures, and everything else about the archive that an operator should know.
pub(super) async fn problems(context: &Context) -> Vec<String> {
    let state = context.meta.state();
    if state.usage_archive().is_none() {
        return Vec::new();
    }
    let _ = timeout(PROBE_PATIENCE, location::probe(context)).await;
    let mut problems = Vec::from_iter(failures(context));
    let obstacle = context.usage_archive.upkeep.lock().retention_obstacle.clone();
    problems.extend(obstacle.map(|why| format!("expired records are not deleted from the usage archive: {why}")));

    if let lost @ 1.. = context.usage_archive.lost_rows.load(Ordering::Relaxed) {
        problems.push(format!(
            "the usage archive lacks {lost} rows whose files were lost on every node before node {} could publish \
             them; bills are not affected, and this warning ends when the node restarts",
            context.node
        ));
    }
    let idle = layout::next_retired(&state);
    for outbox in led_outboxes(context).await.iter().filter(|outbox| idle.contains(&outbox.shard)) {
        let (shard, rows, erasures) = (outbox.shard, outbox.waiting_rows, outbox.erasures.len());
        problems.extend((rows > 0 || erasures > 0).then(|| {
            format!(
                "shard {shard} has no slots, but is not removed until the usage archive has its {rows} waiting rows \
                 and {erasures} erasures"
            )
        }));
    }
    problems
}
