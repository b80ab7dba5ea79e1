//! Customers that sign up, one or many in a call. What a document leaves out stays as it is, and a new customer's first
//! cycle is this month; so the same call means the same tomorrow, and takes no account away that came meanwhile.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use reckoner_cluster::apply::opening::job_document;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::roster;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_files::documents::{Draft, JOB_DOCUMENTS_MAX};
use reckoner_files::source::omitted::customer::CustomerVersions;
use reckoner_runtime::error::{ApiError, refusal_out};
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::proto::{
    Hierarchy, JobReply, ListAccountsRequest, PutCustomerReply, PutDocumentRequest, SignUpReply, SignUpRequest,
    SignUpVerdict,
};
use reckoner_shard::machine::customers::etags;
use serde_json::Value;

use super::jobs::{self, Change};
use super::{creation, texts};
use crate::access::audit;
use crate::access::caller::Caller;
use crate::api::wire;

/// Customers that are looked up at once.
const LOOKUPS_AT_ONCE: usize = 32;

/// Lines of many have no way to be asked for later, so their jobs are waited for as long as a call may take.
const BULK_WAIT_MS: u32 = 45_000;

/// A customer's document, ready for a job.
#[derive(Clone)]
struct Candidate {
    customer: String,
    draft: Draft,
    document: JobDocument,
    /// Its hierarchy before; absent where it is new.
    before: Option<Value>,
}

/// Signs one customer up.
pub async fn one(
    context: &Arc<Context>,
    caller: &Caller,
    request: PutDocumentRequest,
) -> Result<PutCustomerReply, ApiError> {
    let PutDocumentRequest { customer, text, job, wait_ms } = request;
    let root = wire::account_in(&customer)?;
    if creation::try_create(context, caller, &root, (&text, &job)).await? {
        let (job, hierarchy) = (creation::job_id(&root), summary(context, &root).await?);
        return Ok(PutCustomerReply { verdict: "created".to_owned(), job, hierarchy });
    }

    audit::record_in_metadata(context, caller).await?;
    let change = Change::new(job, wait_ms, [customer.as_bytes(), &text]);
    let draft = texts::on_worker(context, move || texts::draft(texts::BODY, &text)).await?;
    let _turn = context.customer_locks.lock(&root).await;
    let (done, applied) =
        apply(context, caller, change, vec![prepare(context, customer.clone(), draft).await?]).await?;
    if done.state != "done" {
        return Ok(PutCustomerReply { verdict: done.state, job: done.job, hierarchy: None });
    }
    let hierarchy = summary(context, &root).await?;
    Ok(PutCustomerReply { verdict: verdict(context, &applied[0]).await?.to_owned(), job: done.job, hierarchy })
}

/// Never returns a redirect, which would make the caller repeat a request that has taken effect.
async fn summary(context: &Arc<Context>, root: &AccountId) -> Result<Option<Hierarchy>, ApiError> {
    if let Ok((shard, read)) = wire::read_of(context, root, None).await {
        return roster::hierarchy(context, &read.view, root, shard).map(Some);
    }
    let request = ListAccountsRequest { customer: root.to_string(), page_size: 1, ..Default::default() };
    Ok(context.client.list_accounts(request).await.map_err(ApiError::of_client)?.customers.pop())
}

/// Signs up the customer of each line. A line that is refused holds no other up.
pub async fn many(context: &Arc<Context>, caller: &Caller, request: SignUpRequest) -> Result<SignUpReply, ApiError> {
    let SignUpRequest { text, job, .. } = request;
    let change = Change { may_be_partial: true, ..Change::new(String::new(), BULK_WAIT_MS, [&text[..]]) };
    let (granted, drafts) = (caller.clone(), texts::on_worker(context, move || drafts_of(&text)).await?);
    let prepared = stream::iter(drafts).map(|(line, customer, draft)| {
        let (context, draft) = (context.clone(), granted.check_customer(&customer).and(draft));
        async move {
            let candidate = async { prepare(&context, customer.clone(), draft?).await }.await;
            Ok::<_, ApiError>((SignUpVerdict { line, customer, ..SignUpVerdict::default() }, split_refusal(candidate)?))
        }
    });
    let (mut verdicts, mut candidates): (Vec<_>, Vec<_>) =
        prepared.buffered(LOOKUPS_AT_ONCE).try_collect::<Vec<_>>().await?.into_iter().unzip();

    // A job is refused as a whole, so it is halved until the lines that are refused stand alone.
    let mut parts: Vec<Vec<usize>> = vec![(0..candidates.len()).filter(|at| candidates[*at].is_ok()).collect()];
    while let Some(mut part) = parts.pop().filter(|part| !part.is_empty()) {
        let some = part.iter().flat_map(|at| &candidates[*at]).cloned().collect();
        let id = if job.is_empty() { String::new() } else { format!("{job}.{}.{}", part[0], part.len()) };
        match split_refusal(apply(context, caller, Change { job: id, ..change.clone() }, some).await)? {
            Ok((reply, _)) if reply.state == "done" => (),
            Ok(_) => {
                return Err(ApiError::Unknown {
                    message: "the job that signs up these customers is still running; send the same request again \
                        to get its result"
                        .to_owned(),
                });
            }
            Err(refusal) if part.len() == 1 => candidates[part[0]] = Err(refusal),
            Err(_) => parts.extend([part.split_off(part.len() / 2), part]),
        }
    }

    for (own, candidate) in verdicts.iter_mut().zip(&candidates) {
        own.refusal = candidate.as_ref().err().map(refusal_out);
        own.verdict =
            if let Ok(candidate) = candidate { verdict(context, candidate).await? } else { "refused" }.to_owned();
    }
    Ok(SignUpReply { customers: verdicts, refused: candidates.iter().filter(|own| own.is_err()).count() as u32 })
}

