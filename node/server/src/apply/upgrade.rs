//! Tells whether the cluster supports a machine version, and so the features that came with it.

use reckoner_shard::base::formats::SECOND_MACHINE;
use reckoner_shard::billing::bill::FIRST_MACHINE;

use crate::peers::calls;
use crate::routing::context::Context;

/// Whether every node of the cluster supports machine version `version`.
///
/// A node that does not answer may be older. However, a shard switches only after every node has answered, so a shard
/// that has the version settles the question while a node is down.
pub(crate) async fn cluster_supports(context: &Context, version: u32) -> bool {
    if context.machine < version {
        return false;
    }
    if context.shards.all().iter().any(|shard| shard.machine_version() >= version) {
        return true;
    }
    // Release 0.1.0 does not state its version.
    let others = calls::greet_others(context).await;
    others.is_some_and(|replies| replies.iter().all(|reply| reply.machine.max(FIRST_MACHINE) >= version))
}

/// Whether every node runs release 0.2.0 or later. Only outside callers use it: new code names the version it needs.
pub async fn is_upgraded(context: &Context) -> bool {
    cluster_supports(context, SECOND_MACHINE).await
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::local::{LocalCluster, LocalConfig};

    const PATIENCE: Duration = Duration::from_secs(120);

    /// Waits until a shard of node 1 has `version`, and then lists the versions that the cluster supports.
    async fn supported_once_at(cluster: &LocalCluster, version: u32) -> Vec<u32> {
        let context = cluster.node(1).unwrap().context();
        let switched = async {
            while !context.shards.all().iter().any(|shard| shard.machine_version() == version) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(PATIENCE, switched).await.unwrap();
        let mut supported = Vec::new();
        for version in 1..=4 {
            supported.extend(cluster_supports(context, version).await.then_some(version));
        }
        supported
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_oldest_node_limits_the_version_even_while_it_is_down() {
        let third = Arc::new(AtomicU32::new(2));
        let version_of_third = third.clone();
        let config = LocalConfig {
            nodes: 3,
            shards: 1,
            environment: Some(Arc::new(move |node, mut environment| {
                environment.machine = if node == 3 { version_of_third.load(Ordering::Relaxed) } else { 3 };
                environment
            })),
            ..LocalConfig::default()
        };
        let mut cluster = LocalCluster::start(config).await.unwrap();
        assert_eq!(supported_once_at(&cluster, 2).await, [1, 2]);

        cluster.stop_node(3).await;
        assert_eq!(supported_once_at(&cluster, 2).await, [1, 2]);

        third.store(3, Ordering::Relaxed);
        cluster.restart(3).await.unwrap();
        assert_eq!(supported_once_at(&cluster, 3).await, [1, 2, 3]);

        cluster.stop_node(3).await;
        assert_eq!(supported_once_at(&cluster, 3).await, [1, 2, 3]);
        cluster.stop().await;
    }
}
