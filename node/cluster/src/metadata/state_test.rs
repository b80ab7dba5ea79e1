//! Applies commands to the metadata.

use super::super::command::{DocumentRow, Register, StepEnd, StepKind, StepRow, encode};
use super::*;

fn node(id: u64) -> NodeRow {
    NodeRow { id, address: format!("127.0.0.1:{id}"), ..NodeRow::default() }
}

fn apply(state: &mut MetaState, command: Command) -> Outcome {
    state.apply(&encode(command)).unwrap()
}

#[test]
fn founding_covers_every_slot_once_and_spreads_replicas() {
    for (shards, nodes) in [(1, 1), (8, 1), (8, 3), (7, 3), (256, 5)] {
        let mut state = MetaState::default();
        assert!(!state.is_founded());
        let founded = founding(9, (1..=nodes).map(node).collect(), shards);
        assert!(!apply(&mut state, founded.clone()).unchanged);
        assert!(apply(&mut state, founded).unchanged, "founding twice changes nothing");
        let mut next = 0;
        for range in state.ranges() {
            assert_eq!(range.first, next);
            next = range.last + 1;
        }
        assert_eq!(next, SLOTS);
        for row in state.replicas() {
            assert_eq!(row.nodes.len() as u64, nodes.min(3), "{row:?}");
            let mut distinct = row.nodes.clone();
            distinct.sort_unstable();
            distinct.dedup();
            assert_eq!(distinct.len(), row.nodes.len());
        }
        assert_eq!(MetaState::decode(&state.encode()).unwrap(), state);
    }
}

#[test]
fn a_replica_stays_until_a_change_of_mind_is_confirmed() {
    let mut state = MetaState::default();
    apply(&mut state, founding(9, (1..=3).map(node).collect(), 1));
    let ticket = |address: &str| Join { address: address.into(), ticket: vec![7; 16].into() };
    apply(&mut state, Command::Join(ticket("d:1")));
    let placement = |state: &mut MetaState, nodes: &[u64]| {
        let row = ReplicasRow { shard: 1, nodes: nodes.to_vec(), ..ReplicasRow::default() };
        apply(state, Command::Place(PlaceReplicas { rows: vec![row] }));
        state.replicas()[0].changes
    };
    let confirm = |state: &mut MetaState, nodes: &[u64], changes: u64| {
        apply(state, Command::ConfirmVoters(ConfirmVoters { shard: 1, nodes: nodes.to_vec(), changes }));
        (state.replicas()[0].current.clone(), state.replicas()[0].is_stable())
    };
    assert_eq!(confirm(&mut state, &[1, 2, 3], 0), (vec![1, 2, 3], true));
    let first = placement(&mut state, &[4, 2, 3]);
    assert_eq!(confirm(&mut state, &[4, 2, 3], first), (vec![2, 3, 4], true));
    let second = placement(&mut state, &[4, 3, 1]);
    // Node 1 may be a member again by the time that it is desired no more.
    let third = placement(&mut state, &[4, 3, 2]);
    assert_eq!(confirm(&mut state, &[4, 3, 2], first), (vec![1, 2, 3, 4], false), "found before both changes");
    assert_eq!(confirm(&mut state, &[4, 3, 1], second), (vec![1, 2, 3, 4], false), "found before the last one");
    assert_eq!(placement(&mut state, &[2, 3, 4]), third, "another order is no change");
    assert_eq!(confirm(&mut state, &[4, 3, 2], third), (vec![2, 3, 4], true));
}

#[test]
fn nodes_join_once_and_leave_for_good() {
    let mut state = MetaState::default();
    apply(&mut state, founding(9, vec![node(1)], 2));
    let join = |ticket: &'static [u8], address: &str| {
        Command::Join(Join { address: address.into(), ticket: Bytes::from_static(ticket) })
    };
    let set = |node, to: NodeState| Command::SetNode(SetNode { node, state: to as i32 });
    let mut check = |command: Command, expected: Result<(u64, bool), Reason>| {
        let outcome = apply(&mut state, command.clone());
        let found = match Reason::from_number(outcome.refusal as u8) {
            Some(reason) => Err(reason),
            None => Ok((outcome.node, outcome.unchanged)),
        };
        assert_eq!(found, expected, "{command:?}: {}", outcome.detail);
    };
    check(set(1, NodeState::Draining), Err(Reason::LimitReached));
    check(join(b"a", "h:2"), Ok((2, false)));
    check(join(b"a", "h:2"), Ok((2, true)));
    check(join(b"a", "h:3"), Ok((2, false)));
    check(join(b"b", "h:3"), Err(Reason::VersionConflict));
    check(join(b"b", "h:4"), Ok((3, false)));
    check(set(3, NodeState::Removed), Ok((3, false)));
    check(set(3, NodeState::Active), Err(Reason::NotFound));
    check(join(b"b", "h:4"), Err(Reason::NotFound));
    // The address is free again, the id is not.
    check(join(b"c", "h:4"), Ok((4, false)));
    check(set(9, NodeState::Draining), Err(Reason::NotFound));
    check(set(2, NodeState::Draining), Ok((2, false)));
    check(set(2, NodeState::Active), Ok((2, false)));
    assert_eq!(state.nodes().map(|node| node.id).collect::<Vec<_>>(), [1, 2, 4]);
}

