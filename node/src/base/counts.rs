//! What a node counts for its metrics.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use super::histogram::Histogram;

/// What a node did since it started, for its metrics.
#[derive(Default)]
pub struct Counts {
    /// Batches that were answered with verdicts.
    pub batches: AtomicU64,
    /// Records in them, whatever their verdicts.
    pub records: AtomicU64,
    /// How long those batches took, from the admission to the verdicts.
    pub answered: Histogram,
    /// How long changes of the log waited for their flush.
    pub flushes: Arc<Histogram>,
    /// Batches that found no room.
    pub full: AtomicU64,
    /// Checks that found this node's replica different from the others.
    pub differences: AtomicU64,
    /// Bills and archives that were damaged or missing here.
    pub mended: AtomicU64,
}
