//! Replicas of this node whose state is wrong or lost, from the moment that it is known. [`crate::replica`] and the
//! replica manager find them, and [`crate::background::admin::rebuild`] rebuilds them. One that lost its state to a
//! panic of the machine needs no peer: it is opened again, and applies that entry part by part.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use tokio::sync::Notify;

/// What of a replica is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// Its state; the log is what it acknowledged.
    State,
    /// A part of its log cannot be read.
    Log,
}

/// A replica that must not go on.
#[derive(Clone, Debug)]
pub struct CorruptReplica {
    pub shard: ShardId,
    pub wrong: Corruption,
    /// Why, as a sentence.
    pub reason: String,
    /// Nodes that are known to be right, with their addresses; none: any other that has a replica.
    pub sources: Vec<(u64, String)>,
}

/// The replicas of this node that are being rebuilt.
#[derive(Default)]
pub struct RebuildQueue {
    /// Not begun.
    corrupt: Mutex<Vec<CorruptReplica>>,
    /// Begun, with the reason.
    running: Mutex<BTreeMap<ShardId, String>>,
    /// Entries at which the machine panicked since the node started.
    panics: Mutex<BTreeSet<(ShardId, u64)>>,
    /// Replicas that lost their state by that and are not opened again yet.
    lost: Mutex<BTreeSet<ShardId>>,
    told: Notify,
}

impl RebuildQueue {
    /// A replica has to be rebuilt.
    pub fn add(&self, corrupt: CorruptReplica) {
        self.corrupt.lock().push(corrupt);
        self.told.notify_one();
    }

    /// Returns when a replica was corrupt, or was rebuilt.
    pub async fn told(&self) {
        self.told.notified().await;
    }

    /// Those that were corrupt and not begun, each once: from now on they are.
    pub fn begin(&self) -> Vec<CorruptReplica> {
        let mut running = self.running.lock();
        let mut begun: Vec<CorruptReplica> = std::mem::take(&mut *self.corrupt.lock());
        begun.retain(|corrupt| running.insert(corrupt.shard, corrupt.reason.clone()).is_none());
        begun
    }

    /// Whether the shard's replica is not to be opened yet.
    pub fn is_running(&self, shard: ShardId) -> bool {
        self.running.lock().contains_key(&shard)
    }

    /// What is being rebuilt, and why.
    pub fn running(&self) -> Vec<(ShardId, String)> {
        self.running.lock().iter().map(|(shard, reason)| (*shard, reason.clone())).collect()
    }

    /// The machine panicked at an entry, by which the replica lost its state. False where it had panicked there before:
    /// to open the replica again would not help.
    pub fn panicked(&self, shard: ShardId, index: u64) -> bool {
        let is_new = self.panics.lock().insert((shard, index));
        if is_new {
            self.lost.lock().insert(shard);
            self.told.notify_one();
        }
        is_new
    }

    /// Whether an entry has to be applied part by part.
    pub fn has_panicked(&self, shard: ShardId, index: u64) -> bool {
        self.panics.lock().contains(&(shard, index))
    }

    /// All entries at which the machine panicked since the node started.
    pub fn panics(&self) -> Vec<(ShardId, u64)> {
        self.panics.lock().iter().copied().collect()
    }

    /// Whether a replica waits to be opened again after a panic.
    pub fn is_lost(&self, shard: ShardId) -> bool {
        self.lost.lock().contains(&shard)
    }

    /// A replica is closed, and may be opened again.
    pub fn found(&self, shard: ShardId) -> bool {
        self.lost.lock().remove(&shard)
    }

    /// It is over: the replica may be opened.
    pub fn end(&self, shard: ShardId) {
        self.running.lock().remove(&shard);
        self.told.notify_one();
    }
}