#[test]
fn catalogue_versions_count_by_content() {
    let mut state = MetaState::default();
    let register = |hash: &'static [u8]| {
        Command::Register(Register {
            name: "aws".into(),
            hash: Bytes::from_static(hash),
            effective: 24296,
            ..Register::default()
        })
    };
    let mut check = |hash, version, unchanged| {
        let outcome = apply(&mut state, register(hash));
        assert_eq!((outcome.version, outcome.unchanged), (version, unchanged));
    };
    check(b"a", 1, false);
    check(b"a", 1, true);
    check(b"b", 2, false);
    check(b"a", 3, false);
}

#[test]
fn a_job_goes_step_by_step_and_stops_at_a_refusal() {
    let mut state = MetaState::default();
    let step = |name: &str| StepRow { kind: StepKind::Stage as i32, name: name.into(), ..StepRow::default() };
    let document = DocumentRow { kind: "Catalogue".into(), hash: Bytes::from_static(b"h"), ..DocumentRow::default() };
    let job = JobRow {
        id: "j".into(),
        documents: vec![document],
        steps: vec![step("a"), step("b"), step("c")],
        ..JobRow::default()
    };
    let open = |job: &JobRow| Command::OpenJob(OpenJob { job: Some(job.clone()) });
    assert!(!apply(&mut state, open(&job)).unchanged);
    assert!(apply(&mut state, open(&job)).unchanged);
    let other = JobRow { documents: vec![], ..job.clone() };
    assert_eq!(apply(&mut state, open(&other)).refusal, u32::from(Reason::VersionConflict.number()));
    let end = |step, end: StepState| {
        let end = StepEnd { step, state: end as i32, ..StepEnd::default() };
        Command::EndSteps(EndSteps { job: "j".into(), ends: vec![end] })
    };
    assert_eq!(state.job("j").unwrap().next_step(), Some(0));
    apply(&mut state, end(0, StepState::Done));
    assert!(apply(&mut state, end(0, StepState::Refused)).unchanged, "a step ends once");
    assert_eq!(state.job("j").unwrap().next_step(), Some(1));
    apply(&mut state, end(1, StepState::Refused));
    assert!(state.job("j").unwrap().ended());
    assert_ne!(apply(&mut state, end(9, StepState::Done)).refusal, 0);
}

#[test]
fn steps_of_a_kind_go_together() {
    fn check(steps: &[(StepKind, &str, u32)], done: usize, expected: &[usize]) {
        let rows = steps.iter().enumerate().map(|(index, (kind, name, document))| StepRow {
            kind: *kind as i32,
            name: (*name).to_owned(),
            document: *document,
            state: if index < done { StepState::Done } else { StepState::Waiting } as i32,
            ..StepRow::default()
        });
        let job = JobRow { id: "j".into(), documents: vec![], steps: rows.collect(), ..JobRow::default() };
        assert_eq!(job.next_wave(), expected, "{steps:?} after {done}");
    }
    use StepKind::{Activate, Hierarchy, Register};
    check(&[(Hierarchy, "put a", 0), (Hierarchy, "put b", 1), (Activate, "activate c", 2)], 0, &[0, 1]);
    check(&[(Hierarchy, "put a", 0), (Hierarchy, "put b", 1), (Activate, "activate c", 2)], 1, &[1]);
    check(&[(Hierarchy, "put a", 0), (Hierarchy, "put b", 1), (Activate, "activate c", 2)], 3, &[]);
    // One document on several shards goes together; a second version of it waits for the first.
    check(&[(Activate, "activate c", 0), (Activate, "activate c", 0), (Activate, "activate c", 1)], 0, &[0, 1]);
    check(&[(Register, "register c", 0), (Register, "register d", 1)], 0, &[0]);
}

#[test]
fn unreadable_bytes_stop_the_group() {
    assert!(MetaState::default().apply(b"\xff\xff").is_err());
    assert!(MetaState::default().apply(b"").is_err());
}
