//! The invoice numbers of one slot. The metadata group reserves them, and they stay with the slot, also when it moves,
//! until bills take them. These protobuf messages are both the state and its stored form.

use prost::Message;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::numbering::NumberPattern;

/// Consecutive numbers of one series.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NumberRange {
    /// A [`NumberPattern`].
    #[prost(string, tag = "1")]
    pub pattern: String,
    /// The first counter. In a request, the counter at which a new series starts.
    #[prost(uint64, tag = "2")]
    pub first: u64,
    #[prost(uint64, tag = "3")]
    pub count: u64,
}

/// The numbers that a slot requests or is granted. The slot and the sequence are the idempotency key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Reservation {
    #[prost(uint32, tag = "1")]
    pub slot: u32,
    /// How many reservations the slot has received before this one.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    #[prost(message, repeated, tag = "3")]
    pub ranges: Vec<NumberRange>,
}

/// Reservations for several slots.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Reservations {
    /// The cluster's id, which changes with every restore and recovery.
    #[prost(bytes = "vec", tag = "1")]
    pub cluster: Vec<u8>,
    #[prost(message, repeated, tag = "2")]
    pub slots: Vec<Reservation>,
}

/// Consecutive numbers that went to bills of one cycle.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct UsedRange {
    #[prost(uint64, tag = "1")]
    pub first: u64,
    #[prost(uint32, tag = "2")]
    pub count: u32,
    /// The cycle's ordinal.
    #[prost(uint32, tag = "3")]
    pub cycle: u32,
}

/// The numbers of one pattern that a slot's bills have, in ascending order.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct UsedNumbers {
    #[prost(string, tag = "1")]
    pub pattern: String,
    #[prost(message, repeated, tag = "2")]
    pub ranges: Vec<UsedRange>,
}

/// The reserved and the used numbers of a slot.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct NumberRegister {
    /// The id of the cluster that `received` and `spare` are valid in.
    #[prost(bytes = "vec", tag = "1")]
    cluster: Vec<u8>,
    #[prost(uint64, tag = "2")]
    received: u64,
    /// Reserved numbers that no bill has yet, oldest first.
    #[prost(message, repeated, tag = "3")]
    spare: Vec<NumberRange>,
    #[prost(message, repeated, tag = "4")]
    pub used: Vec<UsedNumbers>,
}

impl Reservation {
    /// Whether it has all the numbers of a request. An earlier leader may have reserved fewer under the same key.
    pub fn covers(&self, request: &Reservation) -> bool {
        request.ranges.iter().all(|wanted| count_of(&self.ranges, &wanted.pattern) >= wanted.count)
    }
}

impl UsedRange {
    /// The counter after its last.
    pub fn end(&self) -> u64 {
        self.first.saturating_add(self.count.into())
    }
}

impl NumberRegister {
    /// The cycle of the slot's bill with this invoice number.
    pub fn cycle_of(&self, number: &str) -> Option<CycleId> {
        self.used.iter().find_map(|UsedNumbers { pattern, ranges }| {
            let counter = NumberPattern::of(pattern).counter(number)?;
            let range = ranges.get(ranges.partition_point(|own| own.end() <= counter))?;
            CycleId::from_ordinal(range.cycle).filter(|_| range.first <= counter)
        })
    }

    /// The request for those of the `needed` numbers that the slot lacks.
    pub(super) fn request(&self, cluster: &[u8], slot: u32, mut needed: Vec<NumberRange>) -> Option<Reservation> {
        let (sequence, spare) = if self.cluster == cluster { (self.received, &self.spare[..]) } else { (0, &[][..]) };
        needed.iter_mut().for_each(|own| own.count = own.count.saturating_sub(count_of(spare, &own.pattern)));
        needed.retain(|own| own.count > 0);
        (!needed.is_empty()).then_some(Reservation { slot, sequence, ranges: needed })
    }

    /// Adds the numbers of a reservation. Returns false if it was received before.
    pub(super) fn receive(&mut self, cluster: &[u8], reservation: &Reservation) -> bool {
        let is_same_cluster = self.cluster == cluster;
        if reservation.sequence != if is_same_cluster { self.received } else { 0 } {
            return false;
        }
        if !is_same_cluster {
            // The previous cluster may have issued these numbers after its backup.
            (self.cluster, self.spare) = (cluster.to_vec(), Vec::new());
        }
        self.received = reservation.sequence + 1;
        self.spare.extend(reservation.ranges.iter().filter(|own| own.count > 0).cloned());
        true
    }

    /// Uses the lowest spare number of a pattern for a bill of `cycle`, and returns its counter.
    pub(super) fn take(&mut self, pattern: &str, cycle: CycleId) -> Result<u64, Refusal> {
        let Some(at) = self.spare.iter().position(|own| own.pattern == pattern) else {
            let detail = format!("too few invoice numbers of the series {pattern} are reserved; try again");
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        };
        let spare = &mut self.spare[at];
        let counter = spare.first;
        (spare.first, spare.count) = (counter.saturating_add(1), spare.count.saturating_sub(1));
        if spare.count == 0 {
            self.spare.remove(at);
        }

        let used = match self.used.iter().rposition(|own| own.pattern == pattern) {
            Some(at) => &mut self.used[at],
            None => self.used.push_mut(UsedNumbers { pattern: pattern.to_owned(), ranges: Vec::new() }),
        };
        match used.ranges.last_mut().filter(|last| (last.end(), last.cycle) == (counter, cycle.ordinal())) {
            Some(last) => last.count += 1,
            None => used.ranges.push(UsedRange { first: counter, count: 1, cycle: cycle.ordinal() }),
        }
        Ok(counter)
    }
}

fn count_of(ranges: &[NumberRange], pattern: &str) -> u64 {
    ranges.iter().filter(|own| own.pattern == pattern).map(|own| own.count).sum()
}
