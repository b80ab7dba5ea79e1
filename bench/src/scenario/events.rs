//! Measures what an event with an id costs the nodes over HTTP, as most metering services send it.
//!
//! Events have random UUIDs, lie evenly over the last day and are sent in order. Their customers follow a logarithmic
//! distribution, so a few are busy and most are not. Afterwards the first batch is sent again and must be duplicates,
//! and new events from the first hour must count.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use hdrhistogram::Histogram;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_core::base::time::{DAY, SECOND, Timestamp};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::proto::{CustomerRow, ImportRequest, SetArchiveRequest};
use reckoner_server::local;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::ingest::{apply, producer_token};
use crate::nodes::{Process, RETURN_MAX, until_stable};
use crate::process;

const CATALOGUE: &str = r#"
kind: Catalogue
name: list
currency: USD
effective: 2024-09
meters: [{ id: tokens, service: llm, usage_type: tokens, scale: 0 }]
skus: [{ id: tokens, match: { service: llm }, unit: tokens, rate: "0.000002" }]
"#;

const HEADER: &str = "id,account,service,usage_type,operation,quantity,start\n";
const HEADER_WITH_PROPERTIES: &str = "id,account,service,usage_type,operation,quantity,start,properties\n";

/// Customers of one import call.
const IMPORT_ROWS: usize = 10_000;

/// Requests of `GET /healthz` that single events are compared with.
const HEALTH_CHECKS: u64 = 200_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// CloudEvents, to /v1/events
    Cloudevents,
    /// JSON rows, to /v1/usage
    Json,
    /// CSV rows, to /v1/usage
    Csv,
}

#[derive(Clone, Debug, Args)]
pub struct Options {
    #[arg(long, value_enum, default_value = "cloudevents")]
    pub format: Format,
    /// Events in all
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    pub events: u64,
    /// Events of one request; with 1, the cost is also compared with GET /healthz
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub batch: u64,
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    pub customers: u32,
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..))]
    pub connections: u64,
    /// Connections are spread over the nodes
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub nodes: u8,
    /// Kill and restart the nodes before the first batch is sent again
    #[arg(long)]
    pub restart: bool,
    /// Give each event five properties
    #[arg(long)]
    pub properties: bool,
    /// Keep the events in a usage archive in a temporary folder, and include the cost of publishing them all
    #[arg(long)]
    pub archive: bool,
}

/// Runs the scenario and prints one line of JSON.
pub async fn run(options: &Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (mut nodes, client) = start(folder.path(), options.nodes).await?;
    let begin = Timestamp(SystemClock.now().0 / SECOND * SECOND - DAY);
    set_up(&client, options.customers, begin).await?;
    let workload = Workload { options, begin, token: producer_token(&client).await? };

    let batches = options.events / options.batch;
    let events = batches * options.batch;
    let expected = json!({ "accepted": options.batch });
    if options.archive {
        let request =
            SetArchiveRequest { location: folder.path().join("archive").display().to_string(), ..Default::default() };
        client.set_archive(request).await?;
    }
    let before = cpu_seconds(&nodes);
    let (seconds, mut cpu) =
        measure(&nodes, options.connections, batches, &|at| workload.request(at, 0), &expected).await?;
    if options.archive {
        publish_all(&client, events).await?;
        cpu = cpu_seconds(&nodes) - before;
    }
    let mut report = json!({
        "events": events,
        "events_a_second": (events as f64 / seconds).round(),
        "cpu_us_an_event": (cpu / events as f64 * 1e8).round() / 1e2,
        "peak_mib": nodes.iter().filter_map(|node| process::peak_rss_bytes(node.pid())).max().map(|bytes| bytes >> 20),
        "resident_mib": nodes[0].memory_bytes()? >> 20,
    });
    if options.batch == 1 {
        let request = |_| "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n".to_owned();
        let (_, cpu) = measure(&nodes, options.connections, HEALTH_CHECKS, &request, &Value::Null).await?;
        report["cpu_us_a_health_check"] = json!((cpu / HEALTH_CHECKS as f64 * 1e8).round() / 1e2);
    }

    if options.restart {
        let all = addresses(&nodes);
        for node in &mut nodes {
            node.tell(libc::SIGKILL)?;
            node.again(&all[..all.len().min(usize::from(options.nodes - 1))])?;
        }
        until_stable(&client, nodes.len()).await?;
    }
    let duplicates = json!({ "duplicate": options.batch });
    measure(&nodes, 1, 1, &|_| workload.request(0, 0), &duplicates).await.context("the first batch, sent again")?;
    measure(&nodes, 1, 1, &|_| workload.request(0, 1), &expected).await.context("late events")?;
    // A follower may answer, and it applies a moment after its leader.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let counted: u64 = client.status().await?.shards.iter().map(|shard| shard.records).sum();
    ensure!(counted == events + options.batch, "{} events were sent and {counted} are counted", events + options.batch);
    println!("{report}");
    Ok(())
}

