//! Membership of the consumer group: assignments, polling, commits and the ends of partitions. Every call blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _, ConsumerContext, RebalanceProtocol};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientConfig, ClientContext, Offset, TopicPartitionList};
use reckoner_sdk::error::Error;

use super::arguments::{ConsumeArguments, RewindTarget};
use super::offsets::{self, OffsetOwner, PartitionLog, Recovery};
use super::record::Record;
use super::settings::creation_error;
use crate::output::Out;

/// The longest wait for a broker's answer about offsets.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Between two attempts to learn where the assigned partitions start.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Failures that the library retries by itself are reported this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// A partition that was assigned to this process.
pub struct Assignment {
    pub log: PartitionLog,
    pub start: i64,
}

/// The result of a poll.
pub enum GroupEvent {
    Record(Record),
    /// Every record that the partition has now was returned.
    EndOf(i32),
    Assign(Vec<Assignment>),
    Revoke(Vec<i32>),
    /// Kafka does not have the next offset of some partition.
    OutOfRange(String),
}

/// A member of the group. Dropping it leaves the group, and commits nothing.
pub struct Member {
    consumer: BaseConsumer<Callbacks>,
    warned: Option<Instant>,
}

/// The state that the library's callbacks use. They run inside a poll.
struct Callbacks {
    arguments: ConsumeArguments,
    owner: OffsetOwner,
    patience: Option<Duration>,
    stop: Arc<AtomicBool>,
    out: Out,
    /// A poll returns after each rebalance, so there is at most one.
    rebalance: Mutex<Option<Result<GroupEvent, Error>>>,
    /// The library's description of its latest error.
    failure: Mutex<String>,
}

impl Member {
    /// Contacts no broker before it returns. `patience` bounds the wait for brokers during a rebalance.
    pub fn new(
        config: &ClientConfig,
        arguments: &ConsumeArguments,
        owner: OffsetOwner,
        patience: Option<Duration>,
        stop: Arc<AtomicBool>,
        out: &Out,
    ) -> Result<Member, Error> {
        let (rebalance, failure) = Default::default();
        let (arguments, out) = (arguments.clone(), out.clone());
        let callbacks = Callbacks { arguments, owner, patience, stop, out, rebalance, failure };
        Ok(Member { consumer: config.create_with_context(callbacks).map_err(creation_error)?, warned: None })
    }

    /// Checks that the brokers take the credentials and have the topics, then joins the group.
    pub fn join(&self, timeout: Duration) -> Result<(), Error> {
        let Callbacks { arguments, stop, failure, .. } = &**self.consumer.context();
        let (deadline, mut wait) = (Instant::now() + timeout, Duration::from_millis(500));
        let mut cause = String::new();
        for topic in [&arguments.topic].into_iter().chain(&arguments.dead_letter_topic) {
            while let Err(error) = self.check_topic(topic, wait) {
                // Only a poll tells why a connection failed.
                while let Some(Err(event)) = self.consumer.poll(Duration::from_millis(20)) {
                    match event.rdkafka_error_code() {
                        Some(RDKafkaErrorCode::Authentication | RDKafkaErrorCode::SSL) => {
                            let next = "check the --tls and --sasl options";
                            return Err(Error::invalid(format!("cannot connect to Kafka: {}; {next}", failure.lock())));
                        }
                        Some(RDKafkaErrorCode::AllBrokersDown) => {}
                        _ => cause = format!(" ({})", failure.lock()),
                    }
                }
                if !error.retryable() {
                    return Err(error);
                }
                if stop.load(Ordering::Relaxed) {
                    return Ok(());
                }
                if Instant::now() >= deadline {
                    return Err(Error::unavailable(format!("{error}{cause}; check --brokers, --tls and --sasl")));
                }
                wait = (wait * 2).min(QUERY_TIMEOUT).min(deadline.saturating_duration_since(Instant::now()));
            }
        }
        self.consumer.subscribe(&[&arguments.topic]).map_err(|error| error_of("cannot join the group", &error))
    }

    /// Fails if no broker answers, or if the topic cannot be used.
    pub fn check_topic(&self, topic: &str, timeout: Duration) -> Result<(), Error> {
        let metadata = self.consumer.fetch_metadata(Some(topic), timeout);
        let metadata = metadata.map_err(|error| error_of("cannot reach Kafka", &error))?;
        match metadata.topics().first().and_then(|topic| topic.error()).map(RDKafkaErrorCode::from) {
            Some(code) if !is_transient(code) => Err(Error::invalid(format!(
                "cannot use the Kafka topic {topic}: {code}; check that it exists and that this client may access it"
            ))),
            _ => Ok(()),
        }
    }

