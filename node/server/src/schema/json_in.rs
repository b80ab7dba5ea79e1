//! From JSON and parameters to a message. Nothing is ignored, all faults are told at once, and no number passes through
//! a float.

use std::collections::BTreeMap;

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use reckoner_core::base::time::Timestamp;
use reckoner_files::bundle::unhex;
use reckoner_sdk::proto::Form;
use serde::Serialize;
use serde_json::value::RawValue;

use super::calls::Call;
use super::fields::{self, Field, Shape};

/// Faults that are told; more would hide the first.
const FAULTS_MAX: usize = 100;

/// One thing that is wrong with a request.
#[derive(Clone, Debug, Serialize)]
pub struct Fault {
    /// A JSON pointer into the body, or the name of a parameter or header.
    pub pointer: String,
    pub detail: String,
}

/// What is wrong so far.
#[derive(Debug, Default)]
pub struct Faults(pub Vec<Fault>);

impl Faults {
    pub fn add(&mut self, pointer: &str, detail: impl Into<String>) {
        if self.0.len() < FAULTS_MAX {
            self.0.push(Fault { pointer: pointer.chars().take(200).collect(), detail: detail.into() });
        }
    }

    /// A name is none of those that there are.
    pub fn add_unknown<'n>(&mut self, pointer: &str, known: impl Iterator<Item = &'n str>) {
        let known = known.collect::<Vec<_>>().join(", ");
        self.add(pointer, format!("unknown name; valid names: {}", if known.is_empty() { "none" } else { &known }));
    }
}

/// Sets a field from the text of a parameter; a list gets one more item.
pub fn set_text(message: &mut DynamicMessage, field: &Field, text: &str, faults: &mut Faults) {
    match (scalar(&field.shape, text), message.get_field_mut(&field.descriptor)) {
        (Err(why), _) => faults.add(&field.name, why),
        (Ok(value), Value::List(items)) => items.push(value),
        (Ok(value), own) => *own = value,
    }
}

/// Sets the fields that a JSON object has; `allowed` are those that it may have.
pub fn set_object(message: &mut DynamicMessage, allowed: &[&Field], json: &str, at: &str, faults: &mut Faults) {
    let members: BTreeMap<String, &RawValue> = match serde_json::from_str(json) {
        Ok(members) => members,
        Err(error) => return faults.add(at, format!("expected a JSON object: {error}")),
    };
    let mut choices = BTreeMap::new();
    for (name, raw) in &members {
        let at = format!("{at}/{}", name.replace('~', "~0").replace('/', "~1"));
        let Some(field) = allowed.iter().find(|field| field.name == *name) else {
            faults.add_unknown(&at, allowed.iter().map(|field| field.name.as_str()));
            continue;
        };
        let choice = field.descriptor.containing_oneof();
        if let Some(other) = choice.and_then(|choice| choices.insert(choice.name().to_owned(), name)) {
            faults.add(&at, format!("this field cannot be combined with '{other}'; specify only one of the two"));
        }
        let value = match field.descriptor.is_list() {
            true => list(field, raw, &at, faults),
            false => item(field, raw, &at, faults),
        };
        value.into_iter().for_each(|value| message.set_field(&field.descriptor, value));
    }
    // A header may have set the field.
    let is_missing = |field: &&&Field| !members.contains_key(&field.name) && !message.has_field(&field.descriptor);
    for field in allowed.iter().filter(|field| field.has(Form::Needed)).filter(is_missing) {
        faults.add(&format!("{at}/{}", field.name), "this field is required");
    }
}

fn list(field: &Field, raw: &RawValue, at: &str, faults: &mut Faults) -> Option<Value> {
    let items =
        serde_json::from_str::<Vec<&RawValue>>(raw.get()).inspect_err(|_| faults.add(at, "expected a list")).ok()?;
    let values = items.iter().enumerate().filter_map(|(index, raw)| item(field, raw, &format!("{at}/{index}"), faults));
    Some(Value::List(values.collect()))
}

fn item(field: &Field, raw: &RawValue, at: &str, faults: &mut Faults) -> Option<Value> {
    let raw = raw.get();
    let is_number = raw.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    let value = match &field.shape {
        Shape::Object(kind) => {
            let mut message = DynamicMessage::new(kind.clone());
            let allowed: Vec<&Field> = fields::of(&message.descriptor()).iter().filter(|own| own.is_member()).collect();
            set_object(&mut message, &allowed, raw, at, faults);
            return Some(Value::Message(message));
        }
        Shape::Json => Ok(Value::Bytes(raw.to_owned().into())),
        Shape::Flag | Shape::Integer(..) => scalar(&field.shape, raw),
        shape if is_number && field.has(Form::Decimal) => scalar(shape, raw),
        shape => match serde_json::from_str::<String>(raw) {
            Ok(text) => scalar(shape, &text),
            Err(_) => Err("expected a string".to_owned()),
        },
    };
    value.inspect_err(|why| faults.add(at, why)).ok()
}

fn scalar(shape: &Shape, text: &str) -> Result<Value, String> {
    match shape {
        Shape::Text => Ok(Value::String(text.to_owned())),
        Shape::Flag => text.parse().map(Value::Bool).map_err(|_| "expected true or false".to_owned()),
        Shape::Integer(least, most) => match text.parse::<i128>().ok().filter(|own| (least..=most).contains(&own)) {
            None => Err(format!("expected a whole number from {least} to {most}")),
            Some(number) if *least < 0 => Ok(Value::I64(number as i64)),
            Some(number) if *most > i128::from(u32::MAX) => Ok(Value::U64(number as u64)),
            Some(number) => Ok(Value::U32(number as u32)),
        },
        Shape::Instant => text.parse::<Timestamp>().map(|at| Value::I64(at.0)).map_err(|why| why.to_string()),
        Shape::Bytes => unhex(text).map(|bytes| Value::Bytes(bytes.into())).ok_or("expected hexadecimal digits".into()),
        Shape::Word(kind) => {
            let (words, numbers): (Vec<String>, Vec<i32>) = fields::words(kind).into_iter().unzip();
            let found = words.iter().position(|word| word == text).map(|index| Value::EnumNumber(numbers[index]));
            found.ok_or_else(|| format!("expected one of {}", words.join(", ")))
        }
        Shape::Json | Shape::Object(_) | Shape::Position | Shape::Freshness => {
            Err("this field cannot be set here".into())
        }
    }
}

/// The members of a request beside its path: they stand in its JSON body where it has one, else in its query.
pub fn members_of(call: &Call) -> Vec<&'static Field> {
    let all = fields::of(&call.method.input()).iter();
    all.filter(|field| field.is_member() && !call.has_in_path(&field.descriptor)).collect()
}

/// Whether a request under this verb has its members in a JSON body.
pub fn has_json_body(call: &Call, verb: &str) -> bool {
    matches!(verb, "POST" | "PUT" | "PATCH")
        && !fields::of(&call.method.input()).iter().any(|field| field.has(Form::Body))
}
