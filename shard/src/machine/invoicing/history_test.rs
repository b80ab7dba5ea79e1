//! Old cycles leave memory and come back, and no bill notices.

use reckoner_core::base::refusal::Reason;
use reckoner_core::placement::slot_of;
use reckoner_rating::invoicing::kind::{Cause, Refund};

use super::due::DueStep;
use super::history::named_by_page;
use crate::machine::command::{Command, Done};
use crate::machine::tests::support::test_bill_store::{TestBillStore, money};
use crate::machine::tests::support::test_shard::{account, cycle};

/// Closes so many more months of 1,000 bytes at a cent, and stores what may be stored.
fn live(store: &mut TestBillStore, months: usize) {
    for _ in 0..months {
        let month = store.shard.state.view().cycles(&account("acme")).unwrap().open.to_string();
        store.push(&month, 1_000);
        store.close(&month);
        store.store_old_cycles();
    }
}

/// Without the newest events, which leave memory by a rule of their own.
fn snapshot_bytes(store: &mut TestBillStore) -> usize {
    let mut bytes = 0;
    store.shard.state.view().write(&mut |_, part| bytes += part.len());
    bytes - store.shard.state.view().slots.values().map(|slot| slot.books.feed.tail().1.len()).sum::<usize>()
}

#[test]
fn a_month_leaves_one_hash_in_the_state_and_all_its_bills_stay_named() {
    let mut store = TestBillStore::new(None);
    live(&mut store, 6);
    let before = snapshot_bytes(&mut store);
    live(&mut store, 54);
    let grown = snapshot_bytes(&mut store) - before;
    // Nobody pays the bills, so each also stays in the ledger.
    assert!(grown <= 54 * (56 + 32), "{grown} bytes for 54 months");

    store.restart();
    let view = store.shard.state.view();
    let mut named = Vec::new();
    for cycle in view.billed_cycles() {
        named.extend(view.contents_of(cycle));
        for page in view.pages_of(cycle) {
            named.extend(named_by_page(&page, store.shard.content(&page.hash)).unwrap().contents);
        }
    }
    assert_eq!((store.bodies.len(), named.len()), (60, 60 + 60 + 60));
    assert!(store.bodies.keys().chain(store.archives.keys()).all(|hash| named.iter().any(|id| id.hash == *hash)));
}

#[test]
fn a_stored_month_is_corrected_again_and_again_and_its_late_usage_leaves_too() {
    let mut store = TestBillStore::new(Some(r#"{"id":"promo","mechanism":"credit","amount":"62"}"#));
    live(&mut store, 6);

    // Six months of 10 leave 2 of the credit.
    store.push("2024-09", 500);
    assert_eq!(store.start_run("2024-09"), money(&["3"]));
    live(&mut store, 1);
    store.restart();
    assert!(store.shard.state.view().slot(slot_of("acme")).unwrap().counters.late.is_empty());

    // Had the 500 been lost with the memory, 1 would come back.
    store.push("2024-09", 400);
    live(&mut store, 1);
    let due = store.shard.state.due(store.shard.stamp, 9);
    assert_eq!((due[0].cycle, &due[0].step), (cycle("2024-09"), &DueStep::Recall));
    assert_eq!(store.run_for("2024-09", Cause::Late), money(&["4"]));
}

#[test]
fn what_was_done_to_a_stored_month_is_not_done_twice() {
    let mut store = TestBillStore::new(None);
    live(&mut store, 4);
    let (root, september) = (account("acme"), cycle("2024-09"));
    let (reason, reference) = ("outage".to_owned(), "r1".to_owned());
    let cause = Cause::Refund(Refund {
        payer: root.clone(),
        number: 1,
        amount: money(&["4"])[0],
        reason,
        reference,
        line: None,
        service: None,
        unspent: Vec::new(),
    });
    assert_eq!(store.run_for("2024-09", cause.clone()), money(&["-4"]));
    live(&mut store, 1);

    let again = Command::StartBillingRun { root: root.clone(), cycle: september, cause };
    assert_eq!(store.shard.command(again.clone()), Err(Reason::ResourceExhausted));
    assert_eq!(store.shard.ok(Command::Cut { root: root.clone(), cycle: september, manual: true }), Done::Unchanged);
    let forged = Command::RecallCycle { root, cycle: september, stored: Default::default() };
    assert_eq!(store.shard.command(forged), Err(Reason::VersionConflict));
    store.recall("2024-09");
    store.shard.ok(again);
    assert_eq!(store.shard.state.due(store.shard.stamp, 9), []);
    assert_eq!(store.listed("2024-09"), [(1, "anniversary", "10".to_owned()), (5, "refund", "-4".to_owned())]);
}
