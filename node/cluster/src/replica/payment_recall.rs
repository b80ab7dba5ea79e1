//! A leader brings payments that have left memory back through the log: for a command that the books refuse without
//! them, and for a payer that has free money.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_ledger::storage::page::{PageId, StoredPayments};
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_raft::error::Error;
use reckoner_raft::machine::Position;
use reckoner_shard::machine::admissible::Proposer;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::state::SlotData;

use super::shard::Shard;
use crate::peers::payment_pages;
use crate::peers::resources::Resources;

/// An entry ends with the payer that takes it past so many payments and items, some 200 kB.
const ENTRY_ROWS: usize = 2_048;

impl Shard {
    /// Proposes commands for any proposer. A command that needs archived payments gets them, and is repeated.
    pub async fn command_as(
        &self,
        commands: &[Command],
        proposer: Proposer,
    ) -> Result<(Vec<CommandOutcome>, Position), Error> {
        let done = self.command_once(commands, proposer).await?;
        if !done.0.iter().any(may_need_recall) {
            return Ok(done);
        }
        Box::pin(repeat_refused(&self.parts.resources, self, commands, done)).await
    }
}

fn may_need_recall(outcome: &CommandOutcome) -> bool {
    matches!(outcome, CommandOutcome::Refused(Refusal { reason: Reason::ResourceExhausted, .. }))
}

/// Repeats those of some commands that were refused for want of stored payments, once these are back.
async fn repeat_refused(
    resources: &Arc<Resources>,
    shard: &Shard,
    commands: &[Command],
    (mut outcomes, position): (Vec<CommandOutcome>, Position),
) -> Result<(Vec<CommandOutcome>, Position), Error> {
    let mut waiting: BTreeMap<Slot, Vec<(usize, &SlotAction)>> = BTreeMap::new();
    for (at, (command, outcome)) in commands.iter().zip(&outcomes).enumerate() {
        if let (Command::Books(books), true) = (command.unconditional(), may_need_recall(outcome)) {
            waiting.entry(books.slot).or_default().push((at, &books.action));
        }
    }

    // A page that cannot be read stops its own commands alone.
    let (mut recalls, mut again) = (Vec::new(), Vec::new());
    for (slot, actions) in waiting {
        let view = shard.view(Some(slot)).await?.view;
        let Some(data) = view.slot(slot) else { continue };
        for (at, action) in actions {
            match recalls_for(resources, data, action).await {
                Ok(own) => {
                    recalls.extend(own);
                    again.push(at);
                }
                Err(refusal) => outcomes[at] = CommandOutcome::Refused(refusal),
            }
        }
    }
    if again.is_empty() {
        return Ok((outcomes, position));
    }

    propose(shard, recalls).await?;
    let repeated = Vec::from_iter(again.iter().map(|at| commands[*at].clone()));
    let (second, position) = shard.command_once(&repeated, Proposer::Leader).await?;
    again.into_iter().zip(second).for_each(|(at, outcome)| outcomes[at] = outcome);
    Ok((outcomes, position))
}

/// Brings back the payments of some payers, as far as their pages can be read.
pub async fn of_payers(
    resources: &Arc<Resources>,
    shard: &Shard,
    payers: Vec<(Slot, PayerKey)>,
) -> Result<bool, Error> {
    let (mut recalls, mut failure) = (Vec::new(), None);
    for some in payers.chunk_by(|one, next| one.0 == next.0) {
        let view = shard.view(Some(some[0].0)).await?.view;
        let Some(data) = view.slot(some[0].0) else { continue };
        let payers = with_pages(data, some.iter().map(|(_, key)| key.clone()).collect());
        match payment_pages::read(resources, data, &payers).await {
            Ok(stored) => recalls.extend(recalls_of(data, payers, stored)),
            Err(why) => failure = Some(Error::Unavailable { reason: why.detail }),
        }
    }
    propose(shard, recalls).await?;
    failure.map_or(Ok(true), Err)
}

/// The recalls after which an action can be decided, each with its number of rows.
async fn recalls_for(
    resources: &Arc<Resources>,
    data: &SlotData,
    action: &SlotAction,
) -> Result<Vec<(usize, Command)>, Refusal> {
    let keys = match action {
        SlotAction::Payer { root, payer, .. } => BTreeSet::from([(data.root_number(root)?, payer.clone())]),
        SlotAction::OfPayment { id, .. } | SlotAction::DryRun { id, .. } => {
            data.books.payers_of(id.home().1).map(|(key, _)| key.clone()).collect()
        }
        _ => BTreeSet::new(),
    };
    let mut payers = with_pages(data, keys);
    let stored = payment_pages::read(resources, data, &payers).await?;

    // The payer that has a payment is enough. That none has it, the books believe only when all are back.
    if let SlotAction::OfPayment { id, .. } | SlotAction::DryRun { id, .. } = action
        && let Some((owner, _)) = stored.iter().find(|(_, own)| own.payments.iter().any(|payment| payment.id == *id))
    {
        payers.retain(|(key, _)| key == owner);
    }
    Ok(recalls_of(data, payers, stored))
}

fn with_pages(data: &SlotData, keys: BTreeSet<PayerKey>) -> Vec<(PayerKey, Vec<PageId>)> {
    let pages = |key: PayerKey| Some((data.books.payer(&key)?.pages(), key));
    keys.into_iter().filter_map(pages).filter(|(pages, _)| !pages.is_empty()).map(|(pages, key)| (key, pages)).collect()
}

fn recalls_of(
    data: &SlotData,
    payers: Vec<(PayerKey, Vec<PageId>)>,
    mut stored: BTreeMap<PayerKey, StoredPayments>,
) -> Vec<(usize, Command)> {
    let recall = |(key, pages): (PayerKey, _)| {
        let stored = stored.remove(&key).unwrap_or_default();
        let (rows, root) = (1 + stored.payments.len() + stored.items.len(), data.roots[key.0].name().clone());
        let action = SlotAction::Payer { root, payer: key.1, action: PayerAction::Recall { pages, stored } };

        // A recall makes no payment, and so needs no id of the cluster.
        (rows, Command::Books(Box::new(BooksCommand { slot: data.slot, cluster: 0, action })))
    };
    payers.into_iter().map(recall).collect()
}

async fn propose(shard: &Shard, recalls: Vec<(usize, Command)>) -> Result<(), Error> {
    let (mut entry, mut rows, mut recalls) = (Vec::new(), 0, recalls.into_iter().peekable());
    while let Some((own, recall)) = recalls.next() {
        entry.push(recall);
        rows += own;
        if rows >= ENTRY_ROWS || recalls.peek().is_none() {
            shard.command_once(&std::mem::take(&mut entry), Proposer::Leader).await?;
            rows = 0;
        }
    }
    Ok(())
}
