//! Reads dates and times as databases and spreadsheets write them. It never guesses a time zone, or the order of day
//! and month.

use std::borrow::Cow;
use std::str::FromStr;

use jiff::civil::{Date, Time};
use jiff::fmt::strtime;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use reckoner_core::base::money::parse_scaled;
use reckoner_core::base::time::Timestamp;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// The value of `--time-format`, as a strftime pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimePattern(String);

impl FromStr for TimePattern {
    type Err = String;

    /// Takes a strftime pattern, or the spelling of spreadsheets, such as `DD.MM.YYYY HH:mm`.
    fn from_str(text: &str) -> Result<TimePattern, String> {
        let pattern = if text.contains('%') { text.to_owned() } else { strftime_of(text) };
        let sample = Date::constant(2026, 10, 25).to_zoned(TimeZone::UTC).map_err(|error| error.to_string())?;
        let parsed = strtime::format(&pattern, &sample).and_then(|written| strtime::parse(&pattern, written));
        match parsed.is_ok_and(|time| time.timestamp().is_some() || date_of(&time).is_some()) {
            true => Ok(TimePattern(pattern)),
            false => Err("expected a format with a year and a month, such as MM/DD/YYYY or %d.%m.%Y".to_owned()),
        }
    }
}

fn strftime_of(text: &str) -> String {
    let (upper, mut pattern) = (text.to_uppercase().replace("AM/PM", "%p"), String::new());
    for run in upper.chars().collect::<Vec<_>>().chunk_by(|one, next| one == next) {
        let follows_hour = ["%H", "%I"].iter().any(|hour| pattern.trim_end_matches([':', '.']).ends_with(hour));
        let field = match (run[0], run.len()) {
            ('Y', 2) => "%y",
            ('Y', 4) => "%Y",
            ('M', 1 | 2) if follows_hour => "%M",
            ('M', 1 | 2) => "%m",
            ('M', 3) => "%b",
            ('M', 4) => "%B",
            ('D', 1 | 2) => "%d",
            ('H', 1 | 2) if upper.contains("%p") => "%I",
            ('H', 1 | 2) => "%H",
            ('S', 1 | 2) => "%S",
            _ => &String::from_iter(run),
        };
        pattern.push_str(field);
    }
    pattern
}

/// A pattern without a day means the first of the month.
fn date_of(time: &strtime::BrokenDownTime) -> Option<Date> {
    let first = || Date::new(time.year()?, time.month()?, 1).ok().filter(|_| time.day().is_none());
    time.to_date().ok().or_else(first)
}

/// `UTC`, an offset such as `-0700` or `+05:30`, or a name such as `Europe/Berlin`.
pub fn zone_named(name: &str) -> Result<TimeZone, String> {
    zone_of(name).ok_or_else(|| "expected UTC, an offset such as +05:30, or a name such as Europe/Berlin".to_owned())
}

fn zone_of(text: &str) -> Option<TimeZone> {
    if ["Z", "UTC", "GMT"].iter().any(|name| name.eq_ignore_ascii_case(text)) {
        return Some(TimeZone::UTC);
    }
    let offset = text.trim_start_matches("UTC").trim_start_matches("GMT");
    let Some(digits) = offset.strip_prefix(['+', '-']) else {
        // Abbreviations such as CST stand for several zones.
        return text.contains('/').then(|| TimeZoneDatabase::bundled().get(text).ok())?;
    };
    let compact = || digits.split_at_checked(2).filter(|_| digits.len() == 4);
    let (hours, minutes) = digits.split_once(':').or_else(compact).unwrap_or((digits, "0"));
    let (hours, minutes) = (number(hours).filter(|own| *own <= 14)?, number(minutes).filter(|own| *own < 60)?);
    let seconds = (i32::from(hours) * 60 + i32::from(minutes)) * if offset.starts_with('-') { -60 } else { 60 };
    Offset::from_seconds(seconds).ok().map(TimeZone::fixed)
}

fn number(text: &str) -> Option<i16> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

/// The date or time in a cell.
enum Moment {
    Day(Date),
    /// A time of day without a zone.
    Local(Date, Time),
    Instant(Timestamp),
}

