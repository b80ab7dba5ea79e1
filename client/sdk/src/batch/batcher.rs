//! The front of the fast path: records in, under numbers or ids; full means that the caller waits. How they are
//! gathered is `gather`'s matter, what happens to a dispatched body `driver`'s.
//!
//! ```no_run
//! # async fn example(client: reckoner_sdk::client::Client) -> Result<(), reckoner_sdk::error::Error> {
//! use reckoner_sdk::batch::batcher::Batcher;
//! use reckoner_sdk::batch::gather::BatchSettings;
//! use reckoner_sdk::batch::records::AnsweredRecords;
//! use reckoner_core::base::{id::{AccountId, ProducerId}, time::Timestamp};
//! use reckoner_core::usage::series::SeriesKey;
//!
//! let producer = ProducerId::new("meter-7").unwrap();
//! let epoch = client.open_producer(&producer, None, None).await?.epoch;
//! let answered = |_: AnsweredRecords<'_>| {};
//! let batcher = Batcher::sequenced(client, producer, epoch, BatchSettings::default(), answered).await?;
//! let account = AccountId::new("acme").unwrap();
//! let key = SeriesKey::new(account, "s3", "storage", "", "eu-west-1", vec![]);
//! let start: Timestamp = "2024-09-18T22:00:00Z".parse().unwrap();
//! let (series, _until) = batcher.resolve(&key, start).await?;
//! batcher.push(series, 1_500, start).await?;
//! batcher.flush().await?;
//! # Ok(()) }
//! ```

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, ProducerId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::SLOTS;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::series::SeriesKey;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::time::Instant;

use super::driver::Driver;
use super::gather::{BatchSettings, BatcherShared, CachedSeries, Counts, Message, NotTaken, Open, Sink, Totals};
use super::records::{OptionalFields, PendingRecord, Series};
use crate::client::Client;
use crate::directory::HOME_RETENTION;
use crate::error::Error;
use crate::{properties, proto, task};

/// Gathers and sends the usage of one producer. Clones share it; records of one clone keep their order. Dropping the
/// last clone gives up what has no verdict: call [`Batcher::flush`] first.
#[derive(Clone, Debug)]
pub struct Batcher {
    shared: Arc<BatcherShared>,
    driver: mpsc::UnboundedSender<Message>,
}

impl Batcher {
    /// A producer whose records are numbered, under an epoch that [`Client::open_producer`] answered.
    pub async fn sequenced(
        client: Client,
        producer: ProducerId,
        epoch: u64,
        config: BatchSettings,
        sink: impl Sink,
    ) -> Result<Batcher, Error> {
        Batcher::start(client, producer, (Some(epoch), None), config, Box::new(sink)).await
    }

    /// A producer whose records are known by their ids.
    pub async fn by_id(
        client: Client,
        producer: ProducerId,
        config: BatchSettings,
        sink: impl Sink,
    ) -> Result<Batcher, Error> {
        Batcher::start(client, producer, (None, None), config, Box::new(sink)).await
    }

    /// A producer whose records are totals from an export of that time. Each replaces the total that the producer last
    /// sent for its series and start. Ids only label the verdicts, and no record may have `corrects`.
    pub async fn of_totals(
        client: Client,
        producer: ProducerId,
        as_of: Timestamp,
        config: BatchSettings,
        sink: impl Sink,
    ) -> Result<Batcher, Error> {
        Batcher::start(client, producer, (None, Some(as_of)), config, Box::new(sink)).await
    }

