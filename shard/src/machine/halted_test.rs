//! An error of the program, injected on purpose: its entry is applied part by part, one hierarchy stands still, and all
//! others go on, those of its own slot too.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::segment_writer::{HeadMode, Writer};

use super::command::*;
use super::encoding::codec::{decode_outcome, encode_commands, encode_usage_entry};
use super::invoicing::due::DueStep;
use super::records::ArchiveCommand;
use super::state::State;
use super::tests::support::test_shard::*;
use super::v3::plain_fold::DoubleFold;

const NUMBERED: HeadMode = HeadMode::Sequenced { epoch: 1, previous: None };

/// What follows from the first record of the producer `odd`.
fn odd_usage(state: &State) -> bool {
    state
        .slots
        .iter()
        .flatten()
        .any(|live| live.data.deduplication.producer(&live.deduplication_index, "odd").is_some())
}

/// What follows from a contract.
fn any_contract(state: &State) -> bool {
    let mut rows = state.slots.iter().flatten().flat_map(|live| live.data.roots.iter());
    rows.any(|customer| !customer.row().contracts.is_empty())
}

/// A hierarchy that lives in the slot of `acme` too.
fn neighbour() -> String {
    let mut names = (0..).map(|number| format!("n{number}"));
    names.find(|name| slot_of(name) == slot_of("acme")).unwrap()
}

