//! The log commands of the usage archive.

use reckoner_core::base::id::AccountId;
use serde::{Deserialize, Serialize};

/// Each is safe to repeat. The log stores variants by position, so new ones are appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArchiveCommand {
    /// Adopts a version of the cluster's archive setting, unless the shard has a newer one. Versions start at 1.
    Configure { version: u64, is_recording: bool },
    /// Fixes the number and the blocks of the next file, unless a file is waiting or no rows are.
    Cut,
    /// The file of this number is at the location of this version of the setting, so its blocks are dropped.
    Published { number: u64, version: u64 },
    /// The files no longer have properties of these customers.
    Erased { customers: Vec<AccountId> },
}

impl ArchiveCommand {
    pub(in crate::machine) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    pub(in crate::machine) fn decode(bytes: &[u8]) -> Result<ArchiveCommand, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("an archive command cannot be decoded: {error}"))
    }
}
