//! Measures work by processor time, which does not grow while a thread waits for a busy machine. The tests of several
//! crates include this file by its path, next to `skip.rs`.

use std::cell::Cell;
use std::time::Duration;

thread_local! {
    static IS_REPORTED: Cell<bool> = const { Cell::new(false) };
}

/// Returns the processor time that this thread has used. Where the system does not provide it, reports a skipped check
/// once and returns zero.
pub fn processor_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let nanoseconds: Option<u64> = stat.and_then(|stat| stat.split(' ').next()?.parse().ok());
    if nanoseconds.is_none() && !IS_REPORTED.replace(true) {
        super::skip::missing_tool("/proc/thread-self/schedstat is missing, so processor time is not checked");
    }
    Duration::from_nanos(nanoseconds.unwrap_or(0))
}
