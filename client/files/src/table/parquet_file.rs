//! Converts a Parquet file to CSV, row by row. The fields of a struct become columns such as `usage.tokens`.

use std::panic::{AssertUnwindSafe, catch_unwind};

use jiff::Timestamp;
use jiff::tz::Offset;
use parquet::basic::{ConvertedType, LogicalType, Repetition, TimeUnit};
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;
use parquet::schema::types::Type;
use reckoner_shard::base::time::DAY;

use super::source::Source;
use super::spool::{CsvSpool, check_expansion};

pub(super) fn to_csv(source: &Source) -> Result<Source, String> {
    // The library allocates whatever a page declares, so a node must not run it on a request.
    let file = source.file().ok_or("Parquet is not accepted over HTTP; send CSV, or use 'reckoner usage push'")?;
    let file = file.try_clone().map_err(|error| error.to_string())?;
    let convert = || convert(source, &SerializedFileReader::new(file).map_err(unreadable)?);
    catch_unwind(AssertUnwindSafe(convert)).unwrap_or_else(|_| Err(DAMAGED.to_owned()))
}

const DAMAGED: &str = "the Parquet file is damaged, incomplete or has an unsupported column type; export it again";

fn unreadable(error: ParquetError) -> String {
    match error.to_string().contains("Disabled feature") {
        true => "the Parquet file's compression is not supported; export it with Snappy, gzip or zstd".to_owned(),
        false => DAMAGED.to_owned(),
    }
}

fn convert(source: &Source, reader: &SerializedFileReader<std::fs::File>) -> Result<Source, String> {
    let metadata = reader.metadata();
    let (mut declared, mut cells) = (0_u64, 0_u64);
    for chunk in metadata.row_groups().iter().flat_map(|group| group.columns()) {
        declared = declared.saturating_add(chunk.uncompressed_size().unsigned_abs());
        cells = cells.saturating_add(chunk.num_values().unsigned_abs());
    }
    check_expansion(source, source.length(), declared.max(cells))?;

    let (schema, mut csv) = (metadata.file_metadata().schema(), CsvSpool::new(source)?);
    let mut names = Vec::new();
    schema.get_fields().iter().for_each(|column| add_names(column, "", &mut names));
    names.iter().enumerate().try_for_each(|(at, name)| csv.text(at, name))?;
    csv.end_row()?;
    for row in reader.get_row_iter(None).map_err(unreadable)? {
        let mut at = 0;
        for (column, (_, value)) in schema.get_fields().iter().zip(row.map_err(unreadable)?.get_column_iter()) {
            write(&mut csv, &mut at, column, value)?;
        }
        csv.end_row()?;
    }
    csv.finish()
}

fn is_struct(column: &Type) -> bool {
    let info = column.get_basic_info();
    column.is_group() && info.converted_type() == ConvertedType::NONE && info.repetition() != Repetition::REPEATED
}

fn add_names(column: &Type, prefix: &str, names: &mut Vec<String>) {
    let name = format!("{prefix}{}", column.name());
    match is_struct(column) {
        true => column.get_fields().iter().for_each(|inner| add_names(inner, &format!("{name}."), names)),
        false => names.push(name),
    }
}

/// Writes the cells of one column, from position `at`.
fn write(csv: &mut CsvSpool<'_>, at: &mut usize, column: &Type, value: &Field) -> Result<(), String> {
    if is_struct(column) {
        let mut values = if let Field::Group(row) = value { Some(row.get_column_iter()) } else { None };
        let mut next = || values.as_mut().and_then(Iterator::next).map_or(&Field::Null, |(_, value)| value);
        return column.get_fields().iter().try_for_each(|inner| write(csv, at, inner, next()));
    }
    let (position, logical) = (*at, column.get_basic_info().logical_type_ref());
    *at += 1;
    let time = if let Some(LogicalType::Timestamp(time)) = logical { Some(time) } else { None };
    let instant =
        |count: i64, unit: i128| instant(i128::from(count) * unit, time.is_none_or(|own| own.is_adjusted_to_u_t_c));
    match value {
        Field::Null => Ok(()),
        Field::Str(text) => csv.text(position, text),
        Field::Bytes(bytes) if logical == Some(&LogicalType::Uuid) => {
            csv.text(position, &uuid::Uuid::from_slice(bytes.data()).map_err(|_| DAMAGED)?.to_string())
        }
        Field::Bytes(bytes) => match std::str::from_utf8(bytes.data()) {
            Ok(text) => csv.text(position, text),
            Err(_) => csv.text(position, &bytes.data().iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
        },
        Field::Float(number) => csv.number(position, &number.to_string()),
        Field::Double(number) => csv.number(position, &number.to_string()),
        Field::Decimal(_) => csv.number(position, value.to_string().trim_end_matches('.')),
        Field::Date(days) => {
            csv.text(position, instant((*days).into(), DAY.into()).split('T').next().unwrap_or_default())
        }
        Field::TimestampMillis(count) => csv.text(position, &instant(*count, 1_000_000)),
        Field::TimestampMicros(count) => csv.text(position, &instant(*count, 1_000)),
        Field::Long(count) if time.is_some_and(|own| own.unit == TimeUnit::NANOS) => {
            csv.text(position, &instant(*count, 1))
        }
        other => csv.text(position, &other.to_string()),
    }
}

/// A timestamp that is not adjusted to UTC is a local time, and is written without an offset.
fn instant(nanoseconds: i128, is_utc: bool) -> String {
    match Timestamp::from_nanosecond(nanoseconds) {
        Ok(time) if is_utc => time.to_string(),
        Ok(time) => Offset::UTC.to_datetime(time).to_string(),
        Err(_) => "out of range".to_owned(),
    }
}
