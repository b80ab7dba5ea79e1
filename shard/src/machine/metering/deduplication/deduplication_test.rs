//! Usage that comes again: recognised by number or id, counted once, or refused without a trace.

use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment::Reference;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::verdict::NO_SERIES;

use crate::machine::command::*;
use crate::machine::moves::slot_migration_test::restore;
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

const SEQUENCED: HeadMode = HeadMode::Sequenced { epoch: 1, previous: None };

#[test]
fn repeats_are_recognised() {
    fn check(sends: &[(Option<u64>, u64, &[i128], &str)], expected: i128) {
        let mut shard = TestShard::acme();
        for (previous, first, quantities, verdict) in sends {
            assert_eq!(shard.sequence(*previous, *first, quantities), *verdict, "{sends:?} at {first}");
        }
        assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, expected, "{sends:?}");
    }
    check(&[(None, 1, &[1, 2, 4], "3 accepted"), (None, 1, &[1, 2, 4], "3 duplicate")], 7);
    // Cut otherwise: a part of what was sent and new ones behind it.
    check(&[(None, 1, &[1, 2, 4], "3 accepted"), (Some(1), 2, &[2, 4, 8], "2 duplicate, 1 accepted")], 15);
    check(&[(None, 1, &[1, 2, 4], "3 accepted"), (None, 1, &[1], "1 duplicate"), (Some(3), 4, &[8], "1 accepted")], 15);
    // In any order: what did not come yet is new.
    check(&[(None, 5, &[1], "1 accepted"), (None, 1, &[9, 9, 9, 9, 1, 2], "4 accepted, 1 duplicate, 1 accepted")], 39);
    check(&[(None, 1, &[1], "1 accepted"), (Some(2), 3, &[4], "1 accepted"), (Some(1), 2, &[2], "1 accepted")], 7);
    check(&[(Some(1), 2, &[2], "1 accepted"), (None, 1, &[1], "1 accepted"), (None, 1, &[1, 2], "2 duplicate")], 3);
    // A refused record leaves nothing: mended, it counts, and the others are duplicates as before.
    check(
        &[
            (None, 1, &[1, -2, 4], "1 accepted, 1 NEGATIVE_QUANTITY, 1 accepted"),
            (None, 1, &[1, -2, 4], "1 duplicate, 1 NEGATIVE_QUANTITY, 1 duplicate"),
            (None, 1, &[1, 2, 4], "1 duplicate, 1 accepted, 1 duplicate"),
            (None, 1, &[1, 2, 4], "3 duplicate"),
        ],
        7,
    );
    // Who lost count and begins with other records is told.
    check(&[(None, 1, &[1, 2], "2 accepted"), (None, 1, &[8], "1 ID_REUSED")], 3);
}

#[test]
fn numbers_may_leave_gaps() {
    let mut shard = TestShard::acme();
    let mut rows = rows("a", 1, &[1, 2, 4]);
    (rows[1].number, rows[2].number) = (5, 9);
    assert_eq!(shard.send("acme", "p", SEQUENCED, &rows), "3 accepted");
    assert_eq!(shard.sequence(None, 4, &[9, 9]), "2 duplicate");
    let mut later = rows.clone();
    (later[0].number, later[1].number, later[2].number) = (9, 20, 21);
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: Some(9) }, &later[1..]), "2 accepted");
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: Some(5) }, &later), "3 duplicate");
}

#[test]
fn callers_that_send_in_any_order_lose_nothing() {
    let mut shard = TestShard::acme();
    let send = |shard: &mut TestShard, first, quantities: &[i128]| {
        shard.send("acme", "p", HeadMode::Unordered { epoch: 1 }, &rows("a", first, quantities))
    };
    assert_eq!(send(&mut shard, 11, &[1; 10]), "10 accepted");
    assert_eq!(send(&mut shard, 1, &[1; 10]), "10 accepted");
    assert_eq!(send(&mut shard, 5, &[1; 20]), "16 duplicate, 4 accepted");
    assert_eq!(send(&mut shard, 40, &[1]), "1 accepted");
    assert_eq!(send(&mut shard, 30, &[1]), "1 accepted", "what lies between says nothing");
    // An old number with another record is told while it is remembered, and never counts.
    assert_eq!(send(&mut shard, 3, &[7]), "1 ID_REUSED");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 26);
}

