//! What the meta group replicates: commands, their outcomes, and the tables, all prost messages with a format number.
//! What a command does is in [`super::state`].

use bytes::Bytes;
use prost::Message as _;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_shard::machine::numbering::register::Reservations;

use super::access_rows::{AccessChange, AccessTables};
pub use super::job_rows::{DocumentRow, JobRow, StepKind, StepRow, StepState, WAVE_MAX};
use super::numbering::ResumeNumbering;
use super::usage_archive::{ArchiveSetting, ReplaceArchiveSetting};

/// What is desired of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum NodeState {
    /// It holds replicas.
    Active = 0,
    /// Its replicas go to other nodes; it still serves.
    Draining = 1,
    /// It is gone for good: its replicas are made anew elsewhere, its id is never used again.
    Removed = 2,
}

/// A node and its address.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct NodeRow {
    /// Never used again.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(enumeration = "NodeState", tag = "3")]
    pub state: i32,
    /// 16 random bytes that a node drew before it first asked to join, so that it may ask again; empty for founders.
    #[prost(bytes = "bytes", tag = "4")]
    pub ticket: Bytes,
    /// Whether it was ever heard to follow the meta group.
    #[prost(bool, tag = "5")]
    pub seen: bool,
    /// Empty for a node without a zone.
    #[prost(string, tag = "6")]
    pub zone: String,
    /// 0 until the node has reported its zone and weight.
    #[prost(uint32, tag = "7")]
    pub weight: u32,
}

/// Neighbouring slots of one shard.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct RangeRow {
    #[prost(uint32, tag = "1")]
    pub first: u32,
    /// Included.
    #[prost(uint32, tag = "2")]
    pub last: u32,
    #[prost(uint32, tag = "3")]
    pub shard: u32,
}

/// Who holds replicas of a shard.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReplicasRow {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    /// Who should hold them; the first should lead.
    #[prost(uint64, repeated, tag = "2")]
    pub nodes: Vec<u64>,
    /// Who may hold them, ascending: who did when that was last confirmed, and whoever was desired since; empty until
    /// the founders are at work. A node keeps its replica open while it is in either list.
    #[prost(uint64, repeated, tag = "3")]
    pub current: Vec<u64>,
    /// How often others were desired than before.
    #[prost(uint64, tag = "4")]
    pub changes: u64,
}

impl ReplicasRow {
    /// Whether the replicas are where they should be.
    pub fn is_stable(&self) -> bool {
        self.current == sorted(self.nodes.clone())
    }

    /// Whether a node should have a replica, or may still have one.
    pub fn is_on(&self, node: u64) -> bool {
        self.nodes.contains(&node) || self.current.contains(&node)
    }

    /// Other nodes are desired, or the same in another order. Those of before may be members by now, though nobody has
    /// confirmed it yet: they keep their replicas until somebody confirms that these here do without them.
    pub fn want(&mut self, nodes: &[u64]) {
        if sorted(self.nodes.clone()) != sorted(nodes.to_vec()) {
            self.current = sorted([&self.current[..], &self.nodes].concat());
            self.changes += 1;
        }
        self.nodes = nodes.to_vec();
    }
}

/// Ascending, each once.
fn sorted(mut nodes: Vec<u64>) -> Vec<u64> {
    nodes.sort_unstable();
    nodes.dedup();
    nodes
}

/// Where a slot move stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum MoveState {
    /// The slots are frozen and carried over; they are still the first shard's.
    Carrying = 0,
    /// They are the second shard's.
    Committed = 1,
    /// They stay.
    Cancelled = 2,
}

/// Slots on their way from one shard to another.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MoveRow {
    /// Rising, from 1; never used again.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint32, tag = "2")]
    pub first: u32,
    /// Included.
    #[prost(uint32, tag = "3")]
    pub last: u32,
    #[prost(uint32, tag = "4")]
    pub from: u32,
    #[prost(uint32, tag = "5")]
    pub to: u32,
    #[prost(enumeration = "MoveState", tag = "6")]
    pub state: i32,
    /// The shards that know the decision.
    #[prost(uint32, repeated, tag = "7")]
    pub finished: Vec<u32>,
    /// Epoch of the map that the decision made.
    #[prost(uint64, tag = "8")]
    pub epoch: u64,
}

