//! The machine's rules, each as a few lines: what is sent, what comes back, what was counted.

use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::{SlotRange, slot_of};
use reckoner_core::usage::segment::Reference;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_rating::invoicing::cycle::Status;

use super::support::test_shard::*;
use crate::machine::command::*;
use crate::machine::encoding::codec::{decode_outcome, encode_commands, encode_outcome, encode_usage_entry};
use crate::machine::invoicing::archive::read_archive;
use crate::machine::invoicing::due::DueStep;
use crate::machine::state::State;

const SEQUENCED: HeadMode = HeadMode::Sequenced { epoch: 1, previous: None };

#[test]
fn a_record_needs_an_account_a_meter_and_a_fitting_quantity() {
    fn check(change: impl Fn(&mut Row), expected: &str) {
        let mut shard = TestShard::acme();
        let mut rows = rows("a", 1, &[3]);
        change(&mut rows[0]);
        assert_eq!(shard.send("acme", "p", SEQUENCED, &rows), format!("1 {expected}"), "{:?}", rows[0]);
        let accepted = expected == "accepted";
        assert_eq!(shard.value("acme", "2024-09", &rows[0].key).1, u64::from(accepted));
    }
    let class = |name: &str| {
        let attributes = vec![(name.to_owned(), "x".to_owned())];
        reckoner_core::usage::series::SeriesKey::new(account("a"), "s", "bytes", "", "eu", attributes)
    };
    check(|_| {}, "accepted");
    check(|row| row.key = key("stranger", "bytes"), "UNKNOWN_ACCOUNT");
    check(|row| row.key = key("a", "nothing"), "UNKNOWN_METER");
    check(|row| row.key = class("class"), "accepted");
    check(|row| row.key = class("colour"), "UNKNOWN_ATTRIBUTE");
    check(|row| row.scale = 2, "INVALID_VALUE");
    check(|row| row.quantity = -1, "NEGATIVE_QUANTITY");
    check(|row| (row.quantity, row.corrects) = (-1, true), "CORRECTION_TOO_LARGE");
    check(|row| row.quantity = i128::MAX, "QUANTITY_TOO_LARGE");
    check(|row| row.start = time("2024-08-31T23:59:59Z"), "TOO_EARLY");
    check(|row| row.start = time("2024-09-30T23:59:59Z"), "accepted");
    check(|row| row.start = time("2024-11-01"), "TOO_FAR_AHEAD");
    check(|row| row.start = Timestamp::FIRST, "TOO_EARLY");
    check(|row| row.start = Timestamp(Timestamp::END.0 - 1), "TOO_FAR_AHEAD");
    check(|row| row.start = Timestamp(i64::MIN), "INVALID_VALUE");
    check(|row| row.start = Timestamp(i64::MAX), "INVALID_VALUE");
    check(|row| (row.key, row.scale, row.quantity) = (key("a", "fine"), 12, 1), "accepted");
}

#[test]
fn ends_amounts_and_ceilings_are_checked() {
    let mut shard = TestShard::acme();
    let mut push = |number: u64, quantity: i128, end: i64, amount: Option<i128>| {
        let mut writer = Writer::new();
        let previous = number.checked_sub(1).filter(|previous| *previous > 0);
        let mode = HeadMode::Sequenced { epoch: 1, previous };
        writer.segment(&Head { slot: slot_of("acme"), generation: 0, producer: "p", mode });
        let series = writer.define(&key("a", "bytes"), 0);
        let start = time("2024-09-10");
        let end = Some(Timestamp(start.0 + end));
        writer.push(&PackedRecord { series, number, id: b"", quantity, start, end, amount, corrects: b"" });
        words(&shard.push(writer), 0, 1)
    };
    let ceiling = reckoner_core::base::wide::power_of_ten(15);
    assert_eq!(push(1, 1, 0, None), "1 accepted");
    assert_eq!(push(2, 1, 5, Some(7)), "1 INVALID_VALUE");
    // 10^15 is the largest counter that a rate below 1 can charge; one is counted.
    assert_eq!(push(3, ceiling, 1, None), "1 QUANTITY_TOO_LARGE");
    assert_eq!(push(4, ceiling - 1, 1, None), "1 accepted");
    assert_eq!(push(5, 1, 1, None), "1 QUANTITY_TOO_LARGE");
    assert_eq!(push(6, 0, 1, None), "1 accepted");
}

