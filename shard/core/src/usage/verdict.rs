//! The ingest results of a batch of usage, its segments and its records.

use crate::base::id::Slot;
use crate::base::refusal::Refusal;

/// What a batch of usage came to. A segment that is not listed was accepted wholly and in time, defined nothing, and
/// its table has the generation that it named.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct BatchVerdict {
    /// The batch as a whole was refused: no segment of it was looked at.
    pub refused: Option<Refusal>,
    /// Epoch under which this shard owns the slots, unless a listed segment says another.
    pub slot_epoch: u64,
    /// In order of `at`.
    pub segments: Vec<SegmentVerdict>,
}

impl BatchVerdict {
    /// The verdict of the segment at that place of the batch, where it is listed.
    pub fn segment(&self, at: u32) -> Option<&SegmentVerdict> {
        self.segments.binary_search_by_key(&at, |segment| segment.at).ok().map(|index| &self.segments[index])
    }
}

/// What one segment came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentVerdict {
    /// Its place in the batch, from 0.
    pub at: u32,
    pub slot: Slot,
    pub slot_epoch: u64,
    /// The generation of the slot's table now.
    pub generation: u32,
    /// The series numbers of the segment's definitions, in order; [`NO_SERIES`] where one was refused (the records that
    /// name it say why).
    pub series: Vec<u32>,
    /// The segment was refused whole: no record was looked at and nothing moved.
    pub whole: Option<Refusal>,
    /// Runs of equal verdicts over all records, in order; empty where `whole` is given.
    pub ranges: Vec<VerdictRange>,
}

/// In place of a number: the definition was refused.
pub const NO_SERIES: u32 = u32::MAX;

/// The verdict of `count` records from `first` (from 0 within the segment) on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerdictRange {
    pub first: u32,
    pub count: u32,
    pub verdict: Verdict,
}

/// What one record came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Counted; `late`: for a cycle that was cut before, so it becomes a correction.
    Accepted { late: bool },
    /// Counted before, once.
    Duplicate,
    /// Not counted, and nothing remains of it: sent again after its cause was mended, it counts.
    Refused(Refusal),
}

impl Verdict {
    /// What callers and metrics call it; a refusal that heals is `retry`.
    pub fn word(&self) -> &'static str {
        match self {
            Verdict::Accepted { late: false } => "accepted",
            Verdict::Accepted { late: true } => "late",
            Verdict::Duplicate => "duplicate",
            Verdict::Refused(refusal) if refusal.reason.heals() => "retry",
            Verdict::Refused(_) => "refused",
        }
    }
}
