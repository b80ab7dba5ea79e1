//! Runs: immutable files of record ids that have left a shard's memory. The state holds only a description of each
//! run. The leader searches the files before it proposes a batch, and the entry carries what it found.
//!
//! ```text
//! run   = format (u8), entry*          sorted by key
//! entry = key (2 x u64), series (u32), content (u32), [usage second (u32), state (u64)]     little endian
//! ```
//! Only format 2 has the last two fields.

use std::sync::Arc;

use super::ids::{IdEntry, RecentId, RecordState};
use crate::base::formats;
use crate::base::hash::Hash;
use crate::base::id::Slot;
use crate::base::time::{SECOND, Timestamp};
use crate::placement::{SLOTS, SlotRange};

/// Stands in for the slot of a run of record ids, which spans several. It follows the last real slot.
pub const ID_RUN_SLOT: Slot = Slot(SLOTS);

/// Bytes before the first entry of a run.
pub const RUN_HEADER_BYTES: usize = 1;

/// Bytes of one id in a run of format 1, and of the fields that format 2 adds.
pub const RUN_ENTRY_BYTES: usize = 24;
pub const RUN_STATE_BYTES: usize = 12;

/// The newest runs whose keys stay in the shard's state.
const RUNS_WITH_KEYS: usize = 2;

/// Seconds since 1970. All times after 2106 share the largest value, which only widens the ranges that are searched.
pub type UsageSecond = u32;

pub fn second_of(time: Timestamp) -> UsageSecond {
    (time.0 / SECOND).clamp(0, UsageSecond::MAX.into()) as UsageSecond
}

pub fn time_of(second: UsageSecond) -> Timestamp {
    Timestamp(i64::from(second) * SECOND)
}

/// The key of an id in a run. A key in memory is unique only within its slot, and a run spans several slots.
pub fn run_key(slot: Slot, key: [u64; 2]) -> [u64; 2] {
    [key[0], key[1] ^ u64::from(slot.0)]
}

/// Describes one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdRun {
    /// Counts the runs that this shard has sealed or received, from 1.
    pub number: u64,
    /// blake3 of the file.
    pub hash: Hash,
    pub slots: SlotRange,
    /// The usage times of all its ids lie between these two, inclusive.
    pub from: UsageSecond,
    pub until: UsageSecond,
    pub sealed_at: UsageSecond,
    pub ids: u32,
}

impl IdRun {
    /// Whether the run can hold the record.
    pub fn covers(&self, probe: &IdProbe) -> bool {
        self.slots.contains(probe.slot) && (self.from..=self.until).contains(&probe.second)
    }

    /// The retention period starts here. Counting it from the usage time too means that usage dated in the future
    /// cannot make current usage look too old.
    pub fn retained_from(&self) -> Timestamp {
        time_of(self.sealed_at.max(self.until))
    }

    /// Its size on disk. A run from before machine version 4 is a third smaller.
    pub fn bytes(&self) -> u64 {
        RUN_HEADER_BYTES as u64 + u64::from(self.ids) * (RUN_ENTRY_BYTES + RUN_STATE_BYTES) as u64
    }

    /// The same run for only these slots, if it spans any of them.
    pub fn within(&self, slots: SlotRange) -> Option<IdRun> {
        let (first, last) = (self.slots.first.max(slots.first), self.slots.last.min(slots.last));
        (first <= last).then_some(IdRun { slots: SlotRange { first, last }, ..*self })
    }
}

/// The runs of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdRuns {
    /// In order of their numbers.
    pub runs: Vec<IdRun>,
    /// The number of the newest run, even if it has expired.
    pub newest: u64,
    /// The slot with which the next run begins.
    pub next_slot: u16,
    /// The first half of each key in the newest runs, sorted; the last list is that of run `newest`. A batch that was
    /// searched before they were sealed is checked against these.
    pub latest_keys: Vec<Arc<[u64]>>,
}

impl IdRuns {
    /// Adds a run under the next number, with its `keys` if they are known.
    pub fn push(&mut self, run: IdRun, keys: Option<Arc<[u64]>>) {
        self.newest += 1;
        self.runs.push(IdRun { number: self.newest, ..run });
        let kept = if keys.is_some() { RUNS_WITH_KEYS - 1 } else { 0 };
        self.latest_keys.drain(..self.latest_keys.len().saturating_sub(kept));
        self.latest_keys.extend(keys);
    }

    /// Whether a run can hold an id, whatever its usage time.
    pub fn may_hold(&self, run: &IdRun, probe: &IdProbe) -> bool {
        let keys = self.latest_keys.iter().rev().nth((self.newest - run.number) as usize);
        run.slots.contains(probe.slot) && keys.is_none_or(|keys| keys.binary_search(&probe.key[0]).is_ok())
    }

