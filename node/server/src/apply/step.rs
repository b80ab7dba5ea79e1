//! Carrying out one step of an apply job. Every step is safe to repeat: a new leader of the meta group goes on where
//! the old one stopped. Which step is next is decided in [`crate::drive::job_runner`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reckoner_shard::base::hash::{Hash, hex};
use reckoner_shard::base::id::{AccountId, ShardId};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::CycleId;
use reckoner_shard::machine::command::{AccountTransfer, Command, CommandOutcome, Done, TransferStep};
use reckoner_shard::machine::state::Blobs as _;
use reckoner_shard::placement::slot_of;
use reckoner_shard::pricing::order::bits_of;
use tokio::time::{sleep, timeout};

use super::backdating;
use super::job::{self, Content};
use crate::base::error::ApiError;
use crate::base::internal::StageBlobRequest;
use crate::base::internal::rpc::internal;
use crate::base::workers;
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::routing::shard_client;
use crate::tables::command::{self as meta, JobRow, StepKind, StepRow};

/// How long one node may take to put a document on disk.
const STAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an activation waits for its shard to switch to a newer machine version.
const UPGRADE_SECONDS: u32 = 5;

/// Directory rows of one entry: some hundred bytes each, so an entry stays far under its limit and is applied within a
/// millisecond or two.
const DIRECTORY_ROWS_MAX: usize = 2_000;

/// What came of a step.
pub enum StepResult {
    Done(String),
    Refused(Refusal),
    /// Not yet; the words say what it waits for.
    Later(String),
}

impl From<ApiError> for StepResult {
    fn from(error: ApiError) -> Self {
        match error {
            // What a retry can heal is no end of the job, and bills that are being made are a matter of moments.
            ApiError::Refused(refusal) if !refusal.reason.heals() && refusal.reason != Reason::CloseOldestFirst => {
                StepResult::Refused(refusal)
            }
            other => StepResult::Later(other.status().message().to_owned()),
        }
    }
}