#[test]
fn meters_sum_or_count_by_month_day_or_hour() {
    let mut shard = TestShard::acme();
    let row = |number: u64, usage_type: &str, quantity: i128, start: &str, corrects| Row {
        number,
        key: key("a", usage_type),
        scale: if usage_type == "calls" { 0 } else { 2 },
        quantity,
        start: time(start),
        corrects,
    };
    let sent = [
        row(1, "calls", 50, "2024-09-10", false),
        row(2, "calls", 60, "2024-09-11", false),
        row(3, "calls", -1, "2024-09-11", true),
        row(4, "hours", 250, "2024-09-02T01:59:59Z", false),
        row(5, "hours", 150, "2024-09-02T01:00:00Z", false),
        row(6, "hours", 10, "2024-09-30T23:00:00Z", false),
        row(7, "days", 5, "2024-10-31T23:59:59Z", false),
    ];
    assert_eq!(shard.send("acme", "p", SEQUENCED, &sent), "7 accepted");
    let lines = shard.state.view().usage(&account("acme"), cycle("2024-09")).unwrap();
    let seen: Vec<_> = lines.iter().map(|line| (line.meter.as_str(), line.bucket, line.value, line.records)).collect();
    assert_eq!(seen, [("calls", None, 1, 3), ("hours", Some(25), 400, 2), ("hours", Some(719), 10, 1)]);
    let lines = shard.state.view().usage(&account("acme"), cycle("2024-10")).unwrap();
    assert_eq!((lines[0].bucket, lines[0].value, lines[0].scale, lines.len()), (Some(30), 5, 2, 1));
}

#[test]
fn two_cycles_count_and_late_usage_is_kept_apart() {
    let mut shard = TestShard::acme();
    let at = |number: u64, quantity: i128, start: &str| {
        let mut row = rows("a", number, &[quantity]);
        row[0].start = time(start);
        row
    };
    let send = |shard: &mut TestShard, rows: &[Row]| {
        let previous = rows[0].number.checked_sub(1).filter(|previous| *previous > 0);
        shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous }, rows)
    };
    let sent = [at(1, 1, "2024-09-30"), at(2, 2, "2024-10-01"), at(3, 4, "2024-11-01")].concat();
    assert_eq!(send(&mut shard, &sent), "2 accepted, 1 TOO_FAR_AHEAD");
    shard.stamp = time("2024-10-01");
    shard.ok(Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual: true });
    let sent = [at(4, 8, "2024-09-30"), at(5, 16, "2024-10-02"), at(6, 32, "2024-11-01")].concat();
    assert_eq!(send(&mut shard, &sent), "1 late, 2 accepted");
    let a = key("a", "bytes");
    assert_eq!(shard.value("acme", "2024-09", &a), (1, 1, 8, 1));
    assert_eq!(shard.value("acme", "2024-10", &a), (18, 2, 0, 0));
    // September's counters leave memory; its late ones stay, and December begins to count where they were.
    let (root, september) = (account("acme"), cycle("2024-09"));
    shard.ok(billed(&root, september, 1));
    assert_eq!(shard.value("acme", "2024-09", &a), (0, 0, 8, 1));
    shard.stamp = time("2024-11-01");
    shard.close("acme", "2024-10");
    assert_eq!(send(&mut shard, &[at(7, 64, "2024-12-01"), at(8, 128, "2024-10-31")].concat()), "1 accepted, 1 late");
    assert_eq!(shard.value("acme", "2024-12", &a), (64, 1, 0, 0));
    assert_eq!(shard.value("acme", "2024-10", &a), (0, 0, 128, 1));
    assert_eq!(shard.value("acme", "2024-11", &a), (32, 1, 0, 0));
}