impl Moment {
    fn new(date: Date, time: Time, zone: Option<&TimeZone>) -> Option<Moment> {
        let Some(zone) = zone else { return Some(Moment::Local(date, time)) };
        let nanoseconds = zone.to_timestamp(date.to_datetime(time)).ok()?.as_nanosecond();
        Some(Moment::Instant(Timestamp(nanoseconds.try_into().ok()?)))
    }
}

/// Reads the times of one file.
#[derive(Clone, Debug, Default)]
pub struct TimeReader {
    pattern: Option<TimePattern>,
    zone: Option<TimeZone>,
}

impl TimeReader {
    pub fn new(pattern: Option<TimePattern>, zone: Option<TimeZone>) -> TimeReader {
        TimeReader { pattern, zone }
    }

    /// Whether [`TimeReader::read`] would return a text as it is.
    #[inline]
    pub fn keeps(&self, text: &str) -> bool {
        text.is_empty() || (self.pattern.is_none() && is_standard(text))
    }

    /// A date as `2026-09-04`, or an instant in RFC 3339.
    pub fn read<'t>(&self, text: &'t str) -> Result<Cow<'t, str>, String> {
        if self.keeps(text) {
            return Ok(text.into());
        }
        self.written(text, self.moment(text)?.ok_or_else(|| unknown(text))?).map(Cow::Owned)
    }

    /// The same for a field that holds a day, where a spreadsheet's midnight needs no zone. An unknown form is
    /// returned as it is, for the field's own check.
    pub fn read_day(&self, text: &str) -> Result<String, String> {
        match self.moment(text)? {
            Some(Moment::Local(date, time)) if time == Time::midnight() => Ok(date.to_string()),
            Some(Moment::Local(date, _)) if self.zone.is_none() => {
                Err(format!("'{text:.60}' has a time of day, but the field holds a day; write it as {date}"))
            }
            Some(moment) => self.written(text, moment),
            None => Ok(text.to_owned()),
        }
    }

    fn written(&self, text: &str, moment: Moment) -> Result<String, String> {
        match (moment, &self.zone) {
            (Moment::Day(date), _) => Ok(date.to_string()),
            (Moment::Instant(at), _) => Ok(at.to_string()),
            (Moment::Local(date, time), Some(zone)) => {
                self.written(text, Moment::new(date, time, Some(zone)).ok_or_else(|| unknown(text))?)
            }
            (Moment::Local(..), None) => Err(format!(
                "'{text:.60}' has no time zone; name the file's zone, as in --zone UTC or --zone Europe/Berlin"
            )),
        }
    }

    fn moment(&self, text: &str) -> Result<Option<Moment>, String> {
        if let Some(moment) = self.by_pattern(text).or_else(|| of_digits(text)) {
            return Ok(Some(moment));
        }
        let Some(colon) = text.find(':') else { return Ok(self.date(text)?.map(Moment::Day)) };
        let (day, clock) = text.split_at(text[..colon].trim_end_matches(|own: char| own.is_ascii_digit()).len());
        let date = self.date(day.strip_suffix('T').unwrap_or(day))?;
        let moment =
            date.zip(time_and_zone(clock)).and_then(|(date, (time, zone))| Moment::new(date, time, zone.as_ref()));
        Ok(moment.or_else(|| Timestamp::parse(text).ok().map(Moment::Instant)))
    }

    fn by_pattern(&self, text: &str) -> Option<Moment> {
        let time = strtime::parse(&self.pattern.as_ref()?.0, text).ok()?;
        if let Some(at) = time.timestamp() {
            return Some(Moment::Instant(Timestamp(at.as_nanosecond().try_into().ok()?)));
        }
        let date = date_of(&time).filter(|date| date.year() >= 1_000)?;
        let zone = time.offset().map(TimeZone::fixed).or_else(|| time.iana_time_zone().and_then(zone_of));
        if time.hour().is_none() {
            Some(Moment::Day(date))
        } else {
            Moment::new(date, time.to_time().ok()?, zone.as_ref())
        }
    }

    fn date(&self, text: &str) -> Result<Option<Date>, String> {
        let is_noise = |word: &&str| word.is_empty() || *word == "at" || position_in(&WEEKDAYS, word).is_some();
        let words: Vec<&str> = text.split([' ', ',', '-', '/', '.']).filter(|word| !is_noise(word)).collect();
        let month = |word: &str| position_in(&MONTHS, word).map(|at| at as i16 + 1);
        let date = |year: &str, month: Option<i16>, day: &str| {
            Date::new(number(year)?, month?.try_into().ok()?, number(day)?.try_into().ok()?).ok()
        };
        let [first, second, third] = words[..] else { return Ok(None) };
        if first.len() == 4 && number(first).is_some() {
            return Ok(date(first, number(second).or(month(second)), third));
        }
        if third.len() != 4 {
            return Ok(None);
        }
        if let Some(date) = date(third, month(first), second).or(date(third, month(second), first)) {
            return Ok(Some(date));
        }

        // A pattern gives the order even to cells that have more parts than the pattern, such as a time.
        let (day_first, month_first) = (date(third, number(second), first), date(third, number(first), second));
        let order = self.pattern.as_ref().and_then(|own| Some(own.0.find("%d")? < own.0.find("%m")?));
        match (order.or(text.contains('.').then_some(true)), day_first, month_first) {
            (Some(true), date, _) | (Some(false), _, date) => Ok(date),
            (None, Some(one), Some(other)) if one != other => Err(format!(
                "'{:.60}' is ambiguous; use --time-format MM/DD/YYYY to read it as {other}, or --time-format DD/MM/YYYY \
                 to read it as {one}",
                text.trim()
            )),
            (None, one, other) => Ok(one.or(other)),
        }
    }
}

