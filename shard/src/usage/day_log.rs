//! Day logs: the totals of a series by day of its cycle, in a few bytes each. Memory, snapshots and archives hold the
//! same bytes.
//!
//! ```text
//! log   = entry*                     sorted by day number, without empty entries
//! entry = records << 6 | day number, quantity             varints
//! ```
//! A quantity is `mantissa << 3 | n`, for the mantissa times 1000^n. `n` = 7 is followed by two zigzag halves instead.

use prost::encoding::{decode_varint, encode_varint};

use crate::base::time::{DAY, Period, Timestamp};
use crate::base::zigzag;

/// Days of the longest cycle.
pub const DAYS: u16 = 31;

/// Bits of a day number. The numbers from 1 to [`DAYS`] are the days of the cycle. The others stand for usage that
/// machine version 3 counted without days: 0 for any day, and `DAYS + n` for any day up to day `n`.
pub const DAY_BITS: u32 = 6;

/// The largest number of records in an entry.
const RECORDS_MAX: u64 = u64::MAX >> DAY_BITS;

const EXPONENT_BITS: u32 = 3;
const WIDE: u64 = (1 << EXPONENT_BITS) - 1;
const POWERS: [u64; WIDE as usize] =
    [1, 1_000, 1_000_000, 1_000_000_000, 1_000_000_000_000, 1_000_000_000_000_000, 1_000_000_000_000_000_000];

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

/// A quantity in one word. `None` if it is negative, or has more than 18 significant digits.
#[inline]
pub fn pack_quantity(value: i128) -> Option<u64> {
    let (mut wide, mut exponent) = (u128::try_from(value).ok()?, 0);
    while wide > u128::from(u64::MAX) && exponent < WIDE - 1 && wide.is_multiple_of(1_000) {
        (wide, exponent) = (wide / 1_000, exponent + 1);
    }
    let mut mantissa = u64::try_from(wide).ok()?;
    while mantissa != 0 && exponent < WIDE - 1 && mantissa.is_multiple_of(1_000) {
        (mantissa, exponent) = (mantissa / 1_000, exponent + 1);
    }
    (mantissa.leading_zeros() >= EXPONENT_BITS).then_some(mantissa << EXPONENT_BITS | exponent)
}

/// The inverse of [`pack_quantity`]. `None` for a word that it never returns.
#[inline]
pub fn unpack_quantity(word: u64) -> Option<i128> {
    Some(i128::from(word >> EXPONENT_BITS) * i128::from(*POWERS.get((word & WIDE) as usize)?))
}

/// The bytes of one entry. An empty total has none.
pub(super) struct EncodedEntry {
    bytes: [u8; 32],
    length: usize,
}

