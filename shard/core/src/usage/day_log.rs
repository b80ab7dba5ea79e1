//! Day logs: the totals of a series by day of its cycle, in a few bytes each. Memory, snapshots and archives hold the
//! same bytes.
//!
//! ```text
//! log    = days, widths, entry*       empty if no day has a total
//! days   = eight bytes, with a bit for each day number that has an entry
//! widths = the bytes of a mantissa; the bytes of the records << 4 | n
//! entry  = records, mantissa          little-endian; the quantity is the zigzag mantissa times 1000^n
//! ```
//! All entries have one length, so a day is found without a search. Equal totals give equal bytes, because the widths
//! are the smallest possible and `n` is the largest.

use smallvec::SmallVec;

use crate::base::time::{DAY, Period, Timestamp};
use crate::base::zigzag;

/// Days of the longest cycle.
pub const DAYS: u16 = 31;

/// Bits of a day number. The numbers from 1 to [`DAYS`] are the days of the cycle. The others stand for usage that
/// machine version 3 counted without days: 0 for any day, and `DAYS + n` for any day up to day `n`.
pub const DAY_BITS: u32 = 6;

/// The powers of 1000 that divide the quantities of a log.
pub(super) const POWERS: [u64; 7] =
    [1, 1_000, 1_000_000, 1_000_000_000, 1_000_000_000_000, 1_000_000_000_000_000, 1_000_000_000_000_000_000];

const HEADER_BYTES: usize = 10;

/// Bytes by which the room of a log grows.
const GROWTH: usize = 16;

/// A quantity and its number of records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SideCell {
    pub value: i128,
    pub records: u64,
}

impl SideCell {
    /// Both together: the sum of their quantities, or for a peak the higher one.
    pub fn join(self, other: SideCell, is_peak: bool) -> SideCell {
        let value = if is_peak { self.value.max(other.value) } else { self.value.saturating_add(other.value) };
        SideCell { value, records: self.records.saturating_add(other.records) }
    }
}

/// The number of the day that contains a local time, or of the cycle's nearest day.
pub fn day_number(cycle: &Period, local: Timestamp) -> u16 {
    ((local.0.clamp(cycle.from.0, cycle.until.0 - 1) - cycle.from.0) / DAY) as u16 + 1
}

/// Whether a day number names one day.
pub fn is_dated(day: u16) -> bool {
    (1..=DAYS).contains(&day)
}

/// The local times at which usage with a day number can have happened.
pub fn times_of(cycle: &Period, day: u16) -> Period {
    let end_of = |day: u16| Timestamp(cycle.from.0 + i64::from(day) * DAY).min(cycle.until);
    match day {
        0 => *cycle,
        1..=DAYS => Period { from: end_of(day - 1), until: end_of(day) },
        _ => Period { from: cycle.from, until: end_of(day - DAYS) },
    }
}

/// The header of a log.
#[derive(Clone, Copy)]
struct Layout {
    /// A bit for each day number that has an entry.
    days: u64,
    record_bytes: usize,
    mantissa_bytes: usize,
    /// Position in [`POWERS`].
    exponent: usize,
}

impl Layout {
    /// `None` for an empty log, and for damaged bytes.
    #[inline]
    fn read(log: &[u8]) -> Option<Layout> {
        let [days @ .., first, second] = *log.first_chunk::<HEADER_BYTES>()?;
        let [mantissa_bytes, record_bytes, exponent] = [first, second >> 4, second & 15].map(usize::from);
        let is_valid = mantissa_bytes <= 16 && record_bytes <= 8 && exponent < POWERS.len();
        is_valid.then_some(Layout { days: u64::from_le_bytes(days), record_bytes, mantissa_bytes, exponent })
    }

    /// The tightest one for some entries.
    fn of(entries: &[(u16, SideCell)]) -> Layout {
        let divides_all = |power: &&u64| entries.iter().all(|(_, total)| quotient(total.value, **power).is_some());
        let exponent = POWERS.iter().take_while(divides_all).count() - 1;
        let mut layout = Layout { days: 0, record_bytes: 0, mantissa_bytes: 0, exponent };
        for (day, total) in entries {
            let mantissa = layout.mantissa(total.value).expect("the power divides it");
            layout.days |= 1 << day;
            layout.record_bytes = layout.record_bytes.max(bytes_of(total.records.into()));
            layout.mantissa_bytes = layout.mantissa_bytes.max(bytes_of(mantissa));
        }
        layout
    }

    #[inline]
    fn entry_bytes(&self) -> usize {
        self.record_bytes + self.mantissa_bytes
    }

    #[inline]
    fn mantissa(&self, value: i128) -> Option<u128> {
        quotient(value, POWERS[self.exponent]).map(zigzag::encode)
    }
}

