//! One turn of a slot's email: first the failures that are due again, then the next events of the feed. An email that
//! fails is put on the slot's list, so that one customer's address stops no other. Only a server that takes nothing
//! stops the lane. An email is sent at least once.

use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::Slot;
use reckoner_core::base::time::{DAY, HOUR, MINUTE, SECOND, Timestamp};
use reckoner_integrations::mail::smtp::{MailError, Mailer};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::notify::event::Event;
use reckoner_ledger::notify::feed::{Feed, LaneFailure, LaneProgress};
use reckoner_ledger::notify::mail::{MAIL_LANE, MailFailure};
use reckoner_render::invoice::fetch::InvoiceReader;
use tokio::time::Instant;

use super::mail_content::{EVENT_TYPES, MailWriter};
use crate::peers::feed::{self, EventFilter};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// A turn ends after this, so that a new leader repeats little.
const TURN: Duration = Duration::from_secs(1);

/// The waits after each temporary failure of one email.
const RETRY_AFTER: [i64; 7] = [15 * SECOND, 5 * MINUTE, 30 * MINUTE, 2 * HOUR, 6 * HOUR, DAY, DAY];

/// The first and the longest wait of a lane while the server takes nothing.
const SERVER_RETRY: (i64, i64) = (5 * SECOND, 5 * MINUTE);

/// An older event causes no email, for example when SMTP is configured again after months.
const AGE_MAX: i64 = 30 * DAY;

/// The emails of one slot.
struct Turn<'a> {
    writer: MailWriter<'a>,
    mailer: &'a Mailer,
    slot: Slot,
    begun: Instant,
    /// The changes to the slot's list of failures.
    changes: Vec<SlotAction>,
}

/// Takes a turn. A failure of the server is an error, so that the lanes of a shard try it only once a second.
pub async fn turn(context: Arc<Context>, shard: Shard, slot: Slot) -> Result<bool, String> {
    let state = context.meta.state();
    let (Some(mailer), Some(since), Some(time)) = (&context.mailer, state.commerce().mail_since, shard.reading())
    else {
        return Ok(false);
    };
    let (view, now) = (shard.view(Some(slot)).await.map_err(|error| error.to_string())?.view, time.now);
    let Some(data) = view.slot(slot) else { return Ok(false) };
    let (feed, reader) = (&data.books.feed, InvoiceReader::new(context.client.clone(), context.offload()));
    let lane = feed.lanes.get(&MAIL_LANE).cloned().unwrap_or_default();
    let writer = MailWriter { context: &context, templates: &mailer.templates, reader, view: &view, now };
    let mut turn = Turn { writer, mailer, slot, begun: Instant::now(), changes: Vec::new() };

    let due = data.books.failed_mail.all().iter().filter(|(_, own)| own.retry_at.is_some_and(|at| at <= now));
    for (number, failure) in due {
        if turn.begun.elapsed() < TURN {
            turn.retry(event_of(&context, (slot, feed), *number).await, *number, failure).await;
        }
    }

    let mut server_problem = None;
    if feed.is_due(MAIL_LANE, Timestamp(0), now) {
        let (types, since) = (EVENT_TYPES.map(str::to_owned), since.max(Timestamp(now.0 - AGE_MAX)));
        let run =
            feed::read(&context, (slot, feed), lane.delivered, EventFilter { since, types: &types, customer: "" })
                .await?;
        let delivered;
        (delivered, server_problem) = turn.send_all(&run.events, run.read_to).await;
        let failure = server_problem.as_deref().map(|why| lane_failure(lane.failure.as_ref(), why, now));
        let (after, progress) = (lane.delivered, LaneProgress { delivered, failure, aside: None });
        turn.changes.push(SlotAction::Deliver { endpoint: MAIL_LANE, after, progress, endpoints: Vec::new() });
    }

    let commands: Vec<_> = turn.changes.into_iter().map(|action| books::command(&context, (slot, action))).collect();
    if !commands.is_empty() {
        shard.command(&commands).await.map_err(|error| error.to_string())?;
    }
    server_problem.map_or(Ok(!commands.is_empty()), Err)
}