#[test]
fn refused_usage_leaves_nothing_behind() {
    let mut shard = TestShard::acme();
    assert_eq!(shard.sequence(None, 1, &[1]), "1 accepted");
    shard.ok(Command::FenceProducer { producer: producer("new"), epoch: 1 });

    // But for the entry itself, the state is as it was.
    let tables = |shard: &mut TestShard| {
        let mut parts = Vec::new();
        shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
        parts.retain(|(section, _)| *section != crate::machine::encoding::snapshot::HEADER_SECTION);
        parts
    };
    let before = tables(&mut shard);

    // Each row has another defect.
    let bad = |change: &dyn Fn(&mut Row)| {
        let mut row = rows("a", 2, &[1]);
        change(&mut row[0]);
        row
    };
    let class = reckoner_core::usage::series::SeriesKey::new(
        account("a"),
        "s",
        "bytes",
        "new",
        "x",
        vec![("class".into(), "y".into())],
    );
    let refused = [
        bad(&|row| row.key = key("stranger", "bytes")),
        bad(&|row| row.key = key("a", "nothing")),
        bad(&|row| (row.key, row.quantity) = (class.clone(), -1)),
        bad(&|row| (row.key, row.start) = (key("b", "hours"), time("2023-01-01"))),
        bad(&|row| (row.key, row.quantity) = (key("b", "bytes"), i128::MAX)),
    ];

    // Every mode refuses every row, from new and known producers alike.
    for rows in &refused {
        for (producer, mode) in [
            ("new", SEQUENCED),
            ("new", HeadMode::Unordered { epoch: 1 }),
            ("ids", HeadMode::ById),
            ("p", HeadMode::Sequenced { epoch: 1, previous: Some(1) }),
        ] {
            let verdict = shard.send("acme", producer, mode, rows);
            assert!(verdict.starts_with("1 ") && verdict.to_uppercase() == verdict, "{verdict}: {:?}", rows[0]);
        }
    }
    assert_eq!(shard.send("nowhere", "new", SEQUENCED, &rows("a", 1, &[1])), "1 UNKNOWN_ACCOUNT");
    assert!(tables(&mut shard) == before, "a refusal moved something");
}

#[test]
fn an_account_that_joins_later_brings_what_was_refused_before() {
    let mut shard = TestShard::acme();
    // Number 2 went to the slot of its own account, which nobody knew; 3 moved the slot of acme past it.
    assert_eq!(shard.sequence(None, 1, &[1]), "1 accepted");
    assert_eq!(shard.send("team", "p", SEQUENCED, &rows("team", 2, &[2])), "1 UNKNOWN_ACCOUNT");
    assert_eq!(shard.sequence(Some(1), 3, &[4]), "1 accepted");
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"},{"id":"team"}]"#).unwrap();
    // Everything again, as a producer does that begins anew.
    let again = [rows("a", 1, &[1]), rows("team", 2, &[2]), rows("a", 3, &[4])].concat();
    assert_eq!(shard.send("acme", "p", SEQUENCED, &again), "1 duplicate, 1 accepted, 1 duplicate");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &again), "3 duplicate");
    assert_eq!(shard.value("acme", "2024-09", &key("team", "bytes")).0, 2);
}

#[test]
fn a_number_that_did_not_count_is_free_whatever_came_meanwhile() {
    // The account joins before the producer sends the next record.
    let mut shard = TestShard::acme();
    assert_eq!(shard.sequence(None, 1, &[1]), "1 accepted");
    assert_eq!(shard.send("team", "p", SEQUENCED, &rows("team", 2, &[2])), "1 UNKNOWN_ACCOUNT");
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"},{"id":"team"}]"#).unwrap();
    assert_eq!(shard.sequence(Some(1), 3, &[4]), "1 accepted");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &rows("team", 2, &[2])), "1 accepted");

    // Records around a refused one are sent again, in other cuts.
    let mut shard = TestShard::acme();
    assert_eq!(shard.sequence(None, 4, &[1, -1, 1]), "1 accepted, 1 NEGATIVE_QUANTITY, 1 accepted");
    assert_eq!(shard.sequence(Some(9), 10, &[1]), "1 accepted");
    assert_eq!(shard.sequence(None, 1, &[1, 1, 1]), "3 accepted");
    assert_eq!(shard.sequence(Some(3), 7, &[1, 1, 1]), "3 accepted");
    assert_eq!(shard.sequence(None, 5, &[1]), "1 accepted");
    assert_eq!(shard.sequence(None, 1, &[1, 1, 1, 1, 1, 1, 1, 1, 1, 1]), "10 duplicate");

    // An account that a file took away comes back.
    let mut shard = TestShard::acme();
    assert_eq!(shard.sequence(None, 1, &[1]), "1 accepted");
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    assert_eq!(shard.send("b", "p", SEQUENCED, &rows("b", 2, &[2])), "1 UNKNOWN_ACCOUNT");
    assert_eq!(shard.sequence(Some(1), 3, &[4]), "1 accepted");
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#).unwrap();
    assert_eq!(shard.send("acme", "p", SEQUENCED, &rows("b", 2, &[2])), "1 accepted");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &rows("b", 2, &[2])), "1 duplicate");
}

