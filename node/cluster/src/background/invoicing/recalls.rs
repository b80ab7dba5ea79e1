//! Loads archived cycles for the corrections that are due in a shard.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::placement::slot_of;
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::query::View;

use super::batching::enough;
use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::routing::recall::recall_command;

/// The customers whose cycles are in memory at once.
const CUSTOMERS_MAX: usize = 256;

/// The slots that are read at once. Each holds an archive page in memory.
const READS_AT_ONCE: usize = 8;

/// Cycles join a log entry until it has this size.
const ENTRY_BYTES: usize = 256 << 10;

/// The wait after a page could not be read.
const RETRY: Duration = Duration::from_secs(5);

/// Loads the newest archived cycle of each customer. An older one is due again afterwards.
pub(super) async fn recall_due(context: Arc<Context>, shard: Shard, customers: Vec<AccountId>) {
    let mut failure = None;
    for customers in customers.chunks(CUSTOMERS_MAX) {
        let slots = customers.iter().map(|root| slot_of(root.as_str())).collect();
        let Ok(read) = shard.view_of_slots(slots).await else { return };
        let mut commands = Vec::new();
        for (root, result) in read_cycles(&context, read.view, customers).await {
            match result {
                Ok(command) => commands.extend(command),
                Err(refusal) => failure = Some((root, refusal)),
            }
        }

        let mut rest = &commands[..];
        while let Some(entry) = rest.split_off(..enough(rest.iter().map(size_of_cycle), ENTRY_BYTES))
            && !entry.is_empty()
        {
            if shard.command(entry).await.is_err() {
                return;
            }
        }
    }
    shard.wake().notify_one();
    if let Some((root, refusal)) = failure {
        tracing::warn!(
            %root, reason = refusal.detail,
            "a correction is delayed: its billing cycle could not be loaded from the archive"
        );
        drop((context, shard));
        tokio::time::sleep(RETRY).await;
    }
}

async fn read_cycles(
    context: &Arc<Context>,
    view: Arc<View>,
    customers: &[AccountId],
) -> Vec<(AccountId, Result<Option<Command>, Refusal>)> {
    let view = &view;
    let read_slot = |roots: Vec<AccountId>| async move {
        let (mut results, mut latest) = (Vec::new(), None);
        for root in roots {
            let result = recall_command(context, view, &root, &mut latest).await;
            results.push((root, result));
        }
        results
    };
    let slots = customers.chunk_by(|one, next| slot_of(one.as_str()) == slot_of(next.as_str()));
    stream::iter(Vec::from_iter(slots.map(<[_]>::to_vec))).map(read_slot).buffered(READS_AT_ONCE).concat().await
}

fn size_of_cycle(command: &Command) -> usize {
    let Command::RecallCycle { stored, .. } = command else { return 0 };
    stored.record.len() + stored.contents.iter().map(Vec::len).sum::<usize>()
}
