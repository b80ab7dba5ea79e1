//! Counts the process's work on whole contracts, for metrics and for tests of what a call may cost. No result depends
//! on these numbers.

use std::sync::atomic::{AtomicU64, Ordering};

/// How often one kind of work was done.
pub struct WorkCount(AtomicU64);

/// Readings of a contract's JSON, also for only some of its fields.
pub static CONTRACT_PARSES: WorkCount = WorkCount::new();
pub static CONTRACT_SERIALISATIONS: WorkCount = WorkCount::new();
pub static CONTRACT_COMPILATIONS: WorkCount = WorkCount::new();

impl WorkCount {
    const fn new() -> WorkCount {
        WorkCount(AtomicU64::new(0))
    }

    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
