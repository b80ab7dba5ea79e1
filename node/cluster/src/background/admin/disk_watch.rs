//! Looking at the disk, and letting others lead while it is short. What follows from what is seen is in
//! [`reckoner_runtime::host::disk`].

use std::sync::Weak;
use std::time::Duration;

use reckoner_raft::group::{Group, Role};
use reckoner_raft::types::NodeId;
use reckoner_runtime::host::disk::INTERVAL;
use tokio::time::sleep;

use crate::routing::context::Context;

/// A leader that gives way does so within this.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Looks at the disk for as long as the node lives.
pub async fn watch(context: Weak<Context>) {
    while let Some(context) = context.upgrade() {
        context.disks.look();
        if context.disks.is_short() && !context.stopping.is_cancelled() {
            let shards = context.shards.all();
            for group in shards.iter().map(|shard| shard.group()).chain([context.meta.group()]) {
                give_way(&context, group).await;
            }
        }
        drop(context);
        sleep(INTERVAL).await;
    }
}

/// Lets a voter lead that has room and has followed closely, where there is one.
async fn give_way(context: &Context, group: &Group) {
    let status = group.status();
    if status.role != Role::Leader {
        return;
    }
    let follows = |node: &&NodeId| status.matched.get(node).copied().flatten() >= status.committed;
    let has_room = |node: &&NodeId| node.0 != context.node && !context.disks.is_short_at(node.0);
    let Some(next) = status.voters.iter().filter(has_room).find(follows) else { return };
    match group.transfer_leader(*next, LEADER_TRANSFER_TIMEOUT).await {
        Ok(()) => {
            tracing::info!(group = %group.id(), %next, "disk space is low; transferred leadership to another node")
        }
        Err(error) => {
            tracing::info!(group = %group.id(), %error, "disk space is low, and the leadership transfer failed")
        }
    }
}
