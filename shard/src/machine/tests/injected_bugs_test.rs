//! Faults put into the machine's ways on purpose, to see that its histories find them within a stated number. Faults of
//! what surrounds it are in the tests package.

#[path = "../../../../tests/support/forgotten_cuts.rs"]
mod forgotten_cuts;

use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;
use prost::Message as _;
use reckoner_core::base::packed::{Pack, Unpacker};
use reckoner_core::placement::{SLOTS, SlotRange};

use super::support::test_shard::*;
use crate::machine::command::*;
use crate::machine::encoding::snapshot_rows::{verified, with_checksum};
use crate::machine::encoding::wire_state::SlotPart;
use crate::machine::metering::random_usage_test::{Model, begin, steps};
use crate::machine::moves::slot_migration_test::empty;

/// Histories within which a fault must be found: about three times what it took when this was written, or more.
const BUDGET: usize = 60;

/// A fault in a part of what slots hold.
type Change = fn(&mut SlotPart);

/// What slots hold, changed on its way, under a manifest that fits.
fn changed(chunks: &[Vec<u8>], original: MigrationManifest, change: Change) -> (Vec<u8>, MigrationManifest) {
    let (all, mut bytes) = (chunks.concat(), Vec::new());
    let mut rest = all.as_slice();
    while let Some((head, behind)) = rest.split_first_chunk::<6>() {
        let length = u32::from_le_bytes(head[2..].try_into().unwrap()) as usize;
        let (part, behind) = behind.split_at(length);
        let mut part = SlotPart::decode(verified(part).unwrap()).unwrap();
        change(&mut part);
        let part = with_checksum(&part);
        bytes.extend_from_slice(&head[..2]);
        bytes.extend_from_slice(&(part.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&part);
        rest = behind;
    }
    let manifest = MigrationManifest { hash: *blake3::hash(&bytes).as_bytes(), ..original };
    (bytes, manifest)
}

/// Carries every slot to another shard, with a change on the way.
fn carry(from: &mut TestShard, to: &mut TestShard, change: Change) {
    let (id, slots) = (1, SlotRange { first: 0, last: SLOTS - 1 });
    from.ok(Command::FreezeSlots { id, slots });
    let (chunks, original) = from.state.view().pack_slots(slots).unwrap();
    let (chunk, manifest) = changed(&chunks, original, change);
    to.ok(Command::ImportSlots { id, slots, at: 0, chunk });
    to.ok(Command::VerifySlots { id, slots, manifest });
    to.ok(Command::FinishMigration { id, slots, epoch: Some(2) });
    from.ok(Command::FinishMigration { id, slots, epoch: None });
    to.stamp = to.stamp.max(from.stamp);
}

/// The first history that goes wrong when its slots move with a change.
fn found(change: Change) -> Option<usize> {
    let mut runner = TestRunner::deterministic();
    (1..=BUDGET).find(|_| {
        let steps = steps().new_tree(&mut runner).expect("steps are drawn").current();
        let history = || {
            let (mut shard, mut other, mut model) = (begin(), empty(1 << 20), Model::default());
            for (index, step) in steps.iter().enumerate() {
                if index == steps.len() / 2 {
                    carry(&mut shard, &mut other, change);
                    std::mem::swap(&mut shard, &mut other);
                }
                model.step(&mut shard, step);
            }
            model.check(&mut shard);
        };
        // Only a failed check counts. Any other crash, such as an `unwrap`, has not found the fault.
        let is_check = |message: &String| message.starts_with("assertion ");
        catch_unwind(AssertUnwindSafe(history)).is_err_and(|panic| panic.downcast_ref().is_some_and(is_check))
    })
}

#[test]
fn faults_of_a_slot_move_are_found() {
    assert_eq!(found(|_| ()), None, "a move as it should be");
    let faults: [(&str, Change); 4] = [
        ("the owner is switched before the marks of producers arrived", |part| part.producers.clear()),
        ("ids stay behind", |part| part.id_queues.clear()),
        ("a series number means another series", |part| {
            // The numbers of so few series take a byte each.
            part.rows.iter_mut().filter_map(|rows| rows.get_mut(..4)).for_each(|two| two.rotate_left(2));
        }),
        ("what was cut counts again", forgotten_cuts::forget_cuts),
    ];
    for (what, change) in faults {
        let seen = found(change);
        println!("{what}: history {seen:?}");
        assert!(seen.is_some(), "{what}: not found in {BUDGET} histories, they have become blind");
    }
}
