//! Patterns with `*` over names, and whether several of them can match one name. Used by meters, SKUs, pools and
//! contract scopes alike. What is selected lives with those.

use std::fmt;
use std::sync::Arc;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::id::{BadId, check_name};
use crate::base::text::is_same_text;

/// A name, or a name with `*` standing for any run of characters (also none). There is no escape: a name that itself
/// holds `*` is matched by a pattern like any other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pattern {
    Any,
    Exact(Arc<str>),
    /// The text holds at least one `*` and something else.
    Glob(Arc<str>),
}

impl Pattern {
    /// Parses 1 to 128 bytes without control characters.
    pub fn new(kind: &'static str, text: &str) -> Result<Pattern, BadId> {
        check_name(kind, text)?;
        Ok(match text {
            _ if text.bytes().all(|byte| byte == b'*') => Pattern::Any,
            _ if text.contains('*') => Pattern::Glob(text.into()),
            _ => Pattern::Exact(text.into()),
        })
    }

    pub fn as_str(&self) -> &str {
        match self {
            Pattern::Any => "*",
            Pattern::Exact(text) | Pattern::Glob(text) => text,
        }
    }

    /// The one name that it matches, if there is only one.
    pub fn exact(&self) -> Option<&Arc<str>> {
        match self {
            Pattern::Exact(text) => Some(text),
            _ => None,
        }
    }

    /// What comparing it with a name costs, in steps of [`Work`](crate::base::work::Work): a star may be tried at each
    /// letter.
    pub fn steps(&self) -> usize {
        match self {
            Pattern::Any | Pattern::Exact(_) => 1,
            Pattern::Glob(text) => text.len(),
        }
    }

    #[inline(always)]
    pub fn matches(&self, name: &str) -> bool {
        match self {
            Pattern::Any => true,
            Pattern::Exact(text) => is_same_text(text, name),
            Pattern::Glob(text) => glob_matches(text, name),
        }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The first piece is a prefix, the last a suffix, and those between follow each other: taking each at its earliest
/// place never loses a match.
fn glob_matches(pattern: &str, name: &str) -> bool {
    // Most names differ at one end, which needs no search for the stars.
    let differ = |wanted: Option<u8>, found| wanted != Some(b'*') && wanted != found;
    if differ(pattern.bytes().next(), name.bytes().next()) || differ(pattern.bytes().last(), name.bytes().last()) {
        return false;
    }
    let (first, rest) = pattern.split_once('*').expect("a glob holds a star");
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(inner) = name.strip_prefix(first).and_then(|name| name.strip_suffix(last)) else { return false };
    let mut left = inner;
    for piece in middle.split('*') {
        match left.find(piece) {
            Some(at) => left = &left[at + piece.len()..],
            None => return false,
        }
    }
    true
}

/// True where one name exists that all patterns match. Exact for any number of patterns: pairs that overlap do not
/// prove that three do.
pub fn can_match_together(patterns: &[&Pattern]) -> bool {
    if let Some(exact) = patterns.iter().find_map(|pattern| pattern.exact()) {
        return patterns.iter().all(|pattern| pattern.matches(exact));
    }

    // Every pattern holds a star now, and a name may be as long as it likes: what one pattern asks for between its
    // first and its last star can follow what the others ask for there. Only the beginning and the end of a name are
    // disputed.
    let ends = || {
        patterns.iter().filter_map(|pattern| match pattern {
            Pattern::Glob(text) => Some((text.split_once('*')?.0, text.rsplit_once('*')?.1)),
            _ => None,
        })
    };
    let begin = ends().map(|(begin, _)| begin).max_by_key(|begin| begin.len()).unwrap_or_default();
    let end = ends().map(|(_, end)| end).max_by_key(|end| end.len()).unwrap_or_default();
    ends().all(|(own, last)| begin.starts_with(own) && end.ends_with(last))
}

/// One pattern or a list of them, as people write it: `service: AmazonS3` or `service: [AmazonS3, AmazonEC2]`.
/// Several match where one of them does; a field that is left out has none, and matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PatternTexts(pub Vec<String>);

impl PatternTexts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

crate::base::schema::written_as!(PatternTexts, "patterns", {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}, "minItems": 1}]});

