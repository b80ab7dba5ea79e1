//! Decides the result of an audited call from its reply, its error or its job, and writes it when it is known. gRPC
//! and HTTP share these rules.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use prost_reflect::DynamicMessage;
use reckoner_cluster::metadata::command::{JobRow, StepState};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::Reason;
use reckoner_sdk::task;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::audit;
use super::caller::{Caller, CallerKind};
use crate::schema::calls::Call;

const OK: &str = "ok";
const PREVIEW: &str = "preview";
const ACCEPTED: &str = "accepted";
const PARTIAL: &str = "partial";
const REJECTED: &str = "rejected";
const UNKNOWN: &str = "OUTCOME_UNKNOWN";

/// Marks an error that followed an attempt whose outcome is unknown. That attempt may have caused the error.
pub(crate) const AFTER_UNKNOWN_KEY: &str = "reckoner-after-unknown";

/// These words in an error say that a job had applied some of its documents.
pub(crate) const PARTLY_APPLIED: &str = "had already applied";

/// A reply waits no longer for its result to be written.
const WRITE_PATIENCE: Duration = Duration::from_secs(3);

/// A job that runs longer is recorded as accepted.
const JOB_PATIENCE: Duration = Duration::from_secs(3_600);

/// The members of a result's entry. They never quote an error message, which can contain personal data.
#[derive(Debug, PartialEq, Eq)]
struct CallResult {
    result: String,
    detail: String,
}

impl CallResult {
    fn new(result: &str, detail: &str) -> CallResult {
        CallResult { result: result.to_owned(), detail: detail.to_owned() }
    }
}

/// Records the result of one admitted call. If it is dropped first, the result is unknown.
pub(crate) struct ResultRecorder {
    call: &'static Call,
    /// `None` if the call is not audited, or once its result is known.
    pending: Option<PendingResult>,
}

struct PendingResult {
    context: Weak<Context>,
    caller: Caller,
    entry: Option<u64>,
}

impl ResultRecorder {
    /// `entry` is the number of the call's entry, if the gate has written one.
    pub fn new(context: &Arc<Context>, caller: &Caller, call: &'static Call, entry: Option<u64>) -> ResultRecorder {
        let is_audited = entry.is_some() || caller.audit_record.is_some();
        let pending = || PendingResult { context: Arc::downgrade(context), caller: caller.clone(), entry };
        ResultRecorder { call, pending: is_audited.then(pending) }
    }

    /// Whether the metadata group has the call's entry, and no result yet.
    pub fn has_entry(&self) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.entry().is_some())
    }

    /// Takes the reply, or the next message of a stream.
    pub async fn reply(&mut self, reply: &DynamicMessage) {
        if self.call.method.is_server_streaming() && !flag(reply, "done") {
            return;
        }
        let Some(pending) = self.pending.take() else { return };
        let (state, job) = (state_of(reply), text(reply, "job"));
        let is_running = state == "running" || self.call.method.output().name() == "ApplyReply";
        if job.is_empty() || !(is_running || state == "refused") {
            return wait_for(task::spawn(pending.write(of_reply(reply)))).await;
        }
        let writing = task::spawn(pending.write_after_job(job));
        if !is_running {
            wait_for(writing).await;
        }
    }

    /// The same for an encoded message.
    pub async fn encoded_reply(&mut self, reply: Bytes) {
        if !self.has_entry() {
            // The customer's shard has recorded the call.
            self.pending = None;
        } else if let Ok(reply) = DynamicMessage::decode(self.call.method.output(), reply) {
            Box::pin(self.reply(&reply)).await;
        }
    }

    /// Takes the call's error, which can also come in the middle of a stream.
    pub async fn fail(&mut self, status: &Status) {
        if let Some(pending) = self.pending.take() {
            wait_for(task::spawn(pending.write_failure(of_error(status)))).await;
        }
    }

    /// The call has ended without an error.
    pub async fn end(&mut self) {
        if !self.has_entry() {
            self.pending = None;
        }
        let Some(pending) = self.pending.take() else { return };
        let method = &self.call.method;
        let is_whole = method.is_server_streaming() && method.output().get_field_by_name("done").is_none();
        let result = if is_whole { CallResult::new(OK, "") } else { interrupted() };
        wait_for(task::spawn(pending.write(result))).await;
    }
}

impl Drop for ResultRecorder {
    fn drop(&mut self) {
        if let Some(pending) = self.pending.take().filter(|_| Handle::try_current().is_ok()) {
            task::spawn(pending.write(interrupted()));
        }
    }
}

/// Waits for the task that writes a result. The task goes on if the caller leaves or the wait ends.
async fn wait_for(writing: JoinHandle<()>) {
    let _ = timeout(WRITE_PATIENCE, writing).await;
}

impl PendingResult {
    fn entry(&self) -> Option<u64> {
        self.entry.or(self.caller.audit_entry())
    }