/// Stops the archive, which makes the shards publish their waiting rows, and checks that each event has a row.
async fn publish_all(client: &Client, events: u64) -> Result<()> {
    let (mut status, begun) = (client.stop_archive(Default::default()).await?, Instant::now());
    while status.waiting_rows > 0 {
        ensure!(begun.elapsed() < RETURN_MAX, "rows are still waiting: {status:?}");
        tokio::time::sleep(Duration::from_millis(250)).await;
        status = client.show_archive(Default::default()).await?;
    }
    ensure!(status.published_rows == events, "{events} events were sent and {} are archived", status.published_rows);
    Ok(())
}

pub(super) fn cpu_seconds(nodes: &[Process]) -> f64 {
    nodes.iter().filter_map(|node| process::cpu_seconds(node.pid())).sum()
}

/// Starts a cluster with a process for each node.
pub(super) async fn start(folder: &Path, count: u8) -> Result<(Vec<Process>, Client)> {
    let mut nodes = Vec::new();
    for at in 0..count {
        nodes.push(Process::start(folder.join(format!("node-{at}")), "127.0.0.1:0", &addresses(&nodes))?);
    }
    let client =
        Client::connect(&addresses(&nodes), ClientConfig { deadline: RETURN_MAX, ..local::administrator() }).await?;
    until_stable(&client, nodes.len()).await?;
    Ok((nodes, client))
}

fn addresses(nodes: &[Process]) -> Vec<String> {
    nodes.iter().map(|node| node.address.clone()).collect()
}

async fn set_up(client: &Client, customers: u32, begin: Timestamp) -> Result<()> {
    apply(client, "events", CATALOGUE.to_owned()).await?;
    for first in (0..customers).step_by(IMPORT_ROWS) {
        let row = |number: u32| CustomerRow { customer: format!("c{number}"), ..CustomerRow::default() };
        let (rows, since) = ((first..customers).take(IMPORT_ROWS).map(row).collect(), format!("{}-01", begin.cycle()));
        let request =
            ImportRequest { catalogue: "list".into(), close: "manual".into(), since, rows, ..Default::default() };
        ensure!(client.import(request).await?.refused == 0, "customers were rejected");
    }
    Ok(())
}

struct Workload<'o> {
    options: &'o Options,
    begin: Timestamp,
    token: String,
}

impl Workload<'_> {
    /// The request with this number. Another `salt` gives other events of the same time.
    fn request(&self, number: u64, salt: u64) -> String {
        let Options { format, events, batch, customers, properties, .. } = *self.options;
        let mut random = SmallRng::seed_from_u64(number * 2 + salt);
        let time = Timestamp(self.begin.0 + (86_400 * number * batch / events) as i64 * SECOND).to_string();
        let (path, kind, head, separator, tail) = match format {
            Format::Cloudevents if batch == 1 => ("events?", "application/cloudevents+json", "", "", ""),
            Format::Cloudevents => ("events?", "application/cloudevents-batch+json", "[", ",", "]"),
            Format::Json => ("usage?", "application/json", r#"{"producer":"gateway","rows":["#, ",", "]}"),
            Format::Csv if properties => ("usage?producer=gateway&", "text/csv", HEADER_WITH_PROPERTIES, "\n", "\n"),
            Format::Csv => ("usage?producer=gateway&", "text/csv", HEADER, "\n", "\n"),
        };

        let mut body = String::from(head);
        for at in 0..batch {
            let id = uuid::Builder::from_random_bytes(random.random()).into_uuid();
            let customer = f64::from(customers).powf(random.random()) as u32 - 1;
            let (quantity, model) = (random.random_range(1..4_000), random.random_range(0..3));
            body.push_str(if at == 0 { "" } else { separator });
            let more = if properties { properties_of(format, &mut random) } else { String::new() };
            let written = match format {
                Format::Cloudevents => write!(
                    body,
                    r#"{{"specversion":"1.0","source":"gateway","id":"{id}","type":"tokens","subject":"c{customer}","time":"{time}","data":{{"quantity":{quantity},"operation":"model-{model}"{more}}}}}"#
                ),
                Format::Json => write!(
                    body,
                    r#"{{"id":"{id}","account":"c{customer}","service":"llm","usage_type":"tokens","operation":"model-{model}","quantity":{quantity},"start":"{time}"{more}}}"#
                ),
                Format::Csv => write!(body, "{id},c{customer},llm,tokens,model-{model},{quantity},{time}{more}"),
            };
            written.expect("a string takes any text");
        }
        let (token, length) = (&self.token, body.len() + tail.len());
        format!(
            "POST /v1/{path}verdicts=problems HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\
             content-type: {kind}\r\ncontent-length: {length}\r\n\r\n{body}{tail}"
        )
    }
}

