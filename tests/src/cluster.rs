//! Whole nodes in virtual time: what each is made of (twins of disk, clock and network), and how one starts, fails and
//! starts again. The faults are in [`crate::faults`] and [`crate::environment`], what clients do in
//! [`crate::simulation`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use parking_lot::Mutex;
use reckoner_cluster::metadata::command::{BackupSeries, Command};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::store::blobs::MemoryBlobs;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::Timestamp;
use reckoner_core::content::ContentId;
use reckoner_raft::machine::InPlaceWorkers;
use reckoner_raft::store::disk::Room;
use reckoner_raft::timings::Limits;
use reckoner_runtime::clock::Clock;
use reckoner_runtime::config::{Config, Member};
use reckoner_runtime::datadir::{DataDir, Identity};
use reckoner_runtime::fatal_error::FatalError;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::net::Listener;
use reckoner_runtime::tls;
use reckoner_sdk::routes;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use reckoner_server::node::Node;
use reckoner_server::start::environment::{Environment, transport};
use reckoner_server::start::joining;
use tempfile::TempDir;
use turmoil::net::{TcpListener, TcpStream};

use crate::environment::{BillDisk, FaultyBills, FaultyBlobs, FaultyJournal, FaultySnapshots, FullForGood};
use crate::faults::archive_store::ArchiveStore;
use crate::faults::cluster_bugs::ClusterBug;
use crate::faults::crash::Steps;
use crate::faults::{FaultyTransport, Victim, Wire};

/// Port of every node.
const PORT: u16 = 7_400;

/// Short, so that cuts of a second or two cause elections.
const ELECTION_MS: u64 = 200;

/// Replicas are compared so often: a few times in a storm.
const CHECK_INTERVAL_MS: u64 = 2_000;

/// The node that reads other prices than the rest, or whose sums are others, where that is injected.
const MISREADS: u64 = 2;

/// The secret of every simulated cluster.
pub static SECRET: std::sync::LazyLock<Secret> = std::sync::LazyLock::new(|| Secret::new("simulation"));

/// Name of a node's machine.
pub fn name(node: u64) -> String {
    format!("node{node}")
}

/// Address of a node.
pub fn address(node: u64) -> String {
    format!("{}:{PORT}", name(node))
}

/// The way through the simulated network, with the TLS of these credentials.
pub fn connector(credentials: &Credentials) -> routes::Connector {
    let tls = credentials.tls().ok().flatten().expect("the credentials are a secret or a token");
    routes::Connector::new(move |address: String| {
        let tls = tls.clone();
        async move { Ok(Box::new(tls.secure(connect(&address).await?, &address).await?) as Box<dyn routes::Io>) }
    })
}

/// A connection through the simulated network, on which nothing has been said yet.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    TcpStream::connect(host_and_port(address)?).await
}

fn node_connector() -> routes::Connector {
    connector(&Credentials::Node(SECRET.clone()))
}

fn host_and_port(address: &str) -> io::Result<(String, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, format!("'{address}' is not host:port")))
}

/// Virtual time, some way off on each node.
pub struct SkewedClock {
    /// When the simulation began, on a clock that is right.
    pub base: Timestamp,
    /// How far this clock is ahead, nanoseconds.
    pub ahead: Arc<AtomicI64>,
}

impl Clock for SkewedClock {
    fn now(&self) -> Timestamp {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default();
        Timestamp(self.base.0 + elapsed.as_nanos() as i64 + self.ahead.load(Ordering::Relaxed))
    }
}

/// The calendar of certificates: twenty days pass in a second, so that a storm sees many of them end.
#[derive(Debug)]
pub struct FastClock {
    /// As in [`SkewedClock`].
    pub base: Timestamp,
    /// As in [`SkewedClock`].
    pub ahead: Arc<AtomicI64>,
}

impl Clock for FastClock {
    fn now(&self) -> Timestamp {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default() * 20 * 86_400;
        Timestamp(self.base.0 + elapsed.as_nanos() as i64 + self.ahead.load(Ordering::Relaxed))
    }
}

