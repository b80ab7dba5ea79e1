//! How far the close of one cycle has come for all customers of a slot. It costs the same however many there are.

use std::sync::Arc;

use reckoner_core::base::time::{CycleId, Timestamp};

use crate::machine::record::customer::Customer;
use crate::machine::record::standings::{CloseStage, CycleStanding};
use crate::machine::state::SlotData;

/// The number of customers in each [`CloseStage`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StageCounts([u32; 5]);

impl std::ops::Index<CloseStage> for StageCounts {
    type Output = u32;
    fn index(&self, stage: CloseStage) -> &u32 {
        &self.0[stage as usize]
    }
}

impl std::ops::IndexMut<CloseStage> for StageCounts {
    fn index_mut(&mut self, stage: CloseStage) -> &mut u32 {
        &mut self.0[stage as usize]
    }
}

impl SlotData {
    pub fn stage_counts(&self, cycle: CycleId, now: Timestamp) -> StageCounts {
        let mut counts = StageCounts::default();
        for (standing, count) in self.roots.standings().iter() {
            standing.stage(cycle, now).into_iter().for_each(|stage| counts[stage] += count);
        }
        counts
    }

    /// Takes customers out of the slot's `counts`, as far as `wanted` has room for their stages. Reduces both.
    pub fn take_customers(
        &self,
        (cycle, now): (CycleId, Timestamp),
        counts: &mut StageCounts,
        wanted: &mut StageCounts,
    ) -> Vec<&Customer> {
        let (mut taken, mut customers) = (Vec::new(), self.roots.iter());
        while counts.0.iter().zip(wanted.0).any(|(count, room)| *count > 0 && room > 0)
            && let Some(customer) = customers.next()
        {
            if let Some(stage) = CycleStanding::of(customer).stage(cycle, now).filter(|stage| wanted[*stage] > 0) {
                (counts[stage], wanted[stage]) = (counts[stage] - 1, wanted[stage] - 1);
                taken.push(customer);
            }
        }
        taken
    }

    /// The number of bills that the closes of a cycle have issued, and of the shadow bills among them.
    pub fn closing_bills(&self, cycle: CycleId) -> (u64, u64) {
        let [all, in_shadow] = [&self.closing_bills, &self.shadow_bills].map(|counts| counts.get(&cycle).copied());
        (all.unwrap_or(0), in_shadow.unwrap_or(0))
    }

    /// From machine version 4 on, this includes a close without bills.
    pub(in crate::machine) fn has_shadow_close(&self, cycle: CycleId) -> bool {
        self.shadow_bills.contains_key(&cycle)
    }

    pub(in crate::machine) fn count_closing_bills(&mut self, cycle: CycleId, bills: usize, is_shadow: bool) {
        *Arc::make_mut(&mut self.closing_bills).entry(cycle).or_default() += bills as u64;
        if is_shadow {
            *Arc::make_mut(&mut self.shadow_bills).entry(cycle).or_default() += bills as u64;
        }
    }
}
