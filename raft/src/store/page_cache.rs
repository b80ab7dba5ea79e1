//! Keeping what is written once out of the system's cache. A month's end writes gigabytes of bills, snapshots and log
//! that nobody reads soon. Cached, they push out what is read, count against a container's memory, and are freed in
//! large pieces later; a virtual machine that hands such a piece back to its host stalls every flush meanwhile.

use std::fs::{self, File};
use std::path::Path;

/// The newest bytes of a file that stay cached. So a small file stays whole.
const CACHED_BYTES: u64 = 32 << 20;

/// Bytes that leave at a time: the next writes take their memory within moments.
pub(super) const STEP_BYTES: u64 = 4 << 20;

/// How far a file that grows at its end has left the cache.
pub struct CacheTail {
    begin: u64,
}

impl CacheTail {
    /// Of a file that has so many bytes already.
    pub fn behind(bytes: u64) -> CacheTail {
        CacheTail { begin: bytes / STEP_BYTES * STEP_BYTES }
    }

    /// Lets the older ones go of the `flushed` bytes that are on disk. It is only advice: no reader notices it.
    pub fn trim(&mut self, file: &File, flushed: u64) {
        let end = flushed.saturating_sub(CACHED_BYTES) / STEP_BYTES * STEP_BYTES;
        if end > self.begin {
            // From the start: a writer that looks up what it has written brings older bytes back.
            evict(file, 0, end);
            self.begin = end;
        }
    }

    /// Lets go again of the older bytes that were read since.
    pub fn trim_read(&self, file: &File) {
        if self.begin >= CACHED_BYTES {
            evict(file, 0, self.begin);
        }
    }
}

/// Lets a whole file go that is on disk.
pub fn evict_all(file: &File) {
    evict(file, 0, file.metadata().map_or(0, |own| own.len()));
}

/// The same for the files in `dir` whose names have that extension. One that goes meanwhile takes its pages with it.
pub(super) fn evict_files(dir: &Path, extension: &str) {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    for file in paths.filter(|path| path.extension().is_some_and(|own| own == extension)).flat_map(File::open) {
        evict_all(&file);
    }
}

#[cfg(target_os = "linux")]
fn evict(file: &File, begin: u64, bytes: u64) {
    // A system that refuses only keeps more cached.
    let _ = rustix::fs::fadvise(file, begin, std::num::NonZero::new(bytes), rustix::fs::Advice::DontNeed);
}

#[cfg(not(target_os = "linux"))]
fn evict(_: &File, _: u64, _: u64) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_bytes_stay_and_the_others_leave_in_whole_steps() {
        let file = tempfile::tempfile().expect("a file");
        let mut tail = CacheTail::behind(5 << 20);
        let begins = [6, 39, 40, 43, 100, 90].map(|flushed_mib| {
            tail.trim(&file, flushed_mib << 20);
            tail.begin >> 20
        });
        assert_eq!(begins, [4, 4, 8, 8, 68, 68]);
    }
}
