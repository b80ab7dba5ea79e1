//! Reads the text of a cell, and recognises cells that a spreadsheet has damaged.

use csv::StringRecord;

/// The errors that formulas leave, in English, German, French, Spanish and Dutch spreadsheets.
const ERRORS: &str = "#N/A #REF! #VALUE! #DIV/0! #NAME? #NUM! #NULL! #SPILL! #CALC! #ERROR! #DATA! #NV #BEZUG! #WERT! \
                      #ZAHL! #VALEUR! #NOM? #NOMBRE! #N/D #¡REF! #¡VALOR! #¡DIV/0! #N/B #WAARDE! \
                      #GETTING_DATA #FIELD! #BLOCKED! #CONNECT! #BUSY! #UNKNOWN! #PYTHON! #EXTERNAL! #TIMEOUT!";

/// The column that holds a JSON object for the usage archive.
pub const PROPERTIES: &str = "properties";

/// Stands for a workbook's formula that has no saved result.
pub(super) const UNSAVED_FORMULA: &str = "#UNSAVED!";
/// Stands for two values that claim one cell.
pub(super) const CONFLICT: &str = "#CONFLICT!";
/// Stands for a value that has no faithful text. The name of its type follows.
pub(super) const UNSUPPORTED: &str = "#TYPE!";

/// The use that a command makes of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Text,
    /// It tells one row from the others.
    Id,
    Time,
    /// A number that can hold for several rows.
    Rate,
    /// A number that is added up.
    Quantity,
}

/// Marks a converted cell whose text is right in some roles only. It is written as white space after the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tag {
    /// Hexadecimal digits that look like a number.
    Binary,
    /// The count of seconds or smaller units since 1970.
    Timestamp,
    /// The value of a merged cell that begins in a row above.
    MergedDown,
    /// A cell that is covered by a merged cell from another column.
    MergedAcross,
    /// The value of one key of a map. It fits every role.
    MapValue,
}

impl Tag {
    pub fn letter(self) -> char {
        match self {
            Tag::Binary => '\u{2000}',
            Tag::Timestamp => '\u{2001}',
            Tag::MergedDown => '\u{2002}',
            Tag::MergedAcross => '\u{2003}',
            Tag::MapValue => '\u{2004}',
        }
    }

    /// The tag of a cell as it was written.
    pub fn of(written: &str) -> Option<Tag> {
        let last = written.trim_end_matches(' ').chars().next_back().filter(|last| !last.is_ascii())?;
        [Tag::Binary, Tag::Timestamp, Tag::MergedDown, Tag::MergedAcross, Tag::MapValue]
            .into_iter()
            .find(|tag| tag.letter() == last)
    }

    /// Why the cell cannot have this role, if it cannot.
    pub fn fault(self, role: Role) -> Option<&'static str> {
        match (self, role) {
            (Tag::Binary, Role::Time | Role::Rate | Role::Quantity) => {
                Some("the value is binary data; export the column as a number, a timestamp or text")
            }
            (Tag::Timestamp, Role::Rate | Role::Quantity) => {
                Some("the value is a timestamp, not a number; map another column")
            }
            (Tag::MergedDown, Role::Id | Role::Quantity) => {
                Some("the cell is merged with the row above; unmerge it, and give each row its own value")
            }
            (Tag::MergedAcross, _) => Some("the cell is merged with another column; unmerge it, and fill it in"),
            _ => None,
        }
    }
}

/// A cell without the white space around it. A missing cell is empty.
#[inline(always)]
pub fn cell(row: &StringRecord, at: usize) -> &str {
    let text = row.get(at).unwrap_or_default();
    match text.as_bytes() {
        [first @ b'!'..=b'~', .., b'!'..=b'~'] if *first != b'=' => text,
        [b'!'..=b'~'] | [] => text,
        _ => unwrapped(text),
    }
}

/// A text without the white space and the invisible characters around it.
pub(crate) fn unpadded(text: &str) -> &str {
    text.trim_matches(|letter: char| letter.is_whitespace() || matches!(letter, '\u{feff}' | '\u{200b}'))
}

