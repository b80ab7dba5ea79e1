//! LocalCluster: several nodes in one process on free loopback ports, over real gRPC and real files; for the demo,
//! bench and tests. Faults beyond stopping and killing a node are the tests' own.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use reckoner_core::base::id::ShardId;
use reckoner_runtime::clock::Clock;
use reckoner_runtime::config::{Config, Member};
use reckoner_runtime::datadir::{DataDir, DataDirError, Identity};
use reckoner_runtime::net::Listener;
use reckoner_sdk::client::{Client, ClientConfig};
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::node::{Node, StartError, listen};
use crate::start::environment::Environment;

/// How long a node may take to be ready; on a busy machine elections take a few turns.
const READY_PATIENCE: Duration = Duration::from_secs(30);

/// How long files of a killed node may take to close.
const CLOSE_PATIENCE: Duration = Duration::from_secs(10);

/// The variable by which a process hands [`secret_text`] to those that it starts.
pub const SECRET_VARIABLE: &str = "RECKONER_LOCAL_SECRET";

/// The text of [`secret`].
pub fn secret_text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| std::env::var(SECRET_VARIABLE).unwrap_or_else(|_| Secret::draw()));
    &TEXT
}

/// The secret of all local clusters of this process; no file holds it.
pub fn secret() -> Secret {
    static SECRET: LazyLock<Secret> = LazyLock::new(|| Secret::new(secret_text()));
    SECRET.clone()
}

/// For a client that administers such a cluster.
pub fn administrator() -> ClientConfig {
    Credentials::Secret(secret()).into()
}

/// Puts other parts in place of a node's own.
pub type Change = Arc<dyn Fn(u64, Environment) -> Environment + Send + Sync>;

/// What a cluster is made of.
#[derive(Clone)]
pub struct LocalConfig {
    /// How many nodes; ids count from 1.
    pub nodes: u64,
    pub shards: u32,
    /// Where each node gets a directory of its own; a temporary directory when absent.
    pub folder: Option<PathBuf>,
    /// Replaces the system's clock on every node.
    pub clock: Option<Arc<dyn Clock>>,
    /// Replaces parts of a node, by its id.
    pub environment: Option<Change>,
    /// The newest format that a node reads, by its id; this program's when absent.
    pub reads: Option<Arc<dyn Fn(u64) -> u32 + Send + Sync>>,
    /// Where the first node listens; a free port on loopback when absent.
    pub listen: Option<SocketAddr>,
    /// How long the nodes may take to be ready at the start.
    pub ready_timeout: Duration,
    /// All other settings.
    pub settings: Config,
}

impl Default for LocalConfig {
    fn default() -> Self {
        Self {
            nodes: 1,
            shards: 2,
            folder: None,
            clock: None,
            environment: None,
            reads: None,
            listen: None,
            ready_timeout: READY_PATIENCE,
            settings: Config::default(),
        }
    }
}

/// A cluster in this process.
pub struct LocalCluster {
    config: LocalConfig,
    /// By id; the first of them founded the cluster, the others joined it.
    members: Vec<Member>,
    founders: usize,
    /// The id that the founders get if their directories are new.
    cluster: u128,
    nodes: Vec<Option<Node>>,
    folder: PathBuf,
    _temporary: Option<TempDir>,
}

