//! Decodes the rows of an archive file.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl, get_column_reader};
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData};
use parquet::file::reader::{ChunkReader, Length};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::file::statistics::Statistics;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_sdk::error::Error;

use super::schema::{COLUMNS, Column, SCHEMA};

/// One addition of a record to a counter. Decimals have 12 digits after the point, and are `None` if they did not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'a> {
    pub cycle: CycleId,
    pub id: Option<&'a str>,
    pub account: &'a str,
    pub service: &'a str,
    pub usage_type: &'a str,
    pub operation: &'a str,
    pub region: &'a str,
    pub quantity: Option<i128>,
    pub start: Timestamp,
    pub end: Option<Timestamp>,
    /// A JSON object of texts, sorted by name.
    pub attributes: Option<&'a str>,
    pub amount: Option<i128>,
    pub corrects: Option<&'a str>,
    pub customer: &'a str,
    pub producer: &'a str,
    pub sequence: Option<u64>,
    pub meter: &'a str,
    pub received: Timestamp,
    pub late: bool,
    pub position: u64,
    pub counted: Option<i128>,
    pub restated: bool,
    /// A JSON object.
    pub properties: Option<&'a str>,
}

/// Visits every row of a file of `cycle`, in order.
///
/// # Errors
/// The file is damaged.
pub fn read_rows(file: &Bytes, cycle: CycleId, mut visit: impl FnMut(&Row<'_>)) -> Result<(), Error> {
    let part = FilePart::whole(file);
    for group in part.footer().map_err(damaged)?.row_groups() {
        let rows = GroupRows::read(&part, group, 0..group.num_rows() as usize).map_err(damaged)?;
        (0..rows.len()).for_each(|index| visit(&rows.row(cycle, index)));
    }
    Ok(())
}

pub(super) fn damaged(error: ParquetError) -> Error {
    Error::invalid(format!("a file of the usage archive is damaged ({error}); restore it from a copy of the archive"))
}

/// The bytes of a file from `offset` on.
#[derive(Clone)]
pub(super) struct FilePart {
    pub offset: u64,
    pub bytes: Bytes,
}

impl FilePart {
    pub fn whole(file: &Bytes) -> FilePart {
        FilePart { offset: 0, bytes: file.clone() }
    }

    /// The footer of a whole file.
    pub fn footer(&self) -> Result<ParquetMetaData> {
        check_schema(ParquetMetaDataReader::new().parse_and_finish(&self.bytes)?)
    }

    fn rest(&self, start: u64) -> Result<Bytes> {
        let at = start.checked_sub(self.offset).filter(|at| *at <= self.bytes.len() as u64);
        at.map(|at| self.bytes.slice(at as usize..)).ok_or_else(|| ParquetError::EOF("a page is out of range".into()))
    }
}

impl Length for FilePart {
    fn len(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }
}

impl ChunkReader for FilePart {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> Result<Self::T> {
        Ok(self.rest(start)?.reader())
    }

    fn get_bytes(&self, start: u64, length: usize) -> Result<Bytes> {
        self.rest(start)?.get_bytes(0, length)
    }
}

/// A later version may append columns.
pub(super) fn check_schema(footer: ParquetMetaData) -> Result<ParquetMetaData> {
    if !footer.file_metadata().schema().get_fields().starts_with(SCHEMA.get_fields()) {
        return Err(ParquetError::General("it has other columns".into()));
    }
    let mut columns = footer.row_groups().iter().flat_map(RowGroupMetaData::columns);
    let is_negative = |offset: Option<i64>, size: i64| offset.is_some_and(|offset| offset < 0) || size < 0;
    if columns.any(|column| {
        is_negative(column.dictionary_page_offset().or(Some(column.data_page_offset())), column.compressed_size())
    }) {
        return Err(ParquetError::General("a column has a negative offset or size".into()));
    }
    Ok(footer)
}

/// Whether the statistics of a group allow rows of this customer.
pub(super) fn may_hold(group: &RowGroupMetaData, customer: &str) -> bool {
    let statistics = group.column(Column::Customer as usize).statistics();
    let bounds = statistics.and_then(|statistics| statistics.min_bytes_opt().zip(statistics.max_bytes_opt()));
    bounds.is_none_or(|(first, last)| (first..=last).contains(&customer.as_bytes()))
}

/// The lowest and highest value that an integer column of a group can have.
pub(super) fn bounds(group: &RowGroupMetaData, column: Column) -> (i64, i64) {
    match group.column(column as usize).statistics() {
        Some(Statistics::Int64(values)) => {
            (values.min_opt().copied().unwrap_or(i64::MIN), values.max_opt().copied().unwrap_or(i64::MAX))
        }
        _ => (i64::MIN, i64::MAX),
    }
}

pub(super) fn time_of(micros: i64) -> Timestamp {
    Timestamp(micros.saturating_mul(1_000))
}

/// Some rows of one column. Its type decides which of the two lists has them.
#[derive(Default)]
pub(super) struct ColumnValues {
    /// Texts and decimals.
    pub bytes: Vec<Option<ByteArray>>,
    /// Booleans too.
    integers: Vec<Option<i64>>,
}

impl ColumnValues {
    pub fn read(part: &FilePart, group: &RowGroupMetaData, index: usize, rows: Range<usize>) -> Result<ColumnValues> {
        let column = group.column(index);
        let pages = SerializedPageReader::new(Arc::new(part.clone()), column, group.num_rows() as usize, None)?;
        let mut values = ColumnValues::default();
        match get_column_reader(column.column_descr_ptr(), Box::new(pages)) {
            ColumnReader::ByteArrayColumnReader(reader) => values.bytes = read_values(reader, rows, |text| text)?,
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                values.bytes = read_values(reader, rows, ByteArray::from)?;
            }
            ColumnReader::Int64ColumnReader(reader) => values.integers = read_values(reader, rows, |number| number)?,
            ColumnReader::BoolColumnReader(reader) => values.integers = read_values(reader, rows, i64::from)?,
            _ => unreachable!("the schema has been checked"),
        }
        Ok(values)
    }

    /// The `customer` column of a whole group.
    pub fn customers(part: &FilePart, group: &RowGroupMetaData) -> Result<ColumnValues> {
        ColumnValues::read(part, group, Column::Customer as usize, 0..group.num_rows() as usize)
    }

    /// The rows that have this text, in a sorted column.
    pub fn rows_of(&self, text: &str) -> Range<usize> {
        let order = |value: &Option<ByteArray>| value.as_ref().map(ByteArray::data).cmp(&Some(text.as_bytes()));
        self.bytes.partition_point(|value| order(value).is_lt())
            ..self.bytes.partition_point(|value| order(value).is_le())
    }
}

