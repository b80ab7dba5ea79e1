//! `usage consume` between a broker and a node: kills, rebalances, dead letters, retention and restores.
//!
//! Record `n` has the quantity `20 n`, so records 1 to `n` add up to `10 n (n + 1)`.

use std::ops::RangeInclusive;

use rdkafka::message::{Headers as _, Message as _, OwnedMessage};
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use serde_json::{Value, json};

use super::kafka_harness::{CLASSIC_GROUPS, ConsumerProcess, MODERN_GROUPS, TestRecord, World, wait_until};
use super::run;

const TIME: &str = "2023-11-16T18:00:00Z";

fn total_of(last: u64) -> (u64, u64) {
    (last, 10 * last * (last + 1))
}

fn bytes(value: impl Into<Vec<u8>>) -> TestRecord {
    TestRecord { value: Some(value.into()), ..TestRecord::default() }
}

fn row(id: Option<String>, account: &str, quantity: u64) -> TestRecord {
    let (service, usage_type) = ("prompt", "input-tokens");
    let row = json!({
        "id": id, "account": account, "service": service, "usage_type": usage_type, "quantity": quantity, "start": TIME,
    });
    bytes(row.to_string())
}

fn event(id: u64, source: &str, quantity: u64) -> TestRecord {
    let event = json!({
        "specversion": "1.0", "id": id.to_string(), "source": source, "type": "input-tokens", "subject": "chat",
        "time": TIME, "data": {"quantity": quantity},
    });
    TestRecord { headers: vec![("content-type", "application/cloudevents+json".into())], ..bytes(event.to_string()) }
}

/// Records in each of the four forms, spread over the partitions.
fn numbered(numbers: RangeInclusive<u64>, partitions: u64) -> impl Iterator<Item = TestRecord> {
    numbers.map(move |n| {
        let record = match n % 4 {
            0 => row(None, "chat", 20 * n),
            1 => row(Some(n.to_string()), "search", 20 * n),
            2 => event(n, "web", 20 * n),
            _ => {
                let id = n.to_string();
                let names = ["ce_specversion", "ce_id", "ce_source", "ce_type", "ce_subject", "ce_time"];
                let values = ["1.0", &id, "web", "input-tokens", "docs", TIME].map(String::from);
                let headers = names.into_iter().zip(values).collect();
                TestRecord { headers, ..bytes(json!({"quantity": 20 * n}).to_string()) }
            }
        };
        TestRecord { partition: (n % partitions) as i32, ..record }
    })
}

fn counts(report: &Value) -> [u64; 4] {
    ["accepted", "duplicate", "rejected", "tombstones"].map(|name| report[name].as_u64().expect("a count"))
}

fn header(message: &OwnedMessage, name: &str) -> String {
    let value = message.headers().expect("headers").iter().find(|header| header.key == name).and_then(|own| own.value);
    String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
}

#[test]
fn a_kill_or_a_rebalance_changes_no_amount() {
    let mut world = World::new(3, CLASSIC_GROUPS);

    // One consumer is killed after its records were counted and before their offsets were committed.
    let busy = RDKafkaRespErr::RD_KAFKA_RESP_ERR_REBALANCE_IN_PROGRESS;
    world.broker.request_errors(RDKafkaApiKey::OffsetCommit, &[busy; 500]);
    let consumers = [(); 3].map(|()| world.consume("--batch-records 50"));
    world.produce("gzip", numbered(1..=300, 3));
    world.produce("snappy", numbered(301..=600, 3));
    let has_counted = |consumer: &ConsumerProcess| {
        let report = consumer.report();
        report["lag"] == 0 && report["partitions"].as_array().is_some_and(|own| own.len() == 1)
    };
    wait_until("each consumer has counted one partition", || consumers.iter().all(has_counted));
    let [killed, frozen, survivor] = consumers;
    drop(killed);
    assert_eq!((world.usage("lumen"), world.committed()), (total_of(600), 0));
    world.broker.clear_request_errors(RDKafkaApiKey::OffsetCommit);

    // The node is killed as more records arrive. Each partition then has 500, of which at most 300 have a verdict.
    world.produce("lz4", numbered(601..=900, 3));
    world.kill_node();
    world.produce("zstd", numbered(901..=1_500, 3));
    wait_until("the lag shows", || frozen.report()["partitions"][0]["end"] == 500);
    let report = frozen.report();
    let offset = report["partitions"][0]["offset"].as_i64().expect("a number");
    assert!(offset <= 300 && report["partitions"][0]["lag"] == 500 - offset, "{report}");
    assert!(world.committed() <= 900);

    // Another consumer loses its partition in the middle of a batch, and sends that batch after the new owner.
    frozen.signal("-STOP");
    world.start_node("node");
    world.produce("none", numbered(1_501..=2_000, 3));
    wait_until("the last consumer has committed everything", || world.committed() == 2_000);
    frozen.signal("-TERM");
    frozen.signal("-CONT");
    survivor.signal("-TERM");
    for consumer in [frozen, survivor] {
        let report = consumer.expect_exit(0, "");
        assert!(report["final"] == true && report["rejected"] == 0, "{report}");
    }
    assert_eq!(world.usage("lumen"), total_of(2_000));
    assert_eq!(world.dead_letters_in_file(), [] as [Value; 0]);

    // 40.02 million tokens: 5 at 2.50, 10 at 2.00 and 25.02 at 1.50 are 12.50 + 20.00 + 37.53.
    let estimate = world.server.good(&["bills", "estimate", "--customer", "lumen", "--cycle", "2023-11", "-o", "json"]);
    assert!(estimate.contains("\"70.03\""), "{estimate}");
}