/// Runs one job. Returns the candidates as they were applied, which differ if another change came first.
async fn apply(
    context: &Arc<Context>,
    caller: &Caller,
    change: Change,
    candidates: Vec<Candidate>,
) -> Result<(JobReply, Vec<Candidate>), ApiError> {
    let (latest, mut is_first) = (Mutex::new(candidates), true);
    let attempt = || {
        let (latest, is_fresh) = (&latest, std::mem::take(&mut is_first));
        async move {
            if !is_fresh {
                let outdated = std::mem::take(&mut *latest.lock());
                let again = Vec::from_iter(outdated.into_iter().map(|old| prepare(context, old.customer, old.draft)));
                let again = stream::iter(again).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
                *latest.lock() = again;
            }
            let numbered =
                |(candidate, position): (&Candidate, u32)| JobDocument { position, ..candidate.document.clone() };
            Ok(latest.lock().iter().zip(0..).map(numbered).collect())
        }
    };
    let reply = jobs::unless_refused(jobs::commit(context, caller, change, attempt).await?)?;
    Ok((reply, latest.into_inner()))
}

/// Number, customer and document of a line.
type Line = (u32, String, Result<Draft, Refusal>);

fn drafts_of(text: &[u8]) -> Result<Vec<Line>, Refusal> {
    let lines = (1..).zip(text.split(|byte| *byte == b'\n')).filter(|(_, line)| !line.trim_ascii().is_empty());
    if lines.clone().count() > JOB_DOCUMENTS_MAX {
        return Err(Refusal::new(
            Reason::BatchTooLarge,
            format!("the request has more than {JOB_DOCUMENTS_MAX} lines; split it into smaller requests"),
        ));
    }
    let mut seen = BTreeSet::new();
    let read = |(number, line)| {
        let draft = texts::draft(&format!("line {number}"), line);
        let customer = draft.as_ref().ok().and_then(|draft| draft.text("customer")).unwrap_or_default().to_owned();
        let wrong = |why: &str| Err(Refusal::new(Reason::InvalidDocument, why));
        let draft = match draft {
            Ok(_) if customer.is_empty() => wrong("the line has no `customer` field"),
            Ok(_) if !seen.insert(customer.clone()) => {
                wrong("this customer already appears on an earlier line; use one line per customer")
            }
            draft => draft,
        };
        (number, customer, draft)
    };
    Ok(lines.map(read).collect())
}

/// Tells what concerns one line for good from what concerns the call.
fn split_refusal<T>(result: Result<T, ApiError>) -> Result<Result<T, Refusal>, ApiError> {
    match result {
        Ok(done) => Ok(Ok(done)),
        Err(ApiError::Refused(refusal)) if !refusal.reason.heals() => Ok(Err(refusal)),
        Err(ApiError::Invalid { message }) => Ok(Err(Refusal::new(Reason::InvalidDocument, message))),
        Err(error) => Err(error),
    }
}

async fn prepare(context: &Arc<Context>, customer: String, draft: Draft) -> Result<Candidate, ApiError> {
    let (before, etags) = hierarchy_of(context, &customer).await?;
    let defaults = before.clone().unwrap_or_else(|| creation::defaults(context));
    texts::on_worker(context, move || {
        let hierarchy = before.clone().and_then(|stored| serde_json::from_value(stored).ok());
        let stored = CustomerVersions { hierarchy, contracts: Vec::new() };
        let document = texts::complete(draft.clone(), ("Hierarchy", ("customer", &customer)), defaults, stored)?;
        Ok(Candidate { customer, draft, document: JobDocument { etags, ..job_document(0, document) }, before })
    })
    .await
}

async fn verdict(context: &Context, candidate: &Candidate) -> Result<&'static str, ApiError> {
    Ok(match &candidate.before {
        None => "created",
        before if *before == hierarchy_of(context, &candidate.customer).await?.0 => "same",
        Some(_) => "changed",
    })
}

/// A customer's hierarchy as it stands, wherever its shard is, and its ETag.
async fn hierarchy_of(context: &Context, customer: &str) -> Result<(Option<Value>, String), ApiError> {
    match context.client.recent_documents(&wire::account_in(customer)?).await {
        Ok(documents) => {
            Ok((serde_json::from_slice(&documents.hierarchy).ok(), etags::hierarchy_part(documents.etag()).to_owned()))
        }
        Err(error) if error.reason() == Some(Reason::UnknownCustomer) => Ok((None, etags::ABSENT.to_owned())),
        Err(error) => Err(ApiError::of_client(error)),
    }
}
