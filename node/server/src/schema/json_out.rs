//! A message as a JSON tree, and its table as CSV.

use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage as _};
use reckoner_render::export::table::defused;
use reckoner_sdk::proto::Form;
use serde_json::{Map, Value as Json};

use super::fields::{self, Shape};
use super::json_writer;

/// The JSON object of a message.
pub fn object(message: &DynamicMessage) -> Map<String, Json> {
    outline(message, usize::MAX)
}

/// The same where lists have only their first items, and `null` for each of the others.
pub fn outline(message: &DynamicMessage, items_max: usize) -> Map<String, Json> {
    let json = json_writer::write_outline(&message.descriptor(), &message.encode_to_vec(), items_max);
    json.and_then(|(text, _)| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// The table in a message's JSON as CSV with a header; `None` where it has no table.
pub fn csv(message: &MessageDescriptor, json: &[u8]) -> Option<Vec<u8>> {
    let table = fields::of(message).iter().find(|field| field.has(Form::Table))?;
    let Shape::Object(row) = &table.shape else { return None };
    let json: Json = serde_json::from_slice(json).ok()?;
    let rows = Vec::from_iter(json[&table.name].as_array()?.iter().filter_map(Json::as_object).map(cells));

    // All rows have the same columns; without a row those of an empty one are shown.
    let empty = cells(&object(&DynamicMessage::new(row.clone())));
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(rows.first().unwrap_or(&empty).iter().map(|(name, _)| name)).ok()?;
    for row in &rows {
        writer.write_record(row.iter().map(|(_, cell)| defused(cell))).ok()?;
    }
    writer.into_inner().ok()
}

/// Name and text of each cell. A list holds attributes, each of which gets a column.
fn cells(row: &Map<String, Json>) -> Vec<(String, String)> {
    let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let columns = row.iter().flat_map(|(name, value)| match value {
        Json::Array(items) => {
            items.iter().map(|item| (format!("{name}.{}", text(&item["name"])), text(&item["value"]))).collect()
        }
        value => vec![(name.clone(), text(value))],
    });
    columns.collect()
}