#[test]
fn an_account_that_gets_more_time_counts_nothing_twice() {
    let mut shard = TestShard::acme();
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"},{"id":"c","from":"2024-09-05"}]"#).unwrap();
    shard.stamp = time("2024-10-10");
    let mut october = rows("c", 1, &[1]);
    october[0].start = time("2024-10-05");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &october), "1 accepted");
    shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"},{"id":"c"}]"#).unwrap();
    assert_eq!(shard.send("acme", "p", SEQUENCED, &october), "1 duplicate");
}

#[test]
fn an_account_stays_where_it_was_counted_after_its_series_left() {
    let mut shard = TestShard::acme();
    let names: Vec<String> = (0..1_100).map(|name| format!("x{name}")).collect();
    let listed = |names: &[String]| {
        let rows: Vec<String> = names.iter().map(|name| format!(r#"{{"id":"{name}"}}"#)).collect();
        format!(r#","accounts":[{}]"#, rows.join(","))
    };
    shard.put("acme", &listed(&names)).unwrap();
    for (number, name) in (1..).step_by(2).zip(&names) {
        let mut both = rows(name, number, &[1, 1]);
        both[1].key = key(name, "calls");
        assert_eq!(shard.send("acme", "p", SEQUENCED, &both), "2 accepted");
    }
    let series =
        |shard: &TestShard| shard.state.slots.iter().flatten().map(|live| live.data.series.rows.len()).sum::<usize>();
    assert_eq!(series(&shard), 2_200);
    shard.stamp = time("2024-10-10");
    shard.close("acme", "2024-09");
    assert_eq!(series(&shard), 1_100);
    assert!(shard.put("acme", &listed(&names[1..])).is_err(), "what was billed has no account any more");
}

#[test]
fn only_the_epoch_that_was_opened_last_writes() {
    let mut shard = TestShard::acme();
    let fence = |shard: &mut TestShard, epoch| shard.ok(Command::FenceProducer { producer: producer("p"), epoch });
    let send = |shard: &mut TestShard, epoch, previous, first| {
        shard.send("acme", "p", HeadMode::Sequenced { epoch, previous }, &rows("a", first, &[1]))
    };
    fence(&mut shard, 2);
    assert_eq!(send(&mut shard, 2, None, 1), "1 accepted");
    assert_eq!(send(&mut shard, 1, Some(1), 2), "whole: STALE_EPOCH");
    assert_eq!(send(&mut shard, u64::MAX, Some(1), 2), "whole: UNKNOWN_EPOCH");
    assert_eq!((fence(&mut shard, 3), fence(&mut shard, 1)), (Done::Changed, Done::Unchanged));
    assert_eq!(send(&mut shard, 2, Some(1), 2), "whole: STALE_EPOCH");
    assert_eq!(send(&mut shard, 3, Some(1), 2), "1 accepted");
}

#[test]
fn a_correction_takes_back_at_most_what_was_counted() {
    let mut shard = TestShard::acme();
    let correct = |shard: &mut TestShard, number: u64, usage_type: &str, quantity: i128| {
        let mut row = rows("a", number, &[quantity]);
        (row[0].key, row[0].corrects) = (key("a", usage_type), true);
        shard.send("acme", "p", HeadMode::Unordered { epoch: 1 }, &row)
    };
    assert_eq!(shard.send("acme", "p", HeadMode::Unordered { epoch: 1 }, &rows("a", 1, &[120])), "1 accepted");
    assert_eq!(correct(&mut shard, 2, "bytes", -121), "1 CORRECTION_TOO_LARGE");
    assert_eq!(correct(&mut shard, 2, "bytes", -120), "1 accepted");
    assert_eq!(correct(&mut shard, 3, "calls", -1), "1 CORRECTION_TOO_LARGE");
    // By id, what is corrected must be of the same series while it is remembered.
    let mut first = rows("a", 0, &[50]);
    assert_eq!(shard.send("acme", "ids", HeadMode::ById, &first), "1 accepted");
    (first[0].number, first[0].quantity, first[0].corrects) = (9, -1, true);
    let of_b = Row { key: key("b", "bytes"), ..first[0].clone() };
    assert_eq!(shard.send("acme", "ids", HeadMode::ById, &[of_b]), "1 INVALID_VALUE");
    assert_eq!(shard.send("acme", "ids", HeadMode::ById, &first), "1 accepted");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 49);
}

#[test]
fn series_leave_with_the_months_that_used_them() {
    let mut shard = TestShard::acme();
    let resources = |from: u64, month: &str| -> Vec<Row> {
        let row = |number: u64| {
            let class = vec![("class".to_owned(), format!("vm-{number}"))];
            let key = reckoner_core::usage::series::SeriesKey::new(account("a"), "s", "bytes", "", "", class);
            Row { key, number, start: time(month), ..rows("a", number, &[1])[0].clone() }
        };
        (from..from + 2_000).map(row).collect()
    };
    assert_eq!(shard.sequence(None, 1, &[7]), "1 accepted");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &resources(10, "2024-09-11")), "2000 accepted");
    let july = resources(5_000, "2024-10-02");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &july[..500]), "500 accepted");
    let series =
        |shard: &TestShard| shard.state.slots[usize::from(home("acme").0)].as_ref().unwrap().data.series.rows.len();
    assert_eq!(series(&shard), 2_501);
    shard.stamp = time("2024-10-03");
    shard.generation = 78;
    shard.close("acme", "2024-09");
    assert_eq!(series(&shard), 500, "those of October");
    // What they are counted in goes on, under other numbers.
    assert_eq!(shard.value("acme", "2024-10", &july[3].key), (1, 1, 0, 0));
    assert_eq!(shard.send("acme", "p", SEQUENCED, &july[..501]), "500 duplicate, 1 accepted");
    let hash = shard.state.hash();
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    assert_eq!(State::restore(parts).unwrap().hash(), hash);
}

