//! Carries the totals of collected sales from a leader's slots to the slots of their sellers. Every step is safe to
//! repeat, so the next leader simply goes on. The rules are in `reckoner_ledger::sales`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::sales::totals::TotalAction;
use reckoner_rating::sales::ListingKey;
use reckoner_shard::machine::receivables::sellers::TotalsDue;
use tokio::time::timeout;

use crate::routing::books::{self, BooksChange};
use crate::routing::context::Context;
use crate::routing::shard_client;

/// The timeout for another shard. Unanswered messages are sent again.
const CARRY_TIMEOUT: Duration = Duration::from_secs(10);

/// A message to another slot.
struct Message {
    from: Slot,
    to: Slot,
    listing: ListingKey,
    action: TotalAction,
    /// Why the same total was last rejected.
    obstacle: Option<Box<str>>,
}

/// Sends the messages that are due, and records the answers. Returns whether any answer was new.
pub async fn carry(context: Arc<Context>, due: TotalsDue, restored_at: Option<Timestamp>) -> Result<bool, String> {
    let totals = due.pending.into_iter().map(|(from, listing, total, obstacle)| {
        let to = slot_of(listing.seller.as_str());
        Message { from, to, listing, action: TotalAction::Count { from, total }, obstacle }
    });
    let requests = due.unconfirmed.into_iter().filter_map(|(to, listing)| {
        let (from, action) = (slot_of(listing.seller.as_str()), TotalAction::Resend { restored_at: restored_at? });
        Some(Message { from, to, listing, action, obstacle: None })
    });

    // A shard that does not answer holds up only its own sellers.
    let map = shard_client::map(&context).map_err(|error| error.words().1)?;
    let mut by_shard: BTreeMap<ShardId, Vec<Message>> = BTreeMap::new();
    totals.chain(requests).for_each(|own| by_shard.entry(map.shard_of(own.to)).or_default().push(own));
    let results =
        join_all(by_shard.into_values().map(|messages| timeout(CARRY_TIMEOUT, send(&context, messages)))).await;
    let results = results.into_iter().map(|own| own.unwrap_or_else(|_| Err("a shard did not respond".to_owned())));
    results.reduce(|one, other| Ok(one? | other?)).unwrap_or(Ok(false))
}

async fn send(context: &Arc<Context>, messages: Vec<Message>) -> Result<bool, String> {
    let change = |slot, listing: &ListingKey, action| (slot, SlotAction::Total { listing: listing.clone(), action });
    let changes = messages.iter().map(|own| change(own.to, &own.listing, own.action.clone())).collect();
    let results = books::change_all(context, changes).await.map_err(|error| error.words().1)?;

    let mut answers: Vec<BooksChange> = Vec::new();
    for (Message { from, to, listing, action, obstacle: known }, result) in messages.into_iter().zip(results) {
        let answer = match (action, result) {
            (_, Err(refusal)) if refusal.reason.heals() || known.as_deref() == Some(&refusal.detail) => continue,
            (TotalAction::Count { total, .. }, result) => {
                TotalAction::Acknowledge { number: total.number, obstacle: result.err().map(|own| own.detail.into()) }
            }
            (_, Ok(_)) => TotalAction::Confirm { from: to },
            (_, Err(_)) => continue,
        };
        answers.push(change(from, &listing, answer));
    }
    let has_news = !answers.is_empty();
    books::change_all(context, answers).await.map_err(|error| error.words().1)?;
    Ok(has_news)
}
