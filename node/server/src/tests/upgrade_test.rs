//! The machine version of a cluster follows its oldest node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::local::{LocalCluster, LocalConfig};

use reckoner_cluster::apply::upgrade::cluster_version;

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
