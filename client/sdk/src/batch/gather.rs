//! What gathers a producer's records, shared by the front and the driver: bodies by shard, dispatched by count, bytes
//! and age, and the counts of what is under way. What a dispatched body becomes is `driver`'s matter.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::{ProducerId, ShardId, Slot};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SLOTS;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::Verdict;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::Instant;

use super::records::{AnsweredRecords, Body, PendingRecord, ReroutedRecord, Series};
use crate::client::Client;
use crate::directory::Home;
use crate::error::Error;
use crate::positions::Positions;

/// Records with properties take the room of one record for so many bytes, which bounds their memory.
const ROOM_BYTES: usize = 256;

/// How records are gathered and sent.
#[derive(Clone, Debug)]
pub struct BatchSettings {
    /// A batch goes when it has as many records; 1 to 10,000.
    pub records_max: usize,
    /// A batch goes when it has about as many bytes.
    pub bytes_max: usize,
    /// A batch goes when its first record is that old.
    pub age_max: Duration,
    /// Batches of one shard under way at once; 1 to 64. More hide a longer way, and cost more when one is lost.
    pub in_flight_max: usize,
    /// Records handed over and not answered, over all shards; full means that `push` waits.
    pub records_in_flight_max: usize,
    /// How long a slot waits after MOVING, SLOT_MOVING, WRONG_SHARD or RESOURCE_EXHAUSTED.
    pub pause: Duration,
    /// Without any verdict for so long, the batcher gives up; whether its records count is then unknown.
    pub give_up_after: Duration,
    /// For a producer that goes on where an earlier process stopped: every number up to this one has a verdict. Without
    /// it a producer begins with its first number again, and what was counted is recognised.
    pub resume_after: Option<u64>,
    /// For a caller whose numbers may come in any order over several batchers: each is recognised by itself, which
    /// costs a range of numbers where there are gaps.
    pub unordered: bool,
}

impl Default for BatchSettings {
    fn default() -> Self {
        BatchSettings {
            records_max: BATCH_RECORDS_MAX,
            bytes_max: 2 << 20,
            age_max: Duration::from_millis(5),
            in_flight_max: 4,
            records_in_flight_max: 400_000,
            pause: Duration::from_millis(50),
            give_up_after: Duration::from_secs(60),
            resume_after: None,
            unordered: false,
        }
    }
}

/// Told of every verdict, in order within a slot. Called on the sending task: it must not block.
pub trait Sink: Send + 'static {
    /// Records have their verdict.
    fn answered(&mut self, answered: AnsweredRecords<'_>);

    /// A batch got its verdict so long after it was sent.
    fn batch(&mut self, _took: Duration) {}
}

impl<F: FnMut(AnsweredRecords<'_>) + Send + 'static> Sink for F {
    fn answered(&mut self, answered: AnsweredRecords<'_>) {
        self(answered);
    }
}

/// How many records came to what, since the batcher began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Counted, late ones left out.
    pub accepted: u64,
    /// Counted for a cycle that was cut before.
    pub late: u64,
    /// Counted by an earlier sending.
    pub duplicate: u64,
    pub refused: u64,
}

#[derive(Debug, Default)]
pub(super) struct Counts {
    pub accepted: AtomicU64,
    pub late: AtomicU64,
    pub duplicate: AtomicU64,
    pub refused: AtomicU64,
}

/// What front and driver share.
#[derive(Debug)]
pub(super) struct BatcherShared {
    pub client: Client,
    pub config: BatchSettings,
    pub producer: ProducerId,
    /// `None`: by id.
    pub epoch: Option<u64>,
    /// Set if the records are restated totals.
    pub totals_as_of: Option<reckoner_core::base::time::Timestamp>,
    pub room: Arc<Semaphore>,
    /// Records pushed and not answered.
    pub outstanding: AtomicU64,
    /// There is something to do after idleness.
    pub work: Notify,
    /// Nothing is outstanding any more, or the batcher failed.
    pub done: Notify,
    pub failed: OnceLock<Error>,
    pub positions: Mutex<Positions>,
    /// When accounts were last looked up together.
    pub looked_up: Mutex<Option<Instant>>,
    pub counts: Counts,
    pub open: Mutex<Open>,
    pub driver: mpsc::WeakUnboundedSender<Message>,
}

