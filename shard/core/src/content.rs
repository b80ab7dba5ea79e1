//! The id of content that a shard's state names by hash and does not hold.

use crate::base::hash::Hash;
use crate::base::id::Slot;
use crate::base::time::CycleId;
use crate::usage::id_runs::{ID_RUN_SLOT, IdRun, time_of};

/// Names a bill's body, an archive of counters, a page of history or a run of ids. They are kept in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ContentId {
    pub cycle: CycleId,
    /// The root's.
    pub slot: Slot,
    /// blake3 of the bytes.
    pub hash: Hash,
}

impl ContentId {
    /// Bytes of an id.
    pub const BYTES: usize = 38;

    /// A run is filed under the month in which it was sealed.
    pub fn of_id_run(run: &IdRun) -> ContentId {
        ContentId { cycle: time_of(run.sealed_at).cycle(), slot: ID_RUN_SLOT, hash: run.hash }
    }

    pub fn is_id_run(&self) -> bool {
        self.slot == ID_RUN_SLOT
    }

    /// As it travels between nodes and stands in backups: cycle (4 bytes) and slot (2), big endian, and the hash.
    pub fn to_bytes(&self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..4].copy_from_slice(&self.cycle.ordinal().to_be_bytes());
        bytes[4..6].copy_from_slice(&self.slot.0.to_be_bytes());
        bytes[6..].copy_from_slice(&self.hash);
        bytes
    }

    /// Reads what [`ContentId::to_bytes`] wrote; `None` for anything else.
    pub fn from_bytes(bytes: &[u8]) -> Option<ContentId> {
        let (cycle, rest) = bytes.split_first_chunk::<4>()?;
        let (slot, hash) = rest.split_first_chunk::<2>()?;
        let cycle = CycleId::from_ordinal(u32::from_be_bytes(*cycle))?;
        Some(ContentId { cycle, slot: Slot(u16::from_be_bytes(*slot)), hash: hash.try_into().ok()? })
    }
}