impl LocalCluster {
    /// Starts all nodes and waits until every shard has a leader.
    pub async fn start(config: LocalConfig) -> Result<LocalCluster, StartError> {
        let (folder, temporary) = match &config.folder {
            Some(folder) => (folder.clone(), None),
            None => {
                let io = |source| DataDirError::Io { path: std::env::temp_dir(), source };
                let temporary = tempfile::tempdir().map_err(io)?;
                (temporary.path().to_owned(), Some(temporary))
            }
        };
        let mut members = Vec::new();
        let mut listeners = Vec::new();
        for id in 1..=config.nodes.max(1) {
            let address = config.listen.filter(|_| id == 1).unwrap_or_else(|| address_of(&folder, id));
            let listener = listen_at(address, &config.settings).await?;
            members.push(Member { id, address: Config::default().advertised(listener.address) });
            listeners.push(listener);
        }
        let mut cluster = LocalCluster {
            config,
            founders: members.len(),
            cluster: rand::random(),
            members,
            nodes: Vec::new(),
            folder,
            _temporary: temporary,
        };
        for (at, listener) in listeners.into_iter().enumerate() {
            let config = cluster.config_of(at);
            let data = cluster.directory(at)?;
            let node = Node::open_in(config, secret(), data, listener, cluster.change_of(at)).await?;
            cluster.nodes.push(Some(node));
        }
        cluster.ready(cluster.config.ready_timeout).await?;
        Ok(cluster)
    }

    /// What is put in place of a node's own parts.
    fn change_of(&self, at: usize) -> impl FnOnce(Environment) -> Environment + use<> {
        let (id, clock, change) = (self.members[at].id, self.config.clock.clone(), self.config.environment.clone());
        move |mut environment: Environment| {
            environment.clock = clock.unwrap_or(environment.clock);
            match change {
                Some(change) => change(id, environment),
                None => environment,
            }
        }
    }

    fn directory(&self, at: usize) -> Result<DataDir, DataDirError> {
        let id = self.members[at].id;
        let data = DataDir::open(&node_folder(&self.folder, id))?;
        let data = match &self.config.reads {
            Some(newest) => data.reading(newest(id)),
            None => data,
        };
        if at < self.founders && data.identity()?.is_none() {
            data.write_identity(&Identity::of_founder(self.cluster, &self.config_of(at), &self.members[at].address))?;
        }
        Ok(data)
    }

    fn config_of(&self, at: usize) -> Config {
        let member = &self.members[at];
        if at >= self.founders {
            let join = self.members.iter().map(|member| member.address.clone()).collect();
            let data_dir = node_folder(&self.folder, member.id);
            let (listen, settings) = (member.address.clone(), self.config.settings.clone());
            return Config { data_dir, listen, join, ..settings };
        }
        Config {
            data_dir: node_folder(&self.folder, member.id),
            listen: member.address.clone(),
            shards: Some(self.config.shards),
            node_id: Some(member.id),
            members: self.members[..self.founders].to_vec(),
            ..self.config.settings.clone()
        }
    }

    /// Addresses of all nodes, running or not.
    pub fn endpoints(&self) -> Vec<String> {
        self.members.iter().map(|member| member.address.clone()).collect()
    }

    /// Where the nodes keep their directories.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// A client that knows every node.
    pub fn client(&self) -> Client {
        Client::lazy(&self.endpoints(), administrator()).expect("addresses of bound listeners are addresses")
    }

    /// A running node by its id.
    pub fn node(&self, id: u64) -> Option<&Node> {
        self.nodes.get(usize::try_from(id.checked_sub(1)?).ok()?)?.as_ref()
    }