/// One version of a catalogue.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct CatalogueRow {
    #[prost(string, tag = "1")]
    pub name: String,
    /// From 1, in the order of application.
    #[prost(uint32, tag = "2")]
    pub version: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub hash: Bytes,
    /// First cycle that it prices, months since year 0.
    #[prost(uint32, tag = "4")]
    pub effective: u32,
    /// The prices that calls have set, as JSON. Only the last two versions of a cycle keep them.
    #[prost(bytes = "bytes", tag = "5")]
    pub price_changes: Bytes,
}

/// Everything that the meta group knows.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Tables {
    /// 16 bytes; empty before the cluster is founded.
    #[prost(bytes = "bytes", tag = "2")]
    pub cluster: Bytes,
    #[prost(message, repeated, tag = "3")]
    pub nodes: Vec<NodeRow>,
    #[prost(uint64, tag = "4")]
    pub epoch: u64,
    #[prost(message, repeated, tag = "5")]
    pub ranges: Vec<RangeRow>,
    #[prost(message, repeated, tag = "6")]
    pub replicas: Vec<ReplicasRow>,
    /// By name, then version.
    #[prost(message, repeated, tag = "7")]
    pub catalogues: Vec<CatalogueRow>,
    /// In the order in which they were opened.
    #[prost(message, repeated, tag = "8")]
    pub jobs: Vec<JobRow>,
    /// The highest id that a node ever had.
    #[prost(uint64, tag = "9")]
    pub last_node: u64,
    /// Where slots should be, where that is not where they are; sorted, all of them, or none.
    #[prost(message, repeated, tag = "10")]
    pub desired: Vec<RangeRow>,
    /// By id.
    #[prost(message, repeated, tag = "11")]
    pub moves: Vec<MoveRow>,
    /// The highest id that a move ever had.
    #[prost(uint64, tag = "12")]
    pub last_move: u64,
    /// The highest id that a shard ever had; 0 before any was added.
    #[prost(uint32, tag = "13")]
    pub last_shard: u32,
    /// Why slots did not go where they were desired, in words; empty where they did.
    #[prost(string, tag = "14")]
    pub halted: String,
    /// Older identities of this cluster.
    #[prost(message, repeated, tag = "15")]
    pub former: Vec<FormerRow>,
    /// Ids of the last changes for a layout, oldest first.
    #[prost(string, repeated, tag = "16")]
    pub changes: Vec<String>,
    #[prost(message, optional, tag = "17")]
    pub access: Option<AccessTables>,
    /// A [`super::commerce::CommerceState`].
    #[prost(bytes = "bytes", tag = "18")]
    pub commerce: Bytes,
    /// A [`super::numbering::NumberingState`].
    #[prost(bytes = "bytes", tag = "19")]
    pub numbering: Bytes,
    /// Versions that no shard activated. Their documents are kept, because a shard's log can name them.
    #[prost(message, repeated, tag = "20")]
    pub withdrawn: Vec<CatalogueRow>,
    #[prost(message, optional, tag = "21")]
    pub usage_archive: Option<ArchiveSetting>,
    #[prost(message, optional, tag = "22")]
    pub backup_series: Option<BackupSeries>,
}

/// How far this cluster has taken its scheduled backups. It shows when the series is gone, or a copy of the cluster has
/// added to it.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct BackupSeries {
    #[prost(string, tag = "1")]
    pub location: String,
    /// The number of the newest backup that was begun.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// Its folder at the location. The first series is named after the cluster's id.
    #[prost(string, tag = "3")]
    pub name: String,
    /// When this was recorded, by the leader's system clock.
    #[prost(int64, tag = "4")]
    pub at_ns: i64,
}

/// An identity that this cluster had, or that of the cluster whose backup it was made of.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct FormerRow {
    /// 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster: Bytes,
    /// It was made of a backup; else one node went on alone.
    #[prost(bool, tag = "2")]
    pub is_restored: bool,
}

/// One node goes on alone, because the majority is lost.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Recover {
    /// The new identity, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster: Bytes,
    #[prost(uint64, tag = "2")]
    pub node: u64,
    /// When, in nanoseconds since 1970.
    #[prost(int64, tag = "3")]
    pub at: i64,
    /// Billing waits for the operator. Releases before 0.3.0 did not set this.
    #[prost(bool, tag = "4")]
    pub waits: bool,
}

