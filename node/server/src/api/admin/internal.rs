//! The service between nodes: commands for a shard's leader, read indexes, fold hashes, ids for new nodes, leaders that
//! hand over. Who may call it is checked in `gate`; here nobody is trusted to ask for what makes sense.

use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream;
use prost::Message as _;
use reckoner_cluster::apply::job::DOCUMENT_BYTES_MAX;
use reckoner_cluster::apply::{opening, rehearsal};
use reckoner_cluster::background::archive::{location, outboxes};
use reckoner_cluster::background::moves::rebalancer;
use reckoner_cluster::metadata::access_rows::AccessChange;
use reckoner_cluster::metadata::command as meta;
use reckoner_cluster::metadata::command::{Command as MetaCommand, NodeState};
use reckoner_cluster::metadata::commerce::CommerceChange;
use reckoner_cluster::metadata::survival::Former;
use reckoner_cluster::peers::{blobs, calls, contents};
use reckoner_cluster::replica::folds::FoldTask;
use reckoner_cluster::replica::plain_folds;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::roster::{self, Page, RosterQuery};
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_cluster::routing::usage::authorizations;
use reckoner_cluster::routing::{directory, epochs, identity_check, lost_bills, numbers, payer_search, shard_facts};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_raft::machine::Position;
use reckoner_raft::types::NodeId;
use reckoner_runtime::config::Member;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal::Internal;
use reckoner_runtime::internal::{
    AuthorizationAnswers, AuthorizationCalls, BacklogsReply, BacklogsRequest, CheckArchiveReply, CheckArchiveRequest,
    CheckIdentityReply, CheckIdentityRequest, CompletenessReply, CompletenessRequest, ContentsPart, ContentsRequest,
    DescribeReply, DescribeRequest, DigestReply, DigestRequest, ExecuteReply, ExecuteRequest, FindPayersReply,
    FindPayersRequest, FoldId, FoldedReply, FoldedRequest, ForgetActivityReply, ForgetActivityRequest, HealthReply,
    HealthRequest, HelloReply, HelloRequest, JoinReply, JoinRequest, LostBillsReply, LostBillsRequest, MembersReply,
    MembersRequest, NumbersReply, NumbersRequest, OpenJobReply, OpenJobRequest, OutboxReply, OutboxRequest,
    PlainFoldId, ProposeReply, ProposeRequest, ReadIndexReply, ReadIndexRequest, RehearseReply, RehearseRequest,
    RequestErasureReply, RequestErasureRequest, RootsPart, RootsRequest, ShardFactsReply, ShardFactsRequest, SlotHash,
    StageBlobReply, StageBlobRequest, TransferLeadershipReply, TransferLeadershipRequest,
};
use reckoner_sdk::task;
use reckoner_shard::machine::admissible::Proposer;
use reckoner_shard::machine::command::Outcome;
use reckoner_shard::machine::encoding::codec::{self, Entry};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::health;
use super::health::Finding;
use super::{cluster, warnings};
use crate::api::wire;

/// How long the leader may look for its majority.
const BARRIER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// How long a new leader may take to be known.
const LEADER_TRANSFER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

/// Longest address of a node; a host name has 253 bytes at most.
const ADDRESS_BYTES_MAX: usize = 300;

/// The service between nodes.
pub struct InternalService(pub Arc<Context>);

impl InternalService {
    async fn barrier(&self, shard: u32) -> Result<Position, ApiError> {
        let epoch = self.0.meta.state().epoch();
        let group = match shard {
            0 => self.0.meta.group().clone(),
            _ => shard_client::replica(&self.0, ShardId(shard))?.group().clone(),
        };
        group.read_barrier(BARRIER_TIMEOUT).await.map_err(|error| ApiError::of_group(error, shard, epoch))
    }
}

fn accounts_in(names: &[String]) -> Result<Vec<AccountId>, ApiError> {
    names.iter().map(|name| AccountId::new(name).map_err(|error| ApiError::invalid(error.to_string()))).collect()
}

fn tasks_in(asked: &[FoldId]) -> Result<Vec<FoldTask>, ApiError> {
    let read = |asked: &FoldId| {
        let root = AccountId::new(&asked.root).map_err(|error| ApiError::invalid(error.to_string()))?;
        let cycle = CycleId::from_ordinal(asked.cycle)
            .ok_or_else(|| ApiError::invalid(format!("cycle {} is out of range", asked.cycle)))?;
        Ok(FoldTask { root, cycle, run: asked.run })
    };
    asked.iter().map(read).collect()
}

