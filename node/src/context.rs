//! What the parts of one node share: its settings, its environment, its groups, and the one way to say that it cannot
//! go on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_client::client::Client;
use reckoner_raft::host::Host;
use reckoner_shard::base::id::ShardId;
use tokio_util::sync::CancellationToken;

use crate::clock::Clock;
use crate::cluster_time::ClusterTime;
use crate::config::{Config, Member};
use crate::data::admission::Admission;
use crate::data::check_results::AllChecks;
use crate::data::shard::Shard;
use crate::disk::Disks;
use crate::fatal_error::FatalError;
use crate::histogram::Histogram;
use crate::meta::group::Meta;
use crate::meta::waits::{Turns, Waits};
use crate::rebuild_queue::RebuildQueue;
use crate::store::blobs::BlobStore;
use crate::store::catalogues::Catalogues;
use crate::store::probe::Probes;
use crate::store::write_behind::WriteBehind;
use crate::workers::{FoldTurns, Workers};

/// Shared by everything that belongs to one node.
pub struct Context {
    pub node: u64,
    pub cluster: u128,
    /// Shards at the cluster's founding.
    pub shards_founded: u32,
    /// The founding members.
    pub members: Vec<Member>,
    pub config: Config,
    /// The address that others are told.
    pub address: String,
    pub host: Host,
    pub meta: Meta,
    pub shards: Shards,
    /// The client library of this node: routes rows of simple callers, and holds the channels to other nodes.
    pub client: Client,
    pub admission: Admission,
    /// The same for calls with rows, whose records then need room as packed ones: they must not wait for themselves.
    pub admission_of_rows: Admission,
    pub counts: Counts,
    /// Whether the stores answer.
    pub stores: Arc<Probes>,
    pub blobs: Arc<dyn BlobStore>,
    pub bills: Arc<WriteBehind>,
    pub catalogues: Arc<Catalogues>,
    /// Whether there is room on the disks of this node and of others.
    pub disks: Disks,
    pub clock: Arc<dyn Clock>,
    /// The clocks of other nodes.
    pub cluster_time: ClusterTime,
    pub workers: Arc<dyn Workers>,
    /// Who may fold bills now.
    pub fold_turns: FoldTurns,
    /// The newest version of the shards' machine that this node supports.
    pub machine: u32,
    pub draws: Draws,
    pub fatal_error: FatalError,
    /// Tells this process from another one under the same identity.
    pub run: u64,
    /// What is known of whether replicas are equal.
    pub checks: AllChecks,
    /// Replicas whose state is wrong or lost.
    pub rebuild_queue: RebuildQueue,
    /// Price lists whose documents no node that answers has.
    pub lost_documents: Mutex<Vec<String>>,
    /// Why the bills on this node's disk cannot be read, if they cannot.
    pub unreadable_bills: Mutex<Option<String>>,
    /// What the steps of jobs wait for.
    pub waits: Waits,
    /// Jobs that wait for their turn between slot moves.
    pub turns: Turns,
    /// Cancelled when the node begins to stop: no new usage is taken.
    pub stopping: CancellationToken,
}

/// What a node did since it started, for its metrics.
#[derive(Default)]
pub struct Counts {
    /// Batches that were answered with verdicts.
    pub batches: AtomicU64,
    /// Records in them, whatever their verdicts.
    pub records: AtomicU64,
    /// How long those batches took, from the admission to the verdicts.
    pub answered: Histogram,
    /// How long changes of the log waited for their flush.
    pub flushes: Arc<Histogram>,
    /// Batches that found no room.
    pub full: AtomicU64,
    /// Checks that found this node's replica different from the others.
    pub differences: AtomicU64,
    /// Bills and archives that were damaged or missing here.
    pub mended: AtomicU64,
}

/// The shards that are open here, and why others are not.
#[derive(Default)]
pub struct Shards(RwLock<BTreeMap<ShardId, Shard>>, RwLock<BTreeMap<ShardId, String>>);

impl Shards {
    pub fn get(&self, shard: ShardId) -> Option<Shard> {
        self.0.read().get(&shard).cloned()
    }

    /// All of them, by id.
    pub fn all(&self) -> Vec<Shard> {
        self.0.read().values().cloned().collect()
    }

    /// A shard could not be opened.
    pub fn failed(&self, shard: ShardId, why: String) {
        self.1.write().insert(shard, why);
    }

    /// Why a shard could not be opened when that was last tried.
    pub fn why_not(&self, shard: ShardId) -> Option<String> {
        self.1.read().get(&shard).cloned()
    }

    /// Every shard that could not be opened, and why.
    pub fn all_failed(&self) -> Vec<(ShardId, String)> {
        self.1.read().iter().map(|(shard, why)| (*shard, why.clone())).collect()
    }

    pub fn put(&self, shard: Shard) {
        self.1.write().remove(&shard.id());
        self.0.write().insert(shard.id(), shard);
    }

    pub fn remove(&self, shard: ShardId) -> Option<Shard> {
        self.0.write().remove(&shard)
    }
}

/// Random numbers: from the system in service, from a seed in a simulation.
pub struct Draws {
    random: Mutex<SmallRng>,
    last: AtomicU32,
}

impl Draws {
    pub fn new(seed: Option<u64>) -> Self {
        let random = seed.map_or_else(SmallRng::from_os_rng, SmallRng::seed_from_u64);
        Self { random: Mutex::new(random), last: AtomicU32::new(0) }
    }

    /// A generation for series tables: random, so that two leaders of one slot hardly ever draw the same; never 0, and
    /// never twice in a row.
    pub fn generation(&self) -> u32 {
        loop {
            let drawn: u32 = self.random.lock().random();
            if drawn != 0 && self.last.swap(drawn, Ordering::Relaxed) != drawn {
                return drawn;
            }
        }
    }
}
