//! The usage service: packed batches, rows, producers, counters.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use reckoner_cluster::apply::upgrade::is_supported;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::calendars;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::rows::Row;
use reckoner_core::base::id::{ProducerId, ShardId};
use reckoner_core::base::rules::Feature;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::correction::{RecordReference, needs_record_states};
use reckoner_core::usage::segment::Batch;
use reckoner_intake::calendars::CALENDARS_MAX;
use reckoner_raft::machine::Position;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::push_reply::Result as Pushed;
use reckoner_sdk::proto::rpc::usage::Usage;
use reckoner_sdk::proto::{
    CalendarsReply, CalendarsRequest, FileMark, FindIdsReply, FindIdsRequest, ListRefusalsReply, ListRefusalsRequest,
    OpenProducerReply, OpenProducerRequest, PushReply, PushRequest, PushRowsReply, PushRowsRequest, ResolveReply,
    ResolveRequest, UsageSettingsReply, UsageSettingsRequest,
};
use reckoner_sdk::wire::usage::RowVerdicts;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done, FileProgress};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::{id_lookup, refusals};
use crate::access::caller::{self, Caller, CallerKind};
use crate::access::usage;
use crate::api::customers::accounts::AccountReader;
use crate::api::wire;
pub use reckoner_cluster::routing::usage::batch::CONFIRM_MAX;
use reckoner_cluster::routing::usage::{batch, properties};
use reckoner_cluster::routing::{epochs, shard_client};

/// Batches of one stream that are under way at once: enough to keep the log busy over a round trip, little enough that
/// one stream does not take all the room.
const BATCHES_IN_FLIGHT: usize = 16;

/// Usage must flow while the metadata group is down, so a producer then gets the settings that this node knows.
const SETTINGS_PATIENCE: Duration = Duration::from_secs(1);

/// The service of usage.
pub struct UsageService(pub Arc<Context>);

/// Counts one batch of a caller.
async fn push(
    context: Arc<Context>,
    caller: &Caller,
    shard: ShardId,
    batch: Bytes,
) -> Result<(Bytes, Position), ApiError> {
    caller.check_valid(&context)?;
    let check = |read: &Batch<'_>| {
        read.segments.iter().try_for_each(|segment| caller.check_producer(segment.producer))?;
        caller.take_records(u32::try_from(read.records).unwrap_or(u32::MAX))
    };
    // Another node has checked the properties that it forwards, and may know a newer setting.
    let batch = if caller.kind == CallerKind::Node { batch } else { properties::admit(&context, batch)? };

    // A node that forwards records with ids names each series in full every time.
    let sender = batch::Sender::Remote { check: &check, is_brief: caller.kind == CallerKind::Node };
    let (applied, _) = batch::count(&context, shard, &batch, sender).await?;
    Ok((applied.outcome, applied.position))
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
        let (bytes, is_archived) = (prost::Message::encoded_len(&request), properties::are_kept(&self.0));
        let mut rows = Vec::from_iter(request.rows.into_iter().map(|row| Row::of_wire(row, is_archived)));
        let has_details = |row: &&mut Row| {
            let reference = row.record.as_ref().ok().and_then(|record| record.corrects.as_ref());
            reference.is_some_and(|text| RecordReference::decode(text.as_bytes()).has_details())
        };
        let detailed = Vec::from_iter(rows.iter_mut().filter(has_details));
        if !detailed.is_empty() && !is_supported(&self.0, Feature::RecordStates).await {
            detailed.into_iter().for_each(|row| row.record = Err(needs_record_states()));
        }
        if request.epoch.is_some() {
            rows.iter_mut().flat_map(|row| &mut row.record).for_each(|record| record.id.clear());
        }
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

    async fn settings(&self, _: Request<UsageSettingsRequest>) -> Result<Response<UsageSettingsReply>, Status> {
        let _ = tokio::time::timeout(SETTINGS_PATIENCE, calls::latest_map(&self.0)).await;
        let has_producer_history = is_supported(&self.0, Feature::ProducerHistory).await;
        Ok(Response::new(UsageSettingsReply { keeps_properties: properties::are_kept(&self.0), has_producer_history }))
    }

    async fn find_ids(&self, request: Request<FindIdsRequest>) -> Result<Response<FindIdsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(id_lookup::find(&self.0, &caller, request).await?))
    }

    async fn calendars(&self, request: Request<CalendarsRequest>) -> Result<Response<CalendarsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        if request.customers.len() > CALENDARS_MAX {
            return Err(ApiError::invalid(format!("the request names more than {CALENDARS_MAX} customers")).into());
        }
        let customers =
            request.customers.iter().map(|name| caller.may_see(name).then(|| wire::account_in(name)).transpose());
        let customers = customers.collect::<Result<_, _>>()?;
        Ok(Response::new(calendars::reply(&self.0, customers).await?))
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