/// What is being gathered.
#[derive(Debug)]
pub(super) struct Open {
    /// Epoch of the shard map that the grouping follows.
    pub map_epoch: u64,
    /// Which body a slot's records go to.
    pub body_of: Box<[u16]>,
    pub bodies: Vec<OpenBatch>,
    pub last_number: u64,
    /// The last number that was refused before it was sent.
    pub skipped: Option<u64>,
    pub series: u32,
    /// The newest series with their scales, in order. The driver takes them when it next receives records.
    pub defined: Vec<(SeriesKey, u8)>,
    pub names: HashMap<SeriesKey, Vec<CachedSeries>>,
    /// Where records of a handle go from an instant on, since its account moved.
    pub moved: HashMap<u32, (Timestamp, Series)>,
}

/// A series that was looked up.
#[derive(Clone, Copy, Debug)]
pub(super) struct CachedSeries {
    pub home: Home,
    pub series: Series,
    /// When it was.
    pub asked: Instant,
}

impl Open {
    /// A new series, under the next index.
    pub fn define(&mut self, key: SeriesKey, slot: Slot, scale: u8) -> Series {
        self.defined.push((key, scale));
        self.series += 1;
        Series { index: self.series - 1, slot: slot.0 % SLOTS, scale }
    }

    /// The series of a key where it is at home, if there is one already: records whose account or meter nobody knows
    /// make no new one each.
    pub fn series_at(&self, key: &SeriesKey, home: &Home) -> Option<Series> {
        let known = self.names.get(key)?;
        known.iter().map(|own| own.series).find(|own| (own.slot, own.scale) == (home.slot.0, home.scale))
    }

    /// The series that takes records of a handle, since its account moved.
    #[cold]
    pub fn after_moves(&self, series: Series, start: i64) -> Series {
        let moved = self.moved.get(&series.index).filter(|(from, _)| start >= from.0);
        moved.map_or(series, |(_, now)| *now)
    }

    /// Remembers where a series is at home, in place of what was known of that time.
    pub fn name(&mut self, key: &SeriesKey, home: Home, series: Series) {
        let known = self.names.entry(key.clone()).or_default();
        known.retain(|own| own.home.from != home.from && !own.home.is_momentary());
        known.push(CachedSeries { home, series, asked: Instant::now() });
    }
}

#[derive(Debug)]
pub(super) struct OpenBatch {
    pub body: Body,
    pub bytes: usize,
    since: Option<Instant>,
}

/// Why a record was not taken; it may be pushed again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotTaken {
    /// Too much is under way: wait with [`super::batcher::Batcher::room`].
    Full,
    /// A number did not rise above the last one, which is given.
    NotRising(u64),
    /// The batcher failed; [`super::batcher::Batcher::failure`] says why.
    Failed,
}

/// What the batcher hands over.
#[derive(Debug)]
pub(super) enum Message {
    /// Gathered records.
    Dispatched(Body),
    /// Records that were refused where their account was, under the series of where it is.
    Found(Body),
    /// A record that was refused, and has no other home.
    Lost(Box<ReroutedRecord>),
    /// A record that was refused before it was sent.
    Local { number: Option<u64>, id: String, refusal: Refusal },
}

impl OpenBatch {
    fn of(records_max: usize, skipped: Option<u64>) -> OpenBatch {
        let body = Body { records: Vec::with_capacity(records_max), skipped, ..Body::default() };
        OpenBatch { body, bytes: 0, since: None }
    }

    fn is_full(&self, config: &BatchSettings) -> bool {
        self.body.records.len() >= config.records_max || self.bytes >= config.bytes_max
    }

    #[inline(always)]
    pub fn add(&mut self, record: PendingRecord) {
        if self.body.records.is_empty() {
            self.since = Some(Instant::now());
        }
        self.bytes += 24;
        self.body.records.push(record);
    }
}

