//! The cluster service: status, routes, and what operators change. What nodes ask each other is in `internal.rs`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use prost::Message as _;
use reckoner_cluster::metadata::command::{NodeRow, NodeState, RangeRow, ReplicasRow};
use reckoner_cluster::metadata::plan;
use reckoner_cluster::peers::calls::{self, channel};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{DescribeRequest, HealthRequest};
use reckoner_sdk::proto::rpc::cluster::Cluster;
use reckoner_sdk::proto::rpc::founding::Founding;
use reckoner_sdk::proto::{
    BackupReply, BackupRequest, BalanceLeadersRequest, CheckShardsReply, CheckShardsRequest, ContentsPart,
    ContentsRequest, DemoNode, ForgetProducerReply, ForgetProducerRequest, ImagePart, ImageRequest, InitReply,
    InitRequest, LayoutReply, NodeRoute, NodeStatus, PlanReply, ReplicaStatus, RoutesReply, RoutesRequest,
    SetLayoutRequest, SetNodeRequest, ShardRoute, ShardStatus, SlotRange, StatusReply, StatusRequest,
};
use tokio::time::timeout;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::health::{self, ClusterFacts, Finding, ObservedNode, Votes};
use super::{backup, backup_status, nodes, shards, warnings};
use crate::access::caller;

/// How long another node may take to say how a shard is.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The same for its replica here.
const VIEW_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a node that answers for the cluster looks for what changed last.
const LATEST_TIMEOUT: Duration = Duration::from_millis(500);

/// The service of the cluster.
pub struct ClusterService(pub Arc<Context>);

/// How a shard is: from this node's replica, else from a node that has one, else what the map says.
async fn shard_status(context: &Arc<Context>, row: &ReplicasRow) -> ShardStatus {
    if let Some(status) = shard_here(context, row.shard).await {
        return status;
    }
    let request = DescribeRequest { shard: row.shard };
    let asked = shard_client::ask_holder(context, ShardId(row.shard), internal::DESCRIBE, request);
    if let Ok(Ok(reply)) = timeout(DESCRIBE_TIMEOUT, asked).await
        && let Ok(status) = ShardStatus::decode(reply.status)
    {
        return status;
    }
    let replicas = holders(row).into_iter().map(|node| ReplicaStatus { node, role: "unknown".to_owned(), matched: 0 });
    ShardStatus { replicas: replicas.collect(), ..shard_in_map(context, row) }
}

/// What the map says of a shard.
fn shard_in_map(context: &Context, row: &ReplicasRow) -> ShardStatus {
    let ranges = context.meta.map().map(|map| map.slots_of(ShardId(row.shard))).unwrap_or_default();
    ShardStatus {
        id: row.shard,
        slots: ranges.iter().map(|range| range.count() as u32).sum(),
        desired: row.nodes.clone(),
        moving: !row.current.is_empty() && !row.is_stable(),
        ..ShardStatus::default()
    }
}

fn holders(row: &ReplicasRow) -> Vec<u64> {
    let mut holders = sorted(&[&row.current[..], &row.nodes].concat());
    holders.dedup();
    holders
}

fn sorted(nodes: &[u64]) -> Vec<u64> {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes
}

/// How a shard is by its replica here; `None` where there is none, or where it is too busy to say so: one that reads
/// the log of its past has other things to do than to tell of them.
pub(super) async fn shard_here(context: &Arc<Context>, id: u32) -> Option<ShardStatus> {
    let state = context.meta.state();
    let row = state.replicas().iter().find(|row| row.shard == id)?;
    let shard = context.shards.get(ShardId(id))?;

    // The roles and the progress of all replicas come from this node's Raft status.
    let status = shard.group().status();
    let leader = status.leader.as_ref().map_or(0, |(node, _)| node.0);
    let replica = |node: u64| {
        let id = reckoner_raft::types::NodeId(node);
        let role = match node {
            _ if node == leader => "leader",
            _ if status.voters.contains(&id) => "voter",
            _ if status.learners.contains(&id) => "learner",
            _ => "waiting",
        };
        let own = (node == context.node).then_some(status.last_log).flatten();
        let matched = own.or(status.matched.get(&id).copied().flatten()).unwrap_or(0);
        ReplicaStatus { node, role: role.to_owned(), matched }
    };
    // A lost node may still be a member though the map gives it nothing any more.
    let members = status.voters.union(&status.learners).map(|node| node.0).chain(holders(row));
    let replicas = members.collect::<BTreeSet<u64>>().into_iter().map(replica).collect();

    let totals = timeout(VIEW_TIMEOUT, shard.totals()).await.ok()?.unwrap_or_default();
    Some(ShardStatus {
        leader_node: leader,
        term: status.term,
        committed: status.committed.unwrap_or(0),
        applied: status.applied.map_or(0, |position| position.index),
        replicas,
        customers: totals.hierarchies,
        counters: totals.counters,
        records: totals.records,
        ids_bytes_max: totals.ids_bytes_max,
        ids_bytes_used: totals.ids_bytes_used,
        check: context.checks.last(ShardId(id)).map(|check| shards::check_out(ShardId(id), &check)),
        ..shard_in_map(context, row)
    })
}

