//! Makes imported customers plain again after a refund, a plan change, linked accounts or any other event made them
//! exceptions. It happens just before their next close, so they are closed in bulk. Their issued cycles go into pages
//! of history, and they keep only the documents that their profile does not provide.

use std::sync::Arc;

use super::fold_result::{PLAIN_SERIES_MAX, POSTING_BYTES_MAX, posting_bytes};
use super::plain_extras::{OwnDocuments, pack_carried};
use super::plain_root::{PlainRoot, Profiles, STANDARD_VERSION};
use crate::account::directory::{ALWAYS, Membership};
use crate::account::tree::Hierarchy;
use crate::base::id::Slot;
use crate::base::refusal::Refusal;
use crate::base::rules::{Feature, supports};
use crate::base::time::CycleId;
use crate::billing::invoicing::cycle::{Chain, Phase, ScheduleProgress};
use crate::billing::invoicing::history::RECORD_BYTES_MAX;
use crate::contract::standard::StandardContract;
use crate::machine::command::{Done, Effect};
use crate::machine::customers::contract_version::AutomaticBills;
use crate::machine::customers::root_row::NO_DOCUMENT;
use crate::machine::customers::roots::Root;
use crate::machine::invoicing::history::store_records;
use crate::machine::query::View;
use crate::machine::state::{LiveSlot, RootRow, SlotData, State};

/// Customers of one command, which takes about 10 milliseconds.
const COMPACTED_MAX: usize = 128;

/// A customer with more accounts or balances is large enough to be worth a close of its own.
const ACCOUNTS_MAX: usize = 100;
const BALANCES_MAX: usize = 200;

impl RootRow {
    /// The flag is missing where machine version 1, late usage or a close made it an exception.
    pub(in crate::machine) fn was_imported(&self) -> bool {
        self.is_imported
            || self.plain_until > self.hierarchy.first
            || self.document == NO_DOCUMENT && self.jobs.is_empty()
    }

    /// The conditions that depend on neither its series nor the directory.
    pub(in crate::machine) fn may_become_plain(&self) -> bool {
        self.was_imported() && self.has_plain_terms() && self.is_settled()
    }

    /// Whether a bulk close can bill its terms.
    pub(in crate::machine) fn has_plain_terms(&self) -> bool {
        let Hierarchy { root, calendar, interim, .. } = &*self.hierarchy;
        self.hierarchy.payers() == std::slice::from_ref(root)
            && calendar.is_default()
            && interim.is_none()
            && self.hierarchy.ends_on.is_none()
            && self.hierarchy.accounts().len() <= ACCOUNTS_MAX
            && self.contracts.iter().all(|own| own.automatic == AutomaticBills::default())
    }

    /// Whether nothing of it waits for a bill, and all its bills can leave memory.
    fn is_settled(&self) -> bool {
        let cycles = &self.cycles;
        let is_own_chain =
            |(payer, chain): (_, &Chain)| payer == &self.hierarchy.root && u32::try_from(chain.count).is_ok();
        self.halted.is_none()
            && !self.has_earlier_address()
            && (cycles.closing(), &cycles.run, &cycles.schedule) == (None, &None, &ScheduleProgress::default())
            && cycles.late.is_empty()
            && cycles.unbillable.is_empty()
            && cycles.off_cycle.iter().all(|own| own.run.cycle < cycles.open)
            && cycles.chains.iter().all(is_own_chain)
            && cycles.balances.len() <= BALANCES_MAX
            && cycles.cut.last().is_none_or(|last| posting_bytes(&last.postings) <= POSTING_BYTES_MAX)
            && cycles.cut.iter().all(|cut| cycles.record_bytes(cut.cycle) <= RECORD_BYTES_MAX)
    }

