//! Finds the newest machine version that every node of the cluster supports.

use reckoner_shard::base::rules::{FIRST_MACHINE, Feature, machine_from_wire, supports};

use crate::peers::calls;
use crate::routing::context::Context;

/// Whether a shard of version `machine` is about to be upgraded, because every node supports a newer one.
pub(crate) async fn is_behind(context: &Context, machine: u32) -> bool {
    machine < context.machine && machine < cluster_version(context).await
}

/// The newest machine version that every node is known to support.
pub(crate) async fn cluster_version(context: &Context) -> u32 {
    survey(context).await.certain.unwrap_or(FIRST_MACHINE)
}

/// Whether every node supports a feature. The nodes are asked only if no shard of this node has it yet.
pub(crate) async fn is_supported(context: &Context, feature: Feature) -> bool {
    supports(context.shards.highest_machine(), feature) || supports(cluster_version(context).await, feature)
}

/// The nodes' answers about machine versions.
pub(crate) struct VersionSurvey {
    /// A version that all nodes support. A node that does not answer may be older, but it supports any version that a
    /// shard already has. `None` if a node does not answer and no shard has begun.
    pub certain: Option<u32>,
    /// The newest version that the answering nodes support.
    pub of_answering: u32,
}

pub(crate) async fn survey(context: &Context) -> VersionSurvey {
    let local = context.shards.highest_machine();
    let replies = if local < context.machine { calls::greet_each(context).await } else { None };
    let answers = || replies.iter().flatten().flatten();
    // Release 0.1.0 does not state its version.
    let of_answering = answers().map(|reply| machine_from_wire(reply.machine)).fold(context.machine, u32::min);
    let of_shards = answers().map(|reply| reply.shard_machine).fold(local, u32::max).min(context.machine);
    // Only the newest version is final, so that nobody has to ask again.
    if of_shards == context.machine {
        context.shards.note_machine_elsewhere(of_shards);
    }
    let is_complete = replies.as_ref().is_some_and(|replies| replies.iter().all(Option::is_some));
    let certain = if is_complete { of_answering.max(of_shards) } else { of_shards };
    VersionSurvey { certain: (certain > 0).then_some(certain), of_answering }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::local::{LocalCluster, LocalConfig};

    const PATIENCE: Duration = Duration::from_secs(120);

    /// Waits until a shard of node 1 has `version`, and then returns the version that the cluster supports.
    async fn supported_once_at(cluster: &LocalCluster, version: u32) -> u32 {
        let context = cluster.node(1).unwrap().context();
        let switched = async {
            while !context.shards.all().iter().any(|shard| shard.machine_version() == version) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(PATIENCE, switched).await.unwrap();
        cluster_version(context).await
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_oldest_node_limits_the_version_even_while_it_is_down() {
        let third = Arc::new(AtomicU32::new(3));
        let version_of_third = third.clone();
        let config = LocalConfig {
            nodes: 3,
            shards: 1,
            environment: Some(Arc::new(move |node, mut environment| {
                environment.machine = if node == 3 { version_of_third.load(Ordering::Relaxed) } else { 4 };
                environment
            })),
            ..LocalConfig::default()
        };
        let mut cluster = LocalCluster::start(config).await.unwrap();
        assert_eq!(supported_once_at(&cluster, 3).await, 3);

        cluster.stop_node(3).await;
        assert_eq!(supported_once_at(&cluster, 3).await, 3);

        third.store(4, Ordering::Relaxed);
        cluster.restart(3).await.unwrap();
        assert_eq!(supported_once_at(&cluster, 4).await, 4);

        cluster.stop_node(3).await;
        assert_eq!(supported_once_at(&cluster, 4).await, 4);
        cluster.stop().await;
    }
}
