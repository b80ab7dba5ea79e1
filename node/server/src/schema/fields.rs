//! How each field of the contract looks over HTTP: its name and its shape. `options.proto` states the rules.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use prost_reflect::{EnumDescriptor, EnumValueDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use reckoner_sdk::proto::Form;

use super::calls::{POOL, option};

/// The fields of each message, by its full name; reading options is too slow for every line of a bill.
static FIELDS: LazyLock<BTreeMap<String, Vec<Field>>> = LazyLock::new(|| {
    let own = POOL.all_messages().filter(|message| message.package_name() == "reckoner.v1");
    own.map(|message| (message.full_name().to_owned(), message.fields().map(Field::of).collect())).collect()
});

/// A field as HTTP has it.
#[derive(Debug)]
pub struct Field {
    pub descriptor: FieldDescriptor,
    pub name: String,
    pub shape: Shape,
    /// The descriptor has these three too, behind several lookups.
    pub(super) tag: u32,
    pub(super) is_list: bool,
    pub(super) is_optional: bool,
    /// The name in quotes, with its colon. `None` unless the field is a member of its message's JSON object.
    pub(super) json_key: Option<Box<str>>,
    forms: Vec<Form>,
    members: OnceLock<&'static [Field]>,
}

/// What a value looks like.
#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    Text,
    Flag,
    /// A whole number within these bounds.
    Integer(i128, i128),
    /// RFC 3339.
    Instant,
    /// Hexadecimal digits.
    Bytes,
    /// Embedded JSON.
    Json,
    /// A value of an enum, in small letters.
    Word(EnumDescriptor),
    Object(MessageDescriptor),
    /// It travels in the header `reckoner-position`.
    Position,
    /// It travels in the header `reckoner-at-least`.
    Freshness,
}

/// The fields of a message, in the order of their tags.
pub fn of(message: &MessageDescriptor) -> &'static [Field] {
    FIELDS.get(message.full_name()).map_or(&[], Vec::as_slice)
}

/// The values of an enum that callers may write, with their numbers.
pub fn words(kind: &EnumDescriptor) -> Vec<(String, i32)> {
    let word = |value: EnumValueDescriptor| {
        let word = value.name().rsplit('_').next().unwrap_or_default().to_ascii_lowercase();
        (word != "unspecified").then(|| (word, value.number()))
    };
    kind.values().filter_map(word).collect()
}

impl Field {
    pub fn has(&self, form: Form) -> bool {
        self.forms.contains(&form)
    }

    /// Whether it is a member of its message's JSON object, or a parameter.
    pub fn is_member(&self) -> bool {
        self.json_key.is_some()
    }

    /// The fields of its message, if it is one.
    pub(super) fn members(&self) -> &'static [Field] {
        self.members.get_or_init(|| if let Shape::Object(message) = &self.shape { of(message) } else { &[] })
    }

    fn of(descriptor: FieldDescriptor) -> Field {
        let forms = option(&descriptor.options(), "form").and_then(|forms| Some(forms.as_list()?.to_vec()));
        let forms: Vec<Form> =
            forms.iter().flatten().filter_map(|form| form.as_enum_number()?.try_into().ok()).collect();
        let shape = match descriptor.kind() {
            _ if forms.contains(&Form::Json) => Shape::Json,
            Kind::Int64 if descriptor.name().ends_with("_ns") => Shape::Instant,
            Kind::Uint32 => Shape::Integer(0, u32::MAX.into()),
            Kind::Uint64 => Shape::Integer(0, u64::MAX.into()),
            Kind::Int64 | Kind::Sint64 => Shape::Integer(i64::MIN.into(), i64::MAX.into()),
            Kind::Bool => Shape::Flag,
            Kind::String => Shape::Text,
            Kind::Bytes => Shape::Bytes,
            Kind::Enum(kind) => Shape::Word(kind),
            Kind::Message(message) if message.name() == "Position" => Shape::Position,
            Kind::Message(message) if message.name() == "Freshness" => Shape::Freshness,
            Kind::Message(message) => Shape::Object(message),
            other => unreachable!("the contract has no field of kind {other:?}"),
        };
        // Only embedded JSON is renamed; elsewhere protobuf's own JSON names are in camel case.
        let name = if shape == Shape::Json { descriptor.json_name() } else { descriptor.name() };
        let name = name.strip_suffix("_ns").unwrap_or(name).to_owned();
        let (tag, is_list, is_optional) = (descriptor.number(), descriptor.is_list(), descriptor.supports_presence());
        let is_elsewhere = matches!(shape, Shape::Position | Shape::Freshness)
            || forms.iter().any(|form| matches!(form, Form::Hidden | Form::Body | Form::Wait));
        let json_key = (!is_elsewhere).then(|| format!("\"{name}\":").into());
        Field { descriptor, name, shape, tag, is_list, is_optional, json_key, forms, members: OnceLock::new() }
    }
}
