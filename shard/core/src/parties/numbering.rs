//! The issuer's invoice number settings, and the series of numbers that they define.

use serde::{Deserialize, Serialize};

use crate::base::problem::{DocumentPath, Problems};

/// The most digits that a pattern can pad its counter to, and that a first number can have.
const DIGITS_MAX: usize = 15;

/// The highest counter that a user can state.
pub const COUNTER_MAX: u64 = 10_u64.pow(DIGITS_MAX as u32) - 1;

/// The length of a structured SEPA reference.
const NUMBER_BYTES_MAX: usize = 35;

const YEAR: &str = "{year}";

/// The series of invoice numbers that all customers of the issuer share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NumberingDocument {
    /// The series for invoices.
    pub invoices: NumberSeriesDocument,
    /// The series for credit notes, which are all bills with a negative amount. Default: the series for invoices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credit_notes: Option<NumberSeriesDocument>,
}

/// One series of consecutive numbers. Catalogues with the same pattern share the series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NumberSeriesDocument {
    /// The form of a number, such as `INV-{year}-{n:04}`. `{n}` is the counter, and `{n:04}` pads it to four digits.
    /// With `{year}`, the counter restarts every year. The other characters can be ASCII letters, digits and `-/._`.
    pub pattern: String,
    /// The counter of the first number. It has no effect once the series has started. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<u64>,
    /// The year that starts at `first`. Other years start at 1. Required if the pattern has `{year}` and `first` is
    /// above 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_year: Option<i16>,
}

impl NumberingDocument {
    /// The series for invoices, then the one for credit notes if they have their own.
    pub fn series(&self) -> impl Iterator<Item = &NumberSeriesDocument> {
        std::iter::once(&self.invoices).chain(&self.credit_notes)
    }

    /// Reports invalid settings.
    pub fn check(&self, path: &DocumentPath, problems: &mut Problems) {
        self.invoices.check(&path.key("invoices"), problems);
        let Some(credit_notes) = &self.credit_notes else { return };
        let path = path.key("credit_notes");
        credit_notes.check(&path, problems);

        let outline = |own: &NumberSeriesDocument| Some(NumberPattern::parse(&own.pattern_in(2000)).ok()?.outline());
        if outline(credit_notes).is_some_and(|own| Some(own) == outline(&self.invoices)) {
            problems.error(
                &path.key("pattern"),
                "credit notes could get the same numbers as invoices, because the patterns differ only in digits",
                "add letters such as `CN-`, or remove `credit_notes` to number both in one series",
            );
        }
    }
}

impl NumberSeriesDocument {
    /// The pattern with its year filled in.
    pub fn pattern_in(&self, year: i16) -> String {
        self.pattern.replace(YEAR, &year.to_string())
    }

    /// The first counter of a year.
    pub fn first_in(&self, year: i16) -> u64 {
        self.first.filter(|_| self.first_year.is_none_or(|own| own == year)).unwrap_or(1)
    }

    fn check(&self, path: &DocumentPath, problems: &mut Problems) {
        if let Err(why) = NumberPattern::parse(&self.pattern_in(2000)) {
            let message = format!("the number pattern '{:.60}' {why}", self.pattern.escape_debug().to_string());
            problems.error(&path.key("pattern"), message, "use a pattern such as \"INV-{year}-{n:04}\"");
        }
        if let Some(first) = self.first.filter(|first| !(1..=COUNTER_MAX).contains(first)) {
            let help = format!("use a value from 1 to {COUNTER_MAX}");
            problems.error(&path.key("first"), format!("a series cannot start at {first}"), help);
        }
        let (key, message, help) = match (self.pattern.contains(YEAR), self.first_year) {
            (true, None) if self.first > Some(1) => (
                "first",
                "the series restarts every year, so `first` needs a year",
                "set `first_year` to the year that starts at this number",
            ),
            (true, Some(year)) if !(1970..=9999).contains(&year) => {
                ("first_year", "`first_year` is not a year", "use four digits, such as 2026")
            }
            (false, Some(_)) => (
                "first_year",
                "`first_year` has no effect, because the pattern has no {year}",
                "remove `first_year`, or add {year} to the pattern",
            ),
            _ => return,
        };
        problems.error(&path.key(key), message, help);
    }
}

/// A pattern whose year is filled in, such as `2026-{n:04}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NumberPattern<'a> {
    pub prefix: &'a str,
    pub suffix: &'a str,
    width: usize,
}

