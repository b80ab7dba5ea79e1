//! Adds one account to a customer. It is applied as a partial hierarchy, which leaves all other accounts as they are.

use std::sync::Arc;

use parking_lot::Mutex;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::document::{AccountDocument, HierarchyDocument};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::proto::{AddAccountReply, AddAccountRequest};

use super::jobs::{self, Change};
use super::texts;
use crate::access::caller::{self, Caller};
use crate::api::wire;

const JOB_WAIT_MS: u32 = 20_000;

/// Adds the account, and returns once it can take usage.
pub async fn add(
    context: &Arc<Context>,
    caller: &Caller,
    request: AddAccountRequest,
) -> Result<AddAccountReply, ApiError> {
    let (root, id) = (wire::account_in(&request.customer)?, wire::account_in(&request.id)?);
    let payer = (!request.payer.is_empty()).then(|| wire::account_in(&request.payer)).transpose()?;
    let group = (!request.group.is_empty()).then(|| wire::group_in(&request.group)).transpose()?;

    let row = &AccountDocument { payer, group, from: request.from_ns.map(Timestamp), ..AccountDocument::new(id) };

    // A repeated request runs the job too, because the first one may not have reached the account directory yet.
    let _turn = context.customer_locks.lock(&root).await;
    let (root, reply) = (&root, &Mutex::new(AddAccountReply::default()));
    let attempt = || async move {
        let (document, outcome) = prepare(context, root, row.clone()).await?;
        *reply.lock() = outcome;
        Ok(vec![document])
    };
    let change = Change::new(String::new(), JOB_WAIT_MS, [request.id.as_bytes()]);
    if jobs::unless_refused(jobs::commit(context, caller, change, attempt).await?)?.state != "done" {
        let message = "the account is still being added; send the same request again to get the result".to_owned();
        return Err(ApiError::Unknown { message });
    }
    Ok(reply.lock().clone())
}

async fn prepare(
    context: &Arc<Context>,
    root: &AccountId,
    mut row: AccountDocument,
) -> Result<(JobDocument, AddAccountReply), ApiError> {
    let hierarchy = wire::read_of(context, root, None).await?.1.view.hierarchy(root)?;
    let payer = row.payer.get_or_insert_with(|| hierarchy.payer_of(root, CycleId::LAST).unwrap_or(root).clone());
    let verdict = if hierarchy.account(&row.id).is_some() { "same" } else { "created" };
    let reply = AddAccountReply { verdict: verdict.to_owned(), id: row.id.to_string(), payer: payer.to_string() };
    let joins = row.from.unwrap_or_else(|| caller::now(context));
    hierarchy.check_before_end("the new account", hierarchy.calendar.local(joins))?;
    texts::on_worker(context, move || {
        let document = partial_document(&hierarchy, row)?;
        let (json, etags) = (document.canonical().into(), hierarchy.excerpt(&document)?.etag());
        let (kind, source) = ("Hierarchy".to_owned(), format!("account {}", reply.id));
        Ok((JobDocument { kind, json, source, etags, ..JobDocument::default() }, reply))
    })
    .await
}

fn partial_document(hierarchy: &Hierarchy, row: AccountDocument) -> Result<HierarchyDocument, Refusal> {
    if let Some(known) = hierarchy.account(&row.id) {
        let is_same = Some(hierarchy.payer_at(known, CycleId::LAST)) == row.payer.as_ref()
            && hierarchy.group_at(known, CycleId::LAST) == row.group.as_ref()
            && known.periods().map_or(row.from.is_none(), |periods| periods == [row.period()]);
        if !is_same {
            let detail = format!(
                "customer '{}' already has account '{}', with another payer, group or membership period; to change \
                 the account, apply a hierarchy with `partial: true`",
                hierarchy.root, row.id
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
    }
    let groups = Vec::from_iter(row.group.clone());
    Ok(HierarchyDocument { partial: true, groups, accounts: vec![row], ..hierarchy.document(None) })
}
