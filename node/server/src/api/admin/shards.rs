//! Changing how many shards there are and which slots they have: plans, what they risk, and their word to the meta
//! group; and comparing the replicas of shards. Who follows a plan is
//! [`reckoner_cluster::background::moves::slot_migration`].

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use reckoner_cluster::background::moves::rebalancer;
use reckoner_cluster::metadata::command::{Command, SetLayout, encode};
use reckoner_cluster::metadata::layout::{self, LayoutChange, MOVE_SLOTS_MAX};
use reckoner_cluster::metadata::state::MetaState;
use reckoner_cluster::peers::calls;
use reckoner_cluster::peers::check_results::{Check, End};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_raft::types::GroupId;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::set_layout_request::Change;
use reckoner_sdk::proto::{
    CheckDifference, CheckShardsReply, LayoutReply, PlannedSlots, SetLayoutRequest, ShardCheck, ShardChecking,
};
use reckoner_shard::machine::command as shard_command;

/// How often a request is planned anew when the map changed meanwhile.
const PLANS_MAX: usize = 4;

/// Replicas of one node beyond which its groups take a share of its time even when they are idle.
const REPLICAS_COMFORTABLE: usize = 64;

/// Sets which shards should have which slots, or tells what would come of it.
pub async fn set_layout(context: &Arc<Context>, request: SetLayoutRequest) -> Result<LayoutReply, ApiError> {
    for _ in 1..PLANS_MAX {
        match plan_layout(context, &request).await {
            // An earlier sending of the same request, or another operator's, came between the plan and its word.
            Err(OutdatedPlan { error: ApiError::Refused(refusal), planned_on })
                if refusal.reason == Reason::InvalidValue =>
            {
                calls::latest_map(context).await?;
                if *context.meta.state() == *planned_on {
                    return Err(refusal.into());
                }
            }
            planned => return planned.map_err(ApiError::from),
        }
    }
    plan_layout(context, &request).await.map_err(ApiError::from)
}

async fn plan_layout(context: &Arc<Context>, request: &SetLayoutRequest) -> Result<LayoutReply, OutdatedPlan> {
    let unplanned = |error: ApiError| OutdatedPlan { error, planned_on: context.meta.state() };
    let change = match request.change {
        Some(Change::Scale(count)) => LayoutChange::Scale(count),
        Some(Change::Split(shard)) => LayoutChange::Split(shard),
        Some(Change::Merge(merge)) => LayoutChange::Merge { from: merge.from, into: merge.into },
        Some(Change::Move(slots)) => LayoutChange::Move { first: slots.first, last: slots.last, to: slots.to },
        Some(Change::Stop(_)) => LayoutChange::Stop,
        None => {
            return Err(unplanned(ApiError::invalid(
                "the request does not say how to change the shards; set one of `scale`, `split`, `merge`, `move` or \
                 `stop`",
            )));
        }
    };

    // Ids follow the last one that anybody has heard of.
    calls::latest_map(context).await.map_err(unplanned)?;
    let state = context.meta.state();
    // An answer that was lost: the rest of what came of it is what there is to tell.
    let change = if state.has_heard(&request.id) { None } else { Some(change) };
    let planned = match change {
        Some(change) => layout::layout(&state, change).map_err(|refusal| unplanned(refusal.into()))?,
        None => SetLayout { ranges: state.desired().to_vec(), ..SetLayout::default() },
    };
    let command = Command::SetLayout(SetLayout { change: request.id.clone(), ..planned });

    // The same command on a copy of the map: what it says, and where slots go then.
    let mut after = MetaState::clone(&state);
    let outcome = after.apply(&encode(command.clone())).map_err(|why| unplanned(ApiError::invalid(why)))?;
    outcome.check().map_err(|refusal| unplanned(refusal.into()))?;

    // The reply lists the moves, with sizes estimated from the snapshots on this node.
    let known = |shard: u32| context.host.find(GroupId(shard)).and_then(|group| group.snapshot_bytes());
    let moves = layout::planned(&after).into_iter().map(|slots| PlannedSlots {
        first: slots.first,
        last: slots.last,
        from: slots.from,
        to: slots.to,
        bytes: known(slots.from).map(|bytes| share(&state, slots.from, slots.last - slots.first + 1, bytes)),
    });
    let moves: Vec<PlannedSlots> = moves.collect();
    let has = |shard: &u32| after.desired().iter().any(|range| range.shard == *shard);
    let shards = |state: &MetaState| state.replicas().iter().map(|row| row.shard).collect::<BTreeSet<u32>>();
    let retired: Vec<u32> = shards(&after).into_iter().filter(|shard| !has(shard)).collect();
    let reply = LayoutReply {
        created: shards(&after).difference(&shards(&state)).copied().collect(),
        risks: risks(&after, &moves),
        changes: !outcome.unchanged || !moves.is_empty() || !retired.is_empty(),
        retired,
        moves,
    };

    if !request.plan {
        match rebalancer::propose(context, command).await {
            Ok(_) => (),
            Err(error) => return Err(OutdatedPlan { error, planned_on: state }),
        }
    }
    Ok(reply)
}

