//! The dense counters of one cycle. A cell holds a series' total and the number of its current day, so a record for
//! that day is one addition. The totals of its other days are in its [day log](super::day_log).

use std::collections::BTreeMap;

use super::chunks::{CHUNK, Chunks, push_within};
use super::day_log::{self, DAY_BITS, SideCell};

/// Bits of a cell's number of records.
const RECORD_BITS: u32 = u32::BITS - DAY_BITS;
const DAY_MASK: u32 = (1 << DAY_BITS) - 1;

/// What a counter needs to know of its series to be added to, packed so that it shares the counter's cache line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Meta(u32);

impl Meta {
    /// Roots that 19 bits can tell apart.
    pub const ROOTS_MAX: usize = 1 << 19;
    /// Meters that 12 bits can tell apart.
    pub const METERS_MAX: usize = 1 << 12;

    /// `checked`: each record's time must be compared with the account's membership.
    pub fn new(root: u32, meter: u16, checked: bool) -> Meta {
        assert!((root as usize) < Meta::ROOTS_MAX && usize::from(meter) < Meta::METERS_MAX);
        Meta(root | u32::from(meter) << 19 | u32::from(checked) << 31)
    }

    #[inline]
    pub fn root(self) -> usize {
        (self.0 & (Meta::ROOTS_MAX as u32 - 1)) as usize
    }

    #[inline]
    pub fn meter(self) -> usize {
        (self.0 >> 19) as usize & (Meta::METERS_MAX - 1)
    }

    #[inline]
    pub fn checked(self) -> bool {
        self.0 >> 31 != 0
    }
}

/// The total of one series in one cycle: 24 bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterCell {
    low: u64,
    high: u64,
    /// The lower bits of the number of records, followed by the current day. The lane's carries have the upper bits.
    records_and_day: u32,
    pub meta: Meta,
}

impl CounterCell {
    #[inline]
    pub fn value(&self) -> i128 {
        (u128::from(self.low) | u128::from(self.high) << 64) as i128
    }

    /// The number of the day that gets the usage which is not in the day log yet.
    #[inline]
    pub fn day(&self) -> u16 {
        (self.records_and_day & DAY_MASK) as u16
    }

    #[inline]
    fn records(&self) -> u32 {
        self.records_and_day >> DAY_BITS
    }

    /// Makes `sum` the value and counts one record of the current day, all checks being done. True where the cell was
    /// empty or its bits of records overflowed: [`Lane::note_record`] is to be told.
    #[inline]
    pub fn count(&mut self, sum: i128) -> bool {
        self.set_value(sum);
        self.records_and_day = self.records_and_day.wrapping_add(1 << DAY_BITS);
        self.records() <= 1
    }

    #[inline]
    fn set_day(&mut self, day: u16) {
        self.records_and_day = self.records_and_day & !DAY_MASK | u32::from(day);
    }

    #[inline]
    fn set_value(&mut self, value: i128) {
        (self.low, self.high) = (value as u64, (value as u128 >> 64) as u64);
    }
}

/// The part of a cell's total that has been assigned to days.
#[derive(Clone, Debug, Default)]
struct LoggedDays {
    /// The cell's value when it was last logged. Halves avoid the padding of an `i128`.
    value: [u64; 2],
    records: u64,
    log: Vec<u8>,
}

impl LoggedDays {
    /// The part of a cell's total that is not logged.
    #[inline]
    fn rest_of(&self, (value, records): (i128, u64)) -> SideCell {
        let logged = (u128::from(self.value[0]) | u128::from(self.value[1]) << 64) as i128;
        SideCell { value: value - logged, records: records - self.records }
    }

    /// Notes that the log accounts for the whole total of its cell.
    #[inline]
    fn set_total(&mut self, (value, records): (i128, u64)) {
        (self.value, self.records) = ([value as u64, (value as u128 >> 64) as u64], records);
    }
}

