//! The state as protobuf messages: what snapshots and archives hold. Fields are only ever added. What they mean is said
//! at the domain types; the way between both lives in [`super::snapshot`] and its neighbours.

use prost::Message;

use super::wire::{Bill, Cause, EarlierAddress, Genesis, Inputs, Period, Posting, PutDirectory};
pub use super::wire_carried::{CarryForward, LadderPostings};
pub use super::wire_ids::{IdHour, KnownFrom};
use super::wire_ids::{IdQueue, IdRun, SealMark};
use super::wire_moves::{ActivateCatalogue, LevelRecord, MovedSlot, PendingCatalogue, Transfer};
pub use super::wire_producers::{DepartedProducer, HomeOf, Producer, ToldEpoch, ToldEpochs};

/// The counters of one cycle of one hierarchy.
#[derive(Clone, PartialEq, Message)]
pub struct Archive {
    #[prost(uint32, tag = "1")]
    pub format: u32,
    #[prost(string, tag = "2")]
    pub root: String,
    #[prost(uint32, tag = "3")]
    pub cycle: u32,
    #[prost(message, repeated, tag = "4")]
    pub series: Vec<ArchivedSeries>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ArchivedSeries {
    #[prost(string, tag = "1")]
    pub account: String,
    #[prost(message, optional, tag = "2")]
    pub dimensions: Option<Dimensions>,
    #[prost(string, tag = "3")]
    pub meter: String,
    #[prost(message, repeated, tag = "4")]
    pub cells: Vec<CounterCell>,
    /// Without number and cycle, in order.
    #[prost(message, repeated, tag = "5")]
    pub observations: Vec<Observation>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Dimensions {
    #[prost(string, tag = "1")]
    pub service: String,
    #[prost(string, tag = "2")]
    pub usage_type: String,
    #[prost(string, tag = "3")]
    pub operation: String,
    #[prost(string, tag = "4")]
    pub region: String,
    /// Keys and values in turn.
    #[prost(string, repeated, tag = "5")]
    pub attributes: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub struct CounterCell {
    /// Ordinal plus 1; 0 for a month.
    #[prost(uint32, tag = "1")]
    pub bucket: u32,
    /// Zigzag, low and high half.
    #[prost(uint64, tag = "2")]
    pub low: u64,
    #[prost(uint64, tag = "3")]
    pub high: u64,
    #[prost(uint64, tag = "4")]
    pub records: u64,
    /// Series number and cycle, in tables of several.
    #[prost(uint32, tag = "5")]
    pub number: u32,
    #[prost(uint32, tag = "6")]
    pub cycle: u32,
    /// The day log of a month.
    #[prost(bytes = "vec", tag = "7")]
    pub days: Vec<u8>,
}

/// What a snapshot says of the shard as a whole.
#[derive(Clone, PartialEq, Message)]
pub struct ShardHeader {
    #[prost(uint32, tag = "1")]
    pub machine_version: u32,
    #[prost(uint32, tag = "2")]
    pub shard: u32,
    #[prost(message, optional, tag = "3")]
    pub identity: Option<Genesis>,
    #[prost(uint64, tag = "4")]
    pub index: u64,
    #[prost(sint64, tag = "5")]
    pub stamp: i64,
    #[prost(message, repeated, tag = "6")]
    pub catalogues: Vec<ActivateCatalogue>,
    /// Those that are about to come into force.
    #[prost(message, repeated, tag = "11")]
    pub pending: Vec<PendingCatalogue>,
    /// Slots that follow.
    #[prost(uint32, tag = "8")]
    pub slots: u32,
    /// Slots that are leaving, with their moves.
    #[prost(message, repeated, tag = "9")]
    pub leaving: Vec<MovedSlot>,
    /// The latest move of each slot that ended here.
    #[prost(message, repeated, tag = "10")]
    pub ended: Vec<MovedSlot>,
    /// The number of the newest run of ids, and the slot with which the next run begins.
    #[prost(uint64, tag = "12")]
    pub newest_id_run: u64,
    #[prost(uint32, tag = "13")]
    pub next_sealed_slot: u32,
}

/// A part of one slot; the parts of a slot are merged in order, lists growing.
#[derive(Clone, PartialEq, Message)]
pub struct SlotPart {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    #[prost(uint32, tag = "3")]
    pub generation: u32,
    #[prost(string, repeated, tag = "4")]
    pub catalogues: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    pub meters: Vec<Meter>,
    #[prost(message, repeated, tag = "6")]
    pub roots: Vec<Root>,
    /// Packed: root, whether it is checked, and its name, which is empty where it is the root's.
    #[prost(bytes = "vec", repeated, tag = "7")]
    pub members: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "8")]
    pub metrics: Vec<MeteredDimensions>,
    /// Packed, of each series: the numbers of its member and of its dimensions.
    #[prost(bytes = "vec", repeated, tag = "9")]
    pub rows: Vec<Vec<u8>>,
    /// Packed: a lane, then of each of its cells the step from the series before, the sum and the records.
    #[prost(bytes = "vec", repeated, tag = "10")]
    pub cells: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "11")]
    pub buckets: Vec<CounterCell>,
    #[prost(message, repeated, tag = "12")]
    pub late: Vec<CounterCell>,
    #[prost(message, repeated, tag = "13")]
    pub producers: Vec<Producer>,
    #[prost(message, repeated, tag = "14")]
    pub hours: Vec<IdHour>,
    #[prost(message, repeated, tag = "15")]
    pub homes: Vec<HomeOf>,
    #[prost(message, repeated, tag = "16")]
    pub directory: Vec<PutDirectory>,
    /// In the last part: how many there are.
    #[prost(uint32, tag = "17")]
    pub parts: u32,
    /// What some meters keep beside a sum.
    #[prost(message, repeated, tag = "18")]
    pub observations: Vec<Observation>,
    #[prost(message, repeated, tag = "19")]
    pub late_observations: Vec<Observation>,
    #[prost(message, repeated, tag = "20")]
    pub frozen: Vec<FrozenSeries>,
    #[prost(message, repeated, tag = "21")]
    pub transfers: Vec<Transfer>,
    #[prost(message, repeated, tag = "22")]
    pub known_from: Vec<KnownFrom>,
    #[prost(message, repeated, tag = "23")]
    pub departed: Vec<DepartedProducer>,
    /// In the last part, of all producers: the cycle up to which they are forgotten, and that of the last look.
    #[prost(uint32, tag = "24")]
    pub forgotten_until: u32,
    #[prost(uint32, tag = "25")]
    pub looked_at: u32,
    #[prost(message, repeated, tag = "26")]
    pub level_records: Vec<LevelRecord>,
    /// How many there ever were.
    #[prost(uint64, tag = "27")]
    pub level_records_made: u64,
    #[prost(message, repeated, tag = "28")]
    pub pages: Vec<super::wire_records::PageId>,
    /// `roots` are the others, which take the numbers that these leave free.
    #[prost(message, optional, tag = "29")]
    pub plain: Option<super::wire_plain_rows::PlainRoots>,
    /// Parts of its books, each in postcard.
    #[prost(bytes = "vec", repeated, tag = "30")]
    pub books: Vec<Vec<u8>>,
    /// Replaces `hours` since machine version 2.
    #[prost(message, repeated, tag = "31")]
    pub id_queues: Vec<IdQueue>,
    #[prost(message, repeated, tag = "32")]
    pub carried_id_runs: Vec<IdRun>,
    /// In the last part.
    #[prost(message, optional, tag = "33")]
    pub expired_ids: Option<SealMark>,
    #[prost(message, optional, tag = "40")]
    pub numbers: Option<crate::machine::numbering::register::NumberRegister>,
    /// Packed pairs of a customer number and its encoded profile history.
    #[prost(bytes = "vec", repeated, tag = "45")]
    pub customer_profiles: Vec<Vec<u8>>,
    /// Packed rows of restated totals.
    #[prost(bytes = "vec", repeated, tag = "46")]
    pub last_totals: Vec<Vec<u8>>,
    /// Converted from release `db8d293`: its producers, and the key's halves and the body hash of each record id.
    #[prost(message, repeated, tag = "47")]
    pub inherited_producers: Vec<KnownFrom>,
    #[prost(fixed64, repeated, tag = "48")]
    pub inherited_ids: Vec<u64>,
    #[prost(bool, tag = "49")]
    pub packs_customers: bool,
    #[prost(bytes = "vec", repeated, tag = "50")]
    pub zones: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "51")]
    pub holds: Vec<Vec<u8>>,
    /// In the last part.
    #[prost(uint32, tag = "55")]
    pub exact_ids_since: u32,
    /// In the last part.
    #[prost(uint64, tag = "56")]
    pub archive_rows: u64,
    /// Replaces `roots`, `zones` and the rows of `plain` from machine version 4 on.
    #[prost(message, optional, tag = "57")]
    pub records: Option<super::wire_records::Records>,
    /// As `cells`, with a day log behind each.
    #[prost(bytes = "vec", repeated, tag = "58")]
    pub dated_cells: Vec<Vec<u8>>,
    #[prost(sint64, tag = "59")]
    pub undated_until: i64,
    #[prost(uint32, tag = "60")]
    pub undated_customers: u32,
}

