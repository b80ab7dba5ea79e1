//! Commands and outcomes as protobuf messages: what is in the log and in replies. Fields are only ever added. What they
//! mean is said at the domain types; the way between both lives in [`super::codec`].

use prost::{Message, Oneof};

use super::wire_causes::{OneOff, Void};
pub use super::wire_moves::{ActivateCatalogue, HoldCatalogue, SlotRange};
pub use reckoner_core::usage::verdict_wire::{BatchVerdict, Refusal, SegmentVerdict, VerdictRange};

#[derive(Clone, PartialEq, Message)]
pub struct Commands {
    #[prost(message, repeated, tag = "1")]
    pub commands: Vec<Command>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Command {
    #[prost(
        oneof = "command::Kind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 11, 12, 13, 14, 15, 16, 17, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, \
                33, 34, 40, 45, 50, 55, 56, 57, 58, 59, 60, 61, 62, 63"
    )]
    pub kind: Option<command::Kind>,
}

pub mod command {
    #[derive(Clone, PartialEq, super::Oneof)]
    pub enum Kind {
        #[prost(message, tag = "1")]
        Genesis(super::Genesis),
        #[prost(message, tag = "2")]
        OpenProducer(super::OpenProducer),
        #[prost(message, tag = "22")]
        FenceProducer(super::FenceProducer),
        #[prost(message, tag = "3")]
        PutHierarchy(super::PutDocument),
        #[prost(message, tag = "4")]
        PutDirectory(super::PutDirectory),
        #[prost(message, tag = "5")]
        PutContract(super::PutDocument),
        #[prost(message, tag = "31")]
        AmendContract(super::AmendContract),
        #[prost(message, tag = "6")]
        ActivateCatalogue(super::ActivateCatalogue),
        #[prost(message, tag = "23")]
        HoldCatalogue(super::HoldCatalogue),
        #[prost(message, tag = "7")]
        Cut(super::Cut),
        #[prost(message, tag = "8")]
        Billed(super::BilledRoots),
        #[prost(message, tag = "11")]
        Tick(super::Empty),
        #[prost(message, tag = "12")]
        Digest(super::Empty),
        #[prost(message, tag = "13")]
        StartBillingRun(super::StartBillingRun),
        #[prost(message, tag = "14")]
        FreezeSlots(super::super::wire_moves::Freeze),
        #[prost(message, tag = "15")]
        ImportSlots(super::super::wire_moves::Import),
        #[prost(message, tag = "16")]
        VerifySlots(super::super::wire_moves::VerifySlots),
        #[prost(message, tag = "17")]
        FinishMigration(super::super::wire_moves::FinishMigration),
        #[prost(message, tag = "20")]
        TransferAccount(super::super::wire_moves::TransferAccount),
        #[prost(message, tag = "24")]
        HandOverLevels(super::super::wire_moves::HandOverLevels),
        #[prost(message, tag = "25")]
        ForgetLevelRecords(super::super::wire_moves::ForgetLevelRecords),
        #[prost(message, tag = "26")]
        StoreCycle(super::StoreCycle),
        #[prost(message, tag = "27")]
        RecallCycle(super::RecallCycle),
        #[prost(message, tag = "28")]
        Enrol(super::Enrol),
        #[prost(message, tag = "29")]
        CutPlain(super::CutPlain),
        #[prost(message, tag = "30")]
        BilledPlain(super::BilledPlain),
        #[prost(bytes, tag = "32")]
        Books(Vec<u8>),
        #[prost(uint32, tag = "21")]
        UpgradeStateMachine(u32),
        #[prost(sint64, tag = "33")]
        ExpireIds(i64),
        #[prost(message, tag = "34")]
        Compact(super::StoreCycle),
        #[prost(message, tag = "40")]
        GrantNumbers(crate::machine::numbering::register::Reservations),
        #[prost(message, tag = "45")]
        UpdateProfile(super::UpdateProfile),
        #[prost(bytes, tag = "50")]
        Offboard(Vec<u8>),
        #[prost(bytes, tag = "55")]
        TakeOver(Vec<u8>),
        #[prost(message, tag = "56")]
        IfMatch(super::WrappedCommand),
        #[prost(bytes, tag = "57")]
        ChangeCustomer(Vec<u8>),
        #[prost(message, tag = "58")]
        Audited(super::WrappedCommand),
        #[prost(message, tag = "59")]
        CreateCustomer(super::PutDocument),
        #[prost(bytes, tag = "60")]
        ChangeHolds(Vec<u8>),
        #[prost(bytes, tag = "61")]
        Archive(Vec<u8>),
        #[prost(message, tag = "62")]
        BackdateContract(super::PutDocument),
        #[prost(message, tag = "63")]
        CutDue(super::CutDue),
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct WrappedCommand {
    #[prost(string, tag = "1")]
    pub root: String,
    /// The ETags, or the audit record.
    #[prost(string, tag = "2")]
    pub text: String,
    #[prost(message, required, boxed, tag = "3")]
    pub command: Box<Command>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Empty {}

#[derive(Clone, PartialEq, Message)]
pub struct Profile {
    #[prost(string, tag = "1")]
    pub catalogue: String,
    #[prost(bool, tag = "2")]
    pub manual: bool,
    #[prost(uint32, tag = "3")]
    pub grace_hours: u32,
    #[prost(bytes = "vec", optional, tag = "4")]
    pub contract: Option<Vec<u8>>,
    /// Not in the log.
    #[prost(uint32, tag = "5")]
    pub stages: u32,
    #[prost(string, optional, tag = "6")]
    pub wave: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Enrol {
    #[prost(message, required, tag = "1")]
    pub profile: Profile,
    #[prost(uint32, tag = "2")]
    pub first: u32,
    #[prost(string, repeated, tag = "3")]
    pub names: Vec<String>,
    /// One for each name.
    #[prost(bytes = "vec", tag = "4")]
    pub days: Vec<u8>,
    /// Empty, or one for each name.
    #[prost(message, repeated, tag = "45")]
    pub profiles: Vec<reckoner_core::parties::profile::ProfileChange>,
    #[prost(bool, tag = "46")]
    pub is_start_implied: bool,
    /// A calendar as a snapshot has it. Empty for UTC.
    #[prost(bytes = "vec", tag = "47")]
    pub zone: Vec<u8>,
    /// Empty, or one for each name.
    #[prost(message, repeated, tag = "48")]
    pub dates: Vec<crate::machine::command::SignUpDates>,
}

#[derive(Clone, PartialEq, Message)]
pub struct UpdateProfile {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(message, required, boxed, tag = "2")]
    pub change: Box<reckoner_core::parties::profile::ProfileChange>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CutPlain {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(bool, tag = "3")]
    pub manual: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct BilledPlain {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(uint64, tag = "3")]
    pub cut: u64,
    /// Packed, of each: the customer's number, the hash of the body, the payable, the hash of the archive.
    #[prost(bytes = "vec", tag = "4")]
    pub bills: Vec<u8>,
    #[prost(message, repeated, tag = "5")]
    pub details: Vec<BillDetails>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BillDetails {
    /// The position of its bill.
    #[prost(uint32, tag = "1")]
    pub at: u32,
    #[prost(string, tag = "2")]
    pub currency: String,
    #[prost(message, repeated, tag = "3")]
    pub postings: Vec<Posting>,
    #[prost(message, optional, boxed, tag = "4")]
    pub correction: Option<Box<PlainCorrection>>,
    #[prost(uint32, tag = "5")]
    pub unpriced: u32,
    /// Postcard, as in the ledger.
    #[prost(bytes = "vec", tag = "6")]
    pub sales: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PlainCorrection {
    #[prost(bytes = "vec", tag = "1")]
    pub body: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub payable: Vec<u8>,
    #[prost(string, tag = "3")]
    pub currency: String,
    #[prost(message, repeated, tag = "4")]
    pub postings: Vec<Posting>,
    #[prost(message, optional, tag = "5")]
    pub inputs: Option<Inputs>,
    #[prost(int64, tag = "6")]
    pub not_before: i64,
    #[prost(bytes = "vec", tag = "7")]
    pub sales: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Genesis {
    #[prost(uint32, tag = "1")]
    pub shard: u32,
    #[prost(message, repeated, tag = "2")]
    pub slots: Vec<SlotRange>,
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    #[prost(uint64, tag = "4")]
    pub ids_bytes_max: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct FenceProducer {
    #[prost(string, tag = "1")]
    pub producer: String,
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct OpenProducer {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(string, tag = "2")]
    pub producer: String,
    #[prost(uint64, optional, tag = "3")]
    pub epoch: Option<u64>,
    #[prost(message, optional, tag = "4")]
    pub file: Option<FileProgress>,
}

#[derive(Clone, PartialEq, Message)]
pub struct FileProgress {
    #[prost(uint64, tag = "1")]
    pub lines: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub digest: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PutDocument {
    #[prost(bytes = "vec", tag = "1")]
    pub document: Vec<u8>,
    #[prost(string, tag = "2")]
    pub job: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct AmendContract {
    #[prost(bytes = "vec", tag = "1")]
    pub document: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub replaces: Vec<u8>,
    /// In postcard; empty for none.
    #[prost(bytes = "vec", tag = "3")]
    pub event: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PutDirectory {
    #[prost(string, tag = "1")]
    pub account: String,
    #[prost(string, tag = "2")]
    pub root: String,
    #[prost(message, repeated, tag = "3")]
    pub periods: Vec<Period>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Period {
    #[prost(sint64, tag = "1")]
    pub from: i64,
    #[prost(sint64, tag = "2")]
    pub until: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Cut {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(bool, tag = "3")]
    pub manual: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct CutDue {
    /// Packed: each customer's name and cycle.
    #[prost(bytes = "vec", tag = "1")]
    pub cuts: Vec<u8>,
    #[prost(bool, tag = "2")]
    pub manual: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct StartBillingRun {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    /// As before there were causes.
    #[prost(bool, tag = "3")]
    pub manual: bool,
    #[prost(message, optional, tag = "4")]
    pub cause: Option<Cause>,
}

/// Why bills are made outside a close.
#[derive(Clone, PartialEq, Message)]
pub struct Cause {
    /// 1 asked, 2 late, 3 day, 4 spend, 5 purchases, 6 shortfall, 7 refund, 8 void, 9 one-off, 10 top-up,
    /// 11 and 12 decided.
    #[prost(uint32, tag = "1")]
    pub kind: u32,
    #[prost(uint32, tag = "2")]
    pub day: u32,
    /// 16 bytes, little endian, at 12 decimals: of a spend or a refund.
    #[prost(bytes = "vec", tag = "3")]
    pub amount: Vec<u8>,
    #[prost(string, tag = "4")]
    pub payer: String,
    #[prost(uint64, tag = "5")]
    pub number: u64,
    #[prost(string, tag = "6")]
    pub reason: String,
    #[prost(string, tag = "7")]
    pub reference: String,
    #[prost(uint32, optional, tag = "8")]
    pub line: Option<u32>,
    #[prost(message, optional, boxed, tag = "9")]
    pub void: Option<Box<Void>>,
    #[prost(message, optional, boxed, tag = "10")]
    pub one_off: Option<Box<OneOff>>,
    #[prost(string, optional, tag = "11")]
    pub service: Option<String>,
    #[prost(message, repeated, tag = "12")]
    pub unspent: Vec<super::wire_causes::UnspentPrepayment>,
}

/// The versions that a cycle is billed with. Contract version 0 stands for none.
#[derive(Clone, PartialEq, Message)]
pub struct Inputs {
    #[prost(uint64, tag = "1")]
    pub catalogue_version: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub catalogue_hash: Vec<u8>,
    #[prost(uint32, tag = "3")]
    pub contract_version: u32,
    #[prost(bytes = "vec", tag = "4")]
    pub contract_hash: Vec<u8>,
    /// Version of the machine; 0: the first.
    #[prost(uint32, tag = "5")]
    pub machine: u32,
    #[prost(uint32, tag = "40")]
    pub residence: u32,
    #[prost(string, tag = "41")]
    pub location: String,
    #[prost(bool, tag = "55")]
    pub is_shadow: bool,
    #[prost(bytes = "vec", tag = "60")]
    pub bill_to: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BilledRoots {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(message, repeated, tag = "2")]
    pub roots: Vec<BilledRoot>,
    /// The parts of their bodies.
    #[prost(bytes = "vec", tag = "3")]
    pub parts: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct BilledRoot {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(message, repeated, tag = "3")]
    pub bills: Vec<Bill>,
    #[prost(message, repeated, tag = "4")]
    pub postings: Vec<Posting>,
    /// Entry of the billing run; 0 = of the cycle's close.
    #[prost(uint64, tag = "5")]
    pub run: u64,
    #[prost(bytes = "vec", tag = "6")]
    pub archive: Vec<u8>,
    #[prost(string, optional, tag = "7")]
    pub failure: Option<String>,
    #[prost(bytes = "vec", repeated, tag = "8")]
    pub payables: Vec<Vec<u8>>,
    #[prost(uint32, optional, tag = "9")]
    pub unpriced: Option<u32>,
    /// Postcard, as in the ledger.
    #[prost(bytes = "vec", tag = "10")]
    pub sales: Vec<u8>,
    #[prost(uint32, repeated, tag = "11")]
    pub taxed_at_zero: Vec<u32>,
    /// Packed: the numbers of the parts of each body.
    #[prost(bytes = "vec", tag = "12")]
    pub bodies: Vec<u8>,
}

/// A bill's content, and its envelope once it is issued.
#[derive(Clone, PartialEq, Message)]
pub struct Bill {
    #[prost(string, tag = "1")]
    pub payer: String,
    #[prost(string, tag = "2")]
    pub currency: String,
    #[prost(bytes = "vec", tag = "3")]
    pub body_hash: Vec<u8>,
    #[prost(uint64, tag = "4")]
    pub number: u64,
    #[prost(sint64, tag = "5")]
    pub issued_at: i64,
    #[prost(bytes = "vec", tag = "6")]
    pub previous: Vec<u8>,
    #[prost(bytes = "vec", tag = "7")]
    pub hash: Vec<u8>,
    #[prost(string, optional, tag = "8")]
    pub invoice_number: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Posting {
    #[prost(string, tag = "1")]
    pub balance: String,
    /// 16 bytes, little endian, at 12 decimals.
    #[prost(bytes = "vec", tag = "2")]
    pub amount: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Outcome {
    #[prost(oneof = "outcome::Kind", tags = "1, 2")]
    pub kind: Option<outcome::Kind>,
}

pub mod outcome {
    #[derive(Clone, PartialEq, super::Oneof)]
    pub enum Kind {
        #[prost(message, tag = "1")]
        Usage(super::BatchVerdict),
        #[prost(message, tag = "2")]
        Commands(super::CommandOutcomes),
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct CommandOutcomes {
    #[prost(message, repeated, tag = "1")]
    pub outcomes: Vec<CommandOutcome>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CommandOutcome {
    #[prost(oneof = "command_outcome::Kind", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub kind: Option<command_outcome::Kind>,
}

pub mod command_outcome {
    #[derive(Clone, PartialEq, super::Oneof)]
    pub enum Kind {
        #[prost(message, tag = "1")]
        Refused(super::Refusal),
        #[prost(message, tag = "2")]
        Unchanged(super::Empty),
        #[prost(message, tag = "3")]
        Changed(super::Empty),
        #[prost(message, tag = "4")]
        Producer(super::ProducerOpened),
        #[prost(message, tag = "5")]
        Cut(super::CutDone),
        #[prost(message, tag = "6")]
        Enrolled(super::EnrolmentVerdicts),
        #[prost(uint32, tag = "7")]
        Count(u32),
        #[prost(message, tag = "8")]
        Bought(super::Empty),
        /// JSON.
        #[prost(bytes, tag = "9")]
        ToppedUp(Vec<u8>),
        #[prost(message, tag = "10")]
        Authorized(super::EnrolmentVerdicts),
        #[prost(message, tag = "11")]
        Cuts(super::EnrolmentVerdicts),
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct EnrolmentVerdicts {
    #[prost(uint32, repeated, tag = "1")]
    pub same: Vec<u32>,
    #[prost(uint32, repeated, tag = "2")]
    pub refused: Vec<u32>,
    /// One for each that is refused.
    #[prost(message, repeated, tag = "3")]
    pub refusals: Vec<Refusal>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ProducerOpened {
    #[prost(uint64, tag = "1")]
    pub epoch: u64,
    #[prost(message, optional, tag = "2")]
    pub file: Option<FileProgress>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CutDone {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(sint64, tag = "2")]
    pub at: i64,
    #[prost(bool, tag = "3")]
    pub ended_grace: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct StoreCycle {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct RecallCycle {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(bytes = "vec", tag = "3")]
    pub record: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub contents: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub struct EarlierAddress {
    #[prost(uint32, tag = "1")]
    pub until: u32,
    #[prost(uint32, tag = "2")]
    pub residence: u32,
    #[prost(string, tag = "3")]
    pub location: String,
}
