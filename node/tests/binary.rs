//! The binary `reckoner` as a user meets it: its exit codes, its words, a whole cycle by the quickstart's files, and an
//! orderly stop by a signal.

#[path = "binary/files.rs"]
mod files;
#[cfg(feature = "kafka")]
#[path = "binary/kafka.rs"]
mod kafka;
#[cfg(feature = "kafka")]
#[path = "binary/kafka_harness.rs"]
mod kafka_harness;
#[path = "../../tests/support/skip.rs"]
mod skip;

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Everything has to happen within this, on a machine with other work.
const PATIENCE: Duration = Duration::from_secs(60);

/// What a verb came to.
struct VerbResult {
    code: i32,
    stdout: String,
    stderr: String,
}

fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_reckoner"));
    command.stdin(Stdio::null()).env_remove("RECKONER_ENDPOINT").env_remove("RECKONER_TOKEN");
    command.env("XDG_CONFIG_HOME", env!("CARGO_TARGET_TMPDIR"));
    command
}

fn run(arguments: &[&str]) -> VerbResult {
    let output = program().args(arguments).output().expect("it starts");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("it speaks UTF-8");
    VerbResult { code: output.status.code().unwrap_or(-1), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// A server of this test's own; killed when dropped, by its own id.
struct Server {
    child: Child,
    address: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Server {
    fn start(folder: &Path) -> Server {
        Server::start_at(folder, "127.0.0.1:0")
    }

    fn start_at(folder: &Path, address: &str) -> Server {
        let mut command = program();
        command.arg("serve").arg("--data-dir").arg(folder).args(["--listen", address]);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
        let mut line = String::new();
        let stdout = child.stdout.take().expect("it is piped");
        BufReader::new(stdout).read_line(&mut line).expect("it says where it listens");
        let address = line.trim().rsplit(' ').next().unwrap_or_default().to_owned();
        Server { child, address }
    }

    /// Runs a verb against it, again while it is not ready yet.
    fn ask(&self, arguments: &[&str]) -> VerbResult {
        let begin = Instant::now();
        let all: Vec<&str> = ["--endpoint", &self.address].into_iter().chain(arguments.iter().copied()).collect();
        loop {
            let came = run(&all);
            if came.code != 4 || begin.elapsed() > PATIENCE {
                return came;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// A token that can read the metrics.
    fn auditor(&self) -> String {
        self.good(&["token", "create", "scraper", "--role", "auditor"]).trim().to_owned()
    }

    /// What a page answers over plain HTTP, headers included.
    fn page(&self, path: &str, token: &str) -> String {
        let mut stream = std::net::TcpStream::connect(&self.address).expect("it listens");
        let request =
            format!("GET {path} HTTP/1.1\r\nhost: test\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it listens");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers with text");
        answer
    }

    /// The output of a verb that has to succeed.
    fn good(&self, arguments: &[&str]) -> String {
        let VerbResult { code, stdout, stderr } = self.ask(arguments);
        assert_eq!(code, 0, "{arguments:?}: {stdout}{stderr}");
        stdout
    }

    /// Asks it to stop as an operator does, and waits; the exit code.
    fn stop(mut self) -> Option<i32> {
        let told = Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status();
        assert!(told.expect("kill is there").success());
        let begin = Instant::now();
        while begin.elapsed() < PATIENCE {
            if let Some(status) = self.child.try_wait().expect("it is a child") {
                return status.code();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        None
    }
}

#[test]
fn exit_codes_and_words() {
    fn check(arguments: &[&str], code: i32, words: &str) {
        let came = run(arguments);
        assert_eq!(came.code, code, "{arguments:?}: {}{}", came.stdout, came.stderr);
        assert!(came.stderr.contains(words), "{arguments:?} should say '{words}': {}", came.stderr);
    }
    let folder = tempfile::tempdir().expect("a folder");
    let at = |name: &str| folder.path().join(name).to_string_lossy().into_owned();
    let misspelt = at("misspelt.yaml");
    let meter = "  - { id: a, service: s, usage_type: u, scal: 3 }\n";
    let head = "kind: Catalogue\nname: x\ncurrency: USD\neffective: 2026-09\nmeters:\n";
    std::fs::write(&misspelt, format!("{head}{meter}")).expect("written");
    check(&["nonsense"], 64, "unrecognized subcommand");
    check(&["bills", "estimate"], 64, "--customer");
    check(&["validate", "-f", &misspelt], 1, "did you mean 'scale'?");
    check(&["validate", "-f", &at("none.yaml")], 1, "cannot read");
    check(&["serve", "--data-dir", &at("open"), "--listen", "192.0.2.1:1", "--join", "a:1"], 1, "--secret");
    // A port on which nobody listens any more.
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").and_then(|socket| socket.local_addr()).expect("a port");
    check(&["--endpoint", &nobody.to_string(), "--timeout", "1", "cluster", "status"], 4, "");
}

#[cfg(not(feature = "kafka"))]
#[test]
fn a_binary_without_kafka_says_how_to_get_one() {
    let came = run(&["usage", "consume", "--brokers", "127.0.0.1:1", "--topic", "a", "--dead-letter-topic", "b"]);
    assert_eq!(came.code, 1);
    assert!(came.stderr.contains("--features kafka"), "{}", came.stderr);
}

#[test]
fn the_quickstart_by_hand_and_an_orderly_stop() {
    const JSON: &[&str] = &["-o", "json"];
    const CYCLE: &[&str] = &["--customer", "acme", "--cycle", "2026-09"];
    let folder = tempfile::tempdir().expect("a folder");
    let server = Server::start(folder.path());
    let documents: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/quickstart");
    let usage = documents.join("usage.jsonl").to_string_lossy().into_owned();
    let documents = documents.to_string_lossy().into_owned();
    server.good(&["validate", "-f", &documents]);
    server.good(&["cluster", "status", "--wait", "1"]);
    let token = server.auditor();
    assert!(server.page("/healthz", "").starts_with("HTTP/1.1 200"), "{}", server.page("/healthz", ""));
    assert!(server.page("/readyz", &token).ends_with("ready\n"), "{}", server.page("/readyz", &token));
    server.good(&["apply", "-f", &documents]);
    let push = [&["usage", "push", "-f", &usage], JSON].concat();
    let of = |text: &str, field: &str| {
        let report: serde_json::Value = serde_json::from_str(text).expect("JSON");
        report[field].as_u64()
    };
    assert_eq!(of(&server.good(&push), "accepted"), Some(8));
    assert_eq!(of(&server.good(&push), "duplicate"), Some(8));
    // Another file with the same records, of which one has changed: it is told by its line, and nothing counts again.
    let changed = folder.path().join("changed.jsonl").to_string_lossy().into_owned();
    let text = std::fs::read_to_string(&usage).expect("it is there");
    std::fs::write(&changed, format!("\n{}", text.replacen("\"quantity\": \"1", "\"quantity\": \"2", 1)))
        .expect("written");
    let came = server.ask(&[&["usage", "push", "-f", &changed], JSON].concat());
    let report: serde_json::Value = serde_json::from_str(&came.stdout).expect("JSON");
    assert_eq!((came.code, of(&came.stdout, "duplicate")), (1, Some(7)), "{report}");
    assert_eq!((&report["problems"][0]["line"], &report["problems"][0]["reason"]), (&2.into(), &"ID_REUSED".into()));
    let metrics = server.page("/metrics", &token);
    for line in ["reckoner_ready 1", "reckoner_usage_records_total ", "reckoner_group_leads{shard=\"1\"} 1"] {
        assert!(metrics.contains(line), "'{line}' in {metrics}");
    }
    // 26.64 is computed by hand in the example's README.
    let estimate = server.good(&[&["bills", "estimate"], CYCLE, JSON].concat());
    assert!(estimate.contains("\"26.64\""), "{estimate}");
    server.good(&[&["cycles", "close"], CYCLE].concat());
    let show = [&["bills", "show"], CYCLE, JSON].concat();
    let shown = server.good(&show);
    assert!(shown.contains("acme-0001") && shown.contains("\"26.64\""), "{shown}");
    assert_eq!(server.stop(), Some(0), "a signal stops it in order");

    let server = Server::start(folder.path());
    assert_eq!(server.good(&show), shown, "the bill is the same after a restart");
    assert_eq!(server.stop(), Some(0));
}

/// A file system of 160 MB; it goes when dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// None, with the reason printed, where it may not be mounted.
    fn mount() -> Option<SmallDisk> {
        let folder = tempfile::tempdir().expect("a folder");
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=160m", "tmpfs"]).arg(folder.path()).output();
        let why = match mounted {
            Ok(output) if output.status.success() => return Some(SmallDisk(folder)),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        skip::missing_tool(&format!("a tmpfs cannot be mounted: {why}"));
        None
    }

    /// Takes all that is free, and what the node gives back meanwhile, until it is dropped.
    fn fill(&self) -> FillingDisk {
        let (path, stop) = (self.0.path().join("filler"), Arc::new(AtomicBool::new(false)));
        let (name, stopped) = (path.clone(), stop.clone());
        let thread = std::thread::spawn(move || {
            let mut filler = std::fs::File::create(name).expect("a file");
            while !stopped.load(Ordering::Relaxed) {
                while filler.write_all(&[1; 4_096]).is_ok() {}
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        FillingDisk { path, stop, thread: Some(thread) }
    }
}

struct FillingDisk {
    path: PathBuf,
    stop: Arc<AtomicBool>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl Drop for FillingDisk {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.take().map(std::thread::JoinHandle::join);
        std::fs::remove_file(&self.path).expect("removed");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

#[test]
fn a_disk_that_fills_up_stops_nobody_for_longer_than_that() {
    let Some(disk) = SmallDisk::mount() else { return };
    let server = Server::start(&disk.0.path().join("data"));
    let documents = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/quickstart");
    let records = std::fs::read_to_string(documents.join("usage.jsonl")).expect("usage");
    let documents = documents.to_string_lossy().into_owned();
    server.good(&["apply", "-f", &documents]);
    let (elsewhere, token) = (tempfile::tempdir().expect("a folder"), server.auditor());
    // What is known already needs no room.
    let new_usage = |round: u32| {
        let file = elsewhere.path().join(format!("{round}.jsonl"));
        std::fs::write(&file, records.replace("\"r-", &format!("\"{round}-"))).expect("written");
        file.to_string_lossy().into_owned()
    };
    for round in 0..3 {
        let usage = new_usage(round);
        let filling = disk.fill();
        let begin = Instant::now();
        // It looks some times a second.
        while !server.page("/metrics", &token).contains("\nreckoner_disk_short 1\n") {
            assert!(begin.elapsed() < PATIENCE, "a full disk is seen");
        }
        let backup = elsewhere.path().join(round.to_string()).to_string_lossy().into_owned();
        for verb in [
            &["usage", "push", "-f", &usage][..],
            &["apply", "-f", &documents],
            &["cluster", "backup", "--to", &backup],
        ] {
            let came = run(&[&["--endpoint", &server.address, "--timeout", "2"], verb].concat());
            assert_ne!(came.code, 0, "{verb:?} on a full disk: {}", came.stdout);
            let words = came.stdout + &came.stderr;
            assert!(words.contains("disk"), "{verb:?} says why: {words}");
        }
        assert!(begin.elapsed() < PATIENCE, "nobody waits for ever");

        drop(filling);
        server.good(&["apply", "-f", &documents]);
        server.good(&["cluster", "backup", "--to", &backup]);
        // Something that the next backup has to hold.
        server.good(&["usage", "push", "-f", &usage]);
    }
    let filling = disk.fill();
    assert_eq!(server.stop(), Some(0), "it stops in order on a full disk");
    drop(filling);
    let server = Server::start(&disk.0.path().join("data"));
    server.good(&["usage", "push", "-f", &new_usage(3)]);
}

#[test]
fn a_log_that_was_cut_short_stops_a_lone_node_until_somebody_says_so() {
    let folder = tempfile::tempdir().expect("a folder");
    let data = folder.path().join("data");
    let server = Server::start(&data);
    let documents = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/quickstart");
    server.good(&["apply", "-f", &documents.to_string_lossy()]);
    assert_eq!(server.stop(), Some(0));
    let logs = std::fs::read_dir(data.join("log")).expect("a log").map(|entry| entry.expect("an entry").path());
    let log = logs.filter(|path| path.extension().is_some_and(|end| end == "raftlog")).max().expect("a file");
    let bytes = std::fs::read(&log).expect("read");
    std::fs::write(&log, &bytes[..bytes.len() - 1_500]).expect("written");

    let location = data.display().to_string();
    let refused = || {
        let came = run(&["serve", "--data-dir", &location, "--listen", "127.0.0.1:0"]);
        assert!(came.code != 0 && came.stderr.contains("reckoner node recover"), "{}", came.stderr);
    };
    refused();
    let told = run(&["node", "recover", "--data-dir", &location]);
    assert!(told.code == 2 && told.stderr.contains("is truncated"), "{} {}", told.code, told.stderr);
    refused();
    assert_eq!(run(&["node", "recover", "--data-dir", &location, "--apply", "--accept-loss"]).code, 0);
    let server = Server::start(&data);
    server.good(&["cluster", "status", "--wait", "1"]);
    assert_eq!(server.stop(), Some(0));
}

#[test]
fn a_log_that_goes_to_a_file_has_no_colours() {
    let folder = tempfile::tempdir().expect("a folder");
    let log = folder.path().join("log");
    let mut command = program();
    command.arg("serve").arg("--data-dir").arg(folder.path().join("d")).args(["--listen", "127.0.0.1:0"]);
    // It waits for a cluster that is not there, and says so.
    command.args(["--join", "127.0.0.1:1"]).env_remove("NO_COLOR").stdout(Stdio::null());
    let child = command.stderr(std::fs::File::create(&log).expect("a file")).spawn().expect("it starts");
    let _server = Server { child, address: String::new() };
    let begin = Instant::now();
    let text = loop {
        let text = std::fs::read_to_string(&log).expect("it is there");
        if text.ends_with('\n') {
            break text;
        }
        assert!(begin.elapsed() < PATIENCE, "nothing is said: {text}");
        std::thread::sleep(Duration::from_millis(20));
    };
    assert!(text.contains("waiting for `cluster init`"), "{text}");
    assert!(!text.contains('\u{1b}'), "{text:?}");
}

#[test]
fn work_on_a_directory_that_is_not_what_it_should_be_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = |name: &str| folder.path().join(name).display().to_string();
    let check = |arguments: &[&str], code: i32, words: &str| {
        let came = run(arguments);
        assert_eq!(came.code, code, "{arguments:?}: {}", came.stderr);
        assert!(came.stderr.contains(words), "{arguments:?}: {}", came.stderr);
    };
    check(&["node", "recover", "--data-dir", &at("d"), "--apply"], 64, "--accept-loss");
    check(&["node", "recover", "--data-dir", &at("d")], 1, "is not a node's data directory");
    check(&["cluster", "backup", "verify", &at("d")], 1, "no backup");
    check(&["node", "restore", "--from", &at("d"), "--data-dir", &at("e")], 1, "no backup");
    assert!(!folder.path().join("d").exists() && !folder.path().join("e").exists(), "nothing was made");
}

/// The deals in `plans/`, each with a cycle and what that costs.
const DEALS: [(&str, &str, &str); 8] = [
    // 21 % VAT is in the prices: 1 km at 0.65, 1 minute at 0.07 and 3 kWh at 0.45.
    ("prices-with-tax-in-them", "2026-09", "2.07"),
    // 10 calls of 61 seconds are 10 x 66 seconds at 0.05 a minute.
    ("calls-rounded-one-by-one", "2026-09", "0.55"),
    // A million tokens cost 3, and 6 in a request above 200,000: 0.45 + 0.60 + 1.50.
    ("long-requests-cost-more", "2026-09", "2.55"),
    // Three hours at the market cost 0.50, -0.40 and 0.35.
    ("hour-with-a-negative-price", "2026-04", "0.45"),
    // Tokyo's September has 140 calls at 1 yen, of which 100 are free.
    ("months-of-another-time-zone", "2026-09", "40"),
    // 1,000 calls cost 0.10 before the 16th, and 2,000 cost 0.06 after it.
    ("plan-changed-in-mid-month", "2026-09", "220.00"),
    // September leaves 60 of its 100 free units, so 10 of October's 170 cost 0.10.
    ("allowance-carried-over", "2026-10", "1.00"),
    // Amounts such as 3.5e-7 sum to 0.55012, and are passed on with 10 %. The row without an amount is refused.
    ("numbers-as-programs-write-them", "2026-09", "0.61"),
];

#[test]
fn deals_cost_what_their_sellers_mean() {
    for (deal, cycle, due) in DEALS {
        let file = |name: &str| format!("{}/tests/plans/{deal}/{name}", env!("CARGO_MANIFEST_DIR"));
        let usage = ["usage.jsonl", "usage.csv"].map(file).into_iter().find(|path| Path::new(path).exists());
        let usage = usage.expect("each deal has usage");
        let came = run(&["-o", "json", "simulate", "-f", &file("documents.yaml"), "--usage", &usage, "--cycle", cycle]);
        assert_eq!(came.code == 1, came.stderr.contains("the record has no `amount`"), "{deal}: {}", came.stderr);

        let bills: serde_json::Value = serde_json::from_str(&came.stdout).expect("JSON");
        assert_eq!(bills["bills"][0]["payable"], due, "{deal}");
    }
}