fn read_values<T: DataType, V>(
    mut reader: ColumnReaderImpl<T>,
    rows: Range<usize>,
    convert: impl Fn(T::T) -> V,
) -> Result<Vec<Option<V>>> {
    let (mut levels, mut values) = (Vec::new(), Vec::new());
    reader.skip_records(rows.start)?;
    if reader.read_records(rows.len(), Some(&mut levels), None, &mut values)?.0 != rows.len() {
        return Err(ParquetError::EOF("a column has too few rows".into()));
    }
    // A required column has no levels.
    levels.resize(rows.len(), 1);
    let mut values = values.into_iter().map(convert);
    Ok(levels.into_iter().map(|level| if level == 1 { values.next() } else { None }).collect())
}

/// Consecutive rows of one group.
#[derive(Default)]
pub(super) struct GroupRows {
    columns: Vec<ColumnValues>,
}

impl GroupRows {
    pub fn read(part: &FilePart, group: &RowGroupMetaData, rows: Range<usize>) -> Result<GroupRows> {
        let indexes = 0..if rows.is_empty() { 0 } else { COLUMNS };
        let columns = indexes.map(|index| ColumnValues::read(part, group, index, rows.clone()));
        Ok(GroupRows { columns: columns.collect::<Result<_>>()? })
    }

    pub fn len(&self) -> usize {
        self.columns.first().map_or(0, |ids| ids.bytes.len())
    }

    pub fn position(&self, index: usize) -> u64 {
        self.columns[Column::Position as usize].integers[index].unwrap_or_default() as u64
    }

    pub fn row(&self, cycle: CycleId, index: usize) -> Row<'_> {
        let bytes = |column: Column| self.columns[column as usize].bytes[index].as_ref().map(ByteArray::data);
        let optional_text = |column| bytes(column).and_then(|bytes| str::from_utf8(bytes).ok());
        let text = |column| optional_text(column).unwrap_or_default();
        let decimal = |column| bytes(column).and_then(|bytes| bytes.try_into().ok()).map(i128::from_be_bytes);
        let integer = |column: Column| self.columns[column as usize].integers[index];
        let time = |column| time_of(integer(column).unwrap_or_default());
        Row {
            cycle,
            id: optional_text(Column::Id),
            account: text(Column::Account),
            service: text(Column::Service),
            usage_type: text(Column::UsageType),
            operation: text(Column::Operation),
            region: text(Column::Region),
            quantity: decimal(Column::Quantity),
            start: time(Column::Start),
            end: integer(Column::End).map(time_of),
            attributes: optional_text(Column::Attributes),
            amount: decimal(Column::Amount),
            corrects: optional_text(Column::Corrects),
            customer: text(Column::Customer),
            producer: text(Column::Producer),
            sequence: integer(Column::Sequence).map(|number| number as u64),
            meter: text(Column::Meter),
            received: time(Column::Received),
            late: integer(Column::Late) == Some(1),
            position: self.position(index),
            counted: decimal(Column::Counted),
            restated: integer(Column::Restated) == Some(1),
            properties: optional_text(Column::Properties),
        }
    }
}
