//! The stored form of a meter's buckets and versions.

use prost::Message;
use reckoner_core::pricing::document::Bucket;
use reckoner_core::pricing::versions::meters;

/// The difference between two consecutive versions of a meter.
#[derive(Clone, PartialEq, Message)]
pub struct MeterChange {
    /// The ordinal of a cycle.
    #[prost(uint32, tag = "1")]
    pub since: u32,
    #[prost(uint32, tag = "2")]
    pub bucket_before: u32,
    #[prost(string, repeated, tag = "3")]
    pub added_attributes: Vec<String>,
}

pub(super) fn change_to_wire(change: &meters::MeterChange) -> MeterChange {
    MeterChange {
        since: change.since,
        bucket_before: bucket_to_wire(change.bucket_before),
        added_attributes: change.added_attributes.iter().map(ToString::to_string).collect(),
    }
}

pub(super) fn change_from_wire(change: &MeterChange) -> Result<meters::MeterChange, String> {
    Ok(meters::MeterChange {
        since: change.since,
        bucket_before: bucket_from_wire(change.bucket_before)?,
        added_attributes: change.added_attributes.iter().map(|name| name.as_str().into()).collect(),
    })
}

pub(super) fn bucket_to_wire(bucket: Bucket) -> u32 {
    match bucket {
        Bucket::Month => 0,
        Bucket::Day => 1,
        Bucket::Hour => 2,
        Bucket::FiveMinutes => 3,
    }
}

pub(super) fn bucket_from_wire(bucket: u32) -> Result<Bucket, String> {
    match bucket {
        0 => Ok(Bucket::Month),
        1 => Ok(Bucket::Day),
        2 => Ok(Bucket::Hour),
        3 => Ok(Bucket::FiveMinutes),
        _ => Err(format!("a meter has the unknown bucket type {bucket}")),
    }
}
