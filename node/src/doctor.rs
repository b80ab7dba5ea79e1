//! `reckoner doctor`: whether a node would serve well with these settings on this machine. It changes nothing, and it
//! may run beside the node.

use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, Instant};

use reckoner_cli::Exit;
use reckoner_cli::output::Out;
use reckoner_cluster::peers::cluster_time::APART_MAX;
use reckoner_raft::store::disk::Room;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_runtime::config::{Config, Flags};
use reckoner_runtime::datadir::DataDir;
use reckoner_runtime::host::{memory, process};
use reckoner_runtime::internal::HelloRequest;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::net::CONNECTIONS_MAX;
use reckoner_runtime::tls;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::{Error, NO_CLUSTER};
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use serde::Serialize;
use tonic_types::StatusExt as _;

/// Flushes that are timed; every acknowledgement waits for one.
const FLUSHES: usize = 50;

/// A slower flush is felt by producers; a slower round trip by every write of a cluster.
const FLUSH_MAX: Duration = Duration::from_millis(20);
const ROUND_TRIP_MAX: Duration = Duration::from_millis(50);

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const GIB: f64 = (1_u64 << 30) as f64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Grade {
    Ok,
    Warning,
    Failure,
}

#[derive(Serialize)]
struct Check {
    check: String,
    result: Grade,
    detail: String,
}

/// Prints all checks. Exit 0 where all is well, 3 with warnings, 1 where the node would not serve.
pub async fn run(file: Option<&Path>, flags: Flags, out: &Out) -> Exit {
    let checks = match Config::load(file, flags) {
        Ok(config) => check_all(&config).await,
        Err(bad) => vec![Check::new("settings", Grade::Failure, bad.to_string())],
    };
    if out.is_json() {
        out.json(&serde_json::json!({ "checks": checks }));
    }
    for Check { check, result, detail } in &checks {
        out.line(&format!("{:<8}{check}: {detail}", ["ok", "warning", "FAILURE"][*result as usize]));
    }
    match checks.iter().map(|check| check.result).max() {
        Some(Grade::Failure) => Exit::Failed,
        Some(Grade::Warning) => Exit::Degraded,
        Some(Grade::Ok) | None => Exit::Ok,
    }
}

impl Check {
    fn new(check: &str, result: Grade, detail: String) -> Check {
        Check { check: check.to_owned(), result, detail }
    }

    /// A warning with its remedy unless all is well.
    fn unless(is_well: bool, check: &str, found: String, remedy: &str) -> Check {
        if is_well {
            Check::new(check, Grade::Ok, found)
        } else {
            Check::new(check, Grade::Warning, format!("{found}; {remedy}"))
        }
    }
}

async fn check_all(config: &Config) -> Vec<Check> {
    let mut checks =
        vec![Check::new("settings", Grade::Ok, "the settings are valid and consistent".to_owned()), port(config)];
    let unwritable = |error| format!("cannot write to {}: {error}", config.data_dir.display());
    let disk = DataDir::check_release(&config.data_dir).map_err(|error| error.to_string());
    let disk = disk.and_then(|()| self::disk(config).map_err(unwritable));
    let disk = disk.unwrap_or_else(|why| vec![Check::new("disk", Grade::Failure, why)]);
    checks.extend(disk.into_iter().chain(limits(config)));

    let clock = std::sync::Arc::new(SystemClock);
    let secret = config.secret().and_then(|secret| tls::server(config, &config.listen, &secret, clock).map(|_| secret));
    match secret {
        Err(bad) => checks.push(Check::new("secret", Grade::Failure, bad.to_string())),
        Ok(secret) => {
            checks.push(Check::new(
                "secret",
                Grade::Ok,
                format!("the fingerprint of the cluster's certificate authority is {}", secret.fingerprint()),
            ));
            let others = config.join.iter().chain(config.members.iter().map(|member| &member.address));
            if others.clone().next().is_none() {
                let detail = "the other nodes were not checked, because --join lists no nodes; run 'reckoner \
                    cluster status' to check a running cluster";
                checks.push(Check::new("other nodes", Grade::Ok, detail.to_owned()));
            }
            for address in others {
                checks.extend(peer(address, &secret).await);
            }
        }
    }
    checks
}