fn shard() -> TestShard {
    let mut shard = TestShard::acme();
    shard.put("globex", r#","accounts":[{"id":"g"}]"#).unwrap();
    shard.put(&neighbour(), r#","accounts":[{"id":"n"}]"#).unwrap();
    assert_eq!(shard.sequence(None, 1, &[5]), "1 accepted");
    for name in ["odd", "r"] {
        shard.ok(Command::FenceProducer { producer: producer(name), epoch: 1 });
    }
    shard
}

fn restored(state: &mut State) -> State {
    let mut parts = Vec::new();
    state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    State::restore(parts).unwrap()
}

/// Two replicas that apply an entry at which the machine panics: as a whole, which both lose by, and then part by part.
fn halted(shard: &mut TestShard, fault: fn(&State) -> bool, entry: Vec<u8>) -> (Outcome, Vec<UndonePart>) {
    let mut replicas = [restored(&mut shard.state), restored(&mut shard.state)];
    shard.index += 1;
    let answers = replicas.each_mut().map(|replica| {
        let mut first = restored(replica);
        first.fault = Some(fault);
        let whole = catch_unwind(AssertUnwindSafe(|| first.apply(shard.index, &entry, &shard.blobs)));
        assert!(whole.is_err(), "the fault is not met");
        replica.fault = Some(fault);
        let (applied, undone) = replica.apply_carefully(shard.index, &entry, &shard.blobs).unwrap();
        replica.fault = None;
        (decode_outcome(&applied.outcome).unwrap(), undone)
    });
    assert_eq!(answers[0], answers[1]);
    let [mut one, mut other] = replicas;
    assert_eq!(one.hash(), other.hash());
    assert_eq!(one.hash(), restored(&mut one).hash(), "the halt is in the snapshot");
    shard.state = one;
    answers[0].clone()
}

#[test]
fn usage_that_panics_halts_its_hierarchy_alone() {
    let (mut shard, neighbour) = (shard(), neighbour());
    shard.ok(Command::Archive(ArchiveCommand::Configure { version: 1, is_recording: true }));
    let mut writer = Writer::new();
    write(&mut writer, "globex", "p", NUMBERED, &rows("g", 1, &[7]));
    write(&mut writer, "acme", "odd", NUMBERED, &rows("a", 1, &[13]));
    write(&mut writer, &neighbour, "r", NUMBERED, &rows("n", 1, &[9]));
    let entry = encode_usage_entry(shard.stamp, shard.generation, &writer.finish());
    let (outcome, undone) = halted(&mut shard, odd_usage, entry);
    let Outcome::Usage(verdict) = outcome else { panic!("usage comes back as usage") };
    let told = [0, 1, 2].map(|segment| words(&verdict, segment, 1));
    assert_eq!(told, ["1 accepted", "whole: HIERARCHY_HALTED", "1 accepted"]);
    assert_eq!(undone, [UndonePart { roots: vec![account("acme")], panic: "a fault was injected".to_owned() }]);
    assert_eq!(shard.state.view().halted(), [(slot_of("acme"), account("acme"), shard.index)]);
    assert_eq!(shard.state.outbox().waiting_rows(), 2, "the row of the undone record is gone");

    // What it had can be read; it takes nothing, and nothing of it is due.
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 5);
    assert_eq!(shard.send("acme", "ids", HeadMode::ById, &rows("a", 50, &[1])), "1 HIERARCHY_HALTED");
    shard.stamp = time("2024-10-02");
    let cut = |root: &str| Command::Cut { root: account(root), cycle: cycle("2024-09"), manual: true };
    assert_eq!(shard.command(cut("acme")), Err(Reason::HierarchyHalted));
    assert_eq!(shard.put("acme", r#","accounts":[{"id":"more"}]"#), Err(Reason::HierarchyHalted));
    assert!(shard.state.due(time("2030-01-01"), usize::MAX).iter().all(|due| due.root != account("acme")));

    // Its neighbours go on.
    let next = HeadMode::Sequenced { epoch: 1, previous: Some(1) };
    assert_eq!(shard.send(&neighbour, "r", next, &rows("n", 2, &[1])), "1 accepted");
    assert!(matches!(shard.ok(cut(&neighbour)), Done::Cut { .. }));

    // A newer program brings it back.
    shard.state = restored(&mut shard.state).supporting(MACHINE_VERSION + 1);
    shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION + 1 });
    assert!(shard.state.view().halted().is_empty());
    assert_eq!(shard.sequence(Some(1), 2, &[6]), "1 accepted");
    assert_eq!(shard.value("acme", "2024-09", &key("a", "bytes")).0, 11);
}

#[test]
fn a_command_that_panics_halts_its_hierarchy_alone() {
    let mut shard = shard();
    let contract = |root: &str| {
        let document = format!(r#"{{"kind":"Contract","customer":"{root}","effective":"2024-09"}}"#).into_bytes();
        Command::PutContract { document, job: String::new() }
    };
    let open =
        |name: &str| Command::OpenProducer { slot: home(name), producer: producer(name), epoch: None, file: None };
    let commands = [open("x"), contract("acme"), open("y")];
    let entry = encode_commands(shard.stamp, shard.generation, &commands);
    let (outcome, undone) = halted(&mut shard, any_contract, entry);
    let Outcome::Commands(outcomes) = outcome else { panic!("commands come back as commands") };
    let opened = CommandOutcome::Done(Done::Producer { epoch: 1, file: None });
    assert_eq!((&outcomes[0], &outcomes[2]), (&opened, &opened));
    assert!(matches!(&outcomes[1], CommandOutcome::Refused(refusal) if refusal.reason == Reason::HierarchyHalted));
    assert_eq!(undone.iter().flat_map(|own| own.roots.clone()).collect::<Vec<_>>(), [account("acme")]);
    assert!(shard.state.view().contracts(&account("acme")).unwrap().is_empty(), "nothing of it was done");
    assert_eq!(shard.ok(contract("globex")), Done::Changed);
}

#[test]
fn plain_customers_whose_bills_break_an_entry_off_are_billed_one_by_one() {
    let (mut shard, slot, september) = (TestShard::under(3, 1 << 20), slot_of("acme"), cycle("2024-09"));
    shard.ok(Command::Enrol(enrolment(&[("acme", 1), (&neighbour(), 1)], None)));
    shard.stamp = september.end();
    shard.ok(Command::CutPlain { slot, cycle: september, manual: true });
    let fold = shard.state.view().fold_plain(slot, &shard.blobs, DoubleFold::Drawn, &mut Default::default()).unwrap();
    let billed = Command::BilledPlain { slot, cycle: september, cut: shard.index, bills: fold.bills };

    let any_page = |state: &State| state.slots.iter().flatten().any(|live| !live.data.pages.is_empty());
    let entry = encode_commands(shard.stamp, 1, &[billed]);
    let (outcome, undone) = halted(&mut shard, any_page, entry);
    assert_eq!((outcome, undone.len()), (Outcome::Commands(vec![CommandOutcome::Done(Done::Changed)]), 1));

    // The entry is not due again, and each of them is.
    assert_eq!(shard.state.plain_due(shard.stamp), []);
    let due: Vec<DueStep> = shard.state.due(shard.stamp, 9).into_iter().map(|due| due.step).collect();
    assert_eq!(due, [DueStep::Bill { run: None }, DueStep::Bill { run: None }]);
}

#[test]
fn a_cut_that_panics_halts_one_customer_of_its_batch() {
    let (mut shard, september) = (shard(), cycle("2024-09"));
    shard.stamp = september.end();
    let cuts = [neighbour().as_str(), "acme", "globex"].map(|name| (account(name), september)).to_vec();
    let acme_is_cut = |state: &State| {
        let mut customers = state.slots.iter().flatten().flat_map(|live| live.data.roots.iter());
        customers.any(|customer| customer.name().as_str() == "acme" && customer.closing().is_some())
    };
    let entry = encode_commands(shard.stamp, 1, &[Command::CutDue { cuts, manual: true }]);
    let (_, undone) = halted(&mut shard, acme_is_cut, entry);
    assert_eq!(undone.iter().flat_map(|part| part.roots.clone()).collect::<Vec<_>>(), [account("acme")]);
    let due = BTreeSet::from_iter(shard.state.due(shard.stamp, 9).into_iter().map(|due| due.root));
    assert_eq!(due, BTreeSet::from([account("globex"), account(&neighbour())]));
}
