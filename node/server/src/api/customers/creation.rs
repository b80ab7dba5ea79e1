//! Creates a customer from a hierarchy document without a job, if one log entry of its shard can do all of it.

use std::sync::Arc;

use reckoner_cluster::apply::opening;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::{directory, shard_client};
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::AccountId;
use reckoner_core::placement::slot_of;
use reckoner_files::documents::{Document, Draft};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{JobReply, JobStep};
use reckoner_shard::machine::command::{Command, CommandOutcome};
use serde_json::{Value, json};

use super::{import, texts};
use crate::access::caller::{self, Caller};

/// A longer text is not read on the caller's thread, and probably lists accounts.
const TEXT_BYTES_MAX: usize = 1 << 10;

/// It is unlike any key that a caller would choose.
const JOB_PREFIX: &str = "reckoner-created-";

/// The fields that a new customer's document may omit.
pub(super) fn defaults(context: &Context) -> Value {
    json!({ "cycles": { "first": caller::now(context).cycle() } })
}

/// Returns whether it has created the customer. If not, nothing has changed, and a job applies or rejects the text.
pub(super) async fn try_create(
    context: &Arc<Context>,
    caller: &Caller,
    root: &AccountId,
    (text, job): (&[u8], &str),
) -> Result<bool, ApiError> {
    // A caller that names a job can look it up under that name.
    let needs_job = !(job.is_empty() || caller.has_generated_key) || caller.audit_record().is_none();
    if needs_job || !caller.if_match().is_empty() || text.len() > TEXT_BYTES_MAX {
        return Ok(false);
    }
    let read = |draft: Draft| texts::read_draft(draft, "Hierarchy", ("customer", root.as_str()), defaults(context));
    let document = match texts::draft(texts::BODY, text).and_then(read).map(|source| source.document) {
        Ok(Document::Hierarchy(document)) if document.has_only_root() => document.canonical(),
        _ => return Ok(false),
    };
    import::check_kind(caller, "Hierarchy")?;
    context.disks.admit(|| context.voters())?;

    let job = if job.is_empty() { context.draws.job_id() } else { job.to_owned() };
    // A job may be giving this name to an account of another customer.
    let _ticket = opening::await_turn(context, &job, [root.to_string()].into()).await?;
    let command = caller.audited(root, Command::CreateCustomer { document, job });
    let (_, outcomes, _) = shard_client::execute_in(context, slot_of(root.as_str()), &[command]).await?;
    Ok(matches!(outcomes[..], [CommandOutcome::Done(_)]))
}

/// The job id in the reply. It encodes the customer, so that a program can still poll it although no job is stored.
pub(super) fn job_id(root: &AccountId) -> String {
    format!("{JOB_PREFIX}{}", hex(root.as_str().as_bytes()))
}

/// The status of such a job. `None` for any other id.
pub(super) async fn job_status(
    context: &Arc<Context>,
    caller: &Caller,
    job: &str,
) -> Result<Option<JobReply>, ApiError> {
    let Some(root) = customer_of(job).filter(|root| caller.may_see(root.as_str())) else { return Ok(None) };
    let memberships = directory::memberships(context, std::slice::from_ref(&root), true).await?;
    let step = JobStep {
        name: format!("put hierarchy {root}"),
        state: "done".to_owned(),
        detail: "done".to_owned(),
        refusal: None,
        shard: Some(shard_client::shard_of(context, slot_of(root.as_str()))?.0),
        document: Some(0),
    };
    let reply = JobReply { state: "done".to_owned(), steps: vec![step], job: job.to_owned(), ..JobReply::default() };
    Ok(memberships.iter().flatten().any(|membership| membership.root == root).then_some(reply))
}

fn customer_of(job: &str) -> Option<AccountId> {
    let digits = job.strip_prefix(JOB_PREFIX)?;
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    String::from_utf8(bytes.collect::<Option<_>>()?).ok()?.parse().ok()
}
