//! Rows as a Parquet file: decimals of 38 digits, instants in microseconds, compressed with Snappy.

use std::fs::File;
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use reckoner_shard::base::time::SECOND;

use super::table::{Cell, Column, ColumnType, Row};

/// Rows of a group, which wait in memory: some 30 MB of the widest dataset.
const GROUP_ROWS: usize = 32_768;

/// A file that is being written.
pub struct ParquetFile {
    writer: SerializedFileWriter<File>,
    /// The rows of the next group, by column.
    waiting: Vec<ColumnValues>,
}

/// The values of one column. Texts and decimals share one buffer, so a value costs no allocation.
#[derive(Default)]
struct ColumnValues {
    /// For each row: 1 if it has a value, else 0.
    levels: Vec<i16>,
    bytes: Vec<u8>,
    /// Where each value ends in `bytes`.
    ends: Vec<usize>,
    integers: Vec<i64>,
}

impl ColumnValues {
    fn push(&mut self, cell: &Cell) {
        self.levels.push(i16::from(!matches!(cell, Cell::Null)));
        match cell {
            Cell::Null => (),
            Cell::Text(text) => self.push_bytes(text.as_bytes()),
            Cell::Decimal(number) => self.push_bytes(&number.0.to_be_bytes()),
            Cell::Price(number) => self.push_bytes(&number.0.to_be_bytes()),
            Cell::Time(at) => self.integers.push(at.0.div_euclid(SECOND) * 1_000_000),
            Cell::Count(count) => self.integers.push(i64::try_from(*count).unwrap_or(i64::MAX)),
        }
    }

    fn push_bytes(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
        self.ends.push(self.bytes.len());
    }

    fn write(self, writer: &mut ColumnWriter<'_>) -> Result<usize> {
        let (mut rest, mut begin, levels) = (Bytes::from(self.bytes), 0, Some(&self.levels[..]));
        let values =
            self.ends.iter().map(|end| ByteArray::from(rest.split_to(end - std::mem::replace(&mut begin, *end))));
        match writer {
            ColumnWriter::ByteArrayColumnWriter(own) => own.write_batch(&values.collect::<Vec<_>>(), levels, None),
            ColumnWriter::FixedLenByteArrayColumnWriter(own) => {
                own.write_batch(&values.map(FixedLenByteArray::from).collect::<Vec<_>>(), levels, None)
            }
            ColumnWriter::Int64ColumnWriter(own) => own.write_batch(&self.integers, levels, None),
            _ => unreachable!("the schema has no other type"),
        }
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
        Ok(ParquetFile { writer, waiting: columns.iter().map(|_| ColumnValues::default()).collect() })
    }

    pub fn add(&mut self, rows: Vec<Row>) -> Result<()> {
        for row in rows {
            self.waiting.iter_mut().zip(&row.cells).for_each(|(column, cell)| column.push(cell));
            if self.waiting_rows() == GROUP_ROWS {
                self.write_group()?;
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<()> {
        if self.waiting_rows() > 0 {
            self.write_group()?;
        }
        self.writer.close().map(drop)
    }

    fn waiting_rows(&self) -> usize {
        self.waiting.first().map_or(0, |column| column.levels.len())
    }

    fn write_group(&mut self) -> Result<()> {
        let mut group = self.writer.next_row_group()?;
        for values in &mut self.waiting {
            let mut column = group.next_column()?.expect("the schema has a field for each column");
            std::mem::take(values).write(column.untyped())?;
            column.close()?;
        }
        group.close().map(drop)
    }
}
