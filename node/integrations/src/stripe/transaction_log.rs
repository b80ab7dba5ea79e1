//! Presents a Stripe account as the protocol's transaction log. A position in the log is a time on Stripe's clock.
//!
//! Stripe keeps events for 30 days. A reader that begins, or is further behind, first scans all PaymentIntents by their
//! creation time, and then follows the events. An event only says which PaymentIntent to read again: its own copy of
//! the object has the account's API version, and may be out of date. An object that cannot be read is listed as
//! unread, and stops no other.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::api::{Form, ListPart};
use super::disputes::dispute_entries;
use super::objects::{FEE, entry, id_of, number, order_of, outcome_of, refund_entry, text};
use super::owner::Owner;
use super::payments::{HISTORY_SECONDS, Stripe};
use crate::provider::{BookPage, Outcome};

const DAY_SECONDS: i64 = 86_400;

/// A reader that is further behind may miss events.
const EVENT_SECONDS: i64 = 29 * DAY_SECONDS;

/// An object can appear in a list some time after its creation, so the last minute is read again.
const SETTLING_SECONDS: i64 = 60;

/// Added to the positions of a reader that follows events. The positions of a scan are lower.
const FOLLOWING: u64 = 1 << 40;

/// A page that would need more requests covers less time instead.
const LIST_PAGES_MAX: usize = 5;

const READS_AT_ONCE: usize = 8;

/// The id of a Checkout Session starts with this.
const SESSION_PREFIX: &str = "cs_";

const PAYMENT_EVENTS: [&str; 2] = ["payment_intent.succeeded", "payment_intent.payment_failed"];

/// The events that change a payment later, or save a card.
const LATER_EVENTS: [&str; 11] = [
    "charge.dispute.closed",
    "charge.dispute.created",
    "charge.dispute.funds_reinstated",
    "charge.dispute.funds_withdrawn",
    "charge.dispute.updated",
    "charge.refund.updated",
    "charge.refunded",
    "checkout.session.completed",
    "refund.created",
    "refund.failed",
    "refund.updated",
];

/// The objects that were created after one second and up to another, oldest first.
struct Window {
    objects: Vec<Value>,
    until: i64,
    now: i64,
}

impl Stripe {
    pub(super) async fn page_after(&self, position: u64) -> Result<BookPage, String> {
        let Some(after) = position.checked_sub(FOLLOWING).map(|second| second as i64) else {
            return self.scan(position as i64).await;
        };
        let Window { objects, until, now } =
            self.window("events", events_of(&[&PAYMENT_EVENTS[..], &LATER_EVENTS].concat()), after).await?;
        if after < now - EVENT_SECONDS {
            return Ok(BookPage { last: Some(1), ..BookPage::default() });
        }
        let last = FOLLOWING + until.min(now - SETTLING_SECONDS).max(after) as u64;
        Ok(BookPage { last: Some(last), is_end: until >= now, ..self.changes_in(&objects).await })
    }

    async fn scan(&self, after: i64) -> Result<BookPage, String> {
        let form = Form::default().expanding(&format!("data.{FEE}"));
        if after <= 1 {
            let now = self.api.list("payment_intents", &Form::default(), 1).await?.now;
            return Ok(BookPage { last: Some((now - HISTORY_SECONDS).max(2) as u64), ..BookPage::default() });
        }
        let Window { objects, until, now } = self.window("payment_intents", form, after).await?;
        let mut page = BookPage { last: Some(until as u64), ..BookPage::default() };
        for intent in &objects {
            let charge = &intent["latest_charge"];
            page.append(
                self.entries_of(intent, charge["disputed"] == true || number(&charge["amount_refunded"]) > 0).await,
            );
        }
        if until < now {
            return Ok(page);
        }

        // Payments that were scanned long ago may have changed since, and saved cards have no PaymentIntent.
        let mut events = self.api.list("events", &events_of(&LATER_EVENTS), usize::MAX).await?.objects;
        oldest_first(&mut events);
        page.append(self.changes_in(&events).await);
        Ok(BookPage { last: Some(FOLLOWING + (now - SETTLING_SECONDS) as u64), ..page })
    }

    /// Stripe lists the newest objects first, so a window must be read whole. Its length adapts to their density.
    async fn window(&self, path: &'static str, form: Form, after: i64) -> Result<Window, String> {
        let form = form.with("created[gt]", after);
        loop {
            let seconds = self.window.load(Relaxed);
            let part = form.clone().with("created[lte]", after + seconds);
            let pages = if seconds <= 1 { usize::MAX } else { LIST_PAGES_MAX };
            let ListPart { mut objects, has_more, now } = self.api.list(path, &part, pages).await?;
            if has_more {
                let oldest = objects.iter().map(|own| number(&own["created"])).min().unwrap_or(after);
                self.window.store(((oldest - after).min(seconds) / 4).max(1), Relaxed);
                continue;
            }

            // A window within the last minute would not move the position, so it has to reach the present.
            let until = after + seconds;
            if (now - SETTLING_SECONDS..now).contains(&until) {
                let ListPart { mut objects, now, .. } = self.api.list(path, &form, usize::MAX).await?;
                oldest_first(&mut objects);
                return Ok(Window { objects, until: now, now });
            }
            if objects.len() <= 100 {
                self.window.store((4 * seconds).min(HISTORY_SECONDS), Relaxed);
            }
            oldest_first(&mut objects);
            return Ok(Window { objects, until: until.min(now), now });
        }
    }

