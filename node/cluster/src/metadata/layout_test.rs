//! Layouts from their request to the last slot that moved.

use super::*;
use crate::metadata::command::{Command, ConfirmVoters, JobRow, NodeRow, OpenJob, encode};
use crate::metadata::state::founding;
use crate::metadata::usage_archive::ArchiveSetting;

fn founded_with(shards: u32) -> MetaState {
    let row = |id| NodeRow { id, address: format!("h:{id}"), ..NodeRow::default() };
    let mut state = MetaState::default();
    state.apply(&encode(founding(9, (1..=3).map(row).collect(), shards))).unwrap();
    confirm_replicas(&mut state);
    state
}

fn confirm_replicas(state: &mut MetaState) {
    for row in state.replicas().to_vec() {
        state
            .apply(&encode(Command::ConfirmVoters(ConfirmVoters {
                shard: row.shard,
                nodes: row.nodes,
                changes: row.changes,
            })))
            .unwrap();
    }
}

fn apply(state: &mut MetaState, command: Command) -> Outcome {
    state.apply(&encode(command)).unwrap()
}

fn change(state: &mut MetaState, change: LayoutChange) {
    let layout = layout(state, change).unwrap();
    let outcome = apply(state, Command::SetLayout(layout));
    assert_eq!(outcome.refusal, 0, "{outcome:?}");
    confirm_replicas(state);
}

fn sizes(state: &MetaState) -> BTreeMap<u32, usize> {
    let mut sizes = BTreeMap::new();
    owners(state.ranges()).into_iter().for_each(|shard| *sizes.entry(shard).or_default() += 1);
    sizes
}

/// Follows the changes to their end; answers how many slots moved.
fn follow(state: &mut MetaState) -> usize {
    let mut moved = 0;
    loop {
        for shard in next_retired(state) {
            apply(state, Command::Retire(Retire { shard, empty_after_move: None }));
        }
        let next = next_moves(state);
        if next.is_empty() {
            assert_eq!(state.slots_to_move(), 0);
            assert!(state.tables.desired.is_empty() && state.moves().is_empty());
            assert!(next_retired(state).is_empty());
            return moved;
        }
        for start in next {
            assert_eq!(apply(state, Command::StartMove(start)).refusal, 0);
        }
        assert!(next_moves(state).is_empty() || state.moves().len() < MOVES_MAX);
        for row in state.moves().to_vec() {
            moved += (row.last - row.first) as usize + 1;
            apply(state, Command::Decide(Decide { id: row.id, commit: true, halt: String::new() }));
            for shard in [row.from, row.to] {
                apply(state, Command::Finished(MoveFinished { id: row.id, shard }));
            }
        }
    }
}

#[test]
fn a_move_that_is_not_wanted_any_more_does_not_begin() {
    let mut state = founded_with(2);
    change(&mut state, LayoutChange::Scale(4));
    let late = next_moves(&state);
    assert!(!late.is_empty());
    change(&mut state, LayoutChange::Scale(2));
    for start in late {
        assert_ne!(apply(&mut state, Command::StartMove(start)).refusal, 0);
    }
    assert_eq!(follow(&mut state), 0);
    assert_eq!(sizes(&state), BTreeMap::from([(1, 2048), (2, 2048)]));
}

#[test]
fn from_8_shards_to_32_and_back() {
    let mut state = founded_with(8);
    assert_eq!((next_moves(&state), next_retired(&state)), (Vec::new(), Vec::new()));
    change(&mut state, LayoutChange::Scale(32));
    assert_eq!(state.slots_to_move(), 3072);
    assert_eq!(follow(&mut state), 3072, "each shard keeps 128 of its 512, and nothing moves twice");
    assert_eq!((sizes(&state).len(), state.ranges().len()), (32, 32), "each shard has one range");
    assert!(sizes(&state).values().all(|slots| *slots == 128));
    change(&mut state, LayoutChange::Scale(32));
    assert_eq!(follow(&mut state), 0);
    change(&mut state, LayoutChange::Scale(8));
    assert_eq!(follow(&mut state), 3072);
    assert_eq!(sizes(&state), (1..=8).map(|shard| (shard, 512)).collect());
    assert_eq!(state.replicas().len(), 8, "shards without slots are given up");
    change(&mut state, LayoutChange::Scale(9));
    assert_eq!(state.replicas().last().unwrap().shard, 33, "an id is never used again");
    assert_eq!(follow(&mut state), 455);
    let mut counts: Vec<usize> = sizes(&state).into_values().collect();
    counts.sort_unstable();
    assert_eq!(counts, [455, 455, 455, 455, 455, 455, 455, 455, 456]);
}

