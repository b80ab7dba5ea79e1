//! Lists the audit records that shards keep with their customers.

use std::sync::Arc;

use reckoner_cluster::peers::contents;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::Timestamp;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_ledger::notify::audit::AuditChain;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{CustomerAuditReply, ReadCustomerAuditRequest};
use serde_json::Value;

use crate::api::receivables::books_wire::{slots_from, token_after};
use crate::api::wire;

/// A reply ends once this many bytes of records were read.
const READ_BYTES_MAX: usize = 1 << 20;

/// A page token names a slot, and the position of a page in its chain.
pub async fn list(context: &Arc<Context>, request: ReadCustomerAuditRequest) -> Result<CustomerAuditReply, ApiError> {
    let ReadCustomerAuditRequest { customer, since_ns, page_token } = &request;
    let (slot, page) = page_token.split_once('-').unwrap_or((page_token, "0"));
    let place = if page_token.is_empty() { Some((0, 0)) } else { slot.parse().ok().zip(page.parse::<usize>().ok()) };
    let (first, mut skipped) = place.ok_or_else(|| wire::no_token(&format!("{page_token:.40}")))?;
    let (view, slots) = match customer.as_str() {
        "" => slots_from(context, first).await?,
        name => (wire::read_of(context, &wire::account_in(name)?, None).await?.1.view, vec![slot_of(name)]),
    };

    let since = since_ns.map(Timestamp);
    let matches = |record: Value| {
        since <= record["at"].as_str().and_then(|at| at.parse().ok())
            && (customer.is_empty() || record["about"]["customer"] == **customer)
    };
    let is_wanted =
        |line: &&str| since.is_none() && customer.is_empty() || serde_json::from_str(line).is_ok_and(matches);
    let (mut reply, mut bytes) = (CustomerAuditReply::default(), 0);
    for slot in slots {
        let chain = view.slot(slot).map(|data| data.books.audit.clone()).unwrap_or_default();
        let older = chain.pages.partition_point(|page| Some(page.at) < since);
        for position in std::mem::take(&mut skipped).max(older)..=chain.pages.len() {
            if bytes >= READ_BYTES_MAX {
                return Ok(CustomerAuditReply { next_page_token: format!("{slot}-{position}"), ..reply });
            }
            let text = page_text(context, (slot, &chain), position).await?;
            reply.lines.extend(text.lines().filter(is_wanted).map(str::to_owned));
            bytes += text.len();
        }
        reply.next_page_token = if customer.is_empty() { token_after(slot) } else { String::new() };
    }
    Ok(reply)
}

/// The position after the last page stands for the records in memory.
async fn page_text(
    context: &Arc<Context>,
    (slot, chain): (Slot, &AuditChain),
    position: usize,
) -> Result<Arc<str>, ApiError> {
    let Some(page) = chain.pages.get(position) else { return Ok(chain.tail.clone()) };
    let bytes = contents::read(context, ContentId { cycle: page.at.cycle(), slot, hash: page.hash }).await;
    Ok(String::from_utf8_lossy(&bytes.map_err(ApiError::unavailable)?).into())
}
