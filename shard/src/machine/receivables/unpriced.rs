//! Tracks the closed cycles that have usage without a charge, for the exception queue and the event feed.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_ledger::notify::event::EventKind;

use crate::machine::query::View;
use crate::machine::state::SlotData;

impl SlotData {
    /// Records how many series a cycle's latest rating has left without a charge. Returns whether that is a change.
    pub(in crate::machine) fn set_unpriced(
        &mut self,
        key @ (root, cycle): (u32, CycleId),
        series: u32,
        now: Timestamp,
    ) -> bool {
        let before = self.books.unpriced.get(&key).copied().unwrap_or_default();
        if series > before {
            let customer = self.roots[root].name().clone();
            self.books_mut().tell(now, Some(&customer), None, EventKind::UsageUnpriced { cycle, series });
        }
        match series {
            _ if series == before => return false,
            0 => self.books_mut().unpriced.remove(&key),
            _ => self.books_mut().unpriced.insert(key, series),
        }
        true
    }

    /// Each customer and cycle with its number of unpriced series.
    pub fn unpriced_cycles(&self) -> impl Iterator<Item = (&AccountId, CycleId, u32)> {
        self.books.unpriced.iter().map(|((root, cycle), series)| (self.roots[*root].name(), *cycle, *series))
    }
}

impl View {
    /// The number of series without a charge in a closed cycle, unless they were dismissed.
    pub fn unpriced_series(&self, root: &AccountId, cycle: CycleId) -> u32 {
        let slot = self.slot_of_root(root).ok();
        slot.and_then(|slot| slot.books.unpriced.get(&(slot.root_number(root).ok()?, cycle)))
            .copied()
            .unwrap_or_default()
    }
}