/// Carries out a step of a job, on the leader of the meta group.
pub async fn run(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> StepResult {
    let done = match step.kind() {
        StepKind::Stage => stage(context, job, step).await,
        StepKind::Hold => hold(context, job).await,
        StepKind::Register => register(context, job, step).await,
        StepKind::Activate => activate(context, job, step).await,
        StepKind::Hierarchy | StepKind::Contract => put(context, job, step).await,
        StepKind::Directory => directory(context, job, step).await,
        StepKind::TransferAccount => transfer_account(context, job, step).await,
        StepKind::Unspecified => Err(Refusal::new(
            Reason::Malformed,
            "this node's version of Reckoner does not support a step of the \
                job that applies the documents; upgrade this node",
        )
        .into()),
    };
    done.map_or_else(StepResult::from, StepResult::Done)
}

fn hash_of(job: &JobRow, step: &StepRow) -> Result<Hash, ApiError> {
    let row = job.documents.get(step.document as usize);
    row.and_then(|row| row.hash.as_ref().try_into().ok()).ok_or_else(|| {
        Refusal::new(Reason::Malformed, format!("job {} is missing document {}", job.id, step.document)).into()
    })
}

async fn content(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<(Content, Vec<u8>), ApiError> {
    let hash = hash_of(job, step)?;
    let bytes = blobs::blob(context, &hash)
        .await
        .map_err(|why| ApiError::unavailable(format!("document {}: {why}", hex(&hash))))?;
    let kind = &job.documents[step.document as usize].kind;
    let content = job::content_of(kind, &bytes).map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
    Ok((content, bytes.to_vec()))
}

/// Puts the document on disk at every node that can be reached, and at a majority at least. A node that is down now
/// fetches it when an entry names it.
async fn stage(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let hash = hash_of(job, step)?;
    let bytes = blobs::blob(context, &hash).await.map_err(ApiError::unavailable)?;
    let state = context.meta.state();
    let calls = state.nodes().filter(|node| node.id != context.node).map(|node| async {
        let client = calls::channel(context, &node.address)?;
        let request = StageBlobRequest { hash: hash.to_vec().into(), json: bytes.clone() };
        match timeout(STAGE_TIMEOUT, client.unary(internal::STAGE_BLOB, request)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(status)) => Err(ApiError::unavailable(status.message())),
            Err(_) => Err(ApiError::unavailable(format!("no answer within {STAGE_TIMEOUT:?}"))),
        }
        .map_err(|error| ApiError::unavailable(format!("node {}: {}", node.id, error.status().message())))
    });
    let results: Vec<Result<(), ApiError>> = futures::future::join_all(calls).await;
    let nodes = results.len() + 1;
    let held = results.iter().filter(|result| result.is_ok()).count() + 1;
    let missing: Vec<String> =
        results.into_iter().filter_map(Result::err).map(|error| error.status().message().to_owned()).collect();
    if held * 2 <= nodes {
        return Err(ApiError::unavailable(format!(
            "the document is stored on only {held} of {nodes} nodes, and a majority is required; {}",
            missing.join("; ")
        )));
    }
    if missing.is_empty() {
        return Ok(format!("on disk at {held} of {nodes} nodes"));
    }
    Ok(format!("on disk at {held} of {nodes} nodes; fetched later: {}", missing.join("; ")))
}

/// The catalogues of a job, by shard, as they are held there or no longer are.
async fn holding(context: &Arc<Context>, job: &JobRow, holds: bool) -> Result<BTreeMap<u32, Vec<Command>>, ApiError> {
    let mut shards: BTreeMap<u32, Vec<Command>> = BTreeMap::new();
    let mut known: BTreeMap<u32, Command> = BTreeMap::new();
    for step in job.steps.iter().filter(|step| step.kind() == StepKind::Activate) {
        let command = match known.get(&step.document) {
            Some(command) => command.clone(),
            None => {
                let (Content::Catalogue(document), _) = content(context, job, step).await? else { continue };
                let (name, hash, mut effective) = (document.name.clone(), hash_of(job, step)?, document.effective);
                let (mut stages, mut not_for, mut changed_meters) = (0, Arc::default(), Vec::new());
                let mut waves = Box::default();
                if holds {
                    let known = blobs::catalogue(context, &hash).await;
                    known.map_err(|why| ApiError::unavailable(format!("catalogue {name}: {why}")))?;
                    if let Some(compiled) = context.catalogues.catalogue(&hash) {
                        (stages, not_for) = (bits_of(&compiled.stages), compiled.not_for.clone());
                        let newest = backdating::version_at(context, &compiled, u32::MAX).await?;
                        changed_meters = newest.as_ref().map(|own| own.changed_meters(&compiled)).unwrap_or_default();
                        if backdating::is_allowed(context, &compiled).await? {
                            (effective, stages) = (CycleId::LAST, u32::MAX);
                        } else if let Some(newest) = newest {
                            waves = Box::new(newest.wave_change(&compiled));
                        }
                    }
                }
                let command =
                    Command::HoldCatalogue { name, hash, effective, stages, not_for, changed_meters, waves, holds };
                known.insert(step.document, command.clone());
                command
            }
        };
        shards.entry(step.shard.unwrap_or_default()).or_default().push(command);
    }
    Ok(shards)
}

/// Tells every shard; whether that changed anything, and what went wrong.
async fn tell(context: &Arc<Context>, shards: BTreeMap<u32, Vec<Command>>) -> (bool, Vec<ApiError>) {
    let calls = shards.into_iter().map(|(shard, commands)| async move {
        let (outcomes, _) = shard_client::execute(context, ShardId(shard), &commands).await?;
        let mut changed = false;
        for outcome in outcomes {
            match outcome {
                CommandOutcome::Refused(refusal) => return Err(ApiError::from(refusal)),
                CommandOutcome::Done(done) => changed |= done != Done::Unchanged,
            }
        }
        Ok(changed)
    });
    let (mut changed, mut errors) = (false, Vec::new());
    for came in futures::future::join_all(calls).await {
        match came {
            Ok(own) => changed |= own,
            Err(error) => errors.push(error),
        }
    }
    (changed, errors)
}

/// Asks every shard whether the job's catalogues can come into force there, so that they do in all or in none.
async fn hold(context: &Arc<Context>, job: &JobRow) -> Result<String, ApiError> {
    let shards = holding(context, job, true).await?;
    let count = shards.len();
    let (changed, mut errors) = tell(context, shards).await;
    if errors.is_empty() {
        let same = if changed { "" } else { ", unchanged" };
        return Ok(format!("possible in {count} of {count}{same}"));
    }
    let mut refused: Vec<Refusal> = Vec::new();
    for error in &errors {
        if let StepResult::Refused(refusal) = StepResult::from(error.clone()) {
            refused.push(refusal);
        }
    }
    let released = release(context, job).await;
    let Some(first) = refused.first() else { return Err(errors.swap_remove(0)) };
    // Until all are free again it is not over.
    released?;
    let mut details: Vec<&str> = refused.iter().map(|refusal| refusal.detail.as_str()).collect();
    details.sort_unstable();
    details.dedup();
    Err(Refusal::new(first.reason, details.join("\n")).into())
}

/// Lets the shards go on as if nobody had asked.
async fn release(context: &Arc<Context>, job: &JobRow) -> Result<(), ApiError> {
    let (_, errors) = tell(context, holding(context, job, false).await?).await;
    errors.into_iter().next().map_or(Ok(()), Err)
}

async fn register(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let hash = hash_of(job, step)?;
    let (Content::Catalogue(document), _) = content(context, job, step).await? else {
        return Err(Refusal::new(Reason::Malformed, "the job step's document is not a catalogue").into());
    };
    let register = meta::Register {
        name: document.name.to_string(),
        hash: hash.to_vec().into(),
        effective: document.effective.ordinal(),
    };
    let epoch = context.meta.state().epoch();
    let outcome = context.meta.propose(meta::Command::Register(register)).await;
    let outcome = outcome.map_err(|error| ApiError::of_group(error, 0, epoch))?;
    if let Some(reason) = Reason::from_number(outcome.refusal as u8) {
        release(context, job).await?;
        return Err(Refusal::new(reason, outcome.detail).into());
    }
    let same = if outcome.unchanged { ", unchanged" } else { "" };
    Ok(format!("version {}{same}", outcome.version))
}

async fn activate(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let hash = hash_of(job, step)?;
    let (Content::Catalogue(document), _) = content(context, job, step).await? else {
        return Err(Refusal::new(Reason::Malformed, "the job step's document is not a catalogue").into());
    };
    let state = context.meta.state();
    let row = state.catalogues().iter().rfind(|row| row.name == document.name.as_str() && row.hash.as_ref() == hash);
    let row = row.ok_or_else(|| ApiError::unavailable("the catalogue version has not reached this node yet"))?;
    let command = Command::ActivateCatalogue {
        name: document.name.clone(),
        version: u64::from(row.version),
        hash,
        effective: document.effective,
    };

    // Backdated versions and meter changes need machine version 2, and a shard takes a few seconds to switch to it.
    for _ in 0..UPGRADE_SECONDS {
        match execute(context, step, command.clone()).await {
            Err(ApiError::Refused(own)) if own.reason == Reason::EffectiveTooEarly => {
                sleep(Duration::from_secs(1)).await
            }
            result => return result,
        }
    }
    execute(context, step, command).await
}

async fn put(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let (content, document) = content(context, job, step).await?;
    let name = name_in_shards(job, step);
    let command = match content {
        Content::Hierarchy(_) => Command::PutHierarchy { document, job: name },
        Content::Contract(_) => Command::PutContract { document, job: name },
        Content::Catalogue(_) | Content::Transfer(_) => {
            return Err(Refusal::new(
                Reason::Malformed,
                "the job step's document is neither a hierarchy nor a contract",
            )
            .into());
        }
    };
    execute(context, step, command).await
}

async fn execute(context: &Arc<Context>, step: &StepRow, command: Command) -> Result<String, ApiError> {
    let shard = ShardId(step.shard.unwrap_or_default());
    let (outcomes, _) = shard_client::execute(context, shard, &[command]).await?;
    match outcomes.into_iter().next() {
        Some(CommandOutcome::Done(Done::Unchanged)) => Ok("unchanged".to_owned()),
        Some(CommandOutcome::Done(_)) => Ok("done".to_owned()),
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.into()),
        None => Err(ApiError::unavailable("the shard returned no result")),
    }
}

