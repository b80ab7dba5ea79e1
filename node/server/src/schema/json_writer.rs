//! Writes an encoded reply as the JSON of [`super::json_out::object`], without building a message or a JSON tree.
//! Building those costs more than rating a small customer.

use prost::Message as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};
use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::proto::Position;
use serde::Serialize;

use super::fields::{self, Field, Shape};

/// One value on the wire: a number, or else bytes.
#[derive(Clone, Copy, Default)]
struct WireValue<'b> {
    tag: u32,
    number: u64,
    bytes: Option<&'b [u8]>,
}

struct JsonWriter<'b> {
    text: Vec<u8>,
    /// The values of the message that is being written, after those of its parents. Each message's are sorted by tag.
    values: Vec<WireValue<'b>>,
    positions: Vec<Position>,
}

/// The JSON with a final line feed, and the positions at the top of the message. `None` if the bytes are invalid.
pub fn write(message: &MessageDescriptor, bytes: &[u8]) -> Option<(Vec<u8>, Vec<Position>)> {
    let (text, values) = (Vec::with_capacity(3 * bytes.len() + 256), Vec::with_capacity(64));
    let mut writer = JsonWriter { text, values, positions: Vec::new() };
    writer.object(fields::of(message), bytes)?;
    writer.text.push(b'\n');
    Some((writer.text, writer.positions))
}

impl<'b> JsonWriter<'b> {
    fn object(&mut self, fields: &[Field], mut bytes: &'b [u8]) -> Option<()> {
        let (first, is_top) = (self.values.len(), self.text.is_empty());
        while !bytes.is_empty() {
            let ((tag, wire_type), number) = (decode_key(&mut bytes).ok()?, decode_varint(&mut bytes).ok()?);
            let content = match wire_type {
                WireType::Varint => None,
                WireType::LengthDelimited => Some(bytes.split_off(..number as usize)?),
                _ => return None,
            };
            self.values.push(WireValue { tag, number, bytes: content });
        }
        self.values[first..].sort_by_key(|value| value.tag);

        self.text.push(b'{');
        let mut until = first;
        for field in fields {
            let from = until + self.values[until..].iter().take_while(|value| value.tag < field.tag).count();
            until = from + self.values[from..].iter().take_while(|value| value.tag == field.tag).count();
            if is_top && matches!(field.shape, Shape::Position) {
                self.positions
                    .extend(self.values[from..until].iter().filter_map(|value| Position::decode(value.bytes?).ok()));
            }
            let Some(key) = field.json_key.as_ref().filter(|_| from < until || !field.is_optional) else { continue };
            self.text.extend_from_slice(key.as_bytes());
            if field.is_list {
                self.text.push(b'[');
                (from..until).try_for_each(|position| self.items(field, self.values[position]))?;
                self.close(b']');
            } else {
                self.value(field, self.values[from..until].last().copied().unwrap_or_default())?;
            }
            self.text.push(b',');
        }
        self.close(b'}');
        self.values.truncate(first);
        Some(())
    }

    fn close(&mut self, bracket: u8) {
        self.text.pop_if(|last| *last == b',');
        self.text.push(bracket);
    }

    /// One value on the wire can hold many numbers of a list.
    fn items(&mut self, field: &Field, value: WireValue<'b>) -> Option<()> {
        let is_number = matches!(field.shape, Shape::Flag | Shape::Integer(..) | Shape::Instant | Shape::Word(_));
        let Some(mut packed) = value.bytes.filter(|_| is_number) else {
            return self.value(field, value).map(|()| self.text.push(b','));
        };
        while !packed.is_empty() {
            self.items(field, WireValue { number: decode_varint(&mut packed).ok()?, ..WireValue::default() })?;
        }
        Some(())
    }

