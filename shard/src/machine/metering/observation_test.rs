//! Meters that keep more than a sum, through the machine: the same state whatever the order and the cut of batches, in
//! snapshots, archives and the next cycle.

use proptest::prelude::*;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_rating::fold::fold;
use serde_json::json;

use crate::machine::encoding::snapshot::BadSnapshot;
use crate::machine::invoicing::archive::read_archive;
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

const TYPES: [&str; 7] = ["peak", "last", "users", "set", "change", "p95", "each"];

fn catalogue_of_all() -> Catalogue {
    let meter = |name: &str, more: serde_json::Value| {
        let mut meter = json!({"id": name, "service": "s", "usage_type": name});
        meter.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        meter
    };
    let document = json!({
        "kind": "Catalogue", "name": "c", "currency": "USD", "effective": "2024-09",
        "meters": [
            json!({"id": "bytes", "service": "s", "usage_type": "bytes", "scale": 0, "attributes": ["class"]}),
            json!({"id": "fine", "service": "s", "usage_type": "fine"}),
            json!({"id": "calls", "service": "s", "usage_type": "calls", "aggregation": "count"}),
            json!({"id": "hours", "service": "s", "usage_type": "hours", "scale": 2, "bucket": "hour"}),
            json!({"id": "days", "service": "s", "usage_type": "days", "scale": 2, "bucket": "day"}),
            meter("peak", json!({"aggregation": "maximum", "bucket": "day", "scale": 0})),
            meter("each", json!({"keep_records": true, "scale": 0})),
            meter("last", json!({"aggregation": "latest", "scale": 0})),
            meter("users", json!({"aggregation": "unique", "of": "quantity"})),
            meter("set", json!({"aggregation": "time_weighted", "level": {"carry": true}, "scale": 0})),
            meter("change", json!({"aggregation": "time_weighted", "level": {"records": "change", "carry": true}, "scale": 0})),
            meter("added", json!({"aggregation": "time_weighted", "level": {"records": "share"}, "scale": 0})),
            meter("p95", json!({"aggregation": "percentile_95", "bucket": "five_minutes", "scale": 0})),
        ],
        "skus": [{"id": "all", "match": {}, "unit": "units", "rate": "1"}],
    });
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap_or_else(|problems| panic!("{problems:#?}"))
}

/// `acme` with all kinds of meters.
pub(in crate::machine) fn shard() -> TestShard {
    let mut shard = TestShard::acme();
    shard.activate(catalogue_of_all(), 2).unwrap();
    shard
}

fn row(number: u64, account: &str, usage_type: &str, quantity: i128, start: &str) -> Row {
    Row { number, key: key(account, usage_type), scale: 0, quantity, start: time(start), corrects: false }
}

/// What a cycle would be billed: each line's account, SKU quantity and amount.
fn billed_now(shard: &mut TestShard, cycle_name: &str) -> Vec<String> {
    billed_to(shard, "acme", cycle_name)
}

/// The same of another hierarchy.
pub(in crate::machine) fn billed_to(shard: &mut TestShard, root: &str, cycle_name: &str) -> Vec<String> {
    let source = shard.state.view().fold_source(&account(root), cycle(cycle_name), &shard.blobs).unwrap();
    let bodies = fold(&source.input()).unwrap();
    let shown = bodies.iter().flat_map(|body| {
        body.lines.iter().filter_map(|line| {
            let item = body.item(line)?;
            let (who, what) = (&item.series.account, &item.series.usage_type);
            Some(format!("{who} {what} {}", line.quantity.unwrap_or_default()))
        })
    });
    shown.collect()
}

fn restored(shard: &mut TestShard) -> Result<State, BadSnapshot> {
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    State::restore(parts)
}

#[test]
fn every_kind_is_kept_restored_and_archived() {
    let mut shard = shard();
    let rows = [
        row(1, "a", "peak", 4, "2024-09-10"),
        row(2, "a", "peak", 9, "2024-09-10T01:00:00Z"),
        row(3, "b", "peak", 3, "2024-09-11"),
        row(4, "a", "last", 5, "2024-09-12"),
        row(5, "a", "last", 2, "2024-09-11"),
        row(6, "a", "users", 77, "2024-09-11"),
        row(7, "a", "users", 77, "2024-09-12"),
        row(8, "b", "users", 78, "2024-09-12"),
        row(9, "a", "set", 30, "2024-09-21"),
        row(10, "b", "change", 60, "2024-09-16"),
        row(11, "b", "change", -30, "2024-09-21"),
        row(12, "a", "each", 7, "2024-09-21"),
        row(13, "a", "each", 3, "2024-09-21"),
        row(14, "a", "each", 4, "2024-09-20"),
    ];
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: None }, &rows), "14 accepted");

    // Both peaks: 9 together on the 10th; alone 9 and 3, so 9/12 and 3/12 of it. Levels: 30 * 10/30; 60 * 5/30 + 30 *
    // 10/30.
    let expected =
        ["a each 14", "a peak 6.75", "a users 1", "a last 5", "a set 10", "b change 20", "b peak 2.25", "b users 1"];
    let mut found = billed_now(&mut shard, "2024-09");
    found.sort();
    let mut sorted = expected.map(str::to_owned);
    sorted.sort();
    assert_eq!(found, sorted);
    let mut copy = restored(&mut shard).unwrap();
    assert_eq!(copy.hash(), shard.state.hash());

    // What is kept goes with the cycle, and levels begin the next one: 30, and 30.
    let root = account("acme");
    let before = billed_now(&mut shard, "2024-10");
    assert_eq!(before, ["a set 30", "b change 30"]);
    shard.stamp = time("2024-10-02");
    shard.ok(crate::machine::command::Command::Cut { root: root.clone(), cycle: cycle("2024-09"), manual: true });
    let frozen = shard.state.view().fold_source(&root, cycle("2024-09"), &shard.blobs).unwrap();
    let archive = shard.state.view().archive(&root, cycle("2024-09")).unwrap();
    assert_eq!(read_archive(&archive, &frozen.catalogue).unwrap(), frozen.counters);

    // Late: the level of October is 40 now, September's counters stay.
    let late = [row(15, "b", "change", 10, "2024-09-25")];
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: Some(14) }, &late), "1 late");
    assert_eq!(billed_now(&mut shard, "2024-10"), ["a set 30", "b change 40"]);
    assert_eq!(
        shard.state.view().fold_source(&root, cycle("2024-09"), &shard.blobs).unwrap().counters,
        frozen.counters
    );
    shard.ok(billed(&root, cycle("2024-09"), 1));
    assert_eq!(billed_now(&mut shard, "2024-10"), ["a set 30", "b change 40"]);
    assert_eq!(restored(&mut shard).unwrap().hash(), shard.state.hash());
}