    /// The runs that were added after the run with this number.
    pub fn after(&self, number: u64) -> &[IdRun] {
        &self.runs[self.runs.partition_point(|run| run.number <= number)..]
    }
}

/// A record whose id is not in memory and may be in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdProbe {
    pub slot: Slot,
    pub second: UsageSecond,
    /// A [`run_key`].
    pub key: [u64; 2],
}

/// What the leader found in the runs for one batch. The default says that no run was searched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdFindings {
    /// The number of the newest run that was searched.
    pub searched: u64,
    /// Segments for which no run was searched, by position in the batch, ascending.
    pub unsearched: Vec<u32>,
    /// Sorted by [`run_key`].
    pub found: Vec<RecentId>,
    /// Keys that could be in a run that no node can read, sorted.
    pub unreadable: Vec<[u64; 2]>,
}

impl IdFindings {
    /// The number of the newest run that was searched for a segment.
    pub fn searched_for(&self, segment: u32) -> u64 {
        if self.unsearched.binary_search(&segment).is_ok() { 0 } else { self.searched }
    }

    pub fn find(&self, key: [u64; 2]) -> Option<RecentId> {
        self.found.binary_search_by_key(&key, |id| { id.entry }.key).ok().map(|at| self.found[at])
    }

    /// Whether exactly this record was found. Runs of different times can each hold a record with the same id.
    pub fn contains(&self, entry: IdEntry) -> bool {
        let from = self.found.partition_point(|id| { id.entry }.key < entry.key);
        self.found[from..]
            .iter()
            .map(|id| id.entry)
            .take_while(|found| found.key == entry.key)
            .any(|found| found == entry)
    }
}

/// The bytes of a run that holds these ids, which are sorted by key.
pub fn encode_run(ids: &[RecentId], has_states: bool) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(RUN_HEADER_BYTES + ids.len() * (RUN_ENTRY_BYTES + RUN_STATE_BYTES));
    bytes.push(if has_states { formats::ID_RUN.newest } else { formats::ID_RUN.oldest } as u8);
    for id in ids {
        bytes.extend_from_slice(&encode_entry(&{ id.entry }));
        if has_states {
            bytes.extend_from_slice(&encode_state(id));
        }
    }
    bytes
}

/// The entries of a run, still encoded, and the bytes of each.
///
/// # Errors
/// A newer binary wrote the run.
pub fn run_entries(run: &[u8]) -> Result<(&[u8], usize), String> {
    match run.split_first() {
        Some((1, entries)) => Ok((entries, RUN_ENTRY_BYTES)),
        Some((format, entries)) if formats::ID_RUN.reads(*format) => Ok((entries, RUN_ENTRY_BYTES + RUN_STATE_BYTES)),
        _ => Err(format!("a file of record ids is not in format {}; use a newer binary", formats::ID_RUN)),
    }
}

/// Decodes entries of `width` bytes each.
pub fn decode_ids((entries, width): (&[u8], usize)) -> impl ExactSizeIterator<Item = RecentId> + '_ {
    entries.chunks_exact(width).map(|bytes| {
        let (entry, state) = bytes.split_first_chunk().expect("an entry has at least the fields of format 1");
        with_state(decode_entry(entry), state)
    })
}

pub fn encode_state(id: &RecentId) -> [u8; RUN_STATE_BYTES] {
    let mut bytes = [0; RUN_STATE_BYTES];
    bytes[..4].copy_from_slice(&{ id.second }.to_le_bytes());
    bytes[4..].copy_from_slice(&{ id.state }.to_le_bytes());
    bytes
}

/// An entry with what [`encode_state`] has written. Fields that the bytes lack are unknown.
pub fn with_state(entry: IdEntry, bytes: &[u8]) -> RecentId {
    let second = bytes.first_chunk().map_or(0, |second| u32::from_le_bytes(*second));
    let state = bytes.get(4..).and_then(<[u8]>::first_chunk).map(|word| u64::from_le_bytes(*word));
    RecentId { entry, second, state: state.unwrap_or(RecordState::Unknown.pack()) }
}

pub fn encode_entry(entry: &IdEntry) -> [u8; RUN_ENTRY_BYTES] {
    let mut bytes = [0; RUN_ENTRY_BYTES];
    bytes[..8].copy_from_slice(&entry.key[0].to_le_bytes());
    bytes[8..16].copy_from_slice(&entry.key[1].to_le_bytes());
    bytes[16..20].copy_from_slice(&entry.series.to_le_bytes());
    bytes[20..].copy_from_slice(&entry.content.to_le_bytes());
    bytes
}

pub fn decode_entry(bytes: &[u8; RUN_ENTRY_BYTES]) -> IdEntry {
    let word = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
    IdEntry { key: [word(0), word(1)], series: word(2) as u32, content: (word(2) >> 32) as u32 }
}
