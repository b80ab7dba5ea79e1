//! Turns the rows of a shard's outbox into Parquet files.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::Write as _;
use std::hint::black_box;

use bytes::Bytes;
use parquet::errors::Result;
use parquet::file::writer::SerializedFileWriter;
use reckoner_core::base::money::SCALE;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::archive_rows::{ArchiveRecord, ArchiveRow, ArchiveRows};
use serde::Serializer as _;

use super::schema::{COLUMNS, Column, SCHEMA, SETTINGS};
use super::write::ColumnBuffer;

/// A row group adds about as many bytes to the footer as this many rows take.
const FOOTER_ROWS: usize = 75;
/// Smaller groups compress badly.
const GROUP_ROWS_MIN: usize = 1_024;
/// Rows whose memory is read together.
const ROWS_AHEAD: usize = 32;
/// The smallest number with more than 38 digits.
const DECIMAL_END: u128 = 10_u128.pow(38);

/// One file for each cycle of the rows, oldest first. The same rows give the same bytes.
pub fn encode(rows: &ArchiveRows<'_>) -> Vec<(CycleId, Bytes)> {
    let file = |sorted: &[&ArchiveRow<'_>]| {
        (sorted[0].cycle, write_file(&rows.records, sorted).expect("the values fit the schema, and memory is the sink"))
    };
    sort(&rows.rows).chunk_by(|one, next| one.cycle == next.cycle).map(file).collect()
}

/// Sorts by cycle, customer and position. Only distinct customers are compared by name.
fn sort<'r, 'a>(rows: &'r [ArchiveRow<'a>]) -> Vec<&'r ArchiveRow<'a>> {
    let mut by_customer: HashMap<(CycleId, &str), Vec<&ArchiveRow<'_>>> = HashMap::new();
    for run in rows.chunk_by(|one, next| (one.cycle, one.customer) == (next.cycle, next.customer)) {
        by_customer.entry((run[0].cycle, run[0].customer)).or_default().extend(run);
    }
    let mut customers = Vec::from_iter(by_customer);
    customers.sort_unstable_by_key(|(key, _)| *key);
    let mut sorted = Vec::with_capacity(rows.len());
    for (_, mut rows) in customers {
        rows.sort_unstable_by_key(|row| row.position);
        sorted.append(&mut rows);
    }
    sorted
}

fn write_file(records: &[ArchiveRecord<'_>], mut rows: &[&ArchiveRow<'_>]) -> Result<Bytes> {
    // A query reads the footer and one group. Their sum is smallest when the two are equally large.
    let group_rows = (rows.len() * FOOTER_ROWS).isqrt().max(GROUP_ROWS_MIN);
    let mut writer = SerializedFileWriter::new(Vec::new(), SCHEMA.clone(), SETTINGS.clone())?;
    let mut buffers = GroupBuffer::default();
    while !rows.is_empty() {
        let (group, rest) = rows.split_at(group_length(rows, group_rows));
        for rows in group.chunks(ROWS_AHEAD) {
            read_ahead(records, rows);
            rows.iter().for_each(|row| buffers.push(&records[row.record as usize], row));
        }
        let mut group = writer.next_row_group()?;
        buffers.columns.iter_mut().try_for_each(|column| column.write(&mut group))?;
        group.close()?;
        rows = rest;
    }
    writer.into_inner().map(Bytes::from)
}

/// Sorted rows are scattered in memory. Reading one level of several rows at a time lets their cache misses overlap.
fn read_ahead(records: &[ArchiveRecord<'_>], rows: &[&ArchiveRow<'_>]) {
    let of_rows = || rows.iter().map(|row| &records[row.record as usize]);
    black_box(rows.iter().fold(0, |seen, row| seen ^ row.position ^ u64::from(row.record)));
    for record in of_rows() {
        black_box((record.quantity, record.start, record.id.len(), record.region.len(), record.properties.len()));
    }
    for record in of_rows() {
        let texts = [record.producer.as_bytes(), record.meter.as_bytes(), record.properties];
        black_box(texts.map(|text| text.first().zip(text.last()).map(|(first, last)| first ^ last)));
    }
}

/// A group ends between two customers if it then keeps at least half of its rows.
fn group_length(rows: &[&ArchiveRow<'_>], rows_max: usize) -> usize {
    let Some(next) = rows.get(rows_max) else { return rows.len() };
    let boundary = rows[..rows_max].partition_point(|row| row.customer < next.customer);
    if boundary >= rows_max / 2 { boundary } else { rows_max }
}

#[derive(Default)]
struct GroupBuffer {
    columns: [ColumnBuffer; COLUMNS],
    attributes: Vec<u8>,
}

impl GroupBuffer {
    fn push(&mut self, record: &ArchiveRecord<'_>, row: &ArchiveRow<'_>) {
        let columns = &mut self.columns;
        for (column, text) in [
            (Column::Account, record.account),
            (Column::Service, record.service),
            (Column::UsageType, record.usage_type),
            (Column::Operation, record.operation),
            (Column::Region, record.region),
            (Column::Customer, row.customer),
            (Column::Producer, record.producer),
            (Column::Meter, record.meter),
        ] {
            columns[column as usize].push_bytes(Some(text.as_bytes()));
        }

        self.attributes.clear();
        if !record.attributes.is_empty() {
            let mut json = serde_json::Serializer::new(&mut self.attributes);
            json.collect_map(record.attributes.iter().copied()).expect("texts are valid JSON");
        }
        for (column, text) in [
            (Column::Id, as_text(record.id).as_bytes()),
            (Column::Corrects, as_text(record.corrects).as_bytes()),
            (Column::Attributes, &self.attributes),
            (Column::Properties, as_text(record.properties).as_bytes()),
        ] {
            columns[column as usize].push_bytes(Some(text).filter(|text| !text.is_empty()));
        }

        for (column, number) in [
            (Column::Quantity, as_decimal(record.quantity, record.scale)),
            (Column::Amount, record.amount.and_then(|amount| as_decimal(amount, SCALE))),
            (Column::Counted, as_decimal(row.counted, record.scale)),
        ] {
            columns[column as usize].push_bytes(number.as_ref().map(|bytes| &bytes[..]));
        }

        let micros = |time: Timestamp| time.0.div_euclid(1_000);
        for (column, integer) in [
            (Column::Start, Some(micros(record.start))),
            (Column::End, record.end.map(micros)),
            (Column::Received, Some(micros(record.received))),
            (Column::Sequence, record.sequence.and_then(|number| i64::try_from(number).ok())),
            (Column::Position, Some(row.position as i64)),
            (Column::Late, Some(row.late.into())),
            (Column::Restated, Some(record.is_restated.into())),
        ] {
            columns[column as usize].push_integer(integer);
        }
    }
}

/// `None` if the number has more than 26 digits before the point, as the hashed value of a `unique` meter has.
fn as_decimal(units: i128, scale: u32) -> Option<[u8; 16]> {
    let scaled = units.checked_mul(10_i64.pow(SCALE.checked_sub(scale)?).into())?;
    (scaled.unsigned_abs() < DECIMAL_END).then(|| scaled.to_be_bytes())
}

/// Writes bytes that are not UTF-8 as `\xNN`. One such value would make a query engine reject the file.
fn as_text(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = str::from_utf8(bytes) {
        return text.into();
    }
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        chunk.invalid().iter().for_each(|byte| write!(text, "\\x{byte:02x}").expect("a string takes any text"));
    }
    text.into()
}
