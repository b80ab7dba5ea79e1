//! Counts one packed batch in its shard: admits and proposes it where this node leads, and forwards it otherwise.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt as _;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::usage::segment::{Batch, Mode};
use reckoner_core::usage::verdict::{BatchVerdict, Verdict, VerdictRange};
use reckoner_intake::packing::PackedBatch;
use reckoner_raft::error::Error;
use reckoner_raft::group::AppliedProposal;
use reckoner_runtime::error::{ApiError, STOPPING, UNAVAILABLE_RETRY};
use reckoner_runtime::refused_records::OF_BATCH_MAX;
use reckoner_sdk::error::Error as ClientError;
use reckoner_sdk::proto::{self, push_reply};
use reckoner_shard::machine::command::Outcome;
use reckoner_shard::machine::encoding::codec::decode_outcome;
use tokio::time::Instant;

use super::sealed_ids;
use crate::peers::calls::CALL_TIMEOUT;
use crate::routing::context::Context;
use crate::routing::{epochs, shard_client};

/// How long a batch waits for the next leader, so that its sender is told where to go: an election of few groups.
const ELECTION_MAX: Duration = Duration::from_secs(1);

/// The same where the replica leads and a majority has still to say so; without one others elect.
pub const CONFIRM_MAX: Duration = Duration::from_millis(200);

