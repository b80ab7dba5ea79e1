//! Opens a job on the leader of the metadata group: waits for its turn, checks it and records it. A preview runs the
//! same checks on any node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::internal::{JobDocument, OpenJobRequest};
use reckoner_sdk::proto::{CheckReply, Correction, Document};
use reckoner_shard::machine::customers::etags;
use tokio::time::timeout;

use super::catalogue_versions::CatalogueVersions;
use super::job::{self, Content, ParsedDocument};
use super::rehearsal::{self, Rehearsal};
use super::{catalogue_check, price_warnings, step};
use crate::metadata::command::{Command, JobRow, OpenJob, StepKind, StepState};
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::routing::job_queue::{Subjects, Ticket};
use crate::routing::shard_client;

/// Longest id of a job, in bytes.
pub const JOB_ID_BYTES_MAX: usize = 128;

/// How long a job waits for slots on their way: as long as they may take.
const MOVES_PATIENCE: Duration = Duration::from_secs(12);

/// How long a job waits for earlier jobs with the same subjects, and for a backup.
const TURN_PATIENCE: Duration = Duration::from_secs(10);

/// A job's documents in the order in which they are applied, and the ETags of each.
struct Draft {
    documents: Vec<ParsedDocument>,
    etags: Vec<String>,
}

/// A document that replaces any version.
pub fn job_document(position: usize, Document { kind, json, source, .. }: Document) -> JobDocument {
    JobDocument { kind, json, source, position: position as u32, ..JobDocument::default() }
}

pub fn public_document(JobDocument { kind, json, source, .. }: &JobDocument) -> Document {
    Document { kind: kind.clone(), json: json.clone(), source: source.clone(), ..Document::default() }
}

impl Draft {
    fn parse(sent: &[JobDocument]) -> Result<Draft, Refusal> {
        let mut documents = job::parse(sent.iter().map(public_document).collect())?;
        let etags = documents.iter().map(|document| sent[document.position].etags.clone()).collect();
        for document in &mut documents {
            let JobDocument { position, price_changes, retroactive, .. } = &sent[document.position];
            document.retroactive = *retroactive;
            (document.position, document.price_changes) = (*position as usize, price_changes.clone());
        }
        Ok(Draft { documents, etags })
    }

    /// Whether a step could be rejected after another has changed something.
    fn could_stop_halfway(&self) -> bool {
        !matches!(self.documents[..], [ParsedDocument { content: Content::Hierarchy(_) | Content::Contract(_), .. }])
    }
}

/// Opens a job, or does nothing if it exists.
///
/// # Errors
/// PRECONDITION_FAILED if a document was made from an outdated version. No job is recorded then.
pub async fn open(context: &Arc<Context>, request: OpenJobRequest) -> Result<(), ApiError> {
    let OpenJobRequest { job: id, documents, request, may_be_partial } = request;
    context.disks.admit(|| context.meta.group().status().voters.iter().map(|node| node.0).collect())?;
    if id.is_empty() || id.len() > JOB_ID_BYTES_MAX {
        return Err(ApiError::invalid(format!("a job ID is required and must be 1 to {JOB_ID_BYTES_MAX} bytes long")));
    }
    let mut draft = Draft::parse(&documents)?;
    if context.injected_bug == Some(InjectedBug::VersionsIgnored) {
        draft.etags.fill(String::new());
    }

    let is_new = || context.meta.state().job(&id).is_none_or(JobRow::is_outdated);
    let subjects = BTreeSet::from_iter(draft.documents.iter().flat_map(|document| subjects_of(&document.content)));
    let ticket = if is_new() { Some(await_turn(context, &id, subjects).await?) } else { None };
    let turn = timeout(TURN_PATIENCE, context.turns.wait_after_pause()).await;
    let _turn = turn.map_err(|_| ApiError::unavailable("a backup is making its snapshots; try again"))?;
    no_moves(context).await?;
    let (map, reopens) = (shard_client::map(context)?, context.meta.state().job(&id).is_some());
    let mut job = JobRow { request, ..job::plan(&id, &draft.documents, &map) };
    let ticket = ticket.filter(|_| is_new());
    if let Some(ticket) = &ticket {
        restore_lost(context, &draft.documents).await?;
        let is_rehearsed =
            draft.could_stop_halfway() && !may_be_partial && context.injected_bug != Some(InjectedBug::HoldsKept);
        match check(context, &mut job, &draft, is_rehearsed).await? {
            Err((_, refusal)) if refusal.reason == Reason::PreconditionFailed => return Err(refusal.into()),
            Err((at, Refusal { reason, detail, .. })) => {
                let step = &mut job.steps[at];
                (step.state, step.refusal, step.detail) = (StepState::Refused as i32, reason.number().into(), detail);
                job.done = at as u32;
            }
            Ok(_) => drop(context.job_queue.running.lock().insert(id.clone(), ticket.subjects.clone())),
        }
    }

    if !job.ended() {
        blobs::keep(context, draft.documents.iter().map(|document| (document.hash, document.bytes.clone())).collect())
            .await?;
    }
    let job = OpenJob { job: Some(job) };
    let command = if reopens && ticket.is_some() { Command::ReopenJob(job) } else { Command::OpenJob(job) };
    let outcome = context.meta.propose(command).await.map_err(|error| ApiError::of_group(error, 0, map.epoch))?;
    Ok(outcome.check()?)
}

