//! Writes protobuf fields straight into bytes, for messages that are too frequent to build as structs first. The output
//! is the same as prost's, provided that the caller writes the fields in the order of their numbers.

use super::packed::Pack as _;

const VARINT: u32 = 0;
const LENGTH_DELIMITED: u32 = 2;

/// Appends fields to a message.
pub(crate) trait Fields {
    /// A number without `optional`, which is left out if it is zero.
    fn scalar(&mut self, field: u32, value: impl Into<u64>);

    /// A number with `optional`.
    fn optional(&mut self, field: u32, value: Option<impl Into<u64>>);

    /// A string, bytes or an encoded message. It is written even if it is empty.
    fn delimited(&mut self, field: u32, bytes: &[u8]);

    /// A repeated number, which is left out if there are none.
    fn packed(&mut self, field: u32, values: impl ExactSizeIterator<Item = u64>);

    /// A message whose fields `write` appends.
    fn message(&mut self, field: u32, write: impl FnOnce(&mut Self));
}

impl Fields for Vec<u8> {
    #[inline(always)]
    fn scalar(&mut self, field: u32, value: impl Into<u64>) {
        self.optional(field, Some(value.into()).filter(|value| *value != 0));
    }

    #[inline(always)]
    fn optional(&mut self, field: u32, value: Option<impl Into<u64>>) {
        if let Some(value) = value {
            self.number(field << 3 | VARINT);
            self.number(value);
        }
    }

    #[inline]
    fn delimited(&mut self, field: u32, bytes: &[u8]) {
        self.number(field << 3 | LENGTH_DELIMITED);
        self.bytes(bytes);
    }

    #[inline]
    fn packed(&mut self, field: u32, values: impl ExactSizeIterator<Item = u64>) {
        if values.len() > 0 {
            self.message(field, |out| values.for_each(|value| out.number(value)));
        }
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

/// Replaces the one byte that was reserved for a length.
#[cold]
fn put_long_length(out: &mut Vec<u8>, at: usize, length: usize) {
    let mut bytes = Vec::new();
    bytes.number(length as u64);
    out.splice(at..=at, bytes);
}
