//! The names by which records are filtered and grouped, and their values in a row.

use std::borrow::Cow;
use std::collections::BTreeMap;

use reckoner_core::base::money::{SCALE, print_scaled, without_exponent};
use reckoner_core::base::time::Timestamp;
use reckoner_files::archive::Row;
use reckoner_intake::cloud_events::Data;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::ListRecordsRequest;
use serde_json::value::RawValue;

/// The names that one request groups by.
const NAMES_MAX: usize = 8;
/// The conditions of one request.
const CONDITIONS_MAX: usize = 100;

/// A value of a column, an attribute or a property.
enum FieldValue<'a> {
    /// Also `true`, `false`, and the JSON of an array or object.
    Text(Cow<'a, str>),
    /// Without an exponent or needless zeros.
    Number(String),
    Time(Timestamp),
}

/// The text by which a row is grouped. It is empty if the row has no value.
pub(super) fn text_of(row: &Row<'_>, name: &str) -> String {
    match value_of(row, name) {
        Some(FieldValue::Text(text)) => text.into_owned(),
        Some(FieldValue::Number(digits)) => digits,
        Some(FieldValue::Time(time)) => time.to_string(),
        None => String::new(),
    }
}

/// A plain name means the first of a column, an attribute and a property that has a value.
fn value_of<'a>(row: &Row<'a>, name: &str) -> Option<FieldValue<'a>> {
    if let Some(path) = name.strip_prefix("properties.") {
        return member(row.properties?, path);
    }
    if let Some(attribute) = name.strip_prefix("attributes.").or_else(|| name.strip_prefix("attribute:")) {
        return member(row.attributes?, attribute);
    }
    column(row, name).or_else(|| member(row.attributes?, name)).or_else(|| member(row.properties?, name))
}

fn column<'a>(row: &Row<'a>, name: &str) -> Option<FieldValue<'a>> {
    let text = |text: &'a str| (!text.is_empty()).then(|| FieldValue::Text(text.into()));
    let decimal = |number: Option<i128>| Some(FieldValue::Number(print_scaled(number?, SCALE)));
    let flag = |flag: bool| text(if flag { "true" } else { "false" });
    match name {
        "id" => text(row.id?),
        "account" => text(row.account),
        "service" => text(row.service),
        "usage_type" => text(row.usage_type),
        "operation" => text(row.operation),
        "region" => text(row.region),
        "corrects" => text(row.corrects?),
        "customer" => text(row.customer),
        "producer" => text(row.producer),
        "meter" => text(row.meter),
        "cycle" => Some(FieldValue::Text(row.cycle.to_string().into())),
        "quantity" => decimal(row.quantity),
        "amount" => decimal(row.amount),
        "counted" => decimal(row.counted),
        "sequence" => Some(FieldValue::Number(row.sequence?.to_string())),
        "position" => Some(FieldValue::Number(row.position.to_string())),
        "start" => Some(FieldValue::Time(row.start)),
        "end" => row.end.map(FieldValue::Time),
        "received" => Some(FieldValue::Time(row.received)),
        "late" => flag(row.late),
        "restated" => flag(row.restated),
        _ => None,
    }
}

/// The value at a dotted path of a JSON object or array. A member's name can itself contain dots.
fn member<'a>(json: &'a str, path: &str) -> Option<FieldValue<'a>> {
    let members: BTreeMap<String, &RawValue> = if json.starts_with('[') {
        let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
        items.into_iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect()
    } else {
        // The first of two members with one name counts, as in DuckDB.
        let Data(members) = serde_json::from_str(json).ok()?;
        members.into_iter().rev().map(|(name, value)| (name.0.into_owned(), value)).collect()
    };
    let Some(value) = members.get(path).map(|value| value.get()) else {
        return path.match_indices('.').find_map(|(dot, _)| member(members.get(&path[..dot])?.get(), &path[dot + 1..]));
    };
    match value.as_bytes().first()? {
        b'n' => None,
        b'"' => serde_json::from_str(value).ok().map(|text: String| FieldValue::Text(text.into())),
        b'-' | b'0'..=b'9' => Some(FieldValue::Number(plain_number(value))),
        _ => Some(FieldValue::Text(value.into())),
    }
}

/// One spelling of a number, so that `41`, `41.0` and `4.1e1` are equal. No digit is lost, and other texts stay.
fn plain_number(text: &str) -> String {
    let number = without_exponent(text);
    let (sign, digits) = number.strip_prefix('-').map_or(("", &*number), |digits| ("-", digits));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return text.to_owned();
    }
    match (whole.trim_start_matches('0'), fraction.trim_end_matches('0')) {
        ("", "") => "0".to_owned(),
        (whole, "") => format!("{sign}{whole}"),
        (whole, fraction) => format!("{sign}{whole:0>1}.{fraction}"),
    }
}

/// A value of a condition, in each form that it can be compared in.
struct Operand {
    text: String,
    number: String,
    time: Option<Timestamp>,
}

impl Operand {
    fn equals(&self, value: Option<&FieldValue<'_>>) -> bool {
        match value {
            Some(FieldValue::Text(text)) => *text == self.text,
            Some(FieldValue::Number(digits)) => *digits == self.number,
            Some(FieldValue::Time(time)) => self.time.is_some_and(|given| given.0.div_euclid(1_000) * 1_000 == time.0),
            None => self.text.is_empty(),
        }
    }
}

