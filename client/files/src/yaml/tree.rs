//! YAML as a tree whose nodes remember where they stand and how their scalars were written, so that every later problem
//! has a place and every decimal its exact digits. Turning a tree into types is `typed`'s matter.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

pub use crate::source::node::{Kind, Node};
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::options::NonFiniteFloatPolicy;
use serde_saphyr::{Location, Spanned};

use super::invisible;
use crate::source::finding::{Finding, Source};

/// Values that aliases may add to a file, beyond one for each of its bytes. This stops an exponential expansion.
const REPEATED_VALUES_MAX: usize = 200_000;
const ALIASES_MAX: usize = 50_000;
const DEPTH_MAX: usize = 64;

/// Reads all documents of a file; empty ones are left out.
pub fn parse(source: &Arc<Source>) -> Result<Vec<Node>, Finding> {
    invisible::check_yaml(source)?;
    let text = source.text.as_str();
    // The caller has bounded the text's length, and no value is shorter than a byte.
    let most = text.len() + if text.contains('*') { REPEATED_VALUES_MAX } else { 16 };
    let budget = serde_saphyr::budget! {
        max_events: 4 * most,
        max_nodes: most,
        max_documents: most,
        max_depth: DEPTH_MAX,
        max_aliases: ALIASES_MAX,
        max_merge_keys: ALIASES_MAX,
        enforce_alias_anchor_ratio: false,
    };
    let options = serde_saphyr::options! {
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        budget: budget,
    };
    let spanned: Vec<Raw> = serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        let span = error.location().map(|location| bytes(text, &location));
        let message = words_of(&error);
        let split =
            span.as_ref().filter(|_| message.starts_with("duplicate")).and_then(|key| split_number(source, key));
        split.unwrap_or_else(|| Finding::error(source, span, message))
    })?;
    Ok(spanned
        .into_iter()
        .map(|raw| raw.node(text))
        .filter(|node| !matches!(node.kind, Kind::Null | Kind::Blank))
        .collect())
}

/// The parser's error without its position and its own terms.
fn words_of(error: &serde_saphyr::Error) -> String {
    use serde_saphyr::Error;
    let too_many = || {
        format!(
            "the file's aliases (*name) repeat too much; a file can have {ALIASES_MAX} aliases, which together repeat \
             up to {REPEATED_VALUES_MAX} values. Split the file, or write the values out"
        )
    };
    let too_deep = || {
        format!("lists and objects are nested more than {DEPTH_MAX} levels deep; check the brackets and indentation")
    };
    match error {
        Error::WithSnippet { error, .. } | Error::AliasError { error, .. } => words_of(error),
        Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => too_deep(),
        Error::Budget { .. } | Error::AliasReplayLimitExceeded { .. } | Error::AliasReplayStackDepthExceeded { .. } => too_many(),
        Error::UnknownAnchor { .. } => {
            "this alias (*name) refers to no earlier anchor (&name); define the anchor first, or put a text that starts \
             with * in quotes"
                .to_owned()
        }
        _ => {
            let message = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
            let message = message.rfind(" at line ").map_or(&*message, |at| &message[..at]);
            let advice = SYNTAX_ERRORS.iter().find(|(part, _)| message.contains(part)).map(|(_, advice)| (*advice).to_owned());
            if message.contains("recursion limit") { too_deep() } else { advice.unwrap_or_else(|| format!("{message:.300}")) }
        }
    }
}

/// Parts of the parser's messages, and what they mean to the author of a file.
const SYNTAX_ERRORS: [(&str, &str); 8] = [
    (
        "mapping values are not allowed",
        "a ':' is not allowed here; check the indentation, or put a text that contains ': ' in quotes",
    ),
    ("did not find expected key", "a field name is expected here; check the indentation and the quotes"),
    ("did not find expected '-'", "a list item is expected here; check the indentation"),
    ("simple key expect", "a field name must be followed by ': '; add the colon and a space"),
    ("tabs disallowed", "this line is indented with a tab; indent with spaces"),
    ("did not find expected ',' or", "a ',' or a closing bracket is missing here"),
    (
        "did not find expected node content",
        "a value is missing here, or starts with a special character; put it in quotes",
    ),
    (
        "unknown escape character",
        "a backslash starts an escape in double quotes; use single quotes, or double the backslash",
    ),
];

