//! Tells whether the cluster supports a machine version, and so the features that came with it.

use reckoner_shard::base::formats::{SECOND_MACHINE, THIRD_MACHINE};
use reckoner_shard::billing::body::bill::FIRST_MACHINE;

use crate::base::error::ApiError;
use crate::peers::calls;
use crate::routing::context::Context;

/// Whether every node of the cluster supports machine version `version`.
pub(crate) async fn cluster_supports(context: &Context, version: u32) -> bool {
    version <= context.machine
        && (version <= context.shards.highest_machine() || version <= cluster_version(context).await)
}

/// Rejects a condition that a node of an older release would ignore.
pub(crate) async fn check_if_match_supported(context: &Context, etags: &str) -> Result<(), ApiError> {
    if etags.is_empty() || cluster_supports(context, THIRD_MACHINE).await {
        return Ok(());
    }
    Err(ApiError::unavailable("`if-match` needs every node to run this release; finish the upgrade and try again"))
}

/// The newest machine version that every node is known to support.
pub(crate) async fn cluster_version(context: &Context) -> u32 {
    survey(context).await.certain.unwrap_or(FIRST_MACHINE)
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
    let of_answering = answers().map(|reply| reply.machine.max(FIRST_MACHINE)).fold(context.machine, u32::min);
    let of_shards = answers().map(|reply| reply.shard_machine).fold(local, u32::max).min(context.machine);
    // Only the newest version is final, so that nobody has to ask again.
    if of_shards == context.machine {
        context.shards.note_machine_elsewhere(of_shards);
    }
    let is_complete = replies.as_ref().is_some_and(|replies| replies.iter().all(Option::is_some));
    let certain = if is_complete { of_answering.max(of_shards) } else { of_shards };
    VersionSurvey { certain: (certain > 0).then_some(certain), of_answering }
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
