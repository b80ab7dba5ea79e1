//! How much memory the process has, looked at a few times a second: beyond what it may have, usage is refused with a
//! delay, while reads, closes and replication go on. What is refused is not counted, so nothing is lost but time.

use std::time::Duration;

use mimalloc::sys::mi_option_arena_purge_min_size;
use tokio_util::sync::CancellationToken;

use super::admission::Admission;
use super::{cgroup, process, workers};

/// A full node at its fastest takes in some hundred MiB in this time.
const INTERVAL: Duration = Duration::from_millis(250);

/// Room is given again below so many percent of the most, so that it does not come and go with every batch.
const EASES_AT_PERCENT: u64 = 97;

/// Or after so many looks in a row within the most, ten seconds. The allocator keeps room that it has freed between
/// other things, so a process may never fall by those percents and have plenty to use again.
const EASES_AFTER_LOOKS: u32 = 40;

/// Of the machine's memory, or of what the process' control groups allow, where nothing is said.
const DEFAULT_PERCENT: u64 = 85;

/// Watches until `end`; `max`: bytes, 0 for the default. Does nothing where the system does not tell.
pub async fn watch(admission: Admission, max: u64, end: CancellationToken) {
    let Some(max) = limit(max) else { return };
    let mut shortage = Shortage::default();
    while !end.is_cancelled() {
        let Some(resident) = process::resident_bytes() else { return };
        let is_short = shortage.look(resident, max);
        match (admission.memory_is_short(), is_short) {
            (false, true) => {
                tracing::warn!(resident, max, "memory is short: usage is refused until there is room again");
                give_up_huge_pages();
            }
            (true, false) => tracing::info!(resident, max, "memory has room again: usage is taken"),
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

/// Looks for which a shortage still lasts; 0: there is none.
#[derive(Default)]
struct Shortage(u32);

impl Shortage {
    /// Whether memory is short, with so many bytes resident now.
    fn look(&mut self, resident: u64, max: u64) -> bool {
        self.0 = match resident {
            _ if resident > max => EASES_AFTER_LOOKS,
            _ if resident > max / 100 * EASES_AT_PERCENT => self.0.saturating_sub(1),
            _ => 0,
        };
        self.0 > 0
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
        let mut short_looks = |resident, looks| (0..looks).filter(|_| shortage.look(resident, 1_000)).count();
        assert_eq!((short_looks(1_000, 5), short_looks(1_001, 100)), (0, 100));
        assert_eq!((short_looks(980, 5), short_looks(970, 5), short_looks(980, 5)), (5, 0, 0));
        assert_eq!((short_looks(1_001, 1), short_looks(980, 100)), (1, 39));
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