    /// The running nodes.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().flatten()
    }

    /// Waits until every running node has all it should have and every shard has a leader.
    pub async fn ready(&self, patience: Duration) -> Result<(), StartError> {
        for node in self.running() {
            node.ready(patience).await?;
        }
        Ok(())
    }

    /// The node that leads a shard, by the word of the running nodes with the highest term.
    pub fn leader_of(&self, shard: ShardId) -> Option<u64> {
        let statuses = self.running().filter_map(|node| Some(node.context().shards.get(shard)?.group().status()));
        let leaders = statuses.filter_map(|status| Some((status.term, status.leader?.0.0)));
        let (_, leader) = leaders.max()?;
        self.node(leader).map(Node::id)
    }

    /// Waits until a running node leads the shard.
    pub async fn wait_leader(&self, shard: ShardId, patience: Duration) -> Option<u64> {
        let deadline = Instant::now() + patience;
        loop {
            let leads = |node: &&Node| node.context().shards.get(shard).is_some_and(|shard| shard.leads());
            if let Some(leader) = self.running().find(leads) {
                return Some(leader.id());
            }
            if Instant::now() >= deadline {
                return None;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Ends a node as a crash would: its connections break and no leadership is transferred.
    pub async fn kill(&mut self, id: u64) {
        if let Some(node) = self.take(id) {
            node.kill().await;
        }
    }

    /// Stops a node gracefully.
    pub async fn stop_node(&mut self, id: u64) {
        if let Some(node) = self.take(id) {
            node.stop().await;
        }
    }

    fn take(&mut self, id: u64) -> Option<Node> {
        self.nodes.get_mut(usize::try_from(id.checked_sub(1)?).ok()?)?.take()
    }

    /// Starts a node again on its directory and address.
    pub async fn restart(&mut self, id: u64) -> Result<(), StartError> {
        let at = id.saturating_sub(1) as usize;
        if self.nodes.get(at).is_none_or(Option::is_some) {
            return Ok(());
        }
        let deadline = Instant::now() + CLOSE_PATIENCE;
        loop {
            let config = self.config_of(at);
            let started = async {
                let listener = listen(&config, &secret()).await?;
                let data = self.directory(at)?;
                Node::open_in(config, secret(), data, listener, self.change_of(at)).await
            };
            match started.await {
                Ok(node) => {
                    self.nodes[at] = Some(node);
                    return Ok(());
                }
                // What was killed a moment ago may still hold files or its port.
                Err(StartError::DataDir(_) | StartError::Listen { .. }) if Instant::now() < deadline => {
                    sleep(Duration::from_millis(50)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Starts a node again on its directory, under another address.
    pub async fn restart_elsewhere(&mut self, id: u64) -> Result<(), StartError> {
        let free = listen_at(([127, 0, 0, 1], 0).into(), &self.config.settings).await?.address;
        if let Some(member) = self.members.iter_mut().find(|member| member.id == id) {
            member.address = free.to_string();
        }
        self.restart(id).await
    }

    /// Starts one more node, which joins the others; answers its id. Replicas come to it by themselves.
    pub async fn join(&mut self) -> Result<u64, StartError> {
        let id = self.members.len() as u64 + 1;
        let listener = listen_at(address_of(&self.folder, id), &self.config.settings).await?;
        self.members.push(Member { id, address: listener.address.to_string() });
        let at = self.members.len() - 1;
        let data = self.directory(at)?;
        let node = Node::open_in(self.config_of(at), secret(), data, listener, self.change_of(at)).await?;
        assert!(node.id() == id, "nodes of a local cluster join one after the other");
        node.ready(READY_PATIENCE).await?;
        self.nodes.push(Some(node));
        Ok(id)
    }

    /// Stops every node gracefully.
    pub async fn stop(mut self) {
        let nodes: Vec<Node> = self.nodes.iter_mut().filter_map(Option::take).collect();
        futures::future::join_all(nodes.into_iter().map(Node::stop)).await;
    }
}

async fn listen_at(address: SocketAddr, settings: &Config) -> Result<Listener, StartError> {
    listen(&Config { listen: address.to_string(), ..settings.clone() }, &secret()).await
}

fn node_folder(folder: &Path, id: u64) -> PathBuf {
    folder.join(format!("node-{id}"))
}

/// A free port; on a directory that was used before, the port of then, since peers know it.
fn address_of(folder: &Path, id: u64) -> SocketAddr {
    let known = std::fs::read_to_string(node_folder(folder, id).join("identity.json")).ok();
    let identity = known.and_then(|text| serde_json::from_str::<reckoner_runtime::datadir::Identity>(&text).ok());
    let member = identity.and_then(|identity| identity.members.into_iter().find(|member| member.id == id));
    let address = member.and_then(|member| member.address.parse().ok());
    address.unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)))
}