    async fn start(
        client: Client,
        producer: ProducerId,
        (epoch, totals_as_of): (Option<u64>, Option<Timestamp>),
        config: BatchSettings,
        sink: Box<dyn Sink>,
    ) -> Result<Batcher, Error> {
        // Asking for any slot makes sure that the client has a shard map.
        client.shard_of(Slot(0)).await?;

        let config = config.bounded();
        let (driver, inbox) = mpsc::unbounded_channel();
        let last_number = config.resume_after.unwrap_or(0);
        let open = Open {
            map_epoch: 0,
            body_of: vec![0; usize::from(SLOTS)].into(),
            bodies: Vec::new(),
            last_number,
            skipped: None,
            series: 0,
            defined: Vec::new(),
            names: HashMap::new(),
            moved: HashMap::new(),
        };
        let shared = Arc::new(BatcherShared {
            client,
            room: Arc::new(Semaphore::new(config.records_in_flight_max)),
            config,
            producer,
            epoch,
            totals_as_of,
            outstanding: AtomicU64::new(0),
            work: Notify::new(),
            done: Notify::new(),
            failed: OnceLock::new(),
            positions: Mutex::default(),
            looked_up: Mutex::default(),
            counts: Counts::default(),
            open: Mutex::new(open),
            driver: driver.downgrade(),
        });

        // The buffers are grouped by that map before the first record arrives.
        shared.regroup(&mut shared.open.lock());
        task::spawn(Driver::new(shared.clone(), sink, inbox).run());
        Ok(Batcher { shared, driver })
    }

    /// Looks a series up: where its records go and at what scale. The handle is good for usage times up to, not
    /// including, the instant given back.
    pub async fn resolve(&self, key: &SeriesKey, at: Timestamp) -> Result<(Series, Option<Timestamp>), Error> {
        if let Some(cached) = self.cached(key, at) {
            return Ok((cached.series, cached.home.until));
        }
        let since = self.shared.looked_up.lock().unwrap_or_else(Instant::now);
        let home = self.shared.client.home(key, at, since).await?;
        let mut open = self.shared.open.lock();
        let cached = open.series_at(key, &home);
        let series = cached.unwrap_or_else(|| open.define(key.clone(), home.slot, home.scale));
        open.name(key, home, series);
        Ok((series, home.until))
    }

    /// A handle for a series whose slot and scale the caller knows. Another scale than the meter's is refused by the
    /// machine.
    pub fn define(&self, key: &SeriesKey, slot: Slot, scale: u8) -> Series {
        self.shared.open.lock().define(key.clone(), slot, scale)
    }

    /// Looks accounts up whose records come next, all at once. Those that nobody knows are not asked for again until
    /// the next call.
    pub async fn look_up(&self, accounts: &[AccountId]) -> Result<(), Error> {
        let since = Instant::now();
        self.shared.client.prefetch(accounts, since).await?;
        *self.shared.looked_up.lock() = Some(since);
        Ok(())
    }

    fn cached(&self, key: &SeriesKey, at: Timestamp) -> Option<CachedSeries> {
        let open = self.shared.open.lock();
        let is_known = |own: &&CachedSeries| own.home.holds(at) && own.asked.elapsed() < HOME_RETENTION;
        open.names.get(key)?.iter().find(is_known).copied()
    }

    /// Takes a record under the next number, or says why not now. Quantity at the series' scale.
    #[inline]
    pub fn try_push(&self, series: Series, quantity: i128, start: Timestamp) -> Result<u64, NotTaken> {
        self.shared.expect(1);
        let mut open = self.shared.open.lock();
        let number = open.last_number + 1;
        let taken = self.take(&mut open, series, number, quantity, start.0, None);
        taken.map(|()| number).inspect_err(|_| self.shared.acknowledge(1))
    }

    /// Takes many records under the next numbers, under one lock; answers how many were taken before it was full.
    pub fn try_push_all(&self, records: &[(Series, i128, Timestamp)]) -> Result<usize, NotTaken> {
        self.shared.expect(records.len() as u64);
        let mut open = self.shared.open.lock();
        for (taken, (series, quantity, start)) in records.iter().enumerate() {
            let number = open.last_number + 1;
            if let Err(why) = self.take(&mut open, *series, number, *quantity, start.0, None) {
                drop(open);
                self.shared.acknowledge((records.len() - taken) as u64);
                return if why == NotTaken::Full { Ok(taken) } else { Err(why) };
            }
        }
        Ok(records.len())
    }

    /// Takes a record under the next number; waits while too much is under way.
    pub async fn push(&self, series: Series, quantity: i128, start: Timestamp) -> Result<u64, Error> {
        loop {
            match self.try_push(series, quantity, start) {
                Ok(number) => return Ok(number),
                Err(why) => self.wait(why).await?,
            }
        }
    }

