//! Time as the domain sees it: UTC instants, calendar months as cycles, half-open periods. Nobody here asks a clock.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use jiff::civil::Date;
use jiff::tz::Offset;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::id::BadId;

/// An instant in UTC: nanoseconds since 1970-01-01T00:00:00Z. What callers send lies within [`YEARS`]; beyond them are
/// only the ends of periods without a bound, `i64::MIN` and `i64::MAX`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(pub i64);

/// Years of all dates that are taken. Nanoseconds in 64 bits end in 2262; so far from that no sum of times overflows,
/// and what reports outside this range has a broken clock or a typing error.
pub const YEARS: RangeInclusive<i16> = 1970..=2200;

/// Nanoseconds in a second.
pub const SECOND: i64 = 1_000_000_000;
/// Nanoseconds in a minute.
pub const MINUTE: i64 = 60 * SECOND;
/// Nanoseconds in an hour.
pub const HOUR: i64 = 60 * MINUTE;
/// Nanoseconds in a day.
pub const DAY: i64 = 24 * HOUR;

/// Cycles of a contract year.
pub const YEAR: u32 = 12;

impl Timestamp {
    /// The first instant of [`YEARS`].
    pub const FIRST: Timestamp = Timestamp(0);
    /// The first instant after [`YEARS`]. It may end something, and nothing begins there.
    pub const END: Timestamp = Timestamp(84_371 * DAY);

    /// Refuses what lies outside [`YEARS`]; `what` names the value.
    pub fn check_range(self, what: &'static str) -> Result<Self, BadId> {
        if Self::FIRST <= self && self <= Self::END {
            return Ok(self);
        }
        Err(out_of_range(what, &self))
    }

    /// Parses RFC 3339 with a zone, at most nanoseconds: `2024-09-18T22:00:00Z`.
    pub fn parse(value: &str) -> Result<Self, BadId> {
        if let Some(time) = Self::of_utc_seconds(value) {
            return Ok(time);
        }
        let bad = || BadId::BadForm { kind: "time", value: value.to_owned(), example: "2024-09-18T22:00:00Z" };
        let time: jiff::Timestamp = value.parse().map_err(|_| bad())?;
        let nanoseconds = i64::try_from(time.as_nanosecond()).map_err(|_| out_of_range("time", &value))?;
        Self(nanoseconds).check_range("time")
    }

    /// Reads `2024-09-18T22:00:00Z`, the form of most usage times, several times faster than the general parser.
    /// Returns `None` for every other text, valid or not.
    fn of_utc_seconds(value: &str) -> Option<Self> {
        let text: &[u8; 20] = value.as_bytes().try_into().ok()?;
        let pair = |at: usize| {
            let (tens, ones) = (text[at].wrapping_sub(b'0'), text[at + 1].wrapping_sub(b'0'));
            (tens < 10 && ones < 10).then(|| (tens * 10 + ones) as i8)
        };
        let year = i16::from(pair(0)?) * 100 + i16::from(pair(2)?);
        if [4, 7, 10, 13, 16, 19].map(|at| text[at]) != *b"--T::Z" || !YEARS.contains(&year) {
            return None;
        }
        let civil = jiff::civil::DateTime::new(year, pair(5)?, pair(8)?, pair(11)?, pair(14)?, pair(17)?, 0).ok()?;
        Some(Self(Offset::UTC.to_timestamp(civil).ok()?.as_second() * SECOND))
    }

    /// The first instant of a day, UTC.
    pub fn of_date(date: Date) -> Result<Self, BadId> {
        let time = Offset::UTC.to_timestamp(date.into()).map_err(|_| out_of_range("date", &date))?;
        let nanoseconds = i64::try_from(time.as_nanosecond()).map_err(|_| out_of_range("date", &date))?;
        Self(nanoseconds).check_range("date")
    }

    fn civil(self) -> jiff::civil::DateTime {
        let time =
            jiff::Timestamp::from_nanosecond(i128::from(self.0)).expect("every i64 of nanoseconds is a civil time");
        Offset::UTC.to_datetime(time)
    }

    /// Documents store a date as its midnight in UTC, so an instant at that time moves on by a nanosecond.
    pub fn unlike_a_date(self) -> Self {
        Timestamp(self.0 + i64::from(self.0 % DAY == 0))
    }

    /// Reads a date or an instant of a document. Midnight in UTC is a date only if it is written in UTC.
    pub fn parse_written(text: &str) -> Result<Self, BadId> {
        let has_offset = text.len() > 10 && !text.ends_with(['Z', 'z']) && !text.ends_with("00:00");
        text.parse().map(|time: Self| if has_offset { time.unlike_a_date() } else { time })
    }

    /// The UTC day that holds this instant.
    pub fn date(self) -> Date {
        self.civil().date()
    }

