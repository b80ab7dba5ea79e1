//! Enrolment, the close by slot and the pages of plain customers.

use prost::Message as _;
use reckoner_core::account::directory::ALWAYS;
use reckoner_core::account::document::Close;
use reckoner_core::base::refusal::Reason;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_terms::document::ContractDocument;

use crate::machine::command::*;
use crate::machine::encoding::wire_pages;
use crate::machine::invoicing::due::DueStep;
use crate::machine::record::standings::CloseStage;
use crate::machine::tests::support::test_node::*;
use crate::machine::tests::support::test_shard::*;
use crate::machine::v3::plain_close::{GENERAL_CUT_MAX, PLAIN_CUT_MAX};

#[test]
fn plain_bills_are_booked_without_books_until_a_step_is_due() {
    let (mut node, names) = (TestNode::under(3), neighbours(300));
    let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
    let rest = format!(r#"{FEE},"bill_to":[{{"payment_days":10}}]"#);
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard("", &rest)))));
    node.shard.stamp = time("2024-10-02");
    node.cut_all(cycle("2024-09"));
    node.settle();

    // The bills are due on the 12th, and three days later each customer has a step to remember.
    for (day, with_books) in [("2024-10-14", 0), ("2024-10-15", 300)] {
        node.shard.stamp = time(day);
        node.restart();
        node.look();
        let view = node.shard.state.view();
        assert_eq!(view.slot(slot()).unwrap().books.payers(None).count(), with_books);
        let books = view.payers(&account("c0"), None, (&node.shard.blobs, view.stamp)).unwrap().remove(0);
        let item = &books.payer.ledger.items()[0];
        assert_eq!((item.rest.to_string().as_str(), item.due.to_string().as_str()), ("30", "2024-10-12"));
    }
    assert_eq!((node.plain(), node.feed().len()), (300, 600));
    assert_eq!(node.shard.state.view().contents_of(cycle("2024-10")).len(), 1, "the page of the feed");
}

#[test]
fn a_plain_bill_is_what_the_terms_say() {
    let mut node = TestNode::under(3);
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 16)], Some(&standard(DISCOUNT, FEE)))));
    assert_eq!(node.shard.send("c0", "ids", HeadMode::ById, &rows("c0", 1, &[60])), "1 accepted");
    let mut payables = Vec::new();
    for month in ["2024-09", "2024-10"].map(cycle) {
        node.shard.stamp = month.end();
        node.cut_all(month);
        node.settle();
        let (bill, body) = node.issued(&account("c0"), month).0.remove(0);
        payables.push((bill.number, body.payable.to_string()));
    }

    // (60 - 10) x 0.02 = 1, and 15 of 30 days of 30 are 15; a tenth off. October has the fee alone.
    assert_eq!(payables, [(1, "14.4".to_owned()), (2, "27".to_owned())]);
    assert_eq!(node.plain(), 1, "a fee, free units, tiers and a discount are plain");
    assert!(node.contents.is_empty(), "their pages are all that is stored");
}

