//! Writes a Parquet struct or map named `properties` as one JSON object. Its parts are also columns of their own, which
//! have no lists and do not tell a number from a text.

use parquet::basic::ConvertedType;
use parquet::record::Field;
use parquet::schema::types::Type;
use serde_json::Value;

use super::columns::ValueType;
use crate::table::cells::PROPERTIES;

/// The position of that column among the outermost fields of a schema.
pub(super) fn position_in(schema: &Type) -> Option<usize> {
    schema.get_fields().iter().position(|field| {
        let info = field.get_basic_info();
        let is_object = match info.converted_type() {
            ConvertedType::NONE => info.logical_type_ref().is_none(),
            other => matches!(other, ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE),
        };
        field.is_group() && is_object && field.name().eq_ignore_ascii_case(PROPERTIES)
    })
}

pub(super) fn json_of(value: &Field) -> String {
    let text = |value| ValueType::PLAIN.stored_cell(value).map(|cell| cell.text.into_owned()).unwrap_or_default();
    let member = |name: String, value| format!("{}:{}", Value::from(name), json_of(value));
    let object = |members: Vec<String>| format!("{{{}}}", members.join(","));
    match value {
        Field::Null => "null".to_owned(),
        Field::Group(row) => object(row.get_column_iter().map(|(name, value)| member(name.clone(), value)).collect()),
        Field::MapInternal(map) => object(map.entries().iter().map(|(key, value)| member(text(key), value)).collect()),
        Field::ListInternal(list) => format!("[{}]", Vec::from_iter(list.elements().iter().map(json_of)).join(",")),
        Field::Str(_) | Field::Bytes(_) => Value::from(text(value)).to_string(),
        // Dates, times and NaN are no JSON values.
        _ => match text(value) {
            literal if serde_json::from_str::<serde::de::IgnoredAny>(&literal).is_ok() => literal,
            other => Value::from(other).to_string(),
        },
    }
}
