//! The frozen writer of machine version 1 against the general fold.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_core::usage::series::SeriesKey;

use crate::machine::command::Command;
use crate::machine::invoicing::history::HistoryPage;
use crate::machine::query::View;
use crate::machine::tests::support::test_node::*;
use crate::machine::tests::support::test_shard::*;
use crate::machine::v3::plain_fold::{DoubleFold, PlainFold, PlainWriters};
use crate::machine::v3::v1::injected_bug;

#[test]
fn a_bug_in_either_way_is_found_by_the_drawn_bills() {
    let (mut node, _) = cut_slot(1, 3_000);
    let view = node.shard.state.view();
    let fold =
        |view: &View| view.fold_plain(slot(), &node.shard.blobs, DoubleFold::Drawn, &mut Default::default()).unwrap();
    let bodies = |fold: &PlainFold| fold.bills.iter().map(|bill| bill.body).collect::<Vec<_>>();
    let sound = fold(&view);
    assert!((1..10).contains(&sound.compared) && sound.differences.is_empty() && sound.contents.is_empty());

    // One wrong bill makes all of the slot go both ways, and none of the writer's is issued.
    injected_bug::IS_ON.set(true);
    let wrong_writer = fold(&view);
    injected_bug::IS_ON.set(false);
    assert_eq!((wrong_writer.differences.len(), bodies(&wrong_writer)), (3_000, bodies(&sound)));
    assert!(wrong_writer.bills.iter().all(|bill| bill.archive.is_some()), "their bodies are stored");

    // Only the general fold looks for its catalogue version in the view.
    let without_versions = View { catalogues: Arc::default(), ..view.clone() };
    let wrong_fold = fold(&without_versions);
    assert_eq!((wrong_fold.differences.len(), wrong_fold.bills.len()), (3_000, 0));
}

#[test]
fn no_bill_depends_on_the_slots_that_were_written_before() {
    // Each slot gives the same number to other dimensions, and there are more of those than a writer takes along.
    let (mut node, names) = (TestNode::under(1), Vec::from_iter((0..1_500).map(|number| format!("c{number}"))));
    let customers: Vec<(&str, u8)> = (0..).zip(&names).map(|(at, name)| (name.as_str(), (1 + at % 30) as u8)).collect();
    node.shard.ok(Command::Enrol(enrolment(&customers, Some(&standard(DISCOUNT, FEE)))));
    for name in &names {
        let mut rows = rows(name, 1, &[150]);
        rows[0].key = SeriesKey::new(account(name), "s", "bytes", "", "", vec![("class".to_owned(), name.clone())]);
        node.shard.send(name, "p", HeadMode::ById, &rows);
    }

    node.shard.stamp = cycle("2024-09").end();
    let (mut writers, mut compared) = (PlainWriters::default(), 0);
    for slot in BTreeSet::from_iter(names.iter().map(|name| slot_of(name))) {
        node.shard.ok(Command::CutPlain { slot, cycle: cycle("2024-09"), manual: true });
        let view = node.shard.state.view_of(slot);
        let fold = view.fold_plain(slot, &node.shard.blobs, DoubleFold::All, &mut writers).unwrap();
        assert_eq!(fold.differences, []);
        assert!(view.slot(slot).is_some_and(|data| data.counters.records() == fold.compared));
        compared += fold.compared;
    }
    assert_eq!(compared, 1_500);
}

#[test]
fn a_page_gives_no_other_bill_than_was_issued() {
    let ((mut node, _), september) = (cut_slot(1, 1), cycle("2024-09"));
    node.settle();
    let page = node.shard.state.view().pages_of(september)[0].hash;
    let page = HistoryPage::read(node.shard.content(&page)).unwrap();
    assert!(page.cycle_of(&account("c0"), &node.shard.blobs).is_ok_and(|found| found.is_some()));
    injected_bug::IS_ON.set(true);
    let refusal = page.cycle_of(&account("c0"), &node.shard.blobs).unwrap_err().to_string();
    injected_bug::IS_ON.set(false);
    assert!(refusal.contains("payable 27,"), "{refusal}");
}
