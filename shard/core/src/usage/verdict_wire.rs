//! Rejections and the verdicts of a batch of usage as protobuf messages.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub struct Refusal {
    #[prost(uint32, tag = "1")]
    pub reason: u32,
    #[prost(string, tag = "2")]
    pub detail: String,
    #[prost(string, optional, tag = "3")]
    pub next_step: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BatchVerdict {
    #[prost(message, optional, tag = "1")]
    pub refused: Option<Refusal>,
    #[prost(uint64, tag = "2")]
    pub slot_epoch: u64,
    #[prost(message, repeated, tag = "3")]
    pub segments: Vec<SegmentVerdict>,
}

#[derive(Clone, PartialEq, Message)]
pub struct SegmentVerdict {
    #[prost(uint32, tag = "1")]
    pub at: u32,
    #[prost(uint32, tag = "2")]
    pub slot: u32,
    #[prost(uint64, tag = "3")]
    pub slot_epoch: u64,
    #[prost(uint32, tag = "4")]
    pub generation: u32,
    /// Differences to the number before plus 1, the first to 0: new series have consecutive numbers.
    #[prost(sint64, repeated, tag = "5")]
    pub series: Vec<i64>,
    #[prost(message, optional, tag = "6")]
    pub whole: Option<Refusal>,
    #[prost(message, repeated, tag = "7")]
    pub ranges: Vec<VerdictRange>,
    /// What ranges refer to, each different refusal once.
    #[prost(message, repeated, tag = "8")]
    pub refusals: Vec<Refusal>,
}

#[derive(Clone, PartialEq, Message)]
pub struct VerdictRange {
    #[prost(uint32, tag = "1")]
    pub count: u32,
    /// 0 accepted, 1 late, 2 duplicate, from 3 on a refusal: its place plus 3.
    #[prost(uint32, tag = "2")]
    pub verdict: u32,
}

/// The result of a log entry, as far as a client reads it. The field is one of the state machine's `Outcome`.
#[derive(Clone, PartialEq, Message)]
pub struct UsageOutcome {
    #[prost(message, optional, tag = "1")]
    pub usage: Option<BatchVerdict>,
}