    /// The calendar month, UTC, that holds this instant; outside [`YEARS`] the nearest.
    pub fn cycle(self) -> CycleId {
        let date = self.clamp(Self::FIRST, Self::END).date();
        CycleId::new(date.year(), date.month() as u8).unwrap_or(CycleId::LAST)
    }
}

fn out_of_range(kind: &'static str, value: &dyn fmt::Display) -> BadId {
    BadId::OutOfRange { kind, value: value.to_string(), first: *YEARS.start(), last: *YEARS.end() }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = jiff::Timestamp::from_nanosecond(i128::from(self.0)).map_err(|_| fmt::Error)?;
        write!(f, "{time}")
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Reads an instant or a day (its first instant): `2024-09-18` or `2024-09-18T22:00:00Z`.
impl FromStr for Timestamp {
    type Err = BadId;
    fn from_str(value: &str) -> Result<Self, BadId> {
        if let Some(date) = (value.len() == 10).then(|| value.parse::<Date>().ok()).flatten() {
            return Self::of_date(date);
        }

        // Who writes 2024-09, 09/18/2024 or 18.9.2024 means a day, and is not shown a time.
        let is_separator = |letter: char| matches!(letter, '-' | '/' | '.');
        let means_day = value.len() <= 10
            && value.contains(is_separator)
            && value.chars().all(|letter| letter.is_ascii_digit() || is_separator(letter));
        Self::parse(value).map_err(|error| match means_day {
            true => BadId::BadForm { kind: "day", value: value.to_owned(), example: "2024-09-18" },
            false => error,
        })
    }
}

/// A billing period of a hierarchy: a calendar month, UTC (docs/pricing/rules/tiers-and-pools.md), within [`YEARS`].
/// Kept as its [`CycleId::ordinal`], so that no other can be made.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CycleId(u16);

const MONTHS: u16 = 12;

impl CycleId {
    pub const FIRST: CycleId = CycleId(*YEARS.start() as u16 * MONTHS);
    /// No cycle follows it, so it is never closed.
    pub const LAST: CycleId = CycleId(*YEARS.end() as u16 * MONTHS + MONTHS - 1);

    /// `None` outside [`YEARS`], and where there is no such month.
    pub fn new(year: i16, month: u8) -> Option<CycleId> {
        let is_month = (1..=MONTHS).contains(&u16::from(month));
        (YEARS.contains(&year) && is_month).then(|| CycleId(year as u16 * MONTHS + u16::from(month) - 1))
    }

    pub fn year(self) -> i16 {
        (self.0 / MONTHS) as i16
    }

    /// 1 to 12.
    pub fn month(self) -> u8 {
        (self.0 % MONTHS) as u8 + 1
    }

    /// First instant of the cycle.
    pub fn start(self) -> Timestamp {
        first_of(self.year(), self.month())
    }

    /// First instant after the cycle.
    pub fn end(self) -> Timestamp {
        if self == CycleId::LAST { Timestamp::END } else { self.next().start() }
    }

    pub fn period(self) -> Period {
        Period { from: self.start(), until: self.end() }
    }

    /// The cycle after it; [`CycleId::LAST`] stays.
    pub fn next(self) -> CycleId {
        CycleId(self.0 + 1).min(CycleId::LAST)
    }

    /// The cycle before it; [`CycleId::FIRST`] stays.
    pub fn previous(self) -> CycleId {
        CycleId(self.0 - 1).max(CycleId::FIRST)
    }

    /// Months since year 0: dense, ordered, for durable bytes.
    pub fn ordinal(self) -> u32 {
        self.0.into()
    }

    /// The inverse of [`CycleId::ordinal`]; `None` outside [`YEARS`].
    pub fn from_ordinal(ordinal: u32) -> Option<CycleId> {
        let cycle = CycleId(u16::try_from(ordinal).ok()?);
        (CycleId::FIRST..=CycleId::LAST).contains(&cycle).then_some(cycle)
    }
}

/// The first instant of a month, in UTC. A bill asks for it dozens of times, so it is plain arithmetic.
pub(super) fn first_of(year: i16, month: u8) -> Timestamp {
    // Counting years from March puts the leap day last. Then every five months have 153 days.
    let (year, month) = (year as u32 - u32::from(month < 3), (u32::from(month) + 9) % 12);
    let days = year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5;
    Timestamp((i64::from(days) - DAYS_BEFORE_1970) * DAY)
}

/// From 1 March of the year 0.
const DAYS_BEFORE_1970: i64 = 719_468;

impl fmt::Display for CycleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.year(), self.month())
    }
}

