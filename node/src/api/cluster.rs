//! The cluster service: status, routes, apply jobs. What nodes ask each other is in `internal.rs`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::stream::BoxStream;
use prost::Message as _;
use reckoner_client::proto::cluster_client::ClusterClient;
use reckoner_client::proto::cluster_server::Cluster;
use reckoner_client::proto::{
    ApplyReply, ApplyRequest, BackupReply, BackupRequest, BalanceLeadersRequest, CheckShardsReply, CheckShardsRequest,
    ContentsPart, ContentsRequest, ImagePart, ImageRequest, InitReply, InitRequest, JobReply, JobRequest, JobStep,
    LayoutReply, NodeRoute, NodeStatus, PlanReply, ReplicaStatus, RoutesReply, RoutesRequest, SetLayoutRequest,
    SetNodeRequest, ShardRoute, ShardStatus, SlotRange, StatusReply, StatusRequest,
};
use reckoner_shard::base::id::ShardId;
use reckoner_shard::base::refusal::{Reason, Refusal};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status, async_trait};

use super::health::{self, ClusterFacts, Finding, ObservedNode, Votes};
use super::{backup, nodes, shards};
use crate::apply::job;
use crate::base::error::{ApiError, refusal_out};
use crate::base::internal::internal_client::InternalClient;
use crate::base::internal::{DescribeRequest, HealthRequest};
use crate::peers::blobs;
use crate::peers::calls::{self, channel};
use crate::peers::channel::PeerChannel;
use crate::routing::context::Context;
use crate::routing::shard_client;
use crate::store::content::Hash;
use crate::tables::command::{Command, JobRow, NodeRow, NodeState, OpenJob, RangeRow, ReplicasRow, StepState};
use crate::tables::plan;

/// The longest that a job is waited for in one call.
const JOB_WAIT_MAX: Duration = Duration::from_secs(50);

/// How long a forwarded call may take.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a job waits for slots on their way: as long as they may take.
const MOVES_PATIENCE: Duration = Duration::from_secs(12);

/// How long another node may take to say how a shard is.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The same for its replica here.
const VIEW_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a node that answers for the cluster looks for what changed last.
const LATEST_TIMEOUT: Duration = Duration::from_millis(500);

/// Longest id of a job, in bytes.
const JOB_ID_BYTES_MAX: usize = 128;

/// The service of the cluster.
pub struct ClusterService(pub Arc<Context>);

impl ClusterService {
    /// The meta group's leader, when it is another node.
    fn meta_elsewhere(&self) -> Result<Option<ClusterClient<PeerChannel>>, ApiError> {
        if self.0.meta.leads() {
            return Ok(None);
        }
        let (_, address) = self
            .0
            .meta
            .leader()
            .filter(|(node, _)| *node != self.0.node)
            .ok_or_else(|| ApiError::unavailable("nobody leads the meta group now; try again"))?;
        let client = ClusterClient::new(calls::channel(&self.0, &address)?)
            .max_decoding_message_size(calls::MESSAGE_BYTES_MAX)
            .max_encoding_message_size(calls::MESSAGE_BYTES_MAX);
        Ok(Some(client))
    }

    /// Opens a job here, on the meta group's leader: everything is checked before anything is kept.
    async fn open_job(&self, request: ApplyRequest) -> Result<ApplyReply, ApiError> {
        let context = &self.0;
        let id = request.job;
        if id.is_empty() || id.len() > JOB_ID_BYTES_MAX {
            return Err(ApiError::invalid(format!("a job's id has 1 to {JOB_ID_BYTES_MAX} bytes; choose one")));
        }
        let documents = job::parse(request.documents)?;
        let _turn = context.turns.wait();
        // A leader of late may not have applied yet what one before it recorded.
        calls::latest_map(context).await?;
        self.no_moves().await?;
        let map = context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is being founded; try again"))?;
        let state = context.meta.state();
        if state.job(&id).is_none() {
            // The document of a price list that the cluster has may have been lost: here it is again.
            let is_known = |hash: &Hash| state.catalogues().iter().any(|row| row.hash == hash.as_slice());
            for document in documents.iter().filter(|document| is_known(&document.hash)) {
                blobs::keep(context, document.hash, document.bytes.clone()).await?;
            }
            job::check(context, &documents).await?;
        }
        for document in &documents {
            blobs::keep(context, document.hash, document.bytes.clone()).await?;
        }
        let command = Command::OpenJob(OpenJob { job: Some(job::plan(&id, &documents, &map)) });
        let outcome = context.meta.propose(command).await;
        let outcome = outcome.map_err(|error| ApiError::of_group(error, 0, map.epoch))?;
        if let Some(reason) = Reason::from_number(outcome.refusal as u8) {
            return Err(Refusal::new(reason, outcome.detail).into());
        }
        Ok(ApplyReply { job: id })
    }

