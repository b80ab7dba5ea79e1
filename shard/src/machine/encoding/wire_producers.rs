//! Producers and their epochs as protobuf messages. Fields are only ever added.

use prost::Message;

use super::wire::FileProgress;

/// A producer that numbers its records.
#[derive(Clone, PartialEq, Message)]
pub struct Producer {
    #[prost(string, tag = "1")]
    pub name: String,
    /// First and last number of each range, each less the number before it.
    #[prost(uint64, repeated, tag = "2")]
    pub numbers: Vec<u64>,
    /// Fewest and most members of each range.
    #[prost(uint32, repeated, tag = "3")]
    pub members: Vec<u32>,
    #[prost(uint32, tag = "4")]
    pub cycle: u32,
    /// Number and hash in turn.
    #[prost(uint64, repeated, tag = "5")]
    pub contents: Vec<u64>,
}

/// A producer that left, with its newest cycle.
#[derive(Clone, PartialEq, Message)]
pub struct DepartedProducer {
    #[prost(fixed64, tag = "1")]
    pub producer: u64,
    #[prost(uint32, tag = "2")]
    pub cycle: u32,
}

/// The epochs that a shard was told of, or some of them.
#[derive(Clone, PartialEq, Message)]
pub struct ToldEpochs {
    #[prost(message, repeated, tag = "1")]
    pub producers: Vec<ToldEpoch>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ToldEpoch {
    #[prost(string, tag = "1")]
    pub producer: String,
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    #[prost(sint64, tag = "3")]
    pub at: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct HomeOf {
    #[prost(string, tag = "1")]
    pub producer: String,
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    #[prost(message, optional, tag = "3")]
    pub file: Option<FileProgress>,
    #[prost(int64, tag = "4")]
    pub day: i64,
}
