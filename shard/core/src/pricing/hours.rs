//! Named hours of the week: when in the week a SKU's price holds. In whose time is said by an offset, or by a zone that
//! the catalogue lists with all its changes of the clock (`zones.rs`): no table of zones is asked here, so that two
//! nodes can never tell a different time.

use super::document::hours::{HoursDocument, TimeOfDay, WeekSpanDocument, Weekday};
use super::zones::{Clock, QUARTER, Zones, offset};
use crate::base::problem::{DocumentPath, Problems};
use crate::base::time::{DAY, Timestamp};

/// Quarters of an hour in a day.
const QUARTERS: i32 = 96;

/// All of them, a bit each.
const WHOLE_DAY: u128 = (1 << QUARTERS) - 1;

/// A set of the week's quarters of an hour, UTC, by weekday from Monday.
type Week = [u128; 7];

/// When in the week, as the clocks of a place have it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeekHours {
    /// From an instant on, oldest first; the first from ever on.
    weeks: Vec<(Timestamp, Week)>,
}

impl WeekHours {
    /// Reads the field `hours`; problems are reported at `path`.
    pub fn compile(
        document: &HoursDocument,
        zones: &Zones,
        sku: &str,
        path: &DocumentPath,
        problems: &mut Problems,
    ) -> WeekHours {
        // A zone is a fixed offset or one of the catalogue's zones; the default is UTC.
        let clock = match &document.zone {
            None => Clock::steady(0),
            Some(text) => match (offset(text), zones.get(text)) {
                (Some(quarters), _) => Clock::steady(quarters),
                (None, Some(clock)) => clock.clone(),
                (None, None) => {
                    problems.error(
                        &path.key("zone"),
                        format!(
                            "time zone '{text}' of SKU {sku} is neither a UTC offset nor listed in the catalogue's \
                             `zones`"
                        ),
                        "use `Z` for UTC, an offset from -12:00 to +14:00, or a zone name such as Europe/Berlin; if \
                         you do not use the command line, also list the named zone and its UTC offsets under `zones`",
                    );
                    Clock::steady(0)
                }
            },
        };

        // The document lists either the included hours or the excluded ones.
        let (spans, field, is_inside) = match (document.at.is_empty(), document.except.is_empty()) {
            (false, true) => (&document.at, "at", true),
            (true, false) => (&document.except, "except", false),
            (one, _) => {
                let what = if one { "neither `at` nor `except`" } else { "both `at` and `except`" };
                problems.error(path, format!("the `hours` of SKU {sku} have {what}"), "set exactly one of the two");
                return WeekHours { weeks: vec![(Timestamp(i64::MIN), [WHOLE_DAY; 7])] };
            }
        };

        // As the place's own clocks have it; then moved by what they show.
        let mut local = [0; 7];
        for (index, span) in spans.iter().enumerate() {
            add(&mut local, span, sku, &path.key(field).index(index), problems);
        }
        if !is_inside {
            local.iter_mut().for_each(|day| *day = !*day & WHOLE_DAY);
        }
        if local == [0; 7] && !problems.has_errors() {
            problems.error(
                path,
                format!("the `hours` of SKU {sku} exclude the whole week"),
                "leave at least one time window in `match.hours`, so that the SKU applies at some time of the week",
            );
        }
        WeekHours { weeks: clock.offsets.iter().map(|(from, ahead)| (*from, moved(&local, *ahead))).collect() }
    }

    /// How many weeks follow each other.
    pub fn weeks(&self) -> usize {
        self.weeks.len()
    }

    /// Whether some hour can be in both: where the clocks of either change, the weeks before and after both count.
    pub fn meets(&self, other: &WeekHours) -> bool {
        let ends = |weeks: &[(Timestamp, Week)], index: usize| weeks.get(index + 1).map_or(i64::MAX, |next| next.0.0);
        let (mut at, mut path) = (0, 0);
        // Two weeks that hold at one time, then the next of the one that ends first.
        while let (Some((_, week)), Some((_, own))) = (self.weeks.get(at), other.weeks.get(path)) {
            if week.iter().zip(own).any(|(one, other)| one & other != 0) {
                return true;
            }
            let (until, end) = (ends(&self.weeks, at), ends(&other.weeks, path));
            at += usize::from(until <= end);
            path += usize::from(end <= until);
        }
        false
    }