/// A request that was not taken, with the map that it was planned on.
struct OutdatedPlan {
    error: ApiError,
    planned_on: Arc<MetaState>,
}

impl From<OutdatedPlan> for ApiError {
    fn from(unheard: OutdatedPlan) -> ApiError {
        unheard.error
    }
}

/// Begins to compare the replicas of shards, of all where none is named.
pub async fn check(context: &Arc<Context>, shards: &[u32]) -> Result<CheckShardsReply, ApiError> {
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let known: Vec<u32> = state.replicas().iter().map(|row| row.shard).collect();
    if let Some(unknown) = shards.iter().find(|shard| !known.contains(shard)) {
        let detail = format!("there is no shard {unknown}; the cluster's status lists the shards");
        return Err(Refusal::new(Reason::NotFound, detail).with_next_step(NextStep::ShowCluster).into());
    }
    let desired = if shards.is_empty() { known } else { shards.to_vec() };
    let begun = join_all(desired.into_iter().map(|shard| async move {
        match shard_client::execute(context, ShardId(shard), &[shard_command::Command::Digest]).await {
            Ok((_, position)) => ShardChecking { shard, index: position.index, error: String::new() },
            Err(error) => ShardChecking { shard, index: 0, error: error.status().message().to_owned() },
        }
    }));
    Ok(CheckShardsReply { shards: begun.await })
}

/// A comparison of replicas as clients see it.
pub fn check_out(shard: ShardId, check: &Check) -> ShardCheck {
    let differ = check.differ.iter().map(|(node, difference)| CheckDifference {
        node: *node,
        slots: difference.slots.iter().map(|slot| slot.0.into()).collect(),
        rest: difference.rest,
    });
    let result = match check.end {
        End::Running => "running",
        End::Equal if check.differ.is_empty() => "equal",
        End::Equal | End::Wrong => "different",
        End::Split => "split",
        End::Untold => "untold",
    };
    ShardCheck {
        index: check.index,
        at_ns: check.at.0,
        result: result.to_owned(),
        equal: check.equal.clone(),
        differ: differ.collect(),
        silent: check.silent.clone(),
        error: check.difference(shard).unwrap_or_default(),
    }
}

/// The share that some slots have of what a shard holds.
fn share(state: &MetaState, shard: u32, slots: u32, bytes: u64) -> u64 {
    let own = state.ranges().iter().filter(|range| range.shard == shard);
    let all: u32 = own.map(|range| range.last - range.first + 1).sum();
    bytes * u64::from(slots) / u64::from(all.max(1))
}

fn risks(after: &MetaState, moves: &[PlannedSlots]) -> Vec<String> {
    let mut risks = Vec::new();
    if !moves.is_empty() {
        risks.push(format!(
            "customers move between shards in groups of up to {MOVE_SLOTS_MAX} slots (partitions); while a group \
             moves, its usage and reads are paused and clients retry; documents are applied between moves"
        ));
    }
    for node in after.nodes() {
        let held = after.replicas().iter().filter(|row| row.nodes.contains(&node.id)).count();
        if held > REPLICAS_COMFORTABLE {
            risks.push(format!(
                "node {} would hold {held} replicas; more than {REPLICAS_COMFORTABLE} replicas slow a node down",
                node.id
            ));
        }
    }
    risks
}