    /// Waits until no slot is on its way: the steps of a job go to the shards that have the slots now.
    async fn no_moves(&self) -> Result<(), ApiError> {
        let mut seen = self.0.meta.watch();
        let settled = timeout(MOVES_PATIENCE, seen.wait_for(|state| state.moves().is_empty())).await;
        let late = || ApiError::unavailable("slots are on their way between shards; try again");
        settled.map_err(|_| late())?.map(|_| ()).map_err(|_| late())
    }

    fn job_out(&self, job: &JobRow) -> JobReply {
        let next = job.next_step();
        let waits = self.0.waits.of(&job.id);
        let steps: Vec<JobStep> = job
            .steps
            .iter()
            .enumerate()
            .map(|(at, step)| {
                let refused = Reason::from_number(step.refusal as u8);
                let waiting = if Some(at) == next { waits.clone().unwrap_or_default() } else { String::new() };
                JobStep {
                    name: step.name.clone(),
                    state: state_word(step.state()).to_owned(),
                    detail: if step.state() == StepState::Waiting { waiting } else { step.detail.clone() },
                    refusal: refused.map(|reason| refusal_out(&Refusal::new(reason, step.detail.clone()))),
                    shard: step.shard,
                    document: job.documents.get(step.document as usize).map(|document| document.place),
                }
            })
            .collect();
        let refused = job.steps.iter().any(|step| step.state() == StepState::Refused);
        let state = match (next, refused) {
            (Some(_), _) => "running",
            (None, true) => "refused",
            (None, false) => "done",
        };
        JobReply { state: state.to_owned(), steps }
    }
}

/// How a shard is: from this node's replica, else from a node that has one, else what the map says.
async fn shard_status(context: &Arc<Context>, row: &ReplicasRow) -> ShardStatus {
    if let Some(status) = shard_here(context, row.shard).await {
        return status;
    }
    let request = DescribeRequest { shard: row.shard };
    let asked =
        shard_client::ask_holder(
            context,
            ShardId(row.shard),
            |mut client| async move { client.describe(request).await },
        );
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
        wanted: row.nodes.clone(),
        moving: !row.held.is_empty() && !row.is_settled(),
        ..ShardStatus::default()
    }
}

fn holders(row: &ReplicasRow) -> Vec<u64> {
    let mut holders = sorted(&[&row.held[..], &row.nodes].concat());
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
        hierarchies: totals.hierarchies,
        counters: totals.counters,
        records: totals.records,
        ids_bytes_max: totals.ids_bytes_max,
        ids_bytes_used: totals.ids_bytes_used,
        check: context.checks.last(ShardId(id)).map(|check| shards::check_out(ShardId(id), &check)),
        ..shard_in_map(context, row)
    })
}

/// Who votes in a shard, as far as that is known.
fn votes(shard: &ShardStatus) -> Votes {
    let is_voter = |replica: &&ReplicaStatus| !matches!(replica.role.as_str(), "learner" | "waiting");
    let voters = shard.replicas.iter().filter(is_voter).map(|replica| replica.node).collect();
    Votes { shard: shard.id, voters, leader: shard.leader_node }
}

fn state_word(state: StepState) -> &'static str {
    match state {
        StepState::Waiting => "waiting",
        StepState::Done => "done",
        StepState::Refused => "refused",
    }
}

