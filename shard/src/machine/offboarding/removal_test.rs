//! Tests deleting and erasing a customer.

use reckoner_core::base::refusal::Reason;
use reckoner_core::parties::profile::ProfileChange;
use reckoner_core::usage::segment_writer::{HeadMode, Writer};
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_ledger::cash::instrument::Means;
use reckoner_ledger::notify::watch::WatchRule;

use super::end_test::{act, customer, end_on, run_until, send};
use super::request::OffboardingAction::{Delete, Erase};
use crate::machine::command::{Command, Done, Enrolment};
use crate::machine::records::ArchiveCommand;
use crate::machine::records::outbox_test::{publish, read};
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{account, cycle, enrolment, home, rows, time, words, write};

fn change_books(store: &mut TestBillStore, action: SlotAction) {
    store.shard.ok(Command::Books(Box::new(BooksCommand { slot: home("acme"), cluster: 1, action })));
}

fn change_payer(store: &mut TestBillStore, action: PayerAction) {
    change_books(store, SlotAction::Payer { root: account("acme"), payer: account("acme"), action });
}

fn add_card(store: &mut TestBillStore) {
    change_payer(
        store,
        PayerAction::PutInstrument { name: "visa".into(), means: Means::Card { token: "tok_1".into() } },
    );
}

fn open_balance(store: &mut TestBillStore, amount: &str) {
    change_payer(
        store,
        PayerAction::Opening { name: "old".into(), amount: (amount.parse().unwrap(), None), due: None },
    );
}

fn set_profile(store: &mut TestBillStore, name: &str) {
    let change =
        ProfileChange { name: Some(name.into()), email: Some("ann@acme.example".into()), ..Default::default() };
    store.shard.ok(Command::UpdateProfile { root: account("acme"), change: Box::new(change) });
}

fn snapshot_has(store: &mut TestBillStore, text: &str) -> bool {
    let mut found = false;
    store
        .shard
        .state
        .view()
        .write(&mut |_, bytes| found |= bytes.windows(text.len()).any(|own| own == text.as_bytes()));
    found
}

