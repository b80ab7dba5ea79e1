//! A node as its services and loops see it: its resources, and the shards that are open on it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use futures::future::BoxFuture;
use parking_lot::RwLock;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::rules::is_served;
use reckoner_raft::formats;
use reckoner_raft::group::Group;
use reckoner_sdk::grpc::service::LocalServices;
use reckoner_shard::machine::authorization::call::AuthorizationCall;
use reckoner_shard::machine::query::View;
use tokio::sync::Notify;

use super::customer_locks::CustomerLocks;
use super::job_queue::JobQueue;
use super::usage::grouping::RequestGroups;
use super::usage::route_cache::RouteCache;
use crate::peers::resources::Resources;
use crate::replica::authorization::rounds::{Answer, RoundQueues};
use crate::replica::registry::ReplicaRegistry;
use crate::replica::shard::Shard;

/// Why a node does not serve while [`Context::awaits_upgrade`].
pub const AWAITS_UPGRADE: &str = "the data is from a release before 0.3.0, and is upgraded once every node runs \
    this release and responds; start all nodes with this binary";

/// A node's resources and shards. It stands wherever resources alone are asked for.
pub struct Context {
    pub resources: Arc<Resources>,
    pub shards: Arc<Shards>,
    pub routes: RouteCache,
    pub grouping: RequestGroups,
    pub authorizations: RequestGroups<AuthorizationCall, Answer>,
    pub rounds: RoundQueues,
    pub customer_locks: CustomerLocks,
    pub job_queue: JobQueue,
    /// The gRPC services behind the gate, while the server runs.
    pub services: OnceLock<Weak<LocalServices>>,
}

impl Deref for Context {
    type Target = Arc<Resources>;

    fn deref(&self) -> &Arc<Resources> {
        &self.resources
    }
}

impl Context {
    /// Whether another node may still run a release before 0.3.0, which could not read this node's commands. Either a
    /// storage format or a machine version proves the opposite.
    pub fn awaits_upgrade(&self) -> bool {
        self.host.formats().written() < formats::OLDEST_SERVED && !is_served(self.shards.highest_machine())
    }

    /// Everybody who votes in a shard of this node.
    pub fn voters(&self) -> BTreeSet<u64> {
        let mut voters = BTreeSet::new();
        self.shards.open.read().values().for_each(|shard| shard.add_voters(&mut voters));
        voters
    }
}

/// The shards that are open here, and why others are not.
#[derive(Default)]
pub struct Shards {
    open: RwLock<BTreeMap<ShardId, Shard>>,
    failures: RwLock<BTreeMap<ShardId, String>>,
    opened: Notify,
    /// A machine version that a shard of another node is known to have.
    machine_elsewhere: AtomicU32,
}

impl Shards {
    pub fn get(&self, shard: ShardId) -> Option<Shard> {
        self.open.read().get(&shard).cloned()
    }

    /// Returns the shard once it is open.
    pub async fn once_open(&self, shard: ShardId) -> Shard {
        loop {
            let opened = self.opened.notified();
            if let Some(found) = self.get(shard) {
                return found;
            }
            opened.await;
        }
    }

    /// All of them, by id.
    pub fn all(&self) -> Vec<Shard> {
        self.open.read().values().cloned().collect()
    }

    /// The highest machine version among the shards that are known to have begun, or 0.
    pub fn highest_machine(&self) -> u32 {
        let elsewhere = self.machine_elsewhere.load(Ordering::Relaxed);
        self.open
            .read()
            .values()
            .filter(|shard| shard.has_begun())
            .map(Shard::machine_version)
            .fold(elsewhere, u32::max)
    }

    pub(crate) fn note_machine_elsewhere(&self, version: u32) {
        self.machine_elsewhere.fetch_max(version, Ordering::Relaxed);
    }

    /// A shard could not be opened.
    pub fn failed(&self, shard: ShardId, why: String) {
        self.failures.write().insert(shard, why);
    }

    /// Why a shard could not be opened when that was last tried.
    pub fn why_not(&self, shard: ShardId) -> Option<String> {
        self.failures.read().get(&shard).cloned()
    }

    /// Every shard that could not be opened, and why.
    pub fn all_failed(&self) -> Vec<(ShardId, String)> {
        self.failures.read().iter().map(|(shard, why)| (*shard, why.clone())).collect()
    }

    pub fn put(&self, shard: Shard) {
        self.failures.write().remove(&shard.id());
        self.open.write().insert(shard.id(), shard);
        self.opened.notify_waiters();
    }

    pub fn remove(&self, shard: ShardId) -> Option<Shard> {
        self.open.write().remove(&shard)
    }
}

impl ReplicaRegistry for Weak<Shards> {
    fn group(&self, shard: ShardId) -> Option<Group> {
        Some(self.upgrade()?.get(shard)?.group().clone())
    }

    fn view_of_slot(&self, shard: ShardId, slot: Slot) -> BoxFuture<'_, Option<Arc<View>>> {
        let replica = self.upgrade().and_then(|shards| shards.get(shard));
        Box::pin(async move { Some(replica?.view(Some(slot)).await.ok()?.view) })
    }

    fn withdraw(&self, shard: ShardId) {
        if let Some(shards) = self.upgrade() {
            shards.remove(shard);
        }
    }

    fn report_wait(&self, shard: ShardId, why: String) {
        if let Some(shards) = self.upgrade() {
            shards.failed(shard, why);
        }
    }
}
