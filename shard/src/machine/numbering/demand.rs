//! Counts the invoice numbers that a leader must reserve before it proposes agreed bills.

use std::collections::BTreeMap;

use reckoner_core::base::id::Slot;
use reckoner_core::placement::slot_of;

use super::register::{NumberRange, Reservations};
use super::selection::{NumberNeed, NumberRules};
use crate::machine::command::BilledRoot;
use crate::machine::state::{SlotData, State};

/// The numbers that some agreed bills need, by slot.
pub struct NumberDemand<'a> {
    state: &'a State,
    pub(in crate::machine) rules: NumberRules<'a>,
    slots: BTreeMap<Slot, Vec<NumberRange>>,
    /// The first counter of each pattern so far.
    firsts: BTreeMap<String, u64>,
}

impl State {
    /// False if no bill of this shard can need an invoice number.
    pub fn may_need_numbers(&self) -> bool {
        !self.is_loaded || self.compiled.values().any(|own| own.numbering.is_some())
    }

    /// Starts a count. `None` until the first entry after a snapshot has loaded the catalogues.
    pub fn number_demand(&self) -> Option<NumberDemand<'_>> {
        let rules = NumberRules { catalogues: &self.catalogues, compiled: &self.compiled };
        self.is_loaded.then(|| NumberDemand { state: self, rules, slots: BTreeMap::new(), firsts: BTreeMap::new() })
    }
}

impl<'a> NumberDemand<'a> {
    /// Counts one customer's bills. Returns their slot if any needs a number.
    pub fn add_root(&mut self, billed: &BilledRoot) -> Option<Slot> {
        let data = self.slot(slot_of(billed.root.as_str()))?;
        let root = &data.roots[data.roots.number_of(&billed.root)?];
        root.check_not_halted().ok()?;
        self.add(data.slot, &self.rules.needs_of_root(data, root, billed))
    }

    /// The requests of the slots that have too few spare numbers, in the order of the slots.
    pub fn requests(mut self, cluster: u128) -> Reservations {
        let (cluster, needed) = (cluster.to_be_bytes().to_vec(), std::mem::take(&mut self.slots));
        let request = |(slot, needed)| self.slot(slot)?.numbers.request(&cluster, slot.0.into(), needed);
        Reservations { slots: needed.into_iter().filter_map(request).collect(), cluster }
    }

    pub(in crate::machine) fn add(&mut self, slot: Slot, needs: &[NumberNeed]) -> Option<Slot> {
        for alike in needs.chunk_by(|one, next| one.series == next.series) {
            let (series, count, ranges) = (&alike[0].series, alike.len() as u64, self.slots.entry(slot).or_default());
            if let Some(range) = ranges.iter_mut().find(|own| own.pattern == series.pattern) {
                range.count += count;
                continue;
            }
            let first = *self.firsts.entry(series.pattern.clone()).or_insert_with(|| self.rules.first_of(series));
            ranges.push(NumberRange { pattern: series.pattern.clone(), first, count });
        }
        (!needs.is_empty()).then_some(slot)
    }

    pub(in crate::machine) fn slot(&self, slot: Slot) -> Option<&'a SlotData> {
        self.state.check_owned(slot).ok()?;
        Some(&self.state.slots[usize::from(slot.0)].as_ref()?.data)
    }
}