/// `None` if the division leaves a rest.
#[inline]
fn quotient(value: i128, divisor: u64) -> Option<i128> {
    // Dividing 128 bits takes several times as long.
    match u64::try_from(value) {
        Ok(value) => value.is_multiple_of(divisor).then_some((value / divisor).into()),
        Err(_) => Some(value / i128::from(divisor)).filter(|quotient| quotient * i128::from(divisor) == value),
    }
}

#[inline]
fn bytes_of(number: u128) -> usize {
    (u128::BITS - number.leading_zeros()).div_ceil(8) as usize
}

/// The day numbers of a log with their totals.
pub fn entries(log: &[u8]) -> impl Iterator<Item = (u16, SideCell)> + Clone + '_ {
    Layout::read(log).filter(|layout| layout.entry_bytes() > 0).into_iter().flat_map(move |layout| {
        let number = |bytes: &[u8]| bytes.iter().rfold(0, |number, byte| number << 8 | u128::from(*byte));
        let rests = std::iter::successors(Some(layout.days), |days| Some(days & days.wrapping_sub(1)));
        let days = rests.take_while(|days| *days != 0).map(|days| days.trailing_zeros() as u16);
        days.zip(log[HEADER_BYTES..].chunks_exact(layout.entry_bytes())).map(move |(day, entry)| {
            let (records, mantissa) = entry.split_at(layout.record_bytes);
            let value = zigzag::decode(number(mantissa)).wrapping_mul(POWERS[layout.exponent].into());
            (day, SideCell { value, records: number(records) as u64 })
        })
    })
}

/// Makes a `log` that of some entries, which are sorted by day number and not empty.
fn encode(entries: &[(u16, SideCell)], log: &mut Vec<u8>) {
    log.clear();
    if entries.is_empty() {
        return;
    }
    let layout = Layout::of(entries);
    reserve(log, HEADER_BYTES + entries.len() * layout.entry_bytes());
    log.extend(layout.days.to_le_bytes());
    log.extend([layout.mantissa_bytes as u8, (layout.record_bytes << 4 | layout.exponent) as u8]);
    for (_, total) in entries {
        let mantissa = layout.mantissa(total.value).expect("the power divides it");
        log.extend(&total.records.to_le_bytes()[..layout.record_bytes]);
        log.extend(&mantissa.to_le_bytes()[..layout.mantissa_bytes]);
    }
}

/// A log's room grows in small steps, because doubling would waste a quarter of the memory of all logs.
#[inline]
fn reserve(log: &mut Vec<u8>, more: usize) {
    if log.len() + more > log.capacity() {
        log.reserve_exact((log.len() + more).next_multiple_of(GROWTH) - log.len());
    }
}

/// Replaces the total of a day, and returns the one that it had.
pub fn update(log: &mut Vec<u8>, day: u16, change: impl FnOnce(SideCell) -> SideCell) -> SideCell {
    let mut all = SmallVec::<[_; DAYS as usize + 1]>::new();
    entries(log).for_each(|entry| all.push(entry));
    let position = all.partition_point(|(known, _)| *known < day);
    let is_known = all.get(position).is_some_and(|(known, _)| *known == day);
    let old = if is_known { all.remove(position).1 } else { SideCell::default() };
    let new = change(old);
    if new != SideCell::default() {
        all.insert(position, (day, new));
    }
    encode(&all, log);
    old
}

/// Adds usage to the total of a day.
#[inline]
pub fn add(log: &mut Vec<u8>, day: u16, usage: SideCell) {
    if usage != SideCell::default() && add_in_place(log, day, usage).is_none() {
        update(log, day, |known| known.join(usage, false));
    }
}

/// Changes one entry of at most seven bytes. `None`, with nothing changed, if the layout might have to change too.
#[inline]
fn add_in_place(log: &mut Vec<u8>, day: u16, usage: SideCell) -> Option<()> {
    let layout = Layout::read(log).filter(|layout| (1..8).contains(&layout.entry_bytes()))?;
    let (length, is_known) = (layout.entry_bytes(), layout.days & 1 << day != 0);
    let end = HEADER_BYTES + ((layout.days & ((1 << day) - 1)).count_ones() as usize + 1) * length;
    // The entry is the upper part of the word that ends with it.
    let word = |log: &[u8]| log.get(..end)?.last_chunk().copied().map(u64::from_le_bytes);
    let (other_bits, record_bits) = (64 - 8 * length, 8 * layout.record_bytes);
    let entry = if is_known { word(log)? >> other_bits } else { 0 };

    let (old, added) = (entry >> record_bits, u64::try_from(layout.mantissa(usage.value)?).ok()?);
    let (records, mantissa) = ((entry % (1 << record_bits)).checked_add(usage.records)?, old.checked_add(added)?);
    let fits = records >> record_bits == 0 && mantissa >> (8 * layout.mantissa_bytes) == 0;
    // An odd mantissa is negative, and a multiple of 2,000 stands for one of 1,000.
    if !fits || (old | added) % 2 == 1 || mantissa % 2_000 == 0 && old % 2_000 != 0 {
        return None;
    }

    if !is_known {
        let last = log.len();
        reserve(log, length);
        (0..length).for_each(|_| log.push(0));
        if end <= last {
            log.copy_within(end - length..last, end);
        }
        *log.first_chunk_mut()? = (layout.days | 1 << day).to_le_bytes();
    }
    let others = word(log)? % (1 << other_bits);
    *log[..end].last_chunk_mut()? = ((mantissa << record_bits | records) << other_bits | others).to_le_bytes();
    Some(())
}