    async fn write(self, result: CallResult) {
        if let Some((context, entry)) = self.context.upgrade().zip(self.entry()) {
            audit::end_with_detail(&context, entry, &result.result, &result.detail).await;
        }
    }

    /// A failed call may never have reached its shard, so the node that admitted it records it in the metadata group.
    async fn write_failure(self, result: CallResult) {
        if let Some(context) = self.context.upgrade().filter(|_| self.caller.kind != CallerKind::Node) {
            let _ = audit::record_in_metadata(&context, &self.caller).await;
        }
        self.write(result).await;
    }

    async fn write_after_job(self, job: String) {
        let id = self.caller.job_id(job);
        let result = timeout(JOB_PATIENCE, wait_for_job(&self.context, &id)).await;
        let result = result.unwrap_or_else(|_| Some(CallResult::new(ACCEPTED, "the job is still running")));
        self.write(result.unwrap_or_else(|| CallResult::new(UNKNOWN, "the job's record is gone"))).await;
    }
}

/// The result of a job, once it has ended. `None` if the node stops or the job is not listed any more.
async fn wait_for_job(context: &Weak<Context>, id: &str) -> Option<CallResult> {
    // This node may not have heard of the job yet.
    let mut states = loop {
        let node = context.upgrade().filter(|node| !node.stopping.is_cancelled())?;
        if calls::latest_map(&node).await.is_ok() {
            break node.meta.watch();
        }
        drop(node);
        sleep(Duration::from_secs(1)).await;
    };
    loop {
        let state = states.borrow_and_update().clone();
        let job = state.job(id)?;
        if job.ended() {
            return Some(of_job(job));
        }
        states.changed().await.ok()?;
    }
}

fn interrupted() -> CallResult {
    CallResult::new(UNKNOWN, "the call was interrupted")
}

/// The result of a job that has ended.
fn of_job(job: &JobRow) -> CallResult {
    let Some(refused) = job.steps.iter().find(|step| step.state() == StepState::Refused) else {
        return CallResult::new(OK, "");
    };
    let reason = Reason::from_number(refused.refusal as u8).unwrap_or(Reason::InvalidDocument).code();
    let last_steps: BTreeMap<u32, StepState> = job.steps.iter().map(|step| (step.document, step.state())).collect();
    let is_partial = last_steps.values().any(|state| *state == StepState::Done);
    if is_partial { CallResult::new(PARTIAL, &reason) } else { CallResult::new(&reason, "") }
}

/// The result of a reply that does not depend on a job.
fn of_reply(reply: &DynamicMessage) -> CallResult {
    let failed = |failed: u64, all: u64, what: &str| {
        CallResult::new(if failed < all { PARTIAL } else { REJECTED }, &format!("{failed} of {all} {what}"))
    };
    if count(reply, "refused") > 0 {
        return failed(count(reply, "refused"), count(reply, "customers"), "rows were rejected");
    }
    if count(reply, "left") > 0 {
        let all = count(reply, "customers");
        return failed(all.saturating_sub(count(reply, "issued")), all, "customers were not closed");
    }
    if count(reply, "problems") > 0 {
        return CallResult::new(PARTIAL, &format!("{} payments were not recovered", count(reply, "problems")));
    }
    match state_of(reply).as_str() {
        "planned" | "preview" => CallResult::new(PREVIEW, ""),
        state @ ("running" | "closing" | "waiting") => CallResult::new(ACCEPTED, state),
        "same" => CallResult::new(OK, "nothing changed"),
        _ if flag(reply, "changes") => CallResult::new(ACCEPTED, "running"),
        _ => CallResult::new(OK, ""),
    }
}

fn of_error(status: &Status) -> CallResult {
    let reason = reason_of(status);
    if is_unknown(status) || status.metadata().contains_key(AFTER_UNKNOWN_KEY) {
        CallResult::new(UNKNOWN, if reason == UNKNOWN { "" } else { reason.as_str() })
    } else if status.message().contains(PARTLY_APPLIED) {
        CallResult::new(PARTIAL, &reason)
    } else {
        CallResult::new(&reason, "")
    }
}

/// Whether a call with this error may have taken effect. A call has several steps, and any of them can time out.
pub(crate) fn is_unknown(status: &Status) -> bool {
    matches!(reason_of(status).as_str(), UNKNOWN | "UNAVAILABLE" | "REPLICA_STOPPED")
}

fn reason_of(status: &Status) -> String {
    match status.get_details_error_info() {
        Some(info) => info.reason,
        None if matches!(status.code(), Code::InvalidArgument | Code::Unimplemented) => "FAILED".to_owned(),
        // The connection has failed, not the service.
        None => UNKNOWN.to_owned(),
    }
}

fn state_of(reply: &DynamicMessage) -> String {
    let verdict = text(reply, "verdict");
    if verdict.is_empty() { text(reply, "state") } else { verdict }
}