impl BatcherShared {
    /// Where a series' records are gathered, with room for one more.
    #[inline(always)]
    pub fn gathering<'o>(&self, open: &'o mut Open, series: Series) -> Result<&'o mut OpenBatch, NotTaken> {
        if self.failed.get().is_some() {
            return Err(NotTaken::Failed);
        }
        let at = usize::from(open.body_of[usize::from(series.slot)]);
        if !open.bodies[at].is_full(&self.config) {
            return Ok(&mut open.bodies[at]);
        }
        self.try_dispatch(open, at)?;
        // Dispatching may have followed a new map.
        let at = usize::from(open.body_of[usize::from(series.slot)]);
        Ok(&mut open.bodies[at])
    }

    /// As many records more are outstanding.
    #[inline]
    pub fn expect(&self, count: u64) {
        if self.outstanding.fetch_add(count, Ordering::AcqRel) == 0 {
            self.work.notify_one();
        }
    }

    /// Hands a gathered body over, if there is room for its records.
    fn try_dispatch(&self, open: &mut Open, at: usize) -> Result<(), NotTaken> {
        if self.failed.get().is_some() {
            return Err(NotTaken::Failed);
        }
        let count = open.bodies[at].body.records.len();
        if count == 0 {
            return Ok(());
        }
        let weight = (open.bodies[at].bytes / ROOM_BYTES).min(self.config.records_max).max(count);
        let Ok(permit) = self.room.clone().try_acquire_many_owned(weight as u32) else {
            return if self.room.is_closed() { Err(NotTaken::Failed) } else { Err(NotTaken::Full) };
        };
        open.bodies[at].body.permit = Some(permit);
        self.hand_over(open, at);
        if self.client.routes().epoch() != open.map_epoch {
            self.regroup(open);
        }
        Ok(())
    }

    fn hand_over(&self, open: &mut Open, at: usize) {
        let next = OpenBatch::of(self.config.records_max, open.skipped);
        let gathering = std::mem::replace(&mut open.bodies[at], next);
        if let Some(driver) = self.driver.upgrade() {
            let _ = driver.send(Message::Dispatched(gathering.body));
        }
    }

    /// Hands over what is gathered, with or without room.
    pub fn hand_over_all(&self, open: &mut Open) {
        for at in 0..open.bodies.len() {
            match open.bodies[at].body.records.is_empty() {
                true => open.bodies[at].body.skipped = open.skipped,
                false => self.hand_over(open, at),
            }
        }
    }

    /// Follows a new shard map. What is gathered under the old one is handed over first, with or without room: a slot
    /// whose records were in two bodies could see them in the wrong order.
    pub fn regroup(&self, open: &mut Open) {
        self.hand_over_all(open);
        let (epoch, map) = self.client.routes().map();
        let mut shards: Vec<ShardId> = map.to_vec();
        shards.sort_unstable();
        shards.dedup();
        for (slot, body) in open.body_of.iter_mut().enumerate() {
            let index = map.get(slot).and_then(|shard| shards.binary_search(shard).ok());
            *body = index.unwrap_or(0) as u16;
        }
        open.bodies = (0..shards.len().max(1)).map(|_| OpenBatch::of(self.config.records_max, open.skipped)).collect();
        open.map_epoch = epoch;
    }

    /// Dispatches what is old enough; called by the driver.
    pub fn dispatch_old(&self) {
        let mut open = self.open.lock();
        let mut at = 0;
        // Dispatching may follow a new map, which has fewer shards.
        while let Some(body) = open.bodies.get(at) {
            let is_old = body.since.is_some_and(|since| since.elapsed() >= self.config.age_max);
            if is_old && self.try_dispatch(&mut open, at).is_err() {
                return;
            }
            at += 1;
        }
    }

    /// Dispatches everything for which there is room.
    pub fn dispatch_all(&self) {
        let mut open = self.open.lock();
        let mut at = 0;
        while at < open.bodies.len() {
            if self.try_dispatch(&mut open, at).is_err() {
                return;
            }
            at += 1;
        }
    }

    /// Adds to the totals.
    pub fn count(&self, verdict: &Verdict, count: u64) {
        let counter = match verdict {
            Verdict::Accepted { late: false } => &self.counts.accepted,
            Verdict::Accepted { late: true } => &self.counts.late,
            Verdict::Duplicate => &self.counts.duplicate,
            Verdict::Refused(_) => &self.counts.refused,
        };
        counter.fetch_add(count, Ordering::Relaxed);
    }

    /// As many records less are outstanding.
    pub fn acknowledge(&self, count: u64) {
        if self.outstanding.fetch_sub(count, Ordering::AcqRel) == count {
            self.done.notify_waiters();
        }
    }

    /// The first fatal error stands.
    pub fn fail(&self, error: Error) {
        let _ = self.failed.set(error);
    }
}
