//! Rebuilding replicas whose state is wrong or lost, from peers. The replica manager starts this; what the log and the
//! vote are kept for is said in `reckoner_raft`'s `rebuild`.

use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::ShardId;
use reckoner_raft::error::Error;
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_shard::machine::command::Command;
use tokio::time::sleep;

use crate::peers::rebuild_queue::{CorruptReplica, Corruption};
use crate::routing::context::Context;
use crate::routing::shard_client;

/// Between two rounds of asking peers for their state.
const RETRY: Duration = Duration::from_millis(500);

/// Rebuilds a replica whose group is closed. Wrong snapshots go first, so that a node that ends here never
/// opens it from them; a damaged log goes last, once a peer has sent what was in it. Goes on until then, or until the
/// replica is not desired here any more.
pub async fn run(context: Arc<Context>, corrupt: CorruptReplica) {
    let (shard, group) = (corrupt.shard, GroupId(corrupt.shard.0));
    if corrupt.wrong == Corruption::State && !forget(&context, shard, corrupt.wrong).await {
        return;
    }
    'peers: while is_desired(&context, shard) {
        for (node, address) in sources(&context, &corrupt) {
            match context.host.fetch_state(group, NodeId(node), &address, &context.address).await {
                Ok(()) => {
                    tracing::info!(%shard, from = node, "fetched the replica's state from a peer");
                    if corrupt.wrong == Corruption::Log && !forget(&context, shard, corrupt.wrong).await {
                        return;
                    }
                    break 'peers;
                }
                // The node stops; its next start finds no state and goes on from there.
                Err(Error::Stopped { .. }) => return,
                Err(error) => {
                    tracing::warn!(%shard, from = node, %error, "could not fetch the replica's state from another node")
                }
            }
        }
        sleep(RETRY).await;
    }
    context.rebuild_queue.end(shard);
}

/// Removes what is wrong; false where the node stops before that.
async fn forget(context: &Context, shard: ShardId, wrong: Corruption) -> bool {
    let group = GroupId(shard.0);
    loop {
        let forgotten = match wrong {
            Corruption::State => context.host.forget_state(group).await,
            Corruption::Log => context.host.forget_log(group).await,
        };
        let Err(error) = forgotten else { return true };
        if matches!(error, Error::Stopped { .. }) || context.fatal_error.reason().is_some() {
            return false;
        }
        tracing::warn!(%shard, %error, "could not remove the replica's corrupt data; retrying");
        sleep(RETRY).await;
    }
}

/// Asks for a check once a rebuilt replica serves again: until then it is only believed to be right.
pub async fn check_again(context: Arc<Context>, shard: ShardId) {
    if let Err(error) = shard_client::execute(&context, shard, &[Command::Digest]).await {
        tracing::debug!(
            %shard, error = %error.status(),
            "could not start a consistency check of the rebuilt replica; the next check will cover it"
        );
    }
}

fn is_desired(context: &Context, shard: ShardId) -> bool {
    let state = context.meta.state();
    let row = state.replicas().iter().find(|row| row.shard == shard.0);
    row.is_some_and(|row| row.is_on(context.node))
}

fn sources(context: &Context, corrupt: &CorruptReplica) -> Vec<(u64, String)> {
    let state = context.meta.state();
    let known = corrupt.sources.iter().filter(|(node, _)| state.nodes().any(|row| row.id == *node));
    let known: Vec<(u64, String)> = known.cloned().collect();
    if !known.is_empty() {
        return known;
    }
    let row = state.replicas().iter().find(|row| row.shard == corrupt.shard.0);
    let current = row.map(|row| row.current.clone()).unwrap_or_default();
    let others = current.into_iter().filter(|node| *node != context.node);
    others.filter_map(|node| Some((node, state.address(node)?.to_owned()))).collect()
}