/// Returns the warnings and corrections that a job with these documents would have, or its rejection.
pub async fn preview(context: &Arc<Context>, documents: &[JobDocument]) -> Result<CheckReply, ApiError> {
    let draft = Draft::parse(documents)?;
    calls::latest_map(context).await?;
    let mut job = job::plan("", &draft.documents, &shard_client::map(context)?);
    match check(context, &mut job, &draft, true).await? {
        Err((_, refusal)) => Err(refusal.into()),
        Ok(corrections) => Ok(CheckReply { warnings: job.warnings, corrections, ..CheckReply::default() }),
    }
}

/// Runs all checks, and gives the job its conditions and warnings. Returns the corrections that the rehearsal has
/// found, or the first step that would be rejected.
async fn check(
    context: &Arc<Context>,
    job: &mut JobRow,
    Draft { documents, etags }: &Draft,
    is_rehearsed: bool,
) -> Result<Result<Vec<Correction>, (usize, Refusal)>, ApiError> {
    let (before, mut after) = (CatalogueVersions::registered(context), CatalogueVersions::registered(context));
    for (document, etags) in documents.iter().zip(etags).filter(|(_, etags)| !etags.is_empty()) {
        if let Content::Catalogue(catalogue) = &document.content
            && !etags::matches(etags, &context.meta.state().catalogue_etag(catalogue.name.as_str()))
        {
            return Err(etags::mismatch(&format!("catalogue '{}'", catalogue.name)).into());
        }
    }

    // An outdated document can fail other checks too, but only this rejection has it merged again.
    for step in job.steps.iter_mut().filter(|step| matches!(step.kind(), StepKind::Hierarchy | StepKind::Contract)) {
        step.etags.clone_from(&etags[step.document as usize]);
    }
    if let Some(outdated) = rehearsal::check_conditions(context, job, documents).await? {
        return Ok(Err(outdated));
    }
    let versions = job::check_against(context, documents, &mut after).await?;
    for step in job.steps.iter_mut().filter(|step| step.kind() == StepKind::Register) {
        step.version = versions[step.document as usize].number;
    }
    let Rehearsal { rejection, repriced, kept_in_shadow, amendments } =
        if is_rehearsed { rehearsal::run(context, job, documents, &versions).await? } else { Rehearsal::default() };
    if let Some(rejection) = rejection {
        return Ok(Err(rejection));
    }

    let mut warnings = price_warnings::of_repriced(&repriced);
    warnings.extend(price_warnings::of_cut_over(kept_in_shadow));
    warnings.extend(amendments.warnings);
    for version in versions.iter().map(|version| &version.catalogue).filter(|version| after.is_added(version)) {
        let Some(base) = before.at(version.name.as_str(), version.effective).await? else { continue };
        if let Some(Err(refusal)) =
            after.after(version).await?.map(|next| catalogue_check::check_next(&base, version, &next))
        {
            let hold = job.steps.iter().position(|step| step.kind() == StepKind::Hold);
            return Ok(Err((hold.expect("a job with a catalogue has a hold"), refusal)));
        }
        warnings.extend(price_warnings::of_version(context, (&base, version), &after).await?);
    }
    warnings.dedup();
    job.warnings = warnings;
    Ok(Ok(amendments.corrections))
}

