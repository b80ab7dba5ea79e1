//! Rows as a Parquet file: decimals of 38 digits, instants in microseconds, compressed with Snappy.

use std::fs::File;
use std::iter::repeat_n;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parquet::basic::Compression;
use parquet::column::writer::{ColumnWriter, ColumnWriterImpl};
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::SECOND;

use super::table::{Column, ColumnType, Row};
use super::values::Value;

/// Rows of a group, which wait in memory: some 30 MB of the widest dataset.
const GROUP_ROWS: usize = 32_768;
const BATCH_ROWS: usize = 1_024;

/// A file that is being written.
pub struct ParquetFile {
    writer: SerializedFileWriter<File>,
    /// The rows of the next group, by column.
    waiting: Vec<ColumnValues>,
    waiting_rows: usize,
}

/// The values of one column, as runs of equal values. Most rows repeat most values of the row before.
#[derive(Default)]
struct ColumnValues {
    /// The value of each run, one after the other. Integers are big-endian.
    bytes: Vec<u8>,
    earlier: Vec<Run>,
    latest: Run,
}

#[derive(Clone, Copy, Default)]
struct Run {
    /// The bytes of its value. `None` for nulls.
    length: Option<u32>,
    rows: u32,
}

impl ColumnValues {
    #[inline(always)]
    fn push(&mut self, value: Value<'_>) {
        match value {
            Value::Null => self.push_bytes(None),
            Value::Text(text) => self.push_bytes(Some(text.as_bytes())),
            Value::Decimal(Money(units)) | Value::Price(Rate(units)) => self.push_bytes(Some(&units.to_be_bytes())),
            Value::Time(at) => self.push_bytes(Some(&(at.0.div_euclid(SECOND) * 1_000_000).to_be_bytes())),
            Value::Count(count) => self.push_bytes(Some(&i64::try_from(count).unwrap_or(i64::MAX).to_be_bytes())),
        }
    }

    #[inline(always)]
    fn push_bytes(&mut self, value: Option<&[u8]>) {
        let length = value.map(|bytes| bytes.len() as u32);
        if length != self.latest.length || value.is_some_and(|bytes| !self.bytes.ends_with(bytes)) {
            self.earlier.push(std::mem::replace(&mut self.latest, Run { length, rows: 0 }));
            self.bytes.extend_from_slice(value.unwrap_or_default());
        }
        self.latest.rows += 1;
    }

    fn write(self, writer: &mut ColumnWriter<'_>) -> Result<()> {
        match writer {
            ColumnWriter::ByteArrayColumnWriter(writer) => self.write_as(writer, ByteArray::from),
            ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
                self.write_as(writer, |bytes| ByteArray::from(bytes).into())
            }
            ColumnWriter::Int64ColumnWriter(writer) => self.write_as(writer, |mut bytes| bytes.get_i64()),
            _ => unreachable!("the schema has no other type"),
        }
    }

    /// Writes batches that fit the processor's cache.
    fn write_as<T: DataType>(self, writer: &mut ColumnWriterImpl<'_, T>, read: impl Fn(Bytes) -> T::T) -> Result<()> {
        let (mut rest, mut values, mut levels) = (Bytes::from(self.bytes), Vec::new(), Vec::new());
        for Run { length, rows } in self.earlier.into_iter().chain([self.latest]) {
            if let Some(length) = length {
                values.extend(repeat_n(read(rest.split_to(length as usize)), rows as usize));
            }
            levels.extend(repeat_n(i16::from(length.is_some()), rows as usize));
            if levels.len() >= BATCH_ROWS {
                writer.write_batch(&values, Some(&levels), None)?;
                values.clear();
                levels.clear();
            }
        }
        writer.write_batch(&values, Some(&levels), None).map(drop)
    }
}

impl ParquetFile {
    pub fn new(file: File, columns: &[Column]) -> Result<ParquetFile> {
        let field = |(name, kind): &Column| match kind {
            ColumnType::Text => format!("optional binary {name} (STRING);"),
            ColumnType::Decimal => format!("optional fixed_len_byte_array(16) {name} (DECIMAL(38,12));"),
            ColumnType::Price => format!("optional fixed_len_byte_array(16) {name} (DECIMAL(38,18));"),
            ColumnType::Time => format!("optional int64 {name} (TIMESTAMP(MICROS,true));"),
            ColumnType::Count => format!("optional int64 {name};"),
        };
        let schema =
            parse_message_type(&format!("message row {{ {} }}", columns.iter().map(field).collect::<String>()))?;

        // The library's own name for itself has its version, which would change the bytes.
        let settings =
            WriterProperties::builder().set_compression(Compression::SNAPPY).set_created_by("reckoner".into());
        let writer = SerializedFileWriter::new(file, Arc::new(schema), Arc::new(settings.build()))?;
        Ok(ParquetFile { writer, waiting: columns.iter().map(|_| ColumnValues::default()).collect(), waiting_rows: 0 })
    }

    pub fn add(&mut self, rows: Vec<Row>) -> Result<()> {
        rows.iter().try_for_each(|row| self.push(Value::of_row(row)))
    }

    pub(super) fn push<'a>(&mut self, row: impl Iterator<Item = Value<'a>>) -> Result<()> {
        self.waiting.iter_mut().zip(row).for_each(|(column, value)| column.push(value));
        self.waiting_rows += 1;
        if self.waiting_rows == GROUP_ROWS { self.write_group() } else { Ok(()) }
    }

    pub fn finish(mut self) -> Result<()> {
        if self.waiting_rows > 0 {
            self.write_group()?;
        }
        self.writer.close().map(drop)
    }

    fn write_group(&mut self) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        for values in &mut self.waiting {
            let mut column = group.next_column()?.expect("the schema has a field for each column");
            std::mem::take(values).write(column.untyped())?;
            column.close()?;
        }
        self.waiting_rows = 0;
        group.close().map(drop)
    }
}
