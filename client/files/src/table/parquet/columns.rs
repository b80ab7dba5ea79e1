//! Decides what each column of a Parquet file means, and turns its values into cells. The fields of a struct and the
//! keys of a map become columns such as `usage.tokens`.

use jiff::Timestamp;
use jiff::tz::Offset;
use parquet::basic::{ConvertedType, LogicalType, Repetition, TimeUnit, Type as PhysicalType};
use parquet::record::{Field, Row};
use parquet::schema::types::{Type, TypePtr};
use reckoner_core::base::time::DAY;

use super::writer_schema::{WriterSchema, WriterType};
use crate::table::cells::Tag;
use crate::table::csv_spool::Cell;

/// Any part of a schema that is not a struct.
#[derive(Debug)]
pub(super) struct Column {
    /// The heading in the identity text.
    pub stored_name: String,
    /// It differs for the inner columns of a type such as VARIANT, which share the name of the whole.
    pub name: String,
    pub values: ValueType,
    /// The type of a map's keys. `values` is then the type of its values.
    pub keys: Option<ValueType>,
}

#[derive(Debug)]
pub(super) struct ValueType {
    logical: Option<LogicalType>,
    kind: ValueKind,
}

#[derive(Clone, Debug)]
enum ValueKind {
    /// The value is what Parquet's types say.
    Plain,
    Json,
    /// An integer that counts from 1970 in UTC.
    UnixTime,
    /// A time without a zone, which counts from 1970 in a unit of this many nanoseconds.
    LocalTime(i128),
    TimeOfDayNanos,
    Unsupported(String),
}

/// The columns of a file, in the order in which [`values_of`] gives their values.
pub(super) fn columns_of(schema: &Type, writer: &WriterSchema) -> Vec<Column> {
    let mut columns = Vec::new();
    for field in schema.get_fields() {
        let (count, mut types) = (leaf_count(field), writer.get(field.name()).cloned().unwrap_or_default());

        // If the two schemas disagree, a special type could belong to any part of the column.
        if types.len() != count {
            let name = types.iter().find_map(|kind| match kind {
                WriterType::Encoded(name) | WriterType::Opaque(name) => Some(name.clone()),
                _ => None,
            });
            types = vec![name.map(WriterType::Encoded).unwrap_or_default(); count];
        }
        add_columns(field, "", &types, &mut columns);
    }
    columns
}

fn leaf_count(field: &Type) -> usize {
    if field.is_group() { field.get_fields().iter().map(|inner| leaf_count(inner)).sum() } else { 1 }
}

fn is_struct(field: &Type) -> bool {
    let info = field.get_basic_info();
    field.is_group() && info.converted_type() == ConvertedType::NONE && info.repetition() != Repetition::REPEATED
}

/// `types` has one entry for each physical column of the field.
fn add_columns(field: &Type, prefix: &str, mut types: &[WriterType], columns: &mut Vec<Column>) {
    let name = format!("{prefix}{}", field.name());
    if !is_struct(field) {
        let (keys, values) = match map_parts(field) {
            Some([key, value]) => (Some(ValueType::new(key, &types[..1])), ValueType::new(value, &types[1..])),
            None => (None, ValueType::new(field, types)),
        };
        return columns.push(Column { stored_name: name.clone(), name, values, keys });
    }

    let first = columns.len();
    for inner in field.get_fields() {
        let (inner_types, rest) = types.split_at(leaf_count(inner));
        add_columns(inner, &format!("{name}."), inner_types, columns);
        types = rest;
    }
    if let Some(logical) = field.get_basic_info().logical_type_ref() {
        for column in &mut columns[first..] {
            (column.name, column.keys) = (name.clone(), None);
            column.values.kind = ValueKind::Unsupported(name_of(logical));
        }
    }
}

/// The key and the value of a map whose keys are single values.
fn map_parts(field: &Type) -> Option<&[TypePtr; 2]> {
    let is_map = matches!(field.get_basic_info().converted_type(), ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE);
    let entry = (is_map && field.is_group()).then(|| field.get_fields().first())?.filter(|entry| entry.is_group())?;
    <&[TypePtr; 2]>::try_from(entry.get_fields()).ok().filter(|[key, _]| key.is_primitive())
}

