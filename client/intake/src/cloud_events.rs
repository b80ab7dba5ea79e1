//! Reads CloudEvents in the JSON format of CloudEvents 1.0, without copying their texts.

use std::borrow::Cow;

use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use smallvec::SmallVec;

/// Few events are shorter.
const EVENT_BYTES_MIN: usize = 128;

/// Extension attributes are ignored, as CloudEvents asks.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Event<'a> {
    #[serde(borrow)]
    pub specversion: Cow<'a, str>,
    #[serde(borrow)]
    pub id: Cow<'a, str>,
    #[serde(borrow)]
    pub source: Cow<'a, str>,
    #[serde(borrow, rename = "type")]
    pub meter: Cow<'a, str>,
    #[serde(borrow)]
    pub subject: Cow<'a, str>,
    #[serde(borrow)]
    pub time: Cow<'a, str>,
    #[serde(borrow)]
    pub data: Option<Data<'a>>,
    #[serde(borrow)]
    pub data_base64: Option<&'a RawValue>,
}

/// The members of `data` in order. A map would silently drop one of two members with the same name.
pub struct Data<'a>(pub SmallVec<[(Name<'a>, &'a RawValue); 3]>);

#[derive(Deserialize)]
pub struct Name<'a>(#[serde(borrow)] pub Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Data<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Data(SmallVec::new()))
    }
}

impl<'de: 'a, 'a> Visitor<'de> for Data<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut members: M) -> Result<Self, M::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// Reads one event.
pub fn structured(json: &str) -> Result<Event<'_>, String> {
    match json.starts_with('{') {
        true => serde_json::from_str(json).map_err(|error| format!("the event is not a valid CloudEvent: {error}")),
        false => Err("the event is not a valid CloudEvent: expected an object".to_owned()),
    }
}

/// Reads each valid event once, and only an invalid one again. Stops after one event more than a request may have.
/// `None` if the text is not a JSON array.
pub fn batched(text: &str) -> Option<Vec<Result<Event<'_>, String>>> {
    let mut events = Vec::with_capacity((text.len() / EVENT_BYTES_MIN).min(BATCH_RECORDS_MAX + 1));
    let mut rest = text.strip_prefix('[')?.trim_ascii_start();
    while !events.is_empty() || !rest.starts_with(']') {
        let (event, after) = match first_value(rest).filter(|_| rest.starts_with('{')) {
            Some((event, after)) => (Ok(event), after),
            None => first_value::<&RawValue>(rest).map(|(raw, after)| (structured(raw.get()), after))?,
        };
        events.push(event);
        if events.len() > BATCH_RECORDS_MAX {
            return Some(events);
        }
        rest = after.trim_ascii_start();
        let Some(next) = rest.strip_prefix(',') else { break };
        rest = next.trim_ascii_start();
    }
    rest.strip_prefix(']')?.trim_ascii().is_empty().then_some(events)
}

/// The JSON value at the front of a text, and the rest of the text.
fn first_value<'t, T: Deserialize<'t>>(text: &'t str) -> Option<(T, &'t str)> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter();
    Some((values.next()?.ok()?, &text[values.byte_offset()..]))
}
