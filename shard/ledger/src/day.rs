//! Days of a payer's own calendar, and the days on which euro banks settle.

use std::fmt;
use std::str::FromStr;

use reckoner_core::base::id::BadId;
use reckoner_core::base::time::{DAY, Timestamp};
use serde::{Deserialize, Serialize};

/// Days since 1970.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Day(pub i32);

impl Day {
    pub fn of(at: Timestamp) -> Day {
        Day(at.0.div_euclid(DAY) as i32)
    }

    pub fn start(self) -> Timestamp {
        Timestamp(i64::from(self.0).saturating_mul(DAY))
    }

    pub fn plus(self, days: impl Into<i32>) -> Day {
        Day(self.0.saturating_add(days.into()))
    }

    /// This day where TARGET is open on it, else the next on which it is.
    pub fn banking(self) -> Day {
        (0..7).map(|days| self.plus(days)).find(|day| day.is_banking()).unwrap_or(self)
    }

    /// The last day before this one on which TARGET is open.
    pub fn banking_before(self) -> Day {
        (1..7).map(|days| self.plus(-days)).find(|day| day.is_banking()).unwrap_or(self)
    }

    /// TARGET closes at weekends, on 1 January, Good Friday, Easter Monday, 1 May, and 25 and 26 December.
    fn is_banking(self) -> bool {
        let date = self.start().date();
        let after_easter = i32::from(date.day_of_year()) - easter(date.year().into(), date.in_leap_year());
        date.weekday().to_monday_one_offset() < 6
            && !matches!((date.month(), date.day()), (1, 1) | (5, 1) | (12, 25 | 26))
            && !matches!(after_easter, -2 | 1)
    }
}

/// The day of the year of Easter Sunday, from 1, by Lichtenberg's form of Gauss's rule.
fn easter(year: i32, is_leap: bool) -> i32 {
    let (century, golden) = (year / 100, year % 19);
    let solar = (3 * century + 3) / 4;
    let moon = (19 * golden + 15 + solar - (8 * century + 13) / 25) % 30;
    let full_moon = 21 + moon - (moon + golden / 11) / 29;
    let first_sunday = 7 - (year + year / 4 + 2 - solar) % 7;
    let of_march = full_moon + 7 - (full_moon - first_sunday) % 7;
    59 + i32::from(is_leap) + of_march
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.start().date().fmt(f)
    }
}

impl fmt::Debug for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Day {
    type Err = BadId;

    fn from_str(value: &str) -> Result<Day, BadId> {
        let bad = || BadId::BadForm { kind: "day", value: format!("{value:.40}"), example: "2026-10-17" };
        value.parse().ok().filter(|_| value.len() == 10).map(Day::of).ok_or_else(bad)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn banks_rest_at_weekends_and_on_six_holidays() {
        for (day, next) in [
            ("2026-10-17", "2026-10-19"),
            ("2027-01-01", "2027-01-04"),
            ("2026-04-03", "2026-04-07"),
            ("2024-03-29", "2024-04-02"),
            ("2038-04-23", "2038-04-27"),
            ("2026-05-01", "2026-05-04"),
            ("2025-12-25", "2025-12-29"),
            ("2026-12-24", "2026-12-24"),
        ] {
            assert_eq!(day.parse::<Day>().unwrap().banking().to_string(), next);
        }
    }
}
