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

/// Of the machine's memory, or of what the process' control groups allow, where nothing is said.
const DEFAULT_PERCENT: u64 = 85;

/// Watches until `end`; `max`: bytes, 0 for the default. Does nothing where the system does not tell.
pub async fn watch(admission: Admission, max: u64, end: CancellationToken) {
    let Some(max) = limit(max) else { return };
    while !end.is_cancelled() {
        let Some(resident) = process::resident_bytes() else { return };
        let was_short = admission.memory_is_short();
        let is_short = resident > if was_short { max / 100 * EASES_AT_PERCENT } else { max };
        match (was_short, is_short) {
            (false, true) => {
                tracing::warn!(resident, max, "memory is short: usage is refused until it is 3 % below the limit");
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
