//! Jobs that apply documents, as callers see them: whether the caller may, the start on the meta group's leader, and
//! how far one is. What a job checks and does is in `apply`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckoner_cluster::apply::job::{self, Content};
use reckoner_cluster::apply::merge::changes_catalogue;
use reckoner_cluster::apply::opening::job_document;
use reckoner_cluster::apply::opening::public_document;
use reckoner_cluster::apply::opening::{self, JOB_ID_BYTES_MAX};
use reckoner_cluster::metadata::command::{JobRow, StepState};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::{ApiError, refusal_out};
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{JobDocument, OpenJobRequest};
use reckoner_sdk::error::{Error, reason_of};
use reckoner_sdk::grpc::stub::Stub;
use reckoner_sdk::proto::rpc::documents;
use reckoner_sdk::proto::{
    ApplyReply, ApplyRequest, Correction, Document, JobReply, JobRequest, JobStep, JobSummary, ListJobsReply,
};
use reckoner_shard::machine::customers::etags::ABSENT;
use tokio::time::{Instant, timeout};
use tonic::{Request, Status};

use super::account_names;
use crate::access::caller::Caller;
use crate::access::grant::allows;
use crate::access::results::PARTLY_APPLIED;

/// The longest that a job is waited for in one call.
const JOB_WAIT_MAX: Duration = Duration::from_secs(50);

/// How long a forwarded call may take.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(20);

/// Jobs of a list.
const JOBS_LISTED: usize = 200;

/// Corrections of an error message.
const CORRECTIONS_LISTED: usize = 36;

/// How long a request is merged again while other changes keep coming first.
const MERGE_PATIENCE: Duration = Duration::from_secs(20);

/// A request that becomes a job.
#[derive(Clone, Default)]
pub struct Change {
    /// The job's id; empty for a random one.
    pub job: String,
    /// Identifies the request, whose merged documents can differ when it is repeated.
    pub request: Bytes,
    pub wait_ms: u32,
    /// The caller handles a job that applies only some of its documents.
    pub may_be_partial: bool,
}

impl Change {
    /// `content` is everything that the caller stated.
    pub fn new<'a>(job: String, wait_ms: u32, content: impl IntoIterator<Item = &'a [u8]>) -> Change {
        let hashes: Vec<u8> = content.into_iter().flat_map(|part| *blake3::hash(part).as_bytes()).collect();
        Change { job, request: blake3::hash(&hashes).as_bytes().to_vec().into(), wait_ms, may_be_partial: false }
    }
}

/// Starts a job of complete documents, if the caller may apply them all.
pub async fn start(context: &Arc<Context>, caller: &Caller, request: ApplyRequest) -> Result<ApplyReply, ApiError> {
    let documents = request.documents.into_iter().enumerate().map(|(at, document)| job_document(at, document));
    open(context, caller, &Change { job: request.job.clone(), ..Change::default() }, documents.collect()).await?;
    Ok(ApplyReply { job: request.job })
}

async fn open(
    context: &Arc<Context>,
    caller: &Caller,
    change: &Change,
    documents: Vec<JobDocument>,
) -> Result<(), ApiError> {
    documents.iter().try_for_each(|document| check_grant(caller, &public_document(document)))?;
    account_names::check(context, caller, &documents).await?;
    let Change { job, request, may_be_partial, .. } = change.clone();
    let request = OpenJobRequest { job: caller.job_id(job), documents, request, may_be_partial };
    open_at_leader(context, request).await.map_err(|error| hide_others(caller, error))
}

/// Removes the names of other customers from a rejection.
pub fn hide_others(caller: &Caller, error: ApiError) -> ApiError {
    match error {
        ApiError::Refused(refusal) => Refusal { detail: caller.hide_others(&refusal.detail), ..refusal }.into(),
        other => other,
    }
}

async fn open_at_leader(context: &Arc<Context>, request: OpenJobRequest) -> Result<(), ApiError> {
    fn with_timeout<T>(message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(FORWARD_TIMEOUT);
        request
    }

    let forwarded = match meta_elsewhere(context)? {
        None => return opening::open(context, request).await,
        Some(leader) => leader.unary(internal::OPEN_JOB, with_timeout(request)).await.map(drop),
    };
    forwarded.map_err(of_leader)
}

