//! From tree to types, by serde: a decimal field gets the digits exactly as they were written, with or without quotes;
//! an error stands at the key or value that caused it.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use reckoner_core::base::spelling::SpellChecker;
use serde::de::value::StrDeserializer;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Expected, IntoDeserializer, MapAccess,
    SeqAccess, Unexpected, VariantAccess, Visitor,
};
use serde::forward_to_deserialize_any;

use super::tree::{Kind, Node, split_number};
use crate::source::finding::{Finding, Source};

/// Reads a document as a `T`. The type of each field says whether a scalar is a text or a number, so `T` has no tagged
/// or flattened parts: serde would read these before it knows their types. [`crate::documents::clauses`] does without.
pub fn read<T: DeserializeOwned>(source: &Arc<Source>, node: &Node) -> Result<T, Finding> {
    T::deserialize(Reader { node }).map_err(|error| error.finding(source, node))
}

/// A serde error with its place.
#[derive(Debug)]
struct ReadError {
    message: String,
    span: Option<Range<usize>>,
}

impl ReadError {
    /// The innermost place wins.
    fn at(mut self, span: &Range<usize>) -> ReadError {
        self.span.get_or_insert_with(|| span.clone());
        self
    }

    fn finding(self, source: &Arc<Source>, node: &Node) -> Finding {
        let span = self.span.unwrap_or_else(|| node.start());
        let mut quoted = self.message.split('`').skip(1).step_by(2);
        if self.message.starts_with("unknown field") || self.message.starts_with("unknown variant") {
            let word = quoted.next().unwrap_or_default().to_owned();
            let known: Vec<String> = quoted.map(str::to_owned).collect();
            // An enum that serde buffers loses the place: the word itself is still in the tree.
            let span = if text_at(source, &span) == word { span } else { find(node, &word).unwrap_or(span) };
            if let Some(finding) = split_number(source, &span) {
                return finding;
            }
            let message = self.message.replace('`', "'").replacen("unknown variant", "unknown value", 1);
            let finding = Finding::error(source, Some(span), message);
            return match SpellChecker::default().nearest(&word, known.iter().map(String::as_str)) {
                Some(near) => finding.with_help(format!("did you mean '{near}'?")),
                None => finding,
            };
        }
        Finding::error(source, Some(span), self.message.replace('`', "'"))
    }
}

fn text_at<'s>(source: &'s Source, span: &Range<usize>) -> &'s str {
    source.text.get(span.clone()).unwrap_or_default()
}

/// The first place below `node` where `word` is written as a key or a plain scalar.
fn find(node: &Node, word: &str) -> Option<Range<usize>> {
    match &node.kind {
        Kind::Plain(text) => (text == word).then(|| node.span.clone()),
        Kind::Null | Kind::Blank | Kind::Quoted(_) => None,
        Kind::List(items) => items.iter().find_map(|item| find(item, word)),
        Kind::Map(entries) => entries
            .iter()
            .find_map(|(key, value)| if key.text() == Some(word) { Some(key.span.clone()) } else { find(value, word) }),
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ReadError {}

impl de::Error for ReadError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        ReadError { message: message.to_string(), span: None }
    }

    /// Serde's own message names Rust types.
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        let expected = expected.to_string();
        let expected = match expected.as_str() {
            "a sequence" => "a list",
            "a string" => "a single value",
            name if name.starts_with("enum ") => "a single value",
            name if name.starts_with("struct ") || name == "a map" => "keys with values",
            plain => plain,
        };
        let found = match found {
            Unexpected::Str(text) => format!("'{text:.40}'"),
            Unexpected::Seq => "a list".to_owned(),
            Unexpected::Map => "keys with values".to_owned(),
            Unexpected::Unit => "no value".to_owned(),
            other => other.to_string(),
        };
        Self::custom(format!("expected {expected}, but found {found}"))
    }
}

#[derive(Clone, Copy)]
struct Reader<'n> {
    node: &'n Node,
}

impl<'n> Reader<'n> {
    fn wrong(self, expected: &dyn Expected) -> ReadError {
        let unexpected = match &self.node.kind {
            Kind::Null | Kind::Blank => {
                return de::Error::custom("the value is missing; add a value, or remove the key");
            }
            Kind::Plain(text) | Kind::Quoted(text) => Unexpected::Str(text),
            Kind::List(_) => Unexpected::Seq,
            Kind::Map(_) => Unexpected::Map,
        };
        de::Error::invalid_type(unexpected, expected)
    }

    fn placed<T>(self, result: Result<T, ReadError>) -> Result<T, ReadError> {
        result.map_err(|error| error.at(&self.node.start()))
    }