/// Adds the entries of another log.
pub fn merge(log: &mut Vec<u8>, other: &[u8]) {
    entries(other).for_each(|(day, total)| add(log, day, total));
}

/// Whether bytes from outside are the log of a `total`, with no day above the `ceiling`. An empty log fits any total.
pub fn is_log_of(log: &[u8], total: SideCell, (is_peak, ceiling): (bool, i128)) -> bool {
    let all = Vec::from_iter(entries(log).filter(|(_, total)| *total != SideCell::default()));
    let joined = all.iter().fold(SideCell::default(), |sum, (_, total)| sum.join(*total, is_peak));
    let is_valid =
        |(day, total): &(u16, SideCell)| *day <= 2 * DAYS && total.value.unsigned_abs() <= ceiling.unsigned_abs();
    let mut encoded = Vec::new();
    encode(&all, &mut encoded);
    log.is_empty() || encoded == log && all.iter().all(is_valid) && joined == total
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    const UNIT: i128 = 1_000_000_000_000;

    fn encoded(entries: &[(u16, SideCell)]) -> Vec<u8> {
        let mut log = Vec::new();
        encode(entries, &mut log);
        log
    }

    #[test]
    fn usual_quantities_take_a_few_bytes() {
        let length = |value, records| encoded(&[(DAYS, SideCell { value, records })]).len() - HEADER_BYTES;
        assert_eq!(length(127 * UNIT, 1), 2);
        assert_eq!(length(32_767 * UNIT, 255), 3);
        assert_eq!(length(123_456 * UNIT / 1_000, 24), 4);
        assert_eq!(length(30_000_001 * UNIT, 1_000), 6);
        assert_eq!(length(i128::MIN, u64::MAX), 24);
    }

    #[test]
    fn day_numbers_name_their_times() {
        let cycle = Period { from: Timestamp(10 * DAY), until: Timestamp(40 * DAY) };
        let days = |day| [times_of(&cycle, day).from, times_of(&cycle, day).until].map(|at| at.0 / DAY);
        assert_eq!([0, 1, 30, DAYS + 5, DAYS + 31].map(days), [[10, 40], [10, 11], [39, 40], [10, 15], [10, 40]]);
        assert_eq!([0, 11 * DAY - 1, 11 * DAY, 99 * DAY].map(|at| day_number(&cycle, Timestamp(at))), [1, 1, 2, 30]);
    }

    #[test]
    fn damaged_logs_are_recognised() {
        let (mut log, total) = (Vec::new(), SideCell { value: 700, records: 2 });
        update(&mut log, 3, |_| SideCell { value: 400, records: 1 });
        update(&mut log, 9, |_| SideCell { value: 300, records: 1 });
        assert!(is_log_of(&log, total, (false, 400)));
        assert!(is_log_of(&log, SideCell { value: 400, ..total }, (true, 400)));
        assert!(!is_log_of(&log, total, (false, 399)));
        assert!(!is_log_of(&log[..5], total, (false, 400)));
        for at in 1..log.len() {
            let mut damaged = log.clone();
            damaged[at] = 255;
            assert!(!is_log_of(&damaged, total, (false, 400)));
        }
    }

    proptest! {
        #[test]
        fn a_log_is_a_map_of_days(
            changes in prop::collection::vec((0u16..6, -3i128..9, 0u32..3, 0u64..99), 0..40), shift in 0u32..32,
        ) {
            let (mut log, mut expected) = (Vec::new(), BTreeMap::<u16, SideCell>::new());
            for (day, mantissa, zeros, records) in changes {
                let change = SideCell { value: mantissa * 10_i128.pow(zeros + shift), records };
                let total = expected.entry(day * 9).or_default();
                match records % 8 {
                    0 => prop_assert_eq!(update(&mut log, day * 9, |known| known.join(change, false)), *total),
                    _ => add(&mut log, day * 9, change),
                }
                (total.value, total.records) = (total.value + change.value, total.records + records);

                expected.retain(|_, total| *total != SideCell::default());
                let all = Vec::from_iter(expected.clone());
                prop_assert_eq!((&log, &Vec::from_iter(entries(&log))), (&encoded(&all), &all));
            }
        }
    }
}
