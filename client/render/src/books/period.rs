//! Reporting periods, and the locks that keep a closed period from changing.

use std::fmt;
use std::str::FromStr;

use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_ledger::day::Day;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::PeriodLock;

/// Some days. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DayRange {
    pub first: Day,
    pub last: Day,
}

/// Each lock's time with the first day that it leaves open, oldest first.
#[derive(Clone, Debug, Default)]
pub struct Locks(Vec<(Timestamp, Day)>);

pub fn month_of(day: Day) -> CycleId {
    day.start().cycle()
}

pub fn last_day(month: CycleId) -> Day {
    Day::of(month.end()).plus(-1)
}

impl DayRange {
    pub fn of_months(first: CycleId, last: CycleId) -> DayRange {
        DayRange { first: Day::of(first.start()), last: last_day(last) }
    }

    pub fn contains(self, day: Day) -> bool {
        (self.first..=self.last).contains(&day)
    }

    /// The first and the last month.
    ///
    /// # Errors
    /// The period starts or ends inside a month.
    pub fn months(self) -> Result<(CycleId, CycleId), Error> {
        let (first, last) = (month_of(self.first), month_of(self.last));
        if self != DayRange::of_months(first, last) {
            return Err(Error::invalid(format!(
                "this report covers whole months, but the period is {self}; use a period such as {last} or {}",
                last.year()
            )));
        }
        Ok((first, last))
    }

    fn named(name: &str) -> Option<DayRange> {
        let year = name.get(..4).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()?;
        let months = |first, last| Some(DayRange::of_months(CycleId::new(year, first)?, CycleId::new(year, last)?));
        match name.as_bytes()[4..] {
            [] => months(1, 12),
            [b'-', b'Q' | b'q', quarter @ b'1'..=b'4'] => months((quarter - b'0') * 3 - 2, (quarter - b'0') * 3),
            [_, _, _] => name.parse().ok().map(|month| DayRange::of_months(month, month)),
            _ => name.parse().ok().map(|day| DayRange { first: day, last: day }),
        }
    }
}

impl FromStr for DayRange {
    type Err = Error;

    fn from_str(text: &str) -> Result<DayRange, Error> {
        let (start, end) = text.split_once("..").unwrap_or((text, text));
        match (DayRange::named(start.trim()), DayRange::named(end.trim())) {
            (Some(DayRange { first, .. }), Some(DayRange { last, .. })) if first <= last => {
                Ok(DayRange { first, last })
            }
            (Some(_), Some(_)) => {
                Err(Error::invalid(format!("the period {text:.40} ends before it starts; put the earlier date first")))
            }
            _ => Err(Error::invalid(format!(
                "'{text:.40}' is not a period; use a year, a quarter, a month, a day or a range, such as 2026, 2026-Q4, \
                 2026-12, 2026-12-31 or 2026-07..2027-06"
            ))),
        }
    }
}

impl fmt::Display for DayRange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}..{}", self.first, self.last)
    }
}

impl Locks {
    pub fn new(locks: &[PeriodLock]) -> Result<Locks, Error> {
        let read = |lock: &PeriodLock| {
            let month: CycleId = lock.month.parse().map_err(|why| Error::invalid(format!("a lock's month: {why}")))?;
            Ok((Timestamp(lock.locked_at_ns), Day::of(month.end())))
        };
        locks.iter().map(read).collect::<Result<_, Error>>().map(Locks)
    }

    /// The earliest day on which something that was recorded at this time can be booked.
    pub fn first_open_day(&self, recorded_at: Timestamp) -> Day {
        self.0.iter().rfind(|(locked_at, _)| *locked_at <= recorded_at).map_or(Day(0), |(_, day)| *day)
    }

    /// The time from which nothing is booked on this day or earlier. `None` while the day is open.
    pub fn locked_at(&self, day: Day) -> Option<Timestamp> {
        self.0.iter().find(|(_, first_open)| day < *first_open).map(|(locked_at, _)| *locked_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_include_both_ends() {
        for (text, days) in [
            ("2026", "2026-01-01..2026-12-31"),
            ("2026-q4", "2026-10-01..2026-12-31"),
            ("2028-02", "2028-02-01..2028-02-29"),
            ("2026-12-30", "2026-12-30..2026-12-30"),
            ("2026-07 .. 2027-Q2", "2026-07-01..2027-06-30"),
        ] {
            assert_eq!(text.parse::<DayRange>().unwrap().to_string(), days);
        }
        for text in ["", "26", "2026-Q5", "2026-13", "2026-02-30", "2027..2026", "9999", "12/2026", "202é", "2026.."] {
            assert!(text.parse::<DayRange>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_lock_applies_to_what_is_recorded_from_its_time_on() {
        let lock = |month: &str, locked_at_ns| PeriodLock { month: month.to_owned(), locked_at_ns };
        let locks = Locks::new(&[lock("2026-10", 10), lock("2026-12", 20)]).unwrap();
        let open = [9, 10, 19, 20].map(|at| locks.first_open_day(Timestamp(at)).to_string());
        assert_eq!(open, ["1970-01-01", "2026-11-01", "2026-11-01", "2027-01-01"]);
        let locked = ["2026-10-31", "2026-11-01", "2027-01-01"].map(|day| locks.locked_at(day.parse().unwrap()));
        assert_eq!(locked, [Some(Timestamp(10)), Some(Timestamp(20)), None]);
    }
}
