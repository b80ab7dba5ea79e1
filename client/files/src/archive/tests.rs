//! Writes, scans and erases archive files in memory and in a folder.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use object_store::memory::InMemory;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_core::base::id::{AccountId, ShardId, Slot};
use reckoner_core::base::time::{CycleId, SECOND, Timestamp};
use reckoner_core::placement::SlotRange;
use reckoner_core::usage::archive_rows::{ArchiveRecord, ArchiveRow, ArchiveRows};

use super::*;
use crate::backup::repository::Location;

const UNIT: i128 = 1_000_000_000_000;

fn month(number: u8) -> CycleId {
    CycleId::new(2026, number).unwrap()
}

fn record<'a>() -> ArchiveRecord<'a> {
    ArchiveRecord {
        slot: Slot(7),
        received: month(9).start(),
        producer: "gateway",
        id: b"a",
        sequence: None,
        account: "lumen-eu",
        service: "llm",
        usage_type: "tokens",
        operation: "",
        region: "",
        attributes: Vec::new(),
        meter: "llm-tokens",
        scale: 0,
        quantity: 600,
        start: month(9).start(),
        end: None,
        amount: None,
        corrects: b"",
        properties: br#"{"user":"ann"}"#,
        is_restated: false,
    }
}

fn add<'a>(rows: &mut ArchiveRows<'a>, customer: &'a str, position: u64, record: ArchiveRecord<'a>) {
    let (cycle, counted) = (record.start.cycle(), record.quantity);
    rows.rows.push(ArchiveRow { record: rows.records.len() as u32, customer, position, cycle, late: false, counted });
    rows.records.push(record);
}

fn name(cycle: CycleId, shard: u32, number: u64) -> FileName {
    FileName { cycle, cluster: 0xabc, shard: ShardId(shard), number, slots: SlotRange { first: 0, last: 4095 } }
}

fn in_memory() -> Archive {
    Archive::new(Arc::new(InMemory::new()), Location::Folder("memory".into()))
}

async fn publish(archive: &Archive, shard: u32, number: u64, rows: &ArchiveRows<'_>) {
    for (cycle, file) in encode(rows) {
        archive.create(&name(cycle, shard, number), file).await.unwrap();
    }
}

/// The positions of at most `limit` rows, and the scan that read them.
async fn positions(archive: &Archive, selection: Selection, limit: usize) -> (Vec<u64>, Scan) {
    let (mut scan, mut positions) = (archive.scan(selection).await.unwrap(), Vec::new());
    while scan.fetch().await.unwrap() {
        let visit = |row: &Row<'_>| {
            if positions.len() == limit {
                return ControlFlow::Break(());
            }
            positions.push(row.position);
            ControlFlow::Continue(())
        };
        if scan.visit(visit).unwrap().is_break() {
            break;
        }
    }
    (positions, scan)
}

fn with_only_row(record: ArchiveRecord<'_>, check: impl Fn(&Row<'_>)) {
    let (mut rows, mut count) = (ArchiveRows::default(), 0);
    add(&mut rows, "lumen", 41, record);
    let (cycle, file) = &encode(&rows)[0];
    read_rows(file, *cycle, |row| {
        check(row);
        count += 1;
    })
    .unwrap();
    assert_eq!(count, 1);
}

