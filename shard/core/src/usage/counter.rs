//! The counters of a slot: exact sums by series number. Monthly and daily totals lie dense in one [`Lane`] for each
//! cycle. Finer buckets, size classes and late usage lie in ordered side tables.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use super::day_log::SideCell;
pub use super::lane::{CounterCell, Lane, Meta};
use super::observation::{Join, Observation, ObservationKey, ObservationTable};
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::Timestamp;

/// Cycles of one hierarchy whose counters are in memory: one cut and not yet archived, and those that count. Their
/// ordinals follow each other, so that the ordinal modulo this picks a lane of its own for each. An empty lane costs 80
/// bytes a slot.
pub const LANES: usize = 32;
/// Cycles that count beside the oldest open one: usage of today is taken for more than two years of forgotten closes.
pub const CYCLES_AHEAD_MAX: u32 = LANES as u32 - 2;
/// Hour and day cells of one slot: about 2 GiB of ordered table; a slot with more wants coarser meters.
pub const BUCKET_CELLS_MAX: usize = 16_000_000;
/// Late deltas of one slot: late usage is an exception, and what is more wants a correction by hand.
pub const LATE_CELLS_MAX: usize = 4_000_000;

/// Which cell of a side table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SideKey {
    pub number: u32,
    /// Ordinal of the cycle.
    pub cycle: u32,
    /// See [`crate::pricing::document::Bucket::number`].
    pub bucket: Option<u16>,
}

/// An ordered table of cells, grouped so that a write beside a frozen copy copies one group.
#[derive(Clone, Debug, Default)]
pub struct SideTable {
    groups: BTreeMap<u32, Arc<BTreeMap<SideKey, SideCell>>>,
    len: usize,
    /// Records of all cells, modulo 2^64.
    records: u64,
}

/// Series of a group.
const GROUP: u32 = 256;

impl SideTable {
    /// Whether `more` new cells would take the table past `lots_max`; LIMIT_REACHED then.
    pub fn check_room(&self, more: usize, lots_max: usize) -> Result<(), Refusal> {
        if more == 0 || self.len + more <= lots_max {
            return Ok(());
        }
        let detail = format!(
            "this customer's data partition (slot) has reached its limit of {lots_max} stored usage \
             totals (each hour, day or other time bucket has its own total, and so does late usage); use a meter \
             with a longer `bucket`, or close the billing cycles that have ended"
        );
        Err(Refusal::new(Reason::LimitReached, detail))
    }

    /// Makes `sum` the value of a cell and counts some records, all checks being done.
    pub fn count(&mut self, key: SideKey, sum: i128, records: u64) {
        let group = Arc::make_mut(self.groups.entry(key.number / GROUP).or_default());
        let before = group.len();
        let cell = group.entry(key).or_default();
        *cell = SideCell { value: sum, records: cell.records + records };
        self.len += group.len() - before;
        self.records = self.records.wrapping_add(records);
    }

    pub fn get(&self, key: &SideKey) -> Option<SideCell> {
        self.groups.get(&(key.number / GROUP)).and_then(|group| group.get(key)).copied()
    }

    /// Puts a cell back as a snapshot told it.
    pub fn restore(&mut self, key: SideKey, cell: SideCell) {
        let group = Arc::make_mut(self.groups.entry(key.number / GROUP).or_default());
        let before = group.insert(key, cell);
        self.len += usize::from(before.is_none());
        self.records = self.records.wrapping_add(cell.records).wrapping_sub(before.unwrap_or_default().records);
    }

    /// The cells of one series in one cycle, in order of bucket.
    pub fn of(&self, number: u32, cycle: u32) -> impl Iterator<Item = (SideKey, SideCell)> + '_ {
        let from = SideKey { number, cycle, bucket: None };
        let until = SideKey { number, cycle, bucket: Some(u16::MAX) };
        let group = self.groups.get(&(number / GROUP));
        group.into_iter().flat_map(move |group| group.range(from..=until)).map(|(key, cell)| (*key, *cell))
    }

    /// Whether a series has any cell, in any cycle.
    pub fn has(&self, number: u32) -> Option<u32> {
        let from = SideKey { number, cycle: 0, bucket: None };
        let until = SideKey { number, cycle: u32::MAX, bucket: Some(u16::MAX) };
        let group = self.groups.get(&(number / GROUP))?;
        group.range(from..=until).next_back().map(|(key, _)| key.cycle)
    }

    /// All cells, in order.
    pub fn iter(&self) -> impl Iterator<Item = (SideKey, SideCell)> + '_ {
        self.groups.values().flat_map(|group| group.iter()).map(|(key, cell)| (*key, *cell))
    }

    /// Forgets the cells of one series in one cycle.
    pub fn forget(&mut self, number: u32, cycle: u32) {
        let keys: Vec<SideKey> = self.of(number, cycle).map(|(key, _)| key).collect();
        if keys.is_empty() {
            return;
        }
        let group = Arc::make_mut(self.groups.entry(number / GROUP).or_default());
        for key in &keys {
            self.records = self.records.wrapping_sub(group.remove(key).unwrap_or_default().records);
        }
        self.len -= keys.len();
        if group.is_empty() {
            self.groups.remove(&(number / GROUP));
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }
}

/// `value + quantity` where its magnitude is at most `ceiling`, else QUANTITY_TOO_LARGE.
#[inline]
pub fn add(value: i128, quantity: i128, ceiling: i128) -> Result<i128, Refusal> {
    match value.checked_add(quantity) {
        Some(sum) if sum.unsigned_abs() <= ceiling.unsigned_abs() => Ok(sum),
        _ => Err(too_large(quantity, ceiling)),
    }
}