/// Stores the documents of registered catalogue versions again, because applying a file repairs a lost one.
pub async fn restore_lost(context: &Context, documents: &[ParsedDocument]) -> Result<(), ApiError> {
    let state = context.meta.state();
    for document in documents {
        if state.catalogues().iter().any(|row| row.hash == document.hash[..]) {
            blobs::keep(context, vec![(document.hash, document.bytes.clone())]).await?;
        }
    }
    Ok(())
}

/// Waits until no other job changes the same catalogues, customers or accounts.
pub async fn await_turn<'c>(
    context: &'c Arc<Context>,
    id: &str,
    subjects: BTreeSet<String>,
) -> Result<Ticket<'c>, ApiError> {
    let wait = async {
        let ticket = context.job_queue.enter(subjects).await;
        // A new leader may not have applied the jobs of the one before.
        calls::latest_map(context).await?;
        let (state, mut tables) = (context.meta.state(), context.meta.watch());
        // A job that is being opened is not in the tables yet, but its ticket shares the subjects.
        let is_running = |id: &str| state.job(id).is_some_and(|job| !job.ended());
        context.job_queue.running.lock().retain(|id, subjects| is_running(id) || Arc::strong_count(subjects) > 1);
        for other in state.jobs().iter().filter(|job| !job.ended() && job.id != id) {
            if subjects_of_job(context, other).await.is_some_and(|subjects| !subjects.is_disjoint(&ticket.subjects)) {
                let ended = tables.wait_for(|state| state.job(&other.id).is_none_or(JobRow::ended)).await.map(drop);
                ended.map_err(|_| ApiError::unavailable("the node is stopping; try again"))?;
            }
        }
        Ok(ticket)
    };
    let late = |_| ApiError::unavailable("an earlier job is still changing the same catalogue or customer; try again");
    timeout(TURN_PATIENCE, wait).await.map_err(late)?
}

/// `None` if the job's documents are only on a node that is down. Such a job must not block others.
async fn subjects_of_job(context: &Arc<Context>, job: &JobRow) -> Option<Subjects> {
    if let Some(known) = context.job_queue.running.lock().get(&job.id) {
        return Some(known.clone());
    }
    let mut subjects = BTreeSet::new();
    for stage in job.steps.iter().filter(|step| step.kind() == StepKind::Stage) {
        subjects.extend(subjects_of(&step::content(context, job, stage).await.ok()?.0));
    }
    Some(context.job_queue.running.lock().entry(job.id.clone()).or_insert(Arc::new(subjects)).clone())
}

fn subjects_of(content: &Content) -> Vec<String> {
    let accounts = match content {
        Content::Catalogue(catalogue) => return vec![format!("catalogue {}", catalogue.name)],
        Content::Hierarchy(tree) => {
            tree.accounts.iter().map(|row| &row.id).chain(&tree.payers).chain([&tree.root]).collect()
        }
        Content::Contract(contract) => vec![&contract.root],
        Content::Transfer(transfer) => vec![&transfer.account, &transfer.from, &transfer.to],
    };
    accounts.into_iter().map(ToString::to_string).collect()
}

/// Waits until no slot is on its way: the steps of a job go to the shards that have the slots now.
async fn no_moves(context: &Arc<Context>) -> Result<(), ApiError> {
    let mut seen = context.meta.watch();
    let settled = timeout(MOVES_PATIENCE, seen.wait_for(|state| state.moves().is_empty())).await;
    let late = || ApiError::unavailable("slots are being moved between shards; try again");
    settled.map_err(|_| late())?.map(|_| ()).map_err(|_| late())
}