impl Serialize for PatternTexts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.as_slice() {
            [one] => serializer.serialize_str(one),
            several => several.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for PatternTexts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Texts;
        impl<'de> Visitor<'de> for Texts {
            type Value = PatternTexts;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name in quotes or a list of names, where * matches any sequence of characters")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<PatternTexts, E> {
                Ok(PatternTexts(vec![text.to_owned()]))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<PatternTexts, A::Error> {
                let mut texts = Vec::new();
                while let Some(text) = list.next_element::<String>()? {
                    texts.push(text);
                }
                // A program that finds no names for a discount must not give it on everything.
                if texts.is_empty() {
                    return Err(de::Error::custom(
                        "the list is empty; add at least one name, or use '*' to match everything",
                    ));
                }
                Ok(PatternTexts(texts))
            }
        }
        deserializer.deserialize_any(Texts)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pattern(text: &str) -> Pattern {
        Pattern::new("pattern", text).unwrap()
    }

    #[test]
    fn stars_stand_for_any_run() {
        fn check(text: &str, name: &str, expected: bool) {
            assert_eq!(pattern(text).matches(name), expected, "{text} on {name}");
        }
        check("*", "", true);
        check("**", "x", true);
        check("BoxUsage:*", "BoxUsage:m5.large", true);
        check("BoxUsage:*", "USE2-BoxUsage:m5.large", false);
        check("*DataTransfer-Out-Bytes", "USE2-DataTransfer-Out-Bytes", true);
        check("*DataTransfer-Out-Bytes", "DataTransfer-Out-Bytes", true);
        check("*-Requests-*", "EU-Requests-Tier1", true);
        check("a*a", "a", false);
        check("a*a", "aa", true);
        check("a*b*a", "aba", true);
        check("a*b*b*a", "aba", false);
        check("a*b*b*a", "abba", true);
        check("us-east-1", "us-east-1", true);
        check("us-east-1", "us-east-2", false);
    }

    #[test]
    fn overlap_is_computed_not_guessed() {
        fn check(texts: &[&str], expected: bool) {
            let patterns: Vec<Pattern> = texts.iter().map(|text| pattern(text)).collect();
            assert_eq!(can_match_together(&patterns.iter().collect::<Vec<_>>()), expected, "{texts:?}");
        }
        check(&["a*", "*b"], true);
        check(&["a*", "b*"], false);
        check(&["*a", "*b"], false);
        check(&["a*b", "a*c"], false);
        check(&["*x*", "*y*"], true);
        check(&["us-*", "us-east-1"], true);
        check(&["us-*", "eu-west-1"], false);
        check(&["*", "anything"], true);
        check(&["a*", "a"], true);
        check(&["ab*", "a*bc", "*d*"], true);
        // Each pair overlaps, the three do not: the first two force the whole name to be ab or longer with b last.
        check(&["a*b", "ab*"], true);
        check(&["a*", "*b", "*c"], false);
        // Once a minute of work each.
        let stars = "a*".repeat(60);
        check(&[&format!("*{stars}1y"), &format!("*{stars}1z")], false);
        check(&[&format!("*{stars}y"), &format!("*{stars}xy"), &format!("{stars}b*y")], true);
    }

    proptest! {
        /// Against all names of up to twelve letters, as many as three patterns of four can ask for.
        #[test]
        fn overlap_is_what_trying_all_names_finds(texts in prop::collection::vec("[ab*]{1,4}", 2..=3)) {
            let patterns: Vec<Pattern> = texts.iter().map(|text| pattern(text)).collect();
            let names = (0..=12usize).flat_map(|length| (0..1u32 << length).map(move |bits| (length, bits)));
            let name = |(length, bits): (usize, u32)| -> String {
                (0..length).map(|at| if bits >> at & 1 == 0 { 'a' } else { 'b' }).collect()
            };
            let found = names.map(name).any(|name| patterns.iter().all(|pattern| pattern.matches(&name)));
            prop_assert_eq!(can_match_together(&patterns.iter().collect::<Vec<_>>()), found);
        }
    }

    #[test]
    fn a_list_or_one_name() {
        let one: PatternTexts = serde_json::from_str("\"AmazonS3\"").unwrap();
        let two: PatternTexts = serde_json::from_str("[\"AmazonS3\",\"AmazonEC2\"]").unwrap();
        assert_eq!((one.0.len(), two.0.len()), (1, 2));
        assert!(serde_json::from_str::<PatternTexts>("12").is_err());
        assert!(serde_json::from_str::<PatternTexts>("[]").is_err(), "it would match everything");
    }
}
