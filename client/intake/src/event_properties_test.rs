//! The properties of events, from their JSON to the packed batch.

use std::sync::Arc;

use reckoner_core::base::id::{ProducerId, Slot};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::segment::{Batch, FORMAT};
use reckoner_sdk::batch::buffer::RecordBuffer;
use serde_json::json;

use crate::cloud_events::batched;
use crate::event_parts::split;
use crate::events::Events;
use crate::packing::{RoutedRecord, Share, pack};
use crate::records::Records as _;

fn catalogue() -> Catalogue {
    let document = json!({
        "kind": "Catalogue", "name": "c", "currency": "USD", "effective": "2026-09",
        "meters": [
            {"id": "tokens", "service": "llm", "usage_type": "tokens", "attributes": ["model"]},
            {"id": "seconds", "service": "llm", "usage_type": "seconds", "scale": 1, "round": "half_up"},
            {"id": "users", "service": "llm", "usage_type": "users", "aggregation": "unique", "of": "quantity"},
            {"id": "pings", "service": "llm", "usage_type": "pings", "archive": false},
        ],
        "skus": [{"id": "tokens", "match": {"usage_type": "tokens"}, "unit": "tokens", "rate": "1"}],
    });
    Catalogue::compile(&CatalogueDocument::from_json(document.to_string().as_bytes()).unwrap()).unwrap()
}

/// Packs events, each with its meter and its `data`.
fn batches(events: &[(&str, &str)], is_recording: bool) -> Result<Vec<Vec<u8>>, Refusal> {
    let head = r#""specversion":"1.0","id":"a","source":"p","subject":"acme","time":"2026-09-04T00:00:00Z""#;
    let texts = events.iter().map(|(meter, data)| format!(r#"{{{head},"type":"{meter}","data":{data}}}"#));
    let text = format!("[{}]", Vec::from_iter(texts).join(","));
    let mut events = Events::new(split(batched(&text).unwrap(), usize::MAX).0, false);
    events.keep_properties(is_recording);

    let (catalogue, mut buffer, mut records) = (catalogue(), RecordBuffer::default(), Vec::new());
    for at in 0..events.count() {
        // A retry reads an event again, and must find its properties where they are.
        let first = events.body(at, &catalogue, &mut buffer)?.record;
        let record = events.body(at, &catalogue, &mut buffer)?.record;
        assert!(std::ptr::eq(buffer.properties(first.properties), buffer.properties(record.properties)));
        let producer = ProducerId::new("p").unwrap();
        records.push(RoutedRecord { at: at as u32, slot: Slot(1), scale: 0, quantity: 1, producer, record });
    }
    Ok(pack(&[Share { buffer: Arc::new(buffer), records }]).iter().map(|batch| batch.bytes.to_vec()).collect())
}

fn properties(events: &[(&str, &str)]) -> Vec<String> {
    let batches = batches(events, true).unwrap();
    let segments = batches.iter().flat_map(|bytes| Batch::read(bytes).unwrap().segments);
    let all = segments.flat_map(|segment| segment.properties.into_iter().flatten());
    all.map(|bytes| String::from_utf8(bytes.to_vec()).unwrap()).collect()
}

#[test]
fn members_that_the_log_would_lose_are_properties() {
    for (meter, data, expected) in [
        ("tokens", r#"{"quantity":5,"model":"m","region":"eu"}"#, &[][..]),
        ("tokens", r#"{"quantity":5, "a" : 1.50, "b":{"c": [1e3,null]}}"#, &[r#"{"a":1.50,"b":{"c": [1e3,null]}}"#]),
        ("tokens", r#"{"quantity":5,"\"é\n":true,"a":1,"a":2}"#, &[r#"{"\"é\n":true,"a":1,"a":2}"#]),
        ("tokens", r#"{"quantity":5,"cut":"a\ud83d"}"#, &[r#"{"cut":"a\ufffd"}"#]),
        (
            "tokens",
            r#"{"quantity":5,"a":1,"properties":{ "model":"m","region":2 }}"#,
            &[r#"{"a":1,"model":"m","region":2}"#],
        ),
        ("tokens", r#"{"quantity":5,"properties":{ }}"#, &[]),
        ("tokens", r#"{"quantity":5,"properties":"few"}"#, &[r#"{"properties":"few"}"#]),
        ("users", r#"{"quantity":"usr_1","a":1}"#, &[r#"{"a":1,"quantity":"usr_1"}"#]),
        ("users", r#"{"quantity":1.10}"#, &[r#"{"quantity":1.10}"#]),
        ("seconds", r#"{"quantity":1.25}"#, &[r#"{"quantity":1.25}"#]),
        ("seconds", r#"{"quantity":1.2}"#, &[]),
        ("pings", r#"{"quantity":5,"a":1}"#, &[]),
        (
            "x",
            r#"{"quantity":{"tokens":5,"pings":1,"users":"u"},"model":"m"}"#,
            &["", "", r#"{"model":"m","quantity":"u"}"#],
        ),
    ] {
        assert_eq!(properties(&[(meter, data)]), expected, "{data}");
    }
}

/// `data` whose properties have so many bytes.
fn data_of(bytes: usize) -> String {
    format!(r#"{{"quantity":1,"a":"{}"}}"#, "x".repeat(bytes - r#"{"a":""}"#.len()))
}

#[test]
fn only_an_archive_limits_the_size_of_data() {
    let data = data_of(4_097);
    let detail = batches(&[("tokens", &data)], true).unwrap_err().detail;
    assert!(detail.contains("4097 bytes as JSON, but the limit is 4096"), "{detail}");
    assert_eq!(batches(&[("pings", &data)], true).unwrap()[0][0], FORMAT);
    assert_eq!(batches(&[("tokens", &data)], false), batches(&[("tokens", r#"{"quantity":1}"#)], false));
}

#[test]
fn large_properties_are_spread_over_valid_batches() {
    let all = properties(&vec![("tokens", data_of(4_096).as_str()); 2_500]);
    assert!(all.len() == 2_500 && all.iter().all(|json| json.len() == 4_096));
}