/// What all nodes of a simulated cluster have in common.
#[derive(Clone)]
pub struct Settings {
    /// Of the run.
    pub seed: u64,
    /// How many nodes found the cluster; others join it.
    pub founders: u64,
    /// How many shards.
    pub shards: u32,
    /// When the simulation began.
    pub base: Timestamp,
    /// A group's log may grow so long before a snapshot.
    pub snapshot_bytes: u64,
    /// Memory for record ids; the default if absent.
    pub ids_bytes_max: Option<u64>,
    /// The store of the usage archive, if the run has one.
    pub archive: Option<ArchiveStore>,
    /// The wire of replication.
    pub wire: Wire,
    /// Counts calls to disks, and ends a node at one.
    pub steps: Steps,
    /// A bug put in on purpose.
    pub bug: Option<ClusterBug>,
}

/// A machine that a node runs on; it survives the node.
#[derive(Clone)]
pub struct Machine {
    /// Founders have the number as their id, others get theirs when they join.
    pub number: u64,
    /// Name and disk, as the storm knows them.
    pub victim: Victim,
    bills: BillDisk,
    /// Whether one of them was spoilt.
    spoilt: Arc<AtomicBool>,
    blobs: Arc<MemoryBlobs>,
    /// How far its clock is ahead, nanoseconds; it may be set while the node runs.
    pub ahead: Arc<AtomicI64>,
    settings: Settings,
    /// Of a machine that joins.
    joining: Option<Arc<LateMachine>>,
    /// How often the node was started.
    starts: Arc<Mutex<u64>>,
    /// The parts of the node while it runs.
    running: Arc<Mutex<Option<Arc<Context>>>>,
    /// The highest number of a backup that the metadata group has acknowledged to this node.
    pub(crate) last_backup: Arc<Mutex<u64>>,
}

/// What a machine keeps that comes to the cluster later.
struct LateMachine {
    switched_on: Mutex<bool>,
    /// Its data directory, for the ticket that it asks with.
    folder: TempDir,
    identity: Mutex<Option<Identity>>,
}

impl Machine {
    /// A machine with empty disks.
    pub fn new(number: u64, ahead: Duration, behind: bool, settings: Settings) -> Self {
        let ahead = Arc::new(AtomicI64::new(ahead.as_nanos() as i64 * if behind { -1 } else { 1 }));
        let running: Arc<Mutex<Option<Arc<Context>>>> = Arc::default();
        let bills = BillDisk::default();
        let mut victim = Victim::new(name(number));
        let (lost, gone) = (bills.clone(), running.clone());
        victim.also = Arc::new(move || {
            lost.crash();
            *gone.lock() = None;
        });
        let (spoilt, disk) = (Arc::new(AtomicBool::new(false)), bills.clone());
        victim.spoil_bill = {
            let spoilt = spoilt.clone();
            Arc::new(move |number| {
                let is_there = disk.spoil(number);
                spoilt.fetch_or(is_there, Ordering::Relaxed);
                is_there
            })
        };
        let joining = (number > settings.founders).then(|| {
            let folder = tempfile::tempdir().expect("a folder for a ticket");
            // A ticket from the seed, so that the seed gives the same run again.
            let ticket = (u128::from(settings.seed) << 64 | u128::from(number)).to_be_bytes();
            std::fs::write(folder.path().join("ticket"), ticket).expect("a ticket is written");
            Arc::new(LateMachine { switched_on: Mutex::new(false), folder, identity: Mutex::new(None) })
        });
        let (blobs, starts, last_backup) = Default::default();
        Self { number, victim, bills, spoilt, blobs, ahead, settings, joining, starts, running, last_backup }
    }

    /// Lets a machine start that joins.
    pub fn switch_on(&self) {
        if let Some(joining) = &self.joining {
            *joining.switched_on.lock() = true;
        }
    }

    /// The parts of the node, while it runs.
    pub fn context(&self) -> Option<Arc<Context>> {
        self.running.lock().clone()
    }

