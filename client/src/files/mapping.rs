//! Usage files that other programs wrote: which of their columns or members hold the fields of a record, which fields
//! are the same for all records, and how numbers and times are written.

use std::borrow::Cow;
use std::collections::BTreeMap;

use reckoner_shard::base::money::parse_scaled;
use reckoner_shard::base::time::Timestamp;
use serde_json::value::RawValue;

use super::columns::{ATTRIBUTE, ColumnName, FIELDS};
use super::written::{RecordTexts, Value};

/// How a file's fields become those of records. The default takes them as they are.
#[derive(Clone, Debug, Default)]
pub struct FieldMapping {
    /// Fields that have another name in the file.
    pub columns: Vec<ColumnName>,
    /// Fields with the value that all records get.
    pub fixed: Vec<ColumnName>,
    /// Numbers are written like 1234,5.
    pub decimal_comma: bool,
}

impl FieldMapping {
    pub fn is_plain(&self) -> bool {
        self.columns.is_empty() && self.fixed.is_empty() && !self.decimal_comma
    }

    /// The value that all records get for a field.
    pub fn fixed(&self, field: &str) -> Option<&str> {
        self.fixed.iter().find(|own| own.field == field).map(|own| own.column.as_str())
    }

    /// Hands the fields of a row to `take` as records have them.
    pub fn apply<T>(
        &self,
        written: RecordTexts<'_>,
        take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        if self.is_plain() {
            return take(written);
        }
        let mut written: RecordTexts<'_> = written;
        self.fixed.iter().for_each(|own| written.set(&own.field, &own.column));
        let (quantity, amount) = (self.number("quantity", written.quantity)?, self.number("amount", written.amount)?);
        let (start, end) = (instant(written.start), instant(written.end));
        take(RecordTexts { quantity: &quantity, amount: &amount, start: &start, end: &end, ..written })
    }

    /// The same for a JSON object. A name with dots leads into objects, and members without a field are left out.
    pub fn apply_to_json<T>(
        &self,
        text: &[u8],
        take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
    ) -> serde_json::Result<Result<T, String>> {
        let object: BTreeMap<String, &RawValue> = serde_json::from_slice(text)?;
        let is_named = |field: &&str| self.columns.iter().chain(&self.fixed).any(|own| own.field == *field);
        let plain = FIELDS.into_iter().filter(|field| !is_named(field)).map(|field| (field, field));
        let mut values: Vec<(String, Value<'_>)> = Vec::new();
        for (field, path) in plain.chain(self.columns.iter().map(|own| (own.field.as_str(), own.column.as_str()))) {
            if let Some(raw) = member(&object, path) {
                values.push((field.to_owned(), serde_json::from_str(raw.get())?));
            }
        }
        if let Some(raw) = object.get("attributes") {
            let own: Option<BTreeMap<String, Value<'_>>> = serde_json::from_str(raw.get())?;
            values.splice(0..0, own.into_iter().flatten().map(|(name, value)| (format!("{ATTRIBUTE}{name}"), value)));
        }
        let mut written = RecordTexts::default();
        values.iter().for_each(|(field, value)| written.set(field, &value.0));
        Ok(self.apply(written, take))
    }

    /// A point beside decimal commas may part thousands, so it is never guessed at.
    fn number<'t>(&self, field: &str, text: &'t str) -> Result<Cow<'t, str>, String> {
        let is_text = || text.contains(|own: char| own.is_alphabetic() && !matches!(own, 'e' | 'E'));
        if !self.decimal_comma || self.fixed(field).is_some() || is_text() {
            return Ok(text.into());
        }
        let doubt = || {
            format!(
                "{field}: '{text:.40}' contains a '.', but --decimal-comma is set; save the file without thousands \
                 separators"
            )
        };
        if text.contains('.') { Err(doubt()) } else { Ok(text.replace(',', ".").into()) }
    }
}

fn member<'t>(object: &BTreeMap<String, &'t RawValue>, path: &str) -> Option<&'t RawValue> {
    object.get(path).copied().or_else(|| {
        let (outer, rest) = path.split_once('.')?;
        member(&serde_json::from_str(object.get(outer)?.get()).ok()?, rest)
    })
}

/// Seconds or milliseconds since 1970, and days like 31.12.2026, as records write them; anything else as it is.
fn instant(text: &str) -> Cow<'_, str> {
    let is_digits = |own: &str, length: usize| own.len() == length && own.bytes().all(|byte| byte.is_ascii_digit());
    let since_1970 = |scale| parse_scaled(text, scale).ok().and_then(|at| i64::try_from(at).ok()).map(Timestamp);
    let read = match text.split('.').collect::<Vec<_>>()[..] {
        [day, month, year] if is_digits(day, 2) && is_digits(month, 2) && is_digits(year, 4) => {
            Some(format!("{year}-{month}-{day}"))
        }
        [whole, ..] if is_digits(whole, 10) => since_1970(9).map(|at| at.to_string()),
        [whole, ..] if is_digits(whole, 13) => since_1970(6).map(|at| at.to_string()),
        _ => None,
    };
    read.map_or(text.into(), Cow::Owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_programs_write_them() {
        let read = ["1788220800", "1788220800.5", "1788220800250", "01.09.2026", "2026-09-01", "17882"].map(instant);
        let (day, at) = ("2026-09-01", |rest: &str| format!("2026-09-01T00:00:{rest}Z"));
        assert_eq!(read, [&at("00"), &at("00.5"), &at("00.25"), day, day, "17882"]);
    }
}