/// `VARIANT` for `Variant(..)`.
fn name_of(logical: &LogicalType) -> String {
    format!("{logical:?}")
        .chars()
        .filter(|letter| *letter != '_')
        .take_while(char::is_ascii_alphabetic)
        .collect::<String>()
        .to_uppercase()
}

/// Appends one value for each column.
pub(super) fn values_of<'r>(group: &Type, row: Option<&'r Row>, values: &mut Vec<&'r Field>) {
    let mut inner = row.into_iter().flat_map(Row::get_column_iter);
    for field in group.get_fields() {
        match (inner.next().map_or(&Field::Null, |(_, value)| value), is_struct(field)) {
            (Field::Group(row), true) => values_of(field, Some(row), values),
            (_, true) => values_of(field, None, values),
            (value, false) => values.push(value),
        }
    }
}

impl ValueType {
    pub const PLAIN: ValueType = ValueType { logical: None, kind: ValueKind::Plain };

    fn new(field: &Type, types: &[WriterType]) -> ValueType {
        let logical = field.get_basic_info().logical_type_ref().cloned();
        ValueType { kind: kind_of(field, types.first().unwrap_or(&WriterType::Plain)), logical }
    }

    /// The cell of the identity text, which must never change. `None` for a null.
    pub fn stored_cell<'v>(&self, value: &'v Field) -> Option<Cell<'v>> {
        let time = if let Some(LogicalType::Timestamp(time)) = &self.logical { Some(time) } else { None };
        let is_utc = time.is_none_or(|time| time.is_adjusted_to_u_t_c);
        let instant = |count: i64, unit: i128| instant(i128::from(count) * unit, is_utc);
        Some(match value {
            Field::Null => return None,
            Field::Str(text) => Cell::text(text),
            Field::Bytes(bytes) => match (uuid::Uuid::from_slice(bytes.data()), std::str::from_utf8(bytes.data())) {
                (Ok(uuid), _) if self.logical == Some(LogicalType::Uuid) => Cell::text(uuid.to_string()),
                (_, Ok(text)) => Cell::text(text),
                _ => Cell::text(bytes.data().iter().map(|byte| format!("{byte:02x}")).collect::<String>()),
            },
            Field::Float(number) => Cell::number(number.to_string()),
            Field::Double(number) => Cell::number(number.to_string()),
            Field::Decimal(_) => Cell::number(value.to_string().trim_end_matches('.').to_owned()),
            Field::Date(days) => {
                Cell::text(instant((*days).into(), DAY.into()).split('T').next().unwrap_or_default().to_owned())
            }
            Field::TimestampMillis(count) => Cell::text(instant(*count, 1_000_000)),
            Field::TimestampMicros(count) => Cell::text(instant(*count, 1_000)),
            Field::Long(count) if time.is_some_and(|time| time.unit == TimeUnit::NANOS) => {
                Cell::text(instant(*count, 1))
            }
            other => Cell::text(other.to_string()),
        })
    }

    /// The cell that commands read, given the stored one. `None` for an absent value.
    pub fn cell<'v>(&self, value: &'v Field, stored: &Cell<'v>) -> Option<Cell<'v>> {
        Some(match (&self.kind, value) {
            (ValueKind::Unsupported(name), _) => Cell::unsupported(name),
            (ValueKind::Json, _) => match stored.text.trim().as_bytes() {
                b"null" => return None,
                [b'"', ..] => Cell::unsupported("JSON string"),
                [b'-' | b'0'..=b'9', ..] => Cell::number(stored.text.clone()),
                _ => stored.clone(),
            },
            (ValueKind::UnixTime, _) => stored.clone().tagged(Tag::Timestamp),
            (ValueKind::LocalTime(unit), Field::Long(count) | Field::TimestampMillis(count)) => {
                Cell::text(instant(i128::from(*count) * unit, false))
            }
            (ValueKind::TimeOfDayNanos, Field::Long(count)) => {
                Cell::text(instant((*count).into(), false).rsplit('T').next().unwrap_or_default().to_owned())
            }
            (_, Field::Float16(number)) => float(number.to_f64(), f64::MAX, Cell::number(stored.text.clone())),
            (_, Field::Float(number)) => float((*number).into(), 2_f64.powi(24), stored.clone()),
            (_, Field::Double(number)) => float(*number, 2_f64.powi(53), stored.clone()),
            (_, Field::Bytes(bytes)) if std::str::from_utf8(bytes.data()).is_err() && is_number(&stored.text) => {
                stored.clone().tagged(Tag::Binary)
            }
            _ => stored.clone(),
        })
    }
}

