//! Finds the header row of a table and its separator, below any title.

use super::spool::{COLUMNS_MAX, too_many_columns};

/// Lines that are not blank, among which the header must be.
const LINES_SEARCHED: usize = 50;

/// Of two that fit equally well, the later one is chosen.
const SEPARATORS: &[u8] = b"|\t;,";

/// Where the header is.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeaderPosition {
    pub separator: u8,
    /// Bytes before the header.
    pub offset: u64,
    /// From 1.
    pub line: u64,
    /// Whether any text stands above the header.
    pub has_title: bool,
}

/// Describes the header that a caller expects.
pub struct ExpectedHeader<'e> {
    /// Whether a heading names a column that the caller reads.
    pub is_known: &'e dyn Fn(&str) -> bool,
    /// The search ends at a line with this many known headings.
    pub enough: usize,
}

/// The header is the first line with the most known headings.
pub(super) fn find(
    beginning: &[u8],
    separator: Option<u8>,
    expected: &ExpectedHeader<'_>,
) -> Result<HeaderPosition, String> {
    let (mut separator, mut offset) = (separator, 0);
    let (mut lines, mut best) = (Vec::new(), None::<(usize, usize, HeaderPosition)>);
    for (line, bytes) in (1..).zip(beginning.split_inclusive(|byte| *byte == b'\n')) {
        let start = offset;
        offset += bytes.len() as u64;
        let text = String::from_utf8_lossy(bytes);

        // Excel reads a first line `sep=;` as the separator.
        if let (1, [b's', b'e', b'p', b'=', named]) = (line, text.trim_matches(['\r', '\n', '"']).as_bytes()) {
            separator = separator.or(Some(*named));
            continue;
        }
        if text.chars().all(|letter| letter.is_whitespace() || ",;|\"".contains(letter)) {
            continue;
        }
        let fit = |separator: &u8| {
            let known = cells(&text, *separator).take(COLUMNS_MAX).filter(|cell| (expected.is_known)(cell)).count();
            ((known, cells(&text, *separator).count()), *separator)
        };
        let candidates = separator.as_ref().map_or(SEPARATORS, std::slice::from_ref);
        let ((known, _), separator) = candidates.iter().map(fit).max_by_key(|(fit, _)| *fit).unwrap_or(((0, 0), b','));
        if best.is_none_or(|(most, ..)| known > most) {
            best = Some((
                known,
                lines.len(),
                HeaderPosition { separator, offset: start, line, has_title: !lines.is_empty() },
            ));
        }
        lines.push((line, text));
        if known >= expected.enough || lines.len() == LINES_SEARCHED {
            break;
        }
    }
    let Some((_, at, header)) = best else {
        return Ok(HeaderPosition { separator: b',', offset, line: 1, has_title: false });
    };

    // Skipping a row of data as if it were a title would lose it.
    let filled = |text: &str| cells(text, header.separator).filter(|cell| !cell.is_empty()).count();
    let width = filled(&lines[at].1).max(3);
    if width > COLUMNS_MAX {
        return Err(too_many_columns());
    }
    match lines[..at].iter().find(|(_, text)| filled(text) >= width && !text.starts_with('#')) {
        Some((line, _)) => Err(format!(
            "line {line} looks like a row of the table, but the header is on line {}; move the header to the top, or \
             delete the lines above it",
            header.line
        )),
        None => Ok(header),
    }
}

/// Splits one line outside its quotes. This is much cheaper than building a CSV parser for each candidate.
fn cells(line: &str, separator: u8) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let is_separator = move |letter: char| {
        is_quoted ^= letter == '"';
        !is_quoted && letter == char::from(separator)
    };
    line.split(is_separator).map(|cell| cell.trim().trim_matches('"').trim())
}
