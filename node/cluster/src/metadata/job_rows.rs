//! The rows that record an apply job and its progress.

use std::collections::BTreeMap;

use bytes::Bytes;
use reckoner_core::base::refusal::Reason;

/// Steps that are carried out together: enough to fill a flush of the log, few enough for one node's connections.
pub const WAVE_MAX: usize = 128;

/// A document of a job; its bytes are a staged blob.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct DocumentRow {
    /// Catalogue, Hierarchy, Contract or AccountMove.
    #[prost(string, tag = "1")]
    pub kind: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub hash: Bytes,
    /// Place in the request.
    #[prost(uint32, tag = "3")]
    pub position: u32,
    /// Of a catalogue version: the prices that calls have set, as JSON.
    #[prost(bytes = "bytes", tag = "4")]
    pub price_changes: Bytes,
    /// Of a contract: it may change closed cycles. From machine version 4 on.
    #[prost(bool, tag = "5")]
    pub retroactive: bool,
}

/// The kind of a job step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum StepKind {
    Unspecified = 0,
    /// The blob is on disk at every replica.
    Stage = 1,
    /// All shards can have the job's catalogues, and keep them possible.
    Hold = 2,
    /// The catalogue has its version number.
    Register = 3,
    /// A shard activates the version.
    Activate = 4,
    /// The root's shard takes the hierarchy.
    Hierarchy = 5,
    /// A shard's directory learns of the hierarchy's accounts.
    Directory = 6,
    /// The root's shard takes the contract.
    Contract = 7,
    /// An account goes from one hierarchy to another.
    TransferAccount = 8,
}

/// Where a step stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum StepState {
    Waiting = 0,
    Done = 1,
    Refused = 2,
}

/// A step of a job. Every step is safe to repeat.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StepRow {
    #[prost(enumeration = "StepKind", tag = "1")]
    pub kind: i32,
    #[prost(string, tag = "2")]
    pub name: String,
    /// The shard that it concerns.
    #[prost(uint32, optional, tag = "3")]
    pub shard: Option<u32>,
    /// Index among the job's documents.
    #[prost(uint32, tag = "4")]
    pub document: u32,
    #[prost(enumeration = "StepState", tag = "5")]
    pub state: i32,
    /// The result of the step.
    #[prost(string, tag = "6")]
    pub detail: String,
    /// The refusal's number in the domain; 0 for none.
    #[prost(uint32, tag = "7")]
    pub refusal: u32,
    /// The number under which a catalogue version was checked; 0 for any. From machine version 3 on.
    #[prost(uint32, tag = "8")]
    pub version: u32,
    /// The ETags of which the customer must have one; empty for any. From machine version 3 on.
    #[prost(string, tag = "9")]
    pub etags: String,
}

/// An apply job.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct JobRow {
    /// Chosen by the caller.
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(message, repeated, tag = "2")]
    pub documents: Vec<DocumentRow>,
    #[prost(message, repeated, tag = "3")]
    pub steps: Vec<StepRow>,
    /// The steps before this one are done, or were skipped because the job's rehearsal rejected this one.
    #[prost(uint32, tag = "4")]
    pub done: u32,
    /// The hash of the request that the documents were merged from, if any. From machine version 3 on.
    #[prost(bytes = "bytes", tag = "5")]
    pub request: Bytes,
    /// From machine version 3 on.
    #[prost(string, repeated, tag = "6")]
    pub warnings: Vec<String>,
}

impl JobRow {
    /// Whether the job was rejected because another change came first. Its request may then be merged again.
    pub(crate) fn is_outdated(&self) -> bool {
        self.ended() && self.steps.iter().any(|step| step.refusal == u32::from(Reason::PreconditionFailed.number()))
    }

    /// The first step that is not done, unless one was refused.
    pub fn next_step(&self) -> Option<usize> {
        let open = (self.done as usize..self.steps.len()).find(|at| self.steps[*at].state() != StepState::Done)?;
        (self.steps[open].state() == StepState::Waiting).then_some(open)
    }

    /// The steps that may be carried out together now: the next one and those behind it of its kind, up to a second
    /// document of the same name, which has to see what the first one did.
    pub fn next_wave(&self) -> Vec<usize> {
        let Some(first) = self.next_step() else { return Vec::new() };
        let kind = self.steps[first].kind();
        if kind == StepKind::Register {
            return vec![first];
        }
        let mut names = BTreeMap::new();
        let open = self.steps.iter().enumerate().skip(first);
        open.take_while(|(_, step)| {
            step.kind() == kind && *names.entry(&step.name).or_insert(step.document) == step.document
        })
        .filter(|(_, step)| step.state() == StepState::Waiting)
        .map(|(index, _)| index)
        .take(WAVE_MAX)
        .collect()
    }

    /// Whether nothing more will happen.
    pub fn ended(&self) -> bool {
        self.next_step().is_none()
    }
}