/// The cells of one cycle of every hierarchy that has its cycle here.
#[derive(Clone, Debug, Default)]
pub struct Lane {
    /// By series number. A chunk without a counted record is absent.
    pub(super) cells: Chunks<CounterCell>,
    /// By series number. A series with usage on one day needs none.
    logs: Chunks<LoggedDays>,
    /// Counted cells a chunk; a chunk that comes to none leaves memory.
    used: Vec<u32>,
    /// Number of times that a cell's bits of records overflowed.
    carries: BTreeMap<u32, u64>,
    /// Records of all cells, modulo 2^64.
    records: u64,
}

impl Lane {
    /// The cell of a series, where its chunk is here.
    #[inline]
    pub fn cell_mut(&mut self, number: u32) -> Option<&mut CounterCell> {
        self.cells.get_mut(number as usize)
    }

    /// Reads a bit of each cell, so that their memory is on its way all at once before they are added to one by one.
    /// Numbers are those of the cells plus `above`; others are passed over.
    #[inline]
    pub fn touch(&self, numbers: &[u64], above: u64) {
        let mut seen = 0;
        for number in numbers {
            let cell = self.cells.get(number.wrapping_sub(above) as usize);
            seen ^= cell.map_or(0, |cell| cell.meta.0);
        }
        std::hint::black_box(seen);
    }

    /// The same for the day logs, if the first number's record is for another `day` than its cell has.
    #[inline]
    pub fn touch_logs(&self, numbers: &[u64], above: u64, day: u16) {
        let positions = || numbers.iter().map(|number| number.wrapping_sub(above) as usize);
        if positions().next().and_then(|first| self.cells.get(first)).is_some_and(|cell| cell.day() != day) {
            let logs = positions().filter_map(|position| Some(&self.logs.get(position)?.log));
            let ends = logs.map(|log| log.first().zip(log.last()).map_or(0, |(first, last)| first ^ last));
            std::hint::black_box(ends.fold(0, |seen, byte| seen ^ byte));
        }
    }

    /// Chunks of cells, empty ones included.
    pub fn chunk_count(&self) -> usize {
        self.cells.chunk_count()
    }

    /// Must follow every [`CounterCell::count`], with its answer.
    #[inline]
    pub fn note_record(&mut self, number: u32, is_first_or_carry: bool) {
        self.records = self.records.wrapping_add(1);
        if is_first_or_carry {
            self.first_or_carry(number);
        }
    }

    #[cold]
    fn first_or_carry(&mut self, number: u32) {
        if self.cells[number as usize].records() == 0 {
            *self.carries.entry(number).or_default() += 1;
        } else if !self.carries.contains_key(&number) {
            let chunk = number as usize / CHUNK;
            if self.used.len() <= chunk {
                self.used.resize(chunk + 1, 0);
            }
            self.used[chunk] += 1;
        }
    }

    /// Makes `sum` the total of a covered cell, and gives the difference to a day.
    #[inline]
    pub fn count(&mut self, number: u32, day: u16, sum: i128, is_record: bool) {
        if self.cells[number as usize].day() != day {
            self.log_current_day(number);
        }
        let cell = &mut self.cells[number as usize];
        cell.set_day(day);
        cell.set_value(sum);
        if is_record {
            let is_first_or_carry = cell.count(sum);
            self.note_record(number, is_first_or_carry);
        }
    }

    /// Counts a record that makes `peak` the highest value of a day.
    pub fn count_peak(&mut self, number: u32, day: u16, peak: i128) {
        self.log_current_day(number);
        let log = &mut self.logged_mut(number).log;
        day_log::update(log, day, |known| SideCell { value: peak, records: known.records + 1 });
        let highest = day_log::entries(log).map(|(_, total)| total.value).max().unwrap_or(0);
        self.cells[number as usize].set_day(day);
        self.count(number, day, highest, true);
        let total = self.read(number);
        self.logged_mut(number).set_total(total);
    }

    /// Moves the usage of a cell's current day to its log.
    fn log_current_day(&mut self, number: u32) {
        let (day, total) = (self.cells[number as usize].day(), self.read(number));
        if total.1 > 0 {
            let logged = self.logged_mut(number);
            let usage = logged.rest_of(total);
            day_log::add(&mut logged.log, day, usage);
            logged.set_total(total);
        }
    }