/// Five properties of about 80 bytes, as the text that follows an event's other fields.
fn properties_of(format: Format, random: &mut SmallRng) -> String {
    let (user, latency) = (random.random_range(0..100_000), random.random_range(5..3_000));
    let (build, is_cached) = (random.random_range(40..44), random.random_bool(0.3));
    let path = ["chat", "embed", "batch"][random.random_range(0..3)];
    let members =
        format!(r#""user":"u{user}","path":"/v1/{path}","build":{build},"latency_ms":{latency},"cached":{is_cached}"#);
    match format {
        Format::Cloudevents => format!(",{members}"),
        Format::Json => format!(r#","properties":{{{members}}}"#),
        Format::Csv => format!(",\"{{{}}}\"", members.replace('"', "\"\"")),
    }
}

/// Sends `count` requests and checks the `counts` of each response. Returns the elapsed seconds, and the processor
/// seconds of all nodes.
pub(super) async fn measure(
    nodes: &[Process],
    connections: u64,
    count: u64,
    request: &dyn Fn(u64) -> String,
    expected: &Value,
) -> Result<(f64, f64)> {
    let is_right = |body: &str| {
        expected.is_null() || serde_json::from_str::<Value>(body).is_ok_and(|reply| reply["counts"] == *expected)
    };
    measure_each(nodes, (connections, count), request, &is_right).await.map(|(seconds, cpu, _)| (seconds, cpu))
}

/// The same with any check. Also returns the latencies in microseconds.
pub(super) async fn measure_each(
    nodes: &[Process],
    (connections, count): (u64, u64),
    request: &dyn Fn(u64) -> String,
    is_right: &dyn Fn(&str) -> bool,
) -> Result<(f64, f64, Histogram<u64>)> {
    let cpu = || cpu_seconds(nodes);
    let connection = |(first, node): (u64, &Process)| {
        let address = node.address.clone();
        async move {
            let mut stream = BufReader::new(TcpStream::connect(address).await?);
            stream.get_ref().set_nodelay(true)?;
            let mut waits = Histogram::<u64>::new(3)?;
            for number in (first..count).step_by(connections as usize) {
                let (request, sent) = (request(number), Instant::now());
                let body = call(&mut stream, &request).await?;
                waits.record(sent.elapsed().as_micros() as u64)?;
                ensure!(is_right(&body), "request {number}: {body:.500}");
            }
            Ok(waits)
        }
    };
    let (before, begun) = (cpu(), Instant::now());
    let waits = try_join_all((0..connections).zip(nodes.iter().cycle()).map(connection)).await?;
    Ok((begun.elapsed().as_secs_f64(), cpu() - before, waits.into_iter().sum()))
}

/// The body of a response, which must be a success.
async fn call(stream: &mut BufReader<TcpStream>, request: &str) -> Result<String> {
    stream.write_all(request.as_bytes()).await?;
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the node has closed the connection");
    }
    let length =
        head.lines().find_map(|line| line.strip_prefix("content-length: ")).context("a response has no length")?;
    let mut body = vec![0; length.parse()?];
    stream.read_exact(&mut body).await?;
    let body = String::from_utf8(body)?;
    ensure!(head.starts_with("HTTP/1.1 20"), "the node responds with {head}{body:.500}");
    Ok(body)
}
