//! The protobuf messages that hold plain customers in snapshots and pages. `v3/wire.rs` writes and reads them.

use prost::Message;

use super::wire::Profile;

/// The profiles and cutoffs that packed customers refer to by number, in the order of first use.
#[derive(Clone, PartialEq, Message)]
pub struct SharedTerms {
    #[prost(message, repeated, tag = "1")]
    pub profiles: Vec<Profile>,
    #[prost(message, repeated, tag = "2")]
    pub cuts: Vec<PlainCut>,
}

/// A slot's plain customers in a snapshot, or a part of them.
#[derive(Clone, PartialEq, Message)]
pub struct PlainRoots {
    #[prost(message, required, tag = "1")]
    pub terms: SharedTerms,
    /// Packed, of each: its number, then a `PackedRoot`.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub roots: Vec<Vec<u8>>,
    /// Cycle and number of its bills in turn.
    #[prost(uint64, repeated, tag = "4")]
    pub bills: Vec<u64>,
    /// In the order of their customers.
    #[prost(message, repeated, tag = "5")]
    pub extras: Vec<PlainExtras>,
    /// The shadow bills among `bills`, in the same form.
    #[prost(uint64, repeated, tag = "6")]
    pub shadow_bills: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PlainExtras {
    /// The customer's number.
    #[prost(uint32, tag = "1")]
    pub root: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub carried: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub late: u64,
    #[prost(uint64, tag = "4")]
    pub late_due: u64,
    /// An encoded `wire_state::Root`.
    #[prost(bytes = "vec", optional, tag = "5")]
    pub documents: Option<Vec<u8>>,
    #[prost(string, tag = "6")]
    pub location: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct PlainCut {
    #[prost(uint64, tag = "1")]
    pub index: u64,
    #[prost(int64, tag = "2")]
    pub at: i64,
    #[prost(uint32, tag = "3")]
    pub machine: u32,
    #[prost(uint64, tag = "4")]
    pub catalogue_version: u64,
    #[prost(bytes = "vec", tag = "5")]
    pub catalogue_hash: Vec<u8>,
    #[prost(bool, tag = "6")]
    pub is_shadow: bool,
}