    /// Whether each hour of UTC is among them wholly or not at all.
    pub fn are_whole_hours(&self) -> bool {
        let is_whole = |day: &u128| (0..QUARTERS).step_by(4).all(|first| matches!(day >> first & 15, 0 | 15));
        self.weeks.iter().all(|(_, week)| week.iter().all(is_whole))
    }

    /// Whether an instant is among them.
    pub fn contains(&self, at: Timestamp) -> bool {
        let path = self.weeks.partition_point(|(from, _)| *from <= at);
        // The first is from ever on.
        let week = &self.weeks[path.max(1) - 1].1;
        // The epoch was a Thursday, three days into its week.
        let day = (at.0.div_euclid(DAY) + 3).rem_euclid(7);
        week[day as usize] >> (at.0.rem_euclid(DAY) / QUARTER) & 1 != 0
    }
}

/// The week of a place whose clocks are so many quarters of an hour ahead, in UTC.
fn moved(local: &Week, ahead: i32) -> Week {
    let (days, rest) = (ahead.div_euclid(QUARTERS), ahead.rem_euclid(QUARTERS));
    let day = |day: i32| local[(day + days).rem_euclid(7) as usize];
    std::array::from_fn(|at| (day(at as i32) >> rest | day(at as i32 + 1) << (QUARTERS - rest)) & WHOLE_DAY)
}

