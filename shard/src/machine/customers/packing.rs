//! Packs the customers that nobody has changed for a while. This changes memory only, not the replicated state.

use super::roots::Root;
use crate::machine::state::State;

/// A customer that was only read stays unpacked for so many periods, because a prepaid service asks again and again.
pub(in crate::machine) const READ_PERIODS: u64 = 30;

/// The limit on the packed size of those customers. They take about six times as much memory.
const READ_BYTES_MAX: usize = 2 << 20;

impl State {
    /// Ends a period. Customers that were used in the period before, and not in this one, become idle.
    #[doc(hidden)]
    pub fn find_idle_customers(&mut self) {
        let slots = self.slots.iter().flatten().map(|live| &live.data);
        let used =
            slots.flat_map(|data| data.roots.take_used().into_iter().map(|number| (data.slot, number))).collect();
        let queue = &mut self.packing;
        queue.period += 1;
        for &(slot, number) in std::mem::replace(&mut queue.used, used).difference(&queue.used) {
            match self.slots[usize::from(slot.0)].as_ref().and_then(|live| live.data.roots.get(number)) {
                Some(Root::Packed(packed)) => {
                    queue.read.push_back((queue.period, (slot, number), packed.bytes.size()));
                    queue.read_bytes += packed.bytes.size();
                }
                _ => queue.idle.push((slot, number)),
            }
        }
        while let Some((_, customer, bytes)) = queue
            .read
            .pop_front_if(|(period, ..)| queue.period - *period >= READ_PERIODS || queue.read_bytes > READ_BYTES_MAX)
        {
            queue.read_bytes -= bytes;
            queue.idle.push(customer);
        }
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
        let queue = &mut self.packing;
        queue.idle.extend(std::mem::take(&mut queue.used));
        queue.idle.extend(queue.read.drain(..).map(|(_, customer, _)| customer));
        queue.read_bytes = 0;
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