    /// The next event, or `None` if there was none in time.
    pub fn poll(&mut self, timeout: Duration) -> Result<Option<GroupEvent>, Error> {
        let Callbacks { rebalance, failure, out, .. } = &**self.consumer.context();
        let error = match self.consumer.poll(timeout) {
            None => return rebalance.lock().take().transpose(),
            Some(Ok(message)) => return Ok(Some(GroupEvent::Record(Record::copy_of(&message)))),
            Some(Err(KafkaError::PartitionEOF(partition))) => return Ok(Some(GroupEvent::EndOf(partition))),
            Some(Err(error)) => error,
        };
        let failure = failure.lock().clone();
        match error {
            KafkaError::MessageConsumption(RDKafkaErrorCode::AutoOffsetReset | RDKafkaErrorCode::LogTruncation) => {
                Ok(Some(GroupEvent::OutOfRange(failure)))
            }
            KafkaError::MessageConsumption(code) if is_transient(code) => {
                if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                    out.warn(&format!("retrying Kafka: {failure}"));
                    self.warned = Some(Instant::now());
                }
                Ok(None)
            }
            // After some errors, such as a batch that does not decompress, the library would skip records.
            _ => Err(Error::invalid(format!("cannot read the topic: {error}: {failure}"))),
        }
    }

    /// Commits the offset of the next record for each partition, together with the owner.
    pub fn commit(&self, offsets: &BTreeMap<i32, i64>) -> Result<(), Error> {
        let Callbacks { arguments, owner, .. } = &**self.consumer.context();
        let metadata = serde_json::to_string(owner).expect("two strings are always JSON");
        let list =
            list_of(&arguments.topic, offsets.iter().map(|(partition, next)| (*partition, Offset::Offset(*next))));
        list.elements().iter_mut().for_each(|element| element.set_metadata(&metadata));
        self.consumer.commit(&list, CommitMode::Sync).map_err(|error| error_of("cannot commit offsets", &error))
    }

    /// The offset after the last record or transaction marker that a poll has passed.
    pub fn position(&self, partition: i32) -> Option<i64> {
        offsets_of(&self.consumer.position().ok()?).ok()?.remove(&partition)
    }

    /// The offset after the last committed record of each partition.
    pub fn ends(&self, partitions: &[i32]) -> KafkaResult<BTreeMap<i32, i64>> {
        look_up(&self.consumer, partitions, Offset::End)
    }

    /// The range of offsets that each partition has.
    pub fn logs(&self, partitions: &[i32]) -> KafkaResult<Vec<PartitionLog>> {
        logs(&self.consumer, partitions)
    }
}

impl Drop for Member {
    /// Leaving the group runs the callbacks, which must not wait for brokers then.
    fn drop(&mut self) {
        self.consumer.context().stop.store(true, Ordering::Relaxed);
    }
}

impl ClientContext for Callbacks {
    fn error(&self, _: KafkaError, reason: &str) {
        reason.clone_into(&mut self.failure.lock());
    }
}

impl ConsumerContext for Callbacks {
    /// Gives each new partition an explicit start, so that no record is fetched before its offset was checked.
    fn rebalance(&self, consumer: &BaseConsumer<Self>, kind: RDKafkaRespErr, list: &mut TopicPartitionList) {
        let partitions: Vec<i32> = list.elements().iter().map(|element| element.partition()).collect();
        let is_incremental = matches!(consumer.rebalance_protocol(), RebalanceProtocol::Cooperative);
        let (event, applied) = if kind == RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS {
            // The library waits for an assignment even if the check fails. The error then stops the consumer.
            let assignments = self.wait_for_starts(consumer, &partitions);
            let start = |partition: i32| {
                let own = assignments.iter().flatten().find(|own| own.log.partition == partition);
                (partition, own.map_or(Offset::End, |own| Offset::Offset(own.start)))
            };
            let list = list_of(&self.arguments.topic, partitions.iter().copied().map(start));
            let applied = if is_incremental { consumer.incremental_assign(&list) } else { consumer.assign(&list) };
            (assignments.map(GroupEvent::Assign), applied)
        } else {
            let applied = if is_incremental { consumer.incremental_unassign(list) } else { consumer.unassign() };
            (Ok(GroupEvent::Revoke(partitions)), applied)
        };
        let applied = applied.map_err(|error| error_of("cannot follow a rebalance", &error));
        *self.rebalance.lock() = Some(event.and_then(|event| applied.map(|()| event)));
    }
}