async fn directory(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let shard = ShardId(step.shard.unwrap_or_default());
    let map = context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised"))?;
    let (Content::Hierarchy(hierarchy), _) = content(context, job, step).await? else {
        return Err(Refusal::new(Reason::Malformed, "the job step's document is not a hierarchy").into());
    };
    let root = hierarchy.root.clone();
    let rows = workers::run(context.workers.as_ref(), move || {
        let mut rows = Vec::new();
        for (account, periods) in job::members(&hierarchy) {
            if map.shard_of(slot_of(&account)) == shard {
                let account = AccountId::new(&account).map_err(|error| error.to_string())?;
                rows.push(Command::PutDirectory { account, root: root.clone(), periods });
            }
        }
        Ok::<_, String>(rows)
    })
    .await
    .map_err(|lost| ApiError::unavailable(lost.to_string()))?
    .map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
    let mut changed = false;
    for part in rows.chunks(DIRECTORY_ROWS_MAX) {
        let (outcomes, _) = shard_client::execute(context, shard, part).await?;
        for outcome in outcomes {
            match outcome {
                CommandOutcome::Done(done) => changed |= done != Done::Unchanged,
                CommandOutcome::Refused(refusal) => return Err(refusal.into()),
            }
        }
    }
    let same = if changed { "" } else { ", unchanged" };
    Ok(format!("{}{same}", reckoner_sdk::wording::count(rows.len(), "account")))
}

