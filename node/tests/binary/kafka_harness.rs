//! A mock Kafka broker that speaks the wire protocol on loopback, a node, and `usage consume` processes between them.

use std::cell::Cell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::message::{Header, OwnedHeaders, OwnedMessage};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, DefaultProducerContext, Producer as _};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use serde_json::Value;
use tempfile::TempDir;

use super::{PATIENCE, Server, program};

/// The original group protocol, with a short session so that a killed member is soon replaced. The session
/// must outlast the 3 seconds for which the broker delays a new group.
pub const CLASSIC_GROUPS: &str = "session.timeout.ms=3500\nheartbeat.interval.ms=200";

/// The protocol of Kafka 4, in which a member joins without delay.
pub const MODERN_GROUPS: &str = "group.protocol=consumer";

/// A record to produce.
#[derive(Clone, Default)]
pub struct TestRecord {
    pub partition: i32,
    pub headers: Vec<(&'static str, String)>,
    pub value: Option<Vec<u8>>,
}

/// A broker with the topics `usage` and `rejected`, and a node with the customer `lumen`.
pub struct World {
    pub broker: MockCluster<'static, DefaultProducerContext>,
    pub server: Server,
    pub token: Option<String>,
    folder: TempDir,
    partitions: i32,
    started: Cell<u32>,
}

impl World {
    pub fn new(partitions: i32, groups: &str) -> World {
        let broker = MockCluster::new(1).expect("the broker starts");
        broker.create_topic("usage", partitions, 1).expect("a new topic");
        broker.create_topic("rejected", 1, 1).expect("a new topic");
        let folder = tempfile::tempdir().expect("a folder");
        let server = Server::start(&folder.path().join("node"));
        let world = World { broker, server, token: None, folder, partitions, started: Cell::new(0) };
        fs::write(world.path("kafka.properties"), format!("fetch.wait.max.ms=20\n{groups}")).expect("written");
        let example = |name: &str| format!("{}/../examples/llm-tokens/{name}.yaml", env!("CARGO_MANIFEST_DIR"));
        world.server.good(&["apply", "-f", &example("catalogue"), &example("hierarchy")]);
        world
    }

    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_string_lossy().into_owned()
    }

    pub fn kill_node(&mut self) {
        self.server.child.kill().expect("it runs");
        self.server.child.wait().expect("it is a child");
    }

    /// Starts a node at the address of the one that was killed.
    pub fn start_node(&mut self, folder: &str) {
        self.server = Server::start_at(Path::new(&self.path(folder)), &self.server.address);
    }

    fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", self.broker.bootstrap_servers());
        config
    }

    pub fn produce(&self, compression: &str, records: impl IntoIterator<Item = TestRecord>) {
        let mut config = self.config();
        config.set("compression.type", compression).set("message.max.bytes", "4000000");
        let producer: BaseProducer = config.create().expect("a producer");
        for TestRecord { partition, headers, value } in records {
            let add = |all: OwnedHeaders, (key, value): &(&str, String)| all.insert(Header { key, value: Some(value) });
            let mut record = BaseRecord::<str, [u8]>::to("usage").partition(partition).key("key");
            (record.headers, record.payload) = (Some(headers.iter().fold(OwnedHeaders::new(), add)), value.as_deref());
            producer.send(record).map_err(|(error, _)| error).expect("there is room");
        }
        producer.flush(PATIENCE).expect("the broker takes them");
    }

    /// A client that reads the group's offsets without joining it.
    fn observer(&self) -> BaseConsumer {
        let mut config = self.config();
        config.set("group.id", "reckoner").set("enable.auto.commit", "false").set("fetch.wait.max.ms", "20");
        config.create().expect("a consumer")
    }

    /// The sum of the group's committed offsets in `usage`.
    pub fn committed(&self) -> i64 {
        let mut list = TopicPartitionList::new();
        list.add_partition_range("usage", 0, self.partitions - 1);
        let list = self.observer().committed_offsets(list, PATIENCE).expect("the broker answers");
        list.elements().iter().map(|element| element.offset().to_raw().unwrap_or(0).max(0)).sum()
    }

    /// The first offset of `usage` that the broker still has.
    pub fn first_offset(&self) -> i64 {
        self.observer().fetch_watermarks("usage", 0, PATIENCE).expect("the broker answers").0
    }

    pub fn dead_letters_in_topic(&self) -> Vec<OwnedMessage> {
        let (observer, mut list) = (self.observer(), TopicPartitionList::new());
        let (_, end) = observer.fetch_watermarks("rejected", 0, PATIENCE).expect("the broker answers");
        list.add_partition_offset("rejected", 0, Offset::Beginning).expect("an offset");
        observer.assign(&list).expect("a partition");
        (0..end).map(|_| observer.poll(PATIENCE).expect("a record").expect("no error").detach()).collect()
    }

    pub fn dead_letters_in_file(&self) -> Vec<Value> {
        json_lines(Path::new(&self.path("rejected.jsonl")))
    }

    /// The number of records and the sum of their quantities, as the node has counted them.
    pub fn usage(&self, customer: &str) -> (u64, u64) {
        let text = self.server.good(&["usage", "get", "--customer", customer, "--cycle", "2023-11", "-o", "json"]);
        let usage: Value = serde_json::from_str(&text).expect("JSON");
        let add = |(records, quantity): (u64, u64), counter: &Value| {
            let own: u64 = counter["quantity"].as_str().expect("text").parse().expect("a whole number");
            (records + counter["records"].as_u64().expect("a number"), quantity + own)
        };
        usage["counters"].as_array().expect("a list").iter().fold((0, 0), add)
    }

    /// Starts a consumer. Unless `flags` say otherwise, it reads `usage` and writes dead letters to a file.
    pub fn consume(&self, flags: &str) -> ConsumerProcess {
        self.started.set(self.started.get() + 1);
        let [stdout, stderr] = ["out", "err"].map(|kind| self.path(&format!("{}.{kind}", self.started.get())).into());
        let mut command = program();
        command.args(["usage", "consume", "--endpoint", &self.server.address, "-o", "json", "--report-interval", "1"]);
        command.args(["--brokers", &self.broker.bootstrap_servers(), "--kafka-config", &self.path("kafka.properties")]);
        command.args(flags.split_whitespace()).envs(self.token.iter().map(|token| ("RECKONER_TOKEN", token)));
        if !flags.contains("--topic") {
            command.args(["--topic", "usage"]);
        }
        if !flags.contains("--dead-letter") {
            command.args(["--dead-letter-file", &self.path("rejected.jsonl")]);
        }
        command.stdout(File::create(&stdout).expect("a file")).stderr(File::create(&stderr).expect("a file"));
        ConsumerProcess { child: command.spawn().expect("it starts"), stdout, stderr }
    }
}

/// A running `usage consume`. Dropping it kills it.
pub struct ConsumerProcess {
    child: Child,
    stdout: PathBuf,
    stderr: PathBuf,
}

impl ConsumerProcess {
    pub fn messages(&self) -> String {
        fs::read_to_string(&self.stderr).expect("text")
    }

    /// The latest report, or null before the first.
    pub fn report(&self) -> Value {
        json_lines(&self.stdout).pop().unwrap_or_default()
    }

    pub fn signal(&self, name: &str) {
        let sent = Command::new("kill").args([name, &self.child.id().to_string()]).status();
        assert!(sent.expect("kill is there").success());
    }

    /// Waits for the exit, checks its code and a part of the messages, and returns the last report.
    #[track_caller]
    pub fn expect_exit(mut self, code: i32, words: &str) -> Value {
        wait_until("the consumer exits", || self.child.try_wait().expect("it is a child").is_some());
        let (status, messages) = (self.child.wait().expect("it has exited"), self.messages());
        assert!(status.code() == Some(code) && messages.contains(words), "{status}: {messages}");
        self.report()
    }
}

impl Drop for ConsumerProcess {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
        eprintln!("{}", self.messages());
    }
}

#[track_caller]
pub fn wait_until(what: &str, mut is_true: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !is_true() {
        assert!(begun.elapsed() < PATIENCE, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The complete lines of a file that may still be growing.
fn json_lines(path: &Path) -> Vec<Value> {
    let text = fs::read_to_string(path).expect("text");
    let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}
