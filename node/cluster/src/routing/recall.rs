//! Brings stored cycles back through the log, where one is to be corrected or refunded.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::query::View;

use super::context::Context;
use super::shard_client::{self, Freshness};
use crate::peers::history::{LatestPage, stored};

/// Brings a cycle and all later ones back into the memory of every replica, until the hierarchy's next close.
///
/// # Errors
/// No node that answers has a page, or the shard takes no commands.
pub async fn recall(context: &Arc<Context>, root: &AccountId, cycle: CycleId) -> Result<(), ApiError> {
    let slot = slot_of(root.as_str());
    loop {
        let shard = shard_client::shard_of(context, slot)?;
        let view = shard_client::read(context, shard, Some(slot), Freshness::Linearizable).await?.view;
        if !view.cycles(root)?.is_stored(cycle) {
            return Ok(());
        }
        let Some(command) = recall_command(context, &view, root, &mut None).await? else { return Ok(()) };
        let (_, mut outcomes, _) = shard_client::execute_in(context, slot, &[command]).await?;
        if let Some(CommandOutcome::Refused(refusal)) = outcomes.pop()
            && refusal.reason != Reason::VersionConflict
        {
            return Err(refusal.into());
        }
    }
}

/// The command that loads a customer's newest archived cycle. `None` if it has none.
///
/// # Errors
/// No node that answers has the page.
pub(crate) async fn recall_command(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    latest: &mut LatestPage,
) -> Result<Option<Command>, Refusal> {
    let customer = view.root(root)?;
    if customer.oldest_in_memory() <= customer.first() {
        return Ok(None);
    }
    let cycle = customer.oldest_in_memory().previous();
    let stored = stored(context, view, (root, cycle), latest).await?;
    // A record that the machine would reject for good must not be proposed again and again.
    view.only(&[slot_of(root.as_str())]).recall(root, &stored)?;
    Ok(Some(Command::RecallCycle { root: root.clone(), cycle, stored }))
}
