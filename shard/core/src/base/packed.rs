//! Numbers and names one behind the other, without tags: for rows of which there are millions. Numbers are the varints
//! of protobuf. What the rows mean is known to whoever writes and reads them.

use prost::encoding::decode_varint;

use super::hash::Hash;
use super::zigzag;

/// Appends values to bytes.
pub trait Pack {
    fn number(&mut self, value: impl Into<u64>);

    /// The sign is the lowest bit, so that small numbers of either sign are short.
    fn signed(&mut self, value: i128);

    /// The length, then the bytes.
    fn bytes(&mut self, bytes: &[u8]);
}

impl Pack for Vec<u8> {
    #[inline(always)]
    fn number(&mut self, value: impl Into<u64>) {
        let value = value.into();
        if value < 0x80 { self.push(value as u8) } else { long_number(self, value) }
    }

    #[inline(always)]
    fn signed(&mut self, value: i128) {
        // The lowest bit says whether an upper part follows.
        if value as u128 >> 54 == 0 {
            return long_number(self, (value as u64) << 2);
        }
        other_signed(self, value);
    }

    #[inline]
    fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.extend_from_slice(bytes);
    }
}

/// A value below zero, or of more than eight bytes.
#[inline(never)]
fn other_signed(out: &mut Vec<u8>, value: i128) {
    let zigzag = zigzag::encode(value);
    match zigzag >> 63 {
        0 => long_number(out, (zigzag as u64) << 1),
        upper => longest_numbers(out, &[(zigzag as u64) << 1 | 1, upper as u64, (upper >> 64) as u64]),
    }
}

#[inline(always)]
fn long_number(out: &mut Vec<u8>, value: u64) {
    let Some((bytes, length)) = varint(value) else { return longest_numbers(out, &[value]) };
    let end = out.len() + length;
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

/// The bytes of a number, and how many of them count; `None` where it needs more than eight. It spreads seven bits to
/// a byte without a loop: amounts have six to eight bytes, and a bill has a hundred of them.
#[inline(always)]
pub(super) fn varint(value: u64) -> Option<([u8; 8], usize)> {
    if value >> 56 != 0 {
        return None;
    }
    let length = ((value | 1).ilog2() / 7 + 1) as usize;
    let mut bits = value & 0x0fff_ffff | (value & 0x00ff_ffff_f000_0000) << 4;
    bits = bits & 0x0000_3fff_0000_3fff | (bits & 0x0fff_c000_0fff_c000) << 2;
    bits = bits & 0x007f_007f_007f_007f | (bits & 0x3f80_3f80_3f80_3f80) << 1;
    bits |= 0x0080_8080_8080_8080 >> (8 * (8 - length));
    Some((bits.to_le_bytes(), length))
}

#[inline(never)]
fn longest_numbers(out: &mut Vec<u8>, values: &[u64]) {
    for &value in values {
        // The lowest 56 bits make eight bytes that all say that more follow.
        let Some((lower, _)) = varint(value & (u64::MAX >> 8)).filter(|_| value >> 56 != 0) else {
            long_number(out, value);
            continue;
        };
        out.extend_from_slice(&(u64::from_le_bytes(lower) | 0x8080_8080_8080_8080).to_le_bytes());
        out.number(value >> 56);
    }
}

/// Takes values off the front of what [`Pack`] wrote. Every error says that the bytes are not such.
#[derive(Clone, Copy, Debug)]
pub struct Unpacker<'a>(pub &'a [u8]);

const MALFORMED: &str = "a row of binary-encoded data is truncated or has a value out of range";

impl<'a> Unpacker<'a> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn number<T: TryFrom<u64>>(&mut self) -> Result<T, &'static str> {
        decode_varint(&mut self.0).ok().and_then(|value| T::try_from(value).ok()).ok_or(MALFORMED)
    }

    #[inline]
    pub fn signed(&mut self) -> Result<i128, &'static str> {
        let lower: u64 = self.number()?;
        let mut zigzag = u128::from(lower >> 1);
        if lower & 1 == 1 {
            zigzag |= u128::from(self.number::<u64>()?) << 63;
            zigzag |= u128::from(self.number::<u64>()?) << 127;
        }
        Ok(zigzag::decode(zigzag))
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], &'static str> {
        let length = self.number()?;
        self.0.split_off(..length).ok_or(MALFORMED)
    }

    pub fn text(&mut self) -> Result<&'a str, &'static str> {
        str::from_utf8(self.bytes()?).map_err(|_| MALFORMED)
    }

    /// A hash, or no bytes for none.
    pub fn hash(&mut self) -> Result<Option<Hash>, &'static str> {
        Some(self.bytes()?).filter(|own| !own.is_empty()).map(|own| own.try_into().map_err(|_| MALFORMED)).transpose()
    }
}

/// What [`Unpacker::hash`] reads, to be packed as bytes.
pub fn hash_bytes(hash: &Option<Hash>) -> &[u8] {
    hash.as_ref().map_or(&[], |hash| hash)
}

/// Lets postcard copy bytes at once. It writes the same as for a list of them, which it would take one by one.
pub fn in_one_piece<S: serde::Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use prost::encoding::encode_varint;

    use super::*;

    #[test]
    fn numbers_are_those_of_protobuf() {
        for value in (0..64).flat_map(|bits| [(1 << bits) - 1, 1 << bits, 0xdead_beef_1234_5678_u64 >> bits]) {
            let (mut own, mut expected) = (vec![7], vec![7]);
            own.number(value);
            encode_varint(value, &mut expected);
            assert_eq!(own, expected, "{value}");
        }
    }

    #[test]
    fn values_come_back_and_a_cut_is_noticed() {
        for value in (0..128).flat_map(|bits| [i128::MAX >> bits, i128::MIN >> bits]) {
            let mut bytes = Vec::new();
            bytes.signed(value);
            bytes.bytes(b"name");
            let read = |bytes| {
                let mut packed = Unpacker(bytes);
                Ok::<_, &str>((packed.signed()?, packed.text()?, packed.is_empty()))
            };
            assert_eq!(read(&bytes), Ok((value, "name", true)));
            assert!((0..bytes.len()).all(|end| read(&bytes[..end]).is_err()));
        }
    }
}