    /// Whether the node has found its replicas equal to the others', and its bills whole, as far as it has looked.
    ///
    /// # Errors
    /// What it found, as the product says it.
    pub fn equal(&self) -> Result<(), String> {
        let Some(context) = self.context() else { return Ok(()) };
        if context.counts.mended.get() > 0 && !self.has_spoilt_bills() {
            return Err(format!("{} found a bill damaged or missing on its disk", self.victim.name));
        }
        if let Some((shard, index)) = context.rebuild_queue.panics().first() {
            return Err(format!("the machine panicked on {} at entry {index} of shard {shard}", self.victim.name));
        }
        if context.counts.differences.get() == 0 {
            return Ok(());
        }
        let map = context.meta.map();
        let shards = map.iter().flat_map(|map| map.shards());
        let rebuilt = context.rebuild_queue.running().into_iter().map(|(_, reason)| reason);
        let found = shards.filter_map(|shard| context.checks.last(shard)?.difference(shard)).chain(rebuilt).next();
        Err(found.unwrap_or_else(|| format!("a replica on {} differed from the others", self.victim.name)))
    }

    /// How often the node was started.
    pub fn starts(&self) -> u64 {
        *self.starts.lock()
    }

    /// Whether bills were spoilt on its disk.
    pub fn has_spoilt_bills(&self) -> bool {
        self.spoilt.load(Ordering::Relaxed)
    }

    /// What is in the bill store.
    pub fn bill(&self, id: &ContentId) -> Option<Bytes> {
        self.bills.read(id)
    }

    /// The software of the machine: a node, until the machine crashes.
    pub async fn run(self) -> turmoil::Result {
        match self.start().await {
            Ok(node) => {
                *self.running.lock() = Some(node.context().clone());
                if self.settings.bug.is_none() && self.settings.seed.is_multiple_of(3) {
                    tokio::spawn(number_backups(node.context().clone(), self.last_backup.clone()));
                }
                let reason = node.failed().await;
                tracing::info!(node = self.number, reason, "the node gave up");
            }
            Err(error) => tracing::info!(node = self.number, %error, "the node did not start"),
        }
        // In service the process ends here, and whoever watches it starts it again.
        *self.victim.fatal.lock() = true;
        std::future::pending().await
    }