/// A replica names its last leader until the next election, even if that node is down.
fn forget_leader(shard: &mut ShardStatus, node: u64) {
    if shard.leader_node == node {
        shard.leader_node = 0;
        let leaders = shard.replicas.iter_mut().filter(|replica| replica.node == node);
        leaders.for_each(|replica| "voter".clone_into(&mut replica.role));
    }
}

/// Who votes in a shard, as far as that is known.
fn votes(shard: &ShardStatus) -> Votes {
    let is_voter = |replica: &&ReplicaStatus| !matches!(replica.role.as_str(), "learner" | "waiting");
    let voters = shard.replicas.iter().filter(is_voter).map(|replica| replica.node).collect();
    Votes { shard: shard.id, voters, leader: shard.leader_node }
}

impl Founding for ClusterService {
    async fn init(&self, _request: Request<InitRequest>) -> Result<Response<InitReply>, Status> {
        let cluster = format!("{:032x}", self.0.cluster);
        Ok(Response::new(InitReply { cluster, node: self.0.node, already: true }))
    }
}

impl Cluster for ClusterService {
    async fn switch_demo_node(&self, request: Request<DemoNode>) -> Result<Response<DemoNode>, Status> {
        let no_demo = || {
            ApiError::from(Refusal::new(
                Reason::NotFound,
                "nodes can be stopped and started through the API only in the demo cluster",
            ))
        };
        self.0.demo_node.get().ok_or_else(no_demo)?.1.send_replace(request.get_ref().runs);
        Ok(Response::new(request.into_inner()))
    }

    async fn status(&self, _request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        let context = &self.0;
        // Who watches a change must not be told of the time before it.
        let current = timeout(LATEST_TIMEOUT, calls::latest_map(context)).await.is_ok_and(|latest| latest.is_ok());
        let state = context.meta.state();
        // The planner follows a change a moment later.
        let planned = plan::placement(&state);
        // Any shard may still move to a new node whose zone is not known yet.
        let is_provisional = state.nodes().any(|node| state.awaits_topology(node));
        let shards = state.replicas().iter().zip(&planned).map(|(row, planned)| async move {
            let mut status = shard_status(context, row).await;
            status.moving |=
                is_provisional || (!row.current.is_empty() && sorted(&row.nodes) != sorted(&planned.nodes));
            status
        });
        let nodes = state.nodes().map(|node| async move {
            let (hello, findings) = tokio::join!(calls::hello(context, node), health(context, node));
            (node, hello, ObservedNode { node: node.id, address: node.address.clone(), findings })
        });
        let reports = warnings::collect_reports(context);
        let backup = backup_status::backup_warning(context);
        let (mut shards, nodes, reports, backup) = tokio::join!(join_all(shards), join_all(nodes), reports, backup);
        // The health judges an unreachable leader itself, because other nodes may still reach it.
        let votes = shards.iter().map(votes).collect();
        for (node, ..) in nodes.iter().filter(|(_, hello, seen)| hello.is_none() && seen.findings.is_none()) {
            shards.iter_mut().for_each(|shard| forget_leader(shard, node.id));
        }

        let told = nodes.iter().map(|(node, hello, seen)| {
            let (version, clock_offset_ms) = hello.clone().unwrap_or_default();
            NodeStatus {
                id: node.id,
                address: node.address.clone(),
                reachable: seen.findings.is_some(),
                version,
                clock_offset_ms,
                leads: shards.iter().filter(|shard| shard.leader_node == node.id).map(|shard| shard.id).collect(),
                state: if node.state() == NodeState::Draining { "draining" } else { "active" }.to_owned(),
                replicas: nodes::holds(&state, node.id),
                zone: node.zone.clone(),
                weight: node.effective_weight(),
            }
        });
        let told: Vec<NodeStatus> = told.collect();
        let unreachable: Vec<u64> = told.iter().filter(|node| !node.reachable).map(|node| node.id).collect();
        let health = health::of_cluster(&ClusterFacts {
            is_founded: state.is_founded(),
            nodes: nodes.into_iter().map(|(_, _, seen)| seen).collect(),
            shards: votes,
            slots_halted: state.halted().to_owned(),
        });
        let slots_moving = state.moves().iter().map(|row| row.last - row.first + 1).sum();
        Ok(Response::new(StatusReply {
            health: health.grade.to_owned(),
            complete: health.is_complete(),
            reasons: health.findings.iter().map(Finding::to_string).collect(),
            nodes: told,
            shards,
            map_epoch: state.epoch(),
            node: context.node,
            slots_to_move: state.slots_to_move(),
            slots_moving,
            halted: state.halted().to_owned(),
            current,
            warnings: warnings::of_cluster(context, &reports, &unreachable).into_iter().chain(backup).collect(),
            last_backup_ns: state.access().backup_ns(),
            restore: backup_status::restore_status(context),
        }))
    }

