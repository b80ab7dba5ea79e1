//! Everything of a node that touches disk, network, time or threads, in one struct: on disk and TCP in service, twins
//! in a simulation. Nothing else in this crate makes one of these.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use reckoner_cluster::peers::channel::connector;
use reckoner_cluster::store::bills::{BillStore, DiskBills};
use reckoner_cluster::store::blobs::{BlobStore, SledBlobs};
use reckoner_cluster::store::database::DiskAccess;
use reckoner_cluster::store::probe::{SmallRead, read_folder};
use reckoner_cluster::store::usage_archive::ArchiveConnector;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_raft::formats::Formats;
use reckoner_raft::machine::{BlockingWorkers, Workers};
use reckoner_raft::net::peer::GrpcTransport;
use reckoner_raft::net::transport::Transport;
use reckoner_raft::store::disk::Room;
use reckoner_raft::store::engine::EngineJournal;
use reckoner_raft::store::files;
use reckoner_raft::store::generation::SledSnapshots;
use reckoner_raft::store::journal::{Fatal, Journal};
use reckoner_raft::store::snapshot::SnapshotStore;
use reckoner_raft::timings::Limits;
use reckoner_runtime::clock::{Clock, SystemClock};
use reckoner_runtime::datadir::{DataDir, DataDirError};
use reckoner_runtime::fatal_error::FatalError;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::net::Listener;
use reckoner_runtime::test_clock::TestClock;
use reckoner_runtime::workers::ThreadWorkers;
use reckoner_sdk::routes::Connector;
use reckoner_sdk::trust::secret::Secret;

/// The folder of snapshots, which also says which groups were here.
const SNAPSHOTS: &str = "snapshots";