#[async_trait]
impl Cluster for ClusterService {
    async fn status(&self, _request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        let context = &self.0;
        // Who watches a change must not be told of the time before it.
        let current = timeout(LATEST_TIMEOUT, calls::latest_map(context)).await.is_ok_and(|latest| latest.is_ok());
        let state = context.meta.state();
        // The planner follows a change a moment later.
        let planned = plan::placement(&state);
        let shards = state.replicas().iter().zip(&planned).map(|(row, planned)| async move {
            let mut status = shard_status(context, row).await;
            status.moving |= !row.held.is_empty() && sorted(&row.nodes) != sorted(&planned.nodes);
            status
        });
        let nodes = state.nodes().map(|node| async move {
            let (hello, findings) = tokio::join!(calls::hello(context, node), health(context, node));
            (node, hello, ObservedNode { node: node.id, address: node.address.clone(), findings })
        });
        let (shards, nodes) = tokio::join!(join_all(shards), join_all(nodes));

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
            }
        });
        let told = told.collect();
        let health = health::of_cluster(&ClusterFacts {
            is_founded: state.is_founded(),
            nodes: nodes.into_iter().map(|(_, _, seen)| seen).collect(),
            shards: shards.iter().map(votes).collect(),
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
        }))
    }

    async fn routes(&self, _request: Request<RoutesRequest>) -> Result<Response<RoutesReply>, Status> {
        let state = self.0.meta.state();
        if !state.is_founded() {
            return Err(ApiError::unavailable("the cluster is being founded; try again").into());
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

    async fn init(&self, _request: Request<InitRequest>) -> Result<Response<InitReply>, Status> {
        let cluster = format!("{:032x}", self.0.cluster);
        Ok(Response::new(InitReply { cluster, node: self.0.node, already: true }))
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

    async fn backup(&self, _request: Request<BackupRequest>) -> Result<Response<BackupReply>, Status> {
        Ok(Response::new(backup::tables(&self.0).await?))
    }

    type ImageStream = BoxStream<'static, Result<ImagePart, Status>>;

    async fn image(&self, request: Request<ImageRequest>) -> Result<Response<Self::ImageStream>, Status> {
        Ok(Response::new(backup::image(&self.0, request.into_inner()).await?))
    }

    type ContentsStream = BoxStream<'static, Result<ContentsPart, Status>>;

    async fn contents(&self, request: Request<ContentsRequest>) -> Result<Response<Self::ContentsStream>, Status> {
        Ok(Response::new(backup::contents(&self.0, request.into_inner()).await?))
    }

    async fn check_shards(&self, request: Request<CheckShardsRequest>) -> Result<Response<CheckShardsReply>, Status> {
        Ok(Response::new(shards::check(&self.0, &request.into_inner().shards).await?))
    }

    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyReply>, Status> {
        if let Some(mut leader) = self.meta_elsewhere()? {
            let mut forwarded = Request::new(request.into_inner());
            forwarded.set_timeout(FORWARD_TIMEOUT);
            return leader.apply(forwarded).await;
        }
        let voters = || self.0.meta.group().status().voters.iter().map(|node| node.0).collect();
        self.0.disks.admit(voters).map_err(ApiError::from)?;
        Ok(Response::new(self.open_job(request.into_inner()).await?))
    }

    async fn job(&self, request: Request<JobRequest>) -> Result<Response<JobReply>, Status> {
        let request = request.into_inner();
        if let Some(mut leader) = self.meta_elsewhere()? {
            return leader.job(request).await;
        }
        // A job that was opened under the leader before is no unknown one.
        calls::latest_map(&self.0).await?;
        let deadline = Instant::now() + Duration::from_millis(request.wait_ms.into()).min(JOB_WAIT_MAX);
        let mut seen = self.0.meta.watch();
        loop {
            let state = seen.borrow_and_update().clone();
            let Some(job) = state.job(&request.job) else {
                let detail = format!("there is no job '{}', or it ended long ago", request.job);
                return Err(ApiError::Refused(Refusal::new(Reason::NotFound, detail)).into());
            };
            let left = deadline.saturating_duration_since(Instant::now());
            // Nothing changes any more on a node whose meta group has stopped.
            if job.ended() || left.is_zero() || !matches!(timeout(left, seen.changed()).await, Ok(Ok(()))) {
                let state = self.0.meta.state();
                let job = state.job(&request.job).unwrap_or(job);
                return Ok(Response::new(self.job_out(job)));
            }
        }
    }
}

/// How long a node may take to say how it is: one that is busy is not lost.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// What is wrong with a node by its own word; `None` where it does not answer.
pub async fn health(context: &Context, node: &NodeRow) -> Option<Vec<Finding>> {
    if node.id == context.node {
        return Some(context.findings());
    }
    let mut client = InternalClient::new(channel(context, &node.address).ok()?);
    let reply = timeout(HEALTH_TIMEOUT, client.health(HealthRequest {})).await.ok()?.ok()?.into_inner();
    let findings = reply.findings.into_iter().map(Finding::from_wire);
    (reply.node == node.id).then(|| findings.collect())
}
