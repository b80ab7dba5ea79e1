//! Reading a slot's feed: from memory, from its pages, and from the pages of history that stand for plain bills.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::Event;
use reckoner_ledger::notify::feed::{Feed, FeedEntry};
use reckoner_shard::machine::invoicing::history::HistoryPage;

use super::contents;
use super::resources::Resources;

/// A read ends with the entry that takes it past so many events.
const EVENTS_MAX: usize = 1_000;

/// Which events a reader wants.
#[derive(Clone, Copy, Debug)]
pub struct EventFilter<'a> {
    pub since: Timestamp,
    /// Empty: all. A `*` at the end stands for any text.
    pub types: &'a [String],
    /// Empty: all.
    pub customer: &'a str,
}

/// Some events in their order.
#[derive(Default)]
pub struct EventRun {
    pub events: Vec<(u64, Event)>,
    /// The value dates of the events that have one, by their numbers.
    pub value_dates: BTreeMap<u64, Day>,
    /// No other event up to this number is wanted.
    pub read_to: u64,
    /// When the last of these happened.
    pub at: Option<Timestamp>,
}

/// Whether a pattern of event types names a type.
pub fn names_type(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

impl EventFilter<'_> {
    fn wants_type(&self, name: &str) -> bool {
        self.types.is_empty() || self.types.iter().any(|pattern| names_type(pattern, name))
    }

    fn wants(&self, event: &Event) -> bool {
        let is_customers = event.customer.as_ref().is_none_or(|own| own.as_str() == self.customer);
        let is_general = event.customer.is_none() && event.type_name() != "feed.restored";
        self.wants_type(event.type_name()) && (self.customer.is_empty() || (is_customers && !is_general))
    }
}

/// The id of an event, and of its webhook.
pub fn event_id(resources: &Resources, slot: Slot, number: u64, event: &Event) -> String {
    format!("evt_{slot}_{}_{number}", resources.meta.state().commerce().generation(event.at))
}

/// The next wanted events behind a number, of one page at most.
///
/// # Errors
/// No node that answers has a page, or this program cannot read it.
pub async fn read(
    resources: &Arc<Resources>,
    (slot, feed): (Slot, &Feed),
    after: u64,
    filter: EventFilter<'_>,
) -> Result<EventRun, String> {
    if !filter.customer.is_empty() && slot_of(filter.customer) != slot {
        return Ok(EventRun { read_to: feed.last, ..EventRun::default() });
    }

    let at = feed.pages.partition_point(|page| page.last <= after || page.at < filter.since);
    let mut number = feed.pages[..at].last().map_or(0, |page| page.last);
    let entries = match feed.pages.get(at) {
        Some(own) => page(resources, slot, own.at.cycle(), own.hash).await?.feed_entries().map_err(|why| why.detail)?,
        None => FeedEntry::read_all(feed.tail().1)?,
    };

    let mut run = EventRun { read_to: after, ..EventRun::default() };
    for entry in entries {
        let first = number + 1;
        number += entry.events();
        (run.read_to, run.at) = (number.max(after), Some(entry.at()));
        let events = match entry {
            _ if number <= after || entry.at() < filter.since => continue,
            FeedEntry::Event(event) => vec![event],
            FeedEntry::DatedEvent(event, day) => {
                run.value_dates.insert(number, day);
                vec![event]
            }
            FeedEntry::Gap { .. } => continue,
            FeedEntry::PlainBills { .. } if !filter.wants_type("bill.issued") => continue,
            FeedEntry::PlainBills { cycle, page: hash, dues, .. } => {
                page(resources, slot, cycle, hash).await?.bill_events(cycle, &dues).map_err(|why| why.detail)?
            }
        };
        run.events.extend((first..).zip(events).filter(|(number, event)| *number > after && filter.wants(event)));
        if run.events.len() >= EVENTS_MAX {
            break;
        }
    }
    run.read_to = run.read_to.max(number);
    Ok(run)
}

async fn page(resources: &Arc<Resources>, slot: Slot, cycle: CycleId, hash: Hash) -> Result<HistoryPage, String> {
    let bytes = contents::read(resources, ContentId { cycle, slot, hash }).await?;
    HistoryPage::read(&bytes).map_err(|why| why.detail)
}
