//! The machine that groups replicate: it adds up what producers push, and counts what comes again once.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use reckoner_raft::machine::{ChunkSink, ChunkSource, CommittedEntry, Frozen, Halt, Machine};
use serde::{Deserialize, Serialize};

use super::{Push, World};
use crate::faults::cluster_bugs::ClusterBug;

/// The machine: the last number of each producer and the sum of what was new.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub seen: BTreeMap<u64, u64>,
    pub total: u64,
    pub applied: u64,
    /// Over every entry ever applied, in order.
    pub digest: u64,
}

pub(super) struct CountingMachine {
    pub node: u64,
    pub group: u32,
    pub world: World,
    pub tally: Arc<Mutex<Tally>>,
    /// The state before the last entry.
    pub before: Tally,
}

impl Machine for CountingMachine {
    fn apply(&mut self, entries: Vec<CommittedEntry>) -> BoxFuture<'_, Result<Vec<Bytes>, Halt>> {
        let mut outcomes = Vec::with_capacity(entries.len());
        for entry in entries {
            let mut tally = self.tally.lock();
            self.before = tally.clone();
            let push: Push = match serde_json::from_slice(&entry.bytes) {
                Ok(push) => push,
                Err(error) => return Box::pin(async move { Err(Halt::new(error.to_string())) }),
            };
            let last = tally.seen.get(&push.producer).copied().unwrap_or(0);
            let repeated = push.sequence <= last && self.world.bug != Some(ClusterBug::CountedTwice);
            if !repeated {
                tally.seen.insert(push.producer, push.sequence.max(last));
                tally.total += push.units;
            }
            let mut hasher = DefaultHasher::new();
            (tally.digest, entry.position.index, entry.position.term, push).hash(&mut hasher);
            tally.digest = hasher.finish();
            tally.applied = entry.position.index;
            let digest = tally.digest;
            drop(tally);
            self.world.observe(self.node, self.group, entry.position, digest);
            outcomes.push(Bytes::from_static(if repeated { b"r" } else { b"n" }));
        }
        Box::pin(async move { Ok(outcomes) })
    }

    fn freeze(&mut self) -> BoxFuture<'_, Result<Box<dyn Frozen>, Halt>> {
        let now = self.tally.lock().clone();
        let kept = if self.world.bug == Some(ClusterBug::SnapshotLacksEntry) { self.before.clone() } else { now };
        let frozen: Box<dyn Frozen> = Box::new(FrozenTally(kept));
        Box::pin(async move { Ok(frozen) })
    }

    fn restore(&mut self, mut source: Box<dyn ChunkSource>) -> BoxFuture<'_, Result<(), Halt>> {
        let restored = source
            .next()
            .and_then(|chunk| chunk.ok_or_else(|| io::Error::other("no chunk")))
            .and_then(|(_, bytes)| Ok(serde_json::from_slice(&bytes)?))
            .map(|tally| *self.tally.lock() = tally)
            .map_err(|error| Halt::new(error.to_string()));
        Box::pin(async move { restored })
    }
}

struct FrozenTally(Tally);

impl Frozen for FrozenTally {
    fn write(self: Box<Self>, sink: &mut dyn ChunkSink) -> io::Result<()> {
        sink.put(0, &serde_json::to_vec(&self.0)?)
    }
}