/// A node was heard to follow the meta group: from then on an empty directory of its is a lost one.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct NodeSeen {
    #[prost(uint64, tag = "1")]
    pub node: u64,
}

/// Founds the cluster: nodes, even slot ranges, replicas. Once.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct FoundCluster {
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster: Bytes,
    #[prost(message, repeated, tag = "2")]
    pub nodes: Vec<NodeRow>,
    #[prost(message, repeated, tag = "3")]
    pub ranges: Vec<RangeRow>,
    #[prost(message, repeated, tag = "4")]
    pub replicas: Vec<ReplicasRow>,
}

/// A node says where it is reached.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PutNode {
    #[prost(message, optional, tag = "1")]
    pub node: Option<NodeRow>,
}

/// A new node asks for an id.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Join {
    #[prost(string, tag = "1")]
    pub address: String,
    /// As [`NodeRow::ticket`].
    #[prost(bytes = "bytes", tag = "2")]
    pub ticket: Bytes,
}

/// An operator says what is desired of nodes, and where replicas go by that.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SetNode {
    #[prost(uint64, tag = "1")]
    pub node: u64,
    #[prost(enumeration = "NodeState", tag = "2")]
    pub state: i32,
}

/// A node reports its zone and weight.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SetTopology {
    #[prost(uint64, tag = "1")]
    pub node: u64,
    #[prost(string, tag = "2")]
    pub zone: String,
    #[prost(uint32, tag = "3")]
    pub weight: u32,
}

/// Where replicas should be.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct PlaceReplicas {
    /// Their `current` is not looked at.
    #[prost(message, repeated, tag = "1")]
    pub rows: Vec<ReplicasRow>,
}

/// The leader of a shard confirms who its voters are.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ConfirmVoters {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    #[prost(uint64, repeated, tag = "2")]
    pub nodes: Vec<u64>,
    /// Of the row that this was found for; one that changed since is not confirmed.
    #[prost(uint64, tag = "3")]
    pub changes: u64,
}

/// Where slots should be. Moves follow one by one; shards that have no slots then are given up.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SetLayout {
    /// Sorted, all slots; none stops where things stand.
    #[prost(message, repeated, tag = "1")]
    pub ranges: Vec<RangeRow>,
    /// New shards, with the ids that follow the last one.
    #[prost(message, repeated, tag = "2")]
    pub shards: Vec<ReplicasRow>,
    /// Of the request; one that was heard already changes nothing. Empty where nobody sends it twice.
    #[prost(string, tag = "3")]
    pub change: String,
}

/// Begins to move slots.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct StartMove {
    #[prost(uint32, tag = "1")]
    pub first: u32,
    #[prost(uint32, tag = "2")]
    pub last: u32,
    #[prost(uint32, tag = "3")]
    pub from: u32,
    #[prost(uint32, tag = "4")]
    pub to: u32,
}

/// Decides a move: the first decision stands.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Decide {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(bool, tag = "2")]
    pub commit: bool,
    /// Why no more is to be moved until an operator asks again; empty to go on.
    #[prost(string, tag = "3")]
    pub halt: String,
}

/// A shard knows the decision of a move.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct MoveFinished {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(uint32, tag = "2")]
    pub shard: u32,
}

/// Gives up a shard without slots.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Retire {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    /// With a usage archive: the id of the latest move when the shard's outbox was found empty.
    #[prost(uint64, optional, tag = "2")]
    pub empty_after_move: Option<u64>,
}

/// Opens a job with all its steps.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct OpenJob {
    #[prost(message, optional, tag = "1")]
    pub job: Option<JobRow>,
}

/// Records what came of steps that were carried out together.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct EndSteps {
    #[prost(string, tag = "1")]
    pub job: String,
    #[prost(message, repeated, tag = "2")]
    pub ends: Vec<StepEnd>,
}

/// What came of a step.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StepEnd {
    /// Index among the job's steps.
    #[prost(uint32, tag = "1")]
    pub step: u32,
    #[prost(enumeration = "StepState", tag = "2")]
    pub state: i32,
    #[prost(string, tag = "3")]
    pub detail: String,
    #[prost(uint32, tag = "4")]
    pub refusal: u32,
}

