//! A slot's events, numbered from 1 with no gap but at a restore, and how far each endpoint has them. The newest are in
//! memory; older ones lie in pages beside the bills, which the feed names by hash.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::packed::in_one_piece;
use reckoner_core::base::time::{CycleId, SECOND, Timestamp};
use serde::{Deserialize, Serialize};

use super::event::Event;
use crate::day::Day;

/// The tail becomes a page at this size: 4,096 slots then hold 64 MB at most, and a page is some 150 events.
const TAIL_BYTES: usize = 16 << 10;

/// Bytes by which a tail grows at least: some ten events.
const TAIL_GROWTH: usize = 1 << 10;

/// Events that a lane lists as set aside. Later ones are passed over all the same, and a replay brings them too.
const ASIDE_MAX: usize = 100;

/// One event, or many.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedEntry {
    Event(Event),
    /// A `bill.issued` for each bill of a page of history, which is kept anyway. `dues` has runs of so many bills with
    /// the same due day, or with none where they are not booked.
    PlainBills {
        at: Timestamp,
        cycle: CycleId,
        page: Hash,
        dues: Vec<(u32, Option<Day>)>,
    },
    /// So many numbers are left out, since the cluster may have used them before it was restored.
    Gap {
        at: Timestamp,
        count: u64,
    },
    /// An event with its value date, from machine version 3 on.
    DatedEvent(Event, Day),
}

/// Entries that have left memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The number of its last event.
    pub last: u64,
    /// When it was made: none of its events is later, and none of the next page earlier.
    pub at: Timestamp,
    pub hash: Hash,
}

/// How far one endpoint has the feed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// It has, or does not want, every event up to this number.
    pub delivered: u64,
    /// Why the next event has not arrived.
    pub failure: Option<LaneFailure>,
    /// Events that the endpoint kept rejecting while it took others, each with its time.
    pub aside: Vec<(u64, Timestamp)>,
    /// From this number on it also gets the events from before it was made.
    pub replayed_from: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneFailure {
    /// Tries so far, and how many of them were rejected while a ping was taken.
    pub tries: u32,
    pub rejections: u32,
    pub why: Box<str>,
    pub since: Timestamp,
    pub tried_at: Timestamp,
    pub retry_at: Timestamp,
}

/// What came of one turn of a lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneProgress {
    pub delivered: u64,
    pub failure: Option<LaneFailure>,
    pub aside: Option<(u64, Timestamp)>,
}

/// A slot's feed. Copies share what neither has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feed {
    /// The number of the newest event.
    pub last: u64,
    /// Oldest first.
    pub pages: Arc<Vec<FeedPage>>,
    /// The entries behind the pages, encoded one after the other.
    #[serde(serialize_with = "in_one_piece")]
    tail: Arc<Vec<u8>>,
    /// By the endpoint's id; one that is not here has had nothing yet.
    pub lanes: Arc<BTreeMap<u64, Lane>>,
    /// Of the latest restore that it has told of.
    restored_at: Option<Timestamp>,
}

impl FeedEntry {
    pub fn events(&self) -> u64 {
        match self {
            FeedEntry::Event(_) | FeedEntry::DatedEvent(..) => 1,
            FeedEntry::PlainBills { dues, .. } => dues.iter().map(|(count, _)| u64::from(*count)).sum(),
            FeedEntry::Gap { count, .. } => *count,
        }
    }

    pub fn at(&self) -> Timestamp {
        let (FeedEntry::Event(Event { at, .. })
        | FeedEntry::DatedEvent(Event { at, .. }, _)
        | FeedEntry::PlainBills { at, .. }
        | FeedEntry::Gap { at, .. }) = self;
        *at
    }

    /// Reads the entries of a tail or a page; the error says why they cannot be.
    pub fn read_all(mut bytes: &[u8]) -> Result<Vec<FeedEntry>, String> {
        let mut entries = Vec::new();
        while !bytes.is_empty() {
            let (entry, rest) =
                postcard::take_from_bytes(bytes).map_err(|error| format!("an event cannot be decoded: {error}"))?;
            entries.push(entry);
            bytes = rest;
        }
        Ok(entries)
    }
}

