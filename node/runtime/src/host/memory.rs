//! How much memory the process has, looked at a few times a second: beyond what it may have, usage is refused with a
//! delay, while reads, closes and replication go on. What is refused is not counted, so nothing is lost but time.

use std::time::Duration;

use mimalloc::sys::mi_option_arena_purge_min_size;
use tokio_util::sync::CancellationToken;

use super::{cgroup, process};
use crate::admission::Admission;
use crate::workers;

/// A full node at its fastest takes in some hundred MiB in this time.
const INTERVAL: Duration = Duration::from_millis(250);

/// Room is given again below so many percent of the most, so that it does not come and go with every batch.
const EASES_AT_PERCENT: u64 = 97;

/// Or after so many looks in a row within the most, ten seconds. The allocator keeps room that it has freed between
/// other things, so a process may never fall by those percents and have plenty to use again.
const EASES_AFTER_LOOKS: u32 = 40;

/// Or once the program uses only so many percent of what it used when the shortage began, as after a close. The
/// allocator may have no whole page to give back, and fills the gaps before it grows again.
const EASES_AT_PERCENT_USED: u64 = 90;

/// A process with such gaps may stay so many percent of the most, as long as it does not grow.
const GAPS_PERCENT_MAX: u64 = 105;

/// Of the machine's memory, or of what the process' control groups allow, where nothing is said.
const DEFAULT_PERCENT: u64 = 85;

/// Watches until `end`; `max`: bytes, 0 for the default. Does nothing where the system does not tell.
pub async fn watch(admission: Admission, max: u64, end: CancellationToken) {
    let Some(max) = limit(max) else { return };
    let mut shortage = Shortage::default();
    while !end.is_cancelled() {
        let Some(resident) = process::resident_bytes() else { return };
        let is_short = shortage.look(resident, max, || Some(Allocator::now()?.allocated));
        match (admission.memory_is_short(), is_short) {
            (false, true) => {
                tracing::warn!(resident, max, "memory limit reached; rejecting usage until memory use drops");
                give_up_huge_pages();
            }
            (true, false) => tracing::info!(resident, max, "memory use has dropped; accepting usage again"),
            _ => (),
        }
        admission.note_memory(is_short);
        if is_short {
            // The allocator has no thread of its own, and a node that refuses usage frees little.
            workers::in_place(|| mimalloc::collect(true));
        }
        let _ = tokio::time::timeout(INTERVAL, end.cancelled()).await;
    }
}

/// What the allocator says of the process' memory, in bytes.
pub struct Allocator {
    /// What the program has asked for.
    pub allocated: u64,
    /// That, and what is held in reserve.
    pub committed: u64,
}

impl Allocator {
    pub fn now() -> Option<Allocator> {
        let statistics: serde_json::Value = serde_json::from_str(mimalloc::stats_json()?.as_str()).ok()?;
        let bytes = |name: &str| statistics[name]["current"].as_u64();
        Some(Allocator { allocated: bytes("allocated")?, committed: bytes("committed")? })
    }
}

#[derive(Default)]
struct Shortage {
    /// For which it still lasts; 0: there is none.
    looks: u32,
    /// Bytes that the program used when it began.
    used: Option<u64>,
    /// Resident bytes beyond the most, with which it ended for the gaps in them; 0: none.
    with_gaps: u64,
}

impl Shortage {
    /// Whether memory is short, with so many bytes resident now. `used` tells how many the program uses.
    fn look(&mut self, resident: u64, max: u64, used: impl FnOnce() -> Option<u64>) -> bool {
        self.looks = match resident {
            _ if resident > max.max(self.with_gaps) => EASES_AFTER_LOOKS,
            _ if resident > max / 100 * EASES_AT_PERCENT => self.looks.saturating_sub(1),
            _ => 0,
        };
        if self.looks == 0 {
            (self.used, self.with_gaps) = (None, if resident > max { self.with_gaps } else { 0 });
            return false;
        }

        let Some(used) = used() else { return true };
        let has_gaps = used <= *self.used.get_or_insert(used) / 100 * EASES_AT_PERCENT_USED;
        if has_gaps && resident <= max / 100 * GAPS_PERCENT_MAX {
            // The figure wanders a little also where nothing grows.
            *self = Shortage { with_gaps: resident + max / 100, ..Shortage::default() };
        }
        self.looks > 0
    }
}

/// Huge pages make a close 7 % cheaper, but what is freed stays resident until all 2 MiB of a page are, and the system
/// fills holes up again. A process that has been short of memory does without them for the rest of its life.
fn give_up_huge_pages() {
    const SMALLEST_PAGE_KIB: std::ffi::c_long = 64;
    mimalloc::option_set(mi_option_arena_purge_min_size, SMALLEST_PAGE_KIB);
    // A system that refuses only gets less memory back.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Bytes that may be used by a setting of so many, 0 for the default.
pub fn limit(setting: u64) -> Option<u64> {
    if setting > 0 {
        return Some(setting);
    }
    let machine = process::machine_bytes()?;
    let allowed = cgroup::memory_max().map_or(machine, |group| group.min(machine));
    Some(allowed / 100 * DEFAULT_PERCENT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_ends_well_below_the_limit_or_after_a_while_within_it() {
        let mut shortage = Shortage::default();
        let mut short_looks =
            |resident, looks| (0..looks).filter(|_| shortage.look(resident, 1_000, || Some(900))).count();
        assert_eq!((short_looks(1_000, 5), short_looks(1_001, 100)), (0, 100));
        assert_eq!((short_looks(980, 5), short_looks(970, 5), short_looks(980, 5)), (5, 0, 0));
        assert_eq!((short_looks(1_001, 1), short_looks(980, 100)), (1, 39));
    }

    #[test]
    fn a_shortage_ends_when_much_was_freed_that_stays_resident_and_returns_when_the_process_grows() {
        fn check(looks: &[(u64, u64, bool)]) {
            let mut shortage = Shortage::default();
            for (resident, used, is_short) in looks {
                assert_eq!(shortage.look(*resident, 1_000, || Some(*used)), *is_short, "{resident} with {used} used");
            }
        }
        check(&[(1_020, 900, true), (1_020, 811, true), (1_020, 810, false), (1_030, 900, false), (1_031, 910, true)]);
        check(&[(1_020, 900, true), (1_020, 500, false), (1_000, 500, false), (1_001, 500, true)]);
        check(&[(1_051, 900, true), (1_051, 500, true), (1_050, 500, false)]);
    }

    #[tokio::test]
    async fn usage_waits_for_memory() {
        let (admission, end) = (Admission::new(10, 10), CancellationToken::new());
        let watching = tokio::spawn(watch(admission.clone(), 1 << 20, end.clone()));
        while !admission.memory_is_short() {
            tokio::task::yield_now().await;
        }
        end.cancel();
        watching.await.unwrap();
    }
}
