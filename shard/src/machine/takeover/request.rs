//! The log command that loads counters, bill counts and producers, and its encoding.

use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::SLOTS;
use serde::{Deserialize, Serialize};

/// Bytes of one command, so that usage waits only briefly behind it.
pub const TAKEOVER_BYTES_MAX: usize = 2 << 20;

/// From machine version 2 on. The log stores variants by position, so new ones are appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Takeover {
    /// Sets some counters of an open cycle to those of an archive. A series that has counted anything else is
    /// rejected, unless `clears` first empties the whole cycle. Only a cycle in shadow can be emptied.
    Counters { root: AccountId, archive: Vec<u8>, clears: bool },
    /// Makes the next bill id of each payer follow the one with this count. A count never falls.
    BillCounts { root: AccountId, counts: Vec<(AccountId, u32)> },
    /// What a slot of release `db8d293` had counted, so that usage that is sent again is a duplicate.
    Producers(InheritedProducers),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InheritedProducers {
    pub slot: u16,
    pub numbered: Vec<NumberedProducer>,
    /// The producers whose ids the slot has, and names to look up in their home slot.
    pub names: Vec<ProducerId>,
    /// The ids of usage before this hour since 1970 had been forgotten.
    pub known_from: Option<i64>,
    /// Both halves of the key, and the hash of the body.
    pub ids: Vec<[u64; 3]>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberedProducer {
    pub name: ProducerId,
    /// The first and last sequence number of each range that was counted.
    pub ranges: Vec<(u64, u64)>,
}

impl Takeover {
    pub(in crate::machine) fn root(&self) -> Option<&AccountId> {
        match self {
            Takeover::Counters { root, .. } | Takeover::BillCounts { root, .. } => Some(root),
            Takeover::Producers(_) => None,
        }
    }

    /// Whether it may enter the log.
    pub(in crate::machine) fn check(&self) -> Result<(), Refusal> {
        if self.encode().len() > TAKEOVER_BYTES_MAX {
            let detail = format!("the request exceeds the limit of {TAKEOVER_BYTES_MAX} bytes; send it in parts");
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let Takeover::Producers(own) = self else { return Ok(()) };
        let is_sorted = |own: &NumberedProducer| {
            own.ranges.iter().all(|(first, last)| first <= last && *last < u64::MAX)
                && own.ranges.is_sorted_by(|one, next| one.1 < next.0)
        };
        if own.slot >= SLOTS || !own.numbered.iter().all(is_sorted) {
            let detail = "the slot does not exist, or a producer's ranges are not ascending";
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        Ok(())
    }

    pub(in crate::machine) fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    pub(in crate::machine) fn decode(bytes: &[u8]) -> Result<Takeover, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("a takeover command cannot be decoded: {error}"))
    }
}