    /// Takes a record with its own number (above the last one) or id; looks up its series; waits while too much is
    /// under way. A record that cannot be packed is refused here, which the sink is told like any other refusal: its
    /// number is skipped, and since the same check gives the same refusal every time, a repeat is refused again.
    pub async fn push_record(&self, number: Option<u64>, record: &UsageRecord) -> Result<(), Error> {
        self.push_record_with_properties(number, record, "").await
    }

    /// The same with properties for the usage archive: a JSON object of up to 4,096 bytes, or an empty text. A cluster
    /// without an archive drops them.
    pub async fn push_record_with_properties(
        &self,
        number: Option<u64>,
        record: &UsageRecord,
        properties: &str,
    ) -> Result<(), Error> {
        let key = record.series();
        let (series, quantity, extra) = match self.prepare(&key, record, properties).await? {
            Ok(prepared) => prepared,
            Err(refusal) => return self.refuse(number, &record.id, refusal),
        };
        self.push_prepared((number, &record.id), series, quantity, record.start, extra.as_ref()).await
    }

    /// Takes a record that has been checked and scaled; waits while too much is under way.
    pub(super) async fn push_prepared(
        &self,
        (number, id): (Option<u64>, &str),
        series: Series,
        quantity: i128,
        start: Timestamp,
        extra: Option<&OptionalFields>,
    ) -> Result<(), Error> {
        loop {
            self.shared.expect(1);
            let taken = {
                let mut open = self.shared.open.lock();
                let next = number.unwrap_or(open.last_number + 1);
                if self.shared.epoch.is_none() {
                    self.take_id(&mut open, series, id, quantity, start.0, extra)
                } else {
                    self.take(&mut open, series, next, quantity, start.0, extra)
                }
            };
            let Err(why) = taken else { return Ok(()) };
            self.shared.acknowledge(1);
            self.wait(why).await?;
        }
    }

    async fn prepare(
        &self,
        key: &SeriesKey,
        record: &UsageRecord,
        properties: &str,
    ) -> Result<Result<(Series, i128, Option<OptionalFields>), Refusal>, Error> {
        let properties = match record.check().and_then(|()| properties::checked(properties)) {
            Ok(properties) => properties,
            Err(refusal) => return Ok(Err(refusal)),
        };
        if self.shared.epoch.is_none() && record.id.is_empty() {
            let detail = "the record has no ID, which its producer requires to detect duplicates; set `id`, or use a \
                     producer with sequence numbers";
            return Ok(Err(Refusal::new(Reason::InvalidValue, detail)));
        }
        let (series, _) = self.resolve(key, record.start).await?;

        // Only a record with too many digits asks whether its meter rounds.
        let (mut quantity, mut amount) = (record.scaled(series.scale()), record.amount);
        if quantity.is_err() {
            let since = self.shared.looked_up.lock().unwrap_or_else(Instant::now);
            if let Some(mode) = self.shared.client.rounding(key, record.start, since).await? {
                let rounded = record.rounded(series.scale(), mode);
                (quantity, amount) = (rounded.scaled(series.scale()), rounded.amount);
            }
        }
        let extra = OptionalFields::of(record.end, amount, record.corrects.as_deref().unwrap_or_default(), &properties);
        Ok(quantity.map(|quantity| (series, quantity, extra)))
    }

    #[doc(hidden)]
    pub fn refuse(&self, number: Option<u64>, id: &str, refusal: Refusal) -> Result<(), Error> {
        let number = {
            let mut open = self.shared.open.lock();
            let number = self.shared.epoch.map(|_| number.unwrap_or(open.last_number + 1));
            if number.is_some() {
                // What comes next is not sent together with what came before: the number between them can still count.
                open.skipped = number;
                self.shared.hand_over_all(&mut open);
            }
            open.last_number = open.last_number.max(number.unwrap_or(0));
            number
        };
        self.shared.expect(1);
        let sent = self.driver.send(Message::Local { number, id: id.to_owned(), refusal });
        sent.map_err(|_| self.failure())
    }