    fn logged_mut(&mut self, number: u32) -> &mut LoggedDays {
        let (chunk, index) = (number as usize / CHUNK, number as usize % CHUNK);
        let logs = self.logs.chunk_mut(chunk);
        if logs.len() <= index {
            let length = self.cells.chunk(chunk).len();
            logs.reserve_exact(length - logs.len());
            logs.resize_with(length, LoggedDays::default);
        }
        &mut logs[index]
    }

    /// The whole day log of a series. It is empty if the series was counted without days.
    pub fn day_log(&self, number: u32) -> Vec<u8> {
        let mut log = Vec::new();
        self.write_day_log(number, &mut log);
        log
    }

    /// The same in place of the contents of `log`.
    pub fn write_day_log(&self, number: u32, log: &mut Vec<u8>) {
        log.clear();
        let (none, day) = (LoggedDays::default(), self.cells.get(number as usize).map_or(0, CounterCell::day));
        let logged = self.logs.get(number as usize).unwrap_or(&none);
        if day > 0 || !logged.log.is_empty() {
            // There is room for a usual entry, so that one allocation is enough.
            log.reserve(logged.log.len() + 16);
            log.extend_from_slice(&logged.log);
            day_log::add(log, day, logged.rest_of(self.read(number)));
        }
    }

    /// Gives a restored cell the log of its total.
    pub fn restore_days(&mut self, number: u32, log: &[u8]) {
        let Some((count, (last, _))) = day_log::entries(log).enumerate().last() else { return };
        self.date(number, last);
        if count > 0 {
            let total = self.read(number);
            let logged = self.logged_mut(number);
            logged.log = log.to_vec();
            logged.set_total(total);
        }
    }

    /// Gives all usage of a cell without a log to one day number.
    pub fn date(&mut self, number: u32, day: u16) {
        self.cells[number as usize].set_day(day);
    }

    /// Records of all cells, modulo 2^64.
    pub(super) fn records(&self) -> u64 {
        self.records
    }

    /// Makes room up to the series; `meta` tells each new cell's.
    pub fn cover(&mut self, number: u32, series: usize, meta: &dyn Fn(u32) -> Meta) {
        let chunk = number as usize / CHUNK;
        let first = chunk * CHUNK;
        let cells = self.cells.chunk_mut(chunk);
        let until = series.min(first + CHUNK);
        if until == first + CHUNK {
            cells.reserve_exact(CHUNK - cells.len());
        }
        for index in first + cells.len()..until {
            push_within(cells, CounterCell { meta: meta(index as u32), ..CounterCell::default() });
        }
    }

    /// Sum and number of records; zeros where nothing was counted.
    pub fn read(&self, number: u32) -> (i128, u64) {
        let Some(cell) = self.cells.get(number as usize) else {
            return (0, 0);
        };
        let carries = self.carries.get(&number).copied().unwrap_or(0);
        (cell.value(), carries << RECORD_BITS | u64::from(cell.records()))
    }

    /// Puts a cell back as a snapshot told it; its chunk must be covered.
    pub fn restore(&mut self, number: u32, value: i128, records: u64) {
        let cell = self.cells.get_mut(number as usize).expect("a restored cell's chunk is covered");
        cell.set_value(value);
        cell.records_and_day = (records as u32) << DAY_BITS;
        self.records = self.records.wrapping_add(records);
        if records >> RECORD_BITS > 0 {
            self.carries.insert(number, records >> RECORD_BITS);
        }
        let chunk = number as usize / CHUNK;
        if self.used.len() <= chunk {
            self.used.resize(chunk + 1, 0);
        }
        self.used[chunk] += 1;
    }

