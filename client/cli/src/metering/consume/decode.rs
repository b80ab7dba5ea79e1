//! Reads a Kafka record as a CloudEvent (structured or binary mode of the Kafka binding) or as a JSON row.
//!
//! The node checks the fields. This file ensures that each item is one JSON object with an id, so that no record can
//! spoil the request that it shares with others. Values are copied as text, so numbers keep their digits.

use std::fmt;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::record::{Record, Rejection};

/// The same limit as for a line of a usage file.
const ITEM_BYTES_MAX: usize = 1 << 20;

/// The attributes of a CloudEvent that the node reads. In binary mode, each is a header with the prefix `ce_`.
const ATTRIBUTES: [&str; 6] = ["specversion", "id", "source", "type", "subject", "time"];

/// Which API takes an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Event,
    Row,
}

/// A record in the form that the HTTP API takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub kind: Kind,
    /// The `source` of an event; empty for a row.
    pub source: String,
    pub id: String,
    pub json: String,
}

/// The item in a record, or `None` for a tombstone.
pub fn decode(topic: &str, record: &Record) -> Result<Option<Item>, Rejection> {
    read(topic, record).map_err(|detail| Rejection { reason: "UNREADABLE".to_owned(), detail })
}

fn read(topic: &str, record: &Record) -> Result<Option<Item>, String> {
    let media_type = String::from_utf8_lossy(record.header("content-type").unwrap_or_default()).to_ascii_lowercase();
    let media_type = media_type.split(';').next().unwrap_or_default().trim();
    let is_structured = media_type.starts_with("application/cloudevents");
    let has_attribute = |name: &str| name.get(..3).is_some_and(|prefix| prefix.eq_ignore_ascii_case("ce_"));
    let is_binary = !is_structured && record.headers.iter().any(|(name, _)| has_attribute(name));

    // In binary mode, a record without a value is an event without data.
    if record.value.is_none() && !is_binary {
        return Ok(None);
    }
    let text = text_of(record.value.as_deref().unwrap_or_default())?;
    if media_type.starts_with("application/cloudevents-batch") {
        return Err("the Kafka binding of CloudEvents has no batch mode; send one event per record".to_owned());
    }
    let is_json = media_type.is_empty() || media_type.ends_with("/json") || media_type.ends_with("+json");
    if (is_structured || is_binary) && !is_json && !text.is_empty() {
        return Err(format!("content-type '{media_type:.100}' is not supported; send JSON"));
    }

    let json = if is_binary { structured_form(record, text)? } else { text.to_owned() };
    let Members(members) = serde_json::from_str(&json).map_err(not_an_object)?;
    let member = |name: &str| members.iter().find(|(own, _)| own == name).map(|(_, value)| plain(value));
    let kind = if is_structured || is_binary || member("specversion").is_some() { Kind::Event } else { Kind::Row };
    let source = member("source").filter(|_| kind == Kind::Event).unwrap_or_default();
    let (id, json) = match member("id").filter(|id| !id.is_empty()) {
        Some(id) => (id, json),
        None => {
            let id = record.derived_id(topic);
            let json = with_id(&members, &id);
            (id, json)
        }
    };
    check_size(json.len())?;
    Ok(Some(Item { kind, source, id, json }))
}

fn text_of(value: &[u8]) -> Result<&str, String> {
    check_size(value.len())?;
    if value.first() == Some(&0) {
        return Err("the value starts with a zero byte, as in a schema registry's format; send plain JSON".to_owned());
    }
    let text = str::from_utf8(value).map_err(|error| format!("the value is not UTF-8: {error}; send JSON"))?;
    Ok(text.trim_start_matches('\u{feff}').trim_ascii())
}

fn check_size(bytes: usize) -> Result<(), String> {
    let why = || format!("the record has {bytes} bytes, but the limit is {ITEM_BYTES_MAX}; send only the usage fields");
    (bytes <= ITEM_BYTES_MAX).then_some(()).ok_or_else(why)
}

fn not_an_object(error: serde_json::Error) -> String {
    format!("the value is not one JSON object: {:.200}", error.to_string())
}

