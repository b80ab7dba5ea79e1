//! Time zones as a catalogue lists them: what the clocks of a place are set to, from when on. Everything that a bill
//! needs to know of a zone is in the document, under its hash; where that comes from is a matter of whoever writes it.

use std::collections::BTreeMap;

use super::document::hours::ZoneDocument;
use super::limits::ZONES_MAX;
use crate::base::calendar::{ZONE_OFFSETS_MAX, read_offset};
use crate::base::id::check_name;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::time::{CycleId, HOUR, Timestamp};

/// Named hours are told apart by quarters of an hour, of which every zone in use has a whole number.
pub const QUARTER: i64 = HOUR / 4;

/// The clocks of a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clock {
    /// Quarters of an hour to the east of UTC from an instant on, oldest first; the first from ever on.
    pub offsets: Vec<(Timestamp, i32)>,
}

impl Clock {
    /// The same all year.
    pub fn steady(quarters: i32) -> Clock {
        Clock { offsets: vec![(Timestamp(i64::MIN), quarters)] }
    }
}

/// The zones of a catalogue by their ids.
pub type Zones = BTreeMap<String, Clock>;

/// Reads the field `zones`; problems are reported at `path`.
pub fn compile(documents: &[ZoneDocument], effective: CycleId, path: &DocumentPath, problems: &mut Problems) -> Zones {
    let mut zones = Zones::new();
    if documents.len() > ZONES_MAX {
        let message = format!("the catalogue has {} time zones, but the limit is {ZONES_MAX}", documents.len());
        problems.error(path, message, "list only the zones that SKUs use in `match.hours`");
    }
    for (index, document) in documents.iter().enumerate() {
        let (id, path) = (&document.id, path.index(index));
        if let Err(error) = check_name("zone", id) {
            problems.refuse(&path.key("id"), error);
        }
        if offset(id).is_some() {
            let message = format!("zone '{id}' is a UTC offset, which does not need an entry in `zones`");
            problems.error(
                &path.key("id"),
                message,
                "remove the entry from `zones` and use the offset directly in `match.hours`, or give the zone a name \
                 as its `id`",
            );
        }
        let clock = clock(document, effective, &path.key("offsets"), problems);
        if zones.insert(id.clone(), clock).is_some() {
            problems.error(&path.key("id"), format!("zone {id} is listed twice"), "list each zone once");
        }
    }
    zones
}

fn clock(document: &ZoneDocument, effective: CycleId, path: &DocumentPath, problems: &mut Problems) -> Clock {
    let id = &document.id;
    let count = document.offsets.len();
    if count == 0 || count > ZONE_OFFSETS_MAX {
        let message = format!("zone {id} has {count} offsets");
        problems.error(path, message, format!("list 1 to {ZONE_OFFSETS_MAX} offsets, oldest first"));
        return Clock::steady(0);
    }
    let mut offsets: Vec<(Timestamp, i32)> = Vec::with_capacity(count);
    for (index, own) in document.offsets.iter().enumerate() {
        let path = path.index(index);
        let from = own.from;
        if from.0 % QUARTER != 0 {
            let message = format!("zone {id} changes its offset at {from}, which is not on a quarter hour");
            problems.error(
                &path.key("from"),
                message,
                "set `from` to a time at 00, 15, 30 or 45 minutes past the hour",
            );
        }
        let starts = effective.start();
        if index == 0 && from > starts {
            let message = format!(
                "time zone {id} has no UTC offset before {from}, but this catalogue version starts earlier, at \
                 {starts}"
            );
            problems.error(
                &path.key("from"),
                message,
                "add an entry to `offsets` that covers the start of this catalogue version",
            );
        }
        let before = index.checked_sub(1).map(|before| document.offsets[before].from);
        if let Some(before) = before.filter(|before| *before >= from) {
            let message = format!(
                "the `offsets` of time zone {id} are out of order: the change at {from} must be later than the \
                 previous change at {before}"
            );
            problems.error(&path.key("from"), message, "sort the offsets, oldest first");
        }
        let quarters = offset(&own.offset).unwrap_or_else(|| {
            let message =
                format!("offset '{}' of zone {id} must be a multiple of 15 minutes from -12:00 to +14:00", own.offset);
            problems.error(&path.key("offset"), message, "write the UTC offset in a form such as Z, +01:00 or +05:30");
            0
        });
        offsets.push((if index == 0 { Timestamp(i64::MIN) } else { from }, quarters));
    }
    Clock { offsets }
}

/// Reads `Z` or `+05:30`: quarters of an hour to the east of UTC.
pub fn offset(text: &str) -> Option<i32> {
    read_offset(text).filter(|offset| offset % QUARTER == 0).map(|offset| (offset / QUARTER) as i32)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn offsets_are_quarters_of_an_hour() {
        fn check(text: &str, expected: Option<i32>) {
            assert_eq!(offset(text), expected, "{text}");
        }
        check("Z", Some(0));
        check("+01:00", Some(4));
        check("-12:00", Some(-48));
        check("+14:00", Some(56));
        check("+15:00", None);
        check("+05:30", Some(22));
        check("+05:20", None);
        check("01:00", None);
        check("+1:00", None);
        check("+é:00", None);
        check("Europe/Berlin", None);
    }

    #[test]
    fn zones_that_make_no_sense_are_refused() {
        fn check(zones: Value, expected: &[&str]) {
            let mut problems = Problems::default();
            let zones: Vec<ZoneDocument> = serde_json::from_value(zones).unwrap();
            compile(&zones, "2026-01".parse().unwrap(), &DocumentPath::top().key("zones"), &mut problems);
            let found: Vec<String> = problems.into_vec().iter().map(ToString::to_string).collect();
            assert_eq!(found.len(), expected.len(), "{found:#?}");
            for (found, expected) in found.iter().zip(expected) {
                assert!(found.starts_with(expected), "{found}\ndoes not start with\n{expected}");
            }
        }
        let steady = json!([{"from": "2026-01-01", "offset": "+03:00"}]);
        check(json!([{"id": "Europe/Moscow", "offsets": steady}]), &[]);
        check(json!([{"id": "a", "offsets": []}]), &["zones[0].offsets: zone a has 0 offsets"]);
        check(json!([{"id": "+01:00", "offsets": steady}]), &["zones[0].id: zone '+01:00' is a UTC offset"]);
        check(
            json!([{"id": "a", "offsets": steady}, {"id": "a", "offsets": steady}]),
            &["zones[1].id: zone a is listed twice"],
        );
        let wrong = json!([{"from": "2026-01-02", "offset": "+05:20"}, {"from": "2026-01-02", "offset": "Z"},
            {"from": "2026-03-02T01:20:00Z", "offset": "Z"}]);
        check(
            json!([{"id": "a", "offsets": wrong}]),
            &[
                "zones[0].offsets[0].from: time zone a has no UTC offset before 2026-01-02T00:00:00Z, but",
                "zones[0].offsets[0].offset: offset '+05:20' of zone a must be a multiple of 15 minutes",
                "zones[0].offsets[1].from: the `offsets` of time zone a are out of order: the change at \
                 2026-01-02T00:00:00Z must be later",
                "zones[0].offsets[2].from: zone a changes its offset at 2026-03-02T01:20:00Z, which is not on a",
            ],
        );
    }
}