/// Takes an account all the way: until the new hierarchy has it and the directory knows, usage of it waits. A hierarchy
/// that does not take it in leaves all as it was.
async fn transfer_account(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let (Content::Transfer(transfer), _) = content(context, job, step).await? else {
        return Err(Refusal::new(Reason::Malformed, "the job step's document is not an account move").into());
    };
    let transfer = AccountTransfer {
        account: transfer.account,
        from: transfer.from,
        to: transfer.to,
        at: transfer.at,
        payer: transfer.payer,
        group: transfer.group,
        job: name_in_shards(job, step),
    };
    go(context, TransferStep::End, &transfer).await?;
    if let Err(error) = go(context, TransferStep::Begin, &transfer).await {
        // What is only on its way or being billed is tried again; all else is given up.
        if let StepResult::Refused(refusal) = StepResult::from(error.clone()) {
            go(context, TransferStep::Cancel, &transfer).await?;
            return Err(refusal.into());
        }
        return Err(error);
    }
    go(context, TransferStep::Learn, &transfer).await?;
    go(context, TransferStep::Settle, &transfer).await?;
    Ok(format!("from {} on", transfer.at))
}

async fn go(context: &Arc<Context>, step: TransferStep, transfer: &AccountTransfer) -> Result<(), ApiError> {
    let of = match step {
        TransferStep::End | TransferStep::Settle | TransferStep::Cancel => &transfer.from,
        TransferStep::Begin => &transfer.to,
        TransferStep::Learn => &transfer.account,
    };
    let command = Command::TransferAccount { step, transfer: transfer.clone() };
    let (_, outcomes, _) = shard_client::execute_in(context, slot_of(of.as_str()), &[command]).await?;
    match outcomes.into_iter().next() {
        Some(CommandOutcome::Done(_)) => Ok(()),
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.into()),
        None => Err(ApiError::unavailable("the shard returned no result")),
    }
}

/// What shards remember a step by. They remember longer than the meta group, so a job's id may come again with another
/// document: its hash tells them apart.
fn name_in_shards(job: &JobRow, step: &StepRow) -> String {
    let hash = job.documents.get(step.document as usize).map(|row| hex(&row.hash)).unwrap_or_default();
    format!("{}/{}/{hash:.32}", job.id, step.document)
}
