//! Loads counters, bill counts and producers from another shard.

use reckoner_core::base::refusal::Reason;
use reckoner_core::usage::inherited_ids::key_of_id;
use reckoner_core::usage::segment_writer::HeadMode;
use serde_json::json;

use super::support::test_node::*;
use super::support::test_shard::*;
use super::waves_test::set_waves;
use crate::machine::command::{Command, Done, Enrolment};
use crate::machine::takeover::request::{InheritedProducers, NumberedProducer, Takeover};

fn take_over(node: &mut TestNode, request: Takeover) -> Result<Done, Reason> {
    node.shard.command(Command::TakeOver(Box::new(request)))
}

fn with_customer(wave: Option<&str>) -> TestNode {
    let mut node = TestNode::new();
    set_waves(&mut node, "2024-09", json!({ "arrivals": "shadow" })).unwrap();
    let row = enrolment(&[("c0", 1)], Some(&standard(CREDIT, PLAN)));
    node.shard.ok(Command::Enrol(Enrolment { wave: wave.map(|own| own.parse().unwrap()), ..row }));
    node
}

fn counters(archive: &[u8], clears: bool) -> Takeover {
    Takeover::Counters { root: account("c0"), archive: archive.to_vec(), clears }
}

#[test]
fn loaded_counters_of_every_meter_give_the_same_bills() {
    let (mut source, mut target) = (with_customer(None), with_customer(Some("arrivals")));
    for (number, month) in (0..).zip(["2024-09", "2024-10", "2024-11"]) {
        // The last month has no usage, so only the carried level is charged.
        for (id, meter) in
            (number * 16..).zip(METERS.into_iter().chain(["bytes"]).cycle().take(14)).filter(|_| number < 2)
        {
            assert_eq!(source.push(("c0", meter), cycle(month), i128::from(id) + 20, id), "1 accepted");
        }
        source.close(month);
        let (bills, archive) = source.issued(&account("c0"), cycle(month));

        assert_eq!(target.push(("c0", "bytes"), cycle(month), 999, number), "1 accepted");
        take_over(&mut target, counters(&archive.unwrap(), true)).unwrap();
        target.restart();
        target.close(month);
        assert_eq!(target.issued(&account("c0"), cycle(month)).0[0].1.lines, bills[0].1.lines);
    }
    assert_eq!(target.plain(), 1);

    for (count, done) in [(7, Done::Changed), (5, Done::Unchanged)] {
        let counts = vec![(account("c0"), count)];
        assert_eq!(take_over(&mut target, Takeover::BillCounts { root: account("c0"), counts }), Ok(done));
    }
    target.close("2024-12");
    assert_eq!(target.issued(&account("c0"), cycle("2024-12")).0[0].0.number, 8);
}

#[test]
fn a_load_never_replaces_live_usage() {
    let (mut source, mut target) = (with_customer(None), with_customer(None));
    source.push(("c0", "bytes"), cycle("2024-09"), 70, 1);
    let archive = source.shard.state.view().packed(&account("c0"), cycle("2024-09")).unwrap();
    assert_eq!(take_over(&mut target, counters(&archive, true)), Err(Reason::VersionConflict));
    assert_eq!(take_over(&mut target, counters(&archive[..archive.len() - 1], false)), Err(Reason::InvalidDocument));
    for _ in 0..2 {
        take_over(&mut target, counters(&archive, false)).unwrap();
    }

    target.push(("c0", "bytes"), cycle("2024-09"), 5, 2);
    assert_eq!(take_over(&mut target, counters(&archive, false)), Err(Reason::VersionConflict));
    assert_eq!(target.shard.value("c0", "2024-09", &key("c0", "bytes")), (75, 2, 0, 0));
    target.close("2024-09");
    assert_eq!(take_over(&mut target, counters(&archive, false)), Err(Reason::CycleNotOpen));
}

#[test]
fn inherited_numbers_and_ids_do_not_count_again() {
    let mut node = with_customer(None);
    let numbered = vec![NumberedProducer { name: producer("p"), ranges: vec![(0, 2), (4, 4)] }];
    let [low, high] = key_of_id("ids", b"r-1");
    let (names, ids) = (vec![producer("ids")], vec![[low, high, 0]]);
    let request = InheritedProducers { slot: slot().0, numbered, names, known_from: None, ids };
    take_over(&mut node, Takeover::Producers(request)).unwrap();
    node.restart();

    let in_order = HeadMode::Sequenced { epoch: 1, previous: None };
    let verdicts = node.shard.send("c0", "p", in_order, &rows("c0", 1, &[1; 5]));
    assert_eq!(verdicts, "2 duplicate, 1 accepted, 1 duplicate, 1 accepted");
    assert_eq!(node.shard.send("c0", "ids", HeadMode::ById, &rows("c0", 1, &[1, 1])), "1 ID_REUSED, 1 accepted");
}
