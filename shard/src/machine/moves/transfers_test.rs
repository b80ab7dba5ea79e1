//! Accounts that move between hierarchies: each record counts once, in one of them, whatever is sent again to where,
//! with a restore after every step.

use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::segment_writer::HeadMode;

use crate::machine::command::*;
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

const AT: &str = "2024-10-01";

fn both() -> TestShard {
    let mut shard = TestShard::acme();
    shard.put("globex", r#","accounts":[{"id":"g"}],"groups":["red"]"#).unwrap();
    shard
}

fn transfer(job: &str) -> AccountTransfer {
    AccountTransfer {
        account: account("a"),
        from: account("acme"),
        to: account("globex"),
        at: time(AT),
        payer: None,
        group: None,
        job: job.to_owned(),
    }
}

fn step(shard: &mut TestShard, step: TransferStep, transfer: &AccountTransfer) -> Result<Done, Reason> {
    let done = shard.command(Command::TransferAccount { step, transfer: transfer.clone() });
    restore(shard);
    done
}

fn restore(shard: &mut TestShard) {
    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    let (before, mut after) = (shard.state.hash(), State::restore(parts).unwrap());
    assert_eq!(after.hash(), before, "a snapshot holds everything");
    shard.state = after;
}

/// Records of `a` at a time, numbered.
fn of(first: u64, quantities: &[i128], at: &str) -> Vec<Row> {
    rows("a", first, quantities).into_iter().map(|row| Row { start: time(at), ..row }).collect()
}

fn numbered(previous: Option<u64>) -> HeadMode {
    HeadMode::Sequenced { epoch: 1, previous }
}

fn total(shard: &mut TestShard, root: &str, cycle: &str) -> (i128, u64) {
    let (value, records, ..) = shard.value(root, cycle, &key("a", "bytes"));
    (value, records)
}

#[test]
fn usage_goes_with_its_account_and_counts_once() {
    let (mut shard, own, rerouted) = (both(), transfer("m"), HeadMode::Rerouted { epoch: 1 });
    assert_eq!(shard.send("acme", "p", numbered(None), &of(1, &[5, 6], "2024-09-10")), "2 accepted");
    assert_eq!(
        shard.send("globex", "p", numbered(None), &[Row { number: 9, ..rows("g", 9, &[1])[0].clone() }]),
        "1 accepted"
    );

    assert_eq!(step(&mut shard, TransferStep::End, &own), Ok(Done::Changed));
    assert_eq!(step(&mut shard, TransferStep::End, &own), Ok(Done::Unchanged));
    // What is from before counts; what is from then on waits, and moves no mark.
    assert_eq!(shard.send("acme", "p", numbered(Some(2)), &of(3, &[7], "2024-09-30T23:59:59Z")), "1 accepted");
    let mixed = [of(4, &[8], "2024-09-11"), of(5, &[9], "2024-10-01")].concat();
    assert_eq!(shard.send("acme", "p", numbered(Some(3)), &mixed), "whole: MOVING");
    assert_eq!(shard.send("acme", "q", HeadMode::ById, &of(5, &[9], "2024-10-02")), "whole: MOVING");
    assert_eq!(step(&mut shard, TransferStep::Begin, &own), Ok(Done::Changed));
    assert_eq!(step(&mut shard, TransferStep::Begin, &own), Ok(Done::Unchanged));
    assert_eq!(shard.send("acme", "p", numbered(Some(3)), &mixed), "whole: MOVING");
    assert_eq!(step(&mut shard, TransferStep::Learn, &own), Ok(Done::Changed));
    assert_eq!(step(&mut shard, TransferStep::Learn, &own), Ok(Done::Unchanged));
    assert_eq!(step(&mut shard, TransferStep::Settle, &own), Ok(Done::Changed));

    // Steps that come late change nothing.
    for late in
        [TransferStep::End, TransferStep::Begin, TransferStep::Cancel, TransferStep::Settle, TransferStep::Learn]
    {
        assert_eq!(step(&mut shard, late, &own), Ok(Done::Unchanged), "{late:?}");
    }
    assert_eq!(shard.send("acme", "p", numbered(Some(3)), &mixed), "1 accepted, 1 UNKNOWN_ACCOUNT");

    // As a rerouted, then again as one, then in order by a producer that forgot: the mark of globex is past it.
    assert_eq!(shard.send("globex", "p", rerouted, &of(5, &[9], AT)), "1 accepted");
    assert_eq!(shard.send("globex", "p", rerouted, &of(5, &[9], AT)), "1 duplicate");
    assert_eq!(shard.send("globex", "p", numbered(None), &of(5, &[9], AT)), "1 duplicate");
    // One that was refused in acme and never came as a rerouted counts in order, once.
    assert_eq!(shard.send("acme", "p", numbered(Some(5)), &of(6, &[20], AT)), "1 UNKNOWN_ACCOUNT");
    assert_eq!(shard.send("globex", "p", numbered(None), &of(6, &[20], AT)), "1 accepted");
    assert_eq!(shard.send("globex", "p", numbered(None), &of(6, &[20], AT)), "1 duplicate");
    assert_eq!(shard.send("globex", "p", rerouted, &of(6, &[20], AT)), "1 duplicate");

    // A restored shard still detects duplicates.
    restore(&mut shard);
    assert_eq!(shard.send("globex", "p", numbered(Some(9)), &of(10, &[30], "2024-10-05")), "1 accepted");
    assert_eq!(shard.send("globex", "p", numbered(None), &of(10, &[30], "2024-10-05")), "1 duplicate");
    // A number that never came here is new, whatever came after it.
    assert_eq!(shard.send("globex", "p", numbered(None), &rows("g", 4, &[1])), "1 accepted");
    let bad = Row { scale: 3, ..of(11, &[1], AT)[0].clone() };
    assert_eq!(shard.send("globex", "p", numbered(Some(10)), std::slice::from_ref(&bad)), "1 INVALID_VALUE");
    assert_eq!(shard.send("globex", "p", numbered(None), &of(11, &[1], AT)), "1 accepted", "mended, it counts");

    // Each record has counted once, for the customer that had the account at its time.
    assert_eq!(total(&mut shard, "acme", "2024-09"), (5 + 6 + 7 + 8, 4));
    assert_eq!(total(&mut shard, "acme", "2024-10"), (0, 0));
    assert_eq!(total(&mut shard, "globex", "2024-10"), (9 + 20 + 30 + 1, 4));
    let view = shard.state.view();
    let root = |at: &str| view.resolve(&account("a"), time(at)).map(|(root, _)| root.to_string());
    assert_eq!([root("2024-10-01"), root("2030-01-01")], [Some("globex".to_owned()), Some("globex".to_owned())]);
}

#[test]
fn a_refused_move_leaves_all_as_it_was() {
    let mut shard = both();
    let before = |shard: &mut TestShard| shard.state.view().hierarchy(&account("acme")).unwrap();
    let tree = before(&mut shard);
    let own = AccountTransfer { payer: Some(account("nobody")), ..transfer("m") };
    assert_eq!(step(&mut shard, TransferStep::End, &own), Ok(Done::Changed));
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#), Err(Reason::Moving));
    assert_eq!(step(&mut shard, TransferStep::Begin, &own), Err(Reason::InvalidDocument));
    assert_eq!(step(&mut shard, TransferStep::Cancel, &own), Ok(Done::Changed));
    assert_eq!(*before(&mut shard), *tree);
    assert_eq!(shard.send("acme", "p", numbered(None), &of(1, &[5], AT)), "1 accepted");
    // Neither an end nor a begin that was on its way brings it back to life.
    assert_eq!(step(&mut shard, TransferStep::End, &own), Err(Reason::VersionConflict));
    let named = AccountTransfer { payer: None, ..own };
    assert_eq!(step(&mut shard, TransferStep::Begin, &named), Err(Reason::VersionConflict));
    // Usage of October is counted now.
    assert_eq!(step(&mut shard, TransferStep::End, &transfer("n")), Err(Reason::EffectiveTooEarly));
    let later = AccountTransfer { at: time("2024-11-01"), group: Some("red".parse().unwrap()), ..transfer("n") };
    for one in [TransferStep::End, TransferStep::Begin, TransferStep::Learn, TransferStep::Settle] {
        assert_eq!(step(&mut shard, one, &later), Ok(Done::Changed), "{one:?}");
    }
    let view = shard.state.view();
    let globex = view.hierarchy(&account("globex")).unwrap();
    assert_eq!(globex.group_of(&account("a"), cycle("2024-11")).unwrap().as_str(), "red");
}

#[test]
fn what_cannot_move_is_refused() {
    let mut shard = both();
    let check = |shard: &mut TestShard, one: TransferStep, own: AccountTransfer, expected: Reason| {
        assert_eq!(step(shard, one, &own), Err(expected), "{own:?}");
    };
    let own = transfer("m");
    check(
        &mut shard,
        TransferStep::End,
        AccountTransfer { account: account("acme"), ..own.clone() },
        Reason::VersionConflict,
    );
    check(
        &mut shard,
        TransferStep::End,
        AccountTransfer { account: account("x"), ..own.clone() },
        Reason::UnknownAccount,
    );
    check(
        &mut shard,
        TransferStep::End,
        AccountTransfer { from: account("x"), ..own.clone() },
        Reason::UnknownCustomer,
    );
    check(&mut shard, TransferStep::End, AccountTransfer { to: account("acme"), ..own.clone() }, Reason::InvalidValue);
    check(
        &mut shard,
        TransferStep::Begin,
        AccountTransfer { at: time("2024-08-01"), ..own.clone() },
        Reason::EffectiveTooEarly,
    );
    assert_eq!(step(&mut shard, TransferStep::End, &own), Ok(Done::Changed));
    check(&mut shard, TransferStep::End, transfer("other"), Reason::VersionConflict);
    // Instants that no document can name.
    for at in [Timestamp::END.0 + 1, i64::MAX, Timestamp::FIRST.0 - 1, i64::MIN] {
        check(
            &mut shard,
            TransferStep::Learn,
            AccountTransfer { at: Timestamp(at), ..own.clone() },
            Reason::InvalidValue,
        );
    }
}

#[test]
fn files_do_not_bring_back_what_moved_and_it_may_come_back() {
    let mut shard = both();
    let all = |shard: &mut TestShard, own: &AccountTransfer| {
        for one in [TransferStep::End, TransferStep::Begin, TransferStep::Learn, TransferStep::Settle] {
            assert_eq!(step(shard, one, own), Ok(Done::Changed), "{one:?}");
        }
    };
    all(&mut shard, &transfer("m"));
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"a"},{"id":"b"}]"#), Err(Reason::VersionConflict));
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"a","until":"2024-10-01"},{"id":"b"}]"#), Ok(Done::Changed));
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"b"}]"#), Ok(Done::Changed));
    shard.put("acme", r#","accounts":[{"id":"a","until":"2024-10-01"},{"id":"b"}]"#).unwrap();
    let back =
        AccountTransfer { from: account("globex"), to: account("acme"), at: time("2024-12-01"), ..transfer("back") };
    all(&mut shard, &back);
    let again = r#","accounts":[{"id":"a","until":"2024-10-01"},{"id":"a","from":"2024-12-01"},{"id":"b"}]"#;
    assert_eq!(shard.put("acme", again), Ok(Done::Changed));
    assert_eq!(shard.send("acme", "p", numbered(None), &of(1, &[5], "2024-09-20")), "1 accepted");
    shard.stamp = time("2024-10-20");
    for (root, cycle) in [("acme", "2024-09"), ("globex", "2024-09"), ("acme", "2024-10"), ("globex", "2024-10")] {
        shard.stamp = shard.stamp.max(cycle_end(cycle));
        shard.close(root, cycle);
    }
    let check = |shard: &mut TestShard, root: &str, number: u64, at: &str, expected: &str| {
        let found = shard.send(root, "q", HeadMode::ById, &of(number, &[1], at));
        assert_eq!(found, expected, "{root} {at}");
    };
    check(&mut shard, "acme", 1, "2024-11-15", "1 UNKNOWN_ACCOUNT");
    check(&mut shard, "globex", 1, "2024-11-15", "1 accepted");
    check(&mut shard, "globex", 2, "2024-12-15", "1 UNKNOWN_ACCOUNT");
    check(&mut shard, "acme", 2, "2024-12-15", "1 accepted");
}

fn cycle_end(name: &str) -> Timestamp {
    cycle(name).end()
}