    fn value(&mut self, field: &Field, WireValue { number, bytes, .. }: WireValue<'b>) -> Option<()> {
        let bytes = bytes.unwrap_or_default();
        match &field.shape {
            // Nearly all texts are names and numbers, which need no escapes.
            Shape::Text if bytes.iter().all(|byte| matches!(byte, b' '..=b'!' | b'#'..=b'[' | b']'..=b'~')) => {
                self.text.push(b'"');
                self.text.extend_from_slice(bytes);
                self.text.push(b'"');
                Some(())
            }
            Shape::Text => self.scalar(str::from_utf8(bytes).ok()?),
            Shape::Flag => self.scalar(number != 0),
            Shape::Integer(0, _) => self.scalar(number),
            Shape::Integer(..) if field.descriptor.kind() == Kind::Sint64 => {
                self.scalar((number >> 1) as i64 ^ -((number & 1) as i64))
            }
            Shape::Integer(..) => self.scalar(number as i64),
            Shape::Instant => self.scalar(Timestamp(number as i64).to_string()),
            Shape::Bytes => self.scalar(hex(bytes)),
            Shape::Json => self.embedded(bytes),
            Shape::Word(kind) => {
                self.scalar(fields::words(kind).into_iter().find(|word| word.1 == number as i32).map(|word| word.0))
            }
            Shape::Object(_) => self.object(field.members(), bytes),
            Shape::Position | Shape::Freshness => None,
        }
    }

    /// Copies JSON without its white space. Parsing it into a value would round long numbers.
    fn embedded(&mut self, json: &[u8]) -> Option<()> {
        if serde_json::from_slice::<&serde_json::value::RawValue>(json).is_err() {
            return self.scalar(());
        }
        let (mut is_in_string, mut is_escaped) = (false, false);
        for byte in json {
            is_in_string ^= *byte == b'"' && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            if is_in_string || !byte.is_ascii_whitespace() {
                self.text.push(*byte);
            }
        }
        Some(())
    }

    fn scalar(&mut self, value: impl Serialize) -> Option<()> {
        serde_json::to_writer(&mut self.text, &value).ok()
    }
}

#[cfg(test)]
mod tests {
    use prost_reflect::{DynamicMessage, Value};
    use rand::rngs::SmallRng;
    use rand::{Rng as _, SeedableRng as _};

    use super::*;
    use crate::schema::calls::CALLS;
    use crate::schema::json_out;

    fn draw(kind: &Kind, depth: u32, random: &mut SmallRng) -> Value {
        let text = ["", "a \"b\",\n€", r#"{"z": [1], "a": null}"#, "a-1.5", "a\\b"][random.random_range(0..5)];
        match kind {
            Kind::Message(descriptor) => {
                let mut message = DynamicMessage::new(descriptor.clone());
                for field in descriptor.fields().filter(|_| depth < 4) {
                    let mut items =
                        Vec::from_iter((0..random.random_range(0..3)).map(|_| draw(&field.kind(), depth + 1, random)));
                    let value = if field.is_list() { Some(Value::List(items)) } else { items.pop() };
                    value.into_iter().for_each(|value| message.set_field(&field, value));
                }
                Value::Message(message)
            }
            Kind::String => Value::String(text.into()),
            Kind::Bytes => Value::Bytes(text.into()),
            Kind::Bool => Value::Bool(random.random()),
            Kind::Uint32 => Value::U32(random.random()),
            Kind::Uint64 => Value::U64(random.random()),
            Kind::Enum(_) => Value::EnumNumber(random.random_range(0..4)),
            _ => Value::I64(random.random::<i32>().into()),
        }
    }

    #[test]
    fn every_reply_has_the_same_json_as_its_message() {
        let mut random = SmallRng::seed_from_u64(1);
        for descriptor in CALLS.iter().map(|call| call.method.output()).cycle().take(10 * CALLS.len()) {
            let Value::Message(message) = draw(&Kind::Message(descriptor.clone()), 0, &mut random) else { panic!() };
            let (text, positions) = write(&descriptor, &message.encode_to_vec()).unwrap();
            let expected = format!("{}\n", serde_json::Value::from(json_out::object(&message)));
            assert_eq!((String::from_utf8(text).unwrap(), positions), (expected, json_out::positions(&message)));
        }
    }
}
