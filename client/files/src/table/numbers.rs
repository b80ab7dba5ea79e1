//! Reads numbers with a decimal point or comma and with grouped thousands. An ambiguous number is never guessed.

use std::borrow::Cow;

/// Characters that only ever group thousands.
const GROUPING: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];

/// The character before the decimals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    Point,
    Comma,
}

impl DecimalMark {
    /// The mark that the options choose, if any.
    pub fn chosen(decimal_comma: bool, decimal_point: bool) -> Option<DecimalMark> {
        if decimal_comma { Some(DecimalMark::Comma) } else { decimal_point.then_some(DecimalMark::Point) }
    }
}

/// The number with a decimal point and without grouping. A text that is no number is returned as it is.
/// `suggests_comma` is asked only for a number like `1.200`.
pub fn read_number(
    text: &str,
    mark: Option<DecimalMark>,
    suggests_comma: impl FnOnce() -> bool,
) -> Result<Cow<'_, str>, String> {
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_plain = match text.split_once('.') {
        None => is_digits(text),
        Some((whole, decimals)) => {
            let may_group = decimals.len() == 3 && whole.len() <= 3 && !whole.starts_with('0');
            mark != Some(DecimalMark::Comma) && !may_group && is_digits(whole) && is_digits(decimals)
        }
    };
    if is_plain || text.is_empty() {
        return Ok(text.into());
    }

    let readings = (with_mark(text, DecimalMark::Point), with_mark(text, DecimalMark::Comma));
    match (mark, readings) {
        (_, (None, None)) => Ok(text.into()),
        (Some(DecimalMark::Comma), (_, Some(number))) | (Some(DecimalMark::Point), (Some(number), _)) => {
            Ok(number.into())
        }
        (Some(DecimalMark::Comma), _) => Err(format!(
            "'{text:.40}' contains a '.' that does not group thousands, but --decimal-comma is set; write all numbers \
             of the file in the same way"
        )),
        (None, (Some(point), Some(comma))) if point != comma && (text.contains(',') || suggests_comma()) => {
            Err(format!(
                "'{text:.40}' is ambiguous; use --decimal-comma to read it as {comma}, or --decimal-point to read it as \
             {point}"
            ))
        }
        (None, (Some(number), _)) => Ok(number.into()),
        // A `unique` meter may count addresses.
        _ if text.parse::<std::net::Ipv4Addr>().is_ok() => Ok(text.into()),
        _ => Err(format!(
            "'{text:.40}' is not a number with a decimal point; if the file has decimal commas, use --decimal-comma"
        )),
    }
}

/// The decimal mark, if the text is a number with only one of them.
pub(super) fn mark_shown_by(text: &str) -> Option<DecimalMark> {
    if !text.contains(['.', ',']) || text.parse::<std::net::Ipv4Addr>().is_ok() {
        return None;
    }
    match (with_mark(text, DecimalMark::Point), with_mark(text, DecimalMark::Comma)) {
        (Some(_), None) => Some(DecimalMark::Point),
        (None, Some(_)) => Some(DecimalMark::Comma),
        _ => None,
    }
}

fn with_mark(text: &str, mark: DecimalMark) -> Option<String> {
    let (mark, other) = if mark == DecimalMark::Point { ('.', ',') } else { (',', '.') };
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let (sign, unsigned) = match text.strip_prefix(['-', '−']) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    let (digits, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, decimals) = digits.split_once(mark).unwrap_or((digits, ""));
    if digits.is_empty() || digits.ends_with(mark) || !is_digits(decimals) {
        return None;
    }
    if !exponent.is_empty() && exponent[1..].parse::<i16>().is_err() {
        return None;
    }

    // Thousands come in groups of three, or of two before the last group in India.
    let grouping = whole.chars().find(|letter| *letter == other || GROUPING.contains(letter));
    let groups: Vec<&str> = grouping.map_or(vec![whole], |grouping| whole.split(grouping).collect());
    let is_grouped = match &groups[..] {
        [first, inner @ .., last] => {
            let is_regular =
                [2, 3].iter().any(|size| inner.iter().all(|group| group.len() == *size) && first.len() <= *size);
            is_regular && !first.is_empty() && !first.starts_with('0') && last.len() == 3 && exponent.is_empty()
        }
        _ => true,
    };
    let (whole, point) =
        (if whole.is_empty() { "0".to_owned() } else { groups.concat() }, if decimals.is_empty() { "" } else { "." });
    (is_grouped && is_digits(&whole)).then(|| format!("{sign}{whole}{point}{decimals}{exponent}"))
}

#[cfg(test)]
mod tests {
    use super::DecimalMark::{Comma, Point};
    use super::*;

    #[test]
    fn numbers_are_read_or_their_option_is_named() {
        for (text, mark, suggests_comma, expected) in [
            ("1200", None, true, Ok("1200")),
            ("1.200", None, false, Ok("1.200")),
            ("0.125", None, true, Ok("0.125")),
            ("1234.567", None, true, Ok("1234.567")),
            ("1,234.5", None, false, Ok("1234.5")),
            ("1,234,567", None, false, Ok("1234567")),
            ("12,34,567", None, false, Ok("1234567")),
            ("1\u{202f}234", None, true, Ok("1234")),
            ("1'234.50", None, true, Ok("1234.50")),
            ("+.5", None, false, Ok("0.5")),
            ("−3", None, false, Ok("-3")),
            ("8.7E-08", None, true, Ok("8.7E-08")),
            ("usr_8f3a", Some(Comma), true, Ok("usr_8f3a")),
            ("10.100.200.123", None, false, Ok("10.100.200.123")),
            ("1,2,3", None, false, Ok("1,2,3")),
            ("1.200", Some(Comma), false, Ok("1200")),
            ("-1.234.567,89", Some(Comma), false, Ok("-1234567.89")),
            ("8,7E-08", Some(Comma), false, Ok("8.7E-08")),
            ("1,200", Some(Point), true, Ok("1200")),
            ("1.200", Some(Point), true, Ok("1.200")),
            ("1.200", None, true, Err("--decimal-comma to read it as 1200")),
            ("1,200", None, false, Err("--decimal-point to read it as 1200")),
            ("12,5", None, false, Err("use --decimal-comma")),
            ("1.200.000", None, false, Err("use --decimal-comma")),
            ("1.5", Some(Comma), false, Err("does not group thousands")),
        ] {
            match (read_number(text, mark, || suggests_comma), expected) {
                (Ok(number), Ok(expected)) => assert_eq!(number, expected),
                (Err(why), Err(part)) => assert!(why.contains(part) && why.contains(text), "{why}"),
                (read, _) => panic!("{text}: {read:?}"),
            }
        }
    }
}
