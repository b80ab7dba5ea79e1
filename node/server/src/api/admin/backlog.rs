//! Finds the payments, emails, webhooks, unnumbered bills and archive rows that wait in the shards that this node
//! leads. The work is bounded for each slot, and no view is taken, so it neither grows with the customers nor slows
//! ingestion.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use reckoner_cluster::metadata::commerce::{CommerceState, EndpointStatus};
use reckoner_cluster::metadata::numbering::{PAUSED, UNRESERVED};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::Timestamp;
use reckoner_ledger::cash::payment::{Payment, PaymentState, Route};
use reckoner_ledger::notify::feed::{Feed, FeedEntry};
use reckoner_ledger::notify::mail::MAIL_LANE;
use reckoner_ledger::payer::Queue;
use reckoner_ledger::storage::slot_books::SlotBooks;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::{Backlog, BacklogKind};
use reckoner_runtime::workers;

use super::archive_status;
use crate::access::caller;

/// The payers that are read from each queue of a slot, longest waiting first.
const PAYERS_MAX: usize = 16;

/// Backlogs by kind and webhook endpoint.
#[derive(Default)]
pub(super) struct Backlogs(BTreeMap<(i32, String), Backlog>);

impl Backlogs {
    /// Merges a backlog with the others of its kind. The oldest reason is kept.
    pub(super) fn add(&mut self, backlog: Backlog) {
        let key = (backlog.kind, backlog.endpoint.clone());
        let all = self.0.entry(key).or_insert_with(|| Backlog { count: 0, ..backlog.clone() });
        if !backlog.reason.is_empty() && (all.reason.is_empty() || backlog.since_ns < all.since_ns) {
            all.reason = backlog.reason;
        }
        all.count += backlog.count;
        all.since_ns = all.since_ns.min(backlog.since_ns);
        all.is_partial |= backlog.is_partial;
    }

    pub(super) fn into_list(self) -> Vec<Backlog> {
        self.0.into_values().collect()
    }

    fn add_payments(&mut self, books: &SlotBooks, now: Timestamp) {
        // A payment is `Unclear` once the provider is no longer asked about it. Its payer then waits for a person.
        for (queue, until) in [(Queue::Errand, Timestamp(i64::MAX)), (Queue::Work, now)] {
            let is_partial = books.queued(queue, until).nth(PAYERS_MAX).is_some();
            let payers = books.queued(queue, until).take(PAYERS_MAX).filter_map(|key| books.payer(key));
            for payment in payers.flat_map(|payer| payer.unpack().payments) {
                let is_of_queue = (payment.state == PaymentState::Unclear) == (queue == Queue::Work);
                if is_of_queue && let Some((kind, since)) = wait_of(&payment) {
                    self.add(Backlog { is_partial, ..backlog(kind, 1, since, "") });
                }
            }
        }
    }

    fn add_mail_failures(&mut self, books: &SlotBooks) {
        for (kind, is_retried) in [(BacklogKind::MailDeferred, true), (BacklogKind::MailFailed, false)] {
            let all = books.failed_mail.all().values();
            let failures = all.filter(|failure| failure.retry_at.is_some() == is_retried);
            if let Some(oldest) = failures.clone().next() {
                self.add(backlog(kind, failures.count() as u64, oldest.at, &oldest.why));
            }
        }
    }