impl EncodedEntry {
    #[inline]
    pub fn new(day: u16, total: SideCell) -> EncodedEntry {
        let mut bytes = [0; 32];
        let mut rest = &mut bytes[..];
        if total != SideCell::default() {
            encode_varint(total.records.min(RECORDS_MAX) << DAY_BITS | u64::from(day), &mut rest);
            match pack_quantity(total.value) {
                Some(word) => encode_varint(word, &mut rest),
                None => {
                    let (low, high) = zigzag::to_halves(total.value);
                    [WIDE, low, high].into_iter().for_each(|word| encode_varint(word, &mut rest));
                }
            }
        }
        let length = 32 - rest.len();
        EncodedEntry { bytes, length }
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

#[inline]
fn take_entry(rest: &mut &[u8]) -> Option<(u16, SideCell)> {
    let (head, word) = (decode_varint(rest).ok()?, decode_varint(rest).ok()?);
    let value = match unpack_quantity(word) {
        Some(value) => value,
        None => zigzag::from_halves(decode_varint(rest).ok()?, decode_varint(rest).ok()?),
    };
    Some(((head % (1 << DAY_BITS)) as u16, SideCell { value, records: head >> DAY_BITS }))
}

/// The bytes of a log's first entry, which is not decoded.
#[inline]
fn entry_length(log: &[u8]) -> usize {
    let after = |at: usize| log[at..].iter().position(|byte| *byte < 0x80).map_or(log.len(), |last| at + last + 1);
    let quantity = after(0);
    if log.get(quantity) == Some(&(WIDE as u8)) { after(after(quantity + 1)) } else { after(quantity) }
}

/// The day numbers of a log with their totals.
pub fn entries(mut log: &[u8]) -> impl Iterator<Item = (u16, SideCell)> + Clone + '_ {
    std::iter::from_fn(move || if log.is_empty() { None } else { take_entry(&mut log) })
}

/// Replaces the total of a day, and returns the one that it had.
pub fn update(log: &mut Vec<u8>, day: u16, change: impl FnOnce(SideCell) -> SideCell) -> SideCell {
    let mut start = 0;
    let day_at = |at: usize| log.get(at).map(|byte| u16::from(*byte) % (1 << DAY_BITS));
    while day_at(start).is_some_and(|known| known < day) {
        start += entry_length(&log[start..]);
    }
    let mut rest = &log[start..];
    let old =
        if day_at(start) == Some(day) { take_entry(&mut rest).unwrap_or_default().1 } else { SideCell::default() };
    let place = start..log.len() - rest.len();
    let entry = EncodedEntry::new(day, change(old));
    if entry.length == place.len() {
        log[place].copy_from_slice(entry.bytes());
    } else {
        log.reserve_exact(entry.length.saturating_sub(place.len()));
        log.splice(place, entry.bytes().iter().copied());
    }
    old
}

/// Adds the entries of another log.
pub fn merge(log: &mut Vec<u8>, other: &[u8], is_peak: bool) {
    for (day, total) in entries(other) {
        update(log, day, |known| known.join(total, is_peak));
    }
}

/// Whether bytes from outside are the log of a `total`, with no day above the `ceiling`. An empty log fits any total.
pub fn is_log_of(log: &[u8], total: SideCell, (is_peak, ceiling): (bool, i128)) -> bool {
    let encoded = entries(log).flat_map(|(day, total)| EncodedEntry::new(day, total).bytes().to_vec());
    let joined = entries(log).fold(SideCell::default(), |sum, (_, total)| sum.join(total, is_peak));
    log.is_empty()
        || encoded.eq(log.iter().copied())
            && entries(log).is_sorted_by(|one, next| one.0 < next.0)
            && entries(log).all(|(day, total)| day <= 2 * DAYS && total.value.unsigned_abs() <= ceiling.unsigned_abs())
            && joined == total
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    const UNIT: i128 = 1_000_000_000_000;

    #[test]
    fn usual_quantities_take_a_few_bytes() {
        let length = |value, records| EncodedEntry::new(DAYS, SideCell { value, records }).bytes().len();
        assert_eq!(length(0, 0), 0);
        assert_eq!(length(15 * UNIT, 1), 2);
        assert_eq!(length(2_047 * UNIT, 255), 4);
        assert_eq!(length(123_456 * UNIT / 1_000, 24), 5);
        assert_eq!(length(30_000_001 * UNIT, 1), 5);
        assert_eq!(length(i128::MIN, RECORDS_MAX), 31);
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
        assert!(!is_log_of(&[&log[3..], &log[..3]].concat(), total, (false, 400)));
    }

    proptest! {
        #[test]
        fn a_log_is_a_map_of_days(
            changes in prop::collection::vec((0u16..6, -3i128..4, 0u32..34, 0u64..3), 0..40),
        ) {
            let (mut log, mut expected) = (Vec::new(), BTreeMap::<u16, SideCell>::new());
            for (day, mantissa, zeros, records) in changes {
                let change = SideCell { value: mantissa * 10_i128.pow(zeros), records };
                let total = expected.entry(day * 12).or_default();
                prop_assert_eq!(update(&mut log, day * 12, |known| known.join(change, false)), *total);
                (total.value, total.records) = (total.value + change.value, total.records + records);
            }
            expected.retain(|_, total| *total != SideCell::default());
            prop_assert_eq!(Vec::from_iter(entries(&log)), Vec::from_iter(expected));
        }
    }
}
