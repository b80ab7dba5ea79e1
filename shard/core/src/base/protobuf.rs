//! Writes protobuf fields straight into bytes, for messages that are too frequent to build as structs first. The output
//! is the same as prost's, provided that the caller writes the fields in the order of their numbers.

use super::packed::{Pack as _, varint};

const VARINT: u32 = 0;
const LENGTH_DELIMITED: u32 = 2;

/// A long number is written as a whole word and two more bytes, of which only some count.
const NUMBER_BYTES_MAX: usize = 10;

/// Appends fields to a message.
pub trait Fields {
    fn varint(&mut self, value: u64);

    /// A message whose fields `write` appends.
    fn message(&mut self, field: u32, write: impl FnOnce(&mut Self));

    /// A number without `optional`, which is left out if it is zero.
    #[inline(always)]
    fn scalar(&mut self, field: u32, value: impl Into<u64>) {
        self.optional(field, Some(value.into()).filter(|value| *value != 0));
    }

    /// A number with `optional`.
    #[inline(always)]
    fn optional(&mut self, field: u32, value: Option<impl Into<u64>>) {
        if let Some(value) = value {
            self.varint((field << 3 | VARINT).into());
            self.varint(value.into());
        }
    }

    /// A repeated number, which is left out if there are none.
    #[inline(always)]
    fn packed(&mut self, field: u32, values: impl ExactSizeIterator<Item = u64>) {
        if values.len() > 0 {
            self.message(field, |out| values.for_each(|value| out.varint(value)));
        }
    }
}

/// A message of any length.
pub trait LongFields {
    /// A string, bytes or an encoded message. It is written even if it is empty.
    fn delimited(&mut self, field: u32, bytes: &[u8]);

    /// Fields of a known largest size. `ROOM` is that size plus [`NUMBER_BYTES_MAX`].
    fn bounded<const ROOM: usize>(&mut self, write: impl FnOnce(&mut Cursor<'_, ROOM>));
}

impl Fields for Vec<u8> {
    #[inline(always)]
    fn varint(&mut self, value: u64) {
        self.number(value);
    }

    #[inline(always)]
    fn message(&mut self, field: u32, write: impl FnOnce(&mut Self)) {
        self.number(field << 3 | LENGTH_DELIMITED);
        let at = self.len();
        self.push(0);
        write(self);
        match self.len() - at - 1 {
            length @ ..0x80 => self[at] = length as u8,
            length => put_long_length(self, at, length),
        }
    }
}

impl LongFields for Vec<u8> {
    #[inline(always)]
    fn delimited(&mut self, field: u32, bytes: &[u8]) {
        self.number(field << 3 | LENGTH_DELIMITED);
        self.number(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }

    #[inline(always)]
    fn bounded<const ROOM: usize>(&mut self, write: impl FnOnce(&mut Cursor<'_, ROOM>)) {
        let at = self.len();
        self.extend_from_slice(&[0; ROOM]);
        let mut cursor = Cursor { bytes: self.last_chunk_mut().expect("the room was just added"), length: 0 };
        write(&mut cursor);
        let end = at + cursor.length;
        self.truncate(end);
    }
}

/// Replaces the one byte that was reserved for a length.
#[inline(never)]
fn put_long_length(out: &mut Vec<u8>, at: usize, length: usize) {
    let mut bytes = [0; NUMBER_BYTES_MAX];
    let (count, end) = (put_number(&mut bytes, length as u64), out.len());
    out.resize(end + count - 1, 0);
    out.copy_within(at + 1..end, at + count);
    out[at..at + count].copy_from_slice(&bytes[..count]);
}

/// Writes into a fixed room, which is several times faster than growing a vector byte by byte. It panics if the room
/// is too small.
pub struct Cursor<'a, const ROOM: usize> {
    bytes: &'a mut [u8; ROOM],
    length: usize,
}

impl<const ROOM: usize> Fields for Cursor<'_, ROOM> {
    #[inline(always)]
    fn varint(&mut self, value: u64) {
        if value < 0x80 {
            self.bytes[self.length] = value as u8;
            self.length += 1;
        } else {
            self.length += put_number(&mut self.bytes[self.length..], value);
        }
    }

    #[inline(always)]
    fn message(&mut self, field: u32, write: impl FnOnce(&mut Self)) {
        self.varint((field << 3 | LENGTH_DELIMITED).into());
        let at = self.length;
        self.length += 1;
        write(self);
        match self.length - at - 1 {
            length @ ..0x80 => self.bytes[at] = length as u8,
            length => self.length += put_two_byte_length(&mut self.bytes[at..], length),
        }
    }
}

/// Answers how many bytes the number takes.
#[inline(never)]
fn put_number(out: &mut [u8], value: u64) -> usize {
    let out = &mut out[..NUMBER_BYTES_MAX];
    let ((lower, length), upper) = (varint(value & (u64::MAX >> 8)).unwrap_or_default(), (value >> 56) as u8);
    if upper == 0 {
        out[..8].copy_from_slice(&lower);
        return length;
    }
    out[..8].copy_from_slice(&(u64::from_le_bytes(lower) | 0x8080_8080_8080_8080).to_le_bytes());
    (out[8], out[9]) = (upper, 1);
    9 + usize::from(upper >> 7)
}

/// Moves a message by one byte to make room for its length, and answers that one.
#[cold]
fn put_two_byte_length(out: &mut [u8], length: usize) -> usize {
    assert!(length < 1 << 14, "a cursor's room is small");
    out.copy_within(1..=length, 2);
    (out[0], out[1]) = (length as u8 | 0x80, (length >> 7) as u8);
    1
}

#[cfg(test)]
mod tests {
    use prost::encoding::{bytes, uint64};

    use super::*;

    #[test]
    fn messages_of_every_length_are_those_of_prost() {
        let edges = (0..64).flat_map(|bits| [(1 << bits) - 1, 1 << bits]).chain([u64::MAX]);
        for (value, count) in edges.flat_map(|value| (0..16).map(move |count| (value, count))) {
            let (mut inner, mut expected) = (Vec::new(), vec![7]);
            (0..count).for_each(|_| uint64::encode(20, &value, &mut inner));
            bytes::encode(3, &inner, &mut expected);

            let (mut long, mut bounded) = (vec![7], vec![7]);
            long.message(3, |out| (0..count).for_each(|_| out.optional(20, Some(value))));
            bounded.bounded::<200>(|out| out.message(3, |out| (0..count).for_each(|_| out.optional(20, Some(value)))));
            assert_eq!([&long, &bounded], [&expected; 2], "{count} times {value}");
        }
    }
}
