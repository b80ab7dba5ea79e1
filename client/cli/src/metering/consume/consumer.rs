//! The loop of `usage consume`: read a batch, get its final verdicts, store its dead letters, then commit its offsets.
//!
//! One batch is under way at a time, and a rebalance takes effect only while a batch is being read. A kill, a rebalance
//! or a failed commit therefore leaves records to be read again, and never leaves one behind a committed offset.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use reckoner_sdk::error::Error;
use tokio::runtime::Handle;

use super::api::Cluster;
use super::arguments::ConsumeArguments;
use super::dead_letters::{DeadLetter, DeadLetterStore};
use super::decode::decode;
use super::delivery::{Backoff, deliver};
use super::group::{Assignment, GroupEvent, Member};
use super::offsets::{OffsetOwner, gap_error};
use super::record::Record;
use super::report::{self, Counts};
use super::settings::Settings;
use crate::output::Out;

/// The loop looks for a signal and for a due report this often. A batch also waits this long for more records.
const TICK: Duration = Duration::from_millis(100);

/// A batch ends once its records have this size.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// After a signal, the batch under way has this long to finish.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// The wait after a commit that failed.
const COMMIT_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// An idle consumer checks this often that the cluster was not restored.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The progress in a partition of this process. Each offset is that of the next record.
struct Progress {
    /// Up to here, records were polled.
    read: i64,
    /// Up to here, verdicts are final and dead letters are stored.
    settled: i64,
    committed: Option<i64>,
    /// Where `--until-end` stops.
    end: i64,
}

/// What a batch needs on its way to the cluster.
struct Pipeline {
    topic: String,
    cluster: Cluster,
    dead_letters: DeadLetterStore,
    /// How long an outage may last. Only `--until-end` sets a limit.
    patience: Option<Duration>,
    out: Out,
}

/// One process of `usage consume`.
pub struct Consumer {
    arguments: ConsumeArguments,
    pipeline: Arc<Pipeline>,
    member: Member,
    runtime: Handle,
    stop: Arc<AtomicBool>,
    partitions: BTreeMap<i32, Progress>,
    /// False before the first assignment and during a rebalance.
    is_assigned: bool,
    counts: Counts,
    /// The time of the latest batch or assignment.
    active: Instant,
    report_due: Instant,
    commit_due: Instant,
}

impl Consumer {
    pub fn new(
        arguments: ConsumeArguments,
        settings: &Settings,
        cluster: Cluster,
        runtime: Handle,
        stop: Arc<AtomicBool>,
        out: Out,
    ) -> Result<Consumer, Error> {
        let timeout = cluster.client.config().deadline;
        let patience = arguments.until_end.then_some(timeout);
        let owner = OffsetOwner { cluster: cluster.id.clone(), producer: cluster.producer.clone() };
        let dead_letters = DeadLetterStore::open(&arguments, settings, timeout)?;
        let member = Member::new(&settings.consumer, &arguments, owner, patience, stop.clone(), &out)?;
        member.join(timeout)?;
        Ok(Consumer {
            pipeline: Arc::new(Pipeline { topic: arguments.topic.clone(), cluster, dead_letters, patience, out }),
            member,
            runtime,
            stop,
            partitions: BTreeMap::new(),
            is_assigned: false,
            counts: Counts::default(),
            report_due: Instant::now() + Duration::from_secs(arguments.report_interval),
            active: Instant::now(),
            commit_due: Instant::now(),
            arguments,
        })
    }

    /// Runs until a signal, an error or, with `--until-end`, the end of the topic. Prints a last report in any case.
    pub fn run(&mut self) -> Result<Counts, Error> {
        let result = self.consume();
        self.report(true);
        result.map(|()| self.counts)
    }

