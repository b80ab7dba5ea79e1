//! A meter gains an attribute or a finer bucket from October, and September is counted and billed as before.

use reckoner_core::base::refusal::Reason;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::series::SeriesKey;
use serde_json::{Value, json};

use super::record::{check_kind, id_reused};
use crate::machine::command::{Command, Done};
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::*;

/// A catalogue whose meter `m` has these fields. A unit costs 1.
fn prices(effective: &str, fields: &[&Value]) -> CatalogueDocument {
    let mut own = document(effective, "1", &["m"]);
    own["skus"][0]["match"]["usage_type"] = json!("m");
    own["meters"][5].as_object_mut().unwrap().extend(fields.iter().flat_map(|own| own.as_object().unwrap().clone()));
    serde_json::from_value(own).unwrap()
}

fn version(effective: &str, fields: &[&Value]) -> Catalogue {
    Catalogue::compile(&prices(effective, fields)).unwrap()
}

fn store_with(meter: &Value) -> TestBillStore {
    let mut store = TestBillStore::new(None);
    store.shard.activate(version("2024-09", &[meter]), 2).unwrap();
    store
}

fn row(number: u64, at: &str, quantity: i128, speed: Option<&str>) -> Row {
    let attributes = Vec::from_iter(speed.map(|own| ("speed".to_owned(), own.to_owned())));
    let key = SeriesKey::new(account("a"), "s", "m", "", "", attributes);
    Row { number, key, scale: 0, quantity, start: time(at), corrects: quantity < 0 }
}

fn send(store: &mut TestBillStore, rows: &[Row]) -> String {
    store.shard.send("acme", "ids", HeadMode::ById, rows)
}

/// The number of attributes, the bucket and the quantity of each counter.
fn counters(store: &mut TestBillStore, month: &str) -> Vec<(usize, Option<u16>, i128)> {
    let lines = store.shard.state.view().usage(&account("acme"), cycle(month)).unwrap();
    lines.iter().map(|line| (line.series.attributes.len(), line.bucket, line.value + line.late_value)).collect()
}

#[test]
fn each_cycle_is_counted_and_corrected_under_its_own_version() {
    let mut store = store_with(&json!({}));
    assert_eq!(send(&mut store, &[row(0, "2024-09-05", 900, None)]), "1 accepted");
    assert_eq!(send(&mut store, &[row(1, "2024-09-06", 50, Some("fast"))]), "1 UNKNOWN_ATTRIBUTE");
    store.shard.activate(version("2024-10", &[&json!({"attributes": ["speed"], "bucket": "day"})]), 3).unwrap();
    store.restart();

    let rows = [(0, "2024-09-05", 900), (1, "2024-09-06", 50), (2, "2024-10-03", 7), (3, "2024-09-07", -20)];
    let rows = rows.map(|(number, at, quantity)| row(number, at, quantity, Some("fast")));
    assert_eq!(send(&mut store, &rows), "1 duplicate, 3 accepted");
    assert_eq!(send(&mut store, &rows), "4 duplicate");
    assert_eq!(send(&mut store, &[row(4, "2024-10-05", 1, None)]), "1 accepted");
    assert_eq!(counters(&mut store, "2024-09"), [(0, None, 900 + 50 - 20)]);
    assert_eq!(counters(&mut store, "2024-10"), [(0, Some(4), 1), (1, Some(2), 7)]);

    assert_eq!(store.close("2024-09"), money(&["930"]));
    assert_eq!(store.close("2024-10"), money(&["8"]));
    assert_eq!(send(&mut store, &[row(5, "2024-09-20", -30, Some("fast")), row(6, "2024-09-21", 5, None)]), "2 late");
    assert_eq!(store.correct("2024-09"), money(&["-25"]));
}

#[test]
fn an_early_attribute_does_not_split_a_series() {
    for (aggregation, expected) in [("sum", "15"), ("maximum", "6"), ("latest", "4")] {
        let meter = json!({"aggregation": aggregation});
        let mut store = store_with(&meter);
        store.shard.activate(version("2024-10", &[&meter, &json!({"attributes": ["speed"]})]), 3).unwrap();

        // Numbered records of a known series take the fast path.
        let first = [row(1, "2024-10-01", 1, Some("fast")), row(2, "2024-09-01", 5, None)];
        let second = [row(3, "2024-09-02", 6, Some("fast")), row(4, "2024-09-03", 4, None)];
        for (previous, rows) in [(None, first), (Some(2), second)] {
            assert_eq!(store.shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous }, &rows), "2 accepted");
        }
        assert_eq!(counters(&mut store, "2024-09").len(), 1);
        assert_eq!(store.close("2024-09"), money(&[expected]));
    }
}