/// Gives a catalogue's content its version number.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Register {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub hash: Bytes,
    #[prost(uint32, tag = "3")]
    pub effective: u32,
    /// The number that it must get; 0 for any. The number is taken if another version came after this one's checks.
    #[prost(uint32, tag = "4")]
    pub version: u32,
    /// For [`CatalogueRow::price_changes`].
    #[prost(bytes = "bytes", tag = "5")]
    pub price_changes: Bytes,
}

/// What is replicated.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Command {
    #[prost(message, tag = "2")]
    Found(FoundCluster),
    #[prost(message, tag = "3")]
    PutNode(PutNode),
    #[prost(message, tag = "4")]
    OpenJob(OpenJob),
    #[prost(message, tag = "5")]
    EndSteps(EndSteps),
    #[prost(message, tag = "6")]
    Register(Register),
    #[prost(message, tag = "7")]
    Join(Join),
    #[prost(message, tag = "8")]
    SetNode(SetNode),
    #[prost(message, tag = "9")]
    Place(PlaceReplicas),
    #[prost(message, tag = "10")]
    ConfirmVoters(ConfirmVoters),
    #[prost(message, tag = "11")]
    SetLayout(SetLayout),
    #[prost(message, tag = "12")]
    StartMove(StartMove),
    #[prost(message, tag = "13")]
    Decide(Decide),
    #[prost(message, tag = "14")]
    Finished(MoveFinished),
    #[prost(message, tag = "15")]
    Retire(Retire),
    #[prost(message, tag = "16")]
    Recover(Recover),
    #[prost(message, tag = "17")]
    Seen(NodeSeen),
    #[prost(message, tag = "18")]
    Access(AccessChange),
    /// A [`super::commerce::CommerceChange`].
    #[prost(bytes, tag = "19")]
    Commerce(Bytes),
    #[prost(message, tag = "20")]
    ReserveNumbers(Reservations),
    #[prost(message, tag = "21")]
    ResumeNumbering(ResumeNumbering),
    /// Replaces a job that lost against another change. From machine version 3 on.
    #[prost(message, tag = "22")]
    ReopenJob(OpenJob),
    /// Takes back a version that was registered but rejected by all shards. From machine version 3 on.
    #[prost(message, tag = "23")]
    Withdraw(CatalogueRow),
    /// From machine version 3 on.
    #[prost(message, tag = "24")]
    SetTopology(SetTopology),
    /// From storage format 3 on.
    #[prost(message, tag = "25")]
    ReplaceArchiveSetting(Box<ReplaceArchiveSetting>),
    /// From machine version 4 on.
    #[prost(message, tag = "26")]
    SetBackupSeries(BackupSeries),
}

/// One entry of the meta group's log.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Entry {
    #[prost(
        oneof = "Command",
        tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26"
    )]
    pub command: Option<Command>,
}

/// What came of a command.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Outcome {
    /// The refusal's number in the domain; 0: done.
    #[prost(uint32, tag = "1")]
    pub refusal: u32,
    #[prost(string, tag = "2")]
    pub detail: String,
    /// The version that a catalogue has.
    #[prost(uint32, tag = "3")]
    pub version: u32,
    /// Nothing had to be done.
    #[prost(bool, tag = "4")]
    pub unchanged: bool,
    /// The id that a node has.
    #[prost(uint64, tag = "5")]
    pub node: u64,
    /// Number of the newest entry of the audit log.
    #[prost(uint64, tag = "6")]
    pub audit_entry: u64,
    /// The invoice numbers that were reserved.
    #[prost(message, optional, tag = "7")]
    pub numbers: Option<Reservations>,
    #[prost(string, optional, tag = "8")]
    pub next_step: Option<String>,
}

impl Outcome {
    pub fn check(&self) -> Result<(), Refusal> {
        let Some(reason) = Reason::from_number(self.refusal as u8) else { return Ok(()) };
        Err(Refusal::new(reason, &self.detail).with_next_step(self.next_step.as_deref().and_then(NextStep::named)))
    }
}

/// The bytes of an entry.
pub fn encode(command: Command) -> Bytes {
    Entry { command: Some(command) }.encode_to_vec().into()
}
