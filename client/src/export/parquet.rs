//! Rows as a Parquet file: decimals of 38 digits, instants in microseconds, compressed with Snappy.

use std::fs::File;
use std::sync::Arc;

use parquet::basic::Compression;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use reckoner_shard::base::time::SECOND;

use super::table::{Cell, Column, ColumnType, Row};

/// Rows of a group, which wait in memory: some 100 MB of the widest dataset.
const GROUP_ROWS: usize = 32_768;

/// A file that is being written.
pub struct ParquetFile {
    writer: SerializedFileWriter<File>,
    waiting: Vec<Row>,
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
        Ok(ParquetFile { writer, waiting: Vec::new() })
    }

    pub fn add(&mut self, rows: Vec<Row>) -> Result<()> {
        for row in rows {
            self.waiting.push(row);
            if self.waiting.len() == GROUP_ROWS {
                self.write_group()?;
            }
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<()> {
        if !self.waiting.is_empty() {
            self.write_group()?;
        }
        self.writer.close().map(drop)
    }

    fn write_group(&mut self) -> Result<()> {
        let (rows, mut group, mut at) = (std::mem::take(&mut self.waiting), self.writer.next_row_group()?, 0);
        while let Some(mut column) = group.next_column()? {
            let (mut levels, mut texts, mut decimals, mut integers) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
            let decimal = |number: i128| FixedLenByteArray::from(number.to_be_bytes().to_vec());
            for cell in rows.iter().map(|row| &row.cells[at]) {
                levels.push(i16::from(*cell != Cell::Null));
                match cell {
                    Cell::Null => (),
                    Cell::Text(text) => texts.push(ByteArray::from(text.as_str())),
                    Cell::Decimal(number) => decimals.push(decimal(number.0)),
                    Cell::Price(number) => decimals.push(decimal(number.0)),
                    Cell::Time(at) => integers.push(at.0.div_euclid(SECOND) * 1_000_000),
                    Cell::Count(count) => integers.push(i64::try_from(*count).unwrap_or(i64::MAX)),
                }
            }
            match column.untyped() {
                ColumnWriter::ByteArrayColumnWriter(own) => own.write_batch(&texts, Some(&levels), None)?,
                ColumnWriter::FixedLenByteArrayColumnWriter(own) => own.write_batch(&decimals, Some(&levels), None)?,
                ColumnWriter::Int64ColumnWriter(own) => own.write_batch(&integers, Some(&levels), None)?,
                _ => unreachable!("the schema has no other type"),
            };
            column.close()?;
            at += 1;
        }
        group.close().map(drop)
    }
}