/// What nodes that do not lead the meta group have to tell it. All else follows from what its leader knows.
fn is_for_any_node(command: &MetaCommand) -> bool {
    use MetaCommand::{Access, Commerce, ConfirmVoters, Decide, Finished, Join, PutNode, SetLayout, SetNode};
    if let Commerce(change) = command {
        return serde_json::from_slice::<CommerceChange>(change).is_ok();
    }
    matches!(
        command,
        Access(AccessChange { change: Some(_) })
            | Join(_)
            | PutNode(_)
            | SetNode(_)
            | SetLayout(_)
            | ConfirmVoters(_)
            | Decide(_)
            | Finished(_)
            | MetaCommand::ReserveNumbers(_)
            | MetaCommand::ResumeNumbering(_)
            | MetaCommand::SetTopology(_)
    )
}

impl Internal for InternalService {
    async fn read_index(&self, request: Request<ReadIndexRequest>) -> Result<Response<ReadIndexReply>, Status> {
        let position = self.barrier(request.into_inner().shard).await?;
        Ok(Response::new(ReadIndexReply { index: position.index, term: position.term }))
    }

    async fn folded(&self, request: Request<FoldedRequest>) -> Result<Response<FoldedReply>, Status> {
        let request = request.into_inner();
        let shard = shard_client::replica(&self.0, ShardId(request.shard))?;
        let mut hashes = Vec::with_capacity(request.tasks.len());
        let mut new = Vec::new();
        for task in tasks_in(&request.tasks)? {
            let digest = match shard.folds().result(&task) {
                None => {
                    new.push(task);
                    None
                }
                Some(result) => result.and_then(Result::ok).map(|own| own.digest.to_vec().into()),
            };
            hashes.push(digest.unwrap_or_default());
        }
        let mut new_slots = Vec::new();
        for PlainFoldId { slot, cut, numbers } in &request.plain {
            let slot = Slot(u16::try_from(*slot).map_err(|error| ApiError::invalid(error.to_string()))?);
            let result = shard.plain_folds().result(slot, *cut);
            new_slots.extend(result.is_none().then_some(slot));
            let digests = result.flatten().and_then(|bills| plain_folds::digests(&bills, numbers));
            hashes.push(digests.unwrap_or_default().into());
        }

        if !new.is_empty() || !new_slots.is_empty() {
            // A replica that waits for its disk must not hold up the leader, which asks again.
            task::spawn(async move {
                let Ok(Ok(read)) = tokio::time::timeout(calls::CALL_TIMEOUT, shard.view(None)).await else { return };
                shard.folds().begin(&read.view, new.iter().map(|task| (&task.root, task.cycle)));
                shard.plain_folds().begin(&read.view, new_slots);
            });
        }
        Ok(Response::new(FoldedReply { hashes }))
    }

    async fn digest(&self, request: Request<DigestRequest>) -> Result<Response<DigestReply>, Status> {
        let DigestRequest { shard, index, by_slot } = request.into_inner();
        let (id, checks) = (ShardId(shard), &self.0.checks);
        // In this order: what was coming a moment ago may be here now.
        let applied = self.0.shards.get(id).and_then(|shard| shard.group().status().applied);
        // A replica that skips this check for a later one has not passed it: the asker gets to the later one too.
        let is_coming = checks.is_coming(id, index) || checks.has_later(id, index);
        let Some(digest) = checks.digest(id, index) else {
            let passed = !is_coming && applied.is_some_and(|applied| applied.index >= index);
            return Ok(Response::new(DigestReply { passed, ..DigestReply::default() }));
        };
        let bytes = |hash: &Hash| bytes::Bytes::copy_from_slice(hash);
        let slot = |(slot, hash): (&u16, &Hash)| SlotHash { slot: (*slot).into(), hash: bytes(hash) };
        let slots = if by_slot { digest.slots.iter().map(slot).collect() } else { Vec::new() };
        let rest = if by_slot { bytes(&digest.rest) } else { bytes::Bytes::new() };
        Ok(Response::new(DigestReply { whole: bytes(&digest.whole()), passed: false, rest, slots }))
    }