#[test]
fn such_meters_refuse_what_they_could_not_take_back() {
    let mut shard = shard();
    let mut rows = vec![
        row(1, "a", "peak", -1, "2024-09-10"),
        row(2, "a", "last", -1, "2024-09-10"),
        row(3, "a", "set", -1, "2024-09-10"),
        row(4, "a", "change", -1, "2024-09-10"),
        row(5, "a", "users", -1, "2024-09-10"),
    ];
    let mode = HeadMode::Sequenced { epoch: 1, previous: None };
    assert_eq!(
        shard.send("acme", "p", mode, &rows),
        "1 NEGATIVE_QUANTITY, 1 NEGATIVE_QUANTITY, 1 NEGATIVE_QUANTITY, 1 accepted, 1 NEGATIVE_QUANTITY"
    );
    rows.iter_mut().for_each(|row| row.corrects = true);
    assert_eq!(
        shard.send("acme", "q", HeadMode::Sequenced { epoch: 1, previous: None }, &rows),
        "1 INVALID_VALUE, 1 INVALID_VALUE, 1 INVALID_VALUE, 1 INVALID_VALUE, 1 CORRECTION_TOO_LARGE"
    );
}

#[test]
fn a_share_of_the_cycle_comes_with_its_record() {
    let mut shard = shard();
    let mut push = |number: u64, quantity: i128, share: Option<&str>| {
        let mut writer = Writer::new();
        let mode = HeadMode::Sequenced { epoch: 1, previous: number.checked_sub(1).filter(|previous| *previous > 0) };
        writer.segment(&Head { slot: slot_of("acme"), generation: 0, producer: "p", mode });
        let (series, start) = (writer.define(&key("a", "added"), 0), time("2024-09-16"));
        let amount = share.map(|share| share.parse::<Money>().unwrap().0);
        writer.push(&PackedRecord { series, number, id: b"", quantity, start, end: None, amount, corrects: b"" });
        words(&shard.push(writer), 0, 1)
    };
    assert_eq!(push(1, 40, Some("0.25")), "1 accepted");
    assert_eq!(push(2, 6, None), "1 accepted");
    assert_eq!(push(3, 1, Some("1.1")), "1 INVALID_VALUE");
    assert_eq!(push(4, 1, Some("-0.1")), "1 INVALID_VALUE");
    assert_eq!(push(5, -1, Some("0.1")), "1 NEGATIVE_QUANTITY");
    // 40 x 0.25, and 6 for the 15 of 30 days that are left.
    assert_eq!(billed_now(&mut shard, "2024-09"), ["a added 13"]);
    assert_eq!(restored(&mut shard).unwrap().hash(), shard.state.hash());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// The same records by id, in any order and cut into batches anywhere, make the same counters and the same bill.
    #[test]
    fn batches_in_any_order_make_the_same_state(
        drawn in prop::collection::vec((0usize..7, 0usize..2, 0i128..5, 0i64..600), 1..24),
        cut in 0usize..24, turn in 0usize..24,
    ) {
        let rows: Vec<Row> = drawn.iter().enumerate().map(|(index, (kind, who, quantity, hour))| {
            let mut row = row(index as u64, ["a", "b"][*who], TYPES[*kind], *quantity, "2024-09-01");
            row.start = Timestamp(row.start.0 + hour * reckoner_core::base::time::HOUR);
            row
        }).collect();
        let run = |rows: &[Row], cut: usize| {
            let mut shard = shard();
            // The series in one order, so that their numbers agree.
            let mut definitions = reckoner_core::usage::segment_writer::Writer::new();
            let head = reckoner_core::usage::segment_writer::Head { slot: reckoner_core::placement::slot_of("acme"), generation: 0, producer: "p", mode: HeadMode::ById };
            definitions.segment(&head);
            for name in TYPES {
                for who in ["a", "b"] {
                    definitions.define(&key(who, name), 0);
                }
            }
            shard.push(definitions);
            for part in [&rows[..cut], &rows[cut..]] {
                if !part.is_empty() {
                    assert_eq!(shard.send("acme", "p", HeadMode::ById, part), format!("{} accepted", part.len()));
                }
            }
            let counters = shard.state.view().fold_source(&account("acme"), cycle("2024-09"), &shard.blobs).unwrap().counters;
            (counters, billed_now(&mut shard, "2024-09"))
        };
        let first = run(&rows, 0);
        let mut other = rows.clone();
        let middle = turn % rows.len();
        other.rotate_left(middle);
        other.reverse();
        prop_assert_eq!(first, run(&other, cut % rows.len()));
    }
}
