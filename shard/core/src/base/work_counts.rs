//! Counts the process's costly work, for metrics and for tests of what a call may cost. No result depends
//! on these numbers.

use std::sync::atomic::{AtomicU64, Ordering};

/// How often one kind of work was done.
pub struct WorkCount(AtomicU64);

/// Readings of a contract's JSON, also for only some of its fields.
pub static CONTRACT_PARSES: WorkCount = WorkCount::new();
pub static CONTRACT_SERIALISATIONS: WorkCount = WorkCount::new();
pub static CONTRACT_COMPILATIONS: WorkCount = WorkCount::new();
/// Ratings of one customer's cycle, for any purpose.
pub static RATINGS: WorkCount = WorkCount::new();
/// Expansions of a contract's plans into fees and clauses.
pub static PLAN_EXPANSIONS: WorkCount = WorkCount::new();
/// Issued bills that a rating has read, from disk or from a cache.
pub static BILL_READS: WorkCount = WorkCount::new();

impl WorkCount {
    const fn new() -> WorkCount {
        WorkCount(AtomicU64::new(0))
    }

    pub fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
