//! The usage service: packed batches, rows, producers, counters.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use reckoner_client::proto::push_reply::Result as Pushed;
use reckoner_client::proto::rpc::usage::Usage;
use reckoner_client::proto::{
    FileMark, ListRefusalsReply, ListRefusalsRequest, OpenProducerReply, OpenProducerRequest, PushReply, PushRequest,
    PushRowsReply, PushRowsRequest, ResolveReply, ResolveRequest, UsageRow,
};
use reckoner_client::wire::usage::{RowVerdicts, record};
use reckoner_raft::error::Error;
use reckoner_raft::machine::Position;
use reckoner_shard::base::id::{ProducerId, ShardId, Slot};
use reckoner_shard::machine::codec::decode_outcome;
use reckoner_shard::machine::command::{
    BatchVerdict, Command, CommandOutcome, Done, FileProgress, Outcome, Verdict, VerdictRange,
};
use reckoner_shard::placement::slot_of;
use reckoner_shard::usage::record::UsageRecord;
use reckoner_shard::usage::segment::Batch;
use tokio::time::Instant;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::refusals;
use crate::api::customers::accounts::AccountReader;
use crate::api::wire;
use crate::base::error::{ApiError, STOPPING, UNAVAILABLE_RETRY};
use crate::base::refused_records::OF_BATCH_MAX;
use crate::gate::caller::{self, Caller};
use crate::gate::usage;
use crate::routing::context::Context;
use crate::routing::rows::Row;
use crate::routing::{epochs, shard_client};

/// Batches of one stream that are under way at once: enough to keep the log busy over a round trip, little enough that
/// one stream does not take all the room.
const BATCHES_IN_FLIGHT: usize = 16;

/// How long a batch waits for the next leader, so that its sender is told where to go: an election of few groups.
const ELECTION_MAX: Duration = Duration::from_secs(1);

/// The same where the replica leads and a majority has still to say so; without one others elect.
pub const CONFIRM_MAX: Duration = Duration::from_millis(200);

/// The service of usage.
pub struct UsageService(pub Arc<Context>);