fn port(config: &Config) -> Check {
    let address = &config.listen;
    match std::net::TcpListener::bind(address) {
        Ok(_) => Check::new("port", Grade::Ok, format!("{address} is free")),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Check::new(
            "port",
            Grade::Ok,
            format!("{address} is in use, which is expected if the node is already running"),
        ),
        Err(error) => Check::new(
            "port",
            Grade::Failure,
            format!("cannot listen on {address}: {error}; choose another address with --listen"),
        ),
    }
}

/// Times flushes in the data directory, or where it would be made.
fn disk(config: &Config) -> io::Result<Vec<Check>> {
    let path = std::path::absolute(&config.data_dir)?;
    let folder = path.ancestors().find(|folder| folder.exists()).unwrap_or(&path);
    let (mut file, mut took) = (tempfile::tempfile_in(folder)?, Vec::new());
    for _ in 0..FLUSHES {
        let begun = Instant::now();
        file.write_all(&[0; 4_096]).and_then(|()| file.sync_data())?;
        took.push(begun.elapsed());
    }
    took.sort_unstable();
    let (median, worst, space) = (took[FLUSHES / 2], took[FLUSHES - 1], Room::of(folder, 0).space()?);
    let free = format!("{:.1} of {:.1} GiB are free", space.free as f64 / GIB, space.total as f64 / GIB);
    Ok(vec![
        Check::unless(
            median <= FLUSH_MAX,
            "flush",
            format!("median latency {median:.1?}, maximum {worst:.1?}"),
            "use a faster disk",
        ),
        Check::unless(space.free > space.total / 10, "disk", free, "free up disk space"),
    ])
}

fn limits(config: &Config) -> impl Iterator<Item = Check> {
    let memory = memory::limit(config.memory_max_bytes).map(|bytes| {
        let found = format!("the node may use {:.1} GiB", bytes as f64 / GIB);
        Check::unless(
            bytes > config.ids_bytes_max,
            "memory",
            found,
            "the record ids kept for deduplication can fill all of the node's memory; add memory, or lower \
             `ids_bytes_max`",
        )
    });
    let files =
        process::metrics().into_iter().flatten().find(|(name, ..)| *name == "process_max_fds").map(|(.., most)| {
            let remedy = format!("raise the limit to {} (ulimit -n, LimitNOFILE)", 2 * CONNECTIONS_MAX);
            Check::unless(
                most >= 2.0 * CONNECTIONS_MAX as f64,
                "files",
                format!("the limit on open files is {most}"),
                &remedy,
            )
        });
    memory.into_iter().chain(files)
}

/// Greets another node as a node does. The second greeting is timed: the first one makes the connection.
async fn peer(address: &str, secret: &Secret) -> Vec<Check> {
    let name = format!("node {address}");
    let client = Client::lazy(&[address.to_owned()], Credentials::Node(secret.clone()).into());
    let stub = match client.and_then(|client| client.routes().stub(address)) {
        Ok(stub) => stub,
        Err(error) => return vec![Check::new(&name, Grade::Failure, error.to_string())],
    };
    let greet = async || {
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, stub.unary(internal::HELLO, HelloRequest {})).await;
        answer.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("the node did not respond")))
    };
    if let Err(status) = greet().await {
        return vec![match status.get_details_error_info() {
            Some(info) if info.reason == NO_CLUSTER => {
                Check::new(&name, Grade::Ok, "the node is waiting to join or initialise a cluster".into())
            }
            _ => Check::new(&name, Grade::Warning, Error::from_status(&status).to_string()),
        }];
    }
    let (before, begun) = (SystemClock.now().0, Instant::now());
    let Ok(reply) = greet().await else {
        return vec![Check::new(&name, Grade::Warning, "the node stopped responding".into())];
    };
    let way = begun.elapsed();
    let apart = Duration::from_nanos(reply.now_ns.abs_diff(before + way.as_nanos() as i64 / 2));
    vec![
        Check::unless(
            way <= ROUND_TRIP_MAX,
            &name,
            format!("runs version {}, round-trip time {way:.1?}", reply.version),
            "reduce the network latency between the nodes",
        ),
        Check::unless(
            apart <= APART_MAX / 5,
            "clock",
            format!("differs by {apart:.1?} from the clock of {address}"),
            "run NTP on both machines",
        ),
    ]
}