    fn string<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.placed(match self.node.text() {
            Some(text) => visitor.visit_str(text),
            None => Err(self.wrong(&visitor)),
        })
    }

    fn unsigned<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match self.node.text().filter(|text| text.parse::<i64>().is_ok_and(i64::is_negative)) {
            Some(text) => {
                self.placed(Err(de::Error::custom(format!("{text:.40} is negative; use a whole number of 0 or more"))))
            }
            None => self.integer(visitor),
        }
    }

    fn integer<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        let result = match &self.node.kind {
            Kind::Plain(text) => match (text.parse::<u64>(), text.parse::<i64>()) {
                (Ok(number), _) => visitor.visit_u64(number),
                (_, Ok(number)) => visitor.visit_i64(number),
                _ => Err(de::Error::custom(format!("'{text:.40}' is not a whole number; write it like 3"))),
            },
            Kind::Quoted(text) => {
                Err(de::Error::custom(format!("'{text:.40}' is a string; write a whole number without quotes")))
            }
            _ => Err(self.wrong(&"a whole number")),
        };
        self.placed(result)
    }
}

macro_rules! by {
    ($method:ident: $($name:ident)*) => {
        $(fn $name<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
            self.$method(visitor)
        })*
    };
}

impl<'de> Deserializer<'de> for Reader<'_> {
    type Error = ReadError;

    /// Whoever does not say what it wants gets the text.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.placed(match &self.node.kind {
            Kind::Null => visitor.visit_unit(),
            Kind::Blank => Err(self.wrong(&visitor)),
            Kind::Plain(text) | Kind::Quoted(text) => visitor.visit_str(text),
            Kind::List(items) => visitor.visit_seq(Items { items: items.iter() }),
            Kind::Map(entries) => visitor.visit_map(Entries { entries: entries.iter(), value: None }),
        })
    }

    by!(string: deserialize_str deserialize_string deserialize_char deserialize_identifier);
    by!(integer: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);
    by!(unsigned: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match &self.node.kind {
            Kind::Plain(text) if text == "true" || text == "false" => self.placed(visitor.visit_bool(text == "true")),
            Kind::Plain(text) => self.placed(Err(de::Error::custom(format!(
                "'{text:.40}' is not a boolean; write true or false in lower case"
            )))),
            _ => self.placed(Err(self.wrong(&"true or false, without quotes"))),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        match &self.node.kind {
            Kind::Null => self.placed(visitor.visit_none()),
            // A default in place of a forgotten value would be billed without a word.
            Kind::Blank => Err(self.wrong(&visitor)),
            _ => self.placed(visitor.visit_some(self)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, ReadError> {
        self.placed(visitor.visit_newtype_struct(self))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        match &self.node.kind {
            Kind::Plain(text) | Kind::Quoted(text) => {
                let text: StrDeserializer<'_, ReadError> = text.as_str().into_deserializer();
                self.placed(visitor.visit_enum(text))
            }
            Kind::Map(entries) if entries.len() == 1 => {
                self.placed(visitor.visit_enum(Variant { key: &entries[0].0, value: &entries[0].1 }))
            }
            _ => self.placed(Err(self.wrong(&visitor))),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ReadError> {
        self.placed(match &self.node.kind {
            Kind::List(items) => visitor.visit_seq(Items { items: items.iter() }),
            _ => Err(self.wrong(&visitor)),
        })
    }

    /// A struct is a map, and never a list of its fields in their order.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ReadError> {
        self.placed(match &self.node.kind {
            Kind::Map(entries) => visitor.visit_map(Entries { entries: entries.iter(), value: None }),
            _ => Err(self.wrong(&visitor)),
        })
    }

    forward_to_deserialize_any! {
        f32 f64 bytes byte_buf unit unit_struct tuple tuple_struct map ignored_any
    }
}

struct Items<'n> {
    items: std::slice::Iter<'n, Node>,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = ReadError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, ReadError> {
        let Some(node) = self.items.next() else { return Ok(None) };
        seed.deserialize(Reader { node }).map(Some).map_err(|error| error.at(&node.start()))
    }
}

struct Entries<'n> {
    entries: std::slice::Iter<'n, (Node, Node)>,
    value: Option<(&'n Node, &'n Node)>,
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = ReadError;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, ReadError> {
        let Some((key, value)) = self.entries.next() else { return Ok(None) };
        self.value = Some((key, value));
        seed.deserialize(Reader { node: key }).map(Some).map_err(|error| error.at(&key.span))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, ReadError> {
        let (key, value) =
            self.value.take().ok_or_else(|| de::Error::custom("a value was asked for before its key"))?;
        let location = if value.text().is_some() { &value.span } else { &key.span };
        seed.deserialize(Reader { node: value }).map_err(|error| error.at(location))
    }
}

struct Variant<'n> {
    key: &'n Node,
    value: &'n Node,
}

impl<'de, 'n> EnumAccess<'de> for Variant<'n> {
    type Error = ReadError;
    type Variant = Reader<'n>;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Reader<'n>), ReadError> {
        let name = seed.deserialize(Reader { node: self.key }).map_err(|error| error.at(&self.key.span))?;
        Ok((name, Reader { node: self.value }))
    }
}

