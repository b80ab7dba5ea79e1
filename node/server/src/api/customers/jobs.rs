//! Jobs that apply documents, as callers see them: whether the caller may, the start on the meta group's leader, and
//! how far one is. What a job checks and does is in `apply`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use reckoner_sdk::error::{Error, reason_of};
use reckoner_sdk::grpc::stub::Stub;
use reckoner_sdk::proto::rpc::documents;
use reckoner_sdk::proto::{
    ApplyReply, ApplyRequest, Document, JobReply, JobRequest, JobStep, JobSummary, ListJobsReply,
};
use reckoner_shard::base::hash::hex;
use reckoner_shard::base::refusal::{Reason, Refusal};
use tokio::time::{Instant, timeout};
use tonic::{Request, Status};

use crate::apply::job::{self, Content};
use crate::base::error::{ApiError, refusal_out};
use crate::gate::caller::Caller;
use crate::gate::grant::allows;
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::store::content::Hash;
use crate::tables::command::{Command, JobRow, OpenJob, StepState};

/// The longest that a job is waited for in one call.
const JOB_WAIT_MAX: Duration = Duration::from_secs(50);

/// How long a forwarded call may take.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a job waits for slots on their way: as long as they may take.
const MOVES_PATIENCE: Duration = Duration::from_secs(12);

/// Jobs of a list.
const JOBS_LISTED: usize = 200;

/// Longest id of a job, in bytes.
const JOB_ID_BYTES_MAX: usize = 128;

/// Starts a job, if the caller may apply all its documents.
pub async fn start(context: &Arc<Context>, caller: &Caller, request: ApplyRequest) -> Result<ApplyReply, ApiError> {
    request.documents.iter().try_for_each(|document| check_grant(caller, document))?;
    let (reply, request) =
        (ApplyReply { job: request.job.clone() }, ApplyRequest { job: own_id(caller, request.job), ..request });
    match open_at_leader(context, request).await {
        Err(ApiError::Refused(refusal)) => {
            Err(Refusal::new(refusal.reason, caller.hide_others(&refusal.detail)).into())
        }
        opened => opened.map(|()| reply),
    }
}

async fn open_at_leader(context: &Arc<Context>, request: ApplyRequest) -> Result<(), ApiError> {
    if let Some(leader) = meta_elsewhere(context)? {
        let mut forwarded = Request::new(request);
        forwarded.set_timeout(FORWARD_TIMEOUT);
        return leader.unary(documents::APPLY, forwarded).await.map(drop).map_err(of_leader);
    }
    let voters = || context.meta.group().status().voters.iter().map(|node| node.0).collect();
    context.disks.admit(voters)?;
    open_job(context, request).await
}

/// How far a job is, once it has ended or the wait has.
pub async fn wait(context: &Arc<Context>, caller: &Caller, request: JobRequest) -> Result<JobReply, ApiError> {
    let (job, request) = (request.job.clone(), JobRequest { job: own_id(caller, request.job), ..request });
    let mut reply = match meta_elsewhere(context)? {
        Some(leader) => leader.unary(documents::JOB, request).await.map_err(of_leader)?,
        None => wait_here(context, request).await?,
    };
    for step in &mut reply.steps {
        for detail in step.refusal.iter_mut().map(|refusal| &mut refusal.detail).chain([&mut step.detail]) {
            *detail = caller.hide_others(detail);
        }
    }
    Ok(JobReply { job, ..reply })
}

/// The newest jobs, each in a row.
pub async fn list(context: &Arc<Context>) -> Result<ListJobsReply, ApiError> {
    calls::latest_map(context).await?;
    let summary = |row: &Arc<JobRow>| {
        let JobReply { state, steps, job } = job_out(context, row);
        let telling = steps.iter().find(|step| step.state != "done").or(steps.last());
        JobSummary {
            job,
            state,
            kinds: row.documents.iter().map(|own| own.kind.clone()).collect::<BTreeSet<_>>().into_iter().collect(),
            documents: row.documents.len() as u32,
            steps: steps.len() as u32,
            done: steps.iter().filter(|step| step.state == "done").count() as u32,
            detail: telling.map(|step| format!("{}: {}", step.name, step.detail)).unwrap_or_default(),
        }
    };
    Ok(ListJobsReply { jobs: context.meta.state().jobs().iter().rev().take(JOBS_LISTED).map(summary).collect() })
}