/// Disk, network, time and threads of a node.
pub struct Environment {
    /// The log of all groups. A flush that it refuses must raise `fatal_error`.
    pub journal: Arc<dyn Journal>,
    pub snapshots: Arc<dyn SnapshotStore>,
    /// The disk of all that.
    pub room: Room,
    /// The way of replication to peers.
    pub transport: Arc<dyn Transport>,
    /// The way of everything else to other nodes.
    pub connector: Connector,
    pub secret: Secret,
    pub bills: Arc<dyn BillStore>,
    pub blobs: Arc<dyn BlobStore>,
    /// A small read of each store that may hang or fail, by its name as in "the store of bills".
    pub small_reads: Vec<(&'static str, SmallRead)>,
    pub clock: Arc<dyn Clock>,
    /// The same clock, if this is a test node.
    pub test_clock: Option<Arc<TestClock>>,
    /// Never in service: this node stamps by its own clock, whatever those of the others say.
    pub trusts_own_clock: bool,
    pub injected_bug: Option<InjectedBug>,
    /// Replaces the folders and buckets of the usage archive.
    pub archive_connector: Option<ArchiveConnector>,
    /// The newest version of the shards' machine that is supported; another than this code's only where a test
    /// pretends.
    pub machine: u32,
    /// The log may lack what the node acknowledged: the files are a copy of others, or a damaged log was set aside.
    pub may_be_old: bool,
    /// Other nodes of the cluster by id, with their addresses, as far as this one remembers.
    pub others: BTreeMap<u64, String>,
    /// For folds and documents.
    pub workers: Arc<dyn Workers>,
    /// For replication's own disk work, which must not wait behind folds.
    pub replication_workers: Arc<dyn Workers>,
    /// When replication takes snapshots: a simulation has not the time to fill a log.
    pub limits: Limits,
    pub listener: Listener,
    /// Whether the node can go on.
    pub fatal_error: FatalError,
    /// Makes every random choice the same again; drawn from the system when absent.
    pub seed: Option<u64>,
}

impl Environment {
    /// What serves: files in `data`, on whose disk `free_min` bytes stay free, TLS, the system's clock, threads.
    ///
    /// # Errors
    /// A disk that refuses; a damaged log of a node that knows no others.
    pub fn on_disk(
        data: &DataDir,
        free_min: u64,
        listener: Listener,
        secret: Secret,
    ) -> Result<Environment, DataDirError> {
        let (folder, others, formats) = (data.path(), data.others()?, data.formats()?);
        let open = |name: &str| folder.join(name);
        let failed = |name: &str| {
            let path = folder.join(name);
            move |source: io::Error| DataDirError::of_disk(path, source)
        };

        // The log and the stores share one fatal error, so that any of them can stop the node.
        let (fatal_error, room) = (FatalError::default(), Room::of(folder, free_min));
        let journal = {
            let fatal_error = fatal_error.clone();
            let fatal =
                Arc::new(move |reason: &str| fatal_error.raise(&format!("the log cannot be written: {reason}")));
            open_log(data, &formats, fatal, !others.is_empty())?
        };
        let disk = {
            let (fatal_error, room, formats) = (fatal_error.clone(), room.clone(), formats.clone());
            DiskAccess { room, formats, fatal: Arc::new(move |reason: &str| fatal_error.raise(reason)) }
        };
        let total = room.space().map_or(u64::MAX, |space| space.total);

        // Each store gets a probe that reads its folder, to detect a failing or hanging disk.
        let stores = [
            ("the log", "log"),
            ("the snapshot store", SNAPSHOTS),
            ("the bill store", "bills"),
            ("the document store", "blobs"),
        ];
        let small_reads = stores.map(|(name, location)| {
            let location = open(location);
            (name, Arc::new(move || read_folder(&location)) as SmallRead)
        });

        let snapshots = SledSnapshots::open_with(open(SNAPSHOTS), room.clone(), formats).map_err(failed(SNAPSHOTS))?;
        Ok(Environment {
            small_reads: small_reads.into(),
            journal: Arc::new(journal),
            snapshots: Arc::new(snapshots),
            room,
            transport: transport(connector(&secret)),
            connector: connector(&secret),
            secret,
            bills: Arc::new(DiskBills::open(&open("bills"), disk.clone()).map_err(failed("bills"))?),
            blobs: Arc::new(SledBlobs::open(&open("blobs"), disk).map_err(failed("blobs"))?),
            clock: Arc::new(SystemClock),
            test_clock: None,
            trusts_own_clock: false,
            injected_bug: None,
            archive_connector: None,
            machine: MACHINE_VERSION,
            may_be_old: data.may_be_old(),
            others,
            workers: Arc::new(ThreadWorkers::for_this_machine()),
            replication_workers: Arc::new(BlockingWorkers),
            limits: Limits::for_disk(total),
            listener,
            fatal_error,
            seed: None,
        })
    }
}

/// Replication by that way to other nodes.
pub fn transport(connector: Connector) -> Arc<dyn Transport> {
    Arc::new(GrpcTransport::new(move |endpoint| {
        let connector = connector.clone();
        async move { endpoint.connect_with_connector(connector).await }
    }))
}

/// Opens the log of all groups. Where it is damaged as a whole or gone, and other nodes have what was in it, a new one
/// takes its place; from then on the directory is in doubt, until all its groups are.
fn open_log(data: &DataDir, formats: &Formats, fatal: Fatal, has_others: bool) -> Result<EngineJournal, DataDirError> {
    let path = data.folder("log");
    let is_gone = data.has_served() && !path.exists();
    let opened = match is_gone {
        true => Err(io::Error::new(io::ErrorKind::InvalidData, "the log is missing")),
        false => EngineJournal::open_watched(&path, formats.clone(), fatal.clone()),
    };

    // A log that opens is used, unless it lost its end and no other node can supply that.
    let damage = match opened {
        Ok(journal) => match journal.lost_end() {
            None => return Ok(journal),
            // The rest is sound: the groups ask the other nodes for what is missing.
            Some(lost) if has_others => {
                tracing::error!(
                    lost,
                    "the log is missing entries that this node acknowledged; fetching them from the other nodes"
                );
                data.doubt()?;
                return Ok(journal);
            }
            Some(lost) => {
                journal.close();
                let path = data.path().to_owned();
                return Err(match data.forgot_others() {
                    true => DataDirError::LogAndPeers { path, lost },
                    false => DataDirError::LogCut { path, lost },
                });
            }
        },
        Err(error) if error.kind() == io::ErrorKind::InvalidData => error,
        Err(error) => return Err(DataDirError::of_disk(path, error)),
    };

    // A damaged log is replaced only if other nodes are known and the folder of snapshots still exists.
    if !has_others {
        return Err(match data.forgot_others() {
            true => DataDirError::LogAndPeers { path, lost: damage.to_string() },
            false => DataDirError::Log { path, source: damage },
        });
    }
    if !data.folder(SNAPSHOTS).exists() {
        return Err(DataDirError::Emptied { path: data.path().to_owned() });
    }

    // The doubt is recorded first, so that a crash cannot leave an empty log that looks complete.
    data.doubt()?;
    tracing::error!(
        %damage,
        "replacing the damaged or missing log with an empty one; its entries will be fetched from the other nodes"
    );
    if !is_gone {
        let aside = files::set_aside(&path).map_err(|source| DataDirError::of_disk(path.clone(), source))?;
        tracing::info!(aside = %aside.display(), "moved the damaged log aside");
    }
    EngineJournal::open_watched(&path, formats.clone(), fatal).map_err(|source| DataDirError::of_disk(path, source))
}