/// The higher of both, where `quantity`, which is not below zero, is at most `ceiling`, else QUANTITY_TOO_LARGE.
pub fn raise(value: i128, quantity: i128, ceiling: i128) -> Result<i128, Refusal> {
    add(0, quantity, ceiling).map(|quantity| quantity.max(value))
}

#[cold]
fn too_large(quantity: i128, ceiling: i128) -> Refusal {
    let detail = format!(
        "the usage total would be too large to bill exactly: adding {quantity} would take it past \
         the limit of {ceiling} (both numbers omit the decimal point, so 1.5 on a meter with `scale: 3` appears as \
         1500); check the quantity's unit"
    );
    Refusal::new(Reason::QuantityTooLarge, detail)
}

/// All counters of one slot.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// By cycle ordinal modulo [`LANES`].
    pub lanes: [Lane; LANES],
    /// The cells of the same cycles that no lane holds.
    pub buckets: SideTable,
    /// Counted after the cycle's cut.
    pub late: SideTable,
    /// What some meters keep beside a sum, of the cycles in memory.
    pub observations: ObservationTable,
    /// The same of records that came after the cycle's cut.
    pub late_observations: ObservationTable,
}

/// The lane of a cycle.
#[inline]
pub fn lane_of(cycle_ordinal: u32) -> usize {
    cycle_ordinal as usize % LANES
}

impl Counters {
    /// The records in all cells. It looks at none of them, so that a status costs the same at any size.
    pub fn records(&self) -> u64 {
        let lanes = self.lanes.iter().map(Lane::records);
        lanes.chain([self.buckets.records, self.late.records]).fold(0, u64::wrapping_add)
    }

    /// Forgets what a series counted in a cycle that is archived; late deltas stay.
    pub fn forget(&mut self, number: u32, cycle: u32) {
        self.lanes[lane_of(cycle)].forget(number);
        if !self.buckets.is_empty() {
            self.buckets.forget(number, cycle);
        }
        if self.observations.has_entries() {
            self.observations.forget(number, cycle);
        }
    }

    /// Makes the level at the end of a cycle, which is forgotten next, the level that the next one begins with. What
    /// was said before `since` is of an earlier membership.
    pub fn carry(&mut self, number: u32, cycle: u32, (since, until): (Timestamp, Timestamp), changes: bool) {
        let entries = self.observations.of(number, cycle, cycle);
        let next = |at| ObservationKey { number, cycle: cycle + 1, at };
        if !changes {
            if let Some((key, observations)) = entries.into_iter().next_back() {
                self.observations.put(next(key.at), observations, Join::Latest);
            }
            return;
        }
        let own = entries.iter().filter(|(key, _)| key.at >= i128::from(since.0));
        let value = own.fold(0i128, |sum, (_, observations)| sum.saturating_add(observations.value));
        if value != 0 {
            // An instant of the cycle that ends, so that it is not taken for a change within the next.
            let at = i128::from(until.0) - 1;
            self.observations.put(next(at), Observation { value, ..Observation::default() }, Join::Add);
        }
    }

    /// Tells the cells of a series that its meta changed.
    pub fn set_meta(&mut self, number: u32, meta: Meta) {
        for lane in &mut self.lanes {
            if let Some(cell) = lane.cell_mut(number) {
                cell.meta = meta;
            }
        }
    }

    /// A frozen copy that stays as it is now.
    pub fn freeze(&mut self) -> Counters {
        let lanes = self.lanes.each_mut().map(Lane::freeze);
        let (buckets, late) = (self.buckets.clone(), self.late.clone());
        Counters {
            lanes,
            buckets,
            late,
            observations: self.observations.clone(),
            late_observations: self.late_observations.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_stay_below_their_ceiling() {
        fn check(value: i128, quantity: i128, ceiling: i128, expected: Option<i128>) {
            assert_eq!(add(value, quantity, ceiling).ok(), expected);
        }
        check(1, 2, 3, Some(3));
        check(1, 3, 3, None);
        check(-3, -1, 3, None);
        check(-3, 6, 3, Some(3));
        check(i128::MAX, 1, i128::MAX, None);
        check(i128::MIN + 1, -1, i128::MAX, None);
    }

    #[test]
    fn side_tables_are_bounded_and_ordered() {
        let key = |number, cycle, bucket| SideKey { number, cycle, bucket: Some(bucket) };
        let mut table = SideTable::default();
        for (number, cycle, bucket) in [(300, 2, 5), (300, 2, 1), (300, 3, 0), (1, 2, 0)] {
            table.check_room(1, 4).unwrap();
            table.count(key(number, cycle, bucket), 2, 1);
        }
        assert_eq!(table.check_room(1, 4).unwrap_err().reason, Reason::LimitReached);
        table.check_room(0, 4).unwrap();
        table.count(key(300, 2, 5), 10, 1);
        let of: Vec<_> = table.of(300, 2).map(|(key, cell)| (key.bucket, cell.value, cell.records)).collect();
        assert_eq!(of, [(Some(1), 2, 1), (Some(5), 10, 2)]);
        assert_eq!(table.records, 5);
        table.forget(300, 2);
        assert_eq!(table.records, 2);
        assert_eq!((table.len(), table.iter().count(), table.has(300)), (2, 2, Some(3)));
    }
}
