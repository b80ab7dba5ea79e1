//! Reaching a shard from any node: commands to whoever leads it, reads as fresh as asked. Every command here is safe to
//! repeat, so what is unknown is simply sent again.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::ShardMap;
use reckoner_raft::error::Error;
use reckoner_raft::group::Role;
use reckoner_raft::machine::Position;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{ExecuteRequest, ReadIndexRequest};
use reckoner_sdk::grpc::call::Call;
use reckoner_sdk::proto::Redirect;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::encoding::codec;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use super::context::Context;
use crate::peers::calls::{CALL_TIMEOUT, READ_PATIENCE, channel};
use crate::replica::actor::Read;
use crate::replica::shard::{Shard, outcomes_of};

/// How long a command may look for its leader: an election and its retry.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// How long a read waits for a shard that is being opened; a million counters take less.
const OPEN_PATIENCE: Duration = Duration::from_millis(900);

/// Accounts that are looked up in a shard's state at once, while its usage waits: under a millisecond.
pub(super) const INSPECTED_MAX: usize = 1_000;

/// Between two attempts.
const RETRY: Duration = Duration::from_millis(50);

/// Largest answer of another node about all hierarchies of a shard: about a hundred bytes each.
pub(crate) const ANSWER_BYTES_MAX: usize = 1 << 30;

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// It sees everything acknowledged before it began.
    Linearizable,
    /// It sees at least this index of the shard's log.
    AtLeast(u64),
}

/// The shard that owns `slot`.
pub fn shard_of(context: &Context, slot: Slot) -> Result<ShardId, ApiError> {
    Ok(map(context)?.shard_of(slot))
}

/// The shard map as this node knows it.
pub fn map(context: &Context) -> Result<ShardMap, ApiError> {
    context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised; try again"))
}

/// The shard's replica here.
pub fn replica(context: &Context, shard: ShardId) -> Result<Shard, ApiError> {
    if let Some(found) = context.shards.get(shard) {
        return Ok(found);
    }
    let state = context.meta.state();
    let Some(row) = state.replicas().iter().find(|row| row.shard == shard.0) else {
        return Err(match state.is_founded() {
            // It was given up, or this node has not heard of it yet.
            true => {
                let epoch = state.epoch();
                let redirect =
                    Redirect { shard: shard.0, leader_node: 0, leader_address: String::new(), map_epoch: epoch };
                ApiError::wrong_shard(
                    format!("shard {shard} is not in the shard map of node {}", context.node),
                    redirect,
                )
            }
            false => ApiError::unavailable("the cluster is still being initialised; try again"),
        });
    };
    if row.nodes.contains(&context.node) {
        return Err(ApiError::unavailable(format!("shard {shard} is not open on this node yet; try again")));
    }
    let other = row.nodes.first().copied().unwrap_or_default();
    let redirect = Redirect {
        shard: shard.0,
        leader_node: other,
        leader_address: state.address(other).unwrap_or_default().to_owned(),
        map_epoch: state.epoch(),
    };
    Err(ApiError::wrong_shard(format!("node {} has no replica of shard {shard}", context.node), redirect))
}

/// The same, where the only replica is still being opened: a client that is turned away backs off for longer than that
/// takes, and has nobody else to ask.
async fn replica_once_open(context: &Context, shard: ShardId) -> Result<Shard, ApiError> {
    let is_alone =
        || context.meta.state().replicas().iter().any(|row| row.shard == shard.0 && row.nodes == [context.node]);
    match replica(context, shard) {
        Err(error) if is_alone() && context.shards.why_not(shard).is_none() => {
            timeout(OPEN_PATIENCE, context.shards.once_open(shard)).await.map_err(|_| error)
        }
        found => found,
    }
}

