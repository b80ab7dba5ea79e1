//! How much checking one document may cost. It is counted in steps instead of time, so that every replica, every node
//! and the command line stop at the same place. A step is about ten nanoseconds; the loops that count them say how many
//! each turn costs.

use std::cell::Cell;

use super::problem::{DocumentPath, Problems};

/// Steps of the check that comes before a document is proposed: about a second of one core. Contracts of hundreds of
/// clauses take a hundredth of it.
pub const CHECK_STEPS_MAX: u64 = 100_000_000;

/// Steps of the check that is repeated where a document is applied and its shard waits: some 50 milliseconds.
pub const APPLY_STEPS_MAX: u64 = 5_000_000;

/// The work on one document: what was done, and what may be. Whoever is told that no more may be done ends its loop.
#[derive(Debug)]
pub struct Work {
    max: u64,
    done: Cell<u64>,
    /// Whether a document that takes more is refused; else its other checks were made before, and are taken on trust.
    refuses: bool,
}

impl Work {
    /// For a document that nobody checked yet: one that takes more than `max` steps is refused.
    pub fn checking(max: u64) -> Work {
        Work { max, done: Cell::new(0), refuses: true }
    }

    /// For a document that was checked before it was stored or proposed: checks beyond `max` steps are left out.
    pub fn trusting(max: u64) -> Work {
        Work { refuses: false, ..Work::checking(max) }
    }

    /// Whether the document was checked before.
    pub fn trusts(&self) -> bool {
        !self.refuses
    }

    /// Counts one step; false where it is one too many.
    pub fn step(&self) -> bool {
        self.steps(1)
    }

    /// Counts steps; false where they are too many.
    pub fn steps(&self, count: usize) -> bool {
        if !self.is_over() {
            self.done.set(self.done.get().saturating_add(count as u64));
        }
        !self.is_over()
    }

    /// Whether more was asked for than may be done. A search that found nothing then says nothing.
    pub fn is_over(&self) -> bool {
        self.done.get() > self.max
    }

    /// Steps so far.
    pub fn done(&self) -> u64 {
        self.done.get()
    }

    /// Refuses a document that took too much.
    pub fn check_limit(&self, what: &str, help: &str, problems: &mut Problems) {
        if self.refuses && self.is_over() {
            let message =
                format!("{what} is too complex to validate within the limit of {} comparison steps", self.max);
            problems.error(&DocumentPath::top(), message, help);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_ends_at_its_limit_and_only_a_first_check_refuses() {
        fn check(work: &Work, refusals: usize) {
            assert!(work.steps(3) && !work.is_over());
            assert!(!work.step() && work.is_over());
            let mut problems = Problems::default();
            work.check_limit("the contract", "split it", &mut problems);
            assert_eq!(problems.into_vec().len(), refusals);
        }
        check(&Work::checking(3), 1);
        check(&Work::trusting(3), 0);
    }
}
