//! Rates the customers whose credits or prepayments expire, and prepares the commands that raise their events.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::SlotAction;
use reckoner_runtime::workers;
use reckoner_shard::machine::authorization::rater::Rater;
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::query::View;

use crate::replica::authorization::sources;
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// Customers of one check. Other billing steps wait while they are rated.
const CUSTOMERS_MAX: usize = 256;

/// A customer without a command is still due at the next check.
pub async fn commands(context: &Arc<Context>, shard: &Shard, customers: &[AccountId], now: Timestamp) -> Vec<Command> {
    let mut commands = Vec::new();
    for root in customers.iter().take(CUSTOMERS_MAX) {
        let slot = slot_of(root.as_str());
        let Ok(read) = shard.view(Some(slot)).await else { break };
        match action(context, (&read.view, root), now).await {
            Ok(action) => commands.push(books::command(context, (slot, action))),
            Err(why) => tracing::debug!(%root, %why, "the events for expiring credit are postponed"),
        }
    }
    commands
}

/// A cycle that cannot be rated has no events, since it must not hold up its close.
async fn action(
    context: &Arc<Context>,
    (view, root): (&Arc<View>, &AccountId),
    now: Timestamp,
) -> Result<SlotAction, Refusal> {
    let mut due = view.due_expiries(root, now)?;
    for cycle in due.cycles() {
        let result = match sources::without_holds(context, (view, root), cycle, now).await {
            Err(refusal) if refusal.reason == Reason::ResourceExhausted => return Err(refusal),
            Err(refusal) => Err(refusal.detail),
            Ok(source) => {
                let workers = workers::for_size(context.workers.as_ref(), source.size());
                let rate = move || (due.add(&Rater::of(&source.fold, &source.earlier, now)), due);
                let rated = workers::run(workers, rate).await;
                let (result, added) =
                    rated.map_err(|lost| Refusal::new(Reason::ResourceExhausted, lost.to_string()))?;
                due = added;
                result.map_err(|error| error.to_string())
            }
        };
        if let Err(why) = result {
            tracing::warn!(%root, %cycle, why, "expiring credit raises no event, because its cycle cannot be rated");
        }
    }
    Ok(due.into_action())
}
