//! A table of byte strings that are stored once, however many rows have them.
//!
//! The bills of a slot's customers mostly have the same names, items and lines, and differ in their figures. A body is
//! therefore cut between its groups of fields. Joining the parts gives the same bytes again, whatever they mean.

use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use reckoner_core::base::packed::{Pack, Unpacker};

/// The field numbers of `reckoner_rating::body::wire::Body` with which a new part begins.
const PART_STARTS: [u32; 9] = [10, 11, 13, 14, 15, 16, 19, 30, 40];

/// Numbers parts in the order in which they first come.
#[derive(Default)]
pub(in crate::machine) struct PartWriter {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
    /// Looked up, never iterated.
    numbers: HashTable<u32>,
}

impl PartWriter {
    pub fn add(&mut self, part: &[u8]) -> u32 {
        let (PartWriter { bytes, ranges, numbers }, hasher) = (self, FixedState::default());
        let hash = hasher.hash_one(part);
        if let Some(known) = numbers.find(hash, |number| bytes[ranges[*number as usize].clone()] == *part) {
            return *known;
        }
        bytes.bytes(part);
        ranges.push(bytes.len() - part.len()..bytes.len());
        let number = ranges.len() as u32 - 1;
        numbers.insert_unique(hash, number, |number| hasher.hash_one(&bytes[ranges[*number as usize].clone()]));
        number
    }

    /// Writes the numbers of a body's parts to `out`, each plus one, and then a zero.
    pub fn add_body(&mut self, mut body: &[u8], out: &mut Vec<u8>) {
        while !body.is_empty() {
            let (part, rest) = body.split_at(first_part_length(body));
            out.number(self.add(part) + 1);
            body = rest;
        }
        out.push(0);
    }

    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}

/// Bytes that are not protobuf stay in one part.
fn first_part_length(body: &[u8]) -> usize {
    let (mut rest, mut end_tag) = (body, None);
    loop {
        let length = body.len() - rest.len();
        let Ok((tag, wire_type)) = decode_key(&mut rest) else { return body.len() };
        let next_start = || PART_STARTS.into_iter().find(|start| *start > tag).unwrap_or(u32::MAX);
        if tag >= *end_tag.get_or_insert_with(next_start) {
            return length.max(1);
        }
        if end_tag == Some(u32::MAX) || skip_field(wire_type, tag, &mut rest, DecodeContext::default()).is_err() {
            return body.len();
        }
    }
}

/// The table that a [`PartWriter`] has written.
pub(in crate::machine) struct Parts<'a>(Vec<&'a [u8]>);

impl<'a> Parts<'a> {
    pub fn read(bytes: &'a [u8]) -> Result<Parts<'a>, &'static str> {
        let mut rest = Unpacker(bytes);
        std::iter::from_fn(|| (!rest.is_empty()).then(|| rest.bytes())).collect::<Result<_, _>>().map(Parts)
    }

    pub fn get(&self, number: usize) -> Result<&'a [u8], &'static str> {
        self.0.get(number).copied().ok_or("a row refers to a missing part")
    }

    /// The part whose number comes next in `row`.
    pub fn next(&self, row: &mut Unpacker<'_>) -> Result<&'a [u8], &'static str> {
        self.get(row.number()?)
    }

    /// Reads what [`PartWriter::add_body`] has written.
    pub fn body(&self, row: &mut Unpacker<'_>) -> Result<Vec<u8>, &'static str> {
        let mut parts = smallvec::SmallVec::<[&[u8]; PART_STARTS.len() + 1]>::new();
        while let Some(number) = row.number::<usize>()?.checked_sub(1) {
            parts.push(self.get(number)?);
        }
        Ok(parts.concat())
    }
}

/// Passes over what [`PartWriter::add_body`] has written, and returns it.
pub(super) fn skip_body<'r>(row: &mut Unpacker<'r>) -> Result<Unpacker<'r>, &'static str> {
    let start = *row;
    while row.number::<usize>()? != 0 {}
    Ok(start)
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use reckoner_rating::body::wire::Body;

    use super::*;

    fn round_trip(bodies: &[Vec<u8>]) -> usize {
        let (mut writer, mut rows) = (PartWriter::default(), Vec::new());
        bodies.iter().for_each(|body| writer.add_body(body, &mut rows));
        let table = writer.finish();
        let (parts, mut rest) = (Parts::read(&table).unwrap(), Unpacker(&rows));
        for body in bodies {
            assert_eq!(parts.body(&mut rest).unwrap(), *body);
        }
        table.len() + rows.len()
    }

    #[test]
    fn a_layout_is_stored_once() {
        let body = |number: u32| {
            let layout = Body { strings: vec!["a long name".repeat(100)], ..Body::default() };
            Body { root: format!("customer-{number}"), ..layout }.encode_to_vec()
        };
        let bytes = round_trip(&Vec::from_iter((0..100).map(body)));
        assert!(bytes < 1_100 + 100 * 40, "{bytes}");
    }

    #[test]
    fn any_bytes_come_back() {
        let noise = |seed: u32| Vec::from_iter((0..seed % 90).map(|at| (seed * 31 + at * at * 7) as u8));
        round_trip(&Vec::from_iter((0..2_000).map(noise)));
    }
}