/// Carries out `commands` in `shard`, wherever it is led.
pub async fn execute(
    context: &Arc<Context>,
    shard: ShardId,
    commands: &[Command],
) -> Result<(Vec<CommandOutcome>, Position), ApiError> {
    let deadline = Instant::now() + PATIENCE;
    for attempt in 0.. {
        let error = match execute_once(context, shard, commands, attempt).await {
            Ok(done) => return Ok(done),
            Err(error @ (ApiError::Refused(_) | ApiError::Invalid { .. })) => return Err(error),
            Err(error) => error,
        };
        let over = context.stopping.is_cancelled() || context.fatal_error.reason().is_some();
        if Instant::now() + RETRY >= deadline || over {
            return Err(error);
        }
        sleep(RETRY).await;
    }
    unreachable!("it ends with an answer or at its deadline")
}

/// The same in the shard that owns `slot`, wherever it goes meanwhile.
pub async fn execute_in(
    context: &Arc<Context>,
    slot: Slot,
    commands: &[Command],
) -> Result<(ShardId, Vec<CommandOutcome>, Position), ApiError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let shard = shard_of(context, slot)?;
        let (outcomes, position) = execute(context, shard, commands).await?;
        let moved = outcomes.iter().any(|outcome| match outcome {
            CommandOutcome::Refused(refusal) => matches!(refusal.reason, Reason::SlotMoving | Reason::WrongShard),
            CommandOutcome::Done(_) => false,
        });
        if !moved || Instant::now() + RETRY >= deadline || context.stopping.is_cancelled() {
            return Ok((shard, outcomes, position));
        }
        sleep(RETRY).await;
    }
}

async fn execute_once(
    context: &Arc<Context>,
    id: ShardId,
    commands: &[Command],
    attempt: usize,
) -> Result<(Vec<CommandOutcome>, Position), ApiError> {
    let epoch = context.meta.state().epoch();
    let of_group = |error| ApiError::of_group(error, id.0, epoch);
    let leader = match context.shards.get(id) {
        Some(shard) if shard.leads() => return shard.command(commands).await.map_err(of_group),
        Some(shard) => shard.leader().map(|(_, address)| address),
        // Nobody says here who leads: each of its nodes in turn.
        None => holder(context, id, attempt),
    };
    let Some(address) = leader else {
        return Err(ApiError::unavailable(format!("shard {id} has no leader at the moment; try again")));
    };
    let client = channel(context, &address)?;
    let commands = codec::encode_commands(Timestamp(0), 0, commands).into();
    let request = ExecuteRequest { shard: id.0, commands };
    let reply = match timeout(CALL_TIMEOUT, client.unary(internal::EXECUTE, request)).await {
        Err(_) => {
            return Err(ApiError::Unknown { message: format!("{address} did not respond within {CALL_TIMEOUT:?}") });
        }
        Ok(Err(status)) => return Err(refused_by(&address, &status)),
        Ok(Ok(reply)) => reply,
    };
    let outcomes = outcomes_of(&reply.outcome).map_err(of_group)?;
    Ok((outcomes, Position { index: reply.index, term: reply.term }))
}

/// The address of one of the nodes that have a replica of the shard.
pub(crate) fn holder(context: &Context, shard: ShardId, turn: usize) -> Option<String> {
    let state = context.meta.state();
    let nodes = &state.replicas().iter().find(|row| row.shard == shard.0)?.nodes;
    state.address(*nodes.get(turn % nodes.len().max(1))?).map(str::to_owned)
}

/// What another node says is no, or leaves open.
fn refused_by(address: &str, status: &Status) -> ApiError {
    if let reckoner_sdk::error::Error::Refused { code, detail, next_step } =
        reckoner_sdk::error::Error::from_status(status)
        && let Some(reason) = reckoner_sdk::error::reason_of(&code)
    {
        return Refusal { reason, detail, next_step }.into();
    }
    ApiError::Unknown { message: format!("{address}: {}", status.message()) }
}

