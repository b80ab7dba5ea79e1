//! The outbox holds one row for each addition to a counter, through restarts, cuts and slot moves.

use std::collections::BTreeMap;

use proptest::prelude::*;
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{HOUR, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::archive_rows::{ArchiveRow, ArchiveRows};
use reckoner_core::usage::segment::{Batch, PROPERTIES_BYTES_MAX};
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use serde_json::json;

use super::{ArchiveCommand, FILE_BLOCKS_MAX};
use crate::machine::command::{Command, Done};
use crate::machine::moves::slot_migration_test::{empty, move_all};
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

const NUMBERED: HeadMode = HeadMode::Sequenced { epoch: 1, previous: None };

fn archive(shard: &mut TestShard, command: ArchiveCommand) -> Done {
    shard.ok(Command::Archive(command))
}

/// A version with the meters `seconds` (at least 30, in steps of 6), `spread` (by day) and `bulk`.
fn prices(effective: &str, keeps_bulk: bool) -> Catalogue {
    let mut document = document(effective, "0.01", &["seconds", "spread", "bulk"]);
    document["meters"][5]["each_record"] = json!({"minimum": "30", "step": "6"});
    (document["meters"][6]["spread"], document["meters"][6]["bucket"]) = (json!("time"), json!("day"));
    document["meters"][7]["archive"] = json!(keeps_bulk);
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

fn recording() -> TestShard {
    let mut shard = TestShard::acme();
    shard.activate(prices("2024-09", false), 2).unwrap();
    archive(&mut shard, ArchiveCommand::Configure { version: 1, is_recording: true });
    shard
}

fn of_meter(meter: &str, first: u64, quantities: &[i128]) -> Vec<Row> {
    rows("a", first, quantities).into_iter().map(|row| Row { key: key("a", meter), ..row }).collect()
}

fn restart(shard: &mut TestShard) {
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    let hash = shard.state.hash();
    shard.state = State::restore(parts).unwrap();
    assert_eq!(shard.state.hash(), hash);
}

/// Publishes everything as a leader would, and returns the blocks.
pub(in crate::machine) fn publish(shard: &mut TestShard) -> Vec<Vec<u8>> {
    let mut blocks = Vec::new();
    while shard.state.outbox().waiting_rows() > 0 {
        archive(shard, ArchiveCommand::Cut);
        let (file, version) = (shard.state.outbox().next_file().unwrap(), shard.state.outbox().version);
        blocks.extend(file.blocks.iter().map(|block| shard.content(&block.content().hash).to_vec()));
        assert_eq!(archive(shard, ArchiveCommand::Published { number: file.number, version }), Done::Changed);
    }
    blocks
}

pub(in crate::machine) fn read(blocks: &[Vec<u8>]) -> ArchiveRows<'_> {
    let mut rows = ArchiveRows::default();
    blocks.iter().for_each(|block| rows.read(block).unwrap());
    rows
}

/// Each row as `position id quantity counted cycle properties`.
fn table(shard: &mut TestShard) -> Vec<String> {
    let blocks = publish(shard);
    let ArchiveRows { records, rows } = read(&blocks);
    let line = |row: &ArchiveRow<'_>| {
        let record = &records[row.record as usize];
        let name = record.sequence.map_or(String::from_utf8_lossy(record.id).into(), |number| format!("#{number}"));
        let (late, properties) = (if row.late { " late" } else { "" }, String::from_utf8_lossy(record.properties));
        let line =
            format!("{} {name} {} {} {}{late} {properties}", row.position, record.quantity, row.counted, row.cycle);
        line.trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Sends records of `a` by id: the meter, id, quantity and properties of each.
fn send(
    shard: &mut TestShard,
    records: &[(&str, &str, i128, &str)],
    start: Timestamp,
    end: Option<Timestamp>,
) -> String {
    let mut writer = Writer::new();
    writer.segment(&Head { slot: home("acme"), generation: 0, producer: "ids", mode: HeadMode::ById });
    for (meter, id, quantity, properties) in records {
        let (series, id, quantity) = (writer.define(&key("a", meter), 0), id.as_bytes(), *quantity);
        writer.push(&PackedRecord { series, number: 0, id, quantity, start, end, amount: None, corrects: b"" });
        writer.set_properties(properties.as_bytes());
    }
    words(&shard.push(writer), 0, records.len())
}

#[test]
fn duplicates_and_rejected_records_have_no_row_and_the_first_properties_win() {
    let (mut shard, now) = (recording(), time("2024-09-10"));
    let records = [
        ("bytes", "a", 600, r#"{"user":"ann"}"#),
        ("bytes", "negative", -1, r#"{"user":"eve"}"#),
        ("bytes", "b", 900, ""),
        ("bytes", "b", 900, r#"{"user":"bob"}"#),
        ("bulk", "unkept", 7, r#"{"user":"eve"}"#),
        ("bytes", "c", 500, r#"{"user":{"name":"ann"}}"#),
        ("bytes", "d", 1, ""),
    ];
    assert_eq!(
        send(&mut shard, &records, now, None),
        "1 accepted, 1 NEGATIVE_QUANTITY, 1 accepted, 1 duplicate, 3 accepted"
    );
    shard.stamp = time("2024-10-05");
    shard.close("acme", "2024-09");
    assert_eq!(send(&mut shard, &[("bytes", "e", 200, "")], now, None), "1 late");
    restart(&mut shard);
    let expected = [
        r#"0 a 600 600 2024-09 {"user":"ann"}"#,
        "1 b 900 900 2024-09",
        r#"2 c 500 500 2024-09 {"user":{"name":"ann"}}"#,
        "3 d 1 1 2024-09",
        "4 e 200 200 2024-09 late",
    ];
    assert_eq!(table(&mut shard), expected);
}

#[test]
fn counted_is_the_addition_to_the_counter() {
    let mut shard = recording();
    shard.send("acme", "p", NUMBERED, &of_meter("seconds", 1, &[1, 31, 61]));
    shard.send("acme", "p", NUMBERED, &of_meter("calls", 4, &[250]));
    assert_eq!(
        table(&mut shard),
        ["0 #1 1 30 2024-09", "1 #2 31 36 2024-09", "2 #3 61 66 2024-09", "3 #4 250 1 2024-09"]
    );

    send(&mut shard, &[("spread", "s", 10, "{}")], time("2024-09-29"), Some(time("2024-10-02")));
    assert_eq!(table(&mut shard), ["4 s 10 3 2024-09 {}", "5 s 10 3 2024-09 {}", "6 s 10 4 2024-10 {}"]);

    for (day, total) in [("2024-09-11", 70), ("2024-09-12", 40), ("2024-09-13", 40)] {
        let mut writer = Writer::of_totals(time(day));
        write(&mut writer, "acme", "export", HeadMode::ById, &rows("a", 1, &[total]));
        shard.push(writer);
    }
    let blocks = publish(&mut shard);
    let ArchiveRows { records, rows } = read(&blocks);
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.counted)), [70, -30]);
    let sent = records.iter().map(|record| (record.quantity, record.corrects.len(), record.is_restated));
    assert_eq!(Vec::from_iter(sent), [(70, 0, true), (40, 0, true)]);
}

#[test]
fn the_setting_and_the_newest_catalogue_version_say_what_is_kept() {
    let mut shard = recording();
    let mut next = 0;
    let mut kept = |shard: &mut TestShard| {
        next += 2;
        assert_eq!(shard.send("acme", "p", NUMBERED, &of_meter("bulk", next, &[1, 1])), "2 accepted");
        table(shard).len()
    };
    assert_eq!(kept(&mut shard), 0);
    shard.activate(prices("2024-10", true), 3).unwrap();
    assert_eq!(kept(&mut shard), 2);

    archive(&mut shard, ArchiveCommand::Configure { version: 3, is_recording: false });
    assert_eq!(archive(&mut shard, ArchiveCommand::Configure { version: 2, is_recording: true }), Done::Unchanged);
    assert_eq!(kept(&mut shard), 0);

    archive(&mut shard, ArchiveCommand::Configure { version: 4, is_recording: true });
    shard.activate(prices("2024-11", false), 4).unwrap();
    restart(&mut shard);
    assert_eq!(kept(&mut shard), 0);
}

#[test]
fn a_cut_fixes_its_blocks_until_they_are_published_under_the_current_setting() {
    let (mut shard, now) = (recording(), time("2024-09-10"));
    assert_eq!(archive(&mut shard, ArchiveCommand::Cut), Done::Unchanged);

    // 256 such records fill a block.
    let properties = format!(r#"{{"x":"{}"}}"#, "x".repeat(PROPERTIES_BYTES_MAX - 8));
    let ids = Vec::from_iter((0..256 * (FILE_BLOCKS_MAX + 1)).map(|number| number.to_string()));
    for ids in ids.chunks(640) {
        send(&mut shard, &Vec::from_iter(ids.iter().map(|id| ("bytes", id.as_str(), 1, &*properties))), now, None);
    }
    archive(&mut shard, ArchiveCommand::Cut);
    let file = shard.state.outbox().next_file().unwrap();
    assert_eq!((file.number, file.blocks.len()), (1, FILE_BLOCKS_MAX));
    let named = Vec::from_iter(shard.state.view().id_run_contents());
    assert!(file.blocks.iter().all(|block| named.contains(&block.content())), "backups and new replicas need them");

    send(&mut shard, &[("bytes", "later", 1, "")], now, None);
    restart(&mut shard);
    archive(&mut shard, ArchiveCommand::Configure { version: 2, is_recording: true });
    for command in [
        ArchiveCommand::Cut,
        ArchiveCommand::Published { number: 1, version: 1 },
        ArchiveCommand::Published { number: 2, version: 2 },
    ] {
        assert_eq!(archive(&mut shard, command), Done::Unchanged);
    }
    let outbox = shard.state.outbox();
    assert_eq!(outbox.next_file(), Some(file));
    let needed = [None, Some(home("acme")), Some(Slot(home("acme").0 ^ 1))].map(|slot| outbox.rows_to_publish(slot));
    assert_eq!(needed, [ids.len() as u64 + 1, ids.len() as u64 + 1, 0]);

    assert_eq!(read(&publish(&mut shard)).rows.len(), ids.len() + 1);
    let outbox = shard.state.outbox();
    assert_eq!((outbox.is_empty(), outbox.published_files, outbox.published_rows), (true, 2, ids.len() as u64 + 1));
}

#[test]
fn waiting_rows_stay_with_their_shard_and_positions_move_with_the_slot() {
    let (mut from, mut to) = (TestShard::acme(), empty(1 << 20));
    for shard in [&mut from, &mut to] {
        archive(shard, ArchiveCommand::Configure { version: 1, is_recording: true });
    }
    from.send("acme", "ids", HeadMode::ById, &rows("a", 1, &[5, 6]));
    move_all(&mut from, &mut to, 1, true);
    assert_eq!(to.send("acme", "ids", HeadMode::ById, &rows("a", 2, &[6, 7])), "1 duplicate, 1 accepted");
    assert!(!from.state.outbox().is_empty());
    assert_eq!(table(&mut from), ["0 r-1 5 5 2024-09", "1 r-2 6 6 2024-09"]);
    assert_eq!(table(&mut to), ["2 r-3 7 7 2024-09"]);
}

#[test]
fn an_older_machine_version_takes_neither_the_setting_nor_properties() {
    let mut shard = TestShard::under(2, 1 << 20);
    shard.put("acme", r#","accounts":[{"id":"a"}]"#).unwrap();
    let configure = Command::Archive(ArchiveCommand::Configure { version: 1, is_recording: true });
    assert_eq!(shard.command(configure), Err(Reason::ResourceExhausted));
    assert_eq!(send(&mut shard, &[("bytes", "a", 1, "{}")], time("2024-09-10"), None), "batch: INVALID_VALUE");
    assert_eq!(send(&mut shard, &[("bytes", "a", 1, "")], time("2024-09-10"), None), "1 accepted");
}

#[test]
fn a_batch_with_properties_is_rejected_if_it_is_cut_short_or_too_large() {
    let mut writer = Writer::new();
    write(&mut writer, "acme", "ids", HeadMode::ById, &rows("a", 1, &[1]));
    writer.set_properties(&[b' '; PROPERTIES_BYTES_MAX]);
    let batch = writer.finish();
    assert!(Batch::read(&batch).is_ok());

    let (mut first_format, mut longer) = (batch.clone(), batch.clone());
    first_format[0] = 1;
    longer[batch.len() - PROPERTIES_BYTES_MAX - 2] = 1;
    longer.push(b' ');
    for bytes in [&first_format, &longer, &batch[..batch.len() - 1]] {
        assert_eq!(Batch::read(bytes).unwrap_err().reason, Reason::Malformed);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn the_rows_of_each_series_and_cycle_add_up_to_its_counters(
        records in prop::collection::vec((0..4_usize, 0..60_u8, -5..100_i128, 0..900_i64, 0..100_i64, 0..12_u8), 1..80),
    ) {
        let (mut shard, mut blocks) = (recording(), Vec::new());
        for (meter, id, quantity, hour, hours, event) in records {
            let start = Timestamp(time("2024-09-01").0 + hour * HOUR);
            let record = (["bytes", "calls", "seconds", "spread"][meter], &*id.to_string(), quantity, "{}");
            send(&mut shard, &[record], start, Some(Timestamp(start.0 + hours * HOUR)));
            match event {
                0 => restart(&mut shard),
                1 => drop(archive(&mut shard, ArchiveCommand::Cut)),
                2 => blocks.extend(publish(&mut shard)),
                _ => (),
            }
        }
        blocks.extend(publish(&mut shard));

        let ArchiveRows { records, rows } = read(&blocks);
        let (mut archived, mut counted) = (BTreeMap::new(), BTreeMap::new());
        for (position, row) in (0..).zip(&rows) {
            prop_assert_eq!((row.position, row.customer), (position, "acme"));
            let (sum, count) = archived.entry((row.cycle, records[row.record as usize].meter.to_owned())).or_insert((0, 0));
            (*sum, *count) = (*sum + row.counted, *count + 1);
        }
        for month in ["2024-09", "2024-10"].map(cycle) {
            for line in shard.state.view().usage(&account("acme"), month).unwrap() {
                let (sum, count) = counted.entry((month, line.meter.to_string())).or_insert((0, 0));
                (*sum, *count) = (*sum + line.value, *count + line.records);
            }
        }
        prop_assert_eq!(archived, counted);
    }
}
