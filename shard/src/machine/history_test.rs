//! Old cycles leave memory and come back, and no bill notices.

use super::command::{Command, Done};
use super::contents::named_by_page;
use super::due::DueStep;
use super::test_bill_store::{TestBillStore, money};
use super::test_shard::{account, cycle};
use crate::base::refusal::Reason;
use crate::billing::kind::{Cause, Refund};
use crate::placement::slot_of;

/// Closes so many more months of 1,000 bytes at a cent, and stores what may be stored.
fn live(books: &mut TestBillStore, months: usize) {
    for _ in 0..months {
        let month = books.kit.state.view().cycles(&account("acme")).unwrap().open.to_string();
        books.push(&month, 1_000);
        books.close(&month);
        books.store();
    }
}

fn snapshot_bytes(books: &mut TestBillStore) -> usize {
    let mut bytes = 0;
    books.kit.state.view().write(&mut |_, part| bytes += part.len());
    bytes
}

#[test]
fn a_month_leaves_one_hash_in_the_state_and_all_its_bills_stay_named() {
    let mut books = TestBillStore::new(None);
    live(&mut books, 6);
    let before = snapshot_bytes(&mut books);
    live(&mut books, 54);
    let grown = snapshot_bytes(&mut books) - before;
    assert!(grown <= 54 * 48, "{grown} bytes for 54 months");

    books.restart();
    let view = books.kit.state.view();
    let mut named = Vec::new();
    for cycle in view.billed_cycles() {
        named.extend(view.contents_of(cycle));
        for page in view.pages_of(cycle) {
            named.extend(named_by_page(&page, books.kit.content(&page.hash)).unwrap());
        }
    }
    assert_eq!((books.bodies.len(), named.len()), (60, 60 + 60 + 58));
    assert!(books.bodies.keys().chain(books.archives.keys()).all(|hash| named.iter().any(|id| id.hash == *hash)));
}

#[test]
fn a_stored_month_is_corrected_again_and_again_and_its_late_usage_leaves_too() {
    let mut books = TestBillStore::new(Some(r#"{"id":"promo","mechanism":"credit","amount":"62"}"#));
    live(&mut books, 6);

    // Six months of 10 leave 2 of the credit.
    books.push("2024-09", 500);
    assert_eq!(books.start_run("2024-09"), money(&["3"]));
    live(&mut books, 1);
    books.restart();
    assert!(books.kit.state.view().slot(slot_of("acme")).unwrap().counters.late.is_empty());

    // Had the 500 been lost with the memory, 1 would come back.
    books.push("2024-09", 400);
    live(&mut books, 1);
    let due = books.kit.state.due(books.kit.stamp, 9);
    assert_eq!((due[0].cycle, &due[0].step), (cycle("2024-09"), &DueStep::Recall));
    assert_eq!(books.run_for("2024-09", Cause::Late), money(&["4"]));
}

#[test]
fn what_was_done_to_a_stored_month_is_not_done_twice() {
    let mut books = TestBillStore::new(None);
    live(&mut books, 4);
    let (root, september) = (account("acme"), cycle("2024-09"));
    let (reason, reference) = ("outage".to_owned(), "r1".to_owned());
    let cause = Cause::Refund(Refund { payer: root.clone(), number: 1, amount: money(&["4"])[0], reason, reference });
    assert_eq!(books.run_for("2024-09", cause.clone()), money(&["-4"]));
    live(&mut books, 1);

    let again = Command::StartBillingRun { root: root.clone(), cycle: september, cause };
    assert_eq!(books.kit.command(again.clone()), Err(Reason::ResourceExhausted));
    assert_eq!(books.kit.ok(Command::Cut { root: root.clone(), cycle: september, manual: true }), Done::Unchanged);
    let forged = Command::RecallCycle { root, cycle: september, record: Vec::new() };
    assert_eq!(books.kit.command(forged), Err(Reason::VersionConflict));
    books.recall("2024-09");
    books.kit.ok(again);
    assert_eq!(books.kit.state.due(books.kit.stamp, 9), []);
    assert_eq!(books.listed("2024-09"), [(1, "anniversary", "10".to_owned()), (5, "refund", "-4".to_owned())]);
}