fn add(local: &mut Week, span: &WeekSpanDocument, sku: &str, path: &DocumentPath, problems: &mut Problems) {
    let (from, to) = (span.from.unwrap_or(TimeOfDay(0)), span.to.unwrap_or(TimeOfDay(24 * 60)));
    if to.0 > 24 * 60 || from >= to || from.0 % 15 != 0 || to.0 % 15 != 0 {
        problems.error(
            path,
            format!("SKU {sku} has an invalid time window from {from} to {to}"),
            "use times from 00:00 to 24:00 in steps of 15 minutes, with `to` later than `from`; split a window that \
             crosses midnight into two",
        );
        return;
    }
    const ALL: [Weekday; 7] =
        [Weekday::Mon, Weekday::Tue, Weekday::Wed, Weekday::Thu, Weekday::Fri, Weekday::Sat, Weekday::Sun];
    let days = if span.days.is_empty() { &ALL[..] } else { &span.days };
    for (index, day) in days.iter().enumerate() {
        if days[..index].contains(day) {
            problems.error(&path.key("days").index(index), "a weekday is listed twice", "list each weekday once");
            // There are only seven.
            break;
        }
        local[*day as usize] |= (1 << (to.0 / 15)) - (1 << (from.0 / 15));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::base::time::HOUR;

    fn compile(document: Value) -> (WeekHours, Vec<String>) {
        let zone = json!({"id": "Europe/Berlin", "offsets": [
            {"from": "2025-10-26T01:00:00Z", "offset": "+01:00"}, {"from": "2026-03-29T01:00:00Z", "offset": "+02:00"},
            {"from": "2026-10-25T01:00:00Z", "offset": "+01:00"}]});
        let mut problems = Problems::default();
        let zones = [serde_json::from_value(zone).unwrap()];
        let first = "2026-01".parse().unwrap();
        let zones = super::super::zones::compile(&zones, first, &DocumentPath::top().key("zones"), &mut problems);
        let document = serde_json::from_value(document).unwrap();
        let hours = WeekHours::compile(&document, &zones, "peak", &DocumentPath::top().key("hours"), &mut problems);
        (hours, problems.into_vec().iter().map(ToString::to_string).collect())
    }

    #[test]
    fn hours_are_of_the_zones_week() {
        fn check(document: Value, hour: i64, expected: bool) {
            let (hours, problems) = compile(document.clone());
            assert!(problems.is_empty(), "{problems:?}");
            // September 2026 begins with a Tuesday.
            let start = "2026-09".parse::<crate::base::time::CycleId>().unwrap().start();
            let at = Timestamp(start.0 + hour * HOUR);
            assert_eq!(hours.contains(at), expected, "{document} {hour}");
        }
        let office = json!({"zone": "+02:00", "at": [{"days": ["tue"], "from": 8, "to": 20}]});
        // 06:00 UTC is 08:00 there.
        check(office.clone(), 5, false);
        check(office.clone(), 6, true);
        check(office.clone(), 17, true);
        check(office.clone(), 18, false);
        check(office.clone(), 24 + 6, false);
        check(office, 7 * 24 + 6, true);
        // Tuesday from midnight to one, there, is Monday's last but one hour here; the 7th is a Monday.
        let night = json!({"zone": "+02:00", "at": [{"days": ["tue"], "to": 1}]});
        check(night.clone(), 0, false);
        check(night, 6 * 24 + 22, true);
        // Sunday's last hour five hours west is Monday, four o'clock here.
        let late = json!({"zone": "-05:00", "at": [{"days": ["sun"], "from": 23}]});
        check(late, 6 * 24 + 4, true);
        let rest = json!({"except": [{"days": ["sat", "sun"]}, {"from": 12}]});
        check(rest.clone(), 11, true);
        check(rest.clone(), 12, false);
        check(rest, 4 * 24, false);
    }

    #[test]
    fn a_zone_changes_its_clocks() {
        fn check(document: &Value, at: &str, expected: bool) {
            let (hours, problems) = compile(document.clone());
            assert!(problems.is_empty(), "{problems:?}");
            assert_eq!(hours.contains(at.parse().unwrap()), expected, "{document} {at}");
        }
        let day = json!({"zone": "Europe/Berlin", "at": [{"from": 8, "to": 20}]});
        // Winter: 8 o'clock is 07:00 UTC; from March 29 on 06:00.
        for (at, expected) in [
            ("2020-07-01T06:00:00Z", false),
            ("2026-03-28T06:00:00Z", false),
            ("2026-03-28T07:00:00Z", true),
            ("2026-03-29T05:00:00Z", false),
            ("2026-03-29T06:00:00Z", true),
            ("2026-03-29T18:00:00Z", false),
            ("2026-10-25T06:00:00Z", false),
            ("2026-10-25T18:00:00Z", true),
            ("2040-07-01T06:00:00Z", false),
        ] {
            check(&day, at, expected);
        }
        // Between two and three: no such hour in spring, two of it in autumn, 00:00 and 01:00 UTC.
        let lost = json!({"zone": "Europe/Berlin", "at": [{"days": ["sun"], "from": 2, "to": 3}]});
        for (at, expected) in [
            ("2026-03-29T00:00:00Z", false),
            ("2026-03-29T01:00:00Z", false),
            ("2026-10-24T23:00:00Z", false),
            ("2026-10-25T00:00:00Z", true),
            ("2026-10-25T01:00:00Z", true),
            ("2026-10-25T02:00:00Z", false),
        ] {
            check(&lost, at, expected);
        }
    }

    #[test]
    fn hours_of_one_zone_and_the_rest_of_it_do_not_meet() {
        fn check(one: Value, other: Value, expected: bool) {
            let (one, other) = (compile(one).0, compile(other).0);
            assert_eq!((one.meets(&other), other.meets(&one)), (expected, expected));
        }
        let day = |zone: &str, field: &str| json!({"zone": zone, field: [{"from": 8, "to": 20}]});
        check(day("Europe/Berlin", "at"), day("Europe/Berlin", "except"), false);
        check(day("Europe/Berlin", "at"), day("+01:00", "except"), true);
        check(day("+01:00", "at"), day("+01:00", "except"), false);
        // Apart in winter and in summer.
        check(day("Europe/Berlin", "at"), json!({"zone": "Z", "at": [{"to": 6}, {"from": 19}]}), false);
        check(day("Europe/Berlin", "at"), json!({"zone": "Z", "at": [{"to": 7}]}), true);
    }

    #[test]
    fn hours_that_make_no_sense_are_refused() {
        fn check(document: Value, expected: &str) {
            let (_, problems) = compile(document);
            assert_eq!(problems.len(), 1, "{problems:?}");
            assert!(problems[0].starts_with(expected), "{}\ndoes not start with\n{expected}", problems[0]);
        }
        check(json!({}), "hours: the `hours` of SKU peak have neither `at` nor `except`; set exactly one");
        check(json!({"at": [{"from": 8}], "except": [{"from": 8}]}), "hours: the `hours` of SKU peak have both `at`");
        check(json!({"at": [{"from": 20, "to": 8}]}), "hours.at[0]: SKU peak has an invalid time window from 20 to 8");
        check(json!({"at": [{"to": 25}]}), "hours.at[0]: SKU peak has an invalid time window from 0 to 25");
        check(json!({"at": [{"days": ["mon", "mon"]}]}), "hours.at[0].days[1]: a weekday is listed twice");
        check(
            json!({"zone": "CET", "at": [{"to": 1}]}),
            "hours.zone: time zone 'CET' of SKU peak is neither a UTC offset",
        );
        check(json!({"except": [{}]}), "hours: the `hours` of SKU peak exclude the whole week; leave at least one");
    }
}
