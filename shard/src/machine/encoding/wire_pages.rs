//! Pages as protobuf messages: what has left the state, and lies beside the bills.
//! [`crate::machine::invoicing::history`] reads them.

use prost::Message;

use super::wire::Posting;
use super::wire_state::{ArchivedSeries, Metric};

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
    /// A page of corrections has these, and nothing else. They add to rows in earlier pages of the cycle.
    #[prost(message, repeated, tag = "5")]
    pub corrections: Vec<CorrectionRow>,
    /// A page that a close of machine version 4 or later has written has this, and nothing else.
    #[prost(message, optional, tag = "6")]
    pub closed: Option<ClosedPage>,
    /// An index has these pages of its cycle, oldest first, and nothing else.
    #[prost(message, repeated, tag = "7")]
    pub index: Vec<super::wire_records::PageId>,
}

/// Closed cycles with their bills and counters; `pages/row_writer.rs` packs its rows.
#[derive(Clone, PartialEq, Message)]
pub struct ClosedPage {
    #[prost(int64, tag = "1")]
    pub issued_at: i64,
    /// The byte strings that rows refer to by number.
    #[prost(bytes = "vec", tag = "2")]
    pub parts: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub rows: Vec<u8>,
}

/// The correction of a plain customer's cycle for its late usage.
#[derive(Clone, PartialEq, Message)]
pub struct CorrectionRow {
    #[prost(string, tag = "1")]
    pub root: String,
    /// The entry that issued it, and that entry's time.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(int64, tag = "3")]
    pub at: i64,
    #[prost(message, repeated, tag = "4")]
    pub late: Vec<ArchivedSeries>,
    /// The hash of the body. This and the following fields are empty if the late usage changed nothing.
    #[prost(bytes = "vec", tag = "5")]
    pub body: Vec<u8>,
    #[prost(string, tag = "6")]
    pub currency: String,
    #[prost(uint64, tag = "7")]
    pub number: u64,
    #[prost(int64, tag = "8")]
    pub issued_at: i64,
    #[prost(bytes = "vec", tag = "9")]
    pub previous: Vec<u8>,
    #[prost(message, repeated, tag = "10")]
    pub postings: Vec<Posting>,
    /// Packed, as in a row.
    #[prost(bytes = "vec", tag = "11")]
    pub payable: Vec<u8>,
    #[prost(string, optional, tag = "12")]
    pub invoice_number: Option<String>,
}

/// The parts of a plain customer's row that most rows lack. Rows have them from machine version 2 on.
#[derive(Clone, PartialEq, Message)]
pub struct RowDetails {
    /// Of the bill, if it is not the catalogue's.
    #[prost(string, tag = "1")]
    pub currency: String,
    /// The balances that the bill was computed with, as the customer held them.
    #[prost(bytes = "vec", tag = "2")]
    pub carried: Vec<u8>,
    /// Of a bill that is stored beside the page.
    #[prost(message, repeated, tag = "3")]
    pub postings: Vec<Posting>,
    /// Set if the customer's own contract replaced the standard one; 0 if that had ended.
    #[prost(uint32, optional, tag = "4")]
    pub contract_version: Option<u32>,
    #[prost(bytes = "vec", tag = "5")]
    pub contract_hash: Vec<u8>,
    /// The hash of the bill that corrected the cycle before, right after this one was issued, and its postings.
    #[prost(bytes = "vec", tag = "6")]
    pub correction: Vec<u8>,
    #[prost(message, repeated, tag = "7")]
    pub correction_postings: Vec<Posting>,
    /// The counter of the bill's invoice number; 0 if it has none.
    #[prost(uint64, tag = "8")]
    pub counter: u64,
    /// The position of that number's pattern in the page.
    #[prost(uint32, tag = "9")]
    pub pattern: u32,
    /// The customer's location at the cutoff.
    #[prost(string, tag = "10")]
    pub location: String,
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
    pub terms: super::wire_plain_rows::SharedTerms,
    /// One for each cut.
    #[prost(string, repeated, tag = "2")]
    pub currencies: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub metrics: Vec<Metric>,
    #[prost(int64, tag = "4")]
    pub issued_at: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub rows: Vec<u8>,
    /// The patterns of its invoice numbers.
    #[prost(string, repeated, tag = "6")]
    pub patterns: Vec<String>,
}

/// The end of a cycle's record. Its tag is not used by `wire_state::Cycles`, so each reader skips the other part.
#[derive(Clone, PartialEq, Message)]
pub(in crate::machine) struct RecordContracts {
    /// The replaced amendments that the cycle's bills name.
    #[prost(message, repeated, tag = "30")]
    pub contracts: Vec<super::wire_state::Contract>,
}