    fn consume(&mut self) -> Result<(), Error> {
        let mut checked = Instant::now();
        while !self.is_stopping() && !self.is_at_end() {
            // Records that were read before a failure are still counted: Kafka may have deleted them since.
            let mut batch = Vec::new();
            let reading = self.read(&mut batch);
            if !batch.is_empty() {
                if !self.settle(&batch)? {
                    self.pipeline.out.warn("stopped before a batch was complete; the next run sends it again");
                    return reading;
                }
                (self.active, checked) = (Instant::now(), Instant::now());
            }
            self.partitions.values_mut().for_each(|progress| progress.settled = progress.read);
            reading?;
            self.commit()?;
            self.report_if_due();

            if checked.elapsed() >= IDLE_CHECK_INTERVAL {
                self.check_while_idle()?;
                checked = Instant::now();
            }
        }
        Ok(())
    }

    fn is_stopping(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn is_out_of_patience(&self) -> bool {
        self.pipeline.patience.is_some_and(|most| self.active.elapsed() >= most)
    }

    fn is_at_end(&self) -> bool {
        let is_done = |progress: &Progress| progress.committed.is_some_and(|next| next >= progress.end);
        self.arguments.until_end && self.is_assigned && self.partitions.values().all(is_done)
    }

    /// Polls until the batch is full, no record is waiting, or the assignment changes.
    fn read(&mut self, batch: &mut Vec<Record>) -> Result<(), Error> {
        let (deadline, mut bytes) = (Instant::now() + TICK, 0);
        while batch.len() < self.arguments.batch_records as usize && bytes < BATCH_BYTES_MAX {
            match self.member.poll(deadline.saturating_duration_since(Instant::now()))? {
                Some(GroupEvent::Record(record)) => {
                    if let Some(progress) = self.partitions.get_mut(&record.partition) {
                        progress.read = record.offset + 1;
                        bytes += record.bytes();
                        batch.push(record);
                    }
                }
                // Transaction markers and aborted records have offsets too, and would remain as lag.
                Some(GroupEvent::EndOf(partition)) => {
                    if let Some(progress) = self.partitions.get_mut(&partition) {
                        progress.read = progress.read.max(self.member.position(partition).unwrap_or(0));
                        progress.end = progress.end.min(progress.read);
                    }
                }
                Some(GroupEvent::Assign(assignments)) => {
                    for Assignment { log, start } in assignments {
                        let progress = Progress { read: start, settled: start, committed: None, end: log.end };
                        self.partitions.insert(log.partition, progress);
                    }
                    (self.is_assigned, self.active, self.commit_due) = (true, Instant::now(), Instant::now());
                    let partitions: Vec<&i32> = self.partitions.keys().collect();
                    self.pipeline.out.say(&format!("reading partitions {partitions:?} of {}", self.arguments.topic));
                    break;
                }
                // The next owner reads these records from the committed offset.
                Some(GroupEvent::Revoke(partitions)) => {
                    batch.retain(|record| !partitions.contains(&record.partition));
                    self.partitions.retain(|partition, _| !partitions.contains(partition));
                    self.is_assigned = !self.partitions.is_empty();
                    break;
                }
                Some(GroupEvent::OutOfRange(failure)) => return Err(self.out_of_range(&failure)),
                None => break,
            }
        }
        Ok(())
    }

    fn out_of_range(&self, failure: &str) -> Error {
        let logs = self.member.logs(&self.partitions.keys().copied().collect::<Vec<_>>()).unwrap_or_default();
        let gap = logs.iter().find_map(|log| log.gap(self.partitions[&log.partition].read));
        gap_error(&gap.unwrap_or_else(|| format!("Kafka no longer has the consumer's position ({failure})")))
    }

    /// Waits for the verdicts and dead letters of a batch, and keeps reporting. Returns false if a signal ends it.
    fn settle(&mut self, batch: &[Record]) -> Result<bool, Error> {
        let pipeline = self.pipeline.clone();
        let mut settling = pin!(pipeline.settle(batch, self.counts));
        let mut stopping_since = None;
        loop {
            if let Ok(counts) = self.runtime.block_on(async { tokio::time::timeout(TICK, &mut settling).await }) {
                self.counts = counts?;
                return Ok(true);
            }
            if self.is_stopping() && stopping_since.get_or_insert_with(Instant::now).elapsed() >= STOP_GRACE {
                return Ok(false);
            }
            self.report_if_due();
        }
    }

    /// Also commits the start of a new partition, so that retention and restores are noticed from then on.
    fn commit(&mut self) -> Result<(), Error> {
        let changed = self.partitions.iter().filter(|(_, progress)| progress.committed != Some(progress.settled));
        let offsets: BTreeMap<i32, i64> = changed.map(|(partition, progress)| (*partition, progress.settled)).collect();
        if offsets.is_empty() || (Instant::now() < self.commit_due && !self.is_stopping()) {
            return Ok(());
        }
        match self.member.commit(&offsets) {
            Ok(()) => self.partitions.values_mut().for_each(|progress| progress.committed = Some(progress.settled)),
            Err(error) if error.retryable() && !self.is_out_of_patience() => {
                self.pipeline.out.warn(&format!("{error}; records that are read again will not count twice"));
                self.commit_due = Instant::now() + COMMIT_RETRY_INTERVAL;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn check_while_idle(&self) -> Result<(), Error> {
        if let Err(error) = self.runtime.block_on(self.pipeline.cluster.check_id())
            && !error.retryable()
        {
            return Err(error);
        }
        // Waiting for a rebalance is normal, so only brokers that do not answer end `--until-end`.
        match self.is_out_of_patience() {
            true => self.member.check_topic(&self.arguments.topic, IDLE_CHECK_INTERVAL),
            false => Ok(()),
        }
    }

    fn report_if_due(&mut self) {
        if Instant::now() >= self.report_due && !self.is_stopping() {
            self.report(false);
            self.report_due = Instant::now() + Duration::from_secs(self.arguments.report_interval);
        }
    }

    fn report(&self, is_final: bool) {
        let offsets: BTreeMap<i32, i64> =
            self.partitions.iter().map(|(at, progress)| (*at, progress.settled)).collect();
        let ends = self.member.ends(&offsets.keys().copied().collect::<Vec<_>>()).unwrap_or_default();
        report::print(&self.arguments.topic, self.counts, &offsets, &ends, is_final, &self.pipeline.out);
    }
}

impl Pipeline {
    /// Gets a final verdict for each record and stores the dead letters. Returns `counts` with this batch added.
    async fn settle(&self, batch: &[Record], mut counts: Counts) -> Result<Counts, Error> {
        let topic = self.topic.as_str();
        let (mut items, mut records, mut letters) = (Vec::new(), Vec::new(), Vec::new());
        for record in batch {
            match decode(topic, record) {
                Ok(Some(item)) => {
                    items.push(item);
                    records.push(record);
                }
                Ok(None) => counts.tombstones += 1,
                Err(rejection) => letters.push(DeadLetter { topic, record, id: None, rejection }),
            }
        }

        // The id is checked after the verdicts: those of a restored cluster must lead to no dead letter or commit.
        let verdicts = deliver(&self.cluster, &items, self.patience, &self.out).await;
        let verdicts = match verdicts {
            Ok(verdicts) => verdicts,
            Err(error) => {
                return Err(self.cluster.check_id().await.err().filter(|own| !own.retryable()).unwrap_or(error));
            }
        };
        let mut backoff = Backoff::new(self.patience, &self.out);
        while let Err(error) = self.cluster.check_id().await {
            backoff.after(error).await?;
        }

        for (at, rejection) in verdicts.rejections {
            letters.push(DeadLetter { topic, record: records[at], id: Some(&items[at].id), rejection });
        }
        letters.sort_by_key(|letter| (letter.record.partition, letter.record.offset));
        self.dead_letters.write(&letters, self.patience, &self.out).await?;

        counts.accepted += verdicts.accepted;
        counts.late += verdicts.late;
        counts.duplicate += verdicts.duplicate;
        counts.rejected += letters.len() as u64;
        Ok(counts)
    }
}
