//! A message as JSON and as CSV. An absent field is left out; a zero, `false` and `[]` are printed.

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Timestamp;
use reckoner_render::export::table::defused;
use reckoner_sdk::proto::{self, Form};
use serde_json::{Map, Value as Json};

use super::fields::{self, Field, Shape};

/// The JSON object of a message.
pub fn object(message: &DynamicMessage) -> Map<String, Json> {
    outline(message, usize::MAX)
}

/// The same where lists have only their first items, and `null` for each of the others.
pub fn outline(message: &DynamicMessage, items_max: usize) -> Map<String, Json> {
    let is_there = |field: &&Field| !field.descriptor.supports_presence() || message.has_field(&field.descriptor);
    let fields = fields::of(&message.descriptor());
    let mut members = Map::with_capacity(fields.len());
    for field in fields.iter().filter(|field| field.is_member()).filter(is_there) {
        members.insert(field.name.clone(), json(&field.shape, &message.get_field(&field.descriptor), items_max));
    }
    members
}

fn json(shape: &Shape, value: &Value, items_max: usize) -> Json {
    let embedded = |bytes: &[u8]| serde_json::from_slice(bytes).unwrap_or_default();
    match (shape, value) {
        (_, Value::List(items)) => {
            let first = items.iter().take(items_max).map(|item| json(shape, item, items_max));
            first.chain(std::iter::repeat(Json::Null)).take(items.len()).collect()
        }
        (Shape::Json, Value::Bytes(bytes)) => embedded(bytes),
        (Shape::Json, Value::String(text)) => embedded(text.as_bytes()),
        (Shape::Instant, Value::I64(at)) => Timestamp(*at).to_string().into(),
        (Shape::Word(kind), Value::EnumNumber(number)) => {
            fields::words(kind).into_iter().find(|(_, own)| own == number).map(|(word, _)| word).into()
        }
        (_, Value::Message(message)) => outline(message, items_max).into(),
        (_, Value::String(text)) => text.as_str().into(),
        (_, Value::Bytes(bytes)) => hex(bytes).into(),
        (_, Value::Bool(flag)) => (*flag).into(),
        (_, Value::U32(number)) => (*number).into(),
        (_, Value::U64(number)) => (*number).into(),
        (_, Value::I64(number)) => (*number).into(),
        (_, other) => unreachable!("the contract has no value like {other:?}"),
    }
}

/// The positions at the top of a message.
pub fn positions(message: &DynamicMessage) -> Vec<proto::Position> {
    let is_position = |field: &&Field| field.shape == Shape::Position && message.has_field(&field.descriptor);
    let values = fields::of(&message.descriptor()).iter().filter(is_position).flat_map(|field| {
        match message.get_field(&field.descriptor).into_owned() {
            Value::List(items) => items,
            one => vec![one],
        }
    });
    values.filter_map(|value| value.as_message()?.transcode_to().ok()).collect()
}

/// The rows of a message's table as CSV with a header; `None` where it has no table.
pub fn csv(message: &DynamicMessage) -> Option<Vec<u8>> {
    let table = fields::of(&message.descriptor()).iter().find(|field| field.has(Form::Table))?;
    let Shape::Object(row) = &table.shape else { return None };
    let items = message.get_field(&table.descriptor);
    let rows: Vec<_> = items.as_list()?.iter().filter_map(Value::as_message).map(cells).collect();

    // All rows have the same columns; without a row those of an empty one are shown.
    let empty = cells(&DynamicMessage::new(row.clone()));
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(rows.first().unwrap_or(&empty).iter().map(|(name, _)| name)).ok()?;
    for row in &rows {
        writer.write_record(row.iter().map(|(_, cell)| defused(cell))).ok()?;
    }
    writer.into_inner().ok()
}

/// Name and text of each cell. A list holds attributes, each of which gets a column.
fn cells(row: &DynamicMessage) -> Vec<(String, String)> {
    let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let columns = object(row).into_iter().flat_map(|(name, value)| match value {
        Json::Array(items) => {
            items.iter().map(|item| (format!("{name}.{}", text(&item["name"])), text(&item["value"]))).collect()
        }
        value => vec![(name, text(&value))],
    });
    columns.collect()
}