#[test]
fn shards_are_split_merged_and_slots_moved() {
    let mut state = founded_with(3);
    change(&mut state, LayoutChange::Split(2));
    assert_eq!(follow(&mut state), 682);
    assert_eq!(sizes(&state), BTreeMap::from([(1, 1365), (2, 683), (3, 1366), (4, 682)]));
    change(&mut state, LayoutChange::Merge { from: 4, into: 2 });
    follow(&mut state);
    assert_eq!(sizes(&state), BTreeMap::from([(1, 1365), (2, 1365), (3, 1366)]));
    change(&mut state, LayoutChange::Move { first: 0, last: 9, to: 3 });
    assert_eq!(follow(&mut state), 10);
    assert_eq!(sizes(&state), BTreeMap::from([(1, 1355), (2, 1365), (3, 1376)]));
    let refused = |change| layout(&state, change).unwrap_err().reason;
    assert_eq!(refused(LayoutChange::Scale(0)), Reason::InvalidValue);
    assert_eq!(refused(LayoutChange::Scale(257)), Reason::InvalidValue);
    assert_eq!(refused(LayoutChange::Split(4)), Reason::NotFound);
    assert_eq!(refused(LayoutChange::Merge { from: 1, into: 1 }), Reason::InvalidValue);
    assert_eq!(refused(LayoutChange::Move { first: 9, last: 4096, to: 1 }), Reason::InvalidValue);
    assert_eq!(refused(LayoutChange::Move { first: 9, last: 8, to: 1 }), Reason::InvalidValue);
}

#[test]
fn a_change_that_is_sent_again_is_the_same_one() {
    let mut state = founded_with(2);
    let split = |state: &MetaState, id: &str| SetLayout {
        change: id.to_owned(),
        ..layout(state, LayoutChange::Split(1)).unwrap()
    };
    let first = split(&state, "a");
    assert!(!apply(&mut state, Command::SetLayout(first.clone())).unchanged);
    let again = split(&state, "a");
    assert!(state.has_heard("a") && again != first, "planned anew it would split once more");
    assert!(apply(&mut state, Command::SetLayout(again)).unchanged);
    assert_eq!(state.replicas().len(), 3);
    let other = split(&state, "b");
    assert!(!apply(&mut state, Command::SetLayout(other)).unchanged);
    assert_eq!(state.replicas().len(), 4);
    for number in 0..RECENT_CHANGES_MAX {
        let stop = SetLayout { change: number.to_string(), ..layout(&state, LayoutChange::Stop).unwrap() };
        apply(&mut state, Command::SetLayout(stop));
    }
    assert!(!state.has_heard("a") && !state.has_heard("b") && state.has_heard("63"));
}

#[test]
fn a_shard_that_was_merged_is_merged() {
    let mut state = founded_with(3);
    change(&mut state, LayoutChange::Merge { from: 3, into: 2 });
    follow(&mut state);
    assert_eq!(state.replicas().len(), 2);
    let again = layout(&state, LayoutChange::Merge { from: 3, into: 2 }).unwrap();
    assert!(apply(&mut state, Command::SetLayout(again)).unchanged);
    assert_eq!(layout(&state, LayoutChange::Merge { from: 4, into: 2 }).unwrap_err().reason, Reason::NotFound);
    assert_eq!(layout(&state, LayoutChange::Merge { from: 0, into: 2 }).unwrap_err().reason, Reason::NotFound);
}

