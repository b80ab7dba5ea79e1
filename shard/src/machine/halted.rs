//! Hierarchies that stand still. No command and no record may make the machine panic; should one do so after all, its
//! entry is applied again part by part. What panics is undone, and the hierarchies that it is of are halted: they keep
//! their data, can be read, and take nothing more, while all others of the slot go on. Whoever applies the entry
//! decides when that is needed. A panic follows from state and entry, so every replica halts the same.
//!
//! A program in which the mistake is mended begins a new version of the machine, and with that entry they go on.

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::segment::Segment;
use reckoner_core::usage::verdict::BatchVerdict;

use super::apply::EntryResult;
use super::command::{Halt, Outcome, UndonePart};
use super::encoding::codec::encode_outcome;
use super::encoding::snapshot::SlotsReader;
use super::encoding::snapshot_slot::write_slot_with_checksums;
use super::metering::target::account_of;
use super::query::View;
use super::record::root_row::halted_since;
use super::state::{Blobs, LiveSlot, SlotData, State};

impl State {
    /// [`State::apply`] for an entry at which that panicked. The state must be as it was before the entry. Each part
    /// that panics costs a walk over the slots that it had written to.
    pub fn apply_carefully(
        &mut self,
        index: u64,
        entry: &[u8],
        blobs: &dyn Blobs,
    ) -> Result<(EntryResult, Vec<UndonePart>), Halt> {
        let before = self.view();
        self.undone = Some(Vec::new());
        let applied = catch_unwind(AssertUnwindSafe(|| self.apply(index, entry, blobs)));
        let undone = self.undone.take().unwrap_or_default();
        let panic = match applied {
            Ok(applied) => return Ok((applied?, undone)),
            Err(panic) => words(panic.as_ref()),
        };
        // It has no parts that could be told apart, so it is left out as a whole.
        self.put_back(&before);
        (self.index, self.stamp) = (index, before.stamp);
        let refused = Some(Refusal::new(Reason::HierarchyHalted, broken_off(index)));
        let slot_epoch = self.identity.as_ref().map_or(0, |identity| identity.epoch);
        let outcome = Outcome::Usage(BatchVerdict { refused, slot_epoch, segments: Vec::new() });
        let applied = EntryResult { outcome: encode_outcome(&outcome), effects: Vec::new() };
        Ok((applied, vec![UndonePart { roots: Vec::new(), panic }]))
    }

    /// Does one part of an entry: a command, or a segment. `roots` tells the hierarchies that it is of.
    #[inline]
    pub(super) fn part<T>(
        &mut self,
        roots: impl FnOnce(&State) -> Vec<AccountId>,
        work: impl FnOnce(&mut State) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        #[cfg(test)]
        let work = |state: &mut State| {
            let done = work(state);
            assert!(!state.fault.is_some_and(|is_met| is_met(state)), "a fault was injected");
            done
        };
        match self.undone {
            None => work(self),
            Some(_) => self.part_carefully(roots, work),
        }
    }

    #[cold]
    fn part_carefully<T>(
        &mut self,
        roots: impl FnOnce(&State) -> Vec<AccountId>,
        work: impl FnOnce(&mut State) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let (before, roots) = (self.view(), roots(self));
        let panic = match catch_unwind(AssertUnwindSafe(|| work(self))) {
            Ok(result) => return result,
            Err(panic) => panic,
        };
        self.put_back(&before);
        let roots: Vec<AccountId> = roots.into_iter().filter(|root| self.halt(root)).collect();
        let detail = match roots.first() {
            Some(root) => halted_since(root, self.index),
            None => broken_off(self.index),
        };
        self.undone.get_or_insert_default().push(UndonePart { roots, panic: words(panic.as_ref()) });
        Err(Refusal::new(Reason::HierarchyHalted, detail))
    }

