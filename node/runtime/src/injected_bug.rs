//! Safeguards that the simulation switches off, to show that it notices their absence. No setting reaches them.

use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A job ignores the versions that its documents were made from.
    VersionsIgnored,
    /// A job is not rehearsed, and keeps its holds if it is rejected.
    HoldsKept,
    /// A new shard starts at machine version 1.
    ShardStartsOld,
    /// A customer's authorization rounds do not wait for each other. The authorization number makes that harmless.
    RoundsOverlap,
    /// Rounds overlap, and the authorization number is not checked.
    NumberIgnored,
    /// A file counts as published although the usage archive reported an error.
    ArchiveErrorsIgnored,
    /// The state machine panics at the first entry that contains [`PANIC_MARKER`].
    MachinePanics,
}

pub const PANIC_MARKER: &str = "odd-one-that-panics";
pub static HAS_PANICKED: AtomicBool = AtomicBool::new(false);

pub fn panic_once(entry: &[u8]) {
    let is_marked = entry.windows(PANIC_MARKER.len()).any(|bytes| bytes == PANIC_MARKER.as_bytes());
    assert!(!is_marked || HAS_PANICKED.swap(true, Ordering::SeqCst), "a fault was injected");
}
