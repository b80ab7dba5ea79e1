//! The parts of a shard's image in release `db8d293` that the converter reads. Messages that have only gained fields
//! since are taken from the current format.

use prost::Message;
use reckoner_shard::machine::encoding::wire::{Bill, FileProgress, Posting};
use reckoner_shard::machine::encoding::wire_state::{
    BillingRun, Contract, CounterCell, Hierarchy, IdHour, LateUsage, Meter, MeteredDimensions, Observation,
};

/// The phase of a closed cycle whose counters have left memory.
pub const ARCHIVED: u32 = 3;

/// The flag of a meter whose level is carried into the next cycle.
pub const CARRIED: u32 = 4;

/// The month counters of a cycle are in the lane with its ordinal modulo this.
pub const LANES: u32 = 3;

#[derive(Message)]
pub struct Header {
    #[prost(message, repeated, tag = "6")]
    pub catalogues: Vec<CatalogueVersion>,
    #[prost(sint64, optional, tag = "7")]
    pub oldest_id_hour: Option<i64>,
    /// Slots on their way to another shard.
    #[prost(bytes = "vec", repeated, tag = "9")]
    pub leaving: Vec<Vec<u8>>,
}

#[derive(Message)]
pub struct CatalogueVersion {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint64, tag = "2")]
    pub version: u64,
    #[prost(bytes = "vec", tag = "3")]
    pub hash: Vec<u8>,
    #[prost(uint32, tag = "4")]
    pub effective: u32,
}

#[derive(Message)]
pub struct Slot {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(message, repeated, tag = "5")]
    pub meters: Vec<Meter>,
    #[prost(message, repeated, tag = "6")]
    pub roots: Vec<Root>,
    #[prost(message, repeated, tag = "7")]
    pub members: Vec<Member>,
    #[prost(message, repeated, tag = "8")]
    pub metrics: Vec<MeteredDimensions>,
    /// The member and the metric of each series in turn.
    #[prost(uint32, repeated, tag = "9")]
    pub rows: Vec<u32>,
    /// Month counters. Their `cycle` is a lane.
    #[prost(message, repeated, tag = "10")]
    pub cells: Vec<CounterCell>,
    #[prost(message, repeated, tag = "11")]
    pub buckets: Vec<CounterCell>,
    #[prost(message, repeated, tag = "13")]
    pub producers: Vec<Producer>,
    #[prost(message, repeated, tag = "14")]
    pub hours: Vec<IdHour>,
    #[prost(message, repeated, tag = "15")]
    pub homes: Vec<Home>,
    #[prost(message, repeated, tag = "18")]
    pub observations: Vec<Observation>,
    #[prost(message, repeated, tag = "21")]
    pub transfers: Vec<Transfer>,
}

#[derive(Message)]
pub struct Root {
    #[prost(message, required, tag = "1")]
    pub hierarchy: Hierarchy,
    #[prost(message, repeated, tag = "4")]
    pub contracts: Vec<Contract>,
    #[prost(message, required, tag = "5")]
    pub cycles: Cycles,
}

#[derive(Message)]
pub struct Cycles {
    #[prost(uint32, tag = "2")]
    pub open: u32,
    #[prost(message, repeated, tag = "3")]
    pub cut: Vec<Close>,
    /// The number and the hash of each payer's last bill.
    #[prost(message, repeated, tag = "4")]
    pub chains: Vec<Bill>,
    #[prost(message, repeated, tag = "5")]
    pub balances: Vec<Posting>,
    #[prost(message, optional, tag = "6")]
    pub run: Option<BillingRun>,
    #[prost(message, repeated, tag = "7")]
    pub off_cycle: Vec<BillingRun>,
    #[prost(message, repeated, tag = "8")]
    pub late: Vec<LateUsage>,
}

#[derive(Message)]
pub struct Close {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(sint64, tag = "3")]
    pub at: i64,
    #[prost(uint32, tag = "10")]
    pub phase: u32,
    #[prost(message, repeated, tag = "11")]
    pub bills: Vec<Bill>,
    #[prost(bytes = "vec", tag = "12")]
    pub archive: Vec<u8>,
}

#[derive(Message)]
pub struct Member {
    #[prost(string, tag = "1")]
    pub account: String,
    #[prost(uint32, tag = "2")]
    pub root: u32,
}

#[derive(Message)]
pub struct Producer {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(bool, tag = "2")]
    pub by_id: bool,
    #[prost(uint64, optional, tag = "4")]
    pub last: Option<u64>,
    /// Ascending.
    #[prost(uint64, repeated, tag = "5")]
    pub refused: Vec<u64>,
}

#[derive(Message)]
pub struct Home {
    #[prost(string, tag = "1")]
    pub producer: String,
    #[prost(message, optional, tag = "3")]
    pub file: Option<FileProgress>,
}

/// An account that moved between customers.
#[derive(Message)]
pub struct Transfer {
    #[prost(string, tag = "1")]
    pub account: String,
}
