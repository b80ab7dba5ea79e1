//! One turn of a lane: the next events of a slot go to an endpoint, one after the other, and one entry says how far
//! they came. An event arrives at least once, with the same id and the same bytes; one that fails holds up its lane.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::time::{DAY, SECOND, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_integrations::webhook::{self, Delivery};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::notify::event::Event;
use reckoner_ledger::notify::feed::{Feed, LaneFailure, LaneProgress};
use reckoner_sdk::trust::secret::Secret;
use tokio::time::Instant;

use super::provider_book;
use crate::metadata::commerce::{CommerceChange, EndpointRow};
use crate::peers::feed::{self, EventFilter};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;
use crate::routing::invoice_numbers::InvoiceNumbers;

/// A turn ends after this, so that a new leader repeats little and a change of the endpoint is soon obeyed.
const TURN: Duration = Duration::from_secs(1);

/// So often an event is rejected while a ping is taken, before it is set aside.
const REJECTIONS_MAX: u32 = 10;

/// After so many failures in a row an endpoint counts as down. Each lane backs off by itself, but there are thousands.
const DOWN_AFTER: u32 = 16;

/// The calls of one shard to an endpoint that have failed since the last one that did not.
#[derive(Debug, Default)]
pub struct FailureStreak(AtomicU32);

impl FailureStreak {
    /// While it is, one lane a second is tried.
    pub fn is_down(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= DOWN_AFTER
    }

    fn note(&self, delivery: &Delivery) {
        let before = self.0.load(Ordering::Relaxed);
        let now = if matches!(delivery, Delivery::Accepted) { 0 } else { before.saturating_add(1) };
        self.0.store(now, Ordering::Relaxed);
    }
}

/// The key of an endpoint's round.
pub fn key_of(secret: &Secret, endpoint: &EndpointRow, round: u32) -> [u8; 32] {
    secret.derive(&key_purpose(endpoint, round))
}

fn key_purpose(endpoint: &EndpointRow, round: u32) -> String {
    format!("webhook {} {round}", endpoint.seed)
}

/// Takes a turn; answers whether the lane has come further.
pub async fn turn(
    context: Arc<Context>,
    shard: Shard,
    (slot, feed): (Slot, Feed),
    (id, streak): (u64, Arc<FailureStreak>),
) -> Result<bool, String> {
    let state = context.meta.state();
    let Some(endpoint) = state.commerce().endpoints.values().find(|own| own.id == id) else { return Ok(false) };
    let lane = feed.lanes.get(&id).cloned().unwrap_or_default();

    // Before the first event of a replay it gets what it would have got anyway, and a turn ends there.
    let before_replay = lane.replayed_from.map_or(u64::MAX, |from| from.saturating_sub(1));
    let (since, last) =
        if lane.delivered < before_replay { (endpoint.since, before_replay) } else { (Timestamp::FIRST, u64::MAX) };

    // Earlier events under its customer's name belong to a deleted customer.
    let since = match AccountId::new(&endpoint.customer) {
        Ok(customer) if slot_of(customer.as_str()) == slot => {
            let view = shard.view(Some(slot)).await.map_err(|error| error.to_string())?.view;
            since.max(view.name_free_since(&customer))
        }
        _ => since,
    };

    // Whatever types it has chosen, it may get some of them again after a restore.
    let restored = (!endpoint.types.is_empty()).then(|| "feed.restored".to_owned());
    let types: Vec<String> = endpoint.types.iter().cloned().chain(restored).collect();
    let filter = EventFilter { since, types: &types, customer: &endpoint.customer };
    let mut run = feed::read(&context, (slot, &feed), lane.delivered, filter).await?;
    run.events.retain(|(number, _)| *number <= last);
    run.read_to = run.read_to.min(last);
    let numbers = invoice_numbers(&context, &shard, slot, &run.events).await?;

    let (mut progress, begun) = (LaneProgress { delivered: run.read_to, ..LaneProgress::default() }, Instant::now());
    for (at, (number, event)) in run.events.iter().enumerate() {
        let now = shard.reading().filter(|_| shard.leads() && begun.elapsed() < TURN).map(|time| time.now);
        let Some(now) = now else {
            progress.delivered = number - 1;
            break;
        };
        let event_id = feed::event_id(&context, slot, *number, event);
        let delivery = send(&context, endpoint, &event_id, now, body_of(event, &numbers)).await;
        streak.note(&delivery);
        let (why, wait, is_rejected) = match delivery {
            Delivery::Accepted => continue,
            Delivery::Failed { why, retry_after } => (why, retry_after, false),
            Delivery::Rejected(status) => {
                (format!("the endpoint returned status {status}"), None, takes_ping(&context, endpoint, now).await)
            }
            Delivery::Gone => {
                let gone = CommerceChange::EndpointGone { id, url: endpoint.url.clone() };
                provider_book::change_tables(&context, &gone).await.map_err(|error| error.words().1)?;
                ("the endpoint returned status 410".to_owned(), None, false)
            }
        };

        let before = lane.failure.as_ref().filter(|_| at == 0);
        let tries = before.map_or(0, |own| own.tries).saturating_add(1);
        let rejections = before.map_or(0, |own| own.rejections) + u32::from(is_rejected);
        if rejections >= REJECTIONS_MAX {
            (progress.delivered, progress.aside) = (*number, Some((*number, event.at)));
            break;
        }
        let wait = webhook::retry_delay(tries, context.draws.generation() % 11).max(wait.unwrap_or_default());
        let retry_at = Timestamp(now.0 + (wait.as_nanos() as i64).min(2 * DAY));
        let (why, since) = (why.chars().take(200).collect(), before.map_or(now, |own| own.since));
        progress.failure = Some(LaneFailure { tries, rejections, why, since, tried_at: now, retry_at });
        progress.delivered = number - 1;
        break;
    }

    let mut endpoints: Vec<u64> = state.commerce().endpoints.values().map(|own| own.id).collect();
    endpoints.sort_unstable();
    let has_failed = progress.failure.is_some();
    let deliver = SlotAction::Deliver { endpoint: id, after: lane.delivered, progress, endpoints };
    shard.command(&[books::command(&context, (slot, deliver))]).await.map_err(|error| error.to_string())?;
    if has_failed && streak.is_down() {
        tokio::time::sleep(TURN).await;
    }
    Ok(true)
}

