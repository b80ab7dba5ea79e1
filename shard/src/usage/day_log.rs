//! Day logs: the totals of a series by day of its cycle, in a few bytes each. Memory, snapshots and archives hold the
//! same bytes.
//!
//! ```text
//! log     = widths, days, entry*      empty if no day has a total
//! widths  = two bytes: those of a mantissa, plus 128 if `days` has eight bytes; those of the records << 4 | n
//! days    = four or eight bytes, with a bit for each day number that has an entry
//! entry   = records, mantissa         the quantity is the zigzag mantissa times 1000^n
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

const HAS_HIGH_DAYS: u8 = 128;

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
        let ([first, second], rest) = log.split_first_chunk()?;
        let days = match first & HAS_HIGH_DAYS {
            0 => u32::from_le_bytes(*rest.first_chunk()?).into(),
            _ => u64::from_le_bytes(*rest.first_chunk()?),
        };
        let [mantissa_bytes, record_bytes, exponent] =
            [first & !HAS_HIGH_DAYS, second >> 4, second & 15].map(usize::from);
        let layout = Layout { days, record_bytes, mantissa_bytes, exponent };
        let is_valid = mantissa_bytes <= 16 && record_bytes <= 8 && exponent < POWERS.len();
        (is_valid && layout.offset(days.count_ones()) == log.len()).then_some(layout)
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

    /// Where an entry begins that has so many before it.
    #[inline]
    fn offset(&self, entries: u32) -> usize {
        let header = if self.days >> u32::BITS == 0 { 6 } else { 10 };
        header + entries as usize * (self.record_bytes + self.mantissa_bytes)
    }

    #[inline]
    fn write_header(&self, log: &mut [u8]) {
        let has_high_days = self.days >> u32::BITS != 0;
        log[0] = self.mantissa_bytes as u8 | if has_high_days { HAS_HIGH_DAYS } else { 0 };
        log[1] = (self.record_bytes << 4 | self.exponent) as u8;
        log[2..6].copy_from_slice(&self.days.to_le_bytes()[..4]);
        if has_high_days {
            log[6..10].copy_from_slice(&self.days.to_le_bytes()[4..]);
        }
    }

    #[inline]
    fn mantissa(&self, value: i128) -> Option<u128> {
        quotient(value, POWERS[self.exponent]).map(zigzag::encode)
    }

    /// The records and the mantissa of the entry at an offset.
    #[inline]
    fn entry(&self, log: &[u8], offset: usize) -> (u64, u128) {
        let number = |bytes: &[u8]| bytes.iter().rfold(0, |number, byte| number << 8 | u128::from(*byte));
        let (records, mantissa) = log[offset..][..self.record_bytes + self.mantissa_bytes].split_at(self.record_bytes);
        (number(records) as u64, number(mantissa))
    }

    #[inline]
    fn total(&self, (records, mantissa): (u64, u128)) -> SideCell {
        SideCell { value: zigzag::decode(mantissa).wrapping_mul(POWERS[self.exponent].into()), records }
    }

    #[inline]
    fn write_entry(&self, log: &mut [u8], offset: usize, (records, mantissa): (u64, u128)) {
        let (first, second) = log[offset..][..self.record_bytes + self.mantissa_bytes].split_at_mut(self.record_bytes);
        for (bytes, mut number) in [(first, records.into()), (second, mantissa)] {
            bytes.iter_mut().for_each(|byte| (*byte, number) = (number as u8, number >> 8));
        }
    }

    /// Whether it is still the tightest layout if an `old` entry becomes a `new` one.
    #[inline]
    fn lasts(&self, old: (u64, u128), new: (u64, u128)) -> bool {
        let is_round = |mantissa: u128| quotient(zigzag::decode(mantissa), 1_000).is_some();
        (old.0 <= new.0 && bytes_of(new.0.into()) <= self.record_bytes)
            && (old.1 <= new.1 && bytes_of(new.1) <= self.mantissa_bytes)
            && (!is_round(new.1) || is_round(old.1))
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
    Layout::read(log).into_iter().flat_map(move |layout| {
        let rests = std::iter::successors(Some(layout.days), |days| Some(days & days.wrapping_sub(1)));
        (0..layout.days.count_ones()).zip(rests).map(move |(position, days)| {
            (days.trailing_zeros() as u16, layout.total(layout.entry(log, layout.offset(position))))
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
    let length = layout.offset(entries.len() as u32);
    log.reserve_exact(length);
    log.resize(length, 0);
    layout.write_header(log);
    for (position, (_, total)) in (0..).zip(entries) {
        let mantissa = layout.mantissa(total.value).expect("the power divides it");
        layout.write_entry(log, layout.offset(position), (total.records, mantissa));
    }
}

/// Replaces the total of a day, and returns the one that it had.
#[inline]
pub fn update(log: &mut Vec<u8>, day: u16, change: impl FnOnce(SideCell) -> SideCell) -> SideCell {
    let Some(layout) = Layout::read(log) else {
        rewrite(log, day, change(SideCell::default()));
        return SideCell::default();
    };
    let (is_known, offset) =
        (layout.days & 1 << day != 0, layout.offset((layout.days & ((1 << day) - 1)).count_ones()));
    let old = if is_known { layout.entry(log, offset) } else { (0, 0) };
    let total = change(layout.total(old));
    match layout.mantissa(total.value).map(|mantissa| (total.records, mantissa)) {
        Some(new) if is_known && layout.lasts(old, new) => layout.write_entry(log, offset, new),
        Some(new) if day <= DAYS && new != old && layout.lasts(old, new) => {
            let (end, length) = (log.len(), layout.record_bytes + layout.mantissa_bytes);
            log.reserve_exact(length);
            log.resize(end + length, 0);
            log.copy_within(offset..end, offset + length);
            Layout { days: layout.days | 1 << day, ..layout }.write_header(log);
            layout.write_entry(log, offset, new);
        }
        _ => rewrite(log, day, total),
    }
    layout.total(old)
}

/// Sets the total of a day, with a new layout.
fn rewrite(log: &mut Vec<u8>, day: u16, total: SideCell) {
    let mut all = SmallVec::<[_; 4]>::new();
    all.extend(entries(log).filter(|(known, _)| *known != day));
    if total != SideCell::default() {
        all.insert(all.partition_point(|(known, _)| *known < day), (day, total));
    }
    encode(&all, log);
}

/// Adds the entries of another log.
pub fn merge(log: &mut Vec<u8>, other: &[u8], is_peak: bool) {
    for (day, total) in entries(other) {
        update(log, day, |known| known.join(total, is_peak));
    }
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
        let length = |value, records| encoded(&[(DAYS, SideCell { value, records })]).len() - 6;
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
        for at in 0..log.len() {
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
                prop_assert_eq!(update(&mut log, day * 9, |known| known.join(change, false)), *total);
                (total.value, total.records) = (total.value + change.value, total.records + records);

                expected.retain(|_, total| *total != SideCell::default());
                let all = Vec::from_iter(expected.clone());
                prop_assert_eq!((&log, &Vec::from_iter(entries(&log))), (&encoded(&all), &all));
            }
        }
    }
}