    async fn start(&self) -> Result<Node, Box<dyn std::error::Error>> {
        let settings = &self.settings;
        let start = {
            let mut starts = self.starts.lock();
            *starts += 1;
            *starts
        };
        while self.joining.as_ref().is_some_and(|joining| !*joining.switched_on.lock()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }

        // A founder knows all founding members; a joining node knows only their addresses.
        let members: Vec<Member> = (1..=settings.founders).map(|id| Member { id, address: address(id) }).collect();
        let advertise = Some(address(self.number));
        // Half of the runs have zones and weights. Nodes 4 and 5 share zones with the first two founders.
        let has_zones = settings.bug.is_none() && settings.seed % 2 == 1;
        let own = Config {
            advertise,
            // Pages of the audit log expire in the runs that last years, and in no other.
            audit_retention_days: 60,
            zone: if has_zones { format!("zone-{}", self.number % 3) } else { String::new() },
            weight: if has_zones { 1 + (self.number % 2) as u32 } else { 1 },
            cycle_interval_ms: 200,
            check_interval_ms: CHECK_INTERVAL_MS,
            election_timeout_ms: Some(ELECTION_MS),
            ids_bytes_max: settings.ids_bytes_max.unwrap_or(Config::default().ids_bytes_max),
            ..Config::default()
        };
        let config = match &self.joining {
            None => {
                let (shards, node_id) = (Some(settings.shards), Some(self.number));
                Config { shards, node_id, members: members.clone(), ..own }
            }
            Some(_) => Config { join: members.iter().map(|member| member.address.clone()).collect(), ..own },
        };

        // The listener comes first, because a joining node needs it to get its identity.
        let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
        let bound = listener.local_addr()?;
        let sockets = futures::stream::unfold(listener, |listener| async move {
            let accepted =
                listener.accept().await.map(|(socket, from)| (Box::new(socket) as Box<dyn routes::Io>, from));
            Some((accepted, listener))
        });
        let calendar = Arc::new(FastClock { base: settings.base, ahead: self.ahead.clone() });
        let tls = tls::server(&config, &address(self.number), &SECRET, calendar)?;
        let mut listener = Listener::on_network(bound, sockets.boxed(), tls);
        let others = members.iter().filter(|member| member.id != self.number);
        let others = others.map(|member| (member.id, member.address.clone())).collect();
        let identity = match &self.joining {
            None => Identity::new(u128::from(settings.seed) + 1, self.number, settings.shards, members),
            Some(joining) => joining.identity(&config, &mut listener).await?,
        };

        // The node runs on simulated disks, network and clock, which inject the faults and the bug.
        let fatal_error = FatalError::default();
        let fatal = {
            let fatal_error = fatal_error.clone();
            Arc::new(move |reason: &str| fatal_error.raise(reason))
        };
        let (disk, bug) = (&self.victim.disk, settings.bug);
        let life = self.victim.life(&settings.steps);
        // One node, and only once it has started again: documents are checked when they are staged.
        let misreads = self.number == MISREADS && start > 1;
        // One node's replicas become others than the rest.
        let only_one = bug == Some(ClusterBug::FlippedCounter) && self.number != MISREADS;
        let of_snapshots = bug.filter(|_| !only_one);
        let room = match bug {
            Some(ClusterBug::RoomNotSeen) => {
                Room::new(Arc::new(FullForGood { disk: disk.clone(), was_full: AtomicBool::new(false) }), 0)
            }
            _ => Room::new(Arc::new(disk.clone()), 0),
        };
        let bills = FaultyBills { disk: self.bills.clone(), room: room.clone(), life: life.clone(), bug };
        let environment = Environment {
            archive_connector: settings.archive.as_ref().map(|store| store.connector(life.clone())),
            test_clock: None,
            journal: Arc::new(FaultyJournal::open(disk, fatal, life.clone(), bug)),
            snapshots: Arc::new(FaultySnapshots::open(disk, life.clone(), of_snapshots)),
            room,
            transport: Arc::new(FaultyTransport::new(transport(node_connector()), settings.wire.clone())),
            connector: node_connector(),
            secret: SECRET.clone(),
            bills: Arc::new(bills),
            blobs: Arc::new(FaultyBlobs::open(self.blobs.clone(), life, bug, misreads)),
            small_reads: Vec::new(),
            clock: Arc::new(SkewedClock { base: settings.base, ahead: self.ahead.clone() }),
            // Rounds overlap only after a rare timeout, so every other seed makes them.
            injected_bug: bug
                .map_or(settings.seed.is_multiple_of(2).then_some(InjectedBug::RoundsOverlap), ClusterBug::in_node),
            trusts_own_clock: bug == Some(ClusterBug::ClockAhead),
            machine: MACHINE_VERSION,
            others,
            may_be_old: *self.victim.may_be_old.lock(),
            workers: Arc::new(InPlaceWorkers),
            replication_workers: Arc::new(InPlaceWorkers),
            limits: Limits {
                snapshot_log_bytes: settings.snapshot_bytes,
                snapshot_interval: Duration::from_secs(5),
                snapshot_bytes_min: 1,
                ..Limits::default()
            },
            listener,
            fatal_error,
            seed: Some(settings.seed.wrapping_mul(1_000_003) ^ (start << 32) ^ self.number),
        };

        // The disk counts as possibly outdated until the node knows its groups.
        let node = Node::start(config, identity, environment).await?;
        let (host, may_be_old) = (node.context().host.clone(), self.victim.may_be_old.clone());
        tokio::spawn(async move {
            host.until_groups_known().await;
            *may_be_old.lock() = false;
        });
        Ok(node)
    }
}

/// Numbers some backups as the schedule does, which cannot run here because it needs a real file system.
async fn number_backups(context: Arc<Context>, last_backup: Arc<Mutex<u64>>) {
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_secs(2)).await;
        if !context.meta.leads() || calls::latest_map(&context).await.is_err() {
            continue;
        }
        let number = context.meta.state().backup_series().map_or(0, |series| series.number) + 1;
        let series = BackupSeries { number, ..BackupSeries::default() };
        if context.meta.propose(Command::SetBackupSeries(series)).await.is_ok() {
            *last_backup.lock() = number;
        }
    }
}

impl LateMachine {
    /// The identity of then, or one that the cluster gives now.
    async fn identity(&self, config: &Config, listener: &mut Listener) -> Result<Identity, Box<dyn std::error::Error>> {
        if let Some(known) = self.identity.lock().clone() {
            return Ok(known);
        }
        let data = DataDir::open(self.folder.path())?;
        let address = config.advertise.clone().unwrap_or_default();
        let identity = joining::identity(config, &data, &address, listener, node_connector()).await?;
        *self.identity.lock() = Some(identity.clone());
        Ok(identity)
    }
}