#[test]
fn final_rejections_go_to_the_file_and_rate_limits_do_not() {
    let mut world = World::new(1, MODERN_GROUPS);
    let create = "token create kafka --role producer --producer kafka --producer web* --records-per-second 200";
    world.token = Some(world.server.good(&create.split(' ').collect::<Vec<_>>()).trim().to_owned());
    let bad = [
        row(None, "nobody", 1),
        bytes("{\"account\":"),
        bytes(*b"\xff\xfe"),
        bytes(vec![b' '; (1 << 20) + 1]),
        event(1, "forged", 1),
        event(2, "web", 1),
    ];
    // Offsets 0 to 3 are good, 4 to 9 bad and 10 a tombstone. Then come a repeat and events from 70 sources.
    let others = [TestRecord::default(), event(2, "web", 40)];
    let sources = (5..=74).map(|n| event(n, &format!("web-{n}"), 20 * n));
    let all = numbered(1..=4, 1).chain(bad).chain(others).chain(sources).chain(numbered(75..=800, 1));
    world.produce("none", all);

    // The request with the last 370 events is almost two seconds' worth, so the rows after it have to wait.
    let consumer = world.consume("--until-end");
    let report = consumer.expect_exit(1, "retrying: RATE_LIMITED");
    assert_eq!((counts(&report), &report["lag"]), ([800, 1, 6, 1], &json!(0)));
    assert_eq!((world.usage("lumen"), world.committed()), (total_of(800), 808));

    let letters = world.dead_letters_in_file();
    let reasons: Vec<Value> = letters.iter().map(|letter| json!([letter["offset"], letter["reason"]])).collect();
    let expected = ["UNKNOWN_ACCOUNT", "UNREADABLE", "UNREADABLE", "UNREADABLE", "FORBIDDEN", "ID_REUSED"];
    assert_eq!(reasons, (4..).zip(expected).map(|pair| json!(pair)).collect::<Vec<_>>());
    assert_eq!((&letters[1]["value"], &letters[2]["value_base64"]), (&json!("{\"account\":"), &json!("//4=")));
}

