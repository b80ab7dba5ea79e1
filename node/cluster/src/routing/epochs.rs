//! Which writer of a numbered producer a shard counts: its home draws epochs, and a shard counts nothing of one that it
//! was not told of. A shard that meets a writer for the first time asks the home here, before its usage is proposed; a
//! home that opened a producer again tells every shard here, before it answers.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::{BoxFuture, try_join_all};
use reckoner_core::base::id::{ProducerId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment::Batch;
use reckoner_core::usage::verdict::{BatchVerdict, SegmentVerdict};
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::{COMMANDS_MAX, Command, CommandOutcome};

use super::context::Context;
use super::shard_client;
use crate::peers::calls;
use crate::replica::shard::Shard;

/// The writers of a batch that the shard must be told of first.
fn unknown_writers<'a>(shard: &Shard, batch: &Batch<'a>) -> Vec<(&'a str, u64)> {
    let mut unknown = Vec::new();
    let mut latest = None;
    for segment in &batch.segments {
        let Some(epoch) = segment.mode.epoch() else { continue };
        // Neighbours mostly have the same writer.
        let writer = (segment.producer, epoch);
        if latest.replace(writer) != Some(writer) && !shard.knows_writer(segment.producer, epoch) {
            unknown.push(writer);
        }
    }
    unknown.sort_unstable();
    unknown.dedup();
    unknown
}

/// Makes sure that the shard knows the writers of a batch. Those that their homes do not confirm are left to the
/// machine, which refuses them.
pub async fn tell(context: &Arc<Context>, shard: &Shard, batch: &Batch<'_>) -> Result<(), ApiError> {
    let Some((first, _)) = unknown_writers(shard, batch).first().copied() else { return Ok(()) };
    let _turn = shard.telling(first).lock().await;
    let unknown = unknown_writers(shard, batch);
    match tell_of(context, shard, &unknown).await {
        // Their homes cannot be asked now, and need not be yet.
        Err(_) if unknown.iter().all(|(name, epoch)| shard.counts_writer(name, *epoch)) => Ok(()),
        told => told.map(drop),
    }
}

/// Lets a verdict call an epoch unknown only where its home agrees. The machine forgets a writer by the stamp of the
/// entry, which [`tell`] cannot know: a shard that was silent for days, or a clock that leaps, comes between the two.
///
/// # Errors
/// The shard had forgotten a writer and knows it again, so the batch is to be sent again.
pub async fn check_verdict(
    context: &Arc<Context>,
    shard: &Shard,
    batch: &Batch<'_>,
    verdict: &BatchVerdict,
) -> Result<(), ApiError> {
    let is_unknown = |own: &&SegmentVerdict| own.whole.as_ref().is_some_and(|why| why.reason == Reason::UnknownEpoch);
    let refused = verdict.segments.iter().filter(is_unknown).filter_map(|own| batch.segments.get(own.at as usize));
    let mut writers: Vec<(&str, u64)> = refused.filter_map(|own| Some((own.producer, own.mode.epoch()?))).collect();
    writers.sort_unstable();
    writers.dedup();
    match tell_of(context, shard, &writers).await? {
        0 => Ok(()),
        _ => Err(ApiError::unavailable(
            "the shard had to reload the producer's session number (`epoch`); send the batch of usage records again",
        )),
    }
}

/// Tells the shard of those writers that their homes confirm, and answers how many these are.
async fn tell_of(context: &Arc<Context>, shard: &Shard, writers: &[(&str, u64)]) -> Result<usize, ApiError> {
    let writers = writers.iter().filter_map(|(name, epoch)| Some((ProducerId::new(name).ok()?, *epoch)));
    let confirmed = confirmed(context, &writers.collect::<Vec<_>>()).await?;
    let told: Vec<Command> =
        confirmed.into_iter().map(|(producer, epoch)| Command::FenceProducer { producer, epoch }).collect();
    for commands in told.chunks(COMMANDS_MAX) {
        shard_client::execute(context, shard.id(), commands).await?;
    }
    Ok(told.len())
}

