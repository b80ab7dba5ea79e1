//! Asking other nodes what their clocks say, and what follows for whoever wants the time. What the answers come to is
//! in [`crate::peers::cluster_time`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use super::calls;
use super::cluster_time::{ClockReading, TimeReading};
use super::resources::Resources;

/// An answer that took longer says too little.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// This node's clock is that far from the median before the others are asked again at once: theirs may all have been
/// set.
const DOUBT: Duration = Duration::from_secs(1);

/// The time by the clocks of `voters`; `None` while those of no majority are known.
pub fn read(resources: &Resources, voters: &BTreeSet<u64>) -> Option<TimeReading> {
    resources.cluster_time.read(resources.node, resources.clock.now(), voters)
}

/// The same, after the others were asked again where this node's clock is in doubt.
pub async fn read_closely(resources: &Arc<Resources>, voters: &BTreeSet<u64>) -> Option<TimeReading> {
    let reading = read(resources, voters);
    let (doubt, own) = (DOUBT.as_nanos() as u64, resources.clock.now().0);
    if reading.as_ref().is_some_and(|reading| reading.is_trusted && reading.now.0.abs_diff(own) <= doubt) {
        return reading;
    }
    if resources.cluster_time.may_ask() {
        ask(resources, voters).await;
    }
    read(resources, voters)
}

/// Asks these nodes what their clocks say, whether their disks have room, and which formats they read.
pub async fn ask(resources: &Arc<Resources>, nodes: &BTreeSet<u64>) {
    if !ask_once(resources, nodes).await {
        ask_once(resources, nodes).await;
    }
}

/// Returns false if a clock has jumped, so that the answers do not count.
async fn ask_once(resources: &Arc<Resources>, nodes: &BTreeSet<u64>) -> bool {
    let round = resources.cluster_time.begin_round(resources.clock.now());
    let state = resources.meta.state();
    let rows: Vec<_> = state.nodes().filter(|row| row.id != resources.node && nodes.contains(&row.id)).collect();
    let answers = join_all(rows.into_iter().map(|row| async move {
        let before = Instant::now();
        let answer = calls::greet(resources, row).await?;
        let way = before.elapsed();
        resources.disks.hear(row.id, answer.disk_is_short);
        match answer.format < resources.host.formats().written() {
            true => resources.outdated_nodes.lock().insert(row.id),
            false => resources.outdated_nodes.lock().remove(&row.id),
        };
        (way <= ROUND_TRIP_MAX).then(|| (row.id, ClockReading { now: answer.now_ns, at: before + way / 2 }))
    }))
    .await;
    let said: Vec<(u64, ClockReading)> = answers.into_iter().flatten().collect();
    resources.cluster_time.end_round(round, resources.clock.now(), &said)
}

/// What clocks are wrong of all that this node knows, as sentences.
pub fn errors(resources: &Resources, voters: &BTreeSet<u64>) -> Vec<String> {
    let Some(reading) = read(resources, voters) else { return Vec::new() };
    let off = reading.off.iter().map(|(node, ahead)| {
        // In whole seconds all nodes say the same.
        let seconds = (ahead + 500_000_000 * ahead.signum()) / 1_000_000_000;
        let way = if seconds < 0 { "behind" } else { "ahead of" };
        format!("the clock of node {node} is {} s {way} the other nodes' clocks; synchronise it", seconds.abs())
    });
    off.chain(reading.doubt()).collect()
}
