//! Which payers have come to their threshold: a leader folds what is not billed yet of hierarchies that state an
//! amount, once a minute at most and only where something changed. It only proposes; who really has a bill is decided
//! by the fold of the billing run, alike on every replica, and what is missed here is on a later bill of the cycle.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_rating::invoicing::kind::{Cause, Kind};
use reckoner_runtime::workers;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::invoicing::due::Threshold;

use crate::replica::billing::{self, FoldScope};
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// Starts billing runs for hierarchies with a payer who came to the threshold, one after the other. Returns those for
/// which it failed.
pub async fn start_run(context: Arc<Context>, shard: Shard, thresholds: Vec<Threshold>) -> Vec<AccountId> {
    let mut failed = Vec::new();
    for threshold in thresholds {
        let result = start_if_reached(&context, &shard, &threshold).await;
        failed.extend(result.is_err().then(|| threshold.root.clone()));
        context.failing_actions.note(&threshold.root, "threshold bill", result);
    }
    failed
}

async fn start_if_reached(context: &Arc<Context>, shard: &Shard, threshold: &Threshold) -> Result<(), String> {
    if !is_reached(context, shard, threshold).await? {
        return Ok(());
    }
    let (root, cycle, cause) = (threshold.root.clone(), threshold.cycle, Cause::Spend(threshold.spend));
    let started = shard.command(&[Command::StartBillingRun { root, cycle, cause }]).await;
    match started.map_err(|error| error.to_string())?.0.pop() {
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.detail),
        _ => Ok(()),
    }
}

async fn is_reached(context: &Arc<Context>, shard: &Shard, threshold: &Threshold) -> Result<bool, String> {
    let Threshold { slot, root, cycle, spend } = threshold;
    let view = shard.view(Some(*slot)).await.map_err(|error| error.to_string())?.view;
    let source = billing::source(context, &view, root, *cycle, FoldScope::Now).await;
    let mut source = source.map_err(|refusal| refusal.to_string())?;
    (source.fold.kind, source.fold.least) = (Kind::Interim, Some(*spend));
    source.fold.until = context.clock.now();
    let bodies = workers::run(context.workers.as_ref(), move || source.bills()).await;
    Ok(!bodies.map_err(|lost| lost.to_string())??.is_empty())
}
