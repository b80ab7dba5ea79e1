//! Collects the values of one column of a row group, and writes them.

use bytes::{Bytes, BytesMut};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::Result;
use parquet::file::writer::SerializedRowGroupWriter;

/// An empty text at a readable address. `memcmp` is very slow for one at a dangling address on some processors.
const NO_BYTES: &[u8] = b" ".split_at(0).0;

/// Texts and decimals share one buffer, so a value costs no allocation.
#[derive(Default)]
pub(super) struct ColumnBuffer {
    /// For each row: 1 if it has a value, else 0.
    levels: Vec<i16>,
    bytes: BytesMut,
    lengths: Vec<usize>,
    /// Booleans too.
    integers: Vec<i64>,
}

impl ColumnBuffer {
    #[inline]
    pub fn push_bytes(&mut self, value: Option<&[u8]>) {
        self.levels.push(i16::from(value.is_some()));
        if let Some(value) = value {
            self.bytes.extend_from_slice(value);
            self.lengths.push(value.len());
        }
    }

    #[inline]
    pub fn push_integer(&mut self, value: Option<i64>) {
        self.levels.push(i16::from(value.is_some()));
        self.integers.extend(value);
    }

    /// Writes the values as the group's next column, and empties the buffer.
    pub fn write(&mut self, group: &mut SerializedRowGroupWriter<'_, Vec<u8>>) -> Result<()> {
        let mut column = group.next_column()?.expect("the schema has a field for each column");
        // The writer ignores the levels of a required column.
        let (mut rest, levels) = (self.bytes.split().freeze(), Some(&self.levels[..]));
        let values = self.lengths.drain(..).map(|length| match length {
            0 => ByteArray::from(Bytes::from_static(NO_BYTES)),
            _ => ByteArray::from(rest.split_to(length)),
        });
        match column.untyped() {
            ColumnWriter::ByteArrayColumnWriter(writer) => writer.write_batch(&Vec::from_iter(values), levels, None),
            ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
                writer.write_batch(&Vec::from_iter(values.map(FixedLenByteArray::from)), levels, None)
            }
            ColumnWriter::Int64ColumnWriter(writer) => writer.write_batch(&self.integers, levels, None),
            ColumnWriter::BoolColumnWriter(writer) => {
                writer.write_batch(&Vec::from_iter(self.integers.iter().map(|flag| *flag != 0)), levels, None)
            }
            _ => unreachable!("the schema has no other type"),
        }?;
        self.levels.clear();
        self.integers.clear();
        column.close()
    }
}