/// Checks, admits and proposes one batch, and waits until it is applied. Nothing here yields before the proposal is
/// handed over, unless a writer is new to the shard or a clock has jumped. So batches of one stream mostly enter the
/// log in the order in which they came, and a slot keeps their numbers as one range. One that came to a replica that
/// does not lead is never proposed here.
async fn push(
    context: Arc<Context>,
    caller: &Caller,
    shard: ShardId,
    batch: Bytes,
) -> Result<(Bytes, Position), ApiError> {
    caller.check_valid(&context)?;
    let replica = shard_client::replica(&context, shard).map_err(|error| stopping(&context).unwrap_or(error))?;
    let elsewhere = |leader: Option<(u64, String)>| {
        let error = if leader.is_none() { stopping(&context) } else { None };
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
    if let Some(stopping) = stopping(&context) {
        return Err(stopping);
    }

    // Admission bounds the work in flight: the permit is held until the proposal has an answer.
    let read = Batch::read(&batch)?;
    let (records, slot) = weigh(&read);
    read.segments.iter().try_for_each(|segment| caller.check_producer(segment.producer))?;
    caller.take_records(records)?;
    let admitted = context.disks.admit(|| replica.voters());
    let permit = admitted.and_then(|()| context.admission.admit(records, batch.len(), slot)).inspect_err(|_| {
        context.counts.full.inc();
    })?;

    // The shard must know the epochs of new writers before it gets their usage.
    let begun = Instant::now();
    if leads {
        epochs::tell(&context, &replica, &read).await?;
    }
    let applied = if leads { replica.push(&batch).await } else { Err(Error::NotLeader { leader: None }) };
    let applied = match applied {
        // Nobody leads for a moment. Who is told where to go loses less time than who comes back later.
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
    if let Ok(Outcome::Usage(verdict)) = decode_outcome(&applied.outcome) {
        epochs::check_verdict(&context, &replica, &read, &verdict).await?;
        count_verdicts(&context, &read, verdict);
    }
    context.counts.records.inc_by(records.into());
    Ok((applied.outcome, applied.position))
}

/// An outcome lists only the segments of which not all was accepted on time.
fn count_verdicts(context: &Context, batch: &Batch<'_>, verdict: BatchVerdict) {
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
    context.counts.add_verdicts(&verdict.refused.map_or(Verdict::Accepted { late: false }, Verdict::Refused), rest);
}

/// What a node that goes down says.
fn stopping(context: &Context) -> Option<ApiError> {
    context.stopping.is_cancelled().then(|| ApiError::Unavailable {
        reason: STOPPING,
        message: format!("node {} is stopping; try another node", context.node),
        retry_after: UNAVAILABLE_RETRY,
    })
}

/// How many records, and the slot that most of them are of, if there is one.
fn weigh(batch: &Batch<'_>) -> (u32, Option<Slot>) {
    let largest = batch.segments.iter().max_by_key(|segment| segment.records);
    let most = largest.filter(|segment| segment.records as usize * 2 > batch.records);
    (u32::try_from(batch.records).unwrap_or(u32::MAX), most.map(|segment| segment.slot))
}

async fn answer(context: Arc<Context>, caller: Caller, request: PushRequest) -> PushReply {
    let shard = ShardId(request.shard);
    let epoch = context.meta.state().epoch();
    match push(context, &caller, shard, request.batch).await {
        Ok((outcome, position)) => PushReply {
            tag: request.tag,
            result: Some(Pushed::Outcome(outcome)),
            position: Some(wire::position_out(shard, position, epoch)),
        },
        Err(error) => PushReply { tag: request.tag, result: Some(Pushed::Failure(error.failure())), position: None },
    }
}

impl Usage for UsageService {
    async fn push(&self, request: Request<BoxStream<PushRequest>>) -> Result<Response<BoxStream<PushReply>>, Status> {
        let (context, (caller, requests)) = (self.0.clone(), caller::split(request)?);
        let replies = requests
            .map_ok(move |request| {
                let (context, caller) = (context.clone(), caller.clone());
                async move { Ok(answer(context, caller, request).await) }
            })
            .try_buffered(BATCHES_IN_FLIGHT);
        Ok(Response::new(replies.boxed()))
    }

    async fn push_batch(&self, request: Request<PushRequest>) -> Result<Response<PushReply>, Status> {
        let (caller, request) = caller::split(request)?;
        let (shard, epoch) = (ShardId(request.shard), self.0.meta.state().epoch());
        let (outcome, position) = push(self.0.clone(), &caller, shard, request.batch).await?;
        Ok(Response::new(PushReply {
            tag: request.tag,
            result: Some(Pushed::Outcome(outcome)),
            position: Some(wire::position_out(shard, position, epoch)),
        }))
    }

    async fn push_rows(&self, request: Request<PushRowsRequest>) -> Result<Response<PushRowsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        usage::admit(&caller, request.rows.len())?;
        let row = |row: &UsageRow| {
            let record = record(row)
                .map(|own| if request.epoch.is_some() { UsageRecord { id: String::new(), ..own } } else { own });
            Row { sequence: row.sequence, record }
        };
        let (rows, bytes) = (request.rows.iter().map(row).collect(), prost::Message::encoded_len(&request));
        let (verdicts, positions) =
            usage::push(&self.0, &caller, (&request.producer, request.epoch), rows, bytes).await?;
        let mut ranges = RowVerdicts::default();
        verdicts.iter().for_each(|verdict| ranges.push(verdict));
        Ok(Response::new(PushRowsReply { verdicts: ranges.finish(), positions }))
    }

    async fn open_producer(
        &self,
        request: Request<OpenProducerRequest>,
    ) -> Result<Response<OpenProducerReply>, Status> {
        let (caller, request) = caller::split(request)?;
        caller.check_producer(&request.producer)?;
        caller.check_numbering()?;
        let producer = ProducerId::new(&request.producer).map_err(|error| ApiError::invalid(error.to_string()))?;
        let slot = slot_of(producer.as_str());
        let file = request.file.as_ref().map(file_in).transpose()?;
        let command = Command::OpenProducer { slot, producer: producer.clone(), epoch: request.epoch, file };
        let (shard, outcomes, position) = shard_client::execute_in(&self.0, slot, &[command]).await?;
        match outcomes.into_iter().next() {
            Some(CommandOutcome::Done(Done::Producer { epoch, file })) => {
                // The first epoch has no older writer.
                if request.epoch.is_none() && epoch > 1 {
                    epochs::fence(&self.0, &producer, epoch).await?;
                }
                Ok(Response::new(OpenProducerReply {
                    epoch,
                    file: file.map(|file| FileMark { lines: file.lines, digest: file.digest.to_vec().into() }),
                    position: Some(wire::position_out(shard, position, self.0.meta.state().epoch())),
                }))
            }
            Some(CommandOutcome::Refused(refusal)) => Err(ApiError::Refused(refusal).into()),
            other => Err(ApiError::unavailable(format!(
                "unexpected response from the shard when starting a producer session: {other:?}"
            ))
            .into()),
        }
    }

    async fn list_refusals(
        &self,
        request: Request<ListRefusalsRequest>,
    ) -> Result<Response<ListRefusalsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(refusals::list(&self.0, &caller, request).await))
    }

    async fn resolve(&self, request: Request<ResolveRequest>) -> Result<Response<ResolveReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(AccountReader(&self.0).resolve(&caller, request).await?))
    }
}

fn file_in(mark: &FileMark) -> Result<FileProgress, ApiError> {
    let digest = match mark.digest.len() {
        0 => *blake3::hash(b"").as_bytes(),
        32 => mark.digest.as_ref().try_into().map_err(|_| ApiError::invalid("a digest must be 32 bytes long"))?,
        other => {
            return Err(ApiError::invalid(format!(
                "the `digest` of a usage file must be 32 bytes long, but it has {other} bytes"
            )));
        }
    };
    Ok(FileProgress { lines: mark.lines, digest })
}
