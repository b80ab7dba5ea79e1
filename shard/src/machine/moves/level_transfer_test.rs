//! Levels that go along with their account, against the plain truth: one line of time for the account, whoever has it.

use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};

use crate::machine::command::*;
use crate::machine::metering::observation_test::{billed_to, shard};
use crate::machine::state::State;
use crate::machine::tests::support::extremes_draw::Draw;
use crate::machine::tests::support::test_shard::*;

const MONTHS: [(&str, usize); 5] =
    [("2024-09", 30), ("2024-10", 31), ("2024-11", 30), ("2024-12", 31), ("2025-01", 31)];

/// So many units for a day are a whole number of units for a month, whether it has 30 days or 31.
const UNITS: i128 = 30 * 31;

/// A record of account `a`: the level from a day on, or by how much it changes.
#[derive(Clone, Debug)]
struct LevelRow {
    number: u64,
    kind: &'static str,
    month: usize,
    day: usize,
    quantity: i128,
}

impl LevelRow {
    fn row(&self) -> Row {
        let start = time(&format!("{}-{:02}", MONTHS[self.month].0, self.day + 1));
        let (number, quantity) = (self.number, self.quantity);
        Row { number, key: key("a", self.kind), scale: 0, quantity, start, corrects: false }
    }
}

fn both() -> TestShard {
    let mut shard = shard();
    shard.put("globex", r#","accounts":[{"id":"g"}]"#).unwrap();
    shard.stamp = time("2025-01-31");
    shard
}

fn go(shard: &mut TestShard, from: &str, to: &str, at: &str) {
    let transfer = AccountTransfer {
        account: account("a"),
        from: account(from),
        to: account(to),
        at: time(at),
        payer: None,
        group: None,
        job: format!("{from}-{at}"),
    };
    for step in [TransferStep::End, TransferStep::Begin, TransferStep::Learn, TransferStep::Settle] {
        assert_eq!(shard.ok(Command::TransferAccount { step, transfer: transfer.clone() }), Done::Changed);
    }
}

/// Does what a leader does for levels, once; whether there was anything.
fn carry(shard: &mut TestShard) -> bool {
    let (commands, records) = shard.state.levels_due(shard.stamp, 100);
    let is_idle = commands.is_empty() && records.is_empty();
    for command in commands {
        shard.ok(command);
    }
    for own in records {
        let record = &own.record;
        record.check().unwrap();
        let (root, _) = shard.state.view().resolve(&record.account, record.start).unwrap();
        for expected in ["accepted", "late", "duplicate"] {
            let mut writer = Writer::new();
            let slot = slot_of(root.as_str());
            writer.segment(&Head { slot, generation: 0, producer: "levels", mode: HeadMode::ById });
            let (series, quantity) = (writer.define(&record.series(), 0), record.scaled(0).unwrap());
            let (id, start) = (record.id.as_bytes(), record.start);
            writer.push(&PackedRecord {
                series,
                number: 0,
                id,
                quantity,
                start,
                end: None,
                amount: None,
                corrects: b"",
            });
            let found = words(&shard.push(writer), 0, 1);
            assert!(found == format!("1 {expected}") || expected != "duplicate", "{found}: {record:?}");
        }
        shard.ok(Command::ForgetLevelRecords { slot: own.slot, numbers: vec![own.number] });
    }
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    let (before, mut after) = (shard.state.hash(), State::restore(parts).unwrap());
    assert_eq!(after.hash(), before, "a snapshot holds what waits");
    shard.state = after;
    !is_idle
}

/// What a month is billed of one kind: its days' levels over its length.
fn expected(records: &[LevelRow], kind: &str, month: usize) -> i128 {
    let mut own: Vec<&LevelRow> = records.iter().filter(|record| record.kind == kind).collect();
    own.sort_by_key(|record| (record.month, record.day, format!("r-{}", record.number)));
    let level = |day: usize| {
        let before = own.iter().take_while(|record| (record.month, record.day) <= (month, day));
        before.fold(0, |level, record| if kind == "set" { record.quantity } else { level + record.quantity })
    };
    let days = MONTHS[month].1;
    (0..days).map(level).sum::<i128>() / days as i128
}

#[test]
fn a_level_is_its_accounts_wherever_that_goes() {
    for seed in crate::sample::seeds(200) {
        let mut draw = Draw::new(seed);
        let mut shard = both();
        // Who has it in each month.
        let mut owners = vec!["acme"];
        for _ in 1..MONTHS.len() {
            let last = owners[owners.len() - 1];
            let other = if last == "acme" { "globex" } else { "acme" };
            owners.push(draw.of(&[last, other]));
        }
        let mut records = vec![LevelRow { number: 0, kind: "change", month: 0, day: 0, quantity: 50 * UNITS }];
        for number in 1..2 + draw.below(11) as u64 {
            let kind = draw.of(&["set", "change"]);
            let (month, day) = (draw.below(MONTHS.len()), draw.below(4) * 7);
            let least = if kind == "set" { 0 } else { -3 };
            let quantity = (least + draw.below(6) as i128) * UNITS;
            records.push(LevelRow { number, kind, month, day, quantity });
        }

        // A month's usage keeps the account where it is, so it comes after the moves before it; or at any time later.
        let mut waiting = records.clone();
        waiting.sort_by_cached_key(|_| draw.next());
        for month in 0..MONTHS.len() {
            if month > 0 && owners[month] != owners[month - 1] {
                go(&mut shard, owners[month - 1], owners[month], &format!("{}-01", MONTHS[month].0));
            }
            let is_last = month + 1 == MONTHS.len();
            let (now, later) =
                waiting.into_iter().partition(|record| record.month <= month && (is_last || draw.one_in(2)));
            waiting = later;
            for record in now {
                let found = shard.send(owners[record.month], "q", HeadMode::ById, &[record.row()]);
                assert_eq!(found, "1 accepted", "seed {seed}: {record:?}");
                if draw.one_in(3) {
                    carry(&mut shard);
                }
            }
        }
        while carry(&mut shard) {}

        for (month, (name, _)) in MONTHS.iter().enumerate() {
            for root in ["acme", "globex"] {
                let found: Vec<String> = billed_to(&mut shard, root, name);
                let found: Vec<String> = found.into_iter().filter(|line| !line.ends_with(" 0")).collect();
                let level = |kind: &str| Some(expected(&records, kind, month)).filter(|_| owners[month] == root);
                let lines = ["change", "set"].into_iter().filter_map(|kind| Some((kind, level(kind)?)));
                let lines: Vec<String> =
                    lines.filter(|(_, level)| *level != 0).map(|(kind, level)| format!("a {kind} {level}")).collect();
                let mut found = found;
                found.sort();
                assert_eq!(found, lines, "seed {seed}: {name} of {root}, {owners:?}\n{records:#?}");
            }
        }
    }
}

#[test]
fn a_late_change_goes_after_its_account() {
    let mut shard = both();
    let set = |number, month, quantity| LevelRow { number, kind: "set", month, day: 0, quantity }.row();
    let change = |number, month, quantity| LevelRow { number, kind: "change", month, day: 0, quantity }.row();
    let first = [set(1, 0, 3 * UNITS), change(2, 0, 5 * UNITS)];
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &first), "2 accepted");
    shard.close("acme", "2024-09");
    go(&mut shard, "acme", "globex", "2024-10-01");
    while carry(&mut shard) {}
    assert_eq!(billed_to(&mut shard, "globex", "2024-10"), ["a change 4650", "a set 2790"]);
    assert!(billed_to(&mut shard, "acme", "2024-10").is_empty());

    // September is closed where they are sent to, October where they go to.
    shard.close("globex", "2024-09");
    shard.close("globex", "2024-10");
    let late = [Row { start: time("2024-09-20"), ..set(3, 0, 4 * UNITS) }, change(4, 0, UNITS)];
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &late), "2 late");
    while carry(&mut shard) {}
    assert_eq!(billed_to(&mut shard, "globex", "2024-11"), ["a change 5580", "a set 3720"]);
    assert!(billed_to(&mut shard, "acme", "2024-11").is_empty());
    // One that another followed changes no level of today.
    let old = [Row { start: time("2024-09-10"), ..set(5, 0, 9 * UNITS) }];
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &old), "1 late");
    while carry(&mut shard) {}
    assert_eq!(billed_to(&mut shard, "globex", "2024-11"), ["a change 5580", "a set 3720"]);
}