#[test]
fn a_standard_contract_needs_an_exchange_rate_from_each_customers_first_cycle_on() {
    let contract = |since: &str| {
        let rates = format!(r#""rates":[{{"effective":"{since}","rate":"0.9"}}]"#);
        standard(&format!(r#"{{"id":"e","mechanism":"currency","from":"USD","to":"EUR",{rates}}}"#), "")
    };
    let problems = ContractDocument::from_json(contract("2024-10-01").as_bytes()).unwrap().check(None, None);
    assert!(problems.is_empty(), "by itself it has no first cycle: {problems:?}");

    let mut shard = TestShard::new();
    let mut enrol = |since| shard.command(Command::Enrol(enrolment(&[("acme", 1)], Some(&contract(since)))));
    assert_eq!(enrol("2024-10-01"), Err(Reason::InvalidDocument));
    assert_eq!(enrol("2024-09-30"), Ok(Done::Enrolled { same: Vec::new(), refused: Vec::new() }));
}

#[test]
fn a_month_that_comes_back_is_the_newest_and_brings_its_contents() {
    let ((mut node, _), root, september) = (cut_slot(3, 1), account("c0"), cycle("2024-09"));
    node.settle();
    let stale = node.shard.recall_newest(&root);
    node.shard.stamp = september.next().end();
    node.cut_all(september.next());
    node.settle();
    assert_eq!((node.shard.command(stale.clone()), node.plain()), (Err(Reason::VersionConflict), 1));

    let newest = node.shard.recall_newest(&root);
    assert_eq!((node.shard.ok(newest), node.shard.ok(stale)), (Done::Changed, Done::Changed));
    let named = node.shard.state.view().contents_of(september);
    assert_eq!(
        named.iter().filter(|id| !node.shard.content(&id.hash).is_empty()).count(),
        3,
        "a page, a body and an archive"
    );
}

#[test]
fn what_is_refused_or_changes_nothing_leaves_a_customer_plain() {
    let mut node = TestNode::under(3);
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 1)], Some(&standard(DISCOUNT, "")))));
    let before = node.shard.state.view().digest().slots;
    let (root, september, job) = (account("c0"), cycle("2024-09"), String::new());
    let contract = node.shard.state.view().contracts(&root).unwrap()[0].json().into_owned();
    let directory = |root| Command::PutDirectory { account: account("c0"), root: account(root), periods: vec![ALWAYS] };
    for (command, expected) in [
        (Command::Cut { root: root.clone(), cycle: september, manual: true }, Err(Reason::CycleRunning)),
        (Command::CutPlain { slot: slot(), cycle: september, manual: true }, Err(Reason::CycleRunning)),
        (billed(&root, september, 1), Err(Reason::CycleNotOpen)),
        (
            Command::PutHierarchy { document: hierarchy("c0", "2024-10", ""), job: job.clone() },
            Err(Reason::VersionConflict),
        ),
        (
            Command::PutHierarchy { document: hierarchy("c0", "2024-09", ""), job: "new".to_owned() },
            Ok(Done::Unchanged),
        ),
        (Command::PutContract { document: contract, job }, Ok(Done::Unchanged)),
        (directory("c0"), Ok(Done::Unchanged)),
        (directory("other"), Err(Reason::VersionConflict)),
    ] {
        assert_eq!(node.shard.command(command.clone()), expected, "{command:?}");
        assert_eq!((node.plain(), &node.shard.state.view().digest().slots), (1, &before), "{command:?}");
    }
}