    /// Puts a record into its body. The caller has added it to what is outstanding.
    #[inline(always)]
    fn take(
        &self,
        open: &mut Open,
        series: Series,
        number: u64,
        quantity: i128,
        start: i64,
        extra: Option<&OptionalFields>,
    ) -> Result<(), NotTaken> {
        if number <= open.last_number {
            return Err(NotTaken::NotRising(open.last_number));
        }
        let series = if open.moved.is_empty() { series } else { open.after_moves(series, start) };
        let gathering = self.shared.gathering(open, series)?;
        let has_extra = extra.is_some();
        if let Some(extra) = extra {
            gathering.bytes += extra.bytes();
            gathering.body.extras.insert(number, extra.clone());
        }
        gathering.add(PendingRecord { quantity, number, start, series: series.index, slot: series.slot, has_extra });
        open.last_number = number;
        Ok(())
    }

    fn take_id(
        &self,
        open: &mut Open,
        series: Series,
        id: &str,
        quantity: i128,
        start: i64,
        extra: Option<&OptionalFields>,
    ) -> Result<(), NotTaken> {
        let gathering = self.shared.gathering(open, series)?;
        let number = gathering.body.ids.push(id);
        gathering.bytes += id.len();
        let has_extra = extra.is_some();
        if let Some(extra) = extra {
            gathering.bytes += extra.bytes();
            gathering.body.extras.insert(number, extra.clone());
        }
        gathering.add(PendingRecord { quantity, number, start, series: series.index, slot: series.slot, has_extra });
        Ok(())
    }

    /// Waits until there is room for a batch.
    pub async fn room(&self) -> Result<(), Error> {
        let records = self.shared.config.records_max as u32;
        let permit = self.shared.room.acquire_many(records).await;
        permit.map(drop).map_err(|_| self.failure())
    }

    async fn wait(&self, why: NotTaken) -> Result<(), Error> {
        match why {
            NotTaken::Full => self.room().await,
            NotTaken::Failed => Err(self.failure()),
            NotTaken::NotRising(last) => Err(Error::invalid(format!(
                "the record's sequence number is not greater than the previous number, {last}; send records with \
                 increasing sequence numbers"
            ))),
        }
    }

    /// Sends what is gathered and waits until everything has its verdict.
    pub async fn flush(&self) -> Result<Totals, Error> {
        loop {
            let done = self.shared.done.notified();
            tokio::pin!(done);
            done.as_mut().enable();
            self.shared.dispatch_all();
            let answered = self.shared.outstanding.load(Ordering::Acquire) == 0;
            // After the count: a failure is told before the last of its records is answered.
            if self.shared.failed.get().is_some() {
                return Err(self.failure());
            }
            if answered {
                return Ok(self.totals());
            }
            // Dispatching may have found no room: the verdicts that make room also wake this loop, by time at the
            // latest.
            let _ = tokio::time::timeout(Duration::from_millis(20), done).await;
        }
    }

    /// How many records came to what so far.
    pub fn totals(&self) -> Totals {
        let counts = &self.shared.counts;
        Totals {
            accepted: counts.accepted.load(Ordering::Relaxed),
            late: counts.late.load(Ordering::Relaxed),
            duplicate: counts.duplicate.load(Ordering::Relaxed),
            refused: counts.refused.load(Ordering::Relaxed),
        }
    }

    /// Records pushed and not answered.
    pub fn outstanding(&self) -> u64 {
        self.shared.outstanding.load(Ordering::Acquire)
    }

    /// The last number given or taken; 0 before the first.
    pub fn last_number(&self) -> u64 {
        self.shared.open.lock().last_number
    }

    /// The highest position of an acknowledgement in each shard: a read *at least* there sees all that is answered.
    pub fn positions(&self) -> Vec<proto::Position> {
        self.shared.positions.lock().to_vec()
    }

    /// Why the batcher failed; where it did not, that it has stopped.
    pub fn failure(&self) -> Error {
        self.shared.failed.get().cloned().unwrap_or_else(|| Error::unavailable("the batcher has stopped"))
    }
}
