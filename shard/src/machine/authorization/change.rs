//! The log command that stores the result of a round or releases a hold.

use reckoner_core::base::id::{AccountId, ProducerId};
use serde::{Deserialize, Serialize};

use super::holds::Hold;

/// From machine version 3 on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldChange {
    pub root: AccountId,
    pub action: HoldAction,
}

/// The log stores variants by position, so new ones are appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldAction {
    Authorize {
        /// The customer's authorization number that the round has seen. `None` skips the check.
        number: Option<u64>,
        holds: Vec<Hold>,
        /// A batch with a segment for each record that is counted at once, or nothing.
        usage: Vec<u8>,
        /// The newest run of ids that was searched for those records. None was found.
        searched: u64,
    },
    Release {
        producer: ProducerId,
        id: String,
    },
}

impl HoldChange {
    pub(in crate::machine) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    pub(in crate::machine) fn decode(bytes: &[u8]) -> Result<HoldChange, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("an authorization command cannot be decoded: {error}"))
    }
}
