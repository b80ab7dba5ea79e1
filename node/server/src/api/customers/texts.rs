//! Documents as people write them, JSON or YAML, and moves of accounts: each becomes the canonical documents of a job.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reckoner_cluster::apply::job::ACCOUNT_MOVE;
use reckoner_cluster::peers::resources::TEXT_ROOM_BYTES;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::directory;
use reckoner_core::account::transfer::AccountTransferDocument;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_files::documents::{self, Draft, SourceDocument};
use reckoner_files::source::completion;
use reckoner_files::source::finding::{Finding, Source};
use reckoner_files::source::omitted::customer::CustomerVersions;
use reckoner_files::source::omitted::notes::Notes;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{Document, MoveAccountRequest};
use serde_json::{Value, json};
use tokio::sync::SemaphorePermit;

use crate::access::caller::{self, Caller};
use crate::access::usage::unknown_account;
use crate::api::wire;

/// What findings call a request's text.
pub const BODY: &str = "the body";

/// Findings that are told, and characters of each: all of them travel in a header.
const FINDINGS_MAX: usize = 8;
const FINDING_CHARS_MAX: usize = 400;

/// Room for a text for as long as its call lasts. Being read, it takes up to a hundred times its size.
pub fn room<'c>(context: &'c Context, text: &[u8]) -> Result<SemaphorePermit<'c>, ApiError> {
    let busy = |_| {
        let message = "the node is busy reading other large documents; send this document again";
        ApiError::rate_limited(message.to_owned(), Duration::from_secs(1))
    };
    context.text_room.try_acquire_many(text.len().min(TEXT_ROOM_BYTES * 2 / 3) as u32).map_err(busy)
}

/// The documents of a text.
pub struct TextDocuments {
    /// As the caller wrote them.
    pub stated: Vec<Document>,
    /// With plans and shared terms in the newest version of their catalogue, for pricing a proposal.
    pub completed: Vec<Document>,
}

/// All documents of a text.
pub async fn all(context: &Context, text: Bytes) -> Result<TextDocuments, ApiError> {
    let (read, findings) = on_worker(context, move || Ok(documents::read_source(&source(BODY, &text)?))).await?;
    with_plans(context, read, findings).await
}

/// Documents with the plans among them in their catalogues, checked.
async fn with_plans(
    context: &Context,
    mut read: Vec<SourceDocument>,
    findings: Vec<Finding>,
) -> Result<TextDocuments, ApiError> {
    documents::join_plans(&mut read);
    let stated = read.iter().map(SourceDocument::wire).collect();
    if findings.is_empty() {
        completion::complete_plans(&context.client, &mut read, caller::now(context).cycle())
            .await
            .map_err(ApiError::of_client)?;
    }
    Ok(TextDocuments { stated, completed: on_worker(context, move || checked(&read, findings)).await? })
}

/// The one document of a text, which is of this kind and has this name in its field `key`, or leaves them out.
pub async fn one(
    context: &Context,
    text: Bytes,
    kind: &'static str,
    key: &'static str,
    name: String,
) -> Result<TextDocuments, ApiError> {
    let read = on_worker(context, move || read_draft(draft(BODY, &text)?, kind, (key, &name), json!({}))).await?;
    with_plans(context, vec![read], Vec::new()).await
}

/// Reads a text that holds one document.
pub fn draft(name: &str, text: &[u8]) -> Result<Draft, Refusal> {
    Draft::parse(source(name, text)?).map_err(|finding| refusal(&[finding]))
}

/// A draft with its kind, its name, these other defaults and the `stored` keys that it omits, checked by itself.
pub fn complete(
    draft: Draft,
    (kind, name): (&str, (&str, &str)),
    defaults: Value,
    mut stored: CustomerVersions,
) -> Result<Document, Refusal> {
    let mut read = read_draft(draft, kind, name, defaults)?;
    let keys = read.stated_keys();
    stored.complete(&mut read.document, &keys, &mut Notes::default());
    Ok(checked(&[read], Vec::new())?.remove(0))
}

