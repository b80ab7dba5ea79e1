//! Pages as protobuf messages: what has left the state, and lies beside the bills.
//! [`crate::machine::invoicing::history`] reads them.

use prost::Message;

use super::wire_state::Metric;

#[derive(Clone, PartialEq, Message)]
pub struct HistoryPage {
    #[prost(message, repeated, tag = "1")]
    pub records: Vec<HistoryRecord>,
    #[prost(message, optional, tag = "2")]
    pub plain: Option<PlainPage>,
    /// A page of the feed has these entries, and nothing else.
    #[prost(bytes = "vec", tag = "3")]
    pub events: Vec<u8>,
    /// A page of payments has these, and nothing else.
    #[prost(message, repeated, tag = "4")]
    pub payers: Vec<PayerRecord>,
}

/// The stored payments of one payer, as postcard writes them.
#[derive(Clone, PartialEq, Message)]
pub struct PayerRecord {
    #[prost(uint32, tag = "1")]
    pub root: u32,
    #[prost(string, tag = "2")]
    pub payer: String,
    #[prost(bytes = "vec", tag = "3")]
    pub payments: Vec<u8>,
}

/// One stored cycle of a hierarchy; `record` is an encoded [`super::wire_state::Cycles`].
#[derive(Clone, PartialEq, Message)]
pub struct HistoryRecord {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(bytes = "vec", tag = "2")]
    pub record: Vec<u8>,
}

/// The plain customers of a page of history; `plain_page.rs` packs its rows.
#[derive(Clone, PartialEq, Message)]
pub struct PlainPage {
    #[prost(message, required, tag = "1")]
    pub terms: super::wire_plain::SharedTerms,
    /// One for each cut.
    #[prost(string, repeated, tag = "2")]
    pub currencies: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub metrics: Vec<Metric>,
    #[prost(int64, tag = "4")]
    pub issued_at: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub rows: Vec<u8>,
}
