//! Where weeks, months, quarters and years are counted from (docs/pricing/rules/time.md). All times are local.

use super::document::fee::FeePeriod;
use crate::base::calendar::{Calendar, day_of_month};
use crate::base::time::{DAY, Period, Timestamp};

/// A day on which a period of every length begins. It keeps its day of the month also where a month is too short for
/// it: 31 January, 28 February, 31 March.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// Counted from year 0.
    month: i32,
    day: u8,
    /// A day on which a week begins, counted from 1970.
    week: i64,
}

impl Anchor {
    /// Weeks from Monday, and the rest from the customer's January.
    pub fn of_calendar(calendar: &Calendar) -> Anchor {
        // 5 January 1970 was a Monday.
        Anchor { month: 0, day: calendar.day(), week: 4 }
    }

    /// From the day that holds a time.
    pub fn on(at: Timestamp) -> Anchor {
        Anchor { month: month_of(at), day: at.date().day() as u8, week: at.0.div_euclid(DAY) }
    }

    /// The period that holds a time; of what is due once, an empty one.
    pub fn period(&self, kind: FeePeriod, at: Timestamp) -> Period {
        Period { from: self.boundary(kind, at, 0), until: self.boundary(kind, at, 1) }
    }

    /// The first beginning of a period at a time or after it.
    pub fn next(&self, kind: FeePeriod, at: Timestamp) -> Timestamp {
        self.boundary(kind, Timestamp(at.0 - 1), 1).max(at)
    }

    /// The day that lies some months after another. From one of the anchor's own days, it keeps the anchor's day.
    pub fn months_after(&self, day: Timestamp, months: u32) -> Timestamp {
        let anchor = if self.next(FeePeriod::Month, day) == day { *self } else { Anchor::on(day) };
        anchor.boundary(FeePeriod::Month, day, months as i32)
    }

    /// The number of whole months in a part of a fee's period.
    pub fn whole_months(&self, part: &Period) -> u32 {
        (1..=12).take_while(|months| self.months_after(part.from, *months) <= part.until).count() as u32
    }

    /// Where the period begins that lies `steps` after the one that holds a time.
    pub fn boundary(&self, kind: FeePeriod, at: Timestamp, steps: i32) -> Timestamp {
        let length = match kind {
            FeePeriod::Once => return at,
            FeePeriod::Day => return Timestamp((at.0.div_euclid(DAY) + i64::from(steps)) * DAY),
            FeePeriod::Week => {
                let day = at.0.div_euclid(DAY);
                return Timestamp((day - (day - self.week).rem_euclid(7) + 7 * i64::from(steps)) * DAY);
            }
            FeePeriod::Month => 1,
            FeePeriod::Quarter => 3,
            FeePeriod::Year => 12,
        };
        let month = month_of(at) - i32::from(at < day_of_month(month_of(at), self.day));
        day_of_month(month - (month - self.month).rem_euclid(length) + length * steps, self.day)
    }
}

/// The day that lies so many months after another.
pub fn months_after(day: Timestamp, months: u32) -> Timestamp {
    Anchor::on(day).boundary(FeePeriod::Month, day, months as i32)
}

fn month_of(at: Timestamp) -> i32 {
    let date = at.date();
    i32::from(date.year()) * 12 + i32::from(date.month()) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_anchor_keeps_its_day() {
        let check = |anchor: &str, kind, expected: &str| {
            let first: Timestamp = anchor.parse().unwrap();
            let days = std::iter::successors(Some(first), |at| Some(Anchor::on(first).period(kind, *at).until));
            let days: Vec<String> = days.skip(1).take(4).map(|day| day.date().to_string()).collect();
            assert_eq!(days.join(" "), expected);
        };
        check("2026-01-31", FeePeriod::Month, "2026-02-28 2026-03-31 2026-04-30 2026-05-31");
        check("2024-02-29", FeePeriod::Year, "2025-02-28 2026-02-28 2027-02-28 2028-02-29");
        check("2026-08-31", FeePeriod::Quarter, "2026-11-30 2027-02-28 2027-05-31 2027-08-31");
        check("2026-09-03", FeePeriod::Week, "2026-09-10 2026-09-17 2026-09-24 2026-10-01");
    }
}
