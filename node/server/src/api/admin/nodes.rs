//! Changing which nodes there are and who leads: plans, what they risk, and their word to the meta group. The calls
//! arrive in [`super::cluster`]; who follows a plan is [`reckoner_cluster::background::moves::rebalancer`].

use std::sync::Arc;

use futures::future::join_all;
use reckoner_cluster::background::moves::rebalancer;
use reckoner_cluster::metadata::command::{Command, NodeRow, NodeState, ReplicasRow, SetNode, encode};
use reckoner_cluster::metadata::state::{MetaState, REPLICAS_MAX};
use reckoner_cluster::metadata::{plan, topology};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_raft::types::{GroupId, NodeId};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::TransferLeadershipRequest;
use reckoner_runtime::internal::rpc::internal;
use reckoner_sdk::proto::{PlanReply, PlannedMove, SetNodeRequest};
use tokio::time::timeout;

/// Sets the desired state of a node, or tells what would come of it.
pub async fn set_node(context: &Arc<Context>, request: SetNodeRequest) -> Result<PlanReply, ApiError> {
    // A node that was started just now knows of none of the others.
    calls::latest_map(context).await?;
    let state = context.meta.state();
    if !state.is_founded() {
        return Err(ApiError::unavailable("this node has not received the cluster metadata yet; try again"));
    }

    let desired = match request.state.as_str() {
        "active" => NodeState::Active,
        "draining" => NodeState::Draining,
        "removed" => NodeState::Removed,
        other => {
            return Err(ApiError::invalid(format!(
                "'{other}' is not a valid node state; use active, draining or removed"
            )));
        }
    };
    let node = named(&state, &request.name)?;

    // A live node must be drained before its removal, and a replacement must be another active node.
    let mut risks = Vec::new();
    if desired == NodeState::Removed {
        let held = holds(&state, node.id);
        let answers = held > 0 && calls::hello(context, node).await.is_some();
        if answers {
            let detail = format!("node {} is still running and holds {held} replicas; drain it first", node.id);
            return Err(Refusal::new(Reason::InUse, detail).into());
        }
    }
    if !request.replacement.is_empty() {
        let other = named(&state, &request.replacement)?;
        if other.id == node.id || other.state() != NodeState::Active {
            let detail = format!(
                "node {} cannot replace node {}; the replacement must be a different node that is active",
                other.id, node.id
            );
            return Err(ApiError::invalid(detail));
        }
    }

    let command = Command::SetNode(SetNode { node: node.id, state: desired as i32 });
    // The same command on a copy of the map: what it says, and where replicas go then.
    let mut after = MetaState::clone(&state);
    let outcome = after.apply(&encode(command.clone())).map_err(ApiError::invalid)?;
    outcome.check()?;
    let planned = plan::placement(&after);
    let moves = moves(context, state.replicas(), &planned);

    // The operator is warned of shards that would lack replicas or lose their majority.
    for count in 0..REPLICAS_MAX {
        let few = planned.iter().filter(|row| row.nodes.len() == count).count();
        if few > 0 {
            risks.push(format!(
                "{few} shards will have only {count} of {REPLICAS_MAX} replicas until another node joins"
            ));
        }
    }
    if after.nodes().filter(|node| node.state() == NodeState::Active).count() == 2 {
        risks.push(
            "with only two active nodes, the cluster cannot tolerate the loss of either node, and the cluster \
             metadata depends on a single node; add a third node"
                .to_owned(),
        );
    }
    risks.extend(topology::zone_warnings(&after, &planned, &plan::meta_voters(&after, &meta_voters(context))));
    let majority_lost = state.replicas().iter().filter(|row| {
        let left = row.current.iter().filter(|held| **held != node.id).count();
        desired == NodeState::Removed && row.current.contains(&node.id) && left * 2 <= row.current.len()
    });
    for row in majority_lost {
        risks.push(format!(
            "shard {} would have no majority of replicas without node {}; bring the node back online first",
            row.shard, node.id
        ));
    }

    // A dry run gets the same reply, but proposes nothing.
    let changes = !outcome.unchanged || moves.iter().any(|planned| !same(&planned.from, &planned.to));
    let id = node.id;
    if !request.plan {
        rebalancer::propose(context, command).await?;
    }
    Ok(PlanReply { moves, risks, node: id, changes })
}

