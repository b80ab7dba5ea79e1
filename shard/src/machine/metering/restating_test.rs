//! Restated totals replace each other, in open and in closed cycles.

use reckoner_core::usage::segment_writer::{HeadMode, Writer};

use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::*;

/// Sends the export of a day in 2024. Each row is a day and its total.
fn restate(shard: &mut TestShard, (producer, meter): (&str, &str), as_of: &str, totals: &[(&str, i128)]) -> String {
    let row = |(number, (day, quantity)): (u64, &(&str, i128))| Row {
        number,
        key: key("a", meter),
        scale: if meter == "bytes" { 0 } else { 12 },
        quantity: *quantity,
        start: time(&format!("2024-{day}")),
        corrects: false,
    };
    let (mut writer, rows) =
        (Writer::of_totals(time(&format!("2024-{as_of}"))), Vec::from_iter((0..).zip(totals).map(row)));
    write(&mut writer, "acme", producer, HeadMode::ById, &rows);
    words(&shard.push(writer), 0, rows.len())
}

const BYTES: (&str, &str) = ("p", "bytes");

fn september(shard: &mut TestShard) -> i128 {
    shard.value("acme", "2024-09", &key("a", "bytes")).0
}

#[test]
fn a_newer_export_replaces_an_older_one_but_not_the_reverse() {
    let mut store = TestBillStore::new(None);
    let (older, newer) = ([("09-01", 1_000), ("09-03", 200)], [("09-01", 1_000), ("09-03", 500), ("09-04", 300)]);
    assert_eq!(restate(&mut store.shard, BYTES, "09-03", &older), "2 accepted");
    store.restart();
    let shard = &mut store.shard;
    assert_eq!(restate(shard, BYTES, "09-04", &newer), "1 duplicate, 2 accepted");
    assert_eq!(restate(shard, BYTES, "09-04", &newer), "3 duplicate");
    assert_eq!(restate(shard, BYTES, "09-03", &older), "1 duplicate, 1 VERSION_CONFLICT");
    assert_eq!(restate(shard, BYTES, "09-03", &[("09-01", 5_000)]), "1 VERSION_CONFLICT");
    assert_eq!(september(shard), 1_000 + 500 + 300);

    // At the same time, only a higher total is newer. Another producer has totals of its own.
    assert_eq!(restate(shard, BYTES, "09-04", &[("09-04", 350), ("09-03", 499)]), "1 accepted, 1 VERSION_CONFLICT");
    assert_eq!(
        restate(shard, BYTES, "09-05", &[("09-03", 0), ("09-04", -1_001)]),
        "1 accepted, 1 CORRECTION_TOO_LARGE"
    );
    assert_eq!(restate(shard, ("q", "bytes"), "09-01", &[("09-01", 7)]), "1 accepted");
    assert_eq!(september(shard), 1_000 + 350 + 7);
}

#[test]
fn a_closed_cycle_is_corrected_until_its_totals_are_forgotten() {
    let mut store = TestBillStore::new(None);
    assert_eq!(restate(&mut store.shard, BYTES, "09-30", &[("09-30", 900)]), "1 accepted");
    assert_eq!(store.close("2024-09"), money(&["9"]));
    assert_eq!(restate(&mut store.shard, BYTES, "10-02", &[("09-30", 700)]), "1 late");
    assert_eq!(store.correct("2024-09"), money(&["-2"]));

    store.close("2024-10");
    assert_eq!(restate(&mut store.shard, BYTES, "11-02", &[("09-30", 700)]), "1 duplicate");
    store.close("2024-11");
    store.close("2024-12");
    assert_eq!(restate(&mut store.shard, BYTES, "12-31", &[("12-01", 1), ("09-30", 700)]), "1 late, 1 CYCLE_CLOSED");
    let view = store.shard.state.view();
    assert_eq!(view.slots.values().map(|slot| slot.last_totals.iter().count()).sum::<usize>(), 1);
}

#[test]
fn a_rejected_total_is_not_remembered() {
    let mut shard = TestShard::acme();
    assert_eq!(restate(&mut shard, ("p", "calls"), "09-01", &[("09-01", 1)]), "1 INVALID_VALUE");
    for _ in 0..2 {
        assert_eq!(restate(&mut shard, BYTES, "09-01", &[("08-31", 1)]), "1 TOO_EARLY");
    }
}

#[test]
fn totals_wait_for_the_upgrade() {
    let mut shard = TestShard::under(1, 1 << 20);
    assert_eq!(restate(&mut shard, BYTES, "09-01", &[("09-01", 1)]), "batch: MALFORMED");
}
