//! The calendar month of the latest time seen: times of a batch rarely leave it, and finding a month costs more than
//! adding a record.

use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{DAY, Timestamp};

/// The month of the latest record, and the running one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Window {
    from: i64,
    until: i64,
    /// Of the latest record's cycle.
    pub ordinal: u32,
    /// Of the cycle that the shard's time lies in.
    pub running: u32,
    /// The version of the machine that counts the batch.
    pub machine: u32,
}

impl Window {
    pub fn new(stamp: Timestamp, machine: u32) -> Window {
        let mut window = Window { machine, ..Window::default() };
        window.running = window.ordinal_of(stamp);
        window
    }

    /// The ordinal of the cycle that holds an instant; beyond all cycles one that none has.
    #[inline]
    pub fn ordinal_of(&mut self, at: Timestamp) -> u32 {
        if at.0 < self.from || at.0 >= self.until {
            self.turn(at);
        }
        self.ordinal
    }

    /// The day number of the latest instant that [`Window::ordinal_of`] was asked about, which must be in a cycle. It
    /// is 0 if the machine keeps no days.
    #[inline]
    pub fn day_of(&self, at: Timestamp) -> u16 {
        let day = (at.0.wrapping_sub(self.from) as u64 / DAY as u64) as u16;
        if supports(self.machine, Feature::DayLogs) { day.wrapping_add(1) } else { 0 }
    }

    #[cold]
    fn turn(&mut self, at: Timestamp) {
        let (first, last) = (Timestamp::FIRST.0, Timestamp::END.0);
        (self.from, self.until, self.ordinal) = if at.0 < first {
            (i64::MIN, first, 0)
        } else if at.0 >= last {
            (last, i64::MAX, u32::MAX / 2)
        } else {
            let cycle = at.cycle();
            (cycle.start().0, cycle.end().0, cycle.ordinal())
        };
    }
}