/// How far a job is, once it has ended or the wait has.
pub async fn wait(context: &Arc<Context>, caller: &Caller, request: JobRequest) -> Result<JobReply, ApiError> {
    let (job, request) = (request.job.clone(), JobRequest { job: caller.job_id(request.job), ..request });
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
        let JobReply { state, steps, job, .. } = job_out(context, row);
        let telling = ["refused", "waiting"]
            .iter()
            .find_map(|state| steps.iter().find(|step| step.state == *state))
            .or(steps.last());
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

/// Starts a job with the documents that `prepare` makes from the current ones, and waits for it. They are made again
/// if another change comes first, unless the caller has named the version to change.
pub async fn commit<Attempt>(
    context: &Arc<Context>,
    caller: &Caller,
    mut change: Change,
    mut prepare: impl FnMut() -> Attempt,
) -> Result<JobReply, ApiError>
where
    Attempt: Future<Output = Result<Vec<JobDocument>, ApiError>>,
{
    if change.job.is_empty() {
        change.job = context.draws.job_id();
    }
    let deadline = Instant::now() + MERGE_PATIENCE;
    let mut applied = Vec::new();
    while Instant::now() < deadline {
        let mut is_pinned = true;
        let attempt = async {
            let mut documents = prepare().await?;
            is_pinned = pin_version(caller, &mut documents)?;
            open(context, caller, &change, documents).await?;
            let request = JobRequest { job: change.job.clone(), wait_ms: change.wait_ms };
            wait(context, caller, request).await.map_err(|error| {
                let why = error.words().1;
                ApiError::Unknown {
                    message: format!("job {} has started, but its result is unknown: {why}", change.job),
                }
            })
        };
        let result = attempt.await;
        match result.clone().and_then(unless_refused) {
            Err(ApiError::Refused(refusal)) if refusal.reason == Reason::PreconditionFailed && !is_pinned => {
                applied.extend(result.into_iter().flat_map(|reply| reply.steps).filter(has_changed_state));
            }
            _ => return with_earlier_steps(result, &change.job, applied),
        }
    }
    let error = ApiError::unavailable("other requests kept changing the same documents; try again");
    with_earlier_steps(Err(error), &change.job, applied)
}

/// Adds the steps that earlier attempts have `applied` to a failure, which must not suggest that nothing has changed.
fn with_earlier_steps(
    result: Result<JobReply, ApiError>,
    job: &str,
    applied: Vec<JobStep>,
) -> Result<JobReply, ApiError> {
    let Some(note) = partial_note(job, &applied) else { return result };
    match result {
        Ok(reply) if reply.state == "refused" => Ok(JobReply { steps: [applied, reply.steps].concat(), ..reply }),
        Ok(reply) => Ok(reply),
        Err(ApiError::Refused(refusal)) => Err(Refusal::new(refusal.reason, refusal.detail + &note).into()),
        Err(error) => Err(ApiError::Unknown { message: error.words().1 + &note }),
    }
}

/// Staging and holding change nothing that a caller can see.
fn has_changed_state(step: &JobStep) -> bool {
    step.state == "done" && step.shard.is_some() && !step.detail.ends_with("unchanged")
}

/// A sentence for the failure of a job. `None` if none of its steps has changed anything.
fn partial_note(job: &str, steps: &[JobStep]) -> Option<String> {
    let documents = BTreeSet::from_iter(steps.iter().filter(|step| has_changed_state(step)).map(|step| step.document));
    let count = documents.len();
    (count > 0).then(|| format!(". Job {job} {PARTLY_APPLIED} {count} of its documents, wholly or in part"))
}

/// Gives the document that is applied first the ETags of the caller's `if-match` header. Returns whether it did.
pub fn pin_version(caller: &Caller, documents: &mut [JobDocument]) -> Result<bool, ApiError> {
    let etags = caller.if_match();
    if etags.is_empty() {
        return Ok(false);
    }
    let subject = |document: &JobDocument| match job::content_of(&document.kind, &document.json).ok()? {
        Content::Catalogue(catalogue) => Some((Some(catalogue.name), None)),
        Content::Hierarchy(hierarchy) => Some((None, Some(hierarchy.root))),
        Content::Contract(contract) => Some((None, Some(contract.root))),
        Content::Transfer(_) => None,
    };
    let subjects: Option<BTreeSet<_>> = documents.iter().map(subject).collect();
    let first = documents.iter_mut().min_by_key(|document| document.kind != "Hierarchy");
    let Some(first) = first.filter(|_| subjects.is_some_and(|subjects| subjects.len() == 1)) else {
        return Err(ApiError::invalid(
            "with `if-match`, all documents must belong to one catalogue or to one customer; send them separately",
        ));
    };
    // A document that was merged with an existing version already implies `*`.
    let is_pinned = etags != "*" || ["", ABSENT].contains(&first.etags.as_str());
    if is_pinned {
        etags.clone_into(&mut first.etags);
    }
    Ok(is_pinned)
}

/// A job that was refused becomes an error, as if it had been refused before it began.
pub fn unless_refused(reply: JobReply) -> Result<JobReply, ApiError> {
    let Some(mut refusal) = reply.steps.iter().find_map(|step| step.refusal.clone()) else { return Ok(reply) };
    refusal.detail.extend(partial_note(&reply.job, &reply.steps));
    list_corrections(&reply.corrections, &mut refusal.detail);
    let reason = reason_of(&refusal.reason).unwrap_or(Reason::InvalidDocument);
    let next_step = reply.corrections.first().map(|_| NextStep::AmendRetroactively);
    Err(Refusal { reason, detail: refusal.detail, next_step }.into())
}

/// Adds corrections to the message of an error, one on each line.
pub(super) fn list_corrections(corrections: &[Correction], detail: &mut String) {
    for Correction { payer, cycle, currency, payable, .. } in corrections.iter().take(CORRECTIONS_LISTED) {
        *detail += &format!("\nPayer '{payer}' would get a correction of {payable} {currency} for {cycle}");
    }
    if corrections.len() > CORRECTIONS_LISTED {
        *detail += &format!("\nand {} more", corrections.len() - CORRECTIONS_LISTED);
    }
}

pub fn check_grant(caller: &Caller, document: &Document) -> Result<(), ApiError> {
    let kinds = &caller.grant().documents;
    if !allows(kinds, if changes_catalogue(&document.kind) { "Catalogue" } else { &document.kind }) {
        return Err(ApiError::forbidden(format!(
            "{} may apply only documents of kind {}",
            caller.name(),
            kinds.join(", ")
        )));
    }
    check_reach(caller, document)
}

/// Checks that a document concerns only the caller's customers.
pub fn check_reach(caller: &Caller, document: &Document) -> Result<(), ApiError> {
    if !caller.is_confined() {
        return Ok(());
    }
    let content = (!changes_catalogue(&document.kind)).then(|| job::content_of(&document.kind, &document.json));
    let content = content.transpose().map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
    let customers = match &content {
        None | Some(Content::Catalogue(_)) => {
            return Err(ApiError::forbidden(format!(
                "{} is restricted to specific customers, so it cannot apply a catalogue, which affects all customers",
                caller.name()
            )));
        }
        Some(Content::Hierarchy(hierarchy)) => vec![&hierarchy.root],
        Some(Content::Contract(contract)) => vec![&contract.root],
        Some(Content::Transfer(transfer)) => vec![&transfer.from, &transfer.to],
    };
    Ok(customers.into_iter().try_for_each(|customer| caller.check_customer(customer.as_str()))?)
}

/// What the leader said, to be said again.
fn of_leader(status: Status) -> ApiError {
    match Error::from_status(&status) {
        Error::Refused { code, detail, .. } if reason_of(&code).is_none() => ApiError::invalid(detail),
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
    JobReply {
        state: state.to_owned(),
        steps,
        job: job.id.clone(),
        warnings: job.warnings.clone(),
        ..JobReply::default()
    }
}

fn state_word(state: StepState) -> &'static str {
    match state {
        StepState::Waiting => "waiting",
        StepState::Done => "done",
        StepState::Refused => "refused",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is its document, its state and its detail. Only staging has no shard.
    fn refused_job(steps: &[(u32, &str, &str)]) -> JobReply {
        let step = |&(document, state, detail): &(u32, &str, &str)| JobStep {
            state: state.to_owned(),
            detail: detail.to_owned(),
            refusal: (state == "refused").then(|| refusal_out(&Refusal::new(Reason::InvalidDocument, detail))),
            shard: (detail != "on disk").then_some(1),
            document: Some(document),
            ..JobStep::default()
        };
        let (state, job) = ("refused".to_owned(), "j".to_owned());
        JobReply { state, job, steps: steps.iter().map(step).collect(), ..JobReply::default() }
    }

    fn message(result: Result<JobReply, ApiError>) -> String {
        result.and_then(unless_refused).unwrap_err().words().1
    }

    #[test]
    fn a_failed_job_says_whether_it_has_changed_anything() {
        let partial = "no. Job j had already applied 1 of its documents, wholly or in part";
        for (steps, expected) in [
            (&[(0, "done", "on disk"), (0, "refused", "no")][..], "no"),
            (&[(0, "done", "unchanged"), (0, "done", "2 accounts, unchanged"), (1, "refused", "no")], "no"),
            (&[(0, "done", "done"), (0, "refused", "no")], partial),
            (&[(0, "done", "done"), (1, "refused", "no"), (0, "waiting", "")], partial),
        ] {
            assert_eq!(message(Ok(refused_job(steps))), expected, "{steps:?}");
        }

        let rejection = ApiError::from(Refusal::new(Reason::InvalidDocument, "no"));
        for last_attempt in [Ok(refused_job(&[(1, "refused", "no")])), Err(rejection), Err(ApiError::unavailable("no"))]
        {
            let earlier = refused_job(&[(0, "done", "done")]).steps;
            assert_eq!(message(with_earlier_steps(last_attempt, "j", earlier)), partial);
        }
    }
}
