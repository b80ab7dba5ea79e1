//! Reads a table of text cells row by row, without an allocation for each row. It knows separators, quotes, empty rows
//! and line numbers, and nothing about what the columns mean.

use std::io::{self, Read};

use csv::{StringRecord, Terminator, Trim};

/// A table with a header row.
#[derive(Debug)]
pub struct TableReader<R> {
    reader: csv::Reader<R>,
    header: StringRecord,
    row: StringRecord,
    /// The length of the input, if its last line has no line feed.
    unterminated_at: Option<u64>,
}

/// A row that is not empty.
#[derive(Debug)]
pub struct TableRow<'r> {
    /// The line on which the row begins, from 1.
    pub line: u64,
    /// As many cells as the header has. Read them with [`cell`].
    pub cells: Result<&'r StringRecord, RowError>,
    /// The input ends without a line feed, so this last row may be cut off.
    pub is_unterminated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowError {
    pub message: String,
    /// Set if an open quote has made the following lines part of this row.
    pub open_quote: Option<String>,
}

/// A cell without the white space around it. A missing cell is empty.
pub fn cell(row: &StringRecord, at: usize) -> &str {
    let text = row.get(at).unwrap_or_default();
    match text.as_bytes() {
        [b'!'..=b'~', .., b'!'..=b'~'] | [b'!'..=b'~'] | [] => text,
        _ => text.trim(),
    }
}

/// The separator that occurs most often in a header line.
pub(super) fn separator_of(first_line: &[u8]) -> u8 {
    let occurrences = |own: &u8| first_line.iter().filter(|byte| *byte == own).count();
    b"|\t;,".iter().copied().max_by_key(occurrences).unwrap_or(b',')
}

impl<R: Read> TableReader<R> {
    /// Reads the header. The separator is the candidate that occurs most often in `first_line`.
    ///
    /// # Errors
    /// The header cannot be read.
    pub fn new(input: R, first_line: &[u8], unterminated_at: Option<u64>) -> Result<TableReader<R>, String> {
        // A carriage return before a line feed is white space. The library would copy every row in order to trim it.
        let mut form = csv::ReaderBuilder::new();
        form.delimiter(separator_of(first_line)).trim(Trim::Headers).flexible(true).terminator(Terminator::Any(b'\n'));
        let mut reader = form.from_reader(input);
        let header = reader.headers().map_err(|error| error.to_string())?.clone();
        Ok(TableReader { reader, header, row: StringRecord::new(), unterminated_at })
    }

    pub fn header(&self) -> &StringRecord {
        &self.header
    }

    /// The next row, or `None` at the end.
    pub fn next_row(&mut self) -> io::Result<Option<TableRow<'_>>> {
        let unreadable = loop {
            match self.reader.read_record(&mut self.row).map_err(csv::Error::into_kind) {
                Ok(false) => return Ok(None),
                // Spreadsheets write their empty rows.
                Ok(true) if (0..self.row.len()).all(|at| cell(&self.row, at).is_empty()) => (),
                Ok(true) => break None,
                Err(csv::ErrorKind::Io(error)) => return Err(error),
                Err(csv::ErrorKind::Utf8 { .. }) => break Some("the row is not UTF-8; save the file as UTF-8"),
                Err(_) => break Some("the row cannot be read"),
            }
        };

        let mut swallowed = 0;
        if memchr::memchr(b'\n', self.row.as_slice().as_bytes()).is_some() {
            self.row.trim();
            swallowed = self.row.as_slice().matches('\n').count() as u64;
        }
        let position = self.reader.position();
        let is_unterminated = self.unterminated_at.is_some_and(|length| position.byte() >= length);
        let line = position.line().saturating_sub(swallowed + u64::from(!is_unterminated)).max(1);
        let cells = match unreadable {
            Some(why) => Err(RowError { message: why.to_owned(), open_quote: None }),
            None => self.check_shape(swallowed).map(|()| &self.row),
        };
        Ok(Some(TableRow { line, cells, is_unterminated }))
    }

    fn check_shape(&self, swallowed: u64) -> Result<(), RowError> {
        let open_quote = (swallowed > 0).then(|| {
            format!(
                "a quote is not closed on its line, so the value includes the next {swallowed} lines; add the closing \
                 quote"
            )
        });
        let (found, expected) = (self.row.len(), self.header.len());
        let message = match (found == expected, &open_quote) {
            (true, None) => return Ok(()),
            (true, Some(quote)) => quote.clone(),
            (false, None) => format!("the row has {found} cells, but the header has {expected}"),
            (false, Some(quote)) => format!("the row has {found} cells, but the header has {expected}: {quote}"),
        };
        Err(RowError { message, open_quote })
    }
}

impl<'t> TableReader<&'t [u8]> {
    /// A table in memory.
    ///
    /// # Errors
    /// As [`TableReader::new`].
    pub fn of_text(text: &'t str) -> Result<Self, String> {
        let unterminated_at = (!text.ends_with('\n')).then_some(text.len() as u64);
        TableReader::new(text.as_bytes(), text.lines().next().unwrap_or_default().as_bytes(), unterminated_at)
    }
}
