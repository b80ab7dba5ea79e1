//! Record ids as protobuf messages, with their conversions: a slot's queues, a shard's runs, and the leader's notes on
//! a batch of usage. Fields are only ever added.

use prost::Message;
use reckoner_core::placement::SlotRange;
use reckoner_core::usage::id_runs::{
    self, IdFindings, RUN_ENTRY_BYTES, RUN_STATE_BYTES, decode_entry, encode_entry, encode_state, with_state,
};
use reckoner_core::usage::ids::{RecentId, RecordState};
use reckoner_core::usage::recent_ids::{self, RecentIds};

use super::wire_values::{hash, slot};
use crate::machine::command::UsageNotes;

/// An entry as in a run, then its usage time in seconds (u32, little endian).
const ID_BYTES: usize = RUN_ENTRY_BYTES + 4;

/// From which hour on nothing of a producer's ids was forgotten.
#[derive(Clone, PartialEq, Message)]
pub struct KnownFrom {
    #[prost(fixed64, tag = "1")]
    pub producer: u64,
    #[prost(sint64, tag = "2")]
    pub hour: i64,
}

/// One producer's ids of one hour, as machine version 1 keeps them.
#[derive(Clone, PartialEq, Message)]
pub struct IdHour {
    #[prost(sint64, tag = "1")]
    pub hour: i64,
    /// Both halves of a key, and the hashes of series and content, of each id in turn.
    #[prost(fixed64, repeated, tag = "2")]
    pub entries: Vec<u64>,
    #[prost(fixed64, tag = "3")]
    pub producer: u64,
}

