//! Bills that wait: since when and why, so that metrics and status can tell, and a warning after a minute.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::time::CycleId;
use tokio::time::Instant;

use super::folds::FoldTask;

/// What takes longer is told, again and again.
const PATIENCE: Duration = Duration::from_secs(60);

/// What a shard's leader still has to bill.
#[derive(Clone, Debug, Default)]
pub struct BillsWaiting {
    /// Cycles and billing runs that are due and have no bills yet.
    pub tasks: usize,
    /// Since when the oldest waits.
    pub since: Option<Instant>,
    /// Which that is, and why it waits.
    pub reason: String,
}

impl BillsWaiting {
    /// Since when and why bills wait, where that is more than a minute.
    pub fn for_long(&self) -> Option<String> {
        let waited = self.since?.elapsed();
        (waited >= PATIENCE)
            .then(|| format!("{} pending, the oldest for {} s; {}", self.tasks, waited.as_secs(), self.reason))
    }
}

/// Whose bills of a cycle are due.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DueBills {
    Hierarchy(FoldTask),
    /// Those of a slot's plain customers, by the entry that has cut them.
    Plain(Slot, CycleId, u64),
}

impl std::fmt::Display for DueBills {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            DueBills::Hierarchy(task) => write!(f, "the bills of '{}' for {}", task.root, task.cycle),
            DueBills::Plain(slot, cycle, _) => write!(f, "the bills of the plain customers in slot {slot} for {cycle}"),
        }
    }
}

/// The due tasks that a leader has seen.
pub struct BillsDue {
    tasks: BTreeMap<DueBills, Instant>,
    /// The one that waited longest at the latest look. Tasks that come later are younger.
    oldest: Option<(DueBills, Instant)>,
    told: Instant,
    shown: Arc<ArcSwap<BillsWaiting>>,
}

impl BillsDue {
    pub fn new(shown: Arc<ArcSwap<BillsWaiting>>) -> Self {
        Self { tasks: BTreeMap::new(), oldest: None, told: Instant::now(), shown }
    }

    /// These are due. `is_all`: nothing else is.
    pub fn seen(&mut self, due: &BTreeSet<DueBills>, is_all: bool) {
        if is_all {
            self.tasks.retain(|task, _| due.contains(task));
        }
        let now = Instant::now();
        for task in due {
            self.tasks.entry(task.clone()).or_insert(now);
        }
    }

    /// Another node leads the shard and makes its bills.
    pub fn forget(&mut self) {
        self.tasks.clear();
        if self.shown.load().tasks > 0 {
            self.shown.store(Arc::default());
        }
    }

    /// The task has its bills.
    pub fn billed(&mut self, task: &DueBills) {
        self.tasks.remove(task);
    }

    /// Shows what is left, and tells of what waits for long. `why` gives the reason of a task.
    pub fn show(&mut self, shard: ShardId, why: impl Fn(&DueBills) -> String) {
        if self.oldest.as_ref().is_none_or(|(task, since)| self.tasks.get(task) != Some(since)) {
            self.oldest =
                self.tasks.iter().min_by_key(|(_, since)| **since).map(|(task, since)| (task.clone(), *since));
        }
        let Some((task, since)) = &self.oldest else { return self.forget() };
        let reason = format!("{task}: {}", why(task));
        if since.elapsed() >= PATIENCE && self.told.elapsed() >= PATIENCE {
            self.told = Instant::now();
            let (waiting, seconds) = (self.tasks.len(), since.elapsed().as_secs());
            tracing::warn!(%shard, waiting, seconds, reason, "bills are delayed");
        }
        self.shown.store(Arc::new(BillsWaiting { tasks: self.tasks.len(), since: Some(*since), reason }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_oldest_run_is_shown_until_it_is_billed() {
        let shown = Arc::new(ArcSwap::default());
        let mut due = BillsDue::new(shown.clone());
        let task = |root: &str| {
            DueBills::Hierarchy(FoldTask { root: root.parse().unwrap(), cycle: "2024-09".parse().unwrap(), run: None })
        };
        due.seen(&[task("b")].into(), true);
        tokio::time::advance(Duration::from_secs(5)).await;
        due.seen(&[task("a")].into(), false);
        due.show(ShardId(1), |_| "why".to_owned());
        let waiting = shown.load_full();
        assert_eq!((waiting.tasks, waiting.since.unwrap().elapsed()), (2, Duration::from_secs(5)));
        assert_eq!(waiting.reason, "the bills of 'b' for 2024-09: why");
        due.billed(&task("b"));
        due.show(ShardId(1), |_| "why".to_owned());
        assert_eq!(shown.load().reason, "the bills of 'a' for 2024-09: why");
        due.seen(&[].into(), true);
        due.show(ShardId(1), |_| unreachable!());
        assert_eq!(shown.load().tasks, 0);
    }
}