impl Callbacks {
    fn wait_for_starts(&self, consumer: &BaseConsumer<Self>, partitions: &[i32]) -> Result<Vec<Assignment>, Error> {
        let (begun, mut warned) = (Instant::now(), None::<Instant>);
        while !self.stop.load(Ordering::Relaxed) {
            match self.starts(consumer, partitions) {
                Err(error) if error.retryable() && self.patience.is_none_or(|most| begun.elapsed() < most) => {
                    if warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
                        self.out.warn(&format!("retrying: {error}"));
                        warned = Some(Instant::now());
                    }
                    std::thread::sleep(RETRY_INTERVAL);
                }
                result => return result,
            }
        }
        Ok(Vec::new())
    }

    fn starts(&self, consumer: &BaseConsumer<Self>, partitions: &[i32]) -> Result<Vec<Assignment>, Error> {
        if partitions.is_empty() {
            return Ok(Vec::new());
        }
        let ConsumeArguments { topic, rewind_to, accept_data_loss, .. } = &self.arguments;
        let failed = |error: KafkaError| error_of("cannot read the group's offsets", &error);
        let list = list_of(topic, partitions.iter().map(|partition| (*partition, Offset::Invalid)));
        let list = consumer.committed_offsets(list, QUERY_TIMEOUT).map_err(failed)?;
        let committed = offsets_of(&list).map_err(failed)?;
        let logs = logs(consumer, partitions).map_err(failed)?;
        let at_time = match rewind_to {
            Some(RewindTarget::Time(time)) => {
                look_up(consumer, partitions, Offset::Offset(time.0.max(0) / 1_000_000)).map_err(failed)?
            }
            Some(RewindTarget::Earliest) | None => BTreeMap::new(),
        };

        let assign = |log: PartitionLog| {
            let element = list.find_partition(topic, log.partition);
            let metadata = element.as_ref().map_or("", |element| element.metadata());
            let committed = committed.get(&log.partition).map(|next| (*next, metadata));
            let rewind_to = rewind_to.map(|target| match target {
                RewindTarget::Earliest => log.first,
                RewindTarget::Time(_) => at_time.get(&log.partition).copied().unwrap_or(log.end),
            });
            let recovery = Recovery { rewind_to, accepts_loss: *accept_data_loss };
            let (start, warning) = offsets::start(&log, committed, &self.owner, recovery)?;
            warning.inspect(|warning| self.out.warn(warning));
            Ok(Assignment { log, start })
        };
        logs.into_iter().map(assign).collect()
    }
}

fn logs(consumer: &BaseConsumer<Callbacks>, partitions: &[i32]) -> KafkaResult<Vec<PartitionLog>> {
    let firsts = look_up(consumer, partitions, Offset::Beginning)?;
    let ends = look_up(consumer, partitions, Offset::End)?;
    let log = |&partition: &i32| match (firsts.get(&partition), ends.get(&partition)) {
        (Some(&first), Some(&end)) => Ok(PartitionLog { partition, first, end }),
        _ => Err(KafkaError::OffsetFetch(RDKafkaErrorCode::OffsetNotAvailable)),
    };
    partitions.iter().map(log).collect()
}

/// The offsets at the beginning, the end or a time in milliseconds, with one request to each broker.
fn look_up(consumer: &BaseConsumer<Callbacks>, partitions: &[i32], at: Offset) -> KafkaResult<BTreeMap<i32, i64>> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }
    let list = list_of(&consumer.context().arguments.topic, partitions.iter().map(|partition| (*partition, at)));
    offsets_of(&consumer.offsets_for_times(list, QUERY_TIMEOUT)?)
}

fn list_of(topic: &str, offsets: impl Iterator<Item = (i32, Offset)>) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    for (partition, offset) in offsets {
        list.add_partition(topic, partition).set_offset(offset).expect("no offset is negative");
    }
    list
}

/// The partitions that have an offset. A partition with an error must not look like one without an offset.
fn offsets_of(list: &TopicPartitionList) -> KafkaResult<BTreeMap<i32, i64>> {
    let mut offsets = BTreeMap::new();
    for element in list.elements() {
        element.error()?;
        if let Offset::Offset(offset) = element.offset() {
            offsets.insert(element.partition(), offset);
        }
    }
    Ok(offsets)
}

fn error_of(what: &str, error: &KafkaError) -> Error {
    match error.rdkafka_error_code() {
        Some(code) if is_transient(code) => Error::unavailable(format!("{what}: {code}")),
        _ => Error::invalid(format!("{what}: {error}")),
    }
}

/// Whether a failure passes by itself and skips no record. Connections also fail in their handshake when a broker
/// restarts, so wrong credentials are final only at the start.
fn is_transient(code: RDKafkaErrorCode) -> bool {
    use RDKafkaErrorCode::*;
    let of_connections = [BrokerTransportFailure, AllBrokersDown, Resolve, NetworkException, SSL, Authentication];
    let of_time = [OperationTimedOut, TimedOutQueue, RequestTimedOut, PollExceeded, Retry, BrokerDestroy];
    let of_leaders = [
        BrokerNotAvailable,
        LeaderNotAvailable,
        NotLeaderForPartition,
        ReplicaNotAvailable,
        FencedLeaderEpoch,
        UnknownLeaderEpoch,
        OffsetNotAvailable,
        KafkaStorageError,
    ];
    let of_groups = [
        WaitingForCoordinator,
        CoordinatorLoadInProgress,
        CoordinatorNotAvailable,
        NotCoordinator,
        RebalanceInProgress,
        IllegalGeneration,
        UnknownMemberId,
        StaleMemberEpoch,
        AssignmentLost,
        UnstableOffsetCommit,
    ];
    [&of_connections[..], &of_time, &of_leaders, &of_groups].iter().any(|codes| codes.contains(&code))
}