#[test]
fn a_close_goes_step_by_step_and_every_step_repeats() {
    let mut shard = TestShard::acme();
    let (root, september) = (account("acme"), cycle("2024-09"));
    let cut = |manual| Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual };
    assert_eq!(shard.command(cut(true)), Err(Reason::CycleRunning));
    shard.stamp = time("2024-10-02");
    assert_eq!(shard.command(cut(false)), Err(Reason::CycleRunning));
    let stranger = Command::Cut { root: account("nobody"), cycle: september, manual: true };
    assert_eq!(shard.command(stranger), Err(Reason::UnknownCustomer));
    shard.effects.clear();
    let done = shard.ok(cut(true));
    let cycle = september;
    assert_eq!(done, Done::Cut { index: shard.index, at: time("2024-10-02"), ended_grace: true });
    shard.stamp = time("2024-10-03");
    assert_eq!(shard.ok(cut(true)), done);
    let Command::Billed { slot, mut roots } = billed(&root, cycle, 1) else { unreachable!() };
    roots[0].archive = None;
    assert_eq!(
        shard.command(Command::Billed { slot, roots }),
        Err(Reason::InvalidDocument),
        "its counters would be lost"
    );
    assert_eq!(shard.ok(billed(&root, cycle, 1)), Done::Changed);
    assert_eq!(shard.ok(billed(&root, cycle, 1)), Done::Unchanged);
    shard.recall(&root, cycle);
    assert_eq!(shard.command(billed(&root, cycle, 2)), Err(Reason::CycleClosed));
    shard.effects.retain(|effect| !matches!(effect, Effect::ContentMade { .. }));
    let expected =
        [Effect::CycleCut { slot, root: root.clone(), cycle }, Effect::CycleBilled { root: root.clone(), cycle }];
    assert_eq!(shard.effects, expected);
    let view = shard.state.view();
    let cycles = view.cycles(&root).unwrap();
    let (_, bill) = cycles.bills_of(cycle).next().unwrap();
    assert_eq!((bill.number, bill.issued_at, bill.previous), (1, time("2024-10-03"), [0; 32]));
    assert_eq!(view.cycle_status(&root, cycle), Ok(Status::Issued));
}

#[test]
fn what_is_due_follows_the_shards_time() {
    let mut shard = TestShard::new();
    let automatic =
        r#"{"kind":"Hierarchy","customer":"auto","catalogue":"c","cycles":{"first":"2024-09","grace":"2d"}}"#;
    shard.ok(Command::PutHierarchy { document: automatic.into(), job: "j".into() });
    shard.put("acme", "").unwrap();
    let due = |shard: &mut TestShard, stamp: &str| {
        let due = shard.state.due(time(stamp), usize::MAX);
        due.into_iter().map(|due| (due.root.to_string(), due.step)).collect::<Vec<_>>()
    };
    assert_eq!(due(&mut shard, "2024-10-02T23:59:59Z"), []);
    assert_eq!(due(&mut shard, "2024-10-03"), [("auto".to_owned(), DueStep::Cut)]);
    shard.stamp = time("2024-10-03");
    let (root, cycle) = (account("auto"), cycle("2024-09"));
    assert_eq!(
        shard.ok(Command::Cut { root: root.clone(), cycle, manual: false }),
        Done::Cut { index: shard.index, at: shard.stamp, ended_grace: false }
    );
    assert_eq!(due(&mut shard, "2025-01-01"), [("auto".to_owned(), DueStep::Bill { run: None })]);
    shard.ok(billed(&root, cycle, 1));
    assert_eq!(due(&mut shard, "2025-01-01"), [("auto".to_owned(), DueStep::Cut)]);
}

#[test]
fn bills_that_are_being_folded_are_listed_once_and_never_lost() {
    let (mut shard, root, cycle) = (TestShard::acme(), account("acme"), cycle("2024-09"));
    let now = time("2024-10-02");
    shard.stamp = now;
    shard.ok(Command::Cut { root: root.clone(), cycle, manual: true });
    let bills = shard.state.newly_due(now, 9);
    assert_eq!(bills.iter().map(|due| &due.step).collect::<Vec<_>>(), [&DueStep::Bill { run: None }]);
    assert_eq!(shard.state.newly_due(now, 9), []);
    assert_eq!(shard.state.due(now, 9), bills, "a leader that has missed the end of the fold finds them");

    shard.state.look_again(&account("nobody"));
    assert_eq!(shard.state.newly_due(now, 9), []);
    shard.state.look_again(&root);
    assert_eq!(shard.state.newly_due(now, 9), bills);

    shard.ok(billed(&root, cycle, 1));
    shard.state.look_again(&root);
    assert_eq!(shard.state.due(now, 9), []);
}

