//! The latest records that this node refused, for people who look for a mistake. They are kept in memory alone.

use std::collections::VecDeque;

use parking_lot::Mutex;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::proto::RefusedRecords;

/// Entries of a node, and of an answer: about half a megabyte.
pub const ENTRIES_MAX: usize = 1_024;

/// Entries of one batch: a file of mistakes must not push everybody else's out.
pub const OF_BATCH_MAX: usize = 16;

/// Letters of a name, an id or a detail.
const TEXT_MAX: usize = 400;

#[derive(Default)]
pub struct RefusalHistory(Mutex<VecDeque<RefusedRecords>>);

impl RefusalHistory {
    /// Notes that so many records from the one of that id on were refused.
    pub fn note(&self, at: Timestamp, producer: &str, (id, records): (&str, u32), refusal: &Refusal) {
        let [producer, id, detail] = [producer, id, &refusal.detail].map(|text| format!("{text:.TEXT_MAX$}"));
        let entry = RefusedRecords { at_ns: at.0, producer, id, records, reason: refusal.reason.code(), detail };
        let mut entries = self.0.lock();
        entries.truncate(ENTRIES_MAX - 1);
        entries.push_front(entry);
    }

    /// Newest first.
    pub fn all(&self) -> Vec<RefusedRecords> {
        self.0.lock().iter().cloned().collect()
    }
}