#[test]
fn usage_of_today_counts_while_older_months_wait_for_their_close() {
    let mut shard = TestShard::acme();
    let send = |shard: &mut TestShard, number: u64, start: &str| {
        let row = Row { start: time(start), ..rows("a", number, &[1])[0].clone() };
        shard.send("acme", "p", HeadMode::Unordered { epoch: 1 }, &[row])
    };
    assert_eq!(send(&mut shard, 1, "2025-03-02"), "1 TOO_FAR_AHEAD", "it lies in the future");
    shard.stamp = time("2025-03-02");
    assert_eq!(send(&mut shard, 1, "2025-03-02"), "1 accepted");
    assert_eq!(send(&mut shard, 2, "2024-09-02"), "1 accepted");
    assert_eq!(shard.value("acme", "2025-03", &key("a", "bytes")).0, 1);
    shard.stamp = time("2029-01-01");
    assert_eq!(send(&mut shard, 3, "2029-01-01"), "1 TOO_FAR_AHEAD", "too many months wait");
}

#[test]
fn a_producer_keeps_its_kind() {
    let mut shard = TestShard::acme();
    assert_eq!(shard.send("acme", "p", HeadMode::ById, &rows("a", 1, &[1])), "1 accepted");
    assert_eq!(shard.send("acme", "p", SEQUENCED, &rows("a", 1, &[1])), "1 PRODUCER_KIND");
    assert_eq!(shard.send("acme", "q", SEQUENCED, &rows("a", 1, &[1])), "1 accepted");
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &rows("a", 1, &[1])), "whole: PRODUCER_KIND");

    // Also one whose ids were forgotten for others.
    let mut shard = TestShard::with_ids(4 * reckoner_core::usage::ids::ID_BYTES);
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    let later = |number, hours| {
        let mut rows = rows("a", number, &[1]);
        rows[0].start.0 += hours * HOUR;
        rows
    };
    assert_eq!(shard.send("acme", "x", HeadMode::ById, &rows("a", 1, &[1, 1, 1, 1])), "4 accepted");
    assert_eq!(shard.send("acme", "y", HeadMode::ById, &later(1, 1)), "1 accepted");
    assert_eq!(shard.send("acme", "x", SEQUENCED, &rows("a", 1, &[1])), "1 PRODUCER_KIND");
}

