//! How many of the bills and archives that a replica's state names its node's disk lacks.
//! [`crate::background::admin::backfill`] fetches them through [`crate::peers::contents`].

use std::collections::BTreeMap;

use parking_lot::Mutex;
use reckoner_core::base::time::CycleId;
use tokio::sync::Notify;

/// What one replica's disk lacks of the bills and archives that its state names.
#[derive(Default)]
pub struct Completeness {
    known: Mutex<State>,
    again: Notify,
}

#[derive(Default)]
struct State {
    /// `None` before all were looked for.
    missing: Option<u64>,
    /// What the last search that ended found on no node, counted by cycle.
    lost: Option<BTreeMap<CycleId, u64>>,
    /// How many of those are files of record ids.
    lost_id_runs: u64,
    /// How often the state was replaced by another replica's.
    replaced: u64,
}

/// A search through one state.
#[derive(Clone, Copy)]
pub struct Search(u64);

impl Completeness {
    /// How many bills and archives are missing here; `None` before all were looked for.
    pub fn missing(&self) -> Option<u64> {
        self.known.lock().missing
    }

    /// How many of them no node had that answers; `None` before a search has ended.
    pub fn lost(&self) -> Option<u64> {
        self.known.lock().lost.as_ref().map(|lost| lost.values().sum())
    }

    /// The cycles of those, oldest first.
    pub fn lost_cycles(&self) -> Vec<CycleId> {
        self.known.lock().lost.iter().flat_map(BTreeMap::keys).copied().collect()
    }

    /// How many of the lost ones are files of record ids.
    pub fn lost_id_runs(&self) -> u64 {
        self.known.lock().lost_id_runs
    }

    /// Records how many files of record ids a search has found on no node.
    pub fn note_lost_id_runs(&self, search: Search, count: u64) {
        let mut known = self.known.lock();
        if known.replaced == search.0 {
            known.lost_id_runs = count;
        }
    }

    /// Whether all are here, so that one that is not was lost.
    pub fn is_whole(&self) -> bool {
        self.missing() == Some(0)
    }

    /// Begins a search; the state is looked at afterwards.
    pub fn search(&self) -> Search {
        Search(self.known.lock().replaced)
    }

    /// So many are known to be missing by now. A search through a state that was replaced since says nothing.
    pub fn note(&self, search: Search, missing: u64) {
        let mut known = self.known.lock();
        if known.replaced == search.0 {
            known.missing = Some(missing);
        }
    }

    /// A search has ended, and so many of each cycle were on no node.
    pub fn finish(&self, search: Search, by_cycle: &BTreeMap<CycleId, u64>) {
        let mut known = self.known.lock();
        if known.replaced == search.0 {
            (known.missing, known.lost) = (Some(by_cycle.values().sum()), Some(by_cycle.clone()));
        }
    }

    /// Returns when the state was replaced.
    pub async fn again(&self) {
        self.again.notified().await;
    }

    /// The state was replaced by another replica's: all are looked for again.
    pub fn replaced(&self) {
        {
            let mut known = self.known.lock();
            *known = State { replaced: known.replaced + 1, ..State::default() };
        }
        self.again.notify_one();
    }
}
