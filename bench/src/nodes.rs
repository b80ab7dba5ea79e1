//! Nodes as processes of their own, with default settings on loopback: started, killed, started again, waited for.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use reckoner_runtime::config::Config;
use reckoner_runtime::datadir::DataDir;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CreateTokenRequest, Grant, Role};
use reckoner_server::local;
use reckoner_server::node::Node;
use reckoner_server::start::environment::Environment;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::OnceCell;

use crate::clock::ForwardClock;

/// The word that starts a node instead of a scenario.
pub const NODE: &str = "node";

/// A node that was started again is up to date within this.
pub const RETURN_MAX: Duration = Duration::from_secs(900);

/// Runs a node until it is killed or told to stop by a signal. The first line on standard output names its address;
/// what `RECKONER_LOG` asks for goes to standard error.
pub async fn serve(folder: &Path, listen: &str, join: Vec<String>, payment_provider: Option<String>) -> Result<()> {
    reckoner_runtime::logging::start("error");
    let config =
        Config { data_dir: folder.to_owned(), listen: listen.to_owned(), join, payment_provider, ..Config::default() };
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    let node = match ForwardClock::of_folder(folder) {
        None => Node::open(config, local::secret()).await?,
        Some(clock) => {
            let (data, listener) =
                (DataDir::open(folder)?, reckoner_server::node::listen(&config, &local::secret()).await?);
            Node::open_in(config, local::secret(), data, listener, |environment| Environment { clock, ..environment })
                .await?
        }
    };
    println!("{}", node.address());
    std::io::stdout().flush()?;
    tokio::select! {
        _ = terminate.recv() => node.stop().await,
        reason = node.failed() => bail!(reason),
    }
    Ok(())
}

/// A node process of this bench; killed when dropped, by its own id.
pub struct Process {
    child: Child,
    /// Its data.
    pub folder: PathBuf,
    /// Where it listens.
    pub address: String,
    metrics_token: OnceCell<String>,
}

impl Drop for Process {
    fn drop(&mut self) {
        // An instrumented node writes its profile only when it exits normally.
        let is_stopping = std::env::var_os("LLVM_PROFILE_FILE").is_some() && self.tell(libc::SIGTERM).is_ok();
        if !is_stopping {
            // It may have ended by itself.
            let _ = self.child.kill();
        }
        let _ = self.child.wait();
    }
}

impl Process {
    /// Starts one and waits until it listens.
    pub fn start(folder: PathBuf, listen: &str, join: &[String]) -> Result<Process> {
        Process::launch(Command::new(crate::process::server_program()?), folder, listen, join, None)
    }

    /// The same for a node that only gets the processor time that all others leave.
    pub fn start_behind(folder: PathBuf, listen: &str, join: &[String]) -> Result<Process> {
        let mut command = Command::new("chrt");
        command.args(["--idle", "0"]).arg(crate::process::server_program()?);
        Process::launch(command, folder, listen, join, None)
    }

    /// The same for a node that charges cards at a sandbox.
    pub fn start_paying(folder: PathBuf, listen: &str, join: &[String], sandbox: SocketAddr) -> Result<Process> {
        Process::launch(Command::new(crate::process::server_program()?), folder, listen, join, Some(sandbox))
    }