#[test]
fn each_row_has_its_verdict() {
    let mut node = TestNode::under(3);
    node.shard.ok(Command::PutDirectory { account: account("taken"), root: account("acme"), periods: vec![ALWAYS] });
    let mut verdicts = |customers: &[(&str, u8)], contract: Option<&str>| {
        let Done::Enrolled { same, refused } = node.shard.command(Command::Enrol(enrolment(customers, contract)))?
        else {
            panic!("an enrolment answers verdicts")
        };
        Ok((same, refused.into_iter().map(|(at, refusal)| (at, refusal.reason)).collect::<Vec<_>>()))
    };
    let (fee, conflict) = (standard("", FEE), Reason::VersionConflict);
    let rows = [("a", 1), ("a", 1), ("a", 2), ("taken", 1), ("b", 31), ("b", 30)];
    assert_eq!(
        verdicts(&rows, Some(&fee)),
        Ok((vec![1], vec![(2, conflict), (3, conflict), (4, Reason::InvalidValue)]))
    );
    assert_eq!(verdicts(&[("a", 1)], None), Ok((Vec::new(), vec![(0, conflict)])));
    assert_eq!(verdicts(&[("c", 1)], Some(&fee.replace("plan", "unknown"))), Err(Reason::InvalidDocument));
    assert_eq!(node.plain(), 2);

    // An exception is judged as strictly.
    node.shard.put("a", r#","accounts":[{"id":"linked"}]"#).unwrap();
    for (contract, same) in [(Some(fee.as_str()), 1), (None, 0)] {
        let done = node.shard.ok(Command::Enrol(enrolment(&[("a", 1)], contract)));
        assert!(matches!(&done, Done::Enrolled { same: own, .. } if own.len() == same), "{done:?}");
    }
}

#[test]
fn cohorts_are_due_by_their_own_grace() {
    let (mut node, names, september) = (TestNode::under(3), neighbours(3), cycle("2024-09"));
    for (name, (close, grace)) in
        names.iter().zip([(Close::Automatic, "1d"), (Close::Automatic, "2d"), (Close::Manual, "0h")])
    {
        node.shard.ok(Command::Enrol(Enrolment {
            close,
            grace: grace.parse().unwrap(),
            ..enrolment(&[(name, 1)], None)
        }));
    }
    for (day, cuts, issued) in [("2024-10-01", 0, 0), ("2024-10-02", 1, 1), ("2024-10-03", 1, 2), ("2024-10-20", 0, 2)]
    {
        node.shard.stamp = time(day);
        let due = node.shard.state.plain_due(time(day));
        assert_eq!(due.iter().map(|due| due.customers).sum::<u32>(), cuts, "{day}");
        node.shard.ok(Command::CutPlain { slot: slot(), cycle: september, manual: false });
        assert_eq!(node.shard.state.plain_due(time(day)).iter().filter(|due| due.cut.is_some()).count(), cuts as usize);
        node.settle();
        let standing = node.shard.state.view().slot(slot()).unwrap().plain_stage_counts(september);
        assert_eq!([standing[CloseStage::Open], standing[CloseStage::Issued]], [3 - issued, issued], "{day}");
    }
}

#[test]
fn a_crowded_slot_is_closed_in_several_cuts() {
    let (september, names) = (cycle("2024-09"), neighbours(PLAIN_CUT_MAX + 1));
    for (machine, most) in [(1, PLAIN_CUT_MAX), (3, GENERAL_CUT_MAX)] {
        let (mut node, names) = (TestNode::under(machine), &names[..=most]);
        let customers: Vec<(&str, u8)> = names.iter().map(|name| (name.as_str(), 1)).collect();
        node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard("", FEE)))));
        node.shard.stamp = september.end();
        for bills in [most, most + 1] {
            node.cut_all(september);
            node.restart();
            node.settle();
            assert_eq!(node.shard.state.view().slot(slot()).unwrap().closing_bills(september).0, bills as u64);
        }
        let pages = node.shard.state.view().pages_of(september).len();
        assert!(pages > 2 || pages == 2 && machine > 1, "records fill several pages");
        assert!(names.iter().step_by(1_000).all(|name| node.issued(&account(name), september).0.len() == 1));
    }
}

#[test]
fn a_damaged_counter_gives_no_other_bill_than_was_issued() {
    let (mut node, september) = (TestNode::under(3), cycle("2024-09"));
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 1)], None)));
    node.push(("c0", "bytes"), september, 60, 0);
    node.close("2024-09");
    let page = node.shard.state.view().pages_of(september)[0].hash;
    let mut page = wire_pages::HistoryPage::decode(node.shard.content(&page)).unwrap().plain.unwrap();
    assert!(page.cycle_of("c0", &node.shard.blobs).is_ok_and(|found| found.is_some()));

    // The row ends with the counter's value and its number of records.
    *page.rows.iter_mut().nth_back(1).unwrap() += 1;
    let refusal = page.cycle_of("c0", &node.shard.blobs).unwrap_err().to_string();
    assert!(refusal.contains("cannot reproduce") && refusal.contains("payable 1,"), "{refusal}");
}

#[test]
fn an_automatic_close_makes_only_imported_customers_plain() {
    let (mut node, names) = (TestNode::under(3), neighbours(2));
    node.shard.ok(Command::Enrol(Enrolment { close: Close::Automatic, ..enrolment(&[(&names[0], 1)], None) }));
    let document =
        format!(r#"{{"kind":"Hierarchy","customer":"{}","catalogue":"c","cycles":{{"first":"2024-09"}}}}"#, names[1]);
    let document: reckoner_core::account::document::HierarchyDocument = serde_json::from_str(&document).unwrap();
    node.shard.ok(Command::PutHierarchy { document: document.canonical(), job: String::new() });
    names.iter().for_each(|name| node.change_contract(name, cycle("2024-09"), &standard("", FEE)).unwrap());

    let due = node.shard.state.due(time("2024-10-20"), usize::MAX);
    assert_eq!(due.into_iter().map(|due| due.step).collect::<Vec<_>>(), [DueStep::Compact, DueStep::Cut]);
}
