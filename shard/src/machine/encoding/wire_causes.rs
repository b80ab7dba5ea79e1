//! The protobuf messages for the details of a void and of a one-off invoice. Numbers have 16 bytes, like amounts.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub struct Void {
    #[prost(bytes = "vec", optional, tag = "1")]
    pub contract: Option<Vec<u8>>,
    #[prost(bool, tag = "2")]
    pub latest_catalogue: bool,
    #[prost(uint64, tag = "3")]
    pub credit_note: u64,
    /// The name of a kind of bill, or empty.
    #[prost(string, tag = "4")]
    pub replacement: String,
    #[prost(uint64, repeated, tag = "5")]
    pub cancelled: Vec<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct OneOff {
    #[prost(message, repeated, tag = "1")]
    pub lines: Vec<OneOffLine>,
    #[prost(bytes = "vec", tag = "2")]
    pub digest: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct OneOffLine {
    #[prost(string, tag = "1")]
    pub description: String,
    #[prost(bytes = "vec", tag = "2")]
    pub quantity: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub unit_price: Vec<u8>,
    #[prost(string, tag = "4")]
    pub service: String,
    #[prost(bytes = "vec", optional, tag = "5")]
    pub tax: Option<Vec<u8>>,
}

/// The most that a credit note returns of a prepayment.
#[derive(Clone, PartialEq, Message)]
pub struct UnspentPrepayment {
    #[prost(string, tag = "1")]
    pub clause: String,
    #[prost(bytes = "vec", tag = "2")]
    pub amount: Vec<u8>,
}
