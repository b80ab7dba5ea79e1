//! Proposes a batch of records with ids, together with what the shard's runs on disk say about them.

use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::base::refusal::Reason;
use reckoner_core::usage::id_runs::IdFindings;
use reckoner_core::usage::segment::Batch;
use reckoner_core::usage::verdict::BatchVerdict;
use reckoner_raft::error::Error;
use reckoner_raft::group::AppliedProposal;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::{Outcome, UsageNotes};
use reckoner_shard::machine::encoding::codec::{decode_outcome, encode_outcome};

use crate::peers::id_search;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// How often the search is repeated for segments that a newer run has outdated. After that, the sender retries.
const REPEATS_MAX: usize = 8;

/// Searches and proposes. Also returns the verdict, which it has had to decode.
///
/// # Errors
/// The outer error means that the search failed and nothing was proposed.
pub(super) async fn propose(
    context: &Arc<Context>,
    replica: &Shard,
    batch: &Bytes,
    is_brief: bool,
) -> Result<Result<(AppliedProposal, Option<BatchVerdict>), Error>, ApiError> {
    let findings = if replica.has_id_runs() { search(context, replica, batch).await? } else { IdFindings::default() };
    let mut notes = UsageNotes { findings, only: Vec::new(), is_brief };
    let mut applied = match replica.push_noted(&notes, batch).await {
        Ok(applied) => applied,
        Err(error) => return Ok(Err(error)),
    };
    let Ok(Outcome::Usage(mut verdict)) = decode_outcome(&applied.outcome) else { return Ok(Ok((applied, None))) };

    // If a repeat fails, the verdict so far stands: it tells the sender to retry those segments.
    for _ in 0..REPEATS_MAX {
        let outdated = verdict.segments.iter();
        let outdated = outdated.filter(|own| own.whole.as_ref().is_some_and(|why| why.reason == Reason::OutOfOrder));
        notes.only = outdated.map(|own| own.at).collect();
        if notes.only.is_empty() {
            break;
        }
        let Ok(findings) = search(context, replica, batch).await else { break };
        notes.findings = findings;
        let Ok(again) = replica.push_noted(&notes, batch).await else { break };
        let Ok(Outcome::Usage(BatchVerdict { refused: None, segments, .. })) = decode_outcome(&again.outcome) else {
            break;
        };
        verdict.segments.retain(|own| !notes.includes(own.at));
        verdict.segments.extend(segments);
        verdict.segments.sort_by_key(|own| own.at);
        applied = AppliedProposal { outcome: encode_outcome(&Outcome::Usage(verdict.clone())).into(), ..again };
    }
    Ok(Ok((applied, Some(verdict))))
}

async fn search(context: &Arc<Context>, replica: &Shard, batch: &Bytes) -> Result<IdFindings, ApiError> {
    let batch = batch.clone();
    let asked = replica.inspect(move |state| Batch::read(&batch).map(|batch| state.id_search(&batch))).await;
    let wanted = asked.map_err(|error| ApiError::of_group(error, replica.id().0, context.meta.state().epoch()))??;
    let cannot = |why| ApiError::unavailable(format!("the records cannot be checked for duplicates: {why}; try again"));
    id_search::search(context, &wanted).await.map_err(cannot)
}
