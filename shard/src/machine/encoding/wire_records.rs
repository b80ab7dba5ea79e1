//! The customers of a slot in a snapshot, from machine version 4 on. `record/snapshot.rs` packs their rows.

use prost::Message;

use super::wire_state::Hierarchy;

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
    /// Without its calendar.
    #[prost(message, required, tag = "1")]
    pub hierarchy: Hierarchy,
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
