//! The last total that each producer stated for a series and period. A restated total counts only its difference.

use super::ids::ProducerHash;
use crate::base::packed::{Pack, Unpacker};
use crate::base::refusal::{Reason, Refusal};
use crate::base::sorted_map::SortedMap;
use crate::base::time::Timestamp;

/// Totals in one slot, at 80 bytes each.
pub const LAST_TOTALS_MAX: usize = 1 << 20;

/// Ordered so that the totals of a customer's oldest cycles are adjacent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TotalKey {
    /// The customer's number in the slot.
    pub customer: u32,
    /// The ordinal of the cycle in which the period starts.
    pub cycle: u32,
    pub producer: ProducerHash,
    /// The hash of the account and the dimensions.
    pub series: u64,
    /// A period is identified by its start, because the end of a month-to-date row moves with each export.
    pub start: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastTotal {
    /// At the meter's scale.
    pub total: i128,
    /// The start, if the record had no end.
    pub end: Timestamp,
    /// The time of the newest export that stated it.
    pub as_of: Timestamp,
}

/// The totals of one slot. Copies share their memory.
#[derive(Clone, Debug, Default)]
pub struct LastTotals {
    entries: SortedMap<TotalKey, LastTotal>,
    count: usize,
}

impl LastTotals {
    pub fn get(&self, key: &TotalKey) -> Option<LastTotal> {
        self.entries.get(key).copied()
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn is_full(&self) -> bool {
        self.count >= LAST_TOTALS_MAX
    }

    pub fn put(&mut self, key: TotalKey, total: LastTotal) {
        self.count += usize::from(self.entries.get(&key).is_none());
        self.entries.insert(key, total);
    }

    /// Removes up to `most` totals of a customer's cycles before `cycle`.
    pub fn forget_before(&mut self, customer: u32, cycle: u32, most: usize) {
        let keys = self.entries.from(|key| key.customer < customer).map(|(key, _)| *key);
        let old: Vec<TotalKey> =
            keys.take_while(|key| key.customer == customer && key.cycle < cycle).take(most).collect();
        self.count -= old.len();
        old.iter().for_each(|key| self.entries.remove(key));
    }

    pub fn iter(&self) -> impl Iterator<Item = (&TotalKey, &LastTotal)> {
        self.entries.iter()
    }

    /// Appends one entry to the packed rows of a snapshot.
    pub fn pack(packed: &mut Vec<u8>, key: &TotalKey, last: &LastTotal) {
        for number in [u64::from(key.customer), key.cycle.into(), key.producer, key.series] {
            packed.number(number);
        }
        for value in [key.start.0.into(), last.total, last.end.0.into(), last.as_of.0.into()] {
            packed.signed(value);
        }
    }

    /// Reads the packed rows of a snapshot.
    pub fn unpack(parts: &[Vec<u8>]) -> Result<LastTotals, String> {
        let time = |packed: &mut Unpacker<'_>| {
            i64::try_from(packed.signed()?)
                .map(Timestamp)
                .map_err(|_| "a restated total has an invalid time".to_owned())
        };
        let mut totals = LastTotals::default();
        for mut packed in parts.iter().map(|bytes| Unpacker(bytes)) {
            while !packed.is_empty() {
                let (customer, cycle, producer, series) =
                    (packed.number()?, packed.number()?, packed.number()?, packed.number()?);
                let key = TotalKey { customer, cycle, producer, series, start: time(&mut packed)? };
                let last = LastTotal { total: packed.signed()?, end: time(&mut packed)?, as_of: time(&mut packed)? };
                totals.put(key, last);
            }
        }
        Ok(totals)
    }
}

/// The rejection of a batch with totals while some node may not know them.
pub fn not_supported_yet() -> Refusal {
    let detail = "restated totals need every node on version 0.2.0 or later; finish the upgrade first";
    Refusal::new(Reason::Malformed, detail)
}