    /// Forgets a cell, and its chunk with the last one.
    pub fn forget(&mut self, number: u32) {
        let (_, records) = self.read(number);
        if records == 0 {
            return;
        }
        self.records = self.records.wrapping_sub(records);
        self.carries.remove(&number);
        let chunk = number as usize / CHUNK;
        self.used[chunk] -= 1;
        if self.used[chunk] == 0 {
            self.cells.clear_chunk(chunk);
            self.logs.clear_chunk(chunk);
        } else if let Some(cell) = self.cells.get_mut(number as usize) {
            *cell = CounterCell { meta: cell.meta, ..CounterCell::default() };
            if self.logs.get(number as usize).is_some_and(|logged| !logged.log.is_empty()) {
                self.logs[number as usize] = LoggedDays::default();
            }
        }
    }

    /// Series with a counted record, in order.
    pub fn counted(&self) -> impl Iterator<Item = (u32, i128, u64)> + '_ {
        (0..self.cells.chunk_count()).flat_map(move |chunk| {
            let numbers = (0..self.cells.chunk(chunk).len()).map(move |index| (chunk * CHUNK + index) as u32);
            numbers.filter_map(move |number| {
                let (value, records) = self.read(number);
                (records > 0).then_some((number, value, records))
            })
        })
    }

    pub(super) fn freeze(&mut self) -> Lane {
        Lane {
            cells: self.cells.freeze(),
            logs: self.logs.freeze(),
            used: self.used.clone(),
            carries: self.carries.clone(),
            ..*self
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn meta_packs_and_unpacks() {
        for (root, meter, checked) in [(0, 0, false), (524_287, 4_095, true), (1, 4_095, false), (524_287, 0, true)] {
            let meta = Meta::new(root, meter, checked);
            assert_eq!((meta.root(), meta.meter(), meta.checked()), (root as usize, usize::from(meter), checked));
        }
        assert_eq!(std::mem::size_of::<CounterCell>(), 24);
    }

    #[test]
    fn lanes_count_records_past_their_bits_and_forget() {
        let (mut lane, carry) = (Lane::default(), 1 << RECORD_BITS);
        lane.cover(300, 301, &|_| Meta::default());
        lane.restore(300, -5, carry - 1);
        lane.count(300, 2, -6, true);
        assert_eq!(lane.read(300), (-6, carry));
        lane.count(300, 2, -7, true);
        assert_eq!(lane.counted().collect::<Vec<_>>(), [(300, -7, carry + 1)]);
        let days = [(0, SideCell { value: -5, records: carry - 1 }), (2, SideCell { value: -2, records: 2 })];
        assert_eq!(Vec::from_iter(day_log::entries(&lane.day_log(300))), days);
        assert_eq!(lane.freeze().records, carry + 1);
        lane.forget(300);
        assert_eq!(lane.records, 0);
        assert_eq!((lane.read(300), lane.counted().count(), lane.day_log(300)), ((0, 0), 0, Vec::new()));
        assert!(lane.cell_mut(300).is_none());
    }

    proptest! {
        #[test]
        fn days_do_not_depend_on_the_order_of_records_or_on_a_restore(
            records in prop::collection::vec((1u16..6, 0i128..5_000, any::<bool>()), 1..40), is_peak: bool,
        ) {
            let (mut lane, mut expected) = (Lane::default(), BTreeMap::<u16, SideCell>::new());
            lane.cover(7, 8, &|_| Meta::default());
            for (day, value, is_restored) in records {
                let total = expected.entry(day).or_default();
                *total = total.join(SideCell { value, records: 1 }, is_peak);
                match is_peak {
                    true => lane.count_peak(7, day, total.value),
                    false => lane.count(7, day, lane.read(7).0 + value, true),
                }
                if is_restored {
                    let ((value, records), log) = (lane.read(7), lane.day_log(7));
                    lane.forget(7);
                    lane.cover(7, 8, &|_| Meta::default());
                    lane.restore(7, value, records);
                    lane.restore_days(7, &log);
                }
            }
            let total = expected.values().fold(SideCell::default(), |sum, day| sum.join(*day, is_peak));
            prop_assert_eq!(lane.read(7), (total.value, total.records));
            prop_assert_eq!(Vec::from_iter(day_log::entries(&lane.day_log(7))), Vec::from_iter(expected));
        }
    }
}