#[test]
fn dead_letters_are_stored_before_the_commit_and_count_once_when_replayed() {
    let world = World::new(1, MODERN_GROUPS);
    let early = row(None, "nova", 7);
    world.produce("none", [row(None, "chat", 5), early.clone(), row(None, "chat", 5)]);
    world.consume("--until-end --dead-letter-topic usage").expect_exit(1, "must be another topic");

    // The dead letter cannot be written, so the offset stays.
    const FLAGS: &str = "--until-end --dead-letter-topic rejected";
    let denied = RDKafkaRespErr::RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    world.broker.request_errors(RDKafkaApiKey::Produce, &[denied; 10]);
    world.consume(FLAGS).expect_exit(1, "cannot write to the dead-letter topic");
    assert_eq!((world.committed(), world.dead_letters_in_topic().len()), (0, 0));
    world.broker.clear_request_errors(RDKafkaApiKey::Produce);

    // Equal rows at two offsets are two records. A second group writes the dead letter again, as a kill would.
    assert_eq!(counts(&world.consume(FLAGS).expect_exit(1, "1 record rejected")), [0, 2, 1, 0]);
    world.consume(&format!("{FLAGS} --group other")).expect_exit(1, "1 record rejected");
    assert_eq!((world.usage("lumen"), world.committed()), ((2, 10), 3));
    let letters = world.dead_letters_in_topic();
    assert_eq!(letters.len(), 2);
    for letter in &letters {
        assert_eq!((letter.key(), letter.payload()), (Some(&b"key"[..]), early.value.as_deref()));
        let headers = ["reckoner-reason", "reckoner-topic", "reckoner-offset"].map(|name| header(letter, name));
        assert_eq!(headers, ["UNKNOWN_ACCOUNT", "usage", "1"]);
    }

    let nova = "kind: Hierarchy\ncustomer: nova\ncatalogue: llm-tokens\ncycles: { first: 2023-11, close: manual }\n";
    std::fs::write(world.path("nova.yaml"), nova).expect("written");
    world.server.good(&["apply", "-f", &world.path("nova.yaml")]);
    assert_eq!(counts(&world.consume("--until-end --topic rejected --group replay").expect_exit(0, "")), [1, 1, 0, 0]);
    assert_eq!(world.usage("nova"), (1, 7));

    // A record that the dead-letter topic finds too large leaves its position there.
    world.produce("none", [bytes("no JSON")]);
    world.broker.request_errors(RDKafkaApiKey::Produce, &[RDKafkaRespErr::RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE; 2]);
    world.consume(FLAGS).expect_exit(1, "is too large for the topic");
    let letter = &world.dead_letters_in_topic()[2];
    assert_eq!(["reckoner-offset", "reckoner-omitted"].map(|name| header(letter, name)), ["3", "true"]);
}

#[test]
fn retention_that_passes_the_position_stops_the_consumer() {
    let world = World::new(1, MODERN_GROUPS);
    world.produce("none", numbered(1..=10, 1));
    let running = world.consume("");
    wait_until("the first records are committed", || world.committed() == 10);

    // The broker keeps 5 MiB of a partition, so these records push out the first of them.
    running.signal("-STOP");
    let padded = numbered(11..=20, 1).map(|mut record| {
        record.headers.push(("padding", " ".repeat(900_000)));
        record
    });
    std::thread::sleep(std::time::Duration::from_millis(100)); // the fetch under way ends empty
    world.produce("none", padded);
    let first = world.first_offset() as u64;
    assert!(first > 10);
    running.signal("-CONT");
    running.expect_exit(1, "retention has passed the consumer's position");

    world.consume("--until-end").expect_exit(1, &format!("offsets 10 to {} were deleted", first - 1));
    assert_eq!((world.usage("lumen"), world.committed()), (total_of(10), 10));

    // The record at offset `first` has the number `first + 1`.
    world.consume("--until-end --accept-data-loss").expect_exit(0, "continuing at offset");
    assert_eq!(world.usage("lumen"), (30 - first, total_of(10).1 + total_of(20).1 - total_of(first).1));
}

#[test]
fn a_restore_stops_the_consumer_until_it_is_rewound() {
    let mut world = World::new(2, MODERN_GROUPS);
    let running = world.consume("");
    world.produce("none", numbered(1..=40, 2));
    wait_until("the first records are committed", || world.committed() == 40);
    world.server.good(&["cluster", "backup", "--to", &world.path("backup")]);
    world.produce("none", numbered(41..=100, 2));
    wait_until("the later records are committed", || world.committed() == 100);

    world.kill_node();
    let (from, to, address) = (world.path("backup"), world.path("restored"), world.server.address.clone());
    let restore = run(&["node", "restore", "--from", &from, "--data-dir", &to, "--advertise", &address]);
    assert_eq!(restore.code, 0, "{}", restore.stderr);
    world.start_node("restored");
    assert_eq!(world.usage("lumen"), total_of(40));

    // Neither the running consumer nor a new one moves the offsets.
    world.produce("none", numbered(101..=101, 2));
    running.expect_exit(1, "the cluster was restored");
    world.consume("--until-end").expect_exit(1, "--rewind-to");
    assert_eq!(world.committed(), 100);

    world.consume("--until-end --rewind-to earliest").expect_exit(0, "from offset 50 to 0");
    assert_eq!((world.usage("lumen"), world.committed()), (total_of(101), 101));

    // The offsets now name the restored cluster, so the flag has no further effect.
    assert_eq!(counts(&world.consume("--until-end --rewind-to earliest").expect_exit(0, "")), [0; 4]);
    world.consume("--until-end --producer other").expect_exit(1, "would count twice");
}