/// Refuses commands of another node that tell of an epoch that nobody opened: it would shut its producer out.
pub async fn check(context: &Arc<Context>, commands: &[Command]) -> Result<(), ApiError> {
    let told = commands.iter().filter_map(|command| match command {
        Command::FenceProducer { producer, epoch } => Some((producer.clone(), *epoch)),
        _ => None,
    });
    let told: Vec<_> = told.collect();
    if confirmed(context, &told).await?.len() == told.len() {
        return Ok(());
    }
    let detail = "this session number (`epoch`) is not the producer's latest; open the producer again to start a new \
        session";
    Err(Refusal::new(Reason::UnknownEpoch, detail).into())
}

/// Those writers whose epoch is the latest that the producer's home drew.
pub async fn confirmed(
    context: &Arc<Context>,
    writers: &[(ProducerId, u64)],
) -> Result<Vec<(ProducerId, u64)>, ApiError> {
    let mut confirmed = Vec::new();
    for (slot, writers) in by_home(writers) {
        // The current epoch without progress of a file changes nothing, and is refused where it is not the current one.
        let command = |(producer, epoch): &(ProducerId, u64)| Command::OpenProducer {
            slot: slot_of(producer.as_str()),
            producer: producer.clone(),
            epoch: Some(*epoch),
            file: None,
        };
        let commands: Vec<Command> = writers.iter().map(command).collect();
        // Boxed: what is executed may have to be checked here itself.
        let asked: BoxFuture<'_, _> = Box::pin(shard_client::execute_in(context, slot, &commands));
        let (_, outcomes, _) = asked.await?;
        for (writer, outcome) in writers.into_iter().zip(outcomes) {
            match outcome {
                CommandOutcome::Done(_) => confirmed.push(writer),
                CommandOutcome::Refused(refusal) if refusal.reason == Reason::StaleEpoch => {}
                CommandOutcome::Refused(refusal) => return Err(refusal.into()),
            }
        }
    }
    Ok(confirmed)
}

/// Writers by the slot of their producer's home, at most [`COMMANDS_MAX`] each.
fn by_home(writers: &[(ProducerId, u64)]) -> Vec<(Slot, Vec<(ProducerId, u64)>)> {
    let mut homes: BTreeMap<u16, Vec<(ProducerId, u64)>> = BTreeMap::new();
    for (producer, epoch) in writers {
        homes.entry(slot_of(producer.as_str()).0).or_default().push((producer.clone(), *epoch));
    }
    let parts = homes.into_iter().flat_map(|(slot, writers)| {
        let parts: Vec<_> = writers.chunks(COMMANDS_MAX).map(|part| (Slot(slot), part.to_vec())).collect();
        parts
    });
    parts.collect()
}

/// Tells every shard the epoch that a producer was just given, so that none counts anything more of an older writer.
pub async fn fence(context: &Arc<Context>, producer: &ProducerId, epoch: u64) -> Result<(), ApiError> {
    // A shard that was just made is told too.
    calls::latest_map(context).await?;
    let map =
        context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised; try again"))?;
    let command = [Command::FenceProducer { producer: producer.clone(), epoch }];
    let shards = map.shards();
    let told = shards.iter().map(|shard| shard_client::execute(context, *shard, &command));
    try_join_all(told).await.map(drop).map_err(|error| {
        if matches!(&error, ApiError::Refused(refusal) if refusal.reason == Reason::UnknownEpoch) {
            let detail = format!(
                "another client opened producer '{producer}' before this session (epoch {epoch}) was registered on \
                 every shard; open the producer again, unless the other client should take over"
            );
            return Refusal::new(Reason::StaleEpoch, detail).into();
        }
        let why = error.failure().message;
        ApiError::unavailable(format!(
            "the new session (epoch {epoch}) of producer '{producer}' could not be registered on every shard: {why}; \
             open the producer again"
        ))
    })
}