    fn launch(
        mut command: Command,
        folder: PathBuf,
        listen: &str,
        join: &[String],
        sandbox: Option<SocketAddr>,
    ) -> Result<Process> {
        command.arg(NODE).arg("--folder").arg(&folder).args(["--listen", listen]);
        command.args(sandbox.map(|address| format!("--provider=http://{address}")));
        command.env(local::SECRET_VARIABLE, local::secret_text());
        if !join.is_empty() {
            command.args(["--join", &join.join(",")]);
        }
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().context("a node does not start")?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().context("a node has no output")?).read_line(&mut line)?;
        ensure!(!line.trim().is_empty(), "a node ended before it was ready");
        Ok(Process { child, folder, address: line.trim().to_owned(), metrics_token: OnceCell::new() })
    }

    /// Waits for its end.
    pub fn wait(&mut self) -> Result<()> {
        self.child.wait()?;
        Ok(())
    }

    /// Waits for its end, and starts it again on its directory and address.
    pub fn again(&mut self, join: &[String]) -> Result<()> {
        self.child.wait()?;
        *self = Process::start(self.folder.clone(), &self.address.clone(), join)?;
        Ok(())
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Files that it has open.
    pub fn files_open(&self) -> Result<u64> {
        Ok(std::fs::read_dir(format!("/proc/{}/fd", self.child.id()))?.count() as u64)
    }

    /// Bytes of it that are in memory.
    pub fn memory_bytes(&self) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
        Ok(resident.context("the system does not tell")?.parse::<u64>()? << 10)
    }

    /// The values of some of its metrics at one moment, by their names with their labels.
    pub async fn metrics<const N: usize>(&self, names: [&str; N]) -> Result<[f64; N]> {
        let page = self.metrics_page().await?;
        let mut values = [0.0; N];
        for (value, name) in values.iter_mut().zip(names) {
            let text = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            *value = text.with_context(|| format!("the node has no metric {name}: {page:.200}"))?.parse()?;
        }
        Ok(values)
    }

    async fn metrics_page(&self) -> Result<String> {
        let create_token = async || {
            let client = Client::connect(std::slice::from_ref(&self.address), local::administrator()).await?;
            let grant = Some(Grant { roles: vec![Role::Auditor.into()], ..Grant::default() });
            // Some scenarios move the node's clock by years.
            let (name, lifetime) = (format!("metrics-{}", self.pid()), "never".to_owned());
            let request = CreateTokenRequest { name, grant, lifetime, ..Default::default() };
            anyhow::Ok(client.create_token(request).await?.text)
        };
        let token = self.metrics_token.get_or_try_init(create_token).await?;
        let (mut stream, mut page) = (TcpStream::connect(&self.address).await?, String::new());
        let request = format!("GET /metrics HTTP/1.0\r\nhost: localhost\r\nauthorization: Bearer {token}\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut page).await?;
        Ok(page)
    }

    pub(crate) async fn bills_issued(&self) -> Result<u64> {
        Ok(self.metrics(["reckoner_bills_issued_total"]).await?[0] as u64)
    }

    /// The number of log entries so far, in all Raft groups.
    pub(crate) async fn log_entries(&self) -> Result<u64> {
        let page = self.metrics_page().await?;
        let lines = page.lines().filter(|line| line.starts_with("reckoner_group_committed_index{"));
        Ok(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
    }

    /// Sends it a signal.
    pub fn tell(&self, signal: i32) -> Result<()> {
        let told = Command::new("kill").args([&format!("-{signal}"), &self.child.id().to_string()]).status()?;
        ensure!(told.success(), "the signal was not sent");
        Ok(())
    }
}

/// Returns once every node answers and every replica is in its place.
pub async fn in_place(client: &Client, nodes: usize) -> Result<()> {
    let begin = Instant::now();
    loop {
        let status = client.status().await?;
        let is_there = status.shards.iter().all(|shard| {
            !shard.moving && shard.leader_node != 0 && shard.replicas.len() == nodes && !shard.desired.is_empty()
        });
        if status.nodes.len() == nodes && status.nodes.iter().all(|node| node.reachable) && is_there {
            return Ok(());
        }
        ensure!(begin.elapsed() < RETURN_MAX, "the cluster does not settle: {:?}", status.reasons);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// The same, and every follower of a leader is close behind it: what a node missed while it was gone is sent within
/// moments.
pub async fn until_stable(client: &Client, nodes: usize) -> Result<()> {
    in_place(client, nodes).await?;
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    Ok(())
}
