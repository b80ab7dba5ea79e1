//! Ids that move to disk: they stay recognised through snapshots, slot moves and the upgrade, and expire in time.

use std::collections::BTreeSet;

use proptest::prelude::*;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::{DAY, HOUR, Timestamp};
use reckoner_core::usage::ids::ID_BYTES;
use reckoner_core::usage::segment_writer::{HeadMode, Writer};

use crate::machine::command::{Command, Done, UsageNotes};
use crate::machine::moves::slot_migration_test::{empty, move_all, restore};
use crate::machine::tests::support::test_shard::*;

const CUSTOMERS: [&str; 3] = ["acme", "globex", "initech"];

/// Three customers, and memory for so many ids.
fn shard_under(version: u32, ids: u64) -> TestShard {
    let mut shard = TestShard::under(version, ids * ID_BYTES);
    for customer in CUSTOMERS {
        shard.put(customer, "").unwrap();
    }
    shard
}

/// Records of quantity 1 with these ids. Record `n` is dated `n` minutes after the start of 2024-09-09.
fn records(customer: &str, numbers: impl IntoIterator<Item = u64>) -> Vec<Row> {
    let row = |number: u64| Row {
        start: Timestamp(time("2024-09-09").0 + number as i64 * HOUR / 60),
        ..rows(customer, number, &[1]).remove(0)
    };
    numbers.into_iter().map(row).collect()
}

fn send(shard: &mut TestShard, customer: &str, numbers: impl IntoIterator<Item = u64>) -> String {
    shard.send(customer, "p", HeadMode::ById, &records(customer, numbers))
}

fn batch(segments: &[(&str, Vec<Row>)]) -> Vec<u8> {
    let mut writer = Writer::new();
    segments.iter().for_each(|(customer, rows)| write(&mut writer, customer, "p", HeadMode::ById, rows));
    writer.finish()
}

fn on_disk(shard: &TestShard) -> u64 {
    shard.state.totals().ids_on_disk
}

fn counted(shard: &mut TestShard, customer: &str) -> u64 {
    shard.value(customer, "2024-09", &key(customer, "bytes")).1
}

fn move_with_files(from: &mut TestShard, to: &mut TestShard, id: u64, commit: bool) {
    move_all(from, to, id, commit);
    to.effects.extend(from.effects.iter().filter(|own| !to.effects.contains(own)).cloned().collect::<Vec<_>>());
}

#[test]
fn sealed_ids_are_recognised_and_late_records_count() {
    let mut shard = shard_under(MACHINE_VERSION, 4);
    assert_eq!(send(&mut shard, "acme", (0..20).map(|number| 2 * number)), "20 accepted");
    assert_eq!((on_disk(&shard), shard.state.totals().ids_bytes_used), (16, 4 * ID_BYTES));
    restore(&mut shard);
    assert_eq!(send(&mut shard, "acme", [0, 2, 1, 38]), "2 duplicate, 1 accepted, 1 duplicate");

    // Another customer or producer has ids of its own, and other content under a sealed id is rejected.
    assert_eq!(send(&mut shard, "globex", [0]), "1 accepted");
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &records("acme", [0])), "1 accepted");
    let other = [Row { quantity: 2, ..records("acme", [4]).remove(0) }];
    assert_eq!(shard.send("acme", "p", HeadMode::ById, &other), "1 ID_REUSED");
    assert_eq!(counted(&mut shard, "acme"), 22);
}

#[test]
fn an_id_on_disk_is_known_at_any_time_and_limits_its_corrections() {
    let mut shard = shard_under(MACHINE_VERSION, 4);
    send(&mut shard, "acme", 0..20);
    let retry = Row { start: records("acme", [500])[0].start, ..records("acme", [3]).remove(0) };
    assert_eq!(shard.send("acme", "p", HeadMode::ById, &[retry]), "1 ID_REUSED");

    // Record 0 is retracted, and moves to disk again.
    for (number, expected) in [(100, "1 accepted"), (200, "1 CORRECTION_TOO_LARGE")] {
        let correction = Row { quantity: -1, corrects: true, ..records("acme", [number]).remove(0) };
        assert_eq!(shard.send("acme", "p", HeadMode::ById, &[correction]), expected);
        (number + 1..number + 20).for_each(|number| drop(send(&mut shard, "acme", [number])));
    }
}

