//! The steps that subscription changes and grants share: waiting for earlier purchases, and sending the command.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::metadata::numbering::PAUSED;
use reckoner_cluster::peers::blobs;
use reckoner_cluster::replica::billing;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::payer::Purchase;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs as _;
use tokio::time::{Instant, sleep};

use crate::access::caller::{self, Caller};
use crate::access::grant::allows;
use crate::api::invoicing::numbers;
use crate::api::wire;

/// How often a request is prepared while other nodes change the same contract.
const TRIES_MAX: u32 = 20;
const OVERTAKES_MAX: u32 = 3;

/// How long a request waits for the payment of an earlier purchase, and then for its bill.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// Rejects a token that is restricted to other kinds of documents.
pub fn check_may_amend(caller: &Caller) -> Result<(), ApiError> {
    let kinds = &caller.grant().documents;
    if allows(kinds, "Contract") {
        return Ok(());
    }
    Err(ApiError::forbidden(format!("{} may apply only documents of kind {}", caller.name(), kinds.join(", "))))
}

/// Rejects a token that may not move money.
pub fn check_may_charge(caller: &Caller) -> Result<(), ApiError> {
    if caller.grant().documents.is_empty() {
        return Ok(());
    }
    let name = caller.name();
    Err(ApiError::forbidden(format!("{name} is restricted to certain document kinds, so it cannot initiate payments")))
}

/// Executes the command that `prepare` makes, if it makes one, and prepares it again after a conflict. Returns the
/// reply of the last attempt, and the command's outcome.
pub async fn commit<Reply, Attempt>(
    context: &Arc<Context>,
    (caller, root): (&Caller, &AccountId),
    prepare: impl Fn() -> Attempt,
) -> Result<(Reply, Done), ApiError>
where
    Attempt: Future<Output = Result<(Reply, Option<Command>), ApiError>>,
{
    let (mut turn, patience) = (None, Instant::now() + PATIENCE);
    for attempt in 0..TRIES_MAX {
        // Requests that conflict form a queue. Otherwise, all but one of them would lose each round.
        if turn.is_none() && (attempt > 0 || context.customer_locks.is_locked(root)) {
            turn = Some(context.customer_locks.lock(root).await);
        }
        let (reply, command) = prepare().await?;
        let Some(command) = command.map(|command| caller.audited(root, command)) else {
            return Ok((reply, Done::Unchanged));
        };
        let (_, outcomes, _) = shard_client::execute_in(context, slot_of(root.as_str()), &[command]).await?;
        match outcomes.into_iter().next() {
            Some(CommandOutcome::Refused(refusal))
                if matches!(refusal.reason, Reason::VersionConflict | Reason::PreconditionFailed) => {}
            // Another purchase has overtaken this one. The next attempt waits for its payment.
            Some(CommandOutcome::Refused(refusal))
                if refusal.reason == Reason::InUse && attempt < OVERTAKES_MAX && Instant::now() < patience => {}
            Some(CommandOutcome::Refused(refusal)) => return Err(refusal.into()),
            Some(CommandOutcome::Done(done)) => return Ok((reply, done)),
            None => return Err(ApiError::unavailable("the shard returned no result")),
        }
    }
    Err(ApiError::unavailable(format!("other requests kept changing the contract of '{root}'; try again")))
}

/// Reads a customer once no purchase that `comes_first` waits for its payment, because a plan and a top-up each change
/// the other's invoice. A payment that takes long is not waited for.
pub async fn after_pending_payments(
    context: &Arc<Context>,
    root: &AccountId,
    comes_first: impl Fn(&Purchase) -> bool,
) -> Result<Arc<View>, ApiError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut view = wire::read_of(context, root, None).await?.1.view;
        Arc::make_mut(&mut view).expand(root)?;
        if !view.waiting_purchases(root)?.iter().any(&comes_first) || Instant::now() >= deadline {
            return Ok(view);
        }
        sleep(5 * LOOK_INTERVAL).await;
    }
}

/// Issues a purchase bill that is due, so that a request's result does not depend on how quickly it follows a
/// subscription. Returns the customer afterwards, and the documents of its open cycles.
pub async fn after_pending_bills(
    context: &Arc<Context>,
    root: &AccountId,
    mut view: Arc<View>,
) -> Result<(Arc<View>, Vec<BillBody>), ApiError> {
    let (deadline, mut has_asked) = (Instant::now() + PATIENCE, false);
    while Instant::now() < deadline {
        let (cycles, now) = (view.cycles(root)?, view.stamp.max(caller::now(context)));
        if !has_asked && cycles.run.is_none() && view.has_pending_purchase(root, now, context.catalogues.as_ref())? {
            let cycle = cycles.calendar.cycle_at(now);
            let run = Command::StartBillingRun { root: root.clone(), cycle, cause: Cause::Purchases };
            let (_, outcomes, _) = shard_client::execute_in(context, slot_of(root.as_str()), &[run]).await?;
            has_asked =
                !matches!(&outcomes[..], [CommandOutcome::Refused(busy)] if busy.reason == Reason::CloseOldestFirst);
        } else if let Some(documents) = billing::open_documents(context, &view, root).await? {
            return Ok((view, documents));
        } else if numbers::is_blocking(context) {
            return Err(ApiError::unavailable(PAUSED));
        }
        sleep(LOOK_INTERVAL).await;
        view = wire::read_of(context, root, None).await?.1.view;
    }
    Err(ApiError::unavailable(format!("a bill of '{root}' is still being computed; try again")))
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
    if context.catalogues.catalogue(hash).is_none() {
        blobs::catalogue(context, hash).await.map_err(ApiError::unavailable)?;
    }
    context.catalogues.catalogue(hash).ok_or_else(missing)
}