/// The view is dropped before any delivery, because a slot that changes while it is held is copied.
async fn invoice_numbers(
    context: &Context,
    shard: &Shard,
    slot: Slot,
    events: &[(u64, Event)],
) -> Result<InvoiceNumbers, String> {
    if events.is_empty() {
        return Ok(InvoiceNumbers::default());
    }
    let view = shard.view(Some(slot)).await.map_err(|error| error.to_string())?.view;
    InvoiceNumbers::of_events(context, &view, events).await
}

fn body_of(event: &Event, numbers: &InvoiceNumbers) -> String {
    let mut body: serde_json::Value = event.body().parse().expect("the body of an event is JSON");
    numbers.add_to_data(event, &mut body["data"]);
    body.to_string()
}

/// For a day after a change of rounds both rounds sign. During a rotation, each active cluster secret signs.
async fn send(context: &Context, endpoint: &EndpointRow, id: &str, now: Timestamp, body: String) -> Delivery {
    let former = endpoint.former.filter(|(_, left)| now.0.saturating_sub(left.0) < DAY).map(|(round, _)| round);
    let rounds = [endpoint.round].into_iter().chain(former);
    let keys: Vec<[u8; 32]> =
        rounds.flat_map(|round| context.secret.derive_active(&key_purpose(endpoint, round))).collect();
    let sent_at = context.real_time(now).0 / SECOND;
    let delivery = webhook::deliver(&context.webhooks, &endpoint.url, &keys, id, sent_at, body.into()).await;
    let answer = match delivery {
        Delivery::Accepted => "taken",
        Delivery::Rejected(_) | Delivery::Gone => "rejected",
        Delivery::Failed { .. } => "failed",
    };
    context.counts.webhooks.with_label_values(&[answer]).inc();
    delivery
}

async fn takes_ping(context: &Context, endpoint: &EndpointRow, now: Timestamp) -> bool {
    let body = serde_json::json!({ "type": "ping", "timestamp": now, "data": {} }).to_string();
    matches!(send(context, endpoint, &format!("ping_{}", now.0), now, body).await, Delivery::Accepted)
}