/// The finding for a key that is the rest of a number: YAML reads `{amount: 1,000}` as `amount: 1` and a key `000`.
pub(crate) fn split_number(source: &Arc<Source>, key: &Range<usize>) -> Option<Finding> {
    let is_of_number = |letter: char| letter.is_ascii_digit() || matches!(letter, ',' | '.');
    let (before, rest) = source.text.split_at_checked(key.start)?;
    let (first, last) = (before.trim_end_matches(is_of_number), rest.trim_start_matches(is_of_number));
    let number = source.text[first.len()..source.text.len() - last.len()].trim_end_matches(',');
    let has_digits_around = before.strip_suffix(',')?.ends_with(|own: char| own.is_ascii_digit())
        && rest.starts_with(|own: char| own.is_ascii_digit());
    let message = format!(
        "'{number:.40}' contains a comma, which YAML reads as a separator inside {{ }}; write the number without a \
         comma, like 1200 or 12.5"
    );
    has_digits_around.then(|| Finding::error(source, Some(first.len()..first.len() + number.len()), message))
}

/// Byte range of a location; the parser always counts characters, and bytes only sometimes.
fn bytes(text: &str, location: &Location) -> Range<usize> {
    let span = location.span();
    if let (Some(offset), Some(len)) = (span.byte_offset(), span.byte_len()) {
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(text.len());
        let end = start.saturating_add(usize::try_from(len).unwrap_or(0)).min(text.len());
        return start..end;
    }
    let offset = usize::try_from(span.offset()).unwrap_or(usize::MAX);
    let start = text.char_indices().nth(offset).map_or(text.len(), |(at, _)| at);
    let end = text[start..].chars().next().map_or(start, |c| start + c.len_utf8());
    start..end
}

/// What the parser hands over: a shape with its location.
struct Raw(Spanned<Shape>);

enum Shape {
    Null,
    /// A scalar that the parser read as a number or boolean: only the source has its digits.
    Typed,
    Text(String),
    List(Vec<Raw>),
    Map(Vec<(Raw, Raw)>),
}

impl Raw {
    fn node(self, text: &str) -> Node {
        let span = bytes(text, &self.0.defined);
        let written = text.get(span.clone()).unwrap_or_default();
        let kind = match self.0.value {
            Shape::Null if written == "~" || written.eq_ignore_ascii_case("null") => Kind::Null,
            Shape::Null => Kind::Blank,
            Shape::Typed => Kind::Plain(written.to_owned()),
            // The parser spells 1e999 as .inf; what was written is what is meant.
            Shape::Text(value) if matches!(value.as_str(), ".inf" | "-.inf" | ".nan") && !quoted(written) => {
                Kind::Plain(written.to_owned())
            }
            Shape::Text(value) if value == written => Kind::Plain(value),
            Shape::Text(value) => Kind::Quoted(value),
            Shape::List(items) => Kind::List(items.into_iter().map(|item| item.node(text)).collect()),
            Shape::Map(entries) => {
                Kind::Map(entries.into_iter().map(|(key, value)| (key.node(text), value.node(text))).collect())
            }
        };
        Node { span, kind }
    }
}

fn quoted(written: &str) -> bool {
    written.starts_with(['"', '\''])
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Spanned::deserialize(deserializer).map(Raw)
    }
}

impl<'de> Deserialize<'de> for Shape {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShapeVisitor)
    }
}

struct ShapeVisitor;

