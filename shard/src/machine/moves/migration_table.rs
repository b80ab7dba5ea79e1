//! What a shard knows of slots on their way from or to other shards. What changes it is in [`super::slot_migration`].

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::placement::SlotRange;

use crate::machine::command::MigrationManifest;

/// What of the slots is on its way from or to other shards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotMigrations {
    /// Slots that leave, with their move: nothing in them changes.
    pub(in crate::machine) leaving: BTreeMap<u16, u64>,
    /// What came of slots, by move.
    pub(in crate::machine) arriving: BTreeMap<u64, ArrivingSlots>,
    /// The latest move of a slot that ended here.
    pub(in crate::machine) ended: BTreeMap<u16, u64>,
}

impl SlotMigrations {
    /// Whether any slot is on its way.
    pub(in crate::machine) fn is_under_way(&self) -> bool {
        !(self.leaving.is_empty() && self.arriving.is_empty())
    }
}

/// Slots that come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::machine) struct ArrivingSlots {
    pub slots: SlotRange,
    pub chunks: Vec<Arc<[u8]>>,
    /// Once all has come.
    pub manifest: Option<MigrationManifest>,
}

impl ArrivingSlots {
    pub fn new(slots: SlotRange) -> ArrivingSlots {
        ArrivingSlots { slots, chunks: Vec::new(), manifest: None }
    }

    /// Bytes of all chunks.
    pub fn bytes(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    /// blake3 of all chunks.
    pub fn hash(&self) -> Hash {
        let mut hasher = blake3::Hasher::new();
        self.chunks.iter().for_each(|chunk| {
            hasher.update(chunk);
        });
        *hasher.finalize().as_bytes()
    }
}
