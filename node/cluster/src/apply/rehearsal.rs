//! Runs a job's steps on throwaway copies of the shards. A preview stops there. A real job starts only if no step
//! was rejected, so it does not stop halfway.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::try_join_all;
use prost::Message as _;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::{ShardMap, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{RehearseReply, RehearseRequest, RepricedUsage};
use reckoner_sdk::proto::CheckReply;
use reckoner_shard::machine::command::{Command, TransferStep};
use reckoner_shard::machine::encoding::codec::{self, Entry};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs;

use super::catalogue_versions::NewVersion;
use super::checking::on_worker;
use super::corrections::ShardScript;
use super::job::{Content, ParsedDocument};
use super::step::{self, StepResult};
use crate::metadata::command::{JobRow, StepKind};
use crate::peers::blobs;
use crate::routing::context::Context;
use crate::routing::shard_client;
use crate::store::catalogues::Catalogues;

/// Each shard's commands, with the positions of their steps.
type Script = BTreeMap<ShardId, Vec<(usize, Command)>>;

#[derive(Default)]
pub struct Rehearsal {
    /// The first step that would be rejected.
    pub rejection: Option<(usize, Refusal)>,
    pub repriced: Vec<RepricedUsage>,
    pub kept_in_shadow: Vec<String>,
    /// The corrections and warnings of retroactive amendments.
    pub amendments: CheckReply,
}

/// `versions` are the catalogues at the front of `documents`.
pub async fn run(
    context: &Arc<Context>,
    job: &JobRow,
    documents: &[ParsedDocument],
    versions: &[NewVersion],
) -> Result<Rehearsal, ApiError> {
    let script = script_of(job, documents, versions, &shard_client::map(context)?)?;
    ask_shards(context, script, (documents, versions), false).await
}

/// The first step whose customer has another ETag. This needs no copy of a shard.
pub async fn check_conditions(
    context: &Arc<Context>,
    job: &JobRow,
    documents: &[ParsedDocument],
) -> Result<Option<(usize, Refusal)>, ApiError> {
    let mut script = Script::new();
    for (at, step) in job.steps.iter().enumerate().filter(|(_, step)| !step.etags.is_empty()) {
        let document = &documents[step.document as usize];
        let command = step::put_command(job, step, &document.content, document.bytes.to_vec())?;
        script.entry(ShardId(step.shard.unwrap_or_default())).or_default().push((at, command));
    }
    Ok(ask_shards(context, script, (&[], &[]), true).await?.rejection)
}

async fn ask_shards(
    context: &Arc<Context>,
    script: Script,
    (documents, versions): (&[ParsedDocument], &[NewVersion]),
    only_conditions: bool,
) -> Result<Rehearsal, ApiError> {
    let calls = script.into_iter().map(|(shard, lines)| async move {
        let (steps, commands): (Vec<usize>, Vec<Command>) = lines.into_iter().unzip();
        let reply = if context.shards.get(shard).is_some() {
            let catalogues = versions.iter().map(|version| version.catalogue.clone()).collect();
            here(context, shard, commands, catalogues, only_conditions).await?
        } else {
            let commands = codec::encode_commands(Timestamp(0), 0, &commands).into();
            let catalogues = documents[..versions.len()].iter().map(|document| document.bytes.clone()).collect();
            let request = RehearseRequest { shard: shard.0, commands, catalogues, only_conditions };
            shard_client::ask_holder(context, shard, internal::REHEARSE, request).await?
        };
        Ok::<_, ApiError>((steps, reply))
    });

    let (mut repriced, mut rejections) = (Vec::new(), BTreeMap::<usize, Vec<Refusal>>::new());
    let (mut kept_in_shadow, mut amendments) = (Vec::new(), CheckReply::default());
    for (steps, reply) in try_join_all(calls).await? {
        repriced.extend(reply.repriced);
        kept_in_shadow.extend(reply.kept_in_shadow);
        amendments.merge(reply.amendments).map_err(|error| ApiError::unavailable(error.to_string()))?;
        let Some(reason) = Reason::from_number(reply.reason as u8) else { continue };
        let refusal =
            Refusal { reason, detail: reply.detail, next_step: reply.next_step.as_deref().and_then(NextStep::named) };
        if let StepResult::Later(why) = StepResult::from(ApiError::from(refusal.clone())) {
            return Err(ApiError::unavailable(why));
        }
        rejections.entry(steps[reply.command as usize]).or_default().push(refusal);
    }
    let rejection = rejections.pop_first().and_then(|(at, refusals)| Some((at, step::joined(&refusals)?)));
    Ok(Rehearsal { rejection, repriced, kept_in_shadow, amendments })
}

/// The account directory is left out, because `job::check` has asked it.
fn script_of(
    job: &JobRow,
    documents: &[ParsedDocument],
    versions: &[NewVersion],
    map: &ShardMap,
) -> Result<Script, Refusal> {
    let mut script = Script::new();
    for (at, step) in job.steps.iter().enumerate() {
        let mut add = |shard: ShardId, command: Command| script.entry(shard).or_default().push((at, command));
        let (shard, document) = (ShardId(step.shard.unwrap_or_default()), &documents[step.document as usize]);
        match (step.kind(), &document.content) {
            (StepKind::Hold, _) => {
                for shard in step::activating_shards(job) {
                    versions.iter().for_each(|version| add(ShardId(shard), version.hold.clone()));
                }
            }
            (StepKind::Activate, Content::Catalogue(CatalogueDocument { name, effective, .. })) => {
                let (version, hash) = (versions[step.document as usize].number.into(), document.hash);
                add(shard, Command::ActivateCatalogue { name: name.clone(), version, hash, effective: *effective });
            }
            (StepKind::Hierarchy | StepKind::Contract, content) => {
                add(shard, step::put_command(job, step, content, document.bytes.to_vec())?);
            }
            (StepKind::TransferAccount, Content::Transfer(document)) => {
                let (transfer, target) = (step::transfer_of(job, step, document), slot_of(document.to.as_str()));
                let command = |step| Command::TransferAccount { step, transfer: transfer.clone() };
                add(shard, command(TransferStep::End));
                add(map.shard_of(target), command(TransferStep::Begin));
                add(shard, command(TransferStep::Settle));
            }
            _ => (),
        }
    }
    Ok(script)
}

/// Rehearses for a node that has no replica of the shard.
pub async fn for_peer(context: &Arc<Context>, request: RehearseRequest) -> Result<RehearseReply, ApiError> {
    let RehearseRequest { shard, commands, catalogues, only_conditions } = request;
    let Ok(Entry::Commands { commands, .. }) = codec::decode_entry(&commands) else {
        return Err(ApiError::invalid("the commands cannot be read"));
    };
    let compile = |json: &Bytes| Catalogue::read(&CatalogueDocument::from_json(json).ok()?).ok().map(Arc::new);
    let catalogues: Option<Vec<_>> = on_worker(context, move || catalogues.iter().map(compile).collect()).await?;
    let catalogues = catalogues.ok_or_else(|| ApiError::invalid("a catalogue cannot be read"))?;
    here(context, ShardId(shard), commands, catalogues, only_conditions).await
}

async fn here(
    context: &Arc<Context>,
    id: ShardId,
    commands: Vec<Command>,
    proposed: Vec<Arc<Catalogue>>,
    only_conditions: bool,
) -> Result<RehearseReply, ApiError> {
    let shard = shard_client::replica(context, id)?;
    shard_client::read_index(context, &shard).await?;
    let read = if proposed.is_empty() {
        let slots: Vec<Slot> = commands.iter().flat_map(Command::customer_slots).collect();
        shard.view_of_slots(slots).await
    } else {
        shard.view(None).await
    };
    let view = read.map_err(|error| ApiError::of_group(error, id.0, 0))?.view;
    if !shard.is_served() {
        return Err(ApiError::unavailable(format!("shard {id} is still being set up or upgraded; try again")));
    }
    blobs::catalogues_of(context, &view).await;

    let now = shard.reading().map_or(view.stamp, |reading| reading.now);
    let catalogues = Arc::new(WithProposed { stored: context.catalogues.clone(), proposed });
    let script = ShardScript { view: view.clone(), commands: commands.into(), catalogues: catalogues.clone(), now };
    let commands = script.commands.clone();
    let reply = on_worker(context, move || {
        let rejection = match only_conditions {
            true => {
                commands.iter().enumerate().find_map(|(at, command)| Some((at, view.check_if_match(command).err()?)))
            }
            false => view.rehearse(&commands, now, catalogues.as_ref()),
        };
        rejection.map_or_else(|| catalogues.effects(&view), |(at, refusal)| rejected(at, refusal))
    })
    .await?;
    if only_conditions || reply.reason != 0 {
        return Ok(reply);
    }

    let amended =
        script.commands.iter().enumerate().filter_map(|(at, command)| Some((command.amended_customer()?, at)));
    let mut amendments = CheckReply::default();
    for (root, at) in BTreeMap::from_iter(amended) {
        match script.preview_amendments(context, &root, &mut amendments).await {
            Err(ApiError::Refused(refusal)) => return Ok(rejected(at, refusal)),
            result => result?,
        }
    }
    Ok(RehearseReply { amendments: amendments.encode_to_vec().into(), ..reply })
}

fn rejected(command: usize, Refusal { reason, detail, next_step }: Refusal) -> RehearseReply {
    let (reason, next_step) = (reason.number().into(), next_step.map(NextStep::name));
    RehearseReply { reason, detail, next_step, command: command as u32, ..RehearseReply::default() }
}

/// The node's catalogues together with versions that are not stored.
struct WithProposed {
    stored: Arc<Catalogues>,
    proposed: Vec<Arc<Catalogue>>,
}

impl Blobs for WithProposed {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.proposed.iter().find(|version| version.hash == *hash).cloned().or_else(|| self.stored.catalogue(hash))
    }
}

impl WithProposed {
    /// The effects of the proposed versions that deserve a warning.
    fn effects(&self, view: &View) -> RehearseReply {
        let (mut repriced, mut kept_in_shadow) = (Vec::new(), Vec::new());
        for next in &self.proposed {
            let mut known = view.catalogues.get(&next.name).into_iter().flatten();
            let base = known.rfind(|version| version.effective <= next.effective);
            let Some(base) = base.and_then(|version| self.stored.catalogue(&version.hash)) else { continue };
            repriced.extend(view.repriced_usage(&base, next).into_iter().map(|(sku, cycle)| RepricedUsage {
                catalogue: next.name.to_string(),
                sku: sku.to_string(),
                cycle: cycle.to_string(),
            }));
            let kept = view.kept_in_shadow(&base, next).into_iter();
            kept_in_shadow.extend(kept.map(|(customer, cycle)| format!("{customer} ({cycle})")));
        }
        RehearseReply { repriced, kept_in_shadow, ..RehearseReply::default() }
    }
}