/// An event in binary mode as a JSON object. Unlike HTTP headers, Kafka headers are not percent-encoded.
fn structured_form(record: &Record, data: &str) -> Result<String, String> {
    let mut members = Vec::new();
    for name in ATTRIBUTES {
        if let Some(value) = record.header(&format!("ce_{name}")) {
            let value = str::from_utf8(value).map_err(|_| format!("the header ce_{name} is not UTF-8"))?;
            members.push(format!("\"{name}\":{}", quoted(value)));
        }
    }
    if !data.is_empty() {
        // Checked by itself, so that it cannot add attributes to the event around it.
        let data: &RawValue = serde_json::from_str(data).map_err(not_an_object)?;
        members.push(format!("\"data\":{data}"));
    }
    Ok(format!("{{{}}}", members.join(",")))
}

/// The object with this id in place of an absent, null or empty one.
fn with_id(members: &[(String, &RawValue)], id: &str) -> String {
    let others = members.iter().filter(|(name, value)| name != "id" || !plain(value).is_empty());
    let others: String = others.map(|(name, value)| format!(",{}:{value}", quoted(name))).collect();
    format!("{{\"id\":{}{others}}}", quoted(id))
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The text of a string, nothing for null, and any other value as it was written.
fn plain(value: &RawValue) -> String {
    serde_json::from_str::<Option<String>>(value.get()).map_or_else(|_| value.to_string(), Option::unwrap_or_default)
}

/// The members of an object in their order. A map would hide a repeated name, which the node rejects.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut members: M) -> Result<Self, M::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STRUCTURED: (&str, &str) = ("Content-Type", "application/cloudevents+json; charset=UTF-8");
    const VERSION: (&str, &str) = ("ce_specversion", "1.0");

    /// `ID` stands for the derived id.
    fn outcome(headers: &[(&str, &str)], value: Option<&[u8]>) -> String {
        let headers = headers.iter().map(|(name, value)| (name.to_string(), Some(value.as_bytes().to_vec()))).collect();
        let record = Record { headers, value: value.map(<[u8]>::to_vec), ..Record::default() };
        match decode("t", &record) {
            Ok(Some(item)) => format!("{:?} {}", item.kind, item.json.replace(&record.derived_id("t"), "ID")),
            Ok(None) => "tombstone".to_owned(),
            Err(rejection) => rejection.detail,
        }
    }

    #[test]
    fn records_become_events_and_rows() {
        let check = |headers: &[(&str, &str)], value: &str, expected: &str| {
            assert_eq!(outcome(headers, Some(value.as_bytes())), expected);
        };
        check(&[], "\u{feff} {\"id\": 7}\n", r#"Row {"id": 7}"#);
        check(&[], r#"{"quantity":9007199254740993.10}"#, r#"Row {"id":"ID","quantity":9007199254740993.10}"#);
        check(&[], r#"{"a":1,"id":null,"a":2}"#, r#"Row {"id":"ID","a":1,"a":2}"#);
        check(&[], r#"{"specversion":"1.0","id":""}"#, r#"Event {"id":"ID","specversion":"1.0"}"#);
        check(&[STRUCTURED, ("ce_id", "other")], r#"{"id":"a"}"#, r#"Event {"id":"a"}"#);
        let expected = r#"Event {"specversion":"1.0","id":"a%20\"","data":{"quantity":0.10}}"#;
        check(&[("ce_id", "a%20\""), VERSION, ("ce_extension", "x")], r#"{"quantity":0.10}"#, expected);

        assert_eq!(outcome(&[], None), "tombstone");
        assert_eq!(outcome(&[STRUCTURED], None), "tombstone");
        assert_eq!(outcome(&[VERSION], None), r#"Event {"id":"ID","specversion":"1.0"}"#);
    }

    #[test]
    fn unreadable_records_say_why() {
        let check = |headers: &[(&str, &str)], value: &[u8], expected: &str| {
            let detail = outcome(headers, Some(value));
            assert!(detail.contains(expected), "{detail}");
        };
        for value in ["", "[{}]", "{},{}", "{\"a\":", "12"] {
            check(&[], value.as_bytes(), "not one JSON object");
        }
        check(&[VERSION], br#"{},"subject":"other""#, "not one JSON object");
        check(&[], b"{\"a\":\"\xff\"}", "not UTF-8");
        check(&[], b"\0\0\0\0\x01{}", "schema registry");
        check(&[], &vec![b' '; ITEM_BYTES_MAX + 1], "the limit is");
        check(&[VERSION, ("ce_id", &"\u{1}".repeat(ITEM_BYTES_MAX / 2))], b"{}", "the limit is");
        check(&[VERSION, ("content-type", "text/xml")], b"{}", "'text/xml' is not supported");
        check(&[("content-type", "application/cloudevents-batch+json")], b"[]", "no batch mode");
    }
}
