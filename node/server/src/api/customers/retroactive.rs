//! Previews the documents of a request as retroactive amendments, and adds that preview to the rejection of a contract
//! that would change closed cycles.

use std::sync::Arc;

use reckoner_cluster::apply::{merge, opening, upgrade};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Feature;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::JobDocument;
use reckoner_sdk::proto::{CheckReply, Document};

use super::jobs;
use crate::access::caller::{self, Caller};

/// Lets the contracts among `documents` change closed cycles.
pub(super) async fn confirm(context: &Context, documents: &mut [JobDocument]) -> Result<(), Refusal> {
    if !upgrade::is_supported(context, Feature::RetroactiveAmendments).await {
        let detail = "retroactive amendments need every node to run this release; finish the upgrade first";
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    documents.iter_mut().for_each(|document| document.retroactive = document.kind == "Contract");
    Ok(())
}

/// The corrections and warnings that applying documents retroactively would give.
pub(super) async fn preview(
    context: &Arc<Context>,
    caller: &Caller,
    documents: &[Document],
) -> Result<CheckReply, ApiError> {
    let (mut merged, _) = merge::documents(context, documents, caller::now(context).cycle()).await?;
    merged.iter_mut().for_each(|document| document.etags.clear());
    confirm(context, &mut merged).await?;
    opening::preview(context, &merged).await.map_err(|error| jobs::hide_others(caller, error))
}

/// Previews documents that were rejected for starting too early. The preview is empty unless a confirmation is all that
/// they lack. If the amendment would be rejected too, `detail` gets the reason.
pub(super) async fn preview_rejected(
    context: &Arc<Context>,
    caller: &Caller,
    documents: &[Document],
    detail: &mut String,
) -> CheckReply {
    if documents.iter().all(|document| document.kind != "Contract") {
        return CheckReply::default();
    }
    match preview(context, caller, documents).await {
        Ok(preview) if preview.corrections.is_empty() => {
            detail.push_str("\nNo closed cycle would get a correction");
            return preview;
        }
        Ok(preview) => return preview,
        Err(error) if error.words().1 == *detail => (),
        Err(error) => *detail += &format!("\nA retroactive amendment would fail: {}", error.words().1),
    }
    CheckReply::default()
}