    fn add_lanes(&mut self, feed: &Feed, commerce: &CommerceState) {
        let tail = LazyCell::new(|| FeedEntry::read_all(feed.tail().1).unwrap_or_default());
        // A reader gets no event from before `start`.
        let lag_of = |id: u64, kind: BacklogKind, start: Timestamp| {
            let lane = feed.lanes.get(&id);
            let delivered = lane.map_or(0, |lane| lane.delivered);
            let behind = feed.last.checked_sub(delivered).filter(|behind| *behind > 0)?;
            // The numbers leap at a restore, so the difference is then no count.
            let is_partial = behind > u64::from(u32::MAX);
            let since = time_after(feed, &tail, delivered)?.max(start);
            let reason = lane.and_then(|lane| lane.failure.as_ref()).map_or("", |failure| &*failure.why);
            Some(Backlog { is_partial, ..backlog(kind, if is_partial { 1 } else { behind }, since, reason) })
        };

        if let Some(lag) = commerce.mail_since.and_then(|start| lag_of(MAIL_LANE, BacklogKind::MailUnsent, start)) {
            self.add(lag);
        }
        for (name, endpoint) in &commerce.endpoints {
            let kind = match endpoint.status {
                EndpointStatus::On => BacklogKind::WebhooksUnsent,
                EndpointStatus::Off | EndpointStatus::Gone => BacklogKind::WebhooksDisabled,
            };
            let aside = feed.lanes.get(&endpoint.id).map_or(&[][..], |lane| &lane.aside[..]);
            let aside =
                aside.first().map(|(_, at)| backlog(BacklogKind::WebhooksRejected, aside.len() as u64, *at, ""));
            for found in lag_of(endpoint.id, kind, endpoint.since).into_iter().chain(aside) {
                self.add(Backlog { endpoint: name.clone(), ..found });
            }
        }
    }
}

fn backlog(kind: BacklogKind, count: u64, since: Timestamp, reason: &str) -> Backlog {
    Backlog { kind: kind.into(), count, since_ns: since.0, reason: reason.to_owned(), ..Backlog::default() }
}

/// The backlogs of the shards that this node leads.
pub(super) async fn of_node(context: &Context) -> Result<Vec<Backlog>, ApiError> {
    let (state, now) = (context.meta.state(), caller::now(context));
    let (mut backlogs, mut slots) = (Backlogs::default(), Vec::new());
    for shard in context.shards.all().into_iter().filter(|shard| shard.leads()) {
        let books = shard.inspect(|state| state.books_of_slots()).await;
        slots.extend(books.map_err(|error| ApiError::unavailable(error.to_string()))?);

        let bills = shard.waiting_bills().load_full();
        let lacks_numbers = bills.reason.contains(PAUSED) || bills.reason.contains(UNRESERVED);
        if let Some(since) = bills.since.filter(|_| lacks_numbers) {
            let since = Timestamp(now.0 - since.elapsed().as_nanos() as i64);
            backlogs.add(backlog(BacklogKind::BillsUnnumbered, bills.tasks as u64, since, &bills.reason));
        }
    }

    archive_status::backlogs(context).await.for_each(|backlog| backlogs.add(backlog));

    let scan = move || {
        for books in &slots {
            backlogs.add_payments(books, now);
            backlogs.add_mail_failures(books);
            backlogs.add_lanes(&books.feed, state.commerce());
        }
        backlogs.into_list()
    };
    let found = workers::run(context.workers.as_ref(), scan).await;
    let mut found = found.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    for backlog in &mut found {
        if let Some(reason) = obstacle(context, backlog.kind()) {
            backlog.reason = reason;
        }
    }
    Ok(found)
}

/// Why this node does not even try to work off a backlog.
fn obstacle(context: &Context, kind: BacklogKind) -> Option<String> {
    let is_payment = matches!(kind, BacklogKind::PaymentsUnsent | BacklogKind::PaymentsUnknown);
    let is_mail = matches!(kind, BacklogKind::MailUnsent | BacklogKind::MailDeferred);
    let node = context.node;
    if is_payment && context.provider.is_none() {
        Some(format!("node {node} has neither the setting `stripe_key_file` nor `payment_provider`"))
    } else if is_mail && context.mailer.is_none() {
        Some(format!("node {node} lacks the setting `smtp_server`"))
    } else if (is_payment || is_mail || kind == BacklogKind::WebhooksUnsent) && context.meta.state().commerce().is_held
    {
        Some("sending is paused after a restore".to_owned())
    } else {
        None
    }
}