impl fmt::Debug for CycleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for CycleId {
    type Err = BadId;
    fn from_str(value: &str) -> Result<Self, BadId> {
        let bad = || BadId::BadForm { kind: "cycle", value: value.to_owned(), example: "2024-09" };
        let (year, month) = value.split_once('-').ok_or_else(bad)?;
        if year.len() != 4 || month.len() != 2 || !value.bytes().all(|b| b.is_ascii_digit() || b == b'-') {
            return Err(bad());
        }
        let (year, month): (i16, u8) = (year.parse().map_err(|_| bad())?, month.parse().map_err(|_| bad())?);
        if !YEARS.contains(&year) {
            return Err(out_of_range("cycle", &value));
        }
        CycleId::new(year, month).ok_or_else(bad)
    }
}

/// `[from, until)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Period {
    pub from: Timestamp,
    pub until: Timestamp,
}

impl Period {
    pub fn contains(&self, at: Timestamp) -> bool {
        self.from <= at && at < self.until
    }

    /// In nanoseconds.
    pub fn length(&self) -> i64 {
        self.until.0 - self.from.0
    }

    pub fn overlaps(&self, other: &Period) -> bool {
        self.from < other.until && other.from < self.until
    }
}

/// Text in documents, and what the two functions make of it in binary forms.
macro_rules! as_text {
    ($name:ident, $kind:literal, $schema:tt, $to_binary:expr, $of_binary:expr) => {
        crate::base::schema::written_as!($name, $kind, $schema);
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    $to_binary(self).serialize(serializer)
                }
            }
        }
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if !deserializer.is_human_readable() {
                    let value: Option<Self> = $of_binary(Deserialize::deserialize(deserializer)?);
                    return value
                        .ok_or_else(|| serde::de::Error::custom(concat!("the encoded value is not a valid ", $kind)));
                }
                let value = String::deserialize(deserializer)?;
                value.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}
// A date alone is its first instant.
as_text!(Timestamp, "time", {"type": "string", "pattern": "^[0-9]{4}-[0-9]{2}-[0-9]{2}"}, |own: &Timestamp| own.0, |at| Some(Timestamp(at)));
as_text!(CycleId, "cycle", {"type": "string", "pattern": "^[0-9]{4}-[0-9]{2}$"}, |own: &CycleId| own.0, |ordinal: u16| {
    CycleId::from_ordinal(ordinal.into())
});

/// Where something begins or ends: with a cycle, `2026-09`, or with a day of the customer, `2026-09-16`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CycleOrDay {
    Cycle(CycleId),
    Day(Timestamp),
}

impl CycleOrDay {
    pub fn day(self) -> Option<Timestamp> {
        if let CycleOrDay::Day(day) = self { Some(day) } else { None }
    }

    /// The first cycle that what begins here can reach, in any calendar.
    pub fn first(self) -> CycleId {
        match self {
            CycleOrDay::Cycle(cycle) => cycle,
            CycleOrDay::Day(day) => day.cycle().previous(),
        }
    }

    /// The first cycle that what ends here cannot reach, in any calendar.
    pub fn after(self) -> CycleId {
        match self {
            CycleOrDay::Cycle(cycle) => cycle,
            CycleOrDay::Day(day) => day.cycle().next(),
        }
    }
}

impl fmt::Display for CycleOrDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CycleOrDay::Cycle(cycle) => cycle.fmt(f),
            CycleOrDay::Day(day) => day.date().fmt(f),
        }
    }
}

impl FromStr for CycleOrDay {
    type Err = BadId;

    fn from_str(value: &str) -> Result<Self, BadId> {
        match value.len() {
            10 => value.parse().map(CycleOrDay::Day),
            _ => value.parse().map(CycleOrDay::Cycle),
        }
    }
}

