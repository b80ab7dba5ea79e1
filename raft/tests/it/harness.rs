//! A machine to replicate, a transport between hosts of one process, and waiting.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use reckoner_raft::error::Error;
use reckoner_raft::group::{AppliedProposal, Group, Role};
use reckoner_raft::host::{Host, HostConfig};
use reckoner_raft::machine::{ChunkSink, ChunkSource, CommittedEntry, Frozen, Halt, InPlaceWorkers, Machine, Workers};
use reckoner_raft::net::transport::{Lane, PeerReply, PeerRequest, Transport, TransportError};
use reckoner_raft::store::journal::{Fatal, Journal};
use reckoner_raft::store::memory::MemoryDisk;
use reckoner_raft::store::snapshot::SnapshotStore;
use reckoner_raft::timings::{Limits, Timings};
use reckoner_raft::types::{ClusterId, GroupId, NodeId};
use reckoner_raft::wire::proto::peer_request::Call;

pub const SOON: Duration = Duration::from_secs(20);

/// Short, since tests wait for many elections and the machine does little else.
const ELECTION: Duration = Duration::from_millis(200);

/// What a test machine has applied, in order; shared with the test.
#[derive(Clone, Default)]
pub struct Book {
    pub lines: Arc<Mutex<Vec<Bytes>>>,
}

impl Book {
    pub fn lines(&self) -> Vec<Bytes> {
        self.lines.lock().clone()
    }

    /// What the machine's snapshot would hold.
    pub fn bytes(&self) -> Vec<u8> {
        self.lines.lock().concat()
    }
}

/// Writes down what it is given; answers with the number of lines. `halt` halts.
pub struct Scribe(pub Book);

impl Machine for Scribe {
    fn apply(&mut self, entries: Vec<CommittedEntry>) -> BoxFuture<'_, Result<Vec<Bytes>, Halt>> {
        Box::pin(async move {
            let mut lines = self.0.lines.lock();
            let mut outcomes = Vec::new();
            for entry in entries {
                if &entry.bytes[..] == b"halt" {
                    return Err(Halt::new("asked to"));
                }
                lines.push(entry.bytes);
                outcomes.push(Bytes::from(lines.len().to_string()));
            }
            Ok(outcomes)
        })
    }

    fn freeze(&mut self) -> BoxFuture<'_, Result<Box<dyn Frozen>, Halt>> {
        let lines = self.0.lines();
        Box::pin(async move { Ok(Box::new(Page(lines)) as Box<dyn Frozen>) })
    }

    fn restore(&mut self, mut source: Box<dyn ChunkSource>) -> BoxFuture<'_, Result<(), Halt>> {
        Box::pin(async move {
            let mut lines = Vec::new();
            loop {
                match source.next() {
                    Ok(Some((section, line))) => {
                        if section != lines.len() as u32 % 7 {
                            return Err(Halt::new("sections changed their order"));
                        }
                        lines.push(line);
                    }
                    Ok(None) => break,
                    Err(error) => return Err(Halt::new(error.to_string())),
                }
            }
            *self.0.lines.lock() = lines;
            Ok(())
        })
    }
}

struct Page(Vec<Bytes>);

impl Frozen for Page {
    fn write(self: Box<Self>, sink: &mut dyn ChunkSink) -> io::Result<()> {
        for (number, line) in self.0.iter().enumerate() {
            sink.put(number as u32 % 7, line)?;
        }
        Ok(())
    }
}

/// Hosts of one process that call each other directly; some may be cut off.
#[derive(Clone, Default)]
pub struct Wires {
    state: Arc<Mutex<WiresState>>,
}

#[derive(Default)]
struct WiresState {
    hosts: BTreeMap<NodeId, Host>,
    cut: BTreeSet<NodeId>,
    snapshots_begun: usize,
    loses_leader_transfers: bool,
    spoils_digests: bool,
    only_candidate: Option<NodeId>,
}

impl Wires {
    pub fn plug(&self, host: Host) {
        self.state.lock().hosts.insert(host.node(), host);
    }
    pub fn unplug(&self, node: NodeId) {
        self.state.lock().hosts.remove(&node);
    }
    pub fn cut(&self, node: NodeId) {
        self.state.lock().cut.insert(node);
    }
    pub fn heal(&self, node: NodeId) {
        self.state.lock().cut.remove(&node);
    }
    /// From now on nobody hears that it should take over.
    pub fn lose_leader_transfers(&self) {
        self.state.lock().loses_leader_transfers = true;
    }
    /// From now on nobody hears another node ask for votes.
    pub fn lose_votes_but_of(&self, node: NodeId) {
        self.state.lock().only_candidate = Some(node);
    }
    /// While that is on, a snapshot arrives with whole pages and the digest of other ones.
    pub fn spoil_digests(&self, is_on: bool) {
        self.state.lock().spoils_digests = is_on;
    }
    pub fn snapshots_begun(&self) -> usize {
        self.state.lock().snapshots_begun
    }
}

