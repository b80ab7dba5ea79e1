//! Decides which contract versions of a customer stay in memory.
//!
//! Versions are sorted by their first cycle and then by number, and the last one of a cycle governs. An amendment that
//! another one has replaced is kept only for the bills that name it, and goes into the archive with their cycle.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::history::RECORD_BYTES_MAX;

use super::contract_version::ContractVersion;
use crate::machine::record::root_row::RootRow;

/// The encoded size of a version without its document, rounded up.
const VERSION_BYTES: usize = 80;

impl RootRow {
    /// Numbers a version, and puts it after those that start in the same cycle.
    pub(in crate::machine) fn add_version(&mut self, mut new: ContractVersion) {
        new.version = self.newest_version() + 1;
        let position = self.contracts.partition_point(|known| known.effective <= new.effective);
        let is_obsolete = self.contracts[..position].last().is_some_and(|previous| {
            replaces(&new, previous) && self.billed_versions().all(|(_, number)| number != previous.version)
        });
        Arc::make_mut(&mut self.contracts).splice(position - usize::from(is_obsolete)..position, [new]);
    }

    /// The number of the version that was added last, or 0.
    pub(in crate::machine) fn newest_version(&self) -> u32 {
        self.contracts.iter().map(|known| known.version).max().unwrap_or(0)
    }

    /// The number of versions that count towards the limit.
    pub(super) fn applied_versions(&self) -> usize {
        self.contracts.iter().filter(|version| !version.is_amendment).count()
    }

    /// The versions that govern some cycle from `first` on, oldest first.
    pub(in crate::machine) fn versions_from(&self, first: CycleId) -> Vec<&ContractVersion> {
        let start = self.contracts.partition_point(|version| version.effective <= first).saturating_sub(1);
        self.contracts[start..].chunk_by(|one, next| one.effective == next.effective).filter_map(<[_]>::last).collect()
    }

    /// Returns the replaced amendments of the oldest cycle in memory, and drops those that no other cycle needs. They
    /// stay in memory if the cycle's record has no room for them.
    pub(in crate::machine) fn take_amendments_of(&mut self, cycle: CycleId) -> Vec<ContractVersion> {
        let numbers = |is_of_cycle: bool| -> BTreeSet<u32> {
            self.billed_versions().filter(|(of, _)| (*of == cycle) == is_of_cycle).map(|(_, number)| number).collect()
        };
        let (named, needed) = (numbers(true), numbers(false));
        let replaced = self.contracts.windows(2).filter(|pair| replaces(&pair[1], &pair[0])).map(|pair| &pair[0]);
        let taken = Vec::from_iter(replaced.filter(|version| named.contains(&version.version)).cloned());
        let bytes: usize = taken.iter().map(|version| version.bytes() + VERSION_BYTES).sum();
        if taken.is_empty() || bytes + self.cycles.record_bytes(cycle) > RECORD_BYTES_MAX {
            return Vec::new();
        }
        let leaving = &BTreeSet::from_iter(taken.iter().map(|version| version.version)) - &needed;
        self.contracts =
            Arc::new(self.contracts.iter().filter(|kept| !leaving.contains(&kept.version)).cloned().collect());
        taken
    }

    /// The oldest cycle whose record may have amendments. They leave a gap in the version numbers.
    pub fn first_archived_amendment(&self) -> Option<CycleId> {
        let numbers = BTreeSet::from_iter(self.contracts.iter().map(|version| version.version));
        let gap = (1..).find(|number| !numbers.contains(number))?;
        self.contracts.iter().find(|version| version.is_amendment && version.version > gap).map(|first| first.effective)
    }

    /// Puts the amendments of a recalled cycle back.
    pub(in crate::machine) fn restore_amendments(&mut self, amendments: Vec<ContractVersion>) {
        if !amendments.is_empty() {
            let all = Arc::make_mut(&mut self.contracts);
            all.extend(amendments);
            all.sort_by_key(|version| (version.effective, version.version));
            all.dedup_by_key(|version| version.version);
        }
    }

    /// The cycle and the contract version of each cutoff and bill run in memory, newest runs first.
    fn billed_versions(&self) -> impl Iterator<Item = (CycleId, u32)> {
        let runs = self.cycles.run.iter().chain(self.cycles.off_cycle.iter().rev().map(|bills| &bills.run));
        let cuts = self.cycles.cut.iter().map(|cut| (cut.cycle, &*cut.inputs));
        let all = runs.map(|run| (run.cycle, &run.inputs)).chain(cuts);
        all.filter_map(|(cycle, inputs)| Some((cycle, inputs.contract?.0)))
    }
}

pub(super) fn replaces(next: &ContractVersion, previous: &ContractVersion) -> bool {
    next.is_amendment && previous.is_amendment && next.effective == previous.effective
}