impl<'a> NumberPattern<'a> {
    /// # Errors
    /// The reason why the text is not a pattern, as the rest of a sentence about it.
    pub fn parse(text: &'a str) -> Result<NumberPattern<'a>, &'static str> {
        let (prefix, rest) = text.split_once("{n").ok_or("has no counter {n}")?;
        let (padding, suffix) = rest.split_once('}').ok_or("has a '{' without a '}'")?;
        let width =
            if padding.is_empty() { Some(1) } else { padding.strip_prefix(":0").and_then(|own| own.parse().ok()) };
        let width = width.filter(|width| (1..=DIGITS_MAX).contains(width));
        let width = width.ok_or("has a counter that is neither {n} nor one of {n:01} to {n:015}")?;

        let literal = || prefix.bytes().chain(suffix.bytes());
        if literal().any(|byte| b"{}".contains(&byte)) {
            return Err("has a placeholder other than {year} and one {n}");
        }
        if !literal().all(|byte| byte.is_ascii_alphanumeric() || b"-/._".contains(&byte)) {
            return Err("has a character other than ASCII letters, digits and -/._");
        }
        if prefix.starts_with(|own: char| !own.is_ascii_alphanumeric()) {
            return Err("starts with punctuation");
        }
        if literal().count() + width > NUMBER_BYTES_MAX {
            return Err("gives numbers of more than 35 characters");
        }
        Ok(NumberPattern { prefix, suffix, width })
    }

    /// Reads a stored pattern, which was validated with its catalogue. Any other text counts as a prefix.
    pub fn of(text: &'a str) -> NumberPattern<'a> {
        NumberPattern::parse(text).unwrap_or(NumberPattern { prefix: text, suffix: "", width: 1 })
    }

    /// Identifies the series. Patterns that differ only in padding share a counter, or their numbers would collide.
    pub fn series(&self) -> (&'a str, &'a str) {
        (self.prefix, self.suffix)
    }

    /// The invoice number with this counter.
    pub fn number(&self, counter: u64) -> String {
        format!("{}{counter:02$}{}", self.prefix, self.suffix, self.width)
    }

    /// The counter in a number of this series, however it is padded.
    pub fn counter(&self, number: &str) -> Option<u64> {
        let digits = number.strip_prefix(self.prefix)?.strip_suffix(self.suffix)?;
        digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
    }

    /// A number with each run of digits reduced to one. Patterns with different outlines never give the same number.
    fn outline(&self) -> Vec<u8> {
        let reduce = |byte: u8| if byte.is_ascii_digit() { b'0' } else { byte.to_ascii_lowercase() };
        let mut outline: Vec<u8> = self.number(0).bytes().map(reduce).collect();
        outline.dedup_by(|one, other| (*one, *other) == (b'0', b'0'));
        outline
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn numbers_are_written_and_read_back() {
        for (pattern, counter, number) in
            [("2026-{n:04}", 413, "2026-0413"), ("2026-{n:04}", 12_345, "2026-12345"), ("{n}/A", 7, "7/A")]
        {
            let pattern = NumberPattern::parse(pattern).unwrap();
            assert_eq!((pattern.number(counter).as_str(), pattern.counter(number)), (number, Some(counter)));
        }
        for other in ["2026-", "2026-+413", "2027-0413", "2026-0413x"] {
            assert_eq!(NumberPattern::of("2026-{n:04}").counter(other), None, "{other}");
        }
    }

    #[test]
    fn invalid_settings_are_named() {
        let check = |invoices: Value, credit_notes: Value, expected: &str| {
            let document = json!({ "invoices": invoices, "credit_notes": credit_notes });
            let mut problems = Problems::default();
            NumberingDocument::deserialize(&document).unwrap().check(&DocumentPath::top(), &mut problems);
            let messages: String = problems.into_vec().into_iter().map(|own| own.message).collect();
            assert!(
                messages.contains(expected) && messages.is_empty() == expected.is_empty(),
                "{document}: {messages}"
            );
        };
        for (pattern, expected) in [
            ("INV/{year}/{n:06}", ""),
            ("2026", "has no counter"),
            ("A{n", "without a '}'"),
            ("A{n:4}", "neither {n}"),
            ("A{n:099}", "neither {n}"),
            ("{n}-{n}", "a placeholder other"),
            ("{month}-{n}", "a placeholder other"),
            ("<b>{n}", "a character other"),
            ("-{n}", "starts with punctuation"),
            ("ABCDEFGHIJKLMNOPQRSTUVWXYZ{n:010}", "more than 35"),
        ] {
            check(json!({ "pattern": pattern }), Value::Null, expected);
        }
        check(json!({ "pattern": "{n}", "first": 0 }), Value::Null, "cannot start at 0");
        check(json!({ "pattern": "{year}-{n}", "first": 413 }), Value::Null, "needs a year");
        check(json!({ "pattern": "{year}-{n}", "first_year": 26 }), Value::Null, "not a year");
        check(json!({ "pattern": "{n}", "first_year": 2026 }), Value::Null, "no effect");
        check(json!({ "pattern": "A{n}" }), json!({ "pattern": "A9{n}" }), "same numbers");
        check(json!({ "pattern": "A{n}" }), json!({ "pattern": "C{n}" }), "");
    }
}