impl<'de> Visitor<'de> for ShapeVisitor {
    type Value = Shape;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, a list or a map")
    }

    fn visit_unit<E>(self) -> Result<Shape, E> {
        Ok(Shape::Null)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_i128<E>(self, _: i128) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_u128<E>(self, _: u128) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Shape, E> {
        Ok(Shape::Typed)
    }

    fn visit_str<E>(self, value: &str) -> Result<Shape, E> {
        Ok(Shape::Text(value.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Shape, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Shape::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Shape, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = access.next_entry()? {
            entries.push(entry);
        }
        Ok(Shape::Map(entries))
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::problem::PathPart;

    use super::*;

    fn source(text: &str) -> Arc<Source> {
        Arc::new(Source { name: "t.yaml".to_owned(), text: text.to_owned() })
    }

    #[test]
    fn scalars_keep_what_was_written() {
        fn check(value: &str, expected: Kind) {
            let nodes = parse(&source(&format!("ü: {value}\n"))).unwrap();
            assert_eq!(nodes[0].get("ü").unwrap().kind, expected, "{value}");
        }
        let plain = |text: &str| Kind::Plain(text.to_owned());
        check("0.10", plain("0.10"));
        check("-007", plain("-007"));
        check("0x1F", plain("0x1F"));
        check("1e999", plain("1e999"));
        check(".nan", plain(".nan"));
        check("no", plain("no"));
        check("12345678901234567890.12345678901234567890", plain("12345678901234567890.12345678901234567890"));
        check("\"0.10\"", Kind::Quoted("0.10".to_owned()));
        check("'.inf'", Kind::Quoted(".inf".to_owned()));
        check("~", Kind::Null);
        check("null", Kind::Null);
        check("", Kind::Blank);
    }

    #[test]
    fn broken_files_say_where() {
        fn check(text: &str, location: Option<(usize, usize)>, part: &str) {
            let finding = parse(&source(text)).unwrap_err();
            assert_eq!(finding.line_and_column(), location, "{text:?}: {finding}");
            assert!(finding.message.contains(part) && !finding.message.contains(" at line "), "{finding}");
        }
        check("ü: [1,\nb: 2", Some((1, 4)), "bracket");
        check("a: 1\na: 2", Some((2, 1)), "duplicate");
        check("a: \"x", Some((1, 4)), "quote");
    }

    #[test]
    fn an_anchor_can_be_used_thousands_of_times_but_not_exponentially() {
        let uses = |item: &str, count: usize| format!("a: &a {{ divide: 1000, unit: x }}\nb:\n{}", item.repeat(count));
        for item in ["- *a\n", "- { <<: *a }\n"] {
            let nodes = parse(&source(&uses(item, 20_000))).unwrap();
            assert!(matches!(&nodes[0].get("b").unwrap().kind, Kind::List(items) if items.len() == 20_000));
        }
        let level = |at: usize| format!("k{at}: &k{at} [{}]\n", format!("*k{}, ", at - 1).repeat(10));
        let bomb = format!("k0: &k0 x\n{}", (1..12).map(level).collect::<String>());
        for text in [uses("- *a\n", ALIASES_MAX + 1), bomb] {
            assert!(parse(&source(&text)).unwrap_err().message.contains("can have 50000 aliases"));
        }
    }

    #[test]
    fn syntax_errors_are_explained() {
        for (text, part) in [
            ("- ".repeat(70) + "x", "more than 64 levels"),
            ("[".repeat(5_000), "more than 64 levels"),
            ("a: b: c".to_owned(), "in quotes"),
            ("a:\n\tb: 1".to_owned(), "indent with spaces"),
            ("a: *b".to_owned(), "no earlier anchor"),
            ("a:\n  - 1\n b: 2".to_owned(), "indentation"),
            ("a: \"C:\\data\"".to_owned(), "backslash"),
        ] {
            let message = parse(&source(&text)).unwrap_err().message;
            assert!(message.contains(part), "{text:.20}: {message}");
        }
    }

    #[test]
    fn a_path_leads_to_a_place() {
        let text = "skus:\n  - id: a\n    price: p\n  - id: b\n    price: q\n";
        let nodes = parse(&source(text)).unwrap();
        let check = |path: &[PathPart], expected: &str| {
            let location = nodes[0].span_of(path);
            assert_eq!(&text[location.clone()], expected, "{path:?} at {location:?}");
        };
        let (skus, price) = (PathPart::Key("skus".into()), PathPart::Key("price".into()));
        check(&[skus.clone(), PathPart::Index(1), price], "q");
        check(&[skus.clone(), PathPart::Index(1), PathPart::Key("absent".into())], "id");
        check(&[skus], "skus");
        check(&[], "skus");
    }

    #[test]
    fn several_documents_are_read_and_empty_ones_left_out() {
        assert_eq!(parse(&source("---\n---\na: 1\n---\nb: 2\n")).unwrap().len(), 2);
        assert_eq!(parse(&source("# nothing\n")).unwrap().len(), 0);
    }
}