/// A queue, or the next part of the queue before it.
#[derive(Clone, PartialEq, Message)]
pub struct IdQueue {
    #[prost(fixed64, tag = "1")]
    pub owner: u64,
    #[prost(message, optional, tag = "2")]
    pub sealed: Option<SealMark>,
    #[prost(bytes = "vec", tag = "3")]
    pub ids: Vec<u8>,
    /// The state of each record. Empty if none is known.
    #[prost(fixed64, repeated, tag = "4")]
    pub states: Vec<u64>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct SealMark {
    #[prost(uint32, tag = "1")]
    pub sealed_at: u32,
    #[prost(uint32, tag = "2")]
    pub until: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct IdRun {
    #[prost(uint64, tag = "1")]
    pub number: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
    #[prost(uint32, tag = "3")]
    pub first_slot: u32,
    #[prost(uint32, tag = "4")]
    pub last_slot: u32,
    #[prost(uint32, tag = "5")]
    pub from: u32,
    #[prost(uint32, tag = "6")]
    pub until: u32,
    #[prost(uint32, tag = "7")]
    pub sealed_at: u32,
    #[prost(uint32, tag = "8")]
    pub ids: u32,
}

/// A part of a shard's list of runs.
#[derive(Clone, PartialEq, Message)]
pub struct IdRuns {
    #[prost(message, repeated, tag = "1")]
    pub runs: Vec<IdRun>,
    /// The next list of [`id_runs::IdRuns::latest_keys`].
    #[prost(fixed64, repeated, tag = "2")]
    pub keys: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
struct Notes {
    #[prost(uint64, tag = "1")]
    searched: u64,
    #[prost(uint32, repeated, tag = "2")]
    unsearched: Vec<u32>,
    /// Entries as in a run.
    #[prost(bytes = "vec", tag = "3")]
    found: Vec<u8>,
    /// Two numbers for each key.
    #[prost(fixed64, repeated, tag = "4")]
    unreadable: Vec<u64>,
    #[prost(uint32, repeated, tag = "5")]
    only: Vec<u32>,
    #[prost(bool, tag = "6")]
    is_brief: bool,
    /// The further fields of each found entry in a run of format 2. Empty if no state is known.
    #[prost(bytes = "vec", tag = "7")]
    states: Vec<u8>,
}

fn has_state(id: &RecentId) -> bool {
    RecordState::unpack(id.state) != RecordState::Unknown
}

pub fn mark_to_wire(mark: recent_ids::SealMark) -> SealMark {
    SealMark { sealed_at: mark.sealed_at, until: mark.until }
}

pub fn mark_from_wire(mark: SealMark) -> recent_ids::SealMark {
    recent_ids::SealMark { sealed_at: mark.sealed_at, until: mark.until }
}

/// Writes the queues of a slot in parts of at most `rows` queues and ids.
pub fn write_queues(recent: &RecentIds, rows: usize, put: &mut dyn FnMut(Vec<IdQueue>)) {
    let (mut part, mut room) = (Vec::new(), rows);
    for queue in recent.queues() {
        let mut ids = queue.iter().peekable();
        loop {
            let (mut bytes, mut states, mut has_states) = (Vec::new(), Vec::new(), false);
            for id @ &RecentId { entry, second, state } in ids.by_ref().take(room) {
                bytes.extend_from_slice(&encode_entry(&entry));
                bytes.extend_from_slice(&second.to_le_bytes());
                states.push(state);
                has_states = has_states || has_state(id);
            }
            room = room.saturating_sub(1 + bytes.len() / ID_BYTES);
            states.retain(|_| has_states);
            part.push(IdQueue { owner: queue.owner, sealed: queue.sealed.map(mark_to_wire), ids: bytes, states });
            if room == 0 {
                put(std::mem::take(&mut part));
                room = rows;
            }
            if ids.peek().is_none() {
                break;
            }
        }
    }
    if !part.is_empty() {
        put(part);
    }
}

pub fn read_queues(queues: &[IdQueue]) -> RecentIds {
    let mut recent = RecentIds::default();
    for queue in queues {
        let ids = id_runs::decode_ids((&queue.ids, ID_BYTES)).enumerate();
        let ids = ids.map(|(at, id)| RecentId { state: queue.states.get(at).copied().unwrap_or(id.state), ..id });
        recent.restore(queue.owner, queue.sealed.map(mark_from_wire), ids);
    }
    recent
}

pub fn run_to_wire(run: &id_runs::IdRun) -> IdRun {
    let id_runs::IdRun { number, hash, slots, from, until, sealed_at, ids } = *run;
    let (first_slot, last_slot) = (slots.first.into(), slots.last.into());
    IdRun { number, hash: hash.to_vec(), first_slot, last_slot, from, until, sealed_at, ids }
}

pub fn run_from_wire(run: &IdRun) -> Result<id_runs::IdRun, String> {
    let IdRun { number, from, until, sealed_at, ids, .. } = *run;
    let slots = SlotRange { first: slot(run.first_slot)?.0, last: slot(run.last_slot)?.0 };
    Ok(id_runs::IdRun { number, hash: hash(&run.hash)?, slots, from, until, sealed_at, ids })
}

/// Appends the notes with their length in front.
pub fn encode_notes(notes: &UsageNotes, out: &mut Vec<u8>) {
    let IdFindings { searched, unsearched, found, unreadable } = &notes.findings;
    let message = Notes {
        searched: *searched,
        unsearched: unsearched.clone(),
        found: found.iter().flat_map(|id| encode_entry(&{ id.entry })).collect(),
        states: if found.iter().any(has_state) { found.iter().flat_map(encode_state).collect() } else { Vec::new() },
        unreadable: unreadable.as_flattened().to_vec(),
        only: notes.only.clone(),
        is_brief: notes.is_brief,
    };
    message.encode_length_delimited(out).expect("a vector takes any number of bytes");
}

/// Reads the notes at the front of `bytes`, and leaves the rest there.
pub fn decode_notes(bytes: &mut &[u8]) -> Result<UsageNotes, String> {
    let Notes { searched, unsearched, found, unreadable, only, is_brief, states } =
        Notes::decode_length_delimited(bytes).map_err(|error| error.to_string())?;
    let (mut states, unreadable) = (states.chunks(RUN_STATE_BYTES), unreadable.as_chunks().0.to_vec());
    let found =
        found.as_chunks().0.iter().map(|entry| with_state(decode_entry(entry), states.next().unwrap_or_default()));
    Ok(UsageNotes { findings: IdFindings { searched, unsearched, found: found.collect(), unreadable }, only, is_brief })
}