pub(super) fn read_draft(
    draft: Draft,
    kind: &str,
    (key, name): (&str, &str),
    mut defaults: Value,
) -> Result<SourceDocument, Refusal> {
    for (field, expected) in [("kind", kind), (key, name)] {
        if let Some(other) = draft.text(field).filter(|stated| *stated != expected) {
            let detail = format!(
                "the document's `{field}` is '{other:.128}', but this request requires '{expected}'; correct or omit \
                 the field"
            );
            return Err(Refusal::new(Reason::InvalidDocument, detail));
        }
        defaults[field] = expected.into();
    }
    draft.complete(&defaults).map_err(|finding| refusal(&[finding]))
}

/// Reading and checking a document may take a second, in which this thread serves others.
pub async fn on_worker<T: Send + 'static>(
    context: &Context,
    read: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, ApiError> {
    by_size(context, usize::MAX, read).await
}

/// The same for a job whose [size](workers::for_size) is known.
pub(super) async fn by_size<T: Send + 'static>(
    context: &Context,
    size: usize,
    read: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, ApiError> {
    Ok(workers::run(workers::for_size(context.workers.as_ref(), size), read)
        .await
        .map_err(|lost| ApiError::unavailable(lost.to_string()))??)
}

/// The document that moves an account; `None` where it is there already.
pub async fn transfer(
    context: &Arc<Context>,
    caller: &Caller,
    request: &MoveAccountRequest,
) -> Result<Option<Document>, ApiError> {
    let (account, to, at) =
        (wire::account_in(&request.account)?, wire::account_in(&request.to)?, Timestamp(request.at_ns));
    let known = directory::memberships(context, std::slice::from_ref(&account), true).await?;
    let owner = known.into_iter().flatten().find(|own| own.period.contains(at) && caller.may_see(own.root.as_str()));
    let from = owner.ok_or_else(|| unknown_account(account.as_str(), at))?.root;
    if from == to {
        return Ok(None);
    }
    let payer =
        Some(&request.payer).filter(|payer| !payer.is_empty()).map(|payer| wire::account_in(payer)).transpose()?;
    let group =
        Some(&request.group).filter(|group| !group.is_empty()).map(|group| wire::group_in(group)).transpose()?;
    let source = format!("move of {account}");
    let json = serde_json::to_vec(&AccountTransferDocument { account, from, to, at, payer, group });
    let json = json.map_err(|error| ApiError::invalid(error.to_string()))?.into();
    Ok(Some(Document { kind: ACCOUNT_MOVE.to_owned(), json, source, ..Document::default() }))
}

fn source(name: &str, text: &[u8]) -> Result<Arc<Source>, Refusal> {
    let text = std::str::from_utf8(text)
        .map_err(|_| Refusal::new(Reason::InvalidDocument, format!("{name} is not valid UTF-8")))?;
    Ok(Arc::new(Source { name: name.to_owned(), text: text.to_owned() }))
}

fn checked(read: &[SourceDocument], mut findings: Vec<Finding>) -> Result<Vec<Document>, Refusal> {
    findings.extend(documents::check(read));
    findings.retain(Finding::is_error);
    if !findings.is_empty() {
        return Err(refusal(&findings));
    }
    Ok(read.iter().map(SourceDocument::wire).collect())
}

/// One line for each finding.
pub fn refusal(findings: &[Finding]) -> Refusal {
    let line = |finding: &Finding| {
        let at = finding.line_and_column().map(|(line, column)| format!("line {line}, column {column}: "));
        let help = finding.help.as_ref().map(|help| format!("; {help}"));
        format!("{}{:.FINDING_CHARS_MAX$}{}", at.unwrap_or_default(), finding.message, help.unwrap_or_default())
    };
    let more = (findings.len() > FINDINGS_MAX).then(|| format!("and {} more", findings.len() - FINDINGS_MAX));
    let lines: Vec<String> = findings.iter().take(FINDINGS_MAX).map(line).chain(more).collect();
    Refusal::new(Reason::InvalidDocument, lines.join("\n"))
}
