//! Detects a data directory whose whole volume was rolled back, which no file in it can show.
//!
//! A node raises the generation of its directory every few seconds while another one answers, stores it, and then
//! reports it to the others. A node whose stored one is lower than they remember may have lost log entries and votes.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// The highest known generation of each node, including this one.
#[derive(Default)]
pub struct Generations(watch::Sender<BTreeMap<u64, u64>>);

impl Generations {
    pub fn learn(&self, generations: impl IntoIterator<Item = (u64, u64)>) {
        self.0.send_modify(|known| {
            for (node, generation) in generations {
                let highest = known.entry(node).or_default();
                *highest = generation.max(*highest);
            }
        });
    }

    pub fn of(&self, node: u64) -> u64 {
        self.0.borrow().get(&node).copied().unwrap_or_default()
    }

    pub fn all(&self) -> BTreeMap<u64, u64> {
        self.0.borrow().clone()
    }

    /// Returns once a later generation of a node is known, or these are dropped.
    pub fn exceeds(&self, node: u64, generation: u64) -> impl Future<Output = ()> + use<> {
        let mut known = self.0.subscribe();
        async move { _ = known.wait_for(|known| known.get(&node).is_some_and(|known| *known > generation)).await }
    }
}