    async fn hello(&self, _request: Request<HelloRequest>) -> Result<Response<HelloReply>, Status> {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let (node, now_ns, machine) = (self.0.node, self.0.clock.now().0, self.0.machine);
        let cluster = self.0.cluster.to_be_bytes().to_vec().into();
        let (disk_is_short, format) = (self.0.disks.is_short(), self.0.host.formats().newest());
        Ok(Response::new(HelloReply {
            node,
            version,
            now_ns,
            cluster,
            run: self.0.run,
            machine,
            disk_is_short,
            format,
            shard_machine: self.0.shards.highest_machine(),
            founders: Member::fingerprint(&self.0.members).to_vec().into(),
        }))
    }

    async fn health(&self, _request: Request<HealthRequest>) -> Result<Response<HealthReply>, Status> {
        let findings = health::findings(&self.0).iter().map(Finding::to_wire).collect();
        Ok(Response::new(HealthReply { node: self.0.node, findings }))
    }

    async fn backlogs(&self, _request: Request<BacklogsRequest>) -> Result<Response<BacklogsReply>, Status> {
        Ok(Response::new(warnings::own_report(&self.0).await?))
    }

    async fn forget_activity(
        &self,
        request: Request<ForgetActivityRequest>,
    ) -> Result<Response<ForgetActivityReply>, Status> {
        let producers = warnings::forget_here(&self.0, &request.get_ref().pattern);
        Ok(Response::new(ForgetActivityReply { producers }))
    }

    async fn check_identity(
        &self,
        request: Request<CheckIdentityRequest>,
    ) -> Result<Response<CheckIdentityReply>, Status> {
        let CheckIdentityRequest { cluster, node, generations } = request.into_inner();
        let asked = cluster.as_ref().try_into().map(u128::from_be_bytes);
        let asked = asked.map_err(|_| ApiError::invalid("a cluster ID must be 16 bytes long"))?;
        let state = self.0.meta.state();
        let own = state.cluster().map(|own| format!("{own:032x}")).unwrap_or_default();
        let mut reply = CheckIdentityReply { cluster: own, ..CheckIdentityReply::default() };
        // Without a leader, a restarted node may not have applied its metadata yet.
        if self.0.cluster == asked {
            self.0.generations.learn(generations);
            reply.generation = self.0.generations.of(node);
        }
        if state.cluster() == Some(asked) {
            if let Some(row) = state.node(node) {
                let removed = row.state() == NodeState::Removed;
                reply.standing = if removed { identity_check::REMOVED } else { identity_check::MEMBER };
                (reply.address, reply.seen) = (row.address.clone(), row.seen);
            }
        } else {
            reply.standing = match state.former(asked) {
                Some(Former::Recovered) => identity_check::RECOVERED,
                Some(Former::Restored) => identity_check::RESTORED,
                None => identity_check::UNKNOWN,
            };
        }
        Ok(Response::new(reply))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let JoinRequest { address, ticket, format } = request.into_inner();
        if ticket.len() != 16 || address.is_empty() || address.len() > ADDRESS_BYTES_MAX {
            let message = format!(
                "a request to join the cluster must contain a `ticket` (a random 16-byte ID) and the node's `address` \
                 of 1 to {ADDRESS_BYTES_MAX} bytes"
            );
            return Err(ApiError::invalid(message).into());
        }
        if self.0.test_clock.is_some() {
            return Err(ApiError::invalid("this node has a test clock and runs alone; join another cluster").into());
        }
        let written = self.0.host.formats().written();
        if format < written {
            let message = format!(
                "the cluster writes storage format {written}, but this node reads only formats up to {format}; \
                 upgrade this node"
            );
            return Err(ApiError::invalid(message).into());
        }
        let state = self.0.meta.state();
        let Some(cluster) = state.cluster() else {
            return Err(ApiError::unavailable("the cluster is still being initialised; try again").into());
        };
        let outcome = rebalancer::propose(&self.0, MetaCommand::Join(meta::Join { address, ticket })).await?;
        let cluster = cluster.to_be_bytes().to_vec().into();
        Ok(Response::new(JoinReply { cluster, node: outcome.node, shards: state.replicas().len() as u32 }))
    }