impl<'de> VariantAccess<'de> for Reader<'_> {
    type Error = ReadError;

    fn unit_variant(self) -> Result<(), ReadError> {
        match self.node.kind {
            Kind::Null | Kind::Blank => Ok(()),
            _ => Err(ReadError {
                message: "this option does not accept a value".to_owned(),
                span: Some(self.node.start()),
            }),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, ReadError> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_any(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], visitor: V) -> Result<V::Value, ReadError> {
        self.deserialize_any(visitor)
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::money::Rate;
    use serde::Deserialize;

    use super::*;
    use crate::yaml::tree::parse;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Price {
        id: String,
        #[serde(default)]
        rate: Option<Rate>,
        #[serde(default)]
        blocks: Option<u32>,
        #[serde(default)]
        model: Model,
    }

    #[derive(Debug, Default, PartialEq, Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum Model {
        #[default]
        PerUnit,
        Volume,
    }

    fn source(text: &str) -> Arc<Source> {
        Arc::new(Source { name: "p.yaml".to_owned(), text: text.to_owned() })
    }

    fn price(text: &str) -> Result<Price, Finding> {
        let source = source(text);
        read(&source, &parse(&source).unwrap()[0])
    }

    #[test]
    fn decimals_are_exact_with_and_without_quotes() {
        fn check(rate: &str, expected: &str) {
            let read = price(&format!("id: a\nrate: {rate}\n")).unwrap();
            assert_eq!(read.rate.unwrap().to_string(), expected);
        }
        check("0.10", "0.1");
        check("'0.10'", "0.1");
        check("0.000000000000000001", "0.000000000000000001");
        check("1234567890.123456789012345678", "1234567890.123456789012345678");
        check("7", "7");
        check("3.5e-7", "0.00000035");
    }

    #[test]
    fn a_value_that_is_left_blank_is_not_taken_for_its_default() {
        for text in
            ["id: a\nrate:\n", "rate:   # later\nid: a\n", "blocks:\nid: a\n", "{rate: , id: a}", "id: a\nmodel:"]
        {
            assert!(price(text).unwrap_err().to_string().contains("the value is missing"), "{text}");
        }
        for text in ["id: a\nrate: null\n", "id: a\nrate: ~\n", r#"{"id":"a","rate":null}"#, "id: a\n"] {
            assert_eq!(price(text).unwrap().rate, None, "{text}");
        }
    }

    #[test]
    fn a_comma_in_a_number_is_not_told_as_a_key() {
        let told = |text: &str| {
            let source = source(text);
            parse(&source).and_then(|nodes| read::<Price>(&source, &nodes[0])).unwrap_err().to_string()
        };
        for number in ["1,000", "0,5", "1,000,000", "1.200,50", "1,200.50"] {
            let told = told(&format!("{{rate: {number}, id: a}}"));
            assert!(
                told.starts_with("p.yaml:1:8: ") && told.contains(&format!("'{number}' contains a comma")),
                "{told}"
            );
        }
        for text in ["{id: a, rate: 1, 5}", "{rate: 1,rats: 2}", "{id: a,5}"] {
            assert!(told(text).contains("unknown field"), "{text}");
        }
    }

    #[test]
    fn a_mistake_is_shown_where_it_is() {
        fn check(text: &str, expected: &str) {
            let finding = price(text).unwrap_err();
            assert_eq!(finding.plain(), expected, "{text}");
        }
        check(
            "id: a\nrats: 1\n",
            "error: unknown field 'rats', expected one of 'id', 'rate', 'blocks', 'model'\n --> p.yaml:2:1\n  |\n\
             2 | rats: 1\n  | ^^^^\n = help: did you mean 'rate'?\n",
        );
        check(
            "id: a\nrate: 1_0\n",
            "error: '1_0' is not a decimal number; write it like 0.5, without separators or units\n --> p.yaml:2:7\n  |\n\
             2 | rate: 1_0\n  |       ^^^\n",
        );
        check(
            "id: a\nblocks: 1.5\n",
            "error: '1.5' is not a whole number; write it like 3\n --> p.yaml:2:9\n  |\n\
             2 | blocks: 1.5\n  |         ^^^\n",
        );
        check(
            "id: a\nblocks: -3\n",
            "error: -3 is negative; use a whole number of 0 or more\n --> p.yaml:2:9\n  |\n\
             2 | blocks: -3\n  |         ^^\n",
        );
        check("rate: 1\n", "error: missing field 'id'\n --> p.yaml:1:1\n  |\n1 | rate: 1\n  | ^^^^\n");
        check(
            "id: a\nmodel: volum\n",
            "error: unknown value 'volum', expected 'per_unit' or 'volume'\n --> p.yaml:2:8\n  |\n\
             2 | model: volum\n  |        ^^^^^\n = help: did you mean 'volume'?\n",
        );
        check(
            "[a, 1]\n",
            "error: expected keys with values, but found a list\n --> p.yaml:1:1\n  |\n1 | [a, 1]\n  | ^\n",
        );
        check(
            "id: [a]\n",
            "error: expected a single value, but found a list\n --> p.yaml:1:5\n  |\n1 | id: [a]\n  |     ^\n",
        );
    }
}
