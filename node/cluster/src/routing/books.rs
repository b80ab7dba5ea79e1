//! Carries changes of the books to the shards that have their slots.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::try_join_all;
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};

use super::context::Context;
use super::shard_client;

/// Commands of one entry: usage waits behind it for a millisecond or two.
pub const ENTRY_COMMANDS: usize = 256;

/// Commands of one entry for the payers of one customer. Each costs as much as its payer has payments, which may be
/// thousands.
const CUSTOMER_COMMANDS: usize = 4;

/// An action with its slot.
pub type BooksChange = (Slot, SlotAction);

pub fn command(context: &Context, (slot, action): BooksChange) -> Command {
    Command::Books(Box::new(BooksCommand { slot, cluster: context.cluster, action }))
}

pub fn of_payer(root: &AccountId, payer: &AccountId, action: PayerAction) -> BooksChange {
    (slot_of(root.as_str()), SlotAction::Payer { root: root.clone(), payer: payer.clone(), action })
}

/// Carries out changes, those of one slot in their order, and answers what came of each.
///
/// # Errors
/// A shard does not answer, or a slot is moving. Some may have been done then, and all are safe to repeat.
pub async fn change_all(
    context: &Arc<Context>,
    changes: Vec<BooksChange>,
) -> Result<Vec<Result<Done, Refusal>>, ApiError> {
    let map =
        context.meta.map().ok_or_else(|| ApiError::unavailable("the cluster is still being initialised; try again"))?;
    let mut by_shard: BTreeMap<ShardId, (Vec<usize>, Vec<Command>)> = BTreeMap::new();
    for (at, change) in changes.into_iter().enumerate() {
        let (positions, commands) = by_shard.entry(map.shard_of(change.0)).or_default();
        positions.push(at);
        commands.push(command(context, change));
    }

    let of_shard = |(shard, (positions, commands)): (ShardId, (Vec<usize>, Vec<Command>))| async move {
        let mut results = Vec::with_capacity(commands.len());
        while results.len() < commands.len() {
            let entry = first_entry(&commands[results.len()..]);
            let outcomes = shard_client::execute(context, shard, entry).await?.0;
            if outcomes.len() != entry.len() {
                return Err(ApiError::unavailable("the shard did not respond; try again"));
            }
            for outcome in outcomes {
                results.push(match outcome {
                    CommandOutcome::Refused(own) if matches!(own.reason, Reason::SlotMoving | Reason::WrongShard) => {
                        return Err(ApiError::unavailable(own.detail));
                    }
                    CommandOutcome::Refused(refusal) => Err(refusal),
                    CommandOutcome::Done(done) => Ok(done),
                });
            }
        }
        Ok(positions.into_iter().zip(results).collect::<Vec<_>>())
    };
    let mut results = try_join_all(by_shard.into_iter().map(of_shard)).await?.concat();
    results.sort_by_key(|(at, _)| *at);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

/// As many of the first commands as share an entry.
fn first_entry(commands: &[Command]) -> &[Command] {
    let mut counts = BTreeMap::new();
    let fits = |command: &&Command| {
        let Command::Books(own) = command else { return true };
        let customer = match &own.action {
            SlotAction::Payer { root, .. } => (Some(root.clone()), None),
            SlotAction::OfPayment { id, .. } | SlotAction::DryRun { id, .. } => (None, Some(id.home())),
            _ => return true,
        };
        *counts.entry(customer).and_modify(|count| *count += 1).or_insert(1) <= CUSTOMER_COMMANDS
    };
    &commands[..commands.iter().take(ENTRY_COMMANDS).take_while(fits).count()]
}

/// The same for one change, whose refusal is an error.
pub async fn change(context: &Arc<Context>, change: BooksChange) -> Result<Done, ApiError> {
    let (_, outcomes, _) = shard_client::execute_in(context, change.0, &[command(context, change)]).await?;
    done_of(outcomes)
}

pub fn done_of(outcomes: Vec<CommandOutcome>) -> Result<Done, ApiError> {
    match outcomes.into_iter().next() {
        Some(CommandOutcome::Done(done)) => Ok(done),
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.into()),
        None => Err(ApiError::unavailable("the shard did not respond; try again")),
    }
}
