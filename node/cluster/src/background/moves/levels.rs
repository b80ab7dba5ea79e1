//! Levels on their way to where their accounts went. The slot that an account left makes a record for each; the leader
//! carries them to the hierarchy that has the account now as any caller would, and they count there once, however often
//! they come.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::Slot;
use reckoner_core::usage::verdict::Verdict;
use reckoner_shard::machine::command::Command;
use reckoner_shard::machine::moves::level_outbox::LevelRecord;
use tokio::time::timeout;

use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::routing::rows::{self, Row};

/// Whose records they are.
const PRODUCER: &str = "reckoner/levels";

/// How long their new hierarchies may take; what has not come by then is carried again.
const CARRY_TIMEOUT: Duration = Duration::from_secs(20);

/// Carries records, and lets those be forgotten that need not come again.
pub async fn carry(context: Arc<Context>, shard: Shard, records: Vec<LevelRecord>) {
    let rows: Vec<Row> = records.iter().map(|level| Row::of_record((*level.record).clone(), String::new())).collect();
    let verdicts = match timeout(CARRY_TIMEOUT, rows::push(&context, PRODUCER, None, &rows)).await {
        Ok(Ok((verdicts, _))) => verdicts,
        Ok(Err(error)) => {
            return tracing::info!(
                shard = %shard.id(), ?error,
                "could not transfer the gauge values of moved accounts to their new customers; retrying"
            );
        }
        Err(_) => {
            return tracing::info!(shard = %shard.id(), "transferring the gauges of moved accounts timed out; retrying");
        }
    };

    let mut settled: BTreeMap<Slot, Vec<u64>> = BTreeMap::new();
    for (own, verdict) in records.iter().zip(&verdicts) {
        if let Verdict::Refused(refusal) = verdict {
            if refusal.reason.heals() {
                continue;
            }
            let (record, reason) = (&own.record, refusal.reason.code());
            tracing::warn!(
                account = %record.account, usage_type = record.usage_type, at = %record.start, reason,
                detail = refusal.detail,
                "an account moved to another customer, but its gauge value could not be carried over; the gauge is \
                 billed only up to the time of the move"
            );
        }
        settled.entry(own.slot).or_default().push(own.number);
    }
    let forget = settled.into_iter().map(|(slot, numbers)| Command::ForgetLevelRecords { slot, numbers });
    let forget: Vec<Command> = forget.collect();
    if !forget.is_empty()
        && let Err(error) = shard.command(&forget).await
    {
        tracing::info!(shard = %shard.id(), %error, "could not record that the gauge values of moved accounts were \
            transferred; the values will be sent again");
    }
}