fn text(reply: &DynamicMessage, field: &str) -> String {
    reply.get_field_by_name(field).and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}

fn flag(reply: &DynamicMessage, field: &str) -> bool {
    reply.get_field_by_name(field).is_some_and(|value| value.as_bool() == Some(true))
}

/// A number, or the length of a list.
fn count(reply: &DynamicMessage, field: &str) -> u64 {
    let Some(value) = reply.get_field_by_name(field) else { return 0 };
    let length = value.as_list().map(|items| items.len() as u64);
    length.or(value.as_u64()).or(value.as_u32().map(u64::from)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use reckoner_cluster::metadata::command::StepRow;
    use reckoner_core::base::refusal::Refusal;
    use reckoner_runtime::error::ApiError;
    use reckoner_sdk::proto::{
        CloseLeft, CloseProgress, CloseReply, IssuedReply, JobReply, MailReply, PlanReply, ReconcileReply, SignUpReply,
        SignUpVerdict,
    };

    use super::*;
    use crate::schema::calls::CALLS;

    fn check(output: &str, reply: impl prost::Message, result: &str, detail: &str) {
        let descriptor =
            CALLS.iter().map(|call| call.method.output()).find(|message| message.name() == output).unwrap();
        let reply = DynamicMessage::decode(descriptor, &reply.encode_to_vec()[..]).unwrap();
        assert_eq!(of_reply(&reply), CallResult::new(result, detail), "{output}");
    }

    #[test]
    fn a_reply_is_ok_only_if_everything_was_done() {
        let rows = |refused| SignUpReply { customers: vec![SignUpVerdict::default(); 3], refused };
        check("SignUpReply", rows(0), OK, "");
        check("SignUpReply", rows(1), PARTIAL, "1 of 3 rows were rejected");
        check("SignUpReply", rows(3), REJECTED, "3 of 3 rows were rejected");
        let run = CloseProgress { customers: 5, issued: 3, left: vec![CloseLeft::default()], ..Default::default() };
        check("CloseProgress", run, PARTIAL, "2 of 5 customers were not closed");
        let problems = ReconcileReply { problems: vec![String::new(); 2], ..Default::default() };
        check("ReconcileReply", problems, PARTIAL, "2 payments were not recovered");
        check("CloseReply", CloseReply { state: "issued".into(), ..Default::default() }, OK, "");
        check("CloseReply", CloseReply { state: "closing".into(), ..Default::default() }, ACCEPTED, "closing");
        check("PlanReply", PlanReply { changes: true, ..Default::default() }, ACCEPTED, "running");
        check("JobReply", JobReply { state: "planned".into(), ..Default::default() }, PREVIEW, "");
        check("IssuedReply", IssuedReply { state: "preview".into(), ..Default::default() }, PREVIEW, "");
        check("MailReply", MailReply { verdict: "same".into() }, OK, "nothing changed");
    }

    #[test]
    fn an_error_is_a_failure_only_if_nothing_can_have_happened() {
        let not_found = |detail: &str| ApiError::from(Refusal::new(Reason::NotFound, detail)).status();
        let mut repeated = not_found("no such token");
        repeated.metadata_mut().insert(AFTER_UNKNOWN_KEY, tonic::metadata::MetadataValue::from_static("1"));
        for (status, result, detail) in [
            (not_found("no such token"), "NOT_FOUND", ""),
            (repeated, UNKNOWN, "NOT_FOUND"),
            (not_found(&format!("job j {PARTLY_APPLIED} 1 of its documents")), PARTIAL, "NOT_FOUND"),
            (ApiError::unavailable("node 2 did not respond").status(), UNKNOWN, "UNAVAILABLE"),
            (Status::deadline_exceeded("too late"), UNKNOWN, ""),
            (ApiError::not_leader("ask node 2".into(), 1, None, 1).status(), "NOT_LEADER", ""),
        ] {
            assert_eq!(of_error(&status), CallResult::new(result, detail), "{status:?}");
        }
    }

    #[test]
    fn a_rejected_job_is_partial_if_it_applied_a_document() {
        use StepState::{Done, Refused, Waiting};
        let result = |states: [StepState; 4]| {
            let refusal = u32::from(Reason::NotFound.number());
            let step = |(state, document): (StepState, u32)| StepRow {
                state: state as i32,
                document,
                refusal,
                ..StepRow::default()
            };
            of_job(&JobRow { steps: states.into_iter().zip([0, 1, 0, 1]).map(step).collect(), ..JobRow::default() })
        };
        assert_eq!(result([Done; 4]), CallResult::new(OK, ""));
        assert_eq!(result([Done, Done, Refused, Waiting]), CallResult::new("NOT_FOUND", ""));
        assert_eq!(result([Done, Done, Done, Refused]), CallResult::new(PARTIAL, "NOT_FOUND"));
    }
}