#[test]
fn every_column_survives() {
    let start = month(9).start().0;
    let properties = r#"{"user": "ann", "usage": {"cached": [1.50, 12345678901234567890123]}, "mood": "\ud83d\ude00"}"#;
    let full = ArchiveRecord {
        operation: "chat",
        region: "eu",
        attributes: vec![("model", "a \"b\""), ("tier", "ü")],
        scale: 3,
        quantity: -1_500,
        start: Timestamp(start + 1_999),
        end: Some(Timestamp(start + SECOND)),
        amount: Some(25),
        corrects: b"b",
        properties: properties.as_bytes(),
        is_restated: true,
        ..record()
    };
    let expected = Row {
        cycle: month(9),
        id: Some("a"),
        account: "lumen-eu",
        service: "llm",
        usage_type: "tokens",
        operation: "chat",
        region: "eu",
        quantity: Some(-3 * UNIT / 2),
        start: Timestamp(start + 1_000),
        end: Some(Timestamp(start + SECOND)),
        attributes: Some(r#"{"model":"a \"b\"","tier":"ü"}"#),
        amount: Some(25),
        corrects: Some("b"),
        customer: "lumen",
        producer: "gateway",
        sequence: None,
        meter: "llm-tokens",
        received: Timestamp(start),
        late: false,
        position: 41,
        counted: Some(-3 * UNIT / 2),
        restated: true,
        properties: Some(properties),
    };
    with_only_row(full, |row| assert_eq!(*row, expected));
    with_only_row(ArchiveRecord { id: b"", sequence: Some(9), properties: b"", ..record() }, |row| {
        assert_eq!((row.id, row.sequence, row.properties, row.attributes, row.end), (None, Some(9), None, None, None));
    });
}

#[test]
fn a_value_that_does_not_fit_is_null_or_escaped() {
    let end = 10_i128.pow(26);
    for (quantity, stored) in [(end - 1, Some((end - 1) * UNIT)), (end, None), (-end, None), (i128::MAX, None)] {
        with_only_row(ArchiveRecord { quantity, ..record() }, |row| {
            assert_eq!((row.quantity, row.counted), (stored, stored))
        });
    }
    with_only_row(ArchiveRecord { sequence: Some(u64::MAX - 1), ..record() }, |row| assert_eq!(row.sequence, None));
    with_only_row(ArchiveRecord { id: b"a\xff", ..record() }, |row| assert_eq!(row.id, Some(r"a\xff")));
    let properties = b"{\"a\":\"\xff\"}";
    with_only_row(ArchiveRecord { properties, ..record() }, |row| assert_eq!(row.properties, Some(r#"{"a":"\xff"}"#)));
}

#[tokio::test]
async fn pages_are_in_position_order_across_cycles_shards_and_files() {
    // The slot moves between two shards, each of which publishes now and then.
    let (archive, mut random) = (in_memory(), SmallRng::seed_from_u64(1));
    let (mut waiting, mut numbers, mut shard) = ([ArchiveRows::default(), ArchiveRows::default()], 1.., 0);
    let mut expected = Vec::new();
    for position in 0..4_000 {
        let customer = ["acme", "lumen", "lumen-2"][random.random_range(0..3)];
        let start = Timestamp(month(random.random_range(9..11)).start().0 + random.random_range(0..10) * SECOND);
        add(&mut waiting[shard], customer, position, ArchiveRecord { start, ..record() });
        expected.extend((customer == "lumen").then_some((position, start)));
        if random.random_ratio(1, 80) {
            publish(&archive, shard as u32, numbers.next().unwrap(), &std::mem::take(&mut waiting[shard])).await;
        }
        shard ^= usize::from(random.random_ratio(1, 50));
    }
    for (shard, rows) in waiting.iter().enumerate() {
        publish(&archive, shard as u32, numbers.next().unwrap(), rows).await;
    }

    let all = Selection::new("lumen", Slot(7), vec![month(9), month(10)]);
    let some = Selection { starts: Timestamp(month(9).start().0 + 5 * SECOND)..month(10).start(), ..all.clone() };
    for mut selection in [all, some] {
        let mut read = Vec::new();
        loop {
            let (page, scan) = positions(&archive, selection.clone(), 300).await;
            if page.is_empty() {
                break;
            }
            read.extend(page);
            selection.cursor = Cursor::parse(&scan.cursor().to_string()).unwrap();
        }
        let selected = expected.iter().filter(|(_, start)| selection.starts.contains(start));
        assert_eq!(read, selected.map(|(position, _)| *position).collect::<Vec<_>>());
    }
}

/// Records without ids or properties make the smallest files, so the footer weighs most.
#[tokio::test]
async fn one_of_a_thousand_customers_reads_at_most_five_percent() {
    let customers: Vec<_> = (0..1_000).map(|number| format!("customer-{number:04}")).collect();
    let (archive, mut random, mut rows) = (in_memory(), SmallRng::seed_from_u64(2), ArchiveRows::default());
    let mut counts = vec![0; customers.len()];
    for number in 0..300_000 {
        let index = random.random_range(0..customers.len());
        let (start, quantity) = (Timestamp(month(9).start().0 + number * 12_345_000), random.random_range(1..5_000));
        let (account, sequence) = (&customers[index][..], Some(number as u64));
        let record =
            ArchiveRecord { id: b"", properties: b"", received: start, account, sequence, start, quantity, ..record() };
        add(&mut rows, account, counts[index], record);
        counts[index] += 1;
    }
    publish(&archive, 1, 1, &rows).await;
    for index in (0..customers.len()).step_by(37) {
        let (read, scan) =
            positions(&archive, Selection::new(&customers[index], Slot(7), vec![month(9)]), usize::MAX).await;
        assert_eq!(read, Vec::from_iter(0..counts[index]));
        assert!(scan.bytes_read() * 20 <= scan.bytes_stored(), "{} of {}", scan.bytes_read(), scan.bytes_stored());
    }
}

#[tokio::test]
async fn erasure_changes_only_the_customers_properties() {
    let mut rows = ArchiveRows::default();
    for position in 0..4_000 {
        add(&mut rows, ["acme", "lumen", "lumen", "zeta"][position as usize % 4], position, record());
    }
    let file = encode(&rows).remove(0).1;
    let customer = |name| [AccountId::new(name).unwrap()];
    let erased = without_properties(&file, &customer("lumen")).unwrap().unwrap();
    let text = |file: &Bytes, erased: &str| {
        let mut lines = Vec::new();
        let line = |row: &Row<'_>| {
            format!("{:?}", Row { properties: row.properties.filter(|_| row.customer != erased), ..*row })
        };
        read_rows(file, month(9), |row| lines.push(line(row))).unwrap();
        lines
    };
    assert_eq!(text(&erased, ""), text(&file, "lumen"));
    assert_ne!(text(&erased, ""), text(&file, ""));
    assert_eq!(without_properties(&erased, &customer("lumen")).unwrap(), None);
    assert_eq!(without_properties(&file, &customer("other")).unwrap(), None);

    let (archive, name) = (in_memory(), name(month(9), 1, 1));
    archive.replace(&name, erased).await.unwrap();
    assert!(archive.may_hold(&name, &customer("zeta")).await.unwrap());
    assert!(!archive.may_hold(&name, &customer("zz")).await.unwrap());
    assert_eq!(positions(&archive, Selection::new("lumen", Slot(7), vec![month(9)]), usize::MAX).await.0.len(), 2_000);
}

#[tokio::test]
async fn a_folder_keeps_its_first_owner_and_the_first_copy_of_a_file() {
    let folder = tempfile::tempdir().unwrap();
    let archive = Archive::connect(&Location::Folder(folder.path().into())).unwrap();
    assert_eq!(archive.owner().await.unwrap(), None);
    assert_eq!((archive.claim(5).await.unwrap(), archive.claim(6).await.unwrap()), (5, 5));

    let (september, october) = (name(month(9), 2, 3), name(month(10), 2, 3));
    for (name, content) in [(september, "first"), (september, "second"), (october, "third")] {
        archive.create(&name, content.into()).await.unwrap();
    }
    let path = "cycle=2026-09/00000000000000000000000000000abc-2-00000003-0-4095.parquet";
    assert_eq!(std::fs::read(folder.path().join(path)).unwrap(), b"first");
    std::fs::write(folder.path().join("cycle=2026-10/notes.parquet"), "").unwrap();
    assert_eq!(archive.list(month(10)).await.unwrap(), [(october, 5)]);

    let mut scan = archive.scan(Selection::new("lumen", Slot(7), vec![month(9)])).await.unwrap();
    let error = scan.fetch().await.unwrap_err().to_string();
    assert!(error.contains(&format!("{path} is damaged")), "{error}");

    archive.delete_cycle(month(9)).await.unwrap();
    assert_eq!(archive.cycles().await.unwrap(), [month(10)]);
    assert_eq!(archive.get(&september).await.unwrap(), None);
}
