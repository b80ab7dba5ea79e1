//! When the hierarchies of a slot have to be looked at again. What is due for them is decided in [`super::due`].

use std::collections::BTreeMap;

use reckoner_core::base::time::Timestamp;

use crate::machine::record::roots::Roots;

/// For a hierarchy that changed: it is looked at with the next look, whatever time that is.
pub const NOW: Timestamp = Timestamp(i64::MIN);
/// For a hierarchy that has not changed, but has to be checked again, as all do after a restart.
pub const UNKNOWN: Timestamp = Timestamp(i64::MIN + 1);
/// For a hierarchy of which nothing becomes due unless it changes.
pub const NEVER: Timestamp = Timestamp(i64::MAX);
/// For a hierarchy whose bills were listed as due: only the end of their fold brings it further.
pub const FOLDING: Timestamp = Timestamp(i64::MAX - 1);

/// When the hierarchies of one slot have to be looked at again.
#[derive(Debug)]
pub(in crate::machine) struct Timetable {
    /// By root number: nothing is due before. Quiet customers are not here, since their heads say when they are due.
    pub times: BTreeMap<u32, Timestamp>,
    /// The earliest of them, or one before it.
    pub earliest: Timestamp,
    /// Whether any of them may be [`FOLDING`].
    pub has_folds: bool,
    /// Numbers of the hierarchies that have interim bills at an amount of spend, or automatic top-ups. Each has a hash
    /// of its activity at the last check of its balance.
    pub with_threshold: BTreeMap<u32, u64>,
    /// When these were last handed out, and whether the slot was written to since.
    pub thresholds_at: Timestamp,
    pub is_written: bool,
}

impl Timetable {
    /// For hierarchies of which nothing is known yet.
    pub fn new(roots: &Roots) -> Timetable {
        Timetable {
            times: (0..roots.len() as u32)
                .filter(|number| is_listed(roots, *number))
                .map(|number| (number, UNKNOWN))
                .collect(),
            earliest: NOW,
            has_folds: false,
            with_threshold: BTreeMap::new(),
            thresholds_at: NOW,
            is_written: true,
        }
    }

    pub fn all_changed(&mut self) {
        self.times.values_mut().filter(|time| **time < FOLDING).for_each(|time| *time = UNKNOWN.min(*time));
        self.earliest = NOW;
    }

    /// Something may be due for a hierarchy that changed, or is new.
    pub fn update(&mut self, roots: &Roots, number: u32) {
        if is_listed(roots, number) {
            self.times.insert(number, NOW);
            self.earliest = NOW;
        } else {
            self.times.remove(&number);
            self.with_threshold.remove(&number);
        }
    }
}

/// Before machine version 4, plain customers are due by their cohorts instead, and all others are listed.
fn is_listed(roots: &Roots, number: u32) -> bool {
    let is_quiet = if roots.cohorts.is_some() { roots.is_in_cohort(number) } else { roots[number].is_quiet() };
    !is_quiet && !roots[number].is_deleted()
}
