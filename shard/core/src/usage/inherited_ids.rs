//! The record ids that a slot took over from release `db8d293`. That release stored only hashes, and computed them in
//! another way, so they cannot join the slot's own ids. The table never grows after the conversion.

use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

use super::ids::ProducerHash;
use crate::base::sorted_map::SortedMap;
use crate::base::time::Timestamp;

#[derive(Clone, Debug, Default)]
pub struct InheritedIds {
    /// The producers, each with the hour since 1970 from which all of its ids are here.
    pub producers: SortedMap<ProducerHash, i64>,
    /// The hash of each record's body, by its key.
    pub ids: SortedMap<[u64; 2], u64>,
}

/// That release's key of a record id.
pub fn key_of_id(producer: &str, id: &[u8]) -> [u64; 2] {
    key(0, producer, id)
}

fn key(kind: u8, producer: &str, id: &[u8]) -> [u64; 2] {
    let hash = xxh3_128(&[&[kind, producer.len() as u8], producer.as_bytes(), id].concat());
    [hash as u64, (hash >> 64) as u64]
}

/// That release's hash of a record's content. `amount` is packed as in a segment.
pub fn body_hash(
    series: u64,
    (quantity, amount): (i128, u128),
    (start, end): (Timestamp, Option<Timestamp>),
    corrects: &[u8],
) -> u64 {
    let (has_end, end) = ([u8::from(end.is_some())], end.map_or(0, |end| end.0).to_le_bytes());
    let parts = [&quantity.to_le_bytes()[..], &start.0.to_le_bytes(), &has_end, &end, &amount.to_le_bytes(), corrects];
    xxh3_64_with_seed(&parts.concat(), series)
}
