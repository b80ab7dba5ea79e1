//! Collects the members of an event's `data` that the usage archive keeps as its properties.

use std::borrow::Cow;

use reckoner_core::base::refusal::Refusal;
use reckoner_sdk::batch::buffer::{PropertiesSpan, RecordBuffer};
use reckoner_sdk::properties::of_valid_object;
use serde_json::value::RawValue;

use super::cloud_events::Name;

/// Serves the events of one request, one after the other.
#[derive(Default)]
pub(crate) struct EventProperties {
    /// The current event's object, without its closing brace.
    json: String,
    /// By event. An event is read again for each retry, which must not make the buffer grow.
    stored: Vec<PropertiesSpan>,
}

impl EventProperties {
    pub fn begin(&mut self) {
        self.json.clear();
    }

    pub fn push(&mut self, Name(name): &Name<'_>, value: &RawValue) {
        self.json.push(if self.json.is_empty() { '{' } else { ',' });
        match name {
            // The parser borrows only a name without escapes.
            Cow::Borrowed(name) => self.json.extend(["\"", name, "\""]),
            Cow::Owned(name) => self.json.push_str(&serde_json::Value::from(name.as_str()).to_string()),
        }
        self.json.push(':');
        self.json.push_str(value.get());
    }

    /// Adds all members of an object.
    pub fn push_members(&mut self, object: &RawValue) {
        let members = object.get()[1..object.get().len() - 1].trim_ascii();
        if !members.is_empty() {
            self.json.push(if self.json.is_empty() { '{' } else { ',' });
            self.json.push_str(members);
        }
    }

    /// Stores the members since [`EventProperties::begin`] for the event at this position.
    pub fn store(&mut self, at: usize, buffer: &mut RecordBuffer) -> Result<PropertiesSpan, Refusal> {
        if self.json.is_empty() {
            return Ok(PropertiesSpan::default());
        }
        self.json.push('}');
        let json = of_valid_object(&self.json).map_err(|mut refusal| {
            refusal.detail += " (an event's properties are the members of `data` that its meter does not read)";
            refusal
        })?;
        self.stored.resize(self.stored.len().max(at + 1), PropertiesSpan::default());
        if buffer.properties(self.stored[at]) != json {
            self.stored[at] = buffer.add_properties(&json);
        }
        Ok(self.stored[at])
    }
}