    /// The same customer as a plain one, once all its cycles are stored.
    fn to_plain(&self, profiles: &mut Profiles) -> PlainRoot {
        let Hierarchy { root, catalogue, first, close, grace, wave, .. } = &*self.hierarchy;
        let version = self.contracts.first().filter(|own| own.effective == *first && own.version == STANDARD_VERSION);
        let version = version.filter(|version| version.amends_until.is_none());
        let standard = version
            .and_then(|version| Some((StandardContract::of_filled(version.whole()?, root, *first)?, version.stages)));
        let (shared, day) = standard.as_ref().map_or((0, 1), |((_, day), _)| (1, *day));
        let stages = standard.as_ref().map_or(0, |(_, stages)| *stages);
        let terms = (*close, *grace, wave.clone());
        let profile = profiles.share(catalogue.clone(), terms, standard.map(|((own, _), _)| own), stages);
        let chain = self.cycles.chains.get(root).cloned().unwrap_or_default();
        let mut plain = PlainRoot {
            name: root.clone(),
            profile,
            catalogue: self.catalogue,
            first: *first,
            day,
            residence: self.residence,
            until: self.cycles.open,
            cut: None,
            bills: chain.count as u32,
            last_bill: chain.last,
            series: self.series,
            newest: self.newest,
            extras: None,
        };

        let hierarchy = Some(self.hierarchy.clone()).filter(|own| **own != plain.hierarchy());
        let (document, jobs, contracts) = (self.document, self.jobs.clone(), self.contracts[shared..].to_vec());
        let has_documents = hierarchy.is_some()
            || document != NO_DOCUMENT
            || !jobs.is_empty()
            || !contracts.is_empty()
            || !self.past_grants.as_bytes().is_empty();
        plain.change_extras(|extras| {
            extras.location = self.location.clone();
            extras.carried = self.cycles.carried.as_deref().map(pack_carried).unwrap_or_default();
            extras.documents = has_documents.then(|| {
                Arc::new(OwnDocuments { hierarchy, document, jobs, contracts, past_grants: self.past_grants.clone() })
            });
        });
        plain
    }
}

impl SlotData {
    /// Whether an exception becomes plain again before a cycle is cut for it.
    pub(in crate::machine) fn can_compact(&self, customer: &Root, cycle: CycleId, machine: u32) -> bool {
        let root = customer.name();
        supports(machine, Feature::GeneralClose)
            && customer.open() == cycle
            && customer.series() <= PLAIN_SERIES_MAX
            && (customer.summary().is_some_and(|summary| summary.may_become_plain)
                || customer.unpacked().is_some_and(RootRow::may_become_plain))
            && matches!(self.directory.memberships(root), [Membership { root: own, period: ALWAYS }] if own == root)
    }
}

impl View {
    /// Whether `Command::Compact` for a cycle would make this exception plain again.
    pub fn can_compact(&self, row: &RootRow, cycle: CycleId) -> bool {
        self.becomes_plain(&Root::Exception(Arc::new(row.clone())), cycle)
    }

    /// The same for a customer in any form.
    #[doc(hidden)]
    pub fn becomes_plain(&self, root: &Root, cycle: CycleId) -> bool {
        self.slot_of_root(root.name()).is_ok_and(|data| data.can_compact(root, cycle, self.machine))
    }
}

impl State {
    /// Makes exceptions of a slot plain again whose oldest open cycle this is, [`COMPACTED_MAX`] at most.
    pub(in crate::machine) fn compact(
        &mut self,
        slot: Slot,
        cycle: CycleId,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { return Ok(Done::Unchanged) };
        let chosen = live.data.roots.not_plain().filter(|(_, root)| live.data.can_compact(root, cycle, self.machine));
        let chosen: Vec<u32> = chosen.take(COMPACTED_MAX).map(|(number, _)| number).collect();
        if chosen.is_empty() {
            return Ok(Done::Unchanged);
        }

        live.thaw();
        chosen.iter().for_each(|number| count_bills(&mut live.data, *number, self.machine));
        let oldest = |live: &LiveSlot, number: &u32| live.data.roots.row(*number).cycles.oldest_in_memory();
        while let Some(next) = chosen.iter().map(|own| oldest(live, own)).min().filter(|next| *next < cycle) {
            let numbers = chosen.iter().copied().filter(|own| oldest(live, own) == next).collect();
            store_records(live, next, numbers, effects);
        }
        for number in chosen {
            let plain = live.data.roots.row(number).to_plain(&mut self.profiles);
            live.put_plain(number, plain);
        }
        Ok(Done::Changed)
    }
}

/// Adds the bills of the closes that a customer had by itself to its slot's counts, which cover plain customers.
fn count_bills(data: &mut SlotData, number: u32, machine: u32) {
    let row = data.roots.row(number);
    let mut counts = Vec::new();
    for cut in row.cycles.cut.iter().filter(|cut| cut.cycle >= row.plain_until) {
        if let Phase::Issued { bills, .. } = &cut.phase {
            counts.push((cut.cycle, (bills.len(), if cut.inputs.is_shadow { bills.len() } else { 0 })));
        }
    }
    counts.into_iter().for_each(|(cycle, bills)| data.count_plain_bills(cycle, bills, machine));
}