#[test]
fn ids_of_one_customer_do_not_block_numbered_usage_of_its_neighbours() {
    let candidates = (0..).map(|number| format!("c{number}"));
    let names = Vec::from_iter(candidates.filter(|name| slot_of(name) == slot_of("c0")).take(2));
    let (tenant, neighbour) = (names[0].as_str(), names[1].as_str());
    let with_ids_of_tenant = |machine| {
        let mut shard = TestShard::under(machine, 1 << 20);
        names.iter().for_each(|name| drop(shard.put(name, "").unwrap()));
        assert_eq!(shard.send(tenant, "p", HeadMode::ById, &rows(tenant, 1, &[1])), "1 accepted");
        shard
    };
    let both = |first| [rows(neighbour, first, &[10]), rows(tenant, first + 1, &[10])].concat();
    assert_eq!(with_ids_of_tenant(2).send(tenant, "p", SEQUENCED, &both(1)), "whole: PRODUCER_KIND");

    let mut shard = with_ids_of_tenant(MACHINE_VERSION);
    assert_eq!(shard.send(tenant, "p", SEQUENCED, &both(1)), "1 accepted, 1 PRODUCER_KIND");
    restore(&mut shard);
    assert_eq!(shard.send(tenant, "p", SEQUENCED, &both(3)), "1 accepted, 1 PRODUCER_KIND");
    assert_eq!(shard.send(tenant, "p", SEQUENCED, &both(3)), "1 duplicate, 1 PRODUCER_KIND");
    assert_eq!(shard.send(tenant, "p", HeadMode::ById, &rows(tenant, 1, &[1, 1])), "1 duplicate, 1 accepted");
    assert_eq!([tenant, neighbour].map(|name| shard.value(name, "2024-09", &key(name, "bytes")).0), [2, 20]);
}

#[test]
fn ids_are_recognised_with_their_content() {
    let mut shard = TestShard::acme();
    let by_id = |shard: &mut TestShard, rows: &[Row]| shard.send("acme", "p", HeadMode::ById, rows);
    assert_eq!(by_id(&mut shard, &rows("a", 1, &[1, 2])), "2 accepted");
    assert_eq!(by_id(&mut shard, &rows("a", 2, &[2, 4])), "1 duplicate, 1 accepted");
    assert_eq!(by_id(&mut shard, &rows("a", 2, &[3])), "1 ID_REUSED");
    assert_eq!(by_id(&mut shard, &rows("b", 2, &[2])), "1 ID_REUSED");
    let mut moved = rows("a", 2, &[2]);
    moved[0].start.0 += 5 * HOUR;
    assert_eq!(by_id(&mut shard, &moved), "1 ID_REUSED");
    // A refused record is not remembered: corrected, it may come again.
    assert_eq!(by_id(&mut shard, &rows("a", 9, &[-1])), "1 NEGATIVE_QUANTITY");
    assert_eq!(by_id(&mut shard, &rows("a", 9, &[8])), "1 accepted");
    // Within one segment too; another producer has ids of its own.
    let twice = [rows("a", 20, &[16]), rows("a", 20, &[16])].concat();
    assert_eq!(by_id(&mut shard, &twice), "1 accepted, 1 duplicate");
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &rows("a", 1, &[32])), "1 accepted");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 63);
}

#[test]
fn under_version_1_ids_stay_within_their_memory_by_dropping_whole_hours() {
    // Room for four ids.
    let mut shard = TestShard::under(1, 4 * reckoner_core::usage::ids::ID_BYTES);
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    let at = |number: u64, hour: i64| {
        let mut row = rows("a", number, &[1]);
        row[0].start = Timestamp(time("2024-09-10").0 + hour * HOUR);
        row
    };
    let send = |shard: &mut TestShard, rows: &[Row]| shard.send("acme", "p", HeadMode::ById, rows);
    assert_eq!(send(&mut shard, &[at(1, 1), at(2, 1), at(3, 2)].concat()), "3 accepted");
    assert_eq!(send(&mut shard, &[at(4, 3), at(5, 3)].concat()), "2 accepted");
    // Hour 1 was dropped: what cannot be recognised is refused, what can be is a duplicate.
    assert_eq!(send(&mut shard, &[at(1, 1), at(3, 2)].concat()), "1 ID_TOO_OLD, 1 duplicate");
    assert_eq!(send(&mut shard, &[at(6, 3), at(7, 3)].concat()), "2 accepted");
    // One hour alone fills the memory now; the next hour goes on.
    assert_eq!(send(&mut shard, &at(8, 3)), "whole: LIMIT_REACHED");
    assert_eq!(send(&mut shard, &at(8, 4)), "1 accepted");
    assert_eq!(send(&mut shard, &[at(7, 3), at(8, 4)].concat()), "1 ID_TOO_OLD, 1 duplicate");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).1, 8);
}

