//! The calendar month of the latest time seen: times of a batch rarely leave it, and finding a month costs more than
//! adding a record.

use crate::base::time::Timestamp;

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