#[test]
fn one_entry_decides() {
    let mut state = founded_with(2);
    change(&mut state, LayoutChange::Move { first: 0, last: 0, to: 2 });
    let start = next_moves(&state).remove(0);
    assert_eq!(start, StartMove { first: 0, last: 0, from: 1, to: 2 });

    // A running migration blocks jobs, and other migrations of its shards.
    apply(&mut state, Command::StartMove(start));
    assert_ne!(apply(&mut state, Command::StartMove(start)).refusal, 0, "its shards are taken");
    let open = |job: &str| Command::OpenJob(OpenJob { job: Some(JobRow { id: job.into(), ..JobRow::default() }) });
    let moving = u32::from(Reason::SlotMoving.number());
    assert_eq!(apply(&mut state, open("j")).refusal, moving, "documents wait for slots");

    // The commit changes the slot's owner and the epoch in one entry.
    let (epoch, decide) = (state.epoch(), |commit| Command::Decide(Decide { id: 1, commit, halt: String::new() }));
    let finished = |shard| Command::Finished(MoveFinished { id: 1, shard });
    assert!(apply(&mut state, finished(1)).unchanged, "nothing is decided");
    assert!(!apply(&mut state, decide(true)).unchanged);
    assert_eq!((owners(state.ranges())[0], state.epoch()), (2, epoch + 1));
    assert!(apply(&mut state, decide(false)).unchanged, "the first decision stands");
    assert_eq!(owners(state.ranges())[0], 2);

    // The migration ends once both of its shards have confirmed the decision.
    assert!(!apply(&mut state, finished(2)).unchanged);
    assert!(apply(&mut state, finished(2)).unchanged && apply(&mut state, finished(7)).unchanged);
    assert_eq!(state.moves().len(), 1);
    apply(&mut state, finished(1));
    assert!(state.moves().is_empty());
    assert_eq!(apply(&mut state, open("j")).refusal, 0);

    // A cancelled move is tried again, one that cannot be waits for an operator.
    change(&mut state, LayoutChange::Move { first: 0, last: 0, to: 1 });
    for (id, halt) in [(2, ""), (3, "shard 1 has another catalogue")] {
        let start = next_moves(&state).remove(0);
        apply(&mut state, Command::StartMove(start));
        apply(&mut state, Command::Decide(Decide { id, commit: false, halt: halt.into() }));
        for shard in [1, 2] {
            apply(&mut state, Command::Finished(MoveFinished { id, shard }));
        }
    }
    assert!(next_moves(&state).is_empty());
    assert_eq!(
        (state.halted(), state.slots_to_move(), owners(state.ranges())[0]),
        ("shard 1 has another catalogue", 0, 2)
    );
    assert_eq!(MetaState::decode(&state.encode()).unwrap(), state);
}

#[test]
fn a_later_change_holds_whatever_is_under_way() {
    let mut state = founded_with(2);
    let there = |to| LayoutChange::Move { first: 0, last: 0, to };
    let decide = |id, commit| Command::Decide(Decide { id, commit, halt: String::new() });
    change(&mut state, there(2));
    let next = next_moves(&state).remove(0);
    apply(&mut state, Command::StartMove(next));
    // It is on its way, and is to come back.
    change(&mut state, there(1));
    apply(&mut state, decide(1, true));
    for shard in [1, 2] {
        apply(&mut state, Command::Finished(MoveFinished { id: 1, shard }));
    }
    assert_eq!(follow(&mut state), 1);
    assert_eq!(owners(state.ranges())[0], 1);
    // What is being carried when an operator stops arrives, and stays.
    change(&mut state, LayoutChange::Scale(1));
    let next = next_moves(&state).remove(0);
    let count = (next.last - next.first + 1) as usize;
    apply(&mut state, Command::StartMove(next));
    change(&mut state, LayoutChange::Stop);
    apply(&mut state, decide(3, true));
    for shard in [1, 2] {
        apply(&mut state, Command::Finished(MoveFinished { id: 3, shard }));
    }
    assert_eq!((follow(&mut state), sizes(&state)[&1]), (0, 2048 + count));
}

#[test]
fn layouts_that_leave_slots_out_are_refused() {
    let mut state = founded_with(2);
    let good = layout(&state, LayoutChange::Scale(3)).unwrap();
    let spoil = |change: fn(&mut SetLayout)| {
        let mut layout = good.clone();
        change(&mut layout);
        layout
    };
    for bad in [
        spoil(|layout| layout.ranges.truncate(1)),
        spoil(|layout| layout.ranges[1].first += 1),
        spoil(|layout| layout.ranges[0].shard = 9),
        spoil(|layout| layout.shards[0].shard = 4),
        spoil(|layout| layout.shards[0].nodes.clear()),
    ] {
        assert_ne!(apply(&mut state, Command::SetLayout(bad)).refusal, 0);
    }
    assert_eq!(apply(&mut state, Command::SetLayout(good)).refusal, 0);
}

#[test]
fn a_shard_stays_until_its_outbox_is_known_to_be_empty_in_its_own_archive() {
    let mut state = founded_with(1);
    change(&mut state, LayoutChange::Scale(2));
    change(&mut state, LayoutChange::Stop);
    state.tables.last_move = 7;
    let is_removed = |owner: u128, empty_after_move| {
        let mut state = state.clone();
        let cluster = owner.to_be_bytes().to_vec().into();
        state.tables.usage_archive = Some(ArchiveSetting { cluster, ..ArchiveSetting::default() });
        let mark = state.mark();
        apply(&mut state, Command::Retire(Retire { shard: 2, empty_after_move }));
        assert_eq!(state.mark() == mark, state.has_shard(2), "a backup must notice a removal");
        !state.has_shard(2)
    };
    assert!(is_removed(9, Some(7)));
    assert!(!is_removed(9, None), "nobody has checked");
    assert!(!is_removed(9, Some(6)), "slots have moved since the check");
    assert!(!is_removed(8, Some(7)), "the archive is an earlier cluster's");
}
