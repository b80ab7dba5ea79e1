//! Named hours of the week as people write them. Reading them is up to `hours.rs`.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::base::calendar::ZoneOffsetDocument;

/// Hours of the week: those of `at`, or all but those of `except`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HoursDocument {
    /// In whose time: one of the catalogue's `zones`, or an offset, `+05:30`, the same all year; default
    /// `Z`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub at: Vec<WeekSpanDocument>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<WeekSpanDocument>,
}

/// What the clocks of a place are set to, summer time and all. Where a file names an IANA zone in `hours`,
/// `Europe/Berlin`, and does not list it here, whoever reads the file writes it down from a table of zones: what is
/// stored and priced by holds its own rules, and no bill depends on which table a node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ZoneDocument {
    pub id: String,
    /// Oldest first, the first not after the catalogue's first cycle begins; the last holds on.
    pub offsets: Vec<ZoneOffsetDocument>,
}

/// The same hours of some weekdays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WeekSpanDocument {
    /// Default: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<Weekday>,
    /// When it begins: an hour, `8`, or a quarter of one, `"22:30"`; default 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<TimeOfDay>,
    /// When it ends, up to 24; default 24.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<TimeOfDay>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Weekday {
    Mon,
    Tue,
    Wed,
    Thu,
    Fri,
    Sat,
    Sun,
}

/// A time of the day in minutes, written as a whole hour, `8`, or as `"22:30"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeOfDay(pub u16);

crate::base::schema::written_as!(TimeOfDay, "time of day", {"type": ["integer", "string"]});

impl fmt::Display for TimeOfDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 % 60 {
            0 => write!(f, "{}", self.0 / 60),
            minutes => write!(f, "{:02}:{minutes:02}", self.0 / 60),
        }
    }
}

impl Serialize for TimeOfDay {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0.is_multiple_of(60) { serializer.serialize_u16(self.0 / 60) } else { serializer.collect_str(self) }
    }
}

impl<'de> Deserialize<'de> for TimeOfDay {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TimeOfDay, D::Error> {
        deserializer.deserialize_any(TimeOfDayVisitor)
    }
}

struct TimeOfDayVisitor;

impl de::Visitor<'_> for TimeOfDayVisitor {
    type Value = TimeOfDay;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an hour, like 8, or a time, like 22:30")
    }

    fn visit_u64<E: de::Error>(self, hour: u64) -> Result<TimeOfDay, E> {
        self.visit_str(&hour.to_string())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<TimeOfDay, E> {
        let (hours, minutes) = text.split_once(':').unwrap_or((text, "0"));
        match (hours.parse::<u8>(), minutes.parse::<u8>()) {
            (Ok(hours), Ok(minutes @ ..60)) => Ok(TimeOfDay(u16::from(hours) * 60 + u16::from(minutes))),
            _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
        }
    }
}