/// An entry that a meter keeps; 128-bit numbers are zigzag.
#[derive(Clone, PartialEq, Message)]
pub struct Observation {
    #[prost(uint32, tag = "1")]
    pub number: u32,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
    #[prost(uint64, tag = "3")]
    pub at_low: u64,
    #[prost(uint64, tag = "4")]
    pub at_high: u64,
    #[prost(uint64, tag = "5")]
    pub value_low: u64,
    #[prost(uint64, tag = "6")]
    pub value_high: u64,
    #[prost(sint64, tag = "7")]
    pub end: i64,
    #[prost(bytes = "vec", tag = "8")]
    pub id: Vec<u8>,
    /// More records of the same instant; only `value` and `id` of each.
    #[prost(message, repeated, tag = "9")]
    pub more: Vec<Observation>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Meter {
    #[prost(uint32, tag = "1")]
    pub catalogue: u32,
    #[prost(string, tag = "2")]
    pub id: String,
    #[prost(uint32, tag = "3")]
    pub scale: u32,
    /// 0 month, 1 day, 2 hour, 3 five minutes.
    #[prost(uint32, tag = "4")]
    pub bucket: u32,
    /// 0 sum, 1 count, 2 maximum, 3 latest, 4 unique, 5 level, 6 95th percentile.
    #[prost(uint32, tag = "5")]
    pub aggregation: u32,
    #[prost(uint32, tag = "6")]
    pub since: u32,
    /// 16 bytes, little endian.
    #[prost(bytes = "vec", tag = "7")]
    pub ceiling: Vec<u8>,
    /// Of a level: 1 its records change it, 2 weighed by day, 4 carried into the next cycle, 8 its records add for a
    /// share.
    #[prost(uint32, tag = "8")]
    pub level: u32,
    /// 1 counts amounts, 2 keeps its records, 4 spreads them, 8 is signed.
    #[prost(uint32, tag = "9")]
    pub records: u32,
    /// None, or of each record the minimum, the step and the bound of each size: 16 bytes each, little endian.
    #[prost(bytes = "vec", repeated, tag = "10")]
    pub each_record: Vec<Vec<u8>>,
    #[prost(string, repeated, tag = "11")]
    pub sizes: Vec<String>,
    #[prost(message, repeated, tag = "60")]
    pub changes: Vec<super::wire_meters::MeterChange>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Root {
    #[prost(message, optional, tag = "1")]
    pub hierarchy: Option<Hierarchy>,
    #[prost(bytes = "vec", tag = "2")]
    pub document: Vec<u8>,
    #[prost(uint32, tag = "3")]
    pub catalogue: u32,
    #[prost(message, repeated, tag = "4")]
    pub contracts: Vec<Contract>,
    #[prost(message, optional, tag = "5")]
    pub cycles: Option<Cycles>,
    #[prost(bytes = "vec", repeated, tag = "6")]
    pub jobs: Vec<Vec<u8>>,
    /// The entry at which it was halted.
    #[prost(uint64, optional, tag = "7")]
    pub halted: Option<u64>,
    /// Its first cycles that were closed while it was a plain customer.
    #[prost(uint32, tag = "8")]
    pub plain_cycles: u32,
    #[prost(bool, tag = "9")]
    pub is_imported: bool,
    #[prost(bytes = "vec", tag = "10")]
    pub past_grants: Vec<u8>,
    /// The fields other than the hierarchy and its calendar, compressed.
    #[prost(bytes = "vec", tag = "11")]
    pub packed: Vec<u8>,
    /// A position in the slot's `zones`. With `billing_day`, it replaces the calendar of the hierarchy.
    #[prost(uint32, optional, tag = "12")]
    pub zone: Option<u32>,
    #[prost(uint32, tag = "13")]
    pub billing_day: u32,
    #[prost(uint32, tag = "40")]
    pub residence: u32,
    #[prost(string, tag = "41")]
    pub location: String,
    #[prost(message, repeated, tag = "42")]
    pub earlier_addresses: Vec<EarlierAddress>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Hierarchy {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(string, tag = "2")]
    pub catalogue: String,
    #[prost(string, tag = "3")]
    pub currency: String,
    #[prost(uint32, tag = "4")]
    pub first: u32,
    #[prost(bool, tag = "5")]
    pub manual: bool,
    #[prost(uint32, tag = "6")]
    pub grace_hours: u32,
    #[prost(string, repeated, tag = "7")]
    pub payers: Vec<String>,
    #[prost(string, repeated, tag = "8")]
    pub groups: Vec<String>,
    #[prost(message, repeated, tag = "9")]
    pub accounts: Vec<Account>,
    #[prost(uint32, repeated, tag = "10")]
    pub interim_days: Vec<u32>,
    /// 16 bytes, little endian, at 12 decimals; empty for none.
    #[prost(bytes = "vec", tag = "11")]
    pub interim_spend: Vec<u8>,
    /// The day, the zone and its offsets as JSON; empty for the months of UTC.
    #[prost(bytes = "vec", tag = "12")]
    pub calendar: Vec<u8>,
    #[prost(int64, optional, tag = "50")]
    pub ends_on: Option<i64>,
    #[prost(string, optional, tag = "51")]
    pub wave: Option<String>,
    #[prost(uint32, optional, tag = "52")]
    pub live_from: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Account {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(bool, tag = "2")]
    pub bounded: bool,
    #[prost(message, repeated, tag = "3")]
    pub periods: Vec<Period>,
    /// Cycle, payer, group (plus 1; 0 = none) of each term in turn.
    #[prost(uint32, repeated, tag = "4")]
    pub terms: Vec<u32>,
    #[prost(bool, tag = "5")]
    pub is_added_by_call: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct Contract {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
    #[prost(uint32, tag = "3")]
    pub effective: u32,
    #[prost(uint32, optional, tag = "4")]
    pub until: Option<u32>,
    #[prost(bytes = "vec", tag = "5")]
    pub document: Vec<u8>,
    /// 1 has purchases, 2 bills shortfalls by themselves.
    #[prost(uint32, tag = "6")]
    pub automatic: u32,
    #[prost(bool, tag = "7")]
    pub is_amendment: bool,
    #[prost(uint32, optional, tag = "8")]
    pub amends_until: Option<u32>,
    /// If it is set, `document` is only the base.
    #[prost(bytes = "vec", tag = "9")]
    pub holdings: Vec<u8>,
    #[prost(bool, tag = "10")]
    pub has_overrides: bool,
    #[prost(string, repeated, tag = "11")]
    pub overrides: Vec<String>,
    #[prost(uint32, tag = "20")]
    pub stages: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct Cycles {
    #[prost(uint32, tag = "1")]
    pub first: u32,
    #[prost(uint32, tag = "2")]
    pub open: u32,
    #[prost(message, repeated, tag = "3")]
    pub cut: Vec<CutCycle>,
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
    #[prost(message, optional, tag = "9")]
    pub schedule: Option<ScheduleProgress>,
    #[prost(message, repeated, tag = "10")]
    pub unbillable: Vec<Unbillable>,
    #[prost(message, optional, tag = "11")]
    pub carried: Option<CarryForward>,
    #[prost(bool, tag = "12")]
    pub is_recalled: bool,
}

/// What was done automatically so far.
#[derive(Clone, PartialEq, Message)]
pub struct ScheduleProgress {
    #[prost(uint32, tag = "1")]
    pub day: u32,
    /// Contract version and day since 1970 of the last look for purchases.
    #[prost(uint32, optional, tag = "2")]
    pub purchases_version: Option<u32>,
    #[prost(sint64, tag = "3")]
    pub purchases_day: i64,
    #[prost(uint32, optional, tag = "4")]
    pub shortfall: Option<u32>,
    #[prost(sint32, optional, tag = "5")]
    pub events_until: Option<i32>,
    #[prost(bool, tag = "6")]
    pub reports_renewals: bool,
    #[prost(sint32, optional, tag = "7")]
    pub expiries_until: Option<i32>,
}

/// A billing run, and its bills once it has any.
#[derive(Clone, PartialEq, Message)]
pub struct BillingRun {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(sint64, tag = "3")]
    pub at: i64,
    #[prost(bool, tag = "4")]
    pub interim: bool,
    #[prost(message, repeated, tag = "9")]
    pub bills: Vec<Bill>,
    #[prost(message, repeated, tag = "10")]
    pub postings: Vec<Posting>,
    /// Empty where there is none.
    #[prost(bytes = "vec", tag = "11")]
    pub archive: Vec<u8>,
    #[prost(message, optional, tag = "12")]
    pub inputs: Option<Inputs>,
    #[prost(message, optional, tag = "13")]
    pub cause: Option<Cause>,
    #[prost(uint32, optional, tag = "14")]
    pub credit_rules: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub struct LateUsage {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(uint64, tag = "2")]
    pub records: u64,
    #[prost(bool, tag = "3")]
    pub due: bool,
}

/// A series of a billing run that is not billed yet.
#[derive(Clone, PartialEq, Message)]
pub struct FrozenSeries {
    /// Number of the root.
    #[prost(uint32, tag = "1")]
    pub root: u32,
    #[prost(message, optional, tag = "2")]
    pub series: Option<ArchivedSeries>,
}

/// A cycle whose bills could not be made.
#[derive(Clone, PartialEq, Message)]
pub struct Unbillable {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(string, tag = "2")]
    pub reason: String,
    #[prost(sint64, tag = "3")]
    pub retry_at: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct CutCycle {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(sint64, tag = "3")]
    pub at: i64,
    #[prost(bool, tag = "4")]
    pub ended_grace: bool,
    #[prost(bytes = "vec", repeated, tag = "5")]
    pub late_archives: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "9")]
    pub postings: Vec<Posting>,
    #[prost(message, repeated, tag = "11")]
    pub bills: Vec<Bill>,
    /// Empty while the bills are being computed.
    #[prost(bytes = "vec", tag = "12")]
    pub archive: Vec<u8>,
    #[prost(message, optional, tag = "13")]
    pub inputs: Option<Inputs>,
}

#[derive(Clone, PartialEq, Message)]
pub struct MeteredDimensions {
    #[prost(uint32, tag = "1")]
    pub catalogue: u32,
    #[prost(uint32, tag = "2")]
    pub meter: u32,
    #[prost(message, optional, tag = "3")]
    pub dimensions: Option<Dimensions>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Metric {
    #[prost(string, tag = "1")]
    pub meter: String,
    #[prost(message, required, tag = "2")]
    pub dimensions: Dimensions,
}