/// Warnings for `cluster status` if the cluster would not survive the loss of a zone.
pub(super) fn zone_warnings(context: &Context, state: &MetaState) -> Vec<String> {
    topology::zone_warnings(state, state.replicas(), &meta_voters(context))
}

fn meta_voters(context: &Context) -> Vec<u64> {
    context.meta.group().status().voters.iter().map(|node| node.0).collect()
}

/// Gives shards to the nodes that should lead them, or tells which.
pub async fn balance_leaders(context: &Arc<Context>, plan_only: bool) -> Result<PlanReply, ApiError> {
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let (mut moves, mut calls, mut risks) = (Vec::new(), Vec::new(), Vec::new());
    for row in state.replicas() {
        let Some(preferred) = row.nodes.first().copied() else { continue };
        let Some(leader) = leader_of(context, row) else {
            risks.push(format!("this node does not know the leader of shard {}", row.shard));
            continue;
        };
        if leader != preferred {
            let to = row.nodes.clone();
            let mut from = to.clone();
            from.sort_by_key(|node| *node != leader);
            moves.push(PlannedMove { shard: row.shard, from, to, bytes: None });
            calls.push(transfer_leadership(context, &state, row.shard, leader, preferred));
        }
    }
    if !plan_only {
        risks.extend(join_all(calls).await.into_iter().flatten());
    }
    Ok(PlanReply { changes: !moves.is_empty(), moves, risks, node: 0 })
}

/// Who leads a shard as far as this node knows.
fn leader_of(context: &Context, row: &ReplicasRow) -> Option<u64> {
    let shard = context.shards.get(ShardId(row.shard))?;
    Some(shard.group().status().leader?.0.0)
}

/// Asks the leader to transfer its leadership; what went wrong, if something did.
async fn transfer_leadership(
    context: &Arc<Context>,
    state: &MetaState,
    shard: u32,
    from: u64,
    to: u64,
) -> Option<String> {
    let failed = |why: String| Some(format!("node {from} remains the leader of shard {shard}: {why}"));
    let address = state.address(from).unwrap_or_default();
    let channel = match calls::channel(context, address) {
        Ok(channel) => channel,
        Err(error) => return failed(error.status().message().to_owned()),
    };
    let call = channel.unary(internal::TRANSFER_LEADERSHIP, TransferLeadershipRequest { shard, to });
    match timeout(shard_client::PATIENCE, call).await {
        Ok(Ok(_)) => None,
        Ok(Err(status)) => failed(status.message().to_owned()),
        Err(_) => failed(format!("{address} is not responding")),
    }
}

fn named<'a>(state: &'a MetaState, name: &str) -> Result<&'a NodeRow, ApiError> {
    let is_it = |node: &&NodeRow| node.address == name || name.parse() == Ok(node.id);
    state.nodes().find(is_it).ok_or_else(|| {
        let known: Vec<String> = state.nodes().map(|node| format!("{} at {}", node.id, node.address)).collect();
        let detail = format!("there is no node '{name}'; the nodes are {}", known.join(", "));
        Refusal::new(Reason::NotFound, detail).into()
    })
}

/// Replicas that a node holds or should hold.
pub fn holds(state: &MetaState, node: u64) -> u32 {
    state.replicas().iter().filter(|row| row.is_on(node)).count() as u32
}

/// The shards whose replicas would be elsewhere, or are not yet where they should be.
fn moves(context: &Context, now: &[ReplicasRow], then: &[ReplicasRow]) -> Vec<PlannedMove> {
    let differ = now.iter().zip(then).filter(|(now, then)| !same(&now.current, &then.nodes));
    let planned = differ.map(|(now, then)| {
        let bytes = context.host.find(GroupId(now.shard)).and_then(|group| group.snapshot_bytes());
        PlannedMove { shard: now.shard, from: now.current.clone(), to: then.nodes.clone(), bytes }
    });
    planned.collect()
}

fn same(a: &[u64], b: &[u64]) -> bool {
    let sorted = |nodes: &[u64]| {
        let mut nodes: Vec<NodeId> = nodes.iter().copied().map(NodeId).collect();
        nodes.sort_unstable();
        nodes
    };
    sorted(a) == sorted(b)
}