fn kind_of(field: &Type, writer: &WriterType) -> ValueKind {
    let (info, unsupported) = (field.get_basic_info(), |name: &str| ValueKind::Unsupported(name.to_owned()));
    let (logical, converted) = (info.logical_type_ref(), info.converted_type());
    if info.repetition() == Repetition::REPEATED || converted == ConvertedType::LIST {
        return unsupported("LIST");
    }
    if field.is_group() {
        return unsupported(if converted == ConvertedType::NONE { "struct" } else { "MAP" });
    }
    let is_bare = matches!(field.get_physical_type(), PhysicalType::INT32 | PhysicalType::INT64)
        && matches!(converted, ConvertedType::NONE | ConvertedType::INT_32 | ConvertedType::INT_64)
        && matches!(logical, None | Some(LogicalType::Integer(_)));

    match (writer, converted, logical) {
        (WriterType::Opaque(name), ..) => unsupported(name),
        (WriterType::Encoded(name), ..) if is_bare => unsupported(name),
        (WriterType::Timestamp { has_zone: true, .. }, ..) if is_bare => ValueKind::UnixTime,
        (WriterType::Timestamp { unit_nanoseconds, .. }, ..) if is_bare => ValueKind::LocalTime(*unit_nanoseconds),
        // The library gives INT96 in milliseconds. Spark and Hive, which store no Arrow schema, write it in UTC.
        (WriterType::Timestamp { has_zone: false, .. }, ..) if field.get_physical_type() == PhysicalType::INT96 => {
            ValueKind::LocalTime(1_000_000)
        }
        (WriterType::Json, ..) | (_, ConvertedType::JSON, _) => ValueKind::Json,
        (_, ConvertedType::INTERVAL, _) => unsupported("INTERVAL"),
        (_, ConvertedType::BSON, _) => unsupported("BSON"),
        (.., Some(LogicalType::Time(time))) if time.unit == TimeUnit::NANOS => ValueKind::TimeOfDayNanos,
        (.., None) => ValueKind::Plain,
        (.., Some(logical)) => match logical {
            LogicalType::String | LogicalType::Enum | LogicalType::Uuid | LogicalType::Unknown => ValueKind::Plain,
            LogicalType::Integer(_) | LogicalType::Decimal(_) | LogicalType::Float16 => ValueKind::Plain,
            LogicalType::Date | LogicalType::Time(_) | LogicalType::Timestamp(_) => ValueKind::Plain,
            other => ValueKind::Unsupported(name_of(other)),
        },
    }
}

/// From `exact_below` on, neighbouring whole numbers share one float. The exponent makes such a value a number only, so
/// that it is rejected as an id or a time.
fn float(number: f64, exact_below: f64, plain: Cell<'_>) -> Cell<'_> {
    if !number.is_finite() {
        return Cell::unsupported(if number.is_nan() { "NaN" } else { "infinity" });
    }
    if number.abs() < exact_below {
        return plain;
    }
    let (sign, digits) = plain.text.split_at(usize::from(number < 0.0));
    let (first, rest) = digits.split_at(1);
    Cell::number(format!("{sign}{first}.{:0<1}e+{}", rest.trim_end_matches('0'), rest.len()))
}

/// Whether hexadecimal digits could be read as `1234` or `12e3`.
fn is_number(hex: &str) -> bool {
    hex.splitn(2, 'e').all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit()))
}

/// A timestamp that is not adjusted to UTC is a local time, and is written without an offset.
fn instant(nanoseconds: i128, is_utc: bool) -> String {
    match Timestamp::from_nanosecond(nanoseconds) {
        Ok(time) if is_utc => time.to_string(),
        Ok(time) => Offset::UTC.to_datetime(time).to_string(),
        Err(_) => "out of range".to_owned(),
    }
}