#[test]
fn a_new_customer_inherits_nothing_from_a_deleted_one() {
    for (was_plain, is_plain) in [(true, true), (true, false), (false, true), (false, false)] {
        let store = &mut customer(was_plain, "", r#""fee":"arrears""#);
        add_card(store);
        set_profile(store, "Acme Ltd");
        let rule = Some(WatchRule::Budget { amount: "5".parse().unwrap() });
        change_books(store, SlotAction::Watch { root: account("acme"), name: "budget".into(), rule });
        assert_eq!([act(store, Delete), act(store, Delete)], [Ok(Done::Count(1)), Ok(Done::Unchanged)]);
        assert!(!["tok_1", "budget", "arrears", "Acme Ltd", "ann@"].iter().any(|text| snapshot_has(store, text)));
        for _ in 0..2 {
            assert_eq!(send(store, "acme", "monthly", 1, "2024-09-05"), "1 UNKNOWN_ACCOUNT");
            assert_eq!(end_on(store, "2024-09-11"), Err(Reason::UnknownCustomer));
            assert_eq!((store.shard.state.totals().hierarchies, store.shard.state.view().roots().count()), (0, 0));
            assert_eq!(store.shard.state.due(time("2030-01-01"), 9), []);
            assert!(store.shard.state.view().name_free_since(&account("acme")) > time("2024-09-01"));
            store.restart();
        }

        match is_plain {
            true => store.shard.ok(Command::Enrol(enrolment(&[("acme", 1)], None))),
            false => store.shard.put("acme", "").unwrap(),
        };
        store.restart();
        assert_eq!(store.shard.state.view().slot(home("acme")).unwrap().root_number(&account("acme")), Ok(1));
        assert_eq!(send(store, "a", "monthly", 1, "2024-09-05"), "1 UNKNOWN_ACCOUNT");
        assert_eq!(send(store, "acme", "monthly", 70, "2024-09-05"), "1 accepted");
        assert_eq!(store.close("2024-09"), money(&["7"]));
    }
}

#[test]
fn usage_bills_and_money_prevent_a_deletion() {
    let histories: [fn(&mut TestBillStore); 3] = [
        |store| drop(send(store, "acme", "daily", 1, "2024-09-05")),
        |store| drop(store.close("2024-09")),
        |store| open_balance(store, "-5"),
    ];
    for history in histories {
        let store = &mut customer(true, "", r#""fee":"arrears""#);
        history(store);
        assert_eq!(act(store, Delete), Err(Reason::InUse));
    }
}

#[test]
fn a_name_is_reused_only_after_its_archived_cycles() {
    let store = &mut customer(false, "", "");
    for month in ["2024-09", "2024-10", "2024-11"] {
        assert_eq!(store.close(month), []);
    }
    store.store_old_cycles();
    act(store, Delete).unwrap();
    store.restart();
    assert_eq!(store.shard.put("acme", ""), Err(Reason::EffectiveTooEarly));
    for (first, customers) in [("2024-11", 0), ("2024-12", 1)] {
        store.shard.ok(Command::Enrol(Enrolment { first: cycle(first), ..enrolment(&[("acme", 1)], None) }));
        assert_eq!(store.shard.state.totals().hierarchies, customers);
    }
}

#[test]
fn an_erasure_waits_until_everything_is_billed_and_settled() {
    let store = &mut customer(false, "", "");
    assert_eq!(act(store, Erase), Err(Reason::InUse), "not ended");
    set_profile(store, "Billed Ltd");
    end_on(store, "2024-09-11").unwrap();
    run_until(store, "2024-09-11");
    send(store, "a", "daily", 100, "2024-09-05");
    assert_eq!(act(store, Erase), Err(Reason::InUse), "late usage");
    assert_eq!(store.start_run("2024-09"), money(&["10"]));
    assert_eq!(act(store, Erase), Err(Reason::InUse), "unpaid");
    change_payer(store, PayerAction::WriteOff { items: vec!["acme-0001".to_owned()] });

    set_profile(store, "Renamed Ltd");
    add_card(store);
    assert!(snapshot_has(store, "tok_1"));
    assert_eq!([act(store, Erase), act(store, Erase)], [Ok(Done::Count(1)), Ok(Done::Unchanged)]);
    let kept = ["tok_1", "ann@", "Renamed Ltd", "Billed Ltd"].map(|text| snapshot_has(store, text));
    assert_eq!(kept, [false, false, false, true]);
    open_balance(store, "-50");
    assert_eq!(act(store, Erase), Err(Reason::InUse), "credit balance");
}

#[test]
fn an_erasure_is_noted_for_the_archive_and_later_records_lose_their_properties() {
    let store = &mut customer(false, "", "");
    store.shard.ok(Command::Archive(ArchiveCommand::Configure { version: 1, is_recording: true }));
    end_on(store, "2024-09-11").unwrap();
    run_until(store, "2024-09-11");
    act(store, Erase).unwrap();
    store.restart();
    assert_eq!(Vec::from_iter(&store.shard.state.outbox().erasures), [&account("acme")]);

    let mut writer = Writer::new();
    write(&mut writer, "acme", "late", HeadMode::ById, &rows("a", 1, &[5]));
    writer.set_properties(br#"{"user":"ann"}"#);
    assert_eq!(words(&store.shard.push(writer), 0, 1), "1 late");
    let blocks = publish(&mut store.shard);
    assert_eq!(Vec::from_iter(read(&blocks).records.iter().map(|record| record.properties.len())), [0]);

    assert!(!store.shard.state.outbox().is_empty());
    store.shard.ok(Command::Archive(ArchiveCommand::Erased { customers: vec![account("acme")] }));
    assert!(store.shard.state.outbox().is_empty());
}

#[test]
fn an_erased_profile_cannot_be_filled_again() {
    for (is_plain, had_profile) in [(true, true), (false, true), (false, false)] {
        let store = &mut customer(is_plain, "", "");
        end_on(store, "2024-09-11").unwrap();
        run_until(store, "2024-09-11");
        if had_profile {
            set_profile(store, "Acme Ltd");
        }
        assert_eq!(act(store, Erase), Ok(Done::Count(0)));
        store.restart();
        for (email, expected) in [("ann@acme.example", Err(Reason::VersionConflict)), ("", Ok(Done::Unchanged))] {
            let change = Box::new(ProfileChange { email: Some(email.into()), ..Default::default() });
            assert_eq!(store.shard.command(Command::UpdateProfile { root: account("acme"), change }), expected);
        }
        assert!(!snapshot_has(store, "ann@"));

        let action = PayerAction::PutInstrument { name: "visa".into(), means: Means::Card { token: "tok_1".into() } };
        let action = SlotAction::Payer { root: account("acme"), payer: account("acme"), action };
        let card = Command::Books(Box::new(BooksCommand { slot: home("acme"), cluster: 1, action }));
        assert_eq!(store.shard.command(card), Err(Reason::VersionConflict));
    }
}

#[test]
fn an_erasure_waits_for_a_payment_in_progress() {
    let store = &mut customer(false, "", r#""fee":"advance""#);
    add_card(store);
    end_on(store, "2024-09-16").unwrap();
    assert_eq!(run_until(store, "2024-09-16"), money(&["31"]));
    store.shard.stamp = time("2024-11-01");
    change_books(store, SlotAction::Look);
    let payer = store.shard.state.view().slot(home("acme")).unwrap().books.payers_of(0).next().unwrap().1.unpack();
    change_payer(store, PayerAction::Begin { id: payer.payments[0].id });
    open_balance(store, "-31");
    assert_eq!(act(store, Erase), Err(Reason::InUse));
    assert!(snapshot_has(store, "tok_1"));
}