/// The event of a number, if it is of a type that can cause an email.
pub async fn event_of(
    context: &Arc<Context>,
    (slot, feed): (Slot, &Feed),
    number: u64,
) -> Result<Option<Event>, String> {
    let types = EVENT_TYPES.map(str::to_owned);
    let filter = EventFilter { since: Timestamp::FIRST, types: &types, customer: "" };
    let run = feed::read(context, (slot, feed), number.saturating_sub(1), filter).await?;
    Ok(run.events.into_iter().next().filter(|(own, _)| *own == number).map(|(_, event)| event))
}

/// The record of an event's email before its first attempt.
pub fn failure_of(event: &Event) -> Option<MailFailure> {
    let (customer, at, text) = (event.customer.clone()?, event.at, event.text().into());
    Some(MailFailure { customer, at, text, why: "".into(), attempts: 0, retry_at: None })
}

impl Turn<'_> {
    /// Returns the number up to which the events are dealt with, and the server's problem if that has stopped them.
    async fn send_all(&mut self, events: &[(u64, Event)], read_to: u64) -> (u64, Option<String>) {
        // One log entry has to take all changes.
        for (at, (number, event)) in events.iter().enumerate() {
            if at > 0 && (self.begun.elapsed() >= TURN || self.changes.len() >= books::ENTRY_COMMANDS) {
                return (number - 1, None);
            }
            match self.send(*number, event).await {
                Ok(()) => (),
                Err(MailError::Server(why)) => return (number - 1, Some(why)),
                Err(error) => {
                    self.record(*number, failure_of(event).map(|own| after_attempt(own, error, self.writer.now)))
                }
            }
        }
        (read_to, None)
    }

    async fn retry(&mut self, event: Result<Option<Event>, String>, number: u64, failure: &MailFailure) {
        let result = match event {
            Ok(Some(event)) => self.send(number, &event).await,
            Ok(None) => Ok(()),
            Err(why) => Err(MailError::Temporary(why)),
        };
        self.record(number, result.err().map(|error| after_attempt(failure.clone(), error, self.writer.now)));
    }

    async fn send(&self, number: u64, event: &Event) -> Result<(), MailError> {
        let context = self.writer.context;
        let result = match self.writer.write(feed::event_id(context, self.slot, number, event), event).await {
            Ok(None) => return Ok(()),
            Ok(Some(mail)) => self.mailer.send(mail, self.writer.now).await,
            Err(error) => Err(error),
        };
        let word = match &result {
            Ok(()) => "sent",
            Err(MailError::Server(_)) => "server_failed",
            Err(MailError::Temporary(_)) => "deferred",
            Err(MailError::Permanent(_)) => "rejected",
        };
        context.counts.mail.with_label_values(&[word]).inc();
        result
    }

    fn record(&mut self, number: u64, failure: Option<MailFailure>) {
        self.changes.push(SlotAction::Mail { number, failure });
    }
}

fn after_attempt(failure: MailFailure, error: MailError, now: Timestamp) -> MailFailure {
    let (wait, why) = match error {
        MailError::Temporary(why) | MailError::Server(why) => (RETRY_AFTER.get(failure.attempts as usize), why),
        MailError::Permanent(why) => (None, why),
    };
    let retry_at = wait.map(|wait| Timestamp(now.0 + wait));
    MailFailure { why: why.into(), attempts: failure.attempts.saturating_add(1), retry_at, ..failure }
}

fn lane_failure(before: Option<&LaneFailure>, why: &str, now: Timestamp) -> LaneFailure {
    let (tries, since) = before.map_or((0, now), |own| (own.tries, own.since));
    let retry_at = Timestamp(now.0 + (SERVER_RETRY.0 << tries.min(10)).min(SERVER_RETRY.1));
    LaneFailure { tries: tries.saturating_add(1), rejections: 0, why: why.into(), since, tried_at: now, retry_at }
}
