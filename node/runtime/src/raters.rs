//! Keeps the raters of finished jobs, so that the terms that they have prepared serve the following jobs of a close.

use std::time::Duration;

use parking_lot::Mutex;
use reckoner_shard::machine::invoicing::batch_rater::BatchRater;
use tokio::time::Instant;

/// A rater may hold tens of megabytes, so it is dropped soon after a close.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// The idle raters of a node, each with the time of its last use.
#[derive(Default)]
pub struct Raters(Mutex<Vec<(BatchRater, Instant)>>);

impl Raters {
    pub fn take(&self) -> BatchRater {
        self.0.lock().pop().map(|(rater, _)| rater).unwrap_or_default()
    }

    pub fn put_back(&self, rater: BatchRater) {
        self.0.lock().push((rater, Instant::now()));
    }

    pub fn release_idle(&self) {
        self.0.lock().retain(|(_, since)| since.elapsed() < IDLE_MAX);
    }
}
