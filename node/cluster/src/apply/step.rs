//! Carrying out one step of an apply job. Every step is safe to repeat: a new leader of the meta group goes on where
//! the old one stopped. Which step is next is decided in [`crate::background::job_runner`].

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::account::transfer::AccountTransferDocument;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::internal::StageBlobRequest;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::workers;
use reckoner_shard::machine::command::{AccountTransfer, Command, CommandOutcome, Done, TransferStep};
use tokio::time::timeout;

use super::catalogue_versions::{CatalogueVersions, compiled};
use super::job::{self, Content};
use crate::metadata::command as meta;
use crate::metadata::command::{JobRow, StepKind, StepRow};
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::routing::shard_client;

/// How long one node may take to put a document on disk.
const STAGE_TIMEOUT: Duration = Duration::from_secs(5);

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

pub(super) async fn content(
    context: &Arc<Context>,
    job: &JobRow,
    step: &StepRow,
) -> Result<(Content, Vec<u8>), ApiError> {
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
    let Some(bytes) = blobs::blob_unless_lost(context, &hash).await.map_err(ApiError::unavailable)? else {
        // Staging comes before every change. This reason frees the job's id.
        let detail = "the only node with this document was removed or lost it; nothing was applied, so send \
                      the request again";
        return Err(Refusal::new(Reason::PreconditionFailed, detail).into());
    };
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

/// Tells every shard; whether that changed anything, and what went wrong.
async fn tell(context: &Arc<Context>, shards: &BTreeSet<u32>, commands: &[Command]) -> (bool, Vec<ApiError>) {
    let calls = shards.iter().map(|shard| async move {
        let (outcomes, _) = shard_client::execute(context, ShardId(*shard), commands).await?;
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
    let mut versions = CatalogueVersions::registered(context);
    let (mut holds, mut releases) = (Vec::new(), Vec::new());
    for step in job.steps.iter().filter(|step| step.kind() == StepKind::Register) {
        let catalogue = compiled(context, &hash_of(job, step)?).await?;
        releases.push(Command::release(catalogue.name.clone(), catalogue.hash));
        holds.push(versions.add(catalogue).await?.hold);
    }
    let shards = activating_shards(job);
    let count = shards.len();
    let (changed, mut errors) = tell(context, &shards, &holds).await;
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
    // The other shards must not wait while this step does. `background::job_cleanup` releases the holds that this
    // misses.
    if context.injected_bug != Some(InjectedBug::HoldsKept) {
        tell(context, &shards, &releases).await;
    }
    Err(joined(&refused).map_or_else(|| errors.swap_remove(0), ApiError::from))
}

pub(super) fn activating_shards(job: &JobRow) -> BTreeSet<u32> {
    job.steps.iter().filter(|step| step.kind() == StepKind::Activate).filter_map(|step| step.shard).collect()
}

/// The rejections of several shards as one.
pub(super) fn joined(refusals: &[Refusal]) -> Option<Refusal> {
    let details: BTreeSet<&str> = refusals.iter().map(|refusal| refusal.detail.as_str()).collect();
    Some(Refusal::new(refusals.first()?.reason, Vec::from_iter(details).join("\n")))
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
        version: step.version,
        price_changes: job.documents[step.document as usize].price_changes.clone(),
    };
    let epoch = context.meta.state().epoch();
    let outcome = context.meta.propose(meta::Command::Register(register)).await;
    let outcome = outcome.map_err(|error| ApiError::of_group(error, 0, epoch))?;
    outcome.check()?;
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
    execute(context, step, command).await
}

async fn put(context: &Arc<Context>, job: &JobRow, step: &StepRow) -> Result<String, ApiError> {
    let (content, document) = content(context, job, step).await?;
    execute(context, step, put_command(job, step, &content, document)?).await
}

/// The command of a step that stores a hierarchy or a contract.
pub(super) fn put_command(
    job: &JobRow,
    step: &StepRow,
    content: &Content,
    document: Vec<u8>,
) -> Result<Command, Refusal> {
    let is_retroactive = job.documents.get(step.document as usize).is_some_and(|row| row.retroactive);
    let job = name_in_shards(job, step);
    match content {
        Content::Hierarchy(hierarchy) => {
            Ok(Command::PutHierarchy { document, job }.if_match(&hierarchy.root, &step.etags))
        }
        Content::Contract(contract) if is_retroactive => {
            Ok(Command::BackdateContract { document, job }.if_match(&contract.root, &step.etags))
        }
        Content::Contract(contract) => Ok(Command::PutContract { document, job }.if_match(&contract.root, &step.etags)),
        Content::Catalogue(_) | Content::Transfer(_) => {
            Err(Refusal::new(Reason::Malformed, "the job step's document is neither a hierarchy nor a contract"))
        }
    }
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
    let transfer = transfer_of(job, step, &transfer);
    go(context, TransferStep::End, &transfer).await?;
    if let Err(error) = go(context, TransferStep::Begin, &transfer).await {
        // What is only on its way or being billed is tried again; all else is given up.
        if let StepResult::Refused(refusal) = StepResult::from(error.clone()) {
            go(context, TransferStep::Cancel, &transfer).await?;
            return Err(refusal.into());
        }
        return Err(error);
    }
    let learned = go(context, TransferStep::Learn, &transfer).await;
    // Settling ends the hold on the account's usage, so it also follows a rejection.
    if !matches!(learned.clone().map_err(StepResult::from), Err(StepResult::Later(_))) {
        go(context, TransferStep::Settle, &transfer).await?;
    }
    learned.map(|()| format!("from {} on", transfer.at))
}

pub(super) fn transfer_of(job: &JobRow, step: &StepRow, document: &AccountTransferDocument) -> AccountTransfer {
    let AccountTransferDocument { account, from, to, at, payer, group } = document.clone();
    AccountTransfer { account, from, to, at, payer, group, job: name_in_shards(job, step) }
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
