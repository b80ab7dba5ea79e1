//! Packs the customers that nobody has changed for a while. This changes memory only, not the replicated state.

use crate::machine::state::State;

impl State {
    /// Ends a period. Customers that were used in the period before, and not in this one, become idle.
    #[doc(hidden)]
    pub fn find_idle_customers(&mut self) {
        let slots = self.slots.iter().flatten().map(|live| &live.data);
        let used =
            slots.flat_map(|data| data.roots.take_used().into_iter().map(|number| (data.slot, number))).collect();
        let before = std::mem::replace(&mut self.packing.used, used);
        self.packing.idle.extend(before.difference(&self.packing.used));
    }

    /// Packs up to `max` idle customers, and returns whether more are waiting.
    #[doc(hidden)]
    pub fn pack_idle_customers(&mut self, max: usize) -> bool {
        let idle = &mut self.packing.idle;
        for (slot, number) in idle.drain(idle.len().saturating_sub(max)..) {
            if let Some(live) = &mut self.slots[usize::from(slot.0)] {
                live.pack(number);
            }
        }
        !idle.is_empty()
    }

    /// Packs every customer that can be packed.
    #[doc(hidden)]
    pub fn pack_all_customers(&mut self) {
        self.find_idle_customers();
        self.packing.idle.extend(std::mem::take(&mut self.packing.used));
        self.pack_idle_customers(usize::MAX);
    }

    /// Lets the next checks for due work unpack only `max` customers. Returns the rest of the previous limit.
    #[doc(hidden)]
    pub fn limit_unpacking(&mut self, max: Option<usize>) -> Option<usize> {
        std::mem::replace(&mut self.packing.budget, max)
    }

    pub(in crate::machine) fn start_packing(&mut self) {
        for live in self.slots.iter_mut().flatten() {
            live.thaw();
            live.data.roots.start_packing();
        }
    }
}