/// Also removes the quotes that the CSV parser leaves: those after a space, and those of Excel's `="007"`.
#[inline(never)]
fn unwrapped(text: &str) -> &str {
    let trimmed = unpadded(text);
    let opened = trimmed.strip_prefix("=\"").or(trimmed.strip_prefix('"').filter(|_| text.starts_with(' ')));
    opened.and_then(|rest| rest.strip_suffix('"')).filter(|inner| !inner.contains('"')).map_or(trimmed, str::trim)
}

/// Whether any cell of a row could fail [`check_intact`].
pub fn may_be_damaged(row: &StringRecord) -> bool {
    memchr::memchr2(b'+', b'#', row.as_slice().as_bytes()).is_some()
}

/// Rejects a formula error, a value that could not be converted, and a value that may have lost digits. In a number
/// column, programs write exact values with a small `e`, as in `1e+05`, or with all their digits, as in
/// `1.200E+03`.
pub fn check_intact(field: &str, cell: &str, is_number: bool) -> Result<(), String> {
    let is_shortened = match is_number {
        true => scientific(cell, "E+").is_some_and(|(decimals, power)| decimals < power),
        false => scientific(cell, "E+").is_some() || scientific(cell, "e+").is_some_and(|(decimals, _)| decimals > 0),
    };
    if is_shortened && cell.contains("e+") {
        return Err(format!(
            "'{cell:.40}' was shortened to a floating-point number, so digits of `{field}` are lost; export the column \
             as text or as integers"
        ));
    }
    if is_shortened {
        return Err(format!(
            "'{cell:.40}' was shortened by a spreadsheet to scientific notation, so digits of `{field}` are lost; \
             format the column as text or as a number without an exponent, and export the data again"
        ));
    }
    if cell == UNSAVED_FORMULA {
        return Err(format!(
            "{field}: the formula has no saved result, or the workbook marks its results as not calculated; \
             recalculate the workbook in a spreadsheet program and save it, or write values instead of formulas"
        ));
    }
    if cell == CONFLICT {
        return Err(format!(
            "{field}: the cell has two values, from a repeated name or hidden under a merged cell; remove one"
        ));
    }
    if let Some(name) = cell.strip_prefix(UNSUPPORTED) {
        return Err(format!(
            "{field}: a value of the type {name:.80} cannot be read; export it as text, a timestamp, or a plain \
             number in the unit that you bill"
        ));
    }
    let is_overflow = || cell.len() >= 4 && cell.bytes().all(|byte| byte == b'#');
    if cell.starts_with('#') && (is_overflow() || ERRORS.split(' ').any(|error| error == cell)) {
        return Err(format!("{field}: '{cell:.40}' is a spreadsheet error, not a value; fix the cell or its formula"));
    }
    Ok(())
}

/// The number of decimals and the power of ten of `2.02409E+11` or `2,02409E+11`.
fn scientific(cell: &str, exponent: &str) -> Option<(usize, usize)> {
    let (digits, power) = cell.trim_start_matches('-').split_once(exponent)?;
    let (whole, decimals) = digits.split_once(['.', ',']).unwrap_or((digits, ""));
    let is_number = !whole.is_empty() && whole.bytes().chain(decimals.bytes()).all(|byte| byte.is_ascii_digit());
    is_number.then_some((decimals.len(), power.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_cells_are_found() {
        for damaged in ["2.02409E+11", "2,02409E+11", "1E+05", "1.2e+11", "#N/A", "#WERT!", "#######"] {
            assert!(check_intact("id", damaged, false).unwrap_err().contains(damaged));
        }
        for intact in ["1e+05", "E+05", "ME+1", "#42", "#general"] {
            assert_eq!(check_intact("id", intact, false), Ok(()));
        }
        for (number, is_intact) in [("1.2e+11", true), ("1.200E+03", true), ("1.20E+03", false), ("1.23457E+11", false)]
        {
            assert_eq!(check_intact("quantity", number, true).is_ok(), is_intact, "{number}");
        }
    }

    #[test]
    fn padding_and_wrapping_are_removed() {
        let row: StringRecord = vec![" a\r", " \"b\"", "=\"007\"", "\u{a0}c\u{200b}", "\"d\"", "=1+1"].into();
        assert_eq!(Vec::from_iter((0..7).map(|at| cell(&row, at))), ["a", "b", "007", "c", "\"d\"", "=1+1", ""]);
    }
}