impl Feed {
    pub fn push(&mut self, entry: &FeedEntry) {
        self.last += entry.events();
        let tail = Arc::make_mut(&mut self.tail);

        // Doubling would leave a third of every tail unused.
        if tail.capacity() - tail.len() < TAIL_GROWTH / 4 {
            tail.reserve_exact(TAIL_GROWTH.max(tail.len() / 8));
        }
        *tail = postcard::to_extend(entry, std::mem::take(tail)).expect("a vector takes any number of bytes");
    }

    /// The entries in memory, and the number of the last event before them.
    pub fn tail(&self) -> (u64, &[u8]) {
        (self.pages.last().map_or(0, |page| page.last), &self.tail)
    }

    pub fn is_full(&self) -> bool {
        self.tail.len() >= TAIL_BYTES
    }

    /// Lets the tail leave memory; `store` keeps its bytes and answers their name.
    pub fn turn_page(&mut self, at: Timestamp, store: impl FnOnce(Vec<u8>) -> Hash) {
        let hash = store(Arc::unwrap_or_clone(std::mem::take(&mut self.tail)));
        Arc::make_mut(&mut self.pages).push(FeedPage { last: self.last, at, hash });
    }

    /// Whether it has events, and none of the restore at an instant. A feed that begins later has to tell of it too:
    /// the restore may have lost an earlier one whole.
    pub fn lacks_restore(&self, at: Timestamp) -> bool {
        self.last > 0 && self.restored_at != Some(at)
    }

    /// Goes on above every number that the cluster can have used before it was restored at an instant, so that a reader
    /// meets the next event wherever it stands. Answers the first number that was used again, or one before it; `None`
    /// where that has been told.
    pub fn note_restore(&mut self, at: Timestamp, now: Timestamp) -> Option<u64> {
        if self.restored_at.replace(at) == Some(at) {
            return None;
        }
        let old_pages = self.pages.iter().take_while(|page| page.at < at).count();
        let before = self.pages[..old_pages].last().map_or(0, |page| page.last);
        let tail = FeedEntry::read_all(&self.tail).unwrap_or_default();
        let old = tail.iter().take_while(|entry| entry.at() < at && old_pages == self.pages.len());
        let from = before + old.map(FeedEntry::events).sum::<u64>() + 1;

        // No slot has an event each microsecond, so the microseconds since 1970 are ahead of its numbers.
        let count = (at.0 / SECOND * 1_000_000).unsigned_abs().saturating_sub(self.last);
        self.push(&FeedEntry::Gap { at: now, count });
        Some(from)
    }

    /// Whether an endpoint is to be tried now. One that was changed since its last failure is, at once.
    pub fn is_due(&self, endpoint: u64, changed_at: Timestamp, now: Timestamp) -> bool {
        let Some(lane) = self.lanes.get(&endpoint) else { return self.last > 0 };
        let may_try = |failure: &LaneFailure| failure.retry_at <= now || (failure.tried_at..=now).contains(&changed_at);
        lane.delivered < self.last && lane.failure.as_ref().is_none_or(may_try)
    }

    /// Records a turn of a lane, unless a replay or another leader has moved the lane since the turn began.
    pub fn advance(&mut self, endpoint: u64, after: u64, progress: &LaneProgress, endpoints: &[u64]) -> bool {
        if self.lanes.get(&endpoint).map_or(0, |lane| lane.delivered) != after {
            return false;
        }
        let lanes = Arc::make_mut(&mut self.lanes);
        lanes.retain(|id, _| endpoints.contains(id) || endpoints.last().is_none_or(|newest| id > newest));
        let lane = lanes.entry(endpoint).or_default();
        (lane.delivered, lane.failure) = (progress.delivered.min(self.last), progress.failure.clone());
        lane.aside.extend(progress.aside.filter(|_| lane.aside.len() < ASIDE_MAX));
        true
    }

    /// Takes a lane back, so that it has the event of that number and all later ones before it.
    pub fn replay(&mut self, endpoint: u64, from: u64) {
        let lane = Arc::make_mut(&mut self.lanes).entry(endpoint).or_default();
        (lane.delivered, lane.failure) = (lane.delivered.min(from.saturating_sub(1)), None);
        lane.replayed_from = Some(lane.replayed_from.map_or(from, |own| own.min(from)));
        lane.aside.retain(|(number, _)| *number < from);
    }
}