/// Starts a job and waits for it. One that is refused is an error, as if it had been refused before it began.
pub async fn run(
    context: &Arc<Context>,
    caller: &Caller,
    job: String,
    documents: Vec<Document>,
    wait_ms: u32,
) -> Result<JobReply, ApiError> {
    let job = if job.is_empty() { hex(&rand::random::<[u8; 16]>()) } else { job };
    let job = start(context, caller, ApplyRequest { job, documents }).await?.job;
    let reply = wait(context, caller, JobRequest { job, wait_ms }).await?;
    match reply.steps.iter().find_map(|step| step.refusal.clone()) {
        Some(refusal) => {
            Err(Refusal::new(reason_of(&refusal.reason).unwrap_or(Reason::InvalidDocument), refusal.detail).into())
        }
        None => Ok(reply),
    }
}

fn check_grant(caller: &Caller, document: &Document) -> Result<(), ApiError> {
    let kinds = &caller.grant().documents;
    if !allows(kinds, &document.kind) {
        return Err(ApiError::forbidden(format!(
            "{} may apply only documents of kind {}",
            caller.name(),
            kinds.join(", ")
        )));
    }
    if !caller.is_confined() {
        return Ok(());
    }
    let content =
        job::content_of(&document.kind, &document.json).map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
    let customers = match &content {
        Content::Catalogue(_) => {
            return Err(ApiError::forbidden(format!(
                "{} is restricted to specific customers, so it cannot apply a catalogue, which affects all customers",
                caller.name()
            )));
        }
        Content::Hierarchy(hierarchy) => vec![&hierarchy.root],
        Content::Contract(contract) => vec![&contract.root],
        Content::Transfer(transfer) => vec![&transfer.from, &transfer.to],
    };
    Ok(customers.into_iter().try_for_each(|customer| caller.check_customer(customer.as_str()))?)
}

/// A job's steps name customers, so a caller that is held to some has ids of its own and finds no other's job.
fn own_id(caller: &Caller, id: String) -> String {
    match caller.is_confined() {
        true => format!("{}/{id}", hex(&blake3::hash(caller.token().id.as_bytes()).as_bytes()[..12])),
        false => id,
    }
}

/// What the leader said, to be said again.
fn of_leader(status: Status) -> ApiError {
    match Error::from_status(&status) {
        Error::Refused { code, detail } if reason_of(&code).is_none() => ApiError::invalid(detail),
        error => ApiError::of_client(error),
    }
}

async fn wait_here(context: &Arc<Context>, request: JobRequest) -> Result<JobReply, ApiError> {
    // A job that was opened under the leader before is no unknown one.
    calls::latest_map(context).await?;
    let deadline = Instant::now() + Duration::from_millis(request.wait_ms.into()).min(JOB_WAIT_MAX);
    let mut seen = context.meta.watch();
    loop {
        let state = seen.borrow_and_update().clone();
        let Some(job) = state.job(&request.job) else {
            let detail = format!(
                "job '{:.JOB_ID_BYTES_MAX$}' does not exist, or it finished so long ago that its record has been \
                 deleted",
                request.job
            );
            return Err(Refusal::new(Reason::NotFound, detail).into());
        };
        let left = deadline.saturating_duration_since(Instant::now());
        // Nothing changes any more on a node whose meta group has stopped.
        if job.ended() || left.is_zero() || !matches!(timeout(left, seen.changed()).await, Ok(Ok(()))) {
            let state = context.meta.state();
            return Ok(job_out(context, state.job(&request.job).unwrap_or(job)));
        }
    }
}