#[test]
fn stamps_never_go_back() {
    let mut shard = TestShard::acme();
    shard.stamp = time("2024-10-02");
    shard.ok(Command::Tick);
    shard.stamp = time("2024-09-01");
    let done = shard.ok(Command::Cut { root: account("acme"), cycle: cycle("2024-09"), manual: true });
    assert_eq!(done, Done::Cut { index: shard.index, at: time("2024-10-02"), ended_grace: true });
}

#[test]
fn accounts_count_while_they_are_members() {
    let mut shard = TestShard::new();
    let with = |row: &str| format!(r#","accounts":[{{"id":"a"{row}}}]"#);
    shard.put("acme", &with(r#","from":"2024-09-05","until":"2024-09-20""#)).unwrap();
    let mut number = 0;
    let mut send = |shard: &mut TestShard, start: &str| {
        number += 1;
        let mut row = rows("a", number, &[1]);
        row[0].start = time(start);
        let previous = Some(number - 1).filter(|previous| *previous > 0);
        shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous }, &row)
    };
    assert_eq!(send(&mut shard, "2024-09-04T23:59:59Z"), "1 UNKNOWN_ACCOUNT");
    assert_eq!(send(&mut shard, "2024-09-05"), "1 accepted");
    assert_eq!(send(&mut shard, "2024-09-20"), "1 UNKNOWN_ACCOUNT");
    // Widened, the same counters hear of it.
    shard.put("acme", &with(r#","from":"2024-09-05""#)).unwrap();
    assert_eq!(send(&mut shard, "2024-09-20"), "1 accepted");
    shard.put("acme", &with("")).unwrap();
    assert_eq!(send(&mut shard, "2024-09-01"), "1 accepted");
    assert_eq!(shard.put("acme", &with(r#","from":"2024-09-02""#)), Err(Reason::EffectiveTooEarly));
    assert_eq!(shard.put("acme", &with(r#","until":"2024-09-20""#)), Err(Reason::EffectiveTooEarly));
    assert_eq!(shard.put("acme", ""), Err(Reason::VersionConflict));
    shard.put("acme", &with(r#","until":"2024-10-01""#)).unwrap();
    assert_eq!(send(&mut shard, "2024-09-30"), "1 accepted");
    assert_eq!(send(&mut shard, "2024-10-01"), "1 UNKNOWN_ACCOUNT");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 4);
}

#[test]
fn an_account_that_moves_within_a_slot_counts_where_it_is() {
    // A second root in the slot of `acme`, found by trying names.
    let other = (0..).map(|n| format!("r{n}")).find(|name| slot_of(name) == slot_of("acme")).unwrap();
    let mut shard = TestShard::new();
    shard.put("acme", r#","accounts":[{"id":"a","until":"2024-09-15"}]"#).unwrap();
    let early = rows("a", 1, &[1]);
    assert_eq!(shard.send("acme", "p", SEQUENCED, &early), "1 accepted");
    shard.put(&other, r#","accounts":[{"id":"a","from":"2024-09-15"}]"#).unwrap();
    let mut late = rows("a", 2, &[2, 4]);
    late[1].start = time("2024-09-15");
    let mode = HeadMode::Sequenced { epoch: 1, previous: Some(1) };
    assert_eq!(shard.send("acme", "p", mode, &late), "2 accepted");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")), (3, 2, 0, 0));
    assert_eq!(shard.value(&other, "2024-09", &key("a", "bytes")), (4, 1, 0, 0));
}

#[test]
fn a_missing_blob_changes_nothing() {
    let mut shard = TestShard::acme();
    let next = catalogue("2024-10", "0.02", &[]);
    let command =
        Command::ActivateCatalogue { name: next.name.clone(), version: 2, hash: next.hash, effective: next.effective };
    let before = shard.state.hash();
    let entry = encode_commands(time("2025-01-01"), 1, std::slice::from_ref(&command));
    let halt = shard.state.apply(shard.index + 1, &entry, &shard.blobs).unwrap_err();
    assert_eq!((halt, shard.state.hash()), (Halt::BlobMissing { hash: next.hash }, before));
    shard.blobs.0.insert(next.hash, std::sync::Arc::new(next));
    assert_eq!(shard.ok(command), Done::Changed);
}

#[test]
fn a_fold_takes_what_was_counted_and_the_archive_gives_it_back() {
    let mut shard = TestShard::acme();
    let sent = [rows("b", 1, &[1]), rows("a", 2, &[2]), rows("acme", 3, &[4])].concat();
    assert_eq!(shard.send("acme", "p", SEQUENCED, &sent), "3 accepted");
    let (root, september) = (account("acme"), cycle("2024-09"));
    let estimate = shard.state.view().fold_source(&root, september, &shard.blobs).unwrap();
    let seen = |counters: &[crate::machine::invoicing::fold_source::FoldCounter]| {
        counters.iter().map(|counter| (counter.series.account.to_string(), counter.value)).collect::<Vec<_>>()
    };
    let expected = [("a".to_owned(), 2), ("acme".to_owned(), 4), ("b".to_owned(), 1)];
    assert_eq!(seen(&estimate.counters), expected);
    // Seven bytes at a cent each.
    let bills = reckoner_rating::fold::fold(&estimate.input()).unwrap();
    assert_eq!((bills.len(), bills[0].payable.to_string()), (1, "0.07".to_owned()));
    assert!(shard.state.view().archive(&root, september).is_err());
    shard.stamp = time("2024-10-01");
    shard.ok(Command::Cut { root: root.clone(), cycle: september, manual: true });
    let late = shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: Some(3) }, &rows("a", 4, &[8]));
    assert_eq!(late, "1 late");
    let frozen = shard.state.view().fold_source(&root, september, &shard.blobs).unwrap();
    assert_eq!(frozen.counters, estimate.counters);
    let archive = shard.state.view().archive(&root, september).unwrap();
    assert_eq!(read_archive(&archive, &frozen.catalogue).unwrap(), frozen.counters);
    for length in 0..archive.len() {
        let _ = read_archive(&archive[..length], &frozen.catalogue);
    }
}

#[test]
fn a_view_does_not_change() {
    let mut shard = TestShard::acme();
    shard.sequence(None, 1, &[1]);
    let view = shard.state.view();
    let (root, september) = (account("acme"), cycle("2024-09"));
    let before = (view.hash(), view.usage(&root, september).unwrap());
    shard.sequence(Some(1), 2, &[2]);
    shard.send("acme", "q", HeadMode::ById, &rows("b", 1, &[4]));
    assert_eq!((view.hash(), view.usage(&root, september).unwrap()), before);
    assert_eq!(shard.state.view_of(slot_of("acme")).usage(&root, september).unwrap().len(), 2);
}

#[test]
fn a_shard_answers_for_its_own_slots() {
    let mut state = State::new(ShardId(4));
    let outcome = |state: &mut State, index, command| {
        let entry = encode_commands(time("2024-09-01"), 1, &[command]);
        let applied = state.apply(index, &entry, &TestShard::new().blobs).unwrap();
        match decode_outcome(&applied.outcome).unwrap() {
            Outcome::Commands(mut outcomes) => outcomes.remove(0),
            Outcome::Usage(_) => panic!("commands come back as commands"),
        }
    };
    let genesis = |shard, last| Command::Genesis {
        shard: ShardId(shard),
        slots: vec![SlotRange { first: 0, last }],
        epoch: 1,
        ids_bytes_max: 0,
    };
    let put = Command::PutDirectory { account: account("a"), root: account("acme"), periods: Vec::new() };
    let reason = |outcome| match outcome {
        CommandOutcome::Refused(refusal) => Some(refusal.reason),
        CommandOutcome::Done(_) => None,
    };
    assert_eq!(reason(outcome(&mut state, 1, put.clone())), Some(Reason::WrongShard));
    assert_eq!(reason(outcome(&mut state, 2, genesis(5, 10))), Some(Reason::VersionConflict));
    assert_eq!(reason(outcome(&mut state, 3, genesis(4, 4096))), Some(Reason::InvalidValue));
    assert_eq!(reason(outcome(&mut state, 4, genesis(4, 0))), None);
    assert_eq!(outcome(&mut state, 5, genesis(4, 0)), CommandOutcome::Done(Done::Unchanged));
    assert_eq!(reason(outcome(&mut state, 6, genesis(4, 1))), Some(Reason::VersionConflict));
    assert_eq!(reason(outcome(&mut state, 7, put)), Some(Reason::WrongShard));
    // The log never goes back.
    let entry = encode_commands(time("2024-09-01"), 1, &[Command::Tick]);
    assert!(matches!(state.apply(7, &entry, &TestShard::new().blobs), Err(Halt::BadEntry { index: 7, .. })));
}

#[test]
fn a_full_batch_answers_in_few_bytes() {
    let mut shard = TestShard::acme();
    shard.sequence(None, 1, &[1]);
    let mut writer = Writer::new();
    let mode = HeadMode::Sequenced { epoch: 1, previous: Some(1) };
    writer.segment(&Head { slot: slot_of("acme"), generation: 77, producer: "p", mode });
    for number in 2..10_002 {
        let (series, start) = (Reference::Number(0), time("2024-09-10"));
        writer.push(&PackedRecord {
            series,
            number,
            id: b"",
            quantity: 1,
            start,
            end: None,
            amount: None,
            corrects: b"",
        });
    }
    let batch = writer.finish();
    let entry = encode_usage_entry(shard.stamp, 1, &batch);
    let applied = shard.state.apply(shard.index + 1, &entry, &shard.blobs).unwrap();
    assert!(applied.outcome.len() < 32, "{} bytes", applied.outcome.len());
    let again = shard.state.apply(shard.index + 2, &entry, &shard.blobs).unwrap();
    assert!(again.outcome.len() < 64, "{} bytes", again.outcome.len());
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 10_001);
}

#[test]
fn hostile_bytes_never_panic() {
    let mut shard = TestShard::acme();
    shard.sequence(None, 1, &[1, -2]);
    shard.stamp = time("2024-10-01");
    shard.close("acme", "2024-09");

    // Each input is cut at every length and has every bit flipped in turn.
    let hostile = |bytes: &[u8], take: &mut dyn FnMut(&[u8])| {
        for length in 0..bytes.len() {
            take(&bytes[..length]);
        }
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut bytes = bytes.to_vec();
                bytes[at] ^= 1 << bit;
                take(&bytes);
            }
        }
    };

    // Damaged entries and outcomes may be refused, but must not panic.
    let mut index = 1_000;
    for entry in shard.log.clone() {
        hostile(&entry, &mut |bytes| {
            index += 1;
            if let Ok(applied) = shard.state.apply(index, bytes, &shard.blobs) {
                decode_outcome(&applied.outcome).unwrap();
            }
        });
    }
    let outcome = encode_outcome(&Outcome::Commands(vec![CommandOutcome::Done(Done::Unchanged)]));
    hostile(&outcome, &mut |bytes| {
        let _ = decode_outcome(bytes);
    });

    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    // A snapshot's checksum finds every cut and every flipped bit.
    for position in [0, parts.len() / 2, parts.len() - 1] {
        let (section, good) = parts[position].clone();
        hostile(&good, &mut |bytes| {
            let mut parts = parts.clone();
            parts[position] = (section, bytes.to_vec());
            assert!(State::restore(parts).is_err());
        });
    }
    for missing in 0..parts.len() {
        let mut parts = parts.clone();
        parts.remove(missing);
        assert!(State::restore(parts).is_err(), "without part {missing}");
    }
    assert!(State::restore(parts).is_ok());
}

#[test]
fn one_account_has_so_many_series() {
    let max = reckoner_core::usage::series::SERIES_PER_ACCOUNT_MAX as u64;
    let mut shard = TestShard::acme();
    let of = |name: &str, number: u64| Row {
        key: reckoner_core::usage::series::SeriesKey::new(
            account(name),
            "s",
            "bytes",
            "",
            "",
            vec![("class".to_owned(), number.to_string())],
        ),
        ..rows(name, number, &[1])[0].clone()
    };
    let mut previous = None;
    for first in (1..=max).step_by(5_000) {
        let own: Vec<Row> = (first..first + 5_000).map(|number| of("a", number)).collect();
        let mode = HeadMode::Sequenced { epoch: 1, previous };
        assert_eq!(shard.send("acme", "p", mode, &own), "5000 accepted");
        previous = Some(first + 4_999);
    }
    let more = [of("a", max + 1), of("b", max + 2), Row { number: max + 3, ..of("a", 7) }];
    let mode = HeadMode::Sequenced { epoch: 1, previous };
    assert_eq!(shard.send("acme", "p", mode, &more), "1 SERIES_LIMIT, 2 accepted");
}