#[test]
fn a_counted_record_stays_a_duplicate_after_its_id_is_reused_for_another_time() {
    let mut shard = shard_under(3, 4);
    send(&mut shard, "acme", 0..20);
    let original = records("acme", [3]).remove(0);
    let reuse = Row { start: records("acme", [500])[0].start, ..original.clone() };
    assert_eq!(shard.send("acme", "p", HeadMode::ById, std::slice::from_ref(&reuse)), "1 accepted");

    // The second record is first in memory, and then in a run of its own.
    let retries = [original.clone(), reuse, Row { quantity: 2, ..original }];
    for numbers in [501..501, 501..520] {
        numbers.for_each(|number| drop(send(&mut shard, "acme", [number])));
        assert_eq!(shard.send("acme", "p", HeadMode::ById, &retries), "2 duplicate, 1 ID_REUSED");
    }
    assert_eq!(counted(&mut shard, "acme"), 20 + 1 + 19);
}

#[test]
fn a_search_that_a_newer_run_has_outdated_rejects_only_the_segments_concerned() {
    let mut shard = shard_under(MACHINE_VERSION, 4);
    send(&mut shard, "acme", 0..3);
    let bytes = batch(&[("acme", records("acme", [0])), ("globex", records("globex", [0]))]);
    let outdated = shard.search(&bytes);
    send(&mut shard, "acme", 3..10);

    let verdict = shard.push_noted(&UsageNotes { findings: outdated, ..UsageNotes::default() }, &bytes);
    assert_eq!([0, 1].map(|at| words(&verdict, at, 1)), ["whole: OUT_OF_ORDER", "1 accepted"]);
    let notes = UsageNotes { findings: shard.search(&bytes), only: vec![0], is_brief: true };
    let verdict = shard.push_noted(&notes, &bytes);
    assert_eq!((words(&verdict, 0, 1), verdict.segments.len()), ("1 duplicate".to_owned(), 1));
    assert_eq!((counted(&mut shard, "acme"), counted(&mut shard, "globex")), (10, 1));

    // Records that are newer than all sealed ids need no search.
    let verdict = shard.push_noted(&UsageNotes::default(), &batch(&[("acme", records("acme", [10]))]));
    assert_eq!(words(&verdict, 0, 1), "1 accepted");
}

#[test]
fn a_record_that_could_be_in_a_lost_run_is_rejected() {
    let mut shard = shard_under(MACHINE_VERSION, 4);
    send(&mut shard, "acme", 0..10);
    shard.effects.clear();
    assert_eq!(send(&mut shard, "acme", [0, 9, 10]), "1 ID_TOO_OLD, 1 duplicate, 1 accepted");
}

#[test]
fn a_quiet_customer_keeps_its_ids_in_memory_and_can_always_backfill() {
    let mut shard = shard_under(MACHINE_VERSION, 64);
    send(&mut shard, "globex", 100..105);
    (0..20).for_each(|part| drop(send(&mut shard, "acme", part * 50..(part + 1) * 50)));
    let moved = [Row { start: time("2024-09-20"), ..records("globex", [100]).remove(0) }];
    assert_eq!(shard.send("globex", "p", HeadMode::ById, &moved), "1 ID_REUSED");

    assert!(matches!(shard.ok(Command::ExpireIds { before: time("2024-12-01") }), Done::Count(1..)));
    assert_eq!(send(&mut shard, "globex", [100, 1]), "1 duplicate, 1 accepted");
    assert_eq!(send(&mut shard, "acme", [1]), "1 ID_TOO_OLD");
}

