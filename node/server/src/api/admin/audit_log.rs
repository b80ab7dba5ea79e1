//! Lists the cluster's audit log: its sealed pages, and then the lines in the cluster metadata.

use std::sync::Arc;

use reckoner_cluster::peers::{calls, contents};
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{AuditReply, ReadAuditRequest};

use crate::api::wire;

/// The lines of a reply are consecutive. A reply ends before a page that every node has lost, and the next one starts
/// after that page.
pub(super) async fn list(context: &Arc<Context>, request: ReadAuditRequest) -> Result<AuditReply, ApiError> {
    let (after, size) = (request.after, wire::page_rows(request.page_size));
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let log = state.access().log();
    let mut reply = AuditReply { lines: Vec::new(), first: 0, newest: log.entries(), oldest: log.oldest() };
    for page in log.pages_after(after) {
        match contents::read_unless_lost(context, page.content()).await.map_err(ApiError::unavailable)? {
            Some(bytes) => {
                let first = page.first.max(after + 1);
                let text = String::from_utf8_lossy(&bytes);
                extend(&mut reply, size, first, text.lines().skip((first - page.first) as usize));
            }
            None if reply.lines.is_empty() => (),
            None => return Ok(reply),
        }
        if reply.lines.len() == size {
            return Ok(reply);
        }
    }
    let (first, lines) = log.open_after(after);
    extend(&mut reply, size, first, lines);
    Ok(reply)
}

/// Adds lines, which start at entry `first`, until the reply has `size` of them.
fn extend<'a>(reply: &mut AuditReply, size: usize, first: u64, lines: impl Iterator<Item = &'a str>) {
    if reply.lines.is_empty() {
        reply.first = first;
    }
    let room = size - reply.lines.len();
    reply.lines.extend(lines.take(room).map(str::to_owned));
}
