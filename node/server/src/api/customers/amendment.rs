//! Amends a contract by compare-and-set. A request is prepared again if the contract has changed in the meantime.

use std::sync::Arc;

use reckoner_shard::account::tree::Hierarchy;
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::refusal::Reason;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_shard::machine::query::View;
use reckoner_shard::placement::slot_of;
use reckoner_shard::pricing::catalogue::Catalogue;

use crate::base::error::ApiError;
use crate::gate::caller::Caller;
use crate::gate::grant::allows;
use crate::peers::blobs;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// How often a request is prepared while other nodes change the same contract.
const TRIES_MAX: u32 = 20;

/// Rejects a token that is restricted to other kinds of documents.
pub fn check_may_amend(caller: &Caller) -> Result<(), ApiError> {
    let kinds = &caller.grant().documents;
    if allows(kinds, "Contract") {
        return Ok(());
    }
    Err(ApiError::forbidden(format!("{} may apply only documents of kind {}", caller.name(), kinds.join(", "))))
}

/// Executes the command that `prepare` makes from the newest contract, if it makes one. Returns the reply of the last
/// attempt, and the command's outcome.
pub async fn commit<Reply, Attempt>(
    context: &Arc<Context>,
    root: &AccountId,
    prepare: impl Fn() -> Attempt,
) -> Result<(Reply, Done), ApiError>
where
    Attempt: Future<Output = Result<(Reply, Option<Command>), ApiError>>,
{
    // Without the queue, all but one of the simultaneous requests would lose each round.
    let _turn = context.customer_locks.lock(root).await;
    for _ in 0..TRIES_MAX {
        let (reply, command) = prepare().await?;
        let Some(command) = command else { return Ok((reply, Done::Unchanged)) };
        let (_, outcomes, _) = shard_client::execute_in(context, slot_of(root.as_str()), &[command]).await?;
        match outcomes.into_iter().next() {
            Some(CommandOutcome::Refused(refusal))
                if matches!(refusal.reason, Reason::VersionConflict | Reason::PreconditionFailed) => {}
            Some(CommandOutcome::Refused(refusal)) => return Err(refusal.into()),
            Some(CommandOutcome::Done(done)) => return Ok((reply, done)),
            None => return Err(ApiError::unavailable("the shard returned no result")),
        }
    }
    Err(ApiError::unavailable(format!("other requests kept changing the contract of '{root}'; try again")))
}

/// The customer's newest catalogue version, which is fetched if this node lacks it.
pub async fn newest_catalogue(
    context: &Arc<Context>,
    view: &View,
    hierarchy: &Hierarchy,
) -> Result<Arc<Catalogue>, ApiError> {
    let missing =
        || ApiError::unavailable(format!("catalogue {} has not reached this node yet; try again", hierarchy.catalogue));
    let versions = view.catalogues.get(&hierarchy.catalogue);
    let version = versions.and_then(|versions| versions.iter().rfind(|own| own.is_for(&hierarchy.root)));
    let hash = &version.ok_or_else(missing)?.hash;
    blobs::catalogue(context, hash).await.map_err(ApiError::unavailable)?;
    context.catalogues.load(hash).ok().flatten().ok_or_else(missing)
}
