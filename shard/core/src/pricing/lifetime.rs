//! The time after which a top-up expires.

use std::str::FromStr;

use super::anchor::months_after;
use crate::base::time::{CycleId, DAY, Timestamp};

const YEARS_MAX: u32 = 20;

/// The value of an `expires_after`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    Days(u32),
    Months(u32),
    Never,
}

impl Lifetime {
    pub const HELP: &str = "use `never`, or a time of up to 20 years such as `90 days`, `12 months` or `2 years`";

    /// The first day on which a top-up of some `day` pays for nothing.
    pub fn end(self, day: Timestamp) -> Option<Timestamp> {
        let end = match self {
            Lifetime::Days(days) => Timestamp(day.0.saturating_add(i64::from(days) * DAY)),
            Lifetime::Months(months) => months_after(day, months),
            Lifetime::Never => return None,
        };
        Some(end.min(CycleId::LAST.previous().start()))
    }
}

impl FromStr for Lifetime {
    type Err = String;

    fn from_str(text: &str) -> Result<Lifetime, String> {
        let (count, unit) = text.split_once(' ').unwrap_or(("", text));
        match (count.parse::<u32>(), unit) {
            (_, "never") if count.is_empty() => Ok(Lifetime::Never),
            (Ok(days @ 1..), "day" | "days") if days <= YEARS_MAX * 365 => Ok(Lifetime::Days(days)),
            (Ok(months @ 1..), "month" | "months") if months <= YEARS_MAX * 12 => Ok(Lifetime::Months(months)),
            (Ok(years @ 1..=YEARS_MAX), "year" | "years") => Ok(Lifetime::Months(years * 12)),
            _ => Err(format!("'{text:.40}' is not a valid value for `expires_after`")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lifetime_counts_from_the_day_of_the_purchase() {
        let end = |text: &str| {
            let end = text.parse::<Lifetime>().unwrap().end("2024-01-31".parse().unwrap());
            end.map_or(String::new(), |day| day.date().to_string())
        };
        assert_eq!(
            ["1 day", "90 days", "1 month", "12 months", "2 years", "never"].map(end),
            ["2024-02-01", "2024-04-30", "2024-02-29", "2025-01-31", "2026-01-31", ""]
        );
        for bad in ["", "12", "0 days", "12m", "-1 month", "21 years", "7301 days", "3 never", "1 week"] {
            assert!(bad.parse::<Lifetime>().is_err(), "{bad}");
        }
    }
}