#[test]
fn a_record_is_spread_over_the_buckets_of_both_versions() {
    let meter = json!({"spread": "time"});
    let mut store = store_with(&meter);
    store.shard.activate(version("2024-10", &[&meter, &json!({"bucket": "day"})]), 3).unwrap();
    let mut writer = Writer::new();
    writer.segment(&Head { slot: home("acme"), generation: 0, producer: "ids", mode: HeadMode::ById });
    let (series, start, end) = (writer.define(&key("a", "m"), 0), time("2024-09-23"), Some(time("2024-10-03")));
    writer.push(&PackedRecord { series, number: 0, id: b"r", quantity: 15, start, end, amount: None, corrects: b"" });
    store.shard.push(writer);

    // 15 x 8 / 10 = 12. A day has 1.5, rounded down, and the last day gets the rest.
    assert_eq!(counters(&mut store, "2024-09"), [(0, None, 12)]);
    assert_eq!(counters(&mut store, "2024-10"), [(0, Some(0), 1), (0, Some(1), 2)]);
}

#[test]
fn a_change_needs_a_cycle_without_usage() {
    for bucket in ["month", "day"] {
        let mut store = store_with(&json!({"bucket": bucket}));
        let hourly = |effective| version(effective, &[&json!({"bucket": "hour"})]);
        let hold = |Catalogue { name, hash, effective, not_for, .. }| {
            let changed_meters = vec!["m".parse().unwrap()];
            Command::HoldCatalogue {
                name,
                hash,
                effective,
                stages: u32::MAX,
                not_for,
                changed_meters,
                waves: Box::default(),
                changes_from: None,
                holds: true,
            }
        };
        send(&mut store, &[row(1, "2024-09-03", 5, None)]);
        assert_eq!(store.shard.command(hold(hourly("2024-09"))), Err(Reason::EffectiveTooEarly));
        assert_eq!(store.shard.command(hold(hourly("2024-10"))), Ok(Done::Changed));

        // Only usage of the new version's cycles waits for the activation.
        store.restart();
        let october = |number, quantity| [row(number, "2024-10-03T05:00:00Z", quantity, None)];
        assert_eq!(send(&mut store, &october(2, 7)), "whole: CATALOGUE_CHANGING");
        assert_eq!(send(&mut store, &[row(3, "2024-09-30T23:59:59Z", 1, None)]), "1 accepted");
        assert_eq!(send(&mut store, &[Row { key: key("a", "bytes"), ..october(4, 1)[0].clone() }]), "1 accepted");

        // After the hold has expired, a record moves to the first hour of its day.
        store.shard.stamp = time("2024-09-12");
        assert_eq!(send(&mut store, &october(5, 9)), "1 accepted");
        store.shard.activate(hourly("2024-10"), 3).unwrap();
        assert_eq!(send(&mut store, &october(2, 7)), "1 accepted");
        store.restart();
        assert_eq!(counters(&mut store, "2024-10"), [(0, None, 1), (0, Some(48), 9), (0, Some(53), 7)]);
    }
}

#[test]
fn validation_and_the_shard_reject_the_same_changes() {
    let (speed, gauge) =
        (json!({"attributes": ["speed"]}), json!({"aggregation": "time_weighted", "level": {"carry": true}}));
    for (before, change, not_for, is_allowed) in [
        (&json!({}), &speed, None, true),
        (&json!({}), &speed, Some(account("acme")), false),
        (&gauge, &speed, None, false),
        (&speed, &json!({"attributes": ["class"]}), None, false),
        (&json!({"bucket": "hour"}), &json!({"bucket": "day"}), None, false),
    ] {
        let next = CatalogueDocument { not_for: Vec::from_iter(not_for), ..prices("2024-10", &[before, change]) };
        assert_eq!(version("2024-09", &[before]).check_successor(&next).is_empty(), is_allowed, "{change}");
        assert_eq!(store_with(before).shard.activate(Catalogue::compile(&next).unwrap(), 3).is_ok(), is_allowed);
    }

    let mut old = TestShard::under(1, 1 << 20);
    old.activate(version("2024-09", &[]), 2).unwrap();
    assert_eq!(old.activate(version("2024-10", &[&speed]), 3), Err(Reason::EffectiveTooEarly));
}

#[test]
fn a_correction_is_advised_only_where_it_is_accepted() {
    let meters = ["sum", "count", "maximum", "latest", "time_weighted"].map(|own| json!({"aggregation": own}));
    let shares = json!({"aggregation": "time_weighted", "level": {"records": "share"}});
    for meter in meters.iter().chain([&shares, &json!({"keep_records": true})]) {
        let mut store = store_with(meter);
        send(&mut store, &[row(1, "2024-09-03", 5, None)]);
        let view = store.shard.state.view();
        let own = view.meter_row(&account("acme"), &"m".parse().unwrap()).unwrap();
        for refusal in [check_kind(own, -2, false).unwrap_err(), id_reused(own)] {
            assert_eq!(refusal.detail.contains("`corrects`"), check_kind(own, -2, true).is_ok(), "{refusal}");
        }
    }
}