    /// The present state of everything that some events mention.
    async fn changes_in(&self, events: &[Value]) -> BookPage {
        // With each PaymentIntent: whether it may have refunds or disputes.
        let (mut intents, mut sessions) = (BTreeMap::<String, bool>::new(), Vec::new());
        for (kind, object) in events.iter().map(|event| (text(&event["type"]), &event["data"]["object"])) {
            let is_ours = object["metadata"]["reckoner_customer"].is_string()
                && (self.cluster)().owner_of(object) != Owner::OtherCluster;
            match kind {
                "checkout.session.completed" => sessions.extend(is_ours.then(|| (id_of(object).to_owned(), false))),
                _ if PAYMENT_EVENTS.contains(&kind) && is_ours => {
                    _ = intents.entry(id_of(object).to_owned()).or_default()
                }
                _ if LATER_EVENTS.contains(&kind) => {
                    _ = intents.insert(id_of(&object["payment_intent"]).to_owned(), true)
                }
                _ => (),
            }
        }
        intents.remove("");
        self.read_objects(intents.into_iter().chain(sessions).collect()).await
    }

    /// Reads PaymentIntents and Checkout Sessions, each with whether it may have refunds or disputes.
    pub(super) async fn read_objects(&self, objects: Vec<(String, bool)>) -> BookPage {
        let read = |(id, has_more): (String, bool)| async move {
            if id.starts_with(SESSION_PREFIX) {
                return self.session_results(&id).await.unwrap_or_else(|why| unread(&id, "Checkout Session", &why));
            }
            match self.api.get("payment_intents/{id}", &id, &Form::default().expanding(FEE)).await {
                Ok(intent) => self.entries_of(&intent, has_more).await,
                Err(failure) => unread(&id, "PaymentIntent", &String::from(failure)),
            }
        };
        let (mut parts, mut page) = (stream::iter(objects).map(read).buffered(READS_AT_ONCE), BookPage::default());
        while let Some(part) = parts.next().await {
            page.append(part);
        }
        page
    }

    /// A cancelled PaymentIntent has no entry: it may be an unused twin of the one that the ledger knows.
    async fn entries_of(&self, intent: &Value, has_more: bool) -> BookPage {
        let (mut page, owner) = (BookPage::default(), (self.cluster)().owner_of(intent));
        let (Some(order), Some(answer)) = (order_of(intent), outcome_of(intent)) else { return page };
        // On the hosted page, a payer can try another card after a decline.
        if owner == Owner::OtherCluster || (order.is_hosted && answer.outcome != Outcome::Received) {
            return page;
        }
        let mut entries = vec![entry(&order, number(&intent["created"]), answer)];
        if has_more {
            let refunds = self.list_of(intent, "refunds", &mut page).await;
            entries.extend(refunds.iter().map(|refund| refund_entry(refund, &order)));
            entries.extend(dispute_entries(&self.list_of(intent, "disputes", &mut page).await, &order));
        }
        match owner {
            Owner::ThisCluster => BookPage { entries, ..page },
            _ => BookPage { unattributed: entries, ..page },
        }
    }

    /// The refunds or the disputes of a PaymentIntent, oldest first. A failure is added to `page`.
    async fn list_of(&self, intent: &Value, path: &'static str, page: &mut BookPage) -> Vec<Value> {
        let (id, mut objects) = (id_of(intent), Vec::new());
        match self.api.list(path, &Form::default().with("payment_intent", id), usize::MAX).await {
            Ok(part) => objects = part.objects,
            Err(why) => page.append(unread(id, &format!("the {path} of PaymentIntent"), &why)),
        }
        oldest_first(&mut objects);
        objects
    }
}

fn unread(id: &str, what: &str, why: &str) -> BookPage {
    let problem = format!("{what} {id:.255} cannot be read from Stripe, so the ledger may be out of date: {why:.300}");
    BookPage { unread: BTreeMap::from([(id.to_owned(), problem)]), ..BookPage::default() }
}

fn events_of(types: &[&str]) -> Form {
    types.iter().fold(Form::default(), |form, kind| form.with("types[]", kind))
}

fn oldest_first(objects: &mut [Value]) {
    objects.reverse();
    objects.sort_by_key(|own| number(&own["created"]));
}
