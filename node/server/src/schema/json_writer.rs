//! Writes an encoded message as JSON. An absent field is left out; a zero, `false` and `[]` are printed. It builds no
//! message or JSON tree, which would cost more than rating a small customer.

use prost::Message as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};
use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::proto::Position;
use serde::Serialize;

use super::fields::{self, Field, Shape};

/// An outline is parsed again, and the parser accepts 128 levels.
const OUTLINE_BRACKETS_MAX: usize = 100;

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
    items_max: usize,
}

/// The JSON with a final line feed, and the positions at the top of the message. `None` if the bytes are invalid.
pub fn write(message: &MessageDescriptor, bytes: &[u8]) -> Option<(Vec<u8>, Vec<Position>)> {
    write_outline(message, bytes, usize::MAX)
}

/// The same with `null` for each text or message of a list after the first `items_max`.
pub fn write_outline(message: &MessageDescriptor, bytes: &[u8], items_max: usize) -> Option<(Vec<u8>, Vec<Position>)> {
    let (text, values) = (Vec::with_capacity(3 * bytes.len() + 256), Vec::with_capacity(64));
    let mut writer = JsonWriter { text, values, positions: Vec::new(), items_max };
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
                let omitted = until.min(from.saturating_add(self.items_max));
                (from..omitted).try_for_each(|position| self.items(field, self.values[position]))?;
                (omitted..until).for_each(|_| self.text.extend_from_slice(b"null,"));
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
        let brackets = || json.iter().filter(|byte| b"[{".contains(byte)).count();
        let may_be_deep = self.items_max < usize::MAX && brackets() > OUTLINE_BRACKETS_MAX;
        if may_be_deep || serde_json::from_slice::<&serde_json::value::RawValue>(json).is_err() {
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
    use reckoner_sdk::proto::{ListWorkReply, Task};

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
    fn every_request_and_reply_is_written_with_its_present_members() {
        let mut random = SmallRng::seed_from_u64(1);
        let descriptors = CALLS.iter().flat_map(|call| [call.method.input(), call.method.output()]);
        for descriptor in descriptors.cycle().take(10 * CALLS.len()) {
            let Value::Message(message) = draw(&Kind::Message(descriptor.clone()), 0, &mut random) else { panic!() };
            let is_present = |field: &&Field| !field.is_optional || message.has_field(&field.descriptor);
            let members = fields::of(&descriptor).iter().filter(|field| field.is_member()).filter(is_present);
            let written = json_out::object(&message);
            assert!(written.keys().eq(members.map(|field| &field.name)), "{}: {written:?}", descriptor.name());
        }
    }

    #[test]
    fn texts_are_escaped_and_an_outline_omits_later_items() {
        let task = |detail: &str| Task { detail: detail.into(), next_steps: vec!["a".into()], ..Task::default() };
        let reply = ListWorkReply { tasks: vec![task("\"€\"\n"), task("b")], ..ListWorkReply::default() };
        let descriptor = CALLS.iter().map(|call| call.method.output()).find(|reply| reply.name() == "ListWorkReply");
        let (text, _) = write_outline(&descriptor.unwrap(), &reply.encode_to_vec(), 1).unwrap();
        let first = r#"{"kind":"","customer":"","payer":"","subject":"","detail":"\"€\"\n","invoice_number":"","next_steps":["a"]}"#;
        assert_eq!(
            String::from_utf8(text).unwrap(),
            format!("{{\"tasks\":[{first},null],\"next_page_token\":\"\"}}\n")
        );
    }
}