#[test]
fn ids_expire_after_both_their_sealing_and_their_usage_time() {
    let mut shard = shard_under(MACHINE_VERSION, 1);
    let (sealed_at, next_month) = (shard.stamp, 30 * 24 * 60);
    send(&mut shard, "acme", [10, 20, 30]);
    send(&mut shard, "globex", [next_month, next_month + 1, next_month + 2]);
    assert_eq!(shard.ok(Command::ExpireIds { before: sealed_at }), Done::Unchanged);
    assert_eq!(send(&mut shard, "acme", [10]), "1 duplicate");

    // The run with usage of next month stays, so it makes nothing too old.
    shard.stamp.0 += DAY;
    assert_eq!(shard.ok(Command::ExpireIds { before: shard.stamp }), Done::Count(1));
    restore(&mut shard);
    assert_eq!(
        send(&mut shard, "acme", [10, 15, 20, 30, 21]),
        "1 ID_TOO_OLD, 1 ID_TOO_OLD, 1 ID_TOO_OLD, 1 duplicate, 1 accepted"
    );
    assert_eq!(send(&mut shard, "globex", [next_month, 5]), "1 duplicate, 1 accepted");

    // A new producer has lost nothing, even after its own ids are sealed.
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &records("acme", 10..15)), "5 accepted");
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &records("acme", [10, 9])), "1 duplicate, 1 accepted");
}

#[test]
fn runs_follow_their_slots_there_and_back() {
    let (mut home, mut away) = (shard_under(MACHINE_VERSION, 4), empty(4 * ID_BYTES));
    send(&mut home, "acme", 0..10);
    move_with_files(&mut home, &mut away, 1, false);
    assert_eq!((on_disk(&home), on_disk(&away), send(&mut home, "acme", 0..10)), (6, 0, "10 duplicate".to_owned()));

    move_with_files(&mut home, &mut away, 2, true);
    assert_eq!((on_disk(&home), on_disk(&away)), (0, 6));
    assert_eq!(send(&mut away, "acme", 0..20), "10 duplicate, 10 accepted");

    // A search from before the slot came back has searched nothing.
    let bytes = batch(&[("acme", records("acme", [0]))]);
    let outdated = UsageNotes { findings: home.search(&bytes), ..UsageNotes::default() };
    move_with_files(&mut away, &mut home, 3, true);
    assert_eq!(words(&home.push_noted(&outdated, &bytes), 0, 1), "whole: OUT_OF_ORDER");
    assert_eq!((send(&mut home, "acme", 0..20), counted(&mut home, "acme")), ("20 duplicate".to_owned(), 20));
}

#[test]
fn the_upgrade_keeps_what_version_1_remembered_and_what_it_dropped() {
    let mut shard = shard_under(1, 4);
    send(&mut shard, "acme", [0, 70, 80, 130]);
    send(&mut shard, "acme", [140]);
    shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
    restore(&mut shard);
    assert_eq!(send(&mut shard, "acme", 200..210), "10 accepted");
    assert_eq!(on_disk(&shard), 10);
    assert_eq!(send(&mut shard, "acme", [0, 70, 80, 130, 140, 61]), "1 ID_TOO_OLD, 4 duplicate, 1 accepted");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn each_id_counts_once_whatever_moves_to_disk(
        room in 1_u64..80,
        steps in prop::collection::vec((0..CUSTOMERS.len(), prop::collection::vec(0_u64..150, 1..60), 0..12), 1..25),
    ) {
        let (mut shard, mut other) = (shard_under(MACHINE_VERSION, room), empty(room * ID_BYTES));
        let mut seen = BTreeSet::new();
        for (id, (customer, numbers, event)) in (1..).zip(steps) {
            let new = numbers.iter().filter(|number| seen.insert((customer, **number))).count() as u64;
            let before = counted(&mut shard, CUSTOMERS[customer]);
            let verdicts = send(&mut shard, CUSTOMERS[customer], numbers);
            prop_assert!(!verdicts.contains('_'), "{verdicts}");
            prop_assert_eq!(counted(&mut shard, CUSTOMERS[customer]), before + new);
            prop_assert!(shard.state.totals().ids_bytes_used <= (room + room / 8) * ID_BYTES);
            match event {
                0 => restore(&mut shard),
                1 => {
                    move_with_files(&mut shard, &mut other, id, true);
                    std::mem::swap(&mut shard, &mut other);
                }
                _ => (),
            }
        }
    }
}