impl Transport for Wires {
    fn call(
        &self,
        to: NodeId,
        _address: &str,
        _lane: Lane,
        mut request: PeerRequest,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<PeerReply, TransportError>> {
        let target = {
            let mut state = self.state.lock();
            if let Some(Call::SnapshotBegin(begin)) = &mut request.call {
                state.snapshots_begun += 1;
                if let Some(manifest) = begin.manifest.as_mut().filter(|_| state.spoils_digests) {
                    manifest.digest = vec![0; manifest.digest.len()].into();
                }
            }
            let from = NodeId(request.from);
            let is_lost = state.loses_leader_transfers && matches!(request.call, Some(Call::Transfer(_)));
            let is_vote = matches!(request.call, Some(Call::Vote(_) | Call::PreVote(_)));
            let is_lost = is_lost || (is_vote && state.only_candidate.is_some_and(|node| node != from));
            let cut = is_lost || state.cut.contains(&to) || state.cut.contains(&from);
            state.hosts.get(&to).filter(|_| !cut).cloned()
        };
        Box::pin(async move {
            let Some(host) = target else {
                return Err(TransportError::Unreachable { to, reason: "cut".to_owned() });
            };
            tokio::time::timeout(timeout, host.handle(request))
                .await
                .map_err(|_| TransportError::TimedOut { to, after: timeout })
        })
    }
}

/// A node over the twins in memory.
pub struct Node {
    pub id: NodeId,
    pub host: Host,
    pub disk: MemoryDisk,
    pub books: BTreeMap<GroupId, Book>,
    pub refused: Arc<Mutex<Vec<String>>>,
}

/// Logs to the test's output, as `RUST_LOG` says.
pub fn logs() {
    // Another test of this process may have been first.
    let _ = tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
        .with_test_writer()
        .try_init();
}

pub fn quiet() -> Fatal {
    Arc::new(|_| {})
}

pub struct Parts {
    pub node: u64,
    pub cluster: u128,
    pub journal: Arc<dyn Journal>,
    pub snapshots: Arc<dyn SnapshotStore>,
    pub transport: Arc<dyn Transport>,
    pub workers: Arc<dyn Workers>,
    pub limits: Limits,
}

pub fn host(parts: Parts) -> Host {
    Host::new(HostConfig {
        node: NodeId(parts.node),
        cluster: ClusterId(parts.cluster),
        timings: Timings::with_election(ELECTION),
        limits: parts.limits,
        journal: parts.journal,
        snapshots: parts.snapshots,
        transport: parts.transport,
        workers: parts.workers,
        seed: Some(parts.node * 7919),
    })
}

pub fn memory_node(id: u64, wires: &Wires, disk: MemoryDisk) -> Node {
    memory_node_with(id, wires, disk, Limits::default())
}

pub fn memory_node_with(id: u64, wires: &Wires, disk: MemoryDisk, limits: Limits) -> Node {
    let refused = Arc::new(Mutex::new(Vec::new()));
    let heard = refused.clone();
    let fatal: Fatal = Arc::new(move |reason| heard.lock().push(reason.to_owned()));
    let host = host(Parts {
        node: id,
        cluster: 1,
        journal: Arc::new(disk.journal(fatal)),
        snapshots: Arc::new(disk.snapshots()),
        transport: Arc::new(wires.clone()),
        workers: Arc::new(InPlaceWorkers),
        limits,
    });
    wires.plug(host.clone());
    Node { id: NodeId(id), host, disk, books: BTreeMap::new(), refused }
}

impl Node {
    pub async fn open(&mut self, group: u32, members: Option<&BTreeMap<NodeId, String>>) -> Result<Group, Error> {
        let book = Book::default();
        self.books.insert(GroupId(group), book.clone());
        self.host.open(GroupId(group), members.cloned(), Box::new(Scribe(book))).await
    }

    pub fn book(&self, group: u32) -> &Book {
        &self.books[&GroupId(group)]
    }
}

pub fn members(nodes: &[u64]) -> BTreeMap<NodeId, String> {
    nodes.iter().map(|n| (NodeId(*n), format!("n{n}"))).collect()
}

/// Waits until one of `groups` leads, and returns its place.
pub async fn leader(groups: &[Group]) -> usize {
    until("a leader", || {
        groups.iter().position(|group| {
            let status = group.status();
            status.role == Role::Leader
        })
    })
    .await
}

pub async fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> T {
    let waiting = async {
        loop {
            if let Some(found) = found() {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    match tokio::time::timeout(SOON, waiting).await {
        Ok(found) => found,
        Err(_) => panic!("{what} did not come within {SOON:?}"),
    }
}

/// Proposes through whoever leads, again while that is safe or harmless here.
pub async fn propose(groups: &[Group], bytes: &[u8]) -> AppliedProposal {
    let trying = async {
        loop {
            for group in groups {
                let proposal = Bytes::copy_from_slice(bytes);
                match group.propose(proposal, Duration::from_secs(2)).await {
                    Ok(applied) => return applied,
                    Err(error) if error.retryable() => {}
                    Err(Error::Stopped { .. }) => {}
                    Err(error) => panic!("{error}"),
                }
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    match tokio::time::timeout(SOON, trying).await {
        Ok(applied) => applied,
        Err(_) => panic!("nobody took the proposal within {SOON:?}"),
    }
}

/// Three nodes with one group.
pub async fn three() -> (Wires, Vec<Node>, Vec<Group>) {
    let wires = Wires::default();
    let members = members(&[1, 2, 3]);
    let mut nodes: Vec<Node> = (1..=3).map(|id| memory_node(id, &wires, MemoryDisk::new())).collect();
    let mut groups = Vec::new();
    for node in &mut nodes {
        node.disk.set_flush_delay(Duration::from_millis(1));
        groups.push(node.open(1, Some(&members)).await.expect("opened"));
    }
    leader(&groups).await;
    (wires, nodes, groups)
}

pub async fn same_books(nodes: &[&Node], lines: usize) {
    until("the same lines everywhere", || {
        let first = nodes[0].book(1).lines();
        (first.len() == lines && nodes.iter().all(|node| node.book(1).lines() == first)).then_some(())
    })
    .await;
}