    async fn forget_producer(
        &self,
        request: Request<ForgetProducerRequest>,
    ) -> Result<Response<ForgetProducerReply>, Status> {
        Ok(Response::new(warnings::forget_producer(&self.0, &request.into_inner().producer).await?))
    }

    async fn routes(&self, _request: Request<RoutesRequest>) -> Result<Response<RoutesReply>, Status> {
        let state = self.0.meta.state();
        if !state.is_founded() {
            return Err(ApiError::unavailable("the cluster is still being initialised; try again").into());
        }
        let shards = state.replicas().iter().map(|row| {
            let status = self.0.shards.get(ShardId(row.shard)).map(|shard| shard.group().status()).unwrap_or_default();
            ShardRoute {
                shard: row.shard,
                leader_node: status.leader.map_or(0, |(node, _)| node.0),
                term: status.term,
                replicas: row.nodes.clone(),
            }
        });
        let range = |row: &RangeRow| SlotRange { first: row.first, last: row.last, shard: row.shard };
        let node = |row: &NodeRow| NodeRoute { node: row.id, address: row.address.clone() };
        Ok(Response::new(RoutesReply {
            map_epoch: state.epoch(),
            ranges: state.ranges().iter().map(range).collect(),
            shards: shards.collect(),
            nodes: state.nodes().map(node).collect(),
            cluster: state.cluster().map(|cluster| format!("{cluster:032x}")).unwrap_or_default(),
        }))
    }

    async fn set_node(&self, request: Request<SetNodeRequest>) -> Result<Response<PlanReply>, Status> {
        Ok(Response::new(nodes::set_node(&self.0, request.into_inner()).await?))
    }

    async fn balance_leaders(&self, request: Request<BalanceLeadersRequest>) -> Result<Response<PlanReply>, Status> {
        Ok(Response::new(nodes::balance_leaders(&self.0, request.into_inner().plan).await?))
    }

    async fn set_layout(&self, request: Request<SetLayoutRequest>) -> Result<Response<LayoutReply>, Status> {
        Ok(Response::new(shards::set_layout(&self.0, request.into_inner()).await?))
    }

    async fn backup(&self, request: Request<BackupRequest>) -> Result<Response<BackupReply>, Status> {
        Ok(Response::new(backup::tables(&self.0, request.into_inner().completed).await?))
    }

    async fn image(&self, request: Request<ImageRequest>) -> Result<Response<BoxStream<ImagePart>>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(caller.while_valid(&self.0, backup::image(&self.0, request).await?)))
    }

    async fn contents(&self, request: Request<ContentsRequest>) -> Result<Response<BoxStream<ContentsPart>>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(caller.while_valid(&self.0, backup::contents(&self.0, request).await?)))
    }

    async fn check_shards(&self, request: Request<CheckShardsRequest>) -> Result<Response<CheckShardsReply>, Status> {
        Ok(Response::new(shards::check(&self.0, &request.into_inner().shards).await?))
    }
}

/// How long a node may take to say how it is: one that is busy is not lost.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// What is wrong with a node by its own word; `None` where it does not answer.
pub async fn health(context: &Context, node: &NodeRow) -> Option<Vec<Finding>> {
    if node.id == context.node {
        return Some(health::findings(context));
    }
    let client = channel(context, &node.address).ok()?;
    let reply = timeout(HEALTH_TIMEOUT, client.unary(internal::HEALTH, HealthRequest {})).await.ok()?.ok()?;
    let findings = reply.findings.into_iter().map(Finding::from_wire);
    (reply.node == node.id).then(|| findings.collect())
}