    async fn propose(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeReply>, Status> {
        let entry = request.into_inner().entry;
        let entry = meta::Entry::decode(entry).map_err(|error| ApiError::invalid(error.to_string()))?;
        let command = entry.command.ok_or_else(|| ApiError::invalid("the proposed log entry contains no command"))?;
        if !is_for_any_node(&command) {
            let message = "this change to the cluster metadata cannot be forwarded from another node; only the \
                leader of the metadata group may make it";
            return Err(ApiError::invalid(message).into());
        }
        let outcome = self.0.meta.propose(command).await.map_err(|error| ApiError::of_group(error, 0, 0))?;
        Ok(Response::new(ProposeReply { outcome: outcome.encode_to_vec().into() }))
    }

    async fn members(&self, request: Request<MembersRequest>) -> Result<Response<MembersReply>, Status> {
        let MembersRequest { shard, fresh, accounts } = request.into_inner();
        let accounts = accounts_in(&accounts)?;
        let found = directory::here(&self.0, ShardId(shard), &accounts, fresh).await?;
        Ok(Response::new(MembersReply { accounts: found.into_iter().map(directory::members_out).collect() }))
    }

    async fn numbers(&self, request: Request<NumbersRequest>) -> Result<Response<NumbersReply>, Status> {
        Ok(Response::new(numbers::here(&self.0, request.into_inner()).await?))
    }

    async fn find_payers(&self, request: Request<FindPayersRequest>) -> Result<Response<FindPayersReply>, Status> {
        Ok(Response::new(payer_search::here(&self.0, request.into_inner()).await?))
    }

    async fn open_job(&self, request: Request<OpenJobRequest>) -> Result<Response<OpenJobReply>, Status> {
        opening::open(&self.0, request.into_inner()).await?;
        Ok(Response::new(OpenJobReply {}))
    }

    async fn rehearse(&self, request: Request<RehearseRequest>) -> Result<Response<RehearseReply>, Status> {
        Ok(Response::new(rehearsal::for_peer(&self.0, request.into_inner()).await?))
    }

    async fn shard_facts(&self, request: Request<ShardFactsRequest>) -> Result<Response<ShardFactsReply>, Status> {
        Ok(Response::new(shard_facts::here(&self.0, request.into_inner()).await?))
    }

    async fn lost_bills(&self, request: Request<LostBillsRequest>) -> Result<Response<LostBillsReply>, Status> {
        Ok(Response::new(lost_bills::here(&self.0, request.into_inner()).await?))
    }

    async fn outbox(&self, request: Request<OutboxRequest>) -> Result<Response<OutboxReply>, Status> {
        Ok(Response::new(outboxes::answer(&self.0, request.into_inner()).await?))
    }

    async fn check_archive(
        &self,
        request: Request<CheckArchiveRequest>,
    ) -> Result<Response<CheckArchiveReply>, Status> {
        // A node that lags behind the setting would drop properties.
        calls::latest_map(&self.0).await?;
        let problem = location::check_candidate(&self.0, &request.get_ref().location).await.err().unwrap_or_default();
        Ok(Response::new(CheckArchiveReply { problem }))
    }

    async fn request_erasure(
        &self,
        _: Request<RequestErasureRequest>,
    ) -> Result<Response<RequestErasureReply>, Status> {
        self.0.usage_archive.erasure_requests.notify_one();
        Ok(Response::new(RequestErasureReply {}))
    }

    async fn roots(&self, request: Request<RootsRequest>) -> Result<Response<RootsPart>, Status> {
        let request = request.into_inner();
        let (roots, cycle) = (accounts_in(&request.roots)?, CycleId::from_ordinal(request.cycle));
        let after = accounts_in(Some(request.after).filter(|after| !after.is_empty()).as_slice())?.pop();
        let RootsRequest { details, counts_plain, counts_only, listed_open, .. } = request;
        let page = (request.most > 0).then_some(Page { after, most: request.most as usize, search: request.search });
        let asked = RosterQuery {
            roots,
            page,
            cycle: cycle.filter(|_| request.cycle > 0),
            details,
            counts_plain,
            counts_only,
            listed_open,
        };
        let freshness = request.at_least.map_or(Freshness::Linearizable, Freshness::AtLeast);
        let part = roster::here(&self.0, ShardId(request.shard), &asked, freshness).await?;
        Ok(Response::new(roster::part_out(part)))
    }

    async fn describe(&self, request: Request<DescribeRequest>) -> Result<Response<DescribeReply>, Status> {
        let shard = request.into_inner().shard;
        shard_client::replica(&self.0, ShardId(shard))?;
        let busy =
            || ApiError::unavailable(format!("the replica of shard {shard} on this node is busy; try another node"));
        let status = cluster::shard_here(&self.0, shard).await.ok_or_else(busy)?;
        Ok(Response::new(DescribeReply { status: status.encode_to_vec().into() }))
    }

    async fn contents(&self, request: Request<ContentsRequest>) -> Result<Response<BoxStream<ContentsPart>>, Status> {
        let ids = request.into_inner().ids;
        if ids.len() > contents::ASKED_MAX {
            let (asked, max) = (ids.len(), contents::ASKED_MAX);
            return Err(ApiError::invalid(format!(
                "the request asks for {asked} bills and archive pages, but the limit is {max}"
            ))
            .into());
        }
        let ids = ids.iter().map(|id| wire::content_in(id)).collect::<Result<Vec<_>, ApiError>>()?;
        let found = contents::stream_from_here(self.0.resources.clone(), ids);
        let parts = found.flat_map(|(id, content)| {
            let id = bytes::Bytes::copy_from_slice(&id.to_bytes());
            let part = move |(bytes, last)| Ok(ContentsPart { id: id.clone(), bytes, last });
            stream::iter(contents::parts(content).map(part))
        });
        Ok(Response::new(parts.boxed()))
    }

    async fn completeness(&self, request: Request<CompletenessRequest>) -> Result<Response<CompletenessReply>, Status> {
        let shard = self.0.shards.get(ShardId(request.into_inner().shard));
        let missing = shard.and_then(|shard| shard.completeness().lost());
        Ok(Response::new(CompletenessReply { missing }))
    }

    async fn authorize(&self, request: Request<AuthorizationCalls>) -> Result<Response<AuthorizationAnswers>, Status> {
        Ok(Response::new(authorizations::answer_peer(&self.0, request.into_inner()).await?))
    }

    async fn execute(&self, request: Request<ExecuteRequest>) -> Result<Response<ExecuteReply>, Status> {
        let ExecuteRequest { shard: id, commands } = request.into_inner();
        let commands = match codec::decode_entry(&commands).map_err(ApiError::invalid)? {
            Entry::Commands { commands, .. } => commands,
            Entry::Usage { .. } | Entry::NotedUsage { .. } => {
                return Err(ApiError::invalid(
                    "this internal call accepts only commands, not usage records; send usage with a push call",
                )
                .into());
            }
        };
        epochs::check(&self.0, &commands).await?;
        let shard = shard_client::replica(&self.0, ShardId(id))?;
        let epoch = self.0.meta.state().epoch();
        let done = shard.command_as(&commands, Proposer::Caller);
        let (outcomes, position) = done.await.map_err(|error| ApiError::of_group(error, id, epoch))?;
        let outcome = codec::encode_outcome(&Outcome::Commands(outcomes)).into();
        Ok(Response::new(ExecuteReply { outcome, index: position.index, term: position.term }))
    }

    async fn stage_blob(&self, request: Request<StageBlobRequest>) -> Result<Response<StageBlobReply>, Status> {
        let StageBlobRequest { hash, json } = request.into_inner();
        let hash: Hash = hash.as_ref().try_into().map_err(|_| ApiError::invalid("a hash must be 32 bytes long"))?;
        if json.len() > DOCUMENT_BYTES_MAX {
            let message = format!("the document has {} bytes, but the limit is {DOCUMENT_BYTES_MAX}", json.len());
            return Err(ApiError::invalid(message).into());
        }
        blobs::keep(&self.0, vec![(hash, json)]).await?;
        Ok(Response::new(StageBlobReply {}))
    }

    async fn transfer_leadership(
        &self,
        request: Request<TransferLeadershipRequest>,
    ) -> Result<Response<TransferLeadershipReply>, Status> {
        let TransferLeadershipRequest { shard, to } = request.into_inner();
        let group = shard_client::replica(&self.0, ShardId(shard))?.group().clone();
        let transferred = group.transfer_leader(NodeId(to), LEADER_TRANSFER_TIMEOUT).await;
        transferred.map_err(|error| ApiError::of_group(error, shard, 0))?;
        Ok(Response::new(TransferLeadershipReply {}))
    }
}
