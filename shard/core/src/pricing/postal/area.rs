//! Reads and writes one line of a postal table: `NAME | state 6, county 0.25 | 90001..90008 90010`.

use std::fmt::Write as _;

use crate::base::money::{RATE_SCALE, Rate, parse_scaled};
use crate::parties::location::normalised;

/// Each level of tax, with its word in a line and its name on a bill.
pub const LEVELS: [(&str, &str); 5] = [
    ("state", "State tax"),
    ("county", "County tax"),
    ("city", "City tax"),
    ("district", "District tax"),
    ("local", "Local tax"),
];

/// Stands in place of the rates of codes that an earlier version listed.
pub(super) const REMOVED: &str = "removed";

pub const AREA_NAME_BYTES_MAX: usize = 100;

/// A code of this length fits a key of 64 bits.
pub const CODE_LETTERS_MAX: usize = 12;
const RANGE_CODES_MAX: u64 = 100_000;

/// The rates that some postal codes share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaxArea {
    pub name: String,
    /// Shares of one, in the order of [`LEVELS`].
    pub shares: [Rate; LEVELS.len()],
}

/// A parsed line.
pub(super) struct AreaLine {
    /// `None` for removed codes.
    pub area: Option<TaxArea>,
    /// The first and the last code of each range.
    pub ranges: Vec<[String; 2]>,
}

impl AreaLine {
    pub fn read(line: &str) -> Result<AreaLine, String> {
        let [name, rates, codes] = line.split('|').map(str::trim).collect::<Vec<_>>()[..] else {
            return Err("the area does not have three parts; write it as 'NAME | state 6, city 1.5 | 90001'".to_owned());
        };
        if name.len() > AREA_NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(format!("the area's name is not one line of at most {AREA_NAME_BYTES_MAX} bytes; shorten it"));
        }
        let shares = (rates != REMOVED).then(|| read_shares(rates)).transpose()?;
        let ranges = codes.split_whitespace().map(read_range).collect::<Result<Vec<_>, _>>()?;
        if ranges.is_empty() {
            return Err("the area has no postal codes; list them after the second '|'".to_owned());
        }
        Ok(AreaLine { area: shares.map(|shares| TaxArea { name: name.to_owned(), shares }), ranges })
    }

    pub fn codes(&self) -> impl Iterator<Item = String> {
        self.ranges.iter().flat_map(|[first, last]| {
            std::iter::successors(Some(first.clone()), move |code| next_code(code).filter(|_| code != last))
        })
    }
}

/// The line for an area and its sorted codes.
pub(super) fn write_line(area: Option<&TaxArea>, codes: &[&str]) -> String {
    let mut line = match area {
        Some(TaxArea { name, shares }) => {
            let taxes = LEVELS.iter().zip(shares).filter(|(_, share)| !share.is_zero());
            let rates: Vec<String> = taxes.map(|((word, _), share)| format!("{word} {}", share.percent())).collect();
            format!("{name} | {} |", if rates.is_empty() { "state 0".to_owned() } else { rates.join(", ") })
        }
        None => format!("| {REMOVED} |"),
    };
    for run in codes.chunk_by(|code, next| next_code(code).as_deref() == Some(*next)) {
        _ = match run {
            [first, .., last] => write!(line, " {first}..{last}"),
            _ => write!(line, " {}", run[0]),
        };
    }
    line.trim_start().to_owned()
}

/// A percentage from 0 to 100, as a share of one.
pub(super) fn read_percent(text: &str) -> Result<Rate, String> {
    let share = parse_scaled(text, RATE_SCALE - 2).map(Rate).map_err(|error| error.to_string())?;
    let is_valid = (Rate::ZERO..=Rate::ONE).contains(&share);
    is_valid.then_some(share).ok_or_else(|| format!("percent {text:.40} is out of range; use a value from 0 to 100"))
}

fn read_shares(rates: &str) -> Result<[Rate; LEVELS.len()], String> {
    let mut shares = [None; LEVELS.len()];
    for rate in rates.split(',').map(str::trim) {
        let (word, percent) = rate.split_once(' ').unwrap_or((rate, ""));
        let Some(level) = LEVELS.iter().position(|(known, _)| *known == word) else {
            let words = LEVELS.map(|(word, _)| word).join(", ");
            return Err(format!("'{rate:.40}' is not a rate; write one of {words}, and then a percentage"));
        };
        if shares[level].replace(read_percent(percent.trim())?).is_some() {
            return Err(format!("the area has two {word} rates; add them up"));
        }
    }
    let shares = shares.map(Option::unwrap_or_default);
    if shares.iter().map(|share| share.0).sum::<i128>() > Rate::ONE.0 {
        return Err("the area's rates add up to more than 100 percent; check their decimal points".to_owned());
    }
    Ok(shares)
}

/// One postal code, or a range such as `90001..90008`, as its normalised first and last code.
pub fn read_range(text: &str) -> Result<[String; 2], String> {
    let (first, last) = text.split_once("..").unwrap_or((text, text));
    let [first, last] = [first, last].map(normalised);
    if text.contains('*') || key_of(&first).is_none() {
        return Err(format!("'{text:.40}' is not a postal code; use 1 to {CODE_LETTERS_MAX} letters and digits"));
    }
    let count = || last.parse::<u64>().ok()?.checked_sub(first.parse().ok()?);
    if first != last && (first.len() != last.len() || count().is_none_or(|count| count >= RANGE_CODES_MAX)) {
        return Err(format!(
            "'{text:.40}' is not a range of postal codes; write two numbers of the same length in ascending order, at \
             most {RANGE_CODES_MAX} codes apart"
        ));
    }
    Ok([first, last])
}

/// A number for a normalised code. Codes of one length keep their order.
pub(super) fn key_of(code: &str) -> Option<u64> {
    let add = |key: u64, letter: char| Some(key * 37 + 1 + u64::from(letter.to_digit(36)?));
    (1..=CODE_LETTERS_MAX).contains(&code.len()).then(|| code.chars().try_fold(0, add))?
}

/// The next numeric code of the same length.
fn next_code(code: &str) -> Option<String> {
    let (number, width) = (code.parse::<u64>().ok()?.checked_add(1)?, code.len());
    Some(format!("{number:0width$}")).filter(|next| next.len() == width)
}