/// Checks that the sender of a batch may send it.
pub type SenderCheck<'a> = &'a (dyn Fn(&Batch<'_>) -> Result<(), ApiError> + Sync);

/// Who has packed a batch.
#[derive(Clone, Copy)]
pub enum Sender<'a> {
    /// A client or another node. With `is_brief`, the verdict may leave series numbers out.
    Remote { check: SenderCheck<'a>, is_brief: bool },
    /// This node, from records with ids that it has checked.
    Local(&'a PackedBatch),
}

/// Counts a batch that this node has packed, wherever its shard is led.
pub(super) async fn count_anywhere(
    context: &Arc<Context>,
    shard: ShardId,
    packed: &PackedBatch,
) -> Result<(BatchVerdict, proto::Position), ApiError> {
    let unreadable = || ApiError::Unknown { message: format!("the response of shard {shard} cannot be read") };
    if context.shards.get(shard).is_some_and(|replica| replica.leads()) {
        let (AppliedProposal { position, .. }, verdict) =
            count(context, shard, &packed.bytes, Sender::Local(packed)).await?;
        let (term, index, slot_epoch) = (position.term, position.index, context.meta.state().epoch());
        return Ok((verdict.ok_or_else(unreadable)?, proto::Position { shard: shard.0, term, index, slot_epoch }));
    }

    // Asking for any slot makes sure that the client has a shard map, with which it remembers leaders.
    let client = context.client.with_deadline(CALL_TIMEOUT);
    let reply = client.shard_of(Slot(0)).and_then(|_| client.push_batch(shard, packed.bytes.clone()));
    let reply = reply.await.map_err(ApiError::of_client)?;
    match (reply.result, reply.position) {
        (Some(push_reply::Result::Outcome(outcome)), Some(position)) => {
            Ok((verdict_of(&outcome).ok_or_else(unreadable)?, position))
        }
        (Some(push_reply::Result::Failure(failure)), _) => Err(ApiError::of_client(ClientError::from_failure(failure))),
        _ => Err(unreadable()),
    }
}

fn verdict_of(outcome: &[u8]) -> Option<BatchVerdict> {
    if let Ok(Outcome::Usage(verdict)) = decode_outcome(outcome) { Some(verdict) } else { None }
}

/// Checks, admits and proposes one batch, and waits until it is applied.
///
/// Nothing here yields before a numbered batch is handed over, unless a writer is new to the shard or a clock has
/// jumped. So batches of one stream mostly enter the log in the order in which they came, and a slot keeps their
/// numbers as one range. One that came to a replica that does not lead is never proposed here.
pub async fn count(
    context: &Arc<Context>,
    shard: ShardId,
    batch: &Bytes,
    sender: Sender<'_>,
) -> Result<(AppliedProposal, Option<BatchVerdict>), ApiError> {
    let replica = shard_client::replica(context, shard).map_err(|error| stopping(context).unwrap_or(error))?;
    let elsewhere = |leader: Option<(u64, String)>| {
        let error = if leader.is_none() { stopping(context) } else { None };
        error.unwrap_or_else(|| {
            let message = format!("node {} was not the leader of shard {shard} when the request arrived", context.node);
            ApiError::not_leader(message, shard.0, leader, context.meta.state().epoch())
        })
    };

    // A follower that knows the leader, or a node that is stopping, turns the batch away unread.
    let leads = replica.leads();
    if let Some(other) = replica.leader().filter(|_| !leads) {
        return Err(elsewhere(Some(other)));
    }
    if let Some(stopping) = stopping(context) {
        return Err(stopping);
    }

    // A batch of this node is read only if its verdict has exceptions.
    let (mut read, largest, is_brief) = match sender {
        Sender::Remote { check, is_brief } => {
            let read = Batch::read(batch)?;
            check(&read)?;
            context.counts.producers.note(read.segments.iter().map(|segment| segment.producer), context.clock.now());
            let sizes = read.segments.iter().map(|segment| (segment.slot, segment.records as usize));
            let largest = sizes.max_by_key(|(_, records)| *records);
            (read, largest, is_brief)
        }
        Sender::Local(packed) => {
            let (records, largest) = packed.weight();
            (Batch { segments: Vec::new(), records }, largest, true)
        }
    };
    let is_local = matches!(sender, Sender::Local(_));

    // Admission bounds the work in flight: the permit is held until the proposal has an answer.
    let slot = largest.filter(|(_, records)| records * 2 > read.records).map(|(slot, _)| slot);
    let records = read.records as u32;
    let admitted = context.disks.admit(|| replica.voters());
    let permit = admitted.and_then(|()| context.admission.admit(records, batch.len(), slot)).inspect_err(|_| {
        context.counts.full.inc();
    })?;

    // The shard must know the epochs of new writers before it gets their usage.
    let begun = Instant::now();
    if leads {
        epochs::tell(context, &replica, &read).await?;
    }
    let has_ids = || is_local || read.segments.iter().any(|segment| segment.mode == Mode::ById);
    let applied = match leads {
        true if has_ids() => sealed_ids::propose(context, &replica, batch, is_brief).await?,
        true => replica.push(batch).await.map(|applied| (applied, None)),
        false => Err(Error::NotLeader { leader: None }),
    };
    let (applied, verdict) = match applied {
        // The shard has no leader for a moment. A redirect to the next leader is faster than a later retry.
        Err(Error::NotLeader { leader: None }) => return Err(elsewhere(replica.next_leader(ELECTION_MAX).await)),
        Err(error @ Error::Unavailable { .. }) => {
            let known = replica.next_leader(CONFIRM_MAX).await.map(|leader| elsewhere(Some(leader)));
            return Err(known.unwrap_or_else(|| ApiError::of_group(error, shard.0, context.meta.state().epoch())));
        }
        applied => applied.map_err(|error| ApiError::of_group(error, shard.0, context.meta.state().epoch()))?,
    };
    drop(permit);

    context.counts.answered.observe(begun.elapsed().as_secs_f64());
    context.counts.batches.inc();
    let verdict = verdict.or_else(|| verdict_of(&applied.outcome));
    if let Some(verdict) = &verdict {
        if is_local && !verdict.segments.is_empty() {
            read = Batch::read(batch)?;
        }
        epochs::check_verdict(context, &replica, &read, verdict).await?;
        count_verdicts(context, &read, verdict);
    }
    context.counts.records.inc_by(records.into());
    Ok((applied, verdict))
}

/// An outcome lists only the segments of which not all was accepted on time.
fn count_verdicts(context: &Context, batch: &Batch<'_>, verdict: &BatchVerdict) {
    let (mut rest, mut noted) = (batch.records as u64, 0);
    for segment in &verdict.segments {
        let sent = batch.segments.get(segment.at as usize);
        let all = sent.map_or(0, |own| own.records);
        let whole = segment.whole.clone().map(|refusal| VerdictRange {
            first: 0,
            count: all,
            verdict: Verdict::Refused(refusal),
        });
        for range in
            whole.iter().chain(&segment.ranges).filter(|range| range.verdict != Verdict::Accepted { late: false })
        {
            context.counts.add_verdicts(&range.verdict, range.count.into());
            rest = rest.saturating_sub(range.count.into());
            if let (Verdict::Refused(refusal), Some(sent)) = (&range.verdict, sent)
                && noted < OF_BATCH_MAX
                && !refusal.reason.heals()
            {
                let id = sent.ids.as_ref().and_then(|ids| ids.iter().nth(range.first as usize)).unwrap_or_default();
                let first = (&*String::from_utf8_lossy(id), range.count);
                context.refusals.note(context.clock.now(), sent.producer, first, refusal);
                noted += 1;
            }
        }
    }
    context
        .counts
        .add_verdicts(&verdict.refused.clone().map_or(Verdict::Accepted { late: false }, Verdict::Refused), rest);
}

/// What a node that goes down says.
fn stopping(context: &Context) -> Option<ApiError> {
    context.stopping.is_cancelled().then(|| ApiError::Unavailable {
        reason: STOPPING,
        message: format!("node {} is stopping; try another node", context.node),
        retry_after: UNAVAILABLE_RETRY,
    })
}