/// Whether a text has the shape of a date or an instant in RFC 3339. Its reader checks the rest.
fn is_standard(text: &str) -> bool {
    matches!(
        text.as_bytes(),
        [_, _, _, _, b'-', _, _, b'-', _, b'0'..=b'9']
            | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', .., b'0'..=b'9', b'Z']
            | [_, _, _, _, b'-', _, _, b'-', _, _, b'T', .., b'0'..=b'9', b'+' | b'-', _, _, b':', _, _]
    )
}

fn unknown(text: &str) -> String {
    match text.split(['.', ',']).next() {
        Some(whole) if whole.len() == 5 && whole.parse::<u32>().is_ok() => {
            format!(
                "'{text:.60}' looks like a spreadsheet's day number; format the column as a date, and save the file again"
            )
        }
        _ => format!(
            "'{text:.60}' is not a time; write it like 2024-09-18 or 2024-09-18T22:00:00Z, or describe its form with \
             --time-format"
        ),
    }
}

/// An English name or its abbreviation.
fn position_in(names: &[&str], word: &str) -> Option<usize> {
    let starts = |name: &&str| name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    names.iter().position(starts).filter(|_| word.len() >= 3)
}

/// Unix time in seconds down to nanoseconds, `20260904`, `20260904100000` and `20260904T100000Z`.
fn of_digits(text: &str) -> Option<Moment> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let since_1970 = |scale| parse_scaled(text, scale).ok()?.try_into().ok().map(|at| Moment::Instant(Timestamp(at)));
    match digits {
        10 | 13 | 16 | 19 => since_1970(19 - digits as u32),
        8 if text.len() == 8 => text.parse().ok().map(Moment::Day),
        8 => Timestamp::parse(text).ok().map(Moment::Instant),
        14 => strtime::parse("%Y%m%d%H%M%S", text)
            .ok()
            .and_then(|own| Moment::new(own.to_date().ok()?, own.to_time().ok()?, None)),
        _ => None,
    }
}