as_text!(CycleOrDay, "cycle or day", {"type": "string", "pattern": "^[0-9]{4}-[0-9]{2}(-[0-9]{2})?$"}, ToString::to_string, |text: String| text.parse().ok());

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_begin_where_the_calendar_says() {
        for (year, month) in (1_800..=2_250).flat_map(|year| (1..=12).map(move |month| (year, month))) {
            let since = Date::new(year, month, 1).unwrap().duration_since(Date::constant(1970, 1, 1));
            assert_eq!(first_of(year, month as u8).0, since.as_secs() * SECOND, "{year}-{month}");
        }
    }

    #[test]
    fn the_short_parser_agrees_with_the_general_one() {
        let good = "2024-02-29T23:59:59Z";
        assert_eq!(Timestamp::of_utc_seconds(good), Some(Timestamp(1_709_251_199 * SECOND)));
        for (at, letter) in (0..good.len()).flat_map(|at| (' '..='~').map(move |letter| (at, letter))) {
            let text = format!("{}{letter}{}", &good[..at], &good[at + 1..]);
            if let Some(time) = Timestamp::of_utc_seconds(&text) {
                assert_eq!(i128::from(time.0), text.parse::<jiff::Timestamp>().unwrap().as_nanosecond(), "{text}");
                assert!(time.check_range("time").is_ok(), "{text}");
            }
        }
    }

    #[test]
    fn a_day_in_another_form_is_shown_a_day() {
        for text in ["2024-09", "09/18/2024", "2024/09/18", "18.9.2024", "2024-02-30"] {
            let told = text.parse::<Timestamp>().unwrap_err().to_string();
            assert_eq!(told, format!("'{text}' is not a day; write it like 2024-09-18"));
        }
        assert!(matches!("9999-12-31".parse::<Timestamp>(), Err(BadId::OutOfRange { .. })));
    }

    #[test]
    fn cycles_are_calendar_months() {
        fn check(cycle: &str, start: &str, hours: i64) {
            let cycle: CycleId = cycle.parse().unwrap();
            assert_eq!(cycle.start().to_string(), start);
            assert_eq!((cycle.end().0 - cycle.start().0) / HOUR, hours, "{cycle}");
            assert_eq!(CycleId::from_ordinal(cycle.ordinal()), Some(cycle));
            assert_eq!(cycle.next().previous(), cycle);
            assert_eq!(cycle.start().cycle(), cycle);
            assert_eq!(Timestamp(cycle.end().0 - 1).cycle(), cycle);
        }
        check("2024-09", "2024-09-01T00:00:00Z", 720);
        check("2024-02", "2024-02-01T00:00:00Z", 696);
        check("2023-02", "2023-02-01T00:00:00Z", 672);
        check("2024-12", "2024-12-01T00:00:00Z", 744);
    }

    #[test]
    fn time_ends_without_a_panic_or_an_endless_way() {
        let (first, last) = (CycleId::FIRST, CycleId::LAST);
        assert_eq!((first.to_string(), last.to_string()), ("1970-01".to_owned(), "2200-12".to_owned()));
        assert_eq!((first.previous(), last.next()), (first, last));
        assert_eq!((first.start(), last.end()), (Timestamp::FIRST, Timestamp::END));
        assert_eq!(Timestamp::END.to_string(), "2201-01-01T00:00:00Z");
        for (nanoseconds, cycle) in [(i64::MIN, first), (-1, first), (Timestamp::END.0, last), (i64::MAX, last)] {
            assert_eq!(Timestamp(nanoseconds).cycle(), cycle, "{nanoseconds}");
        }
        for ordinal in [0, first.ordinal() - 1, last.ordinal() + 1, 1 << 16 | first.ordinal(), u32::MAX] {
            assert_eq!(CycleId::from_ordinal(ordinal), None, "{ordinal}");
        }
        let mut cycle = first;
        while cycle < last {
            assert_eq!((cycle.end(), cycle.next().previous()), (cycle.next().start(), cycle));
            assert_eq!(CycleId::new(cycle.year(), cycle.month()), Some(cycle));
            cycle = cycle.next();
        }
    }

    #[test]
    fn what_lies_outside_the_years_is_refused_with_them() {
        fn check(bad: impl fmt::Display, said: &str) {
            let said = format!("{said} is outside the supported years 1970 to 2200; check the date");
            assert_eq!(bad.to_string(), said);
        }
        check("2205-01".parse::<CycleId>().unwrap_err(), "cycle 2205-01");
        check("2205-01-01".parse::<Timestamp>().unwrap_err(), "date 2205-01-01T00:00:00Z");
        check("1969-12-31T23:59:59Z".parse::<Timestamp>().unwrap_err(), "time 1969-12-31T23:59:59Z");
        check("9998-01-01T00:00:00Z".parse::<Timestamp>().unwrap_err(), "time 9998-01-01T00:00:00Z");
        assert_eq!("2201-01-01".parse::<Timestamp>().unwrap(), Timestamp::END);
    }

    #[test]
    fn bad_times_and_cycles_are_refused() {
        for bad in ["2024-9", "2024-13", "24-09", "2024-00", "2024/09", "1969-12", "2024-09-01", "+024-09"] {
            assert!(bad.parse::<CycleId>().is_err(), "{bad}");
        }
        for bad in ["2024-09-31", "yesterday", "2024-09-18T22:00:00", "2024-09-18 22:00", "9999-01-01T00:00:00Z"] {
            assert!(bad.parse::<Timestamp>().is_err(), "{bad}");
        }
        assert_eq!("2023-11-16T18:17:03.9799600Z".parse::<Timestamp>().unwrap().0 % SECOND, 979_960_000);
        assert_eq!("2024-09-18".parse::<Timestamp>().unwrap(), "2024-09-18T00:00:00Z".parse().unwrap());
    }
}