/// The filters of a request, except its cycles, times and bill. An empty text allows all rows.
pub(super) struct Filter {
    pub meter: String,
    pub account: String,
    id: String,
    producer: String,
    /// The allowed values of each name.
    conditions: BTreeMap<String, Vec<Operand>>,
}

impl Filter {
    pub fn of(request: &ListRecordsRequest) -> Result<Filter, ApiError> {
        if request.r#where.len() > CONDITIONS_MAX {
            return Err(ApiError::invalid(format!("`where` takes at most {CONDITIONS_MAX} conditions")));
        }
        let mut conditions: BTreeMap<String, Vec<Operand>> = BTreeMap::new();
        for condition in &request.r#where {
            // `a!=b` or `a>=b` would otherwise be a name that matches nothing.
            let is_name = |name: &str| !name.is_empty() && !name.ends_with(['!', '<', '>']);
            let Some((name, text)) = condition.split_once('=').filter(|(name, _)| is_name(name)) else {
                return Err(ApiError::invalid(format!(
                    "`where` has '{condition:.128}', but supports only equality; write it like user=ann"
                )));
            };
            let operand = Operand { text: text.to_owned(), number: plain_number(text), time: text.parse().ok() };
            conditions.entry(name.to_owned()).or_default().push(operand);
        }
        let ListRecordsRequest { meter, account, id, producer, .. } = request.clone();
        Ok(Filter { meter, account, id, producer, conditions })
    }

    /// Whether it selects whole counters, so that its rows can be compared with them.
    pub fn keeps_counters_whole(&self) -> bool {
        self.id.is_empty() && self.producer.is_empty() && self.conditions.is_empty()
    }

    pub fn allows_series(&self, meter: &str, account: &str) -> bool {
        (self.meter.is_empty() || self.meter == meter) && (self.account.is_empty() || self.account == account)
    }

    pub fn allows(&self, row: &Row<'_>) -> bool {
        let has_id = || match row.id {
            // An event that feeds several meters has the id `ID/METER` on each.
            Some(id) => id
                .strip_prefix(&self.id)
                .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('/') == Some(row.meter)),
            None => row.sequence.is_some_and(|number| self.id.parse() == Ok(number)),
        };
        let holds = |(name, operands): (&String, &Vec<Operand>)| {
            let value = value_of(row, name);
            operands.iter().any(|operand| operand.equals(value.as_ref()))
        };
        self.allows_series(row.meter, row.account)
            && (self.id.is_empty() || has_id())
            && (self.producer.is_empty() || self.producer == row.producer)
            && self.conditions.iter().all(holds)
    }
}

/// The distinct names of a request's `by`, in order.
pub(super) fn group_names(request: &ListRecordsRequest) -> Result<Vec<String>, ApiError> {
    let mut names: Vec<String> = Vec::new();
    for name in request.by.iter().flat_map(|names| names.split(',')).map(str::trim).filter(|name| !name.is_empty()) {
        if !names.iter().any(|known| known == name) {
            names.push(name.to_owned());
        }
        if names.len() > NAMES_MAX {
            return Err(ApiError::invalid(format!("`by` takes at most {NAMES_MAX} names")));
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::super::bill_rows_test::row;
    use super::*;

    #[test]
    fn conditions_compare_values_by_their_type() {
        let properties = r#"{"user": "ann", "build": 41.0, "zip": "007", "big": 12345678901234567890123, "ok": true,
            "gone": null, "region": "eu", "meter": "m", "a.b": {"c": [1, {"d": "x=y"}]}, "tiny": -5e-2, "user": "bob"}"#;
        let row = Row { properties: Some(properties), attributes: Some(r#"{"model":"o1"}"#), ..row(0, 0, 600) };
        let allows = |conditions: &str| {
            let request = ListRecordsRequest {
                r#where: conditions.split(' ').map(str::to_owned).collect(),
                ..Default::default()
            };
            Filter::of(&request).map(|filter| filter.allows(&row)).ok()
        };
        for conditions in [
            "user=ann build=41 build=42 ok=true",
            "build=4.1e1 zip=007 big=12345678901234567890123 tiny=-0.050",
            "gone= other= corrects=",
            "model=o1 attributes.model=o1 attribute:model=o1",
            "region=eu meter=tokens properties.meter=m",
            "a.b.c.0=1 a.b.c.1.d=x=y",
            "quantity=600.0 late=false start=2026-09-01T02:00:00+02:00",
        ] {
            assert_eq!(allows(conditions), Some(true), "{conditions}");
        }
        for conditions in ["user=Ann", "user=", "zip=7", "big=12345678901234567890124", "meter=m", "user=ann ok=1"] {
            assert_eq!(allows(conditions), Some(false), "{conditions}");
        }
        for conditions in ["user", "=ann", "user!=ann", "build>=41"] {
            assert_eq!(allows(conditions), None, "{conditions}");
        }
        assert_eq!(["build", "tiny", "user", "gone"].map(|name| text_of(&row, name)), ["41", "-0.05", "ann", ""]);
    }
}
