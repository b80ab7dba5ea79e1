//! Proposes automatic top-ups. Each one names the contract version that it was computed from, so a repeated proposal or
//! one from a former leader buys nothing twice.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_runtime::workers;
use reckoner_shard::machine::command::CommandOutcome;

use crate::replica::authorization::sources;
use crate::replica::billing;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// One customer's turn ends after so many attempts. The next check continues.
const ATTEMPTS_MAX: usize = 64;
const BILL_WAIT: Duration = Duration::from_millis(20);

/// Tops up the low prepayments of some customers, each in its current cycle. Returns those for which it failed.
pub async fn buy_all(context: &Arc<Context>, shard: &Shard, customers: Vec<(AccountId, CycleId)>) -> Vec<AccountId> {
    let mut failed = Vec::new();
    for (root, cycle) in customers {
        let result = buy(context, shard, &root, cycle).await;
        failed.extend(result.is_err().then(|| root.clone()));
        context.failing_actions.note(&root, "top-up", result.map_err(|error| error.to_string()));
    }
    failed
}

async fn buy(
    context: &Arc<Context>,
    shard: &Shard,
    root: &AccountId,
    cycle: CycleId,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    // Charges beyond the old balance draw on a top-up at once, so one top-up may not be enough.
    for _ in 0..ATTEMPTS_MAX {
        let view = shard.view(Some(slot_of(root.as_str()))).await?.view;
        let Some(documents) = billing::open_documents(context, &view, root).await? else {
            tokio::time::sleep(BILL_WAIT).await;
            continue;
        };
        let source = sources::without_holds(context, (&view, root), cycle, view.stamp).await?.fold;
        let (cluster, blobs) = (context.cluster, context.catalogues.clone());
        let due = move || view.top_up_command((&source, &documents), cluster, blobs.as_ref());
        let Some(command) = workers::run(context.workers.as_ref(), due).await?? else { break };
        let (mut outcomes, _) = shard.command(&[command]).await?;
        if let Some(CommandOutcome::Refused(refusal)) = outcomes.pop()
            && !matches!(refusal.reason, Reason::VersionConflict | Reason::PreconditionFailed)
        {
            return Err(refusal.into());
        }
    }
    Ok(())
}