    /// Makes everything as a view has it; slots that were not written to since stay.
    fn put_back(&mut self, before: &View) {
        for (number, entry) in (0..).zip(self.slots.iter_mut()) {
            let copy = before.slots.get(&number);
            let is_same = match (entry.as_ref(), copy) {
                (Some(live), Some(copy)) => live.is_still(copy),
                (None, None) => true,
                (Some(_), None) | (None, Some(_)) => false,
            };
            if !is_same {
                *entry = copy.map(thawed);
            }
        }
        (self.identity, self.machine) = (before.identity.clone(), before.machine);
        (self.catalogues, self.pending) = (before.catalogues.clone(), before.pending.clone());
        (self.migrations, self.promoted) = (before.migrations.clone(), None);
        (self.epochs, self.id_runs) = (before.epochs.clone(), before.id_runs.clone());
        self.outbox = before.outbox.clone();
        self.recount_ids();
    }

    /// Halts a hierarchy at the entry that is being applied; false where it is not here.
    fn halt(&mut self, root: &AccountId) -> bool {
        let index = self.index;
        let Ok((live, number)) = self.root_mut(root) else { return false };
        live.row_mut(number).halted = Some(index);
        live.opens[number as usize] = live.data.roots[number].open_since();
        self.promoted = None;
        true
    }

    /// With a new version of the machine halted hierarchies go on, and bills that could not be made are tried again.
    pub(super) fn resume_halted(&mut self) {
        self.retry_unbillable(|_| true);
        for live in self.slots.iter_mut().flatten() {
            let halted = live.data.roots.exceptional().filter(|(_, row)| row.halted.is_some());
            let halted: Vec<u32> = halted.map(|(number, _)| number).collect();
            if !halted.is_empty() {
                live.thaw();
            }
            for number in halted {
                live.row_mut(number).halted = None;
                live.opens[number as usize] = live.data.roots[number].open_since();
            }
        }
    }
}

/// A slot as it was when it was frozen.
fn thawed(copy: &Arc<SlotData>) -> Box<LiveSlot> {
    let mut reader = SlotsReader::default();
    write_slot_with_checksums(copy, &mut |part| {
        reader.take(copy.slot.0.into(), part).expect("what a slot writes can be read");
    });
    let mut slots = reader.finish().expect("what a slot writes can be read");
    slots.remove(&copy.slot.0).expect("one slot was written")
}

fn broken_off(index: u64) -> String {
    format!("an internal error interrupted log entry {index}; this request was not applied")
}

/// What a panic said.
fn words(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

impl View {
    /// Halted hierarchies, with the entries at which they were.
    pub fn halted(&self) -> Vec<(Slot, AccountId, u64)> {
        let rows = self.slots.values().flat_map(|slot| slot.roots.exceptional().map(|(_, row)| (slot.slot, row)));
        rows.filter_map(|(slot, row)| Some((slot, row.hierarchy.root.clone(), row.halted?))).collect()
    }
}

impl SlotData {
    /// Cycles whose bills could not be made, with their customers and the reasons.
    pub fn unbillable(&self) -> impl Iterator<Item = (&AccountId, CycleId, &str)> {
        self.roots.exceptional().flat_map(|(_, row)| {
            row.cycles.unbillable.iter().map(|(cycle, failure)| (&row.hierarchy.root, *cycle, &*failure.reason))
        })
    }
}

impl View {
    /// The same of all slots.
    pub fn unbillable(&self) -> Vec<(AccountId, CycleId, String)> {
        let all = self.slots.values().flat_map(|slot| slot.unbillable());
        all.map(|(customer, cycle, reason)| (customer.clone(), cycle, reason.to_owned())).collect()
    }
}

impl State {
    /// The hierarchies that have an account of which a segment has usage.
    pub(super) fn roots_of_segment(&self, segment: &Segment<'_>) -> Vec<AccountId> {
        let Some(live) = &self.slots[usize::from(segment.slot.0)] else { return Vec::new() };
        let (data, index) = (&live.data, &live.series_index);
        let records = (0..segment.records as usize).map(|at| segment.reference(segment.series.get(at) as u64));
        let named = records.filter_map(|reference| account_of(data, segment, reference));
        let accounts: BTreeSet<&str> =
            named.chain(segment.definitions.iter().map(|definition| definition.account)).collect();
        let members =
            accounts.into_iter().flat_map(|account| data.series.namesakes(data.series.member_of(index, account)));
        let roots: BTreeSet<u32> = members.map(|member| data.series.members[member as usize].root).collect();
        roots.into_iter().map(|root| data.roots[root].name().clone()).collect()
    }
}