/// A view of a shard, or of one slot of it, that is as fresh as asked. Any replica can serve it: one that does not lead
/// asks the leader how far a linearizable read must see, and waits until it is there.
pub async fn read(
    context: &Arc<Context>,
    id: ShardId,
    slot: Option<Slot>,
    freshness: Freshness,
) -> Result<Read, ApiError> {
    let shard = replica_once_open(context, id).await?;
    let epoch = context.meta.state().epoch();
    let of_group = |error| ApiError::of_group(error, id.0, epoch);
    let seen = match freshness {
        Freshness::AtLeast(index) => {
            shard.group().wait_applied(index, READ_PATIENCE).await.map_err(of_group)?;
            None
        }
        Freshness::Linearizable => Some(read_index(context, &shard).await?),
    };
    let mut read = shard.view(slot).await.map_err(of_group)?;
    if let Some(slot) = slot {
        // What left this shard may be older here than where it went.
        read.view.check_owned(slot)?;
    }

    // After a restore or a blank entry the machine's own last entry lies before what it contains.
    read.position = read.position.max(seen.unwrap_or_default());
    Ok(read)
}

/// Asks a node that should have a replica of a shard, one after the other until one answers.
pub async fn ask_holder<M: Message + Clone, T: Message + Default>(
    context: &Arc<Context>,
    shard: ShardId,
    call: Call<M, T>,
    request: M,
) -> Result<T, ApiError> {
    let state = context.meta.state();
    let row = state.replicas().iter().find(|row| row.shard == shard.0);
    let mut last = ApiError::unavailable(format!("no node has a replica of shard {shard}; try again"));
    for node in row.map_or(&[][..], |row| &row.nodes) {
        let Some(address) = state.address(*node).filter(|_| *node != context.node) else { continue };
        let client = channel(context, address)?.with_message_bytes_max(ANSWER_BYTES_MAX);
        last = match timeout(READ_PATIENCE, client.unary(call, request.clone())).await {
            Ok(Ok(reply)) => return Ok(reply),
            Ok(Err(status)) => ApiError::unavailable(format!("{address}: {}", status.message())),
            Err(_) => ApiError::unavailable(format!("{address} did not respond within {READ_PATIENCE:?}")),
        };
    }
    Err(last)
}

/// How far a linearizable read must see; the replica here has seen it once this returns.
pub async fn read_index(context: &Arc<Context>, shard: &Shard) -> Result<Position, ApiError> {
    let deadline = Instant::now() + READ_PATIENCE;
    let epoch = context.meta.state().epoch();
    loop {
        let error = if shard.leads() {
            match shard.group().read_barrier(READ_PATIENCE).await {
                Ok(position) => return Ok(position),
                Err(error @ (Error::NotLeader { .. } | Error::Unavailable { .. })) => {
                    ApiError::of_group(error, shard.id().0, epoch)
                }
                Err(error) => return Err(ApiError::of_group(error, shard.id().0, epoch)),
            }
        } else {
            match Box::pin(ask_read_index(context, shard)).await {
                Ok(position) => return Ok(position),
                Err(error) => error,
            }
        };
        if Instant::now() + RETRY >= deadline {
            return Err(error);
        }

        // A replica that wins an election answers at once.
        let mut status = shard.group().watch();
        if shard.leads() {
            sleep(RETRY).await;
        } else {
            let _ = timeout(RETRY, status.wait_for(|status| status.role == Role::Leader)).await;
        }
    }
}

async fn ask_read_index(context: &Arc<Context>, shard: &Shard) -> Result<Position, ApiError> {
    let id = shard.id();
    let Some((_, address)) = shard.leader() else {
        return Err(ApiError::unavailable(format!("shard {id} has no leader at the moment; try again")));
    };
    let client = channel(context, &address)?;
    let call = client.unary(internal::READ_INDEX, ReadIndexRequest { shard: id.0 });
    let reply = match timeout(CALL_TIMEOUT, call).await {
        Err(_) => return Err(ApiError::unavailable(format!("{address} did not respond within {CALL_TIMEOUT:?}"))),
        Ok(Err(status)) => return Err(ApiError::unavailable(format!("{address}: {}", status.message()))),
        Ok(Ok(reply)) => reply,
    };
    let position = Position { index: reply.index, term: reply.term };
    let epoch = context.meta.state().epoch();
    let waited = shard.group().wait_applied(position.index, READ_PATIENCE).await;
    waited.map_err(|error| ApiError::of_group(error, id.0, epoch))?;
    Ok(position)
}