#[test]
fn under_version_1_a_customer_forgets_its_own_ids_alone() {
    // Room for eight ids. One customer sends usage of next month, under a name that all use.
    let mut shard = TestShard::under(1, 8 * reckoner_core::usage::ids::ID_BYTES);
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    shard.put("globex", r#","accounts":[{"id":"g"}]"#).unwrap();
    let at = |account: &str, number: u64, start: &str| {
        let mut row = rows(account, number, &[1]);
        row[0].start = time(start);
        row
    };
    let send = |shard: &mut TestShard, root: &str, rows: &[Row]| shard.send(root, "usage-push", HeadMode::ById, rows);
    assert_eq!(send(&mut shard, "globex", &at("g", 1, "2024-09-10")), "1 accepted");
    for number in 0..30 {
        let start = format!("2024-10-{:02}", number % 28 + 1);
        send(&mut shard, "acme", &at("a", number, &start));
    }
    let again = [at("g", 1, "2024-09-10"), at("g", 2, "2024-09-09")].concat();
    assert_eq!(send(&mut shard, "globex", &again), "1 duplicate, 1 accepted");
}

#[test]
fn rerouted_records_are_recognised_by_number_and_never_taken_on_trust() {
    let mut shard = TestShard::acme();
    assert_eq!(shard.sequence(None, 1, &[1, 2]), "2 accepted");
    let rerouted = |shard: &mut TestShard, rows: &[Row]| shard.send("acme", "p", HeadMode::Rerouted { epoch: 1 }, rows);
    assert_eq!(rerouted(&mut shard, &rows("a", 5, &[16, 32])), "2 accepted");
    assert_eq!(rerouted(&mut shard, &rows("a", 6, &[32, 64])), "1 duplicate, 1 accepted");
    assert_eq!(rerouted(&mut shard, &rows("a", 5, &[5])), "1 ID_REUSED");
    // Its slot was passed in order: whether it counted then, or went elsewhere, nobody can say.
    assert_eq!(rerouted(&mut shard, &rows("a", 2, &[2])), "1 NUMBER_TOO_OLD");
    assert_eq!(shard.sequence(Some(2), 3, &[128]), "1 accepted");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 243);
}

#[test]
fn series_numbers_hold_within_their_generation() {
    let mut shard = TestShard::acme();
    let mut writer = Writer::new();
    write(&mut writer, "acme", "p", SEQUENCED, &[rows("a", 1, &[1]), rows("b", 2, &[1])].concat());
    let verdict = shard.push(writer);
    let defined = verdict.segment(0).unwrap();
    assert_eq!((defined.generation, &defined.series[..]), (77, &[0, 1][..]));
    let push = |shard: &mut TestShard, generation, number, series| {
        let mut writer = Writer::new();
        let mode = HeadMode::Sequenced { epoch: 1, previous: Some(2) };
        writer.segment(&Head { slot: slot_of("acme"), generation, producer: "p", mode });
        let start = time("2024-09-10T10:00:00Z");
        let (id, corrects) = (&b""[..], &b""[..]);
        let series = Reference::Number(series);
        writer.push(&PackedRecord { series, number, id, quantity: 5, start, end: None, amount: None, corrects });
        let verdict = shard.push(writer);
        words(&verdict, 0, 1)
    };
    assert_eq!(push(&mut shard, 78, 3, 1), "whole: STALE_SERIES");
    assert_eq!(push(&mut shard, 0, 3, 1), "whole: STALE_SERIES");
    assert_eq!(push(&mut shard, 77, 3, 1), "1 accepted");
    assert_eq!(push(&mut shard, 77, 3, 1), "1 duplicate");
    assert_eq!(push(&mut shard, 77, 4, 2), "1 INVALID_VALUE");
    assert_eq!(shard.value("acme", "2024-09", &key("b", "bytes")).0, 6);
    // Defining again answers the same numbers, also in a batch without records.
    let mut writer = Writer::new();
    writer.segment(&Head { slot: slot_of("acme"), generation: 0, producer: "p", mode: HeadMode::ById });
    writer.define(&key("b", "bytes"), 0);
    writer.define(&key("a", "bytes"), 0);
    writer.define(&key("stranger", "bytes"), 0);
    assert_eq!(shard.push(writer).segment(0).unwrap().series, [1, 0, NO_SERIES]);
}
