//! Named hours of the week as people write them. Reading them is up to `hours.rs`.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::base::calendar::ZoneOffsetDocument;

/// The hours of the week in which a SKU applies. Set either `at` or `except`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct HoursDocument {
    /// The time zone of the time windows. Use the id of an entry in the catalogue's `zones`, such as `Europe/Berlin`,
    /// or a fixed UTC offset such as `+05:30`. Default: `Z`, which is UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The time windows in which the SKU applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub at: Vec<WeekSpanDocument>,
    /// The time windows in which the SKU does not apply. The SKU applies at all other times.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<WeekSpanDocument>,
}

/// The UTC offsets of a time zone, including its daylight saving time. If `match.hours` names an IANA zone such as
/// `Europe/Berlin` that is not listed here, the command line adds the zone from its time zone database. The offsets are
/// stored with the catalogue, so bills never depend on the time zone database of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ZoneDocument {
    /// The name of the time zone, which `match.hours.zone` refers to.
    pub id: String,
    /// The zone's UTC offsets, oldest first. The first offset must start no later than the first cycle of this
    /// catalogue version. The last offset applies indefinitely.
    pub offsets: Vec<ZoneOffsetDocument>,
}

/// A time window that repeats on certain days of the week. A window cannot cross midnight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct WeekSpanDocument {
    /// The days of the week on which the window applies. Default: every day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub days: Vec<Weekday>,
    /// The start of the window, as a whole hour such as `8` or a quarter hour such as `"22:30"`. Default: 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<TimeOfDay>,
    /// The end of the window, in the same format as `from`. The latest end is `24`, which is also the default.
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
