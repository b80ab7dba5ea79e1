//! Every kind of customer is closed by the same two commands, and its cycle leaves the record with them.

use std::cell::Cell;

use prost::Message as _;
use reckoner_core::account::document::Close;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::usage::segment_writer::HeadMode;

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::{Command, Done, Enrolment};
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::invoicing::due::DueStep;
use crate::machine::invoicing::history;
use crate::machine::pages::issued_month::MonthPages;

#[test]
fn imported_self_serve_negotiated_and_multi_payer_customers_close_together() {
    let (mut node, names, september) = (TestNode::new(), neighbours(4), cycle("2024-09"));
    node.shard.ok(Command::Enrol(enrolment(&[(&names[0], 1)], None)));
    node.shard.ok(Command::Enrol(enrolment(&[(&names[1], 1)], Some(&standard(TAX, PLAN)))));
    node.apply_documents(&names[2], 1, Some(&standard(MINIMUM, FEE)));
    node.shard.put(&names[3], &format!(r#","payers":["{}","branch"]"#, names[3])).unwrap();
    names.iter().for_each(|name| assert_eq!(node.push((name, "bytes"), september, 60, 1), "1 accepted"));
    assert_eq!(node.shard.send(&names[3], "ids", HeadMode::ById, &rows("branch", 2, &[110])), "1 accepted");

    let entries = node.shard.index;
    node.shard.stamp = september.end();
    node.cut_all(september);
    let billed = node.fold_slot().unwrap();
    node.shard.ok(billed);
    assert_eq!(node.shard.index - entries, 2);

    // 10 bytes are free for each payer, and the next 100 cost 0.02. The plan costs 100, plus a fifth in tax.
    let payables = Vec::from_iter(names.iter().map(|name| node.payables(name, "2024-09").join(" ")));
    assert_eq!(payables, ["1", "121.2", "100", "2 1"]);
    let view = node.shard.state.view();
    for cycles in names.iter().map(|name| view.cycles(&account(name)).unwrap()) {
        assert!(cycles.cut.is_empty() && cycles.is_stored(september));
    }
    assert_eq!((view.contents_of(september).len(), node.contents.len()), (1, 0), "one page holds everything");
}

#[test]
fn the_commands_of_the_old_closes_are_rejected() {
    let (mut node, _) = cut_slot(MACHINE_VERSION, 1);
    let (slot, cycle, before) = (slot(), cycle("2024-10"), node.shard.state.view().digest().slots);
    node.shard.stamp = cycle.end();
    for command in [
        Command::Cut { root: account("c0"), cycle, manual: true },
        Command::CutPlain { slot, cycle, manual: true },
        Command::BilledPlain { slot, cycle, cut: 1, bills: Vec::new() },
        Command::Compact { slot, cycle },
        Command::StoreCycle { slot, cycle },
    ] {
        assert!(node.shard.literally(command).is_err());
    }
    assert_eq!(node.shard.state.view().digest().slots, before);
}

#[test]
fn a_rejected_cut_concerns_only_its_own_customer() {
    let (mut node, names, september) = (TestNode::new(), neighbours(2), cycle("2024-09"));
    node.shard.ok(Command::Enrol(enrolment(&[(&names[0], 1), (&names[1], 1)], None)));
    node.shard.stamp = september.end();
    let cuts = vec![(account(&names[0]), september.next()), (account(&names[1]), september)];
    let Done::Cuts(rejected) = node.shard.ok(Command::CutDue { cuts, manual: true }) else { panic!("no batch") };
    assert_eq!(Vec::from_iter(rejected.iter().map(|(position, _)| *position)), [0]);
    let due = node.shard.state.due(node.shard.stamp, 9);
    assert_eq!(Vec::from_iter(due.iter().map(|due| due.root.as_str())), [&names[1]]);
}

#[test]
fn each_customer_is_due_by_its_own_grace() {
    let (mut node, names) = (TestNode::new(), neighbours(3));
    for (name, (close, grace)) in
        names.iter().zip([(Close::Automatic, "1d"), (Close::Automatic, "2d"), (Close::Manual, "0h")])
    {
        let grace = grace.parse().unwrap();
        node.shard.ok(Command::Enrol(Enrolment { close, grace, ..enrolment(&[(name, 1)], None) }));
    }
    for (day, expected) in
        [("2024-10-01", None), ("2024-10-02", Some(0)), ("2024-10-03", Some(1)), ("2024-10-20", None)]
    {
        node.shard.stamp = time(day);
        let due = Vec::from_iter(node.shard.state.due(time(day), 9).into_iter().map(|due| (due.root, due.step)));
        assert_eq!(due, Vec::from_iter(expected.map(|at: usize| (account(&names[at]), DueStep::Cut))), "{day}");
        node.settle();
    }
}

#[test]
fn a_slot_keeps_one_hash_for_each_old_month() {
    let (mut node, names, first) = (TestNode::new(), neighbours(5), cycle("2024-09"));
    let customers = Vec::from_iter(names.iter().map(|name| (name.as_str(), 1)));
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard("", FEE)))));
    let months = Vec::from_iter((first.ordinal()..).take(6).filter_map(CycleId::from_ordinal));
    for cycle in months.iter().copied() {
        node.shard.stamp = cycle.end();
        for name in &names {
            node.shard.ok(Command::Cut { root: account(name), cycle, manual: true });
            node.settle();
        }
    }
    node.restart();
    let view = node.shard.state.view();
    assert_eq!(Vec::from_iter(months.iter().map(|cycle| view.pages_of(*cycle).len())), [1, 1, 1, 1, 5, 5]);
    assert!(names.iter().all(|name| node.payables(name, "2024-09") == ["30"]));
    assert_eq!(node.read_month(first).values().flatten().count(), 5);

    // A reader of two customers reads their two pages, and an old month's index.
    let (data, wanted) = (view.slot(slot()).unwrap(), [&account(&names[1]), &account(&names[3])]);
    for (cycle, expected_reads) in [(first, 3), (months[5], 2)] {
        let reads = Cell::new(0);
        let contents = |id: &ContentId| {
            reads.set(reads.get() + 1);
            Some(node.shard.content(&id.hash).to_vec())
        };
        let pages = MonthPages::read_for(data, cycle, Some(&wanted), &contents);
        let month = pages.by_customer();
        let bills = wanted.map(|name| month.bills(view.root(name).unwrap()).unwrap().len());
        assert_eq!((bills, reads.get()), ([1, 1], expected_reads));
    }
}

