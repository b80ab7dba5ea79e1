//! A slot's customers and list of pages in a snapshot. `record/snapshot.rs` packs the customers' rows.

use prost::Message;

/// Merging the parts of a slot appends their lists. Rows refer to positions in the merged lists.
#[derive(Clone, PartialEq, Message)]
pub struct Records {
    #[prost(message, repeated, tag = "1")]
    pub hierarchies: Vec<ListedHierarchy>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub zones: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "3")]
    pub templates: Vec<ListedTemplate>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub rows: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub struct ListedHierarchy {
    /// An encoded `Hierarchy` without its calendar.
    #[prost(bytes = "vec", tag = "1")]
    pub hierarchy: Vec<u8>,
    /// Absent for calendar months in UTC.
    #[prost(uint32, optional, tag = "2")]
    pub zone: Option<u32>,
    #[prost(uint32, tag = "3")]
    pub billing_day: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct ListedTemplate {
    #[prost(bytes = "vec", tag = "1")]
    pub contract: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub stages: u32,
    #[prost(uint32, tag = "3")]
    pub automatic: u32,
}

/// Names a page of history.
#[derive(Clone, PartialEq, Message)]
pub struct PageId {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub hash: Vec<u8>,
    /// The range of its customers' numbers. Both are 0 if it may hold any.
    #[prost(uint32, tag = "3")]
    pub first_customer: u32,
    #[prost(uint32, tag = "4")]
    pub end_customer: u32,
}
