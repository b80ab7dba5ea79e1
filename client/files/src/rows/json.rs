//! Reads the fields of a usage record from a JSON object.

use std::borrow::Cow;
use std::collections::BTreeMap;

use reckoner_sdk::record_text::{RecordTexts, Value};
use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::error::Category;
use serde_json::value::RawValue;

use super::mapper::{RowMapper, RowOutcome, RowTexts};
use super::options::ReadOptions;
use crate::columns::{ATTRIBUTE, FIELDS};
use crate::mapping::FieldMapping;
use crate::table::cells::{PROPERTIES, unpadded};
use crate::table::headings::{is_typo_of, listed};
use crate::table::numbers::{DecimalMark, read_number};

type Object<'t> = BTreeMap<String, &'t RawValue>;

/// A record in JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonRecord<'a> {
    #[serde(borrow, default)]
    id: Value<'a>,
    #[serde(borrow, default)]
    account: Value<'a>,
    #[serde(borrow, default)]
    service: Value<'a>,
    #[serde(borrow, default)]
    usage_type: Value<'a>,
    #[serde(borrow, default)]
    operation: Value<'a>,
    #[serde(borrow, default)]
    region: Value<'a>,
    #[serde(borrow, default)]
    quantity: Value<'a>,
    #[serde(borrow, default)]
    start: Value<'a>,
    #[serde(borrow, default)]
    end: Value<'a>,
    #[serde(borrow, default)]
    amount: Value<'a>,
    #[serde(borrow, default)]
    corrects: Value<'a>,
    #[serde(borrow, default)]
    attributes: Option<BTreeMap<String, Value<'a>>>,
    #[serde(borrow, default)]
    properties: Option<&'a RawValue>,
}

/// As in the other fields, an empty string is an absent value.
fn properties_of(raw: Option<&RawValue>) -> &str {
    raw.map(RawValue::get).filter(|json| *json != "\"\"").unwrap_or_default()
}

impl JsonRecord<'_> {
    fn written(&self) -> RecordTexts<'_> {
        let attributes = self.attributes.iter().flatten().filter(|(_, value)| !value.0.is_empty());
        RecordTexts {
            id: &self.id.0,
            account: &self.account.0,
            service: &self.service.0,
            usage_type: &self.usage_type.0,
            operation: &self.operation.0,
            region: &self.region.0,
            quantity: &self.quantity.0,
            start: &self.start.0,
            end: &self.end.0,
            amount: &self.amount.0,
            corrects: &self.corrects.0,
            attributes: attributes.map(|(name, value)| (name.as_str(), &*value.0)).collect(),
            properties: properties_of(self.properties),
        }
    }
}

impl RowMapper {
    /// Reads a JSON object. With `--column`, a name with dots leads into objects, and other members are ignored.
    pub fn read_json<T>(
        &self,
        text: &[u8],
        take: impl FnOnce(RecordTexts<'_>) -> T,
    ) -> serde_json::Result<RowOutcome<T>> {
        self.read_json_row(text, |row| take(row.fields))
    }

    pub(crate) fn read_json_row<T>(
        &self,
        text: &[u8],
        take: impl FnOnce(RowTexts<'_>) -> T,
    ) -> serde_json::Result<RowOutcome<T>> {
        let FieldMapping { columns, fixed, .. } = &self.mapping;
        if columns.is_empty() {
            let record: JsonRecord<'_> = serde_json::from_slice(text)?;
            return Ok(self.complete_json(record.written(), take));
        }
        let object: Object<'_> = serde_json::from_slice(text)?;
        let is_named = |field: &&str| columns.iter().chain(fixed).any(|own| own.field == *field);
        let plain = FIELDS.into_iter().filter(|field| !is_named(field)).map(|field| (field, field));
        let mut values: Vec<(String, Value<'_>)> = Vec::new();
        let is_unmapped = self.finds_properties() && columns.iter().all(|option| option.column != PROPERTIES);
        let plain = plain.chain(is_unmapped.then_some((PROPERTIES, PROPERTIES)));
        for (field, path) in plain.chain(columns.iter().map(|own| (own.field.as_str(), own.column.as_str()))) {
            match member(&object, path) {
                raw if field == PROPERTIES => values.push((field.to_owned(), Value(properties_of(raw).into()))),
                Some(raw) => values.push((field.to_owned(), serde_json::from_str(raw.get())?)),
                None => (),
            }
        }
        if let Some(raw) = object.get("attributes") {
            let own: Option<BTreeMap<String, Value<'_>>> = serde_json::from_str(raw.get())?;
            values.splice(0..0, own.into_iter().flatten().map(|(name, value)| (format!("{ATTRIBUTE}{name}"), value)));
        }
        let mut written = RecordTexts::default();
        values.iter().for_each(|(field, value)| written.set(field, &value.0));
        Ok(self.complete_json(written, take))
    }

    /// A padded id is not trimmed, because earlier releases counted records under it.
    #[inline(always)]
    fn complete_json<T>(&self, written: RecordTexts<'_>, take: impl FnOnce(RowTexts<'_>) -> T) -> RowOutcome<T> {
        if self.rejects_padded_ids && unpadded(written.id).len() != written.id.len() {
            return RowOutcome::unreadable(format!(
                "id: {:?} begins or ends with white space, which a table would drop, so the record could count twice; \
                 remove the white space, or leave the record out if it was counted already",
                format!("{:.60}", written.id)
            ));
        }
        self.complete(written, &|_, text| self.json_number(text), take)
    }

    /// A point alone may be that of a JSON number, so it is never taken to group thousands.
    fn json_number<'t>(&self, text: &'t str) -> Result<Cow<'t, str>, String> {
        match self.mark {
            Some(DecimalMark::Comma)
                if !text.contains(',') && text.contains('.') && text.parse::<Decimal>().is_ok() =>
            {
                Err(format!(
                    "'{text:.40}' contains a '.', but --decimal-comma is set; write it with a comma, or without separators"
                ))
            }
            None if !text.contains(',') => Ok(text.into()),
            mark => read_number(text, mark, || false),
        }
    }
}

