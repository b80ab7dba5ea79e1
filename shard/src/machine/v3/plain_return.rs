//! Makes imported customers plain again after a refund, a plan change, linked accounts or any other event made them
//! exceptions. It happens just before their next close, so they are closed in bulk. Their issued cycles go into pages
//! of history, and they keep only the documents that their profile does not provide.

use std::sync::Arc;

use reckoner_core::account::directory::{ALWAYS, Membership};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_rating::invoicing::cycle::Chain;
use reckoner_rating::invoicing::history::RECORD_BYTES_MAX;
use reckoner_rating::invoicing::schedule::ScheduleProgress;
use reckoner_terms::standard::StandardContract;

use super::fold_result::{PLAIN_SERIES_MAX, POSTING_BYTES_MAX, posting_bytes};
use super::plain_root::PlainRoot;
use crate::machine::command::{Done, Effect};
use crate::machine::customers::contract_version::{AutomaticBills, ContractVersion, STANDARD_VERSION};
use crate::machine::invoicing::history::store_records;
use crate::machine::record::customer::Customer;
use crate::machine::record::template::Template;
use crate::machine::state::{LiveSlot, RootRow, SlotData, State};

/// Customers of one command, which takes about 10 milliseconds.
const COMPACTED_MAX: usize = 128;

/// A customer with more balances is large enough to be worth a close of its own.
const BALANCES_MAX: usize = 200;

impl RootRow {
    /// The conditions that depend on neither its series nor the directory.
    fn may_become_plain(&self) -> bool {
        self.was_imported() && self.has_plain_terms() && self.is_settled()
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
    fn to_plain(&self) -> PlainRoot {
        let (Hierarchy { root, first, .. }, mut row) = (&*self.hierarchy, self.clone());
        let is_standard = |version: &&mut ContractVersion| {
            version.effective == *first && version.version == STANDARD_VERSION && version.amends_until.is_none()
        };
        if let Some(version) = Arc::make_mut(&mut row.contracts).first_mut().filter(is_standard)
            && let Some((standard, day)) =
                version.whole().and_then(|json| StandardContract::of_filled(json, root, *first))
        {
            let template = Template::share(&Arc::new(standard), version.stages, AutomaticBills::default());
            (*version, row.start_day) = (template.version(root, *first, day), day);
        }
        PlainRoot::of(&row)
    }
}

impl SlotData {
    /// Whether an exception becomes plain again before a cycle is cut for it.
    pub fn can_compact(&self, number: u32, cycle: CycleId, machine: u32) -> bool {
        let (customer, root) = (&self.roots[number], self.roots[number].name());
        self.roots.cohorts.is_some()
            && supports(machine, Feature::GeneralClose)
            && customer.open() == cycle
            && customer.series() <= PLAIN_SERIES_MAX
            && matches!(self.directory.memberships(root), [Membership { root: owner, period: ALWAYS }] if owner == root)
            && customer.row().may_become_plain()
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
        let numbers = live.data.roots.numbered().map(|(number, _)| number);
        let chosen = numbers.filter(|number| live.data.can_compact(*number, cycle, self.machine));
        let chosen: Vec<u32> = chosen.take(COMPACTED_MAX).collect();
        if chosen.is_empty() {
            return Ok(Done::Unchanged);
        }

        live.thaw();
        chosen.iter().for_each(|number| live.data.count_own_closes(*number, self.machine));
        let oldest = |live: &LiveSlot, number: &u32| live.data.roots[*number].oldest_in_memory();
        while let Some(next) = chosen.iter().map(|own| oldest(live, own)).min().filter(|next| *next < cycle) {
            let numbers = chosen.iter().copied().filter(|own| oldest(live, own) == next).collect();
            store_records(live, next, numbers, effects);
        }
        for number in chosen {
            let plain = live.data.roots[number].row().to_plain();
            live.data.put_plain(number, &plain);
        }
        Ok(Done::Changed)
    }

    /// Moves a cycle out of memory, of as many hierarchies of the slot as may store it and fit one page.
    pub(in crate::machine) fn store_cycle(
        &mut self,
        slot: Slot,
        cycle: CycleId,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(slot)?;
        let Some(live) = self.slots[usize::from(slot.0)].as_mut() else { return Ok(Done::Unchanged) };
        let is_storable = |customer: &Customer| {
            customer.oldest_in_memory() == cycle
                && cycle < customer.open()
                && customer.check_not_halted().is_ok()
                && customer.cycles().storable().is_some()
        };
        let storable = live.data.roots.numbered().filter(|(_, customer)| is_storable(customer));
        let storable: Vec<u32> = storable.map(|(number, _)| number).collect();
        if storable.is_empty() {
            return Ok(Done::Unchanged);
        }

        live.thaw();
        store_records(live, cycle, storable, effects);
        Ok(Done::Changed)
    }
}