/// Reads `10:00`, `2:30:00 PM` or `10:00:00.123 -0700`.
fn time_and_zone(text: &str) -> Option<(Time, Option<TimeZone>)> {
    let (clock, rest) =
        text.split_at(text.find(|own: char| !own.is_ascii_digit() && !":.,".contains(own)).unwrap_or(text.len()));
    let mut time: Time = if clock.find(':') == Some(1) { format!("0{clock}").parse() } else { clock.parse() }.ok()?;
    let mut words = rest.split_whitespace().peekable();
    if let Some(half) = words.next_if(|word| word.eq_ignore_ascii_case("am") || word.eq_ignore_ascii_case("pm")) {
        let hour = time.hour() % 12 + if half.eq_ignore_ascii_case("pm") { 12 } else { 0 };
        time = time.with().hour(hour).build().ok().filter(|_| (1..=12).contains(&time.hour()))?;
    }

    // Go and JavaScript add the zone's name after its offset.
    let zone = match words.next() {
        Some(word) => Some(zone_of(word).filter(|_| words.all(|name| !name.starts_with(['+', '-'])))?),
        None => None,
    };
    Some((time, zone))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, pattern: Option<&str>, zone: Option<&str>) -> Result<String, String> {
        let reader = TimeReader::new(pattern.map(|own| own.parse().unwrap()), zone.map(|own| zone_named(own).unwrap()));
        reader.read(text).map(Cow::into_owned)
    }

    #[test]
    fn common_forms_need_no_option() {
        for text in [
            "2026-09-04 17:00:00 UTC",
            "2026-09-04 10:00:00.000 -0700",
            "2026-09-04 19:00:00+02",
            "2026-09-04 17:00:00 +0000 UTC",
            "2026-09-04 13:00:00.000 America/New_York",
            "2026/09/04 22:30 +05:30",
            "Fri, 04 Sep 2026 17:00:00 GMT",
            "Sep 4, 2026 5:00:00 PM UTC",
            "20260904T170000Z",
            "1788541200",
            "1788541200000",
            "1788541200000000",
            "1788541200.0",
        ] {
            assert_eq!(read(text, None, Some("Asia/Tokyo")).as_deref(), Ok("2026-09-04T17:00:00Z"), "{text}");
        }
        for text in ["2026-09-24", "2026/9/24", "24.09.2026", "9/24/2026", "24/09/2026", "24-Sep-2026", "20260924"] {
            assert_eq!(read(text, None, Some("Asia/Tokyo")).as_deref(), Ok("2026-09-24"), "{text}");
        }
    }

    #[test]
    fn options_settle_the_rest() {
        for (text, pattern, zone, expected) in [
            ("10/03/2026", Some("MM/DD/YYYY"), None, "2026-10-03"),
            ("10/03/2026", Some("dd/mm/yyyy"), None, "2026-03-10"),
            ("10/3/2026 12:30 AM", Some("%m/%d/%Y"), Some("UTC"), "2026-10-03T00:30:00Z"),
            ("03.10.26 14:05", Some("DD.MM.YY HH:mm"), Some("Europe/Berlin"), "2026-10-03T12:05:00Z"),
            ("2026-12-03 14:05:00", None, Some("Europe/Berlin"), "2026-12-03T13:05:00Z"),
            ("2026100314", Some("%Y%m%d%H"), Some("-07:00"), "2026-10-03T21:00:00Z"),
            ("2026-10", Some("YYYY-MM"), None, "2026-10-01"),
            ("2026-10-03", Some("DD/MM/YYYY"), None, "2026-10-03"),
        ] {
            assert_eq!(read(text, pattern, zone).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn doubts_name_the_cell_and_the_option() {
        for (text, pattern, part) in [
            ("10/03/2026", None, "--time-format MM/DD/YYYY to read it as 2026-10-03"),
            ("2026-09-04 10:00:00", None, "--zone"),
            ("2026-09-04T10:00:00", None, "--zone"),
            ("2026-09-04 10:00:00 CST", None, "--time-format"),
            ("10/03/26", None, "--time-format"),
            ("25/09/2026", Some("MM/DD/YYYY"), "is not a time"),
            ("46269", None, "day number"),
        ] {
            let why = read(text, pattern, None).unwrap_err();
            assert!(why.contains(text) && why.contains(part), "{why}");
        }
        assert!("day first".parse::<TimePattern>().is_err());
    }
}