impl FieldMapping {
    /// Hands the fields of a row to `take` as records have them.
    pub fn apply<T>(
        &self,
        written: RecordTexts<'_>,
        take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        let mapper = RowMapper::new(&self.clone().into(), None);
        mapper.complete(written, &|_, text| read_number(text, mapper.mark, || false), |row| take(row.fields)).flatten()
    }
}

fn member<'t>(object: &Object<'t>, path: &str) -> Option<&'t RawValue> {
    object.get(path).copied().or_else(|| {
        let (outer, rest) = path.split_once('.')?;
        member(&serde_json::from_str(object.get(outer)?.get()).ok()?, rest)
    })
}

/// Finds the members that a mapping names and no object has. Records would be counted without them.
#[derive(Debug, Default)]
pub struct MemberCheck {
    unseen: Vec<String>,
    /// The members of the first object.
    present: Option<Vec<String>>,
}

impl MemberCheck {
    pub fn new(options: &ReadOptions) -> MemberCheck {
        // Most files have no correction.
        let columns = options.columns.iter().filter(|own| own.field != "corrects");
        let unseen = columns.map(|own| &own.column).chain(options.quantities.iter().map(|own| &own.column));
        MemberCheck { unseen: unseen.cloned().collect(), present: None }
    }

    pub fn look_at(&mut self, text: &[u8]) {
        if !self.unseen.is_empty()
            && let Ok(object) = serde_json::from_slice::<Object<'_>>(text)
        {
            self.unseen.retain(|path| member(&object, path).is_none());
            self.present.get_or_insert_with(|| paths_of(&object));
        }
    }

    /// Call it after the last object.
    pub fn finish(&self) -> Result<(), String> {
        let (Some(path), Some(present)) = (self.unseen.first(), &self.present) else { return Ok(()) };
        let advice = match present.iter().find(|own| is_typo_of(path, own)) {
            Some(meant) => format!("did you mean '{meant}'?"),
            None => format!(
                "correct or remove that option. The first record has {}",
                listed(present.iter().map(String::as_str))
            ),
        };
        Err(format!("no record has the property '{path}' that the mapping names; {advice}"))
    }
}

/// The names of an object's members, and of the members one level below.
fn paths_of(object: &Object<'_>) -> Vec<String> {
    let of_member = |(name, raw): (&String, &&RawValue)| match serde_json::from_str::<Object<'_>>(raw.get()) {
        Ok(inner) => inner.keys().map(|key| format!("{name}.{key}")).collect(),
        Err(_) => vec![name.clone()],
    };
    object.iter().flat_map(of_member).collect()
}

/// A JSON error without its position, in the words of JSON rather than those of the parser.
pub fn json_fault(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let what = text.rfind(" at line ").map_or(text.as_str(), |at| &text[..at]).replace('`', "'");
    match error.classify() {
        Category::Eof => "the JSON ends before it is complete".to_owned(),
        Category::Syntax => format!("this is not valid JSON ({})", what.replace("expected ident", "expected value")),
        Category::Data | Category::Io => {
            let what = what.replace("a sequence", "a list").replace("type: sequence", "type: list");
            let what = what.replace("a map", "an object").replace("type: map", "type: object");
            format!(
                "{:.300}",
                what.split_once("expected struct ")
                    .map_or(what.clone(), |(start, _)| format!("{start}expected an object"))
            )
        }
    }
}