/// The backlog that a payment belongs to, and since when.
fn wait_of(payment: &Payment) -> Option<(BacklogKind, Timestamp)> {
    let silences = match payment.state {
        _ if payment.route != Route::Provider => return None,
        PaymentState::Planned | PaymentState::Sending => {
            return Some((BacklogKind::PaymentsUnsent, payment.changed_at));
        }
        PaymentState::Unknown(silences) => silences,
        PaymentState::Unclear => u8::MAX,
        _ => return None,
    };
    // Each unanswered query resets `changed_at`, so the waits before those queries are subtracted again.
    let mut earlier = Payment { changed_at: Timestamp(0), ..payment.clone() };
    let waits = (0..silences).map_while(|silence| {
        earlier.state = PaymentState::Unknown(silence);
        earlier.errand_at().map(|wait| wait.0)
    });
    Some((BacklogKind::PaymentsUnknown, Timestamp(payment.changed_at.0 - waits.sum::<i64>())))
}

/// The time of the first event after a number. For an archived event it is the time of its page, which is later.
fn time_after(feed: &Feed, tail: &[FeedEntry], number: u64) -> Option<Timestamp> {
    if let Some(page) = feed.pages.get(feed.pages.partition_point(|page| page.last <= number)) {
        return Some(page.at);
    }
    let mut last = feed.tail().0;
    for entry in tail {
        last += entry.events();
        if last > number {
            return Some(entry.at());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::time::{DAY, HOUR, MINUTE};
    use reckoner_ledger::cash::payment::Direction;
    use reckoner_ledger::day::Day;
    use reckoner_ledger::notify::feed::LaneProgress;

    use super::*;

    #[test]
    fn the_age_of_an_unknown_payment_spans_all_queries() {
        let amount = ("1".parse().unwrap(), "EUR".parse().unwrap());
        let planned = Payment::new("p4e200001z48k10epweh7y7bsh4".parse().unwrap(), Direction::In, amount, Day(0));
        let wait = |route, state| {
            let payment = Payment { route, state, changed_at: Timestamp(10 * DAY), ..planned.clone() };
            wait_of(&payment).map(|(kind, since)| (kind, 10 * DAY - since.0))
        };
        let unknown = |age: i64| Some((BacklogKind::PaymentsUnknown, age));
        assert_eq!(wait(Route::Provider, PaymentState::Planned), Some((BacklogKind::PaymentsUnsent, 0)));
        assert_eq!(wait(Route::Provider, PaymentState::Unknown(3)), unknown(6 * MINUTE));
        assert_eq!(wait(Route::Provider, PaymentState::Unclear), unknown(7 * DAY + HOUR + 6 * MINUTE));
        assert_eq!(wait(Route::Provider, PaymentState::Pending), None);
        assert_eq!(wait(Route::Bank, PaymentState::Planned), None);
    }

    #[test]
    fn a_lane_waits_since_its_first_undelivered_event() {
        let mut feed = Feed::default();
        for at in [10, 20, 30, 40] {
            feed.push(&FeedEntry::Gap { at: Timestamp(at), count: 2 });
            if at == 20 {
                feed.turn_page(Timestamp(25), |_| [0; 32]);
            }
        }
        let lag = |delivered, mail_since: Option<i64>| {
            let (mut feed, mut commerce) = (feed.clone(), CommerceState::default());
            feed.advance(MAIL_LANE, 0, &LaneProgress { delivered, ..LaneProgress::default() }, &[]);
            commerce.mail_since = mail_since.map(Timestamp);
            let mut backlogs = Backlogs::default();
            backlogs.add_lanes(&feed, &commerce);
            backlogs.into_list().pop().map(|backlog| (backlog.count, backlog.since_ns))
        };
        assert_eq!([0, 4, 6, 8].map(|to| lag(to, Some(0))), [Some((8, 25)), Some((4, 30)), Some((2, 40)), None]);
        assert_eq!([lag(0, Some(35)), lag(0, None)], [Some((8, 35)), None]);
    }
}
