//! Evicts record ids under machine version 1, which has no runs on disk: the producer and customer with the most ids
//! loses its oldest hour first. So neither a large file nor a clock that is ahead makes other usage too old.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::id_shares::Holder;
use reckoner_core::usage::ids::{ID_BYTES, hour_of, id_owner, producer_hash};
use reckoner_core::usage::segment::Segment;

use crate::machine::state::State;

impl State {
    pub(in crate::machine::metering) fn id_capacity(&self) -> u64 {
        self.identity.as_ref().map_or(0, |identity| identity.ids_bytes_max) / ID_BYTES
    }

    /// Whether the ids of a segment fit once older hours of whoever has most are forgotten. Nothing is forgotten yet.
    pub(in crate::machine::metering) fn check_id_room(&self, segment: &Segment<'_>) -> Result<(), Refusal> {
        let (capacity, records) = (self.id_capacity(), u64::from(segment.records));
        if self.id_memory.count() + records <= capacity {
            return Ok(());
        }
        // Who has a single hour, and sends more of it, would forget what it just sent.
        let hours = |(slot, owner): Holder| {
            let live = self.slots[usize::from(slot)].as_ref();
            live.map_or_else(Vec::new, |live| live.data.deduplication.ids.hours_of(owner).take(2).collect())
        };
        let is_own = |(slot, owner): &Holder| {
            *slot == segment.slot.0 && id_owner(*owner, 0) == id_owner(producer_hash(segment.producer), 0)
        };
        let (hour, known) = match self.id_memory.largest().filter(is_own).map(hours).as_deref() {
            Some([only]) => *only,
            _ if records <= capacity => return Ok(()),
            _ => (i64::MAX, 0),
        };
        let is_other = |at: usize| hour_of(segment.start_of(segment.start.get(at) as u64)) != hour;
        if records <= capacity && (0..segment.records as usize).any(is_other) {
            return Ok(());
        }
        let detail = format!(
            "producer '{}' has sent too many record ids to check for duplicates: it has {known} ids for one hour and \
             is sending {records} more, but the shard holds only {capacity} ids in total; switch to sequence numbers \
             instead of ids, and use a new producer name",
            segment.producer
        );
        Err(Refusal::new(Reason::LimitReached, detail))
    }

    /// Forgets until all ids fit again. It comes after a segment, so that its repeats were recognised first.
    pub(in crate::machine) fn trim_ids(&mut self) {
        let capacity = self.id_capacity();
        while self.id_memory.count() > capacity {
            let Some((slot, owner)) = self.id_memory.largest() else { break };
            let Some(live) = self.slots[usize::from(slot)].as_mut() else { break };
            let Some((oldest, _)) = live.data.deduplication.ids.hours_of(owner).next() else { break };
            live.thaw();
            let gone = live.data.deduplication.ids.forget_before(&mut live.deduplication_index.ids, owner, oldest + 1);
            self.id_memory.forgot((slot, owner), gone);
        }
        self.sweep_ids();
    }

    /// Lets some of what was forgotten leave the look-ups: a whole hour at once would hold up everybody.
    fn sweep_ids(&mut self) {
        let Some(slot) = self.id_memory.sweeping() else { return };
        let has_more = self.slots[usize::from(slot)].as_mut().is_some_and(|live| live.deduplication_index.ids.sweep());
        if !has_more {
            self.id_memory.swept(slot);
        }
    }
}