/// The meta group's leader, when it is another node.
fn meta_elsewhere(context: &Arc<Context>) -> Result<Option<Stub>, ApiError> {
    if context.meta.leads() {
        return Ok(None);
    }
    let (_, address) = context
        .meta
        .leader()
        .filter(|(node, _)| *node != context.node)
        .ok_or_else(|| ApiError::unavailable("the metadata group has no leader at the moment; try again"))?;
    calls::channel(context, &address).map(Some)
}

/// Opens a job here, on the meta group's leader: everything is checked before anything is kept.
async fn open_job(context: &Arc<Context>, request: ApplyRequest) -> Result<(), ApiError> {
    let id = request.job;
    if id.is_empty() || id.len() > JOB_ID_BYTES_MAX {
        return Err(ApiError::invalid(format!("a job ID is required and must be 1 to {JOB_ID_BYTES_MAX} bytes long")));
    }
    let documents = job::parse(request.documents)?;
    let _turn = context.turns.wait();
    // A leader of late may not have applied yet what one before it recorded.
    calls::latest_map(context).await?;
    no_moves(context).await?;
    let map =
        context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised; try again"))?;
    let state = context.meta.state();
    if state.job(&id).is_none() {
        // The document of a price list that the cluster has may have been lost: here it is again.
        let is_known = |hash: &Hash| state.catalogues().iter().any(|row| row.hash == hash.as_slice());
        for document in documents.iter().filter(|document| is_known(&document.hash)) {
            blobs::keep(context, vec![(document.hash, document.bytes.clone())]).await?;
        }
        super::newer_fields::check(context, &Vec::from_iter(documents.iter().map(|own| &own.bytes[..]))).await?;
        job::check(context, &documents).await?;
    }
    blobs::keep(context, documents.iter().map(|own| (own.hash, own.bytes.clone())).collect()).await?;
    let command = Command::OpenJob(OpenJob { job: Some(job::plan(&id, &documents, &map)) });
    let outcome = context.meta.propose(command).await;
    let outcome = outcome.map_err(|error| ApiError::of_group(error, 0, map.epoch))?;
    if let Some(reason) = Reason::from_number(outcome.refusal as u8) {
        return Err(Refusal::new(reason, outcome.detail).into());
    }
    Ok(())
}

/// Waits until no slot is on its way: the steps of a job go to the shards that have the slots now.
async fn no_moves(context: &Arc<Context>) -> Result<(), ApiError> {
    let mut seen = context.meta.watch();
    let settled = timeout(MOVES_PATIENCE, seen.wait_for(|state| state.moves().is_empty())).await;
    let late = || ApiError::unavailable("slots are being moved between shards; try again");
    settled.map_err(|_| late())?.map(|_| ()).map_err(|_| late())
}

fn job_out(context: &Arc<Context>, job: &JobRow) -> JobReply {
    let next = job.next_step();
    let waits = context.waits.of(&job.id);
    let steps: Vec<JobStep> = job
        .steps
        .iter()
        .enumerate()
        .map(|(at, step)| {
            let refused = Reason::from_number(step.refusal as u8);
            let waiting = if Some(at) == next { waits.clone().unwrap_or_default() } else { String::new() };
            JobStep {
                name: step.name.clone(),
                state: state_word(step.state()).to_owned(),
                detail: if step.state() == StepState::Waiting { waiting } else { step.detail.clone() },
                refusal: refused.map(|reason| refusal_out(&Refusal::new(reason, step.detail.clone()))),
                shard: step.shard,
                document: job.documents.get(step.document as usize).map(|document| document.position),
            }
        })
        .collect();
    let refused = job.steps.iter().any(|step| step.state() == StepState::Refused);
    let state = match (next, refused) {
        (Some(_), _) => "running",
        (None, true) => "refused",
        (None, false) => "done",
    };
    JobReply { state: state.to_owned(), steps, job: job.id.clone() }
}

fn state_word(state: StepState) -> &'static str {
    match state {
        StepState::Waiting => "waiting",
        StepState::Done => "done",
        StepState::Refused => "refused",
    }
}