#[test]
fn a_close_that_was_cut_before_the_upgrade_keeps_its_rules() {
    for machine in 1..MACHINE_VERSION {
        let [(mut upgraded, names), (mut old, _)] = [(); 2].map(|()| cut_slot(machine, 3));
        upgraded.shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
        [&mut upgraded, &mut old].into_iter().for_each(TestNode::settle);
        for root in names.iter().map(|name| account(name)) {
            assert_eq!(upgraded.issued(&root, cycle("2024-09")), old.issued(&root, cycle("2024-09")));
        }
    }
}

#[test]
fn a_damaged_figure_gives_no_other_bill_than_was_issued() {
    let (mut node, _) = cut_slot(MACHINE_VERSION, 1);
    node.settle();
    let (root, hash) = (account("c0"), node.shard.state.view().pages_of(cycle("2024-09"))[0].hash);
    let bodies = |page: &HistoryPage| {
        let page = history::HistoryPage::read(&page.encode_to_vec()).unwrap();
        Some(page.cycle_of(&root, &node.shard.blobs).ok()??.contents.split_off(1))
    };
    let sound = HistoryPage::decode(node.shard.content(&hash)).unwrap();
    let (issued, mut rejected) = (bodies(&sound).unwrap(), 0);
    for position in 0..sound.closed.as_ref().unwrap().rows.len() {
        let mut damaged = sound.clone();
        damaged.closed.as_mut().unwrap().rows[position] ^= 2;
        match bodies(&damaged) {
            Some(bodies) => assert!(bodies.iter().all(|body| issued.contains(body)), "byte {position}"),
            None => rejected += 1,
        }
    }
    assert!(rejected > 32, "{rejected}");
}

#[test]
fn only_the_newest_stored_month_comes_back() {
    let ((mut node, _), root, september) = (cut_slot(MACHINE_VERSION, 1), account("c0"), cycle("2024-09"));
    node.settle();
    let stale = node.shard.recall_newest(&root);
    node.close("2024-10");
    assert_eq!(node.shard.command(stale.clone()), Err(Reason::VersionConflict));
    let newest = node.shard.recall_newest(&root);
    assert_eq!((node.shard.ok(newest), node.shard.ok(stale)), (Done::Changed, Done::Changed));
    assert_eq!(node.shard.state.view().contents_of(september).len(), 3, "a page, a body and an archive");
}
