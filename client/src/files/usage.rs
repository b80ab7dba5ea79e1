//! Usage files: JSON lines and CSV, read line by line; a bad line is told and the rest goes on, a cut-off end is an
//! error. Numbers are taken by the digits that were written. Sending the records is `cli`'s matter.
//!
//! JSON lines: one object a line, with the fields of [`UsageRecord`]. CSV: a header that names the same fields;
//! attributes are columns `attributes.NAME`. An empty value is an absent field.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::pricing::catalogue::Catalogue;
use reckoner_shard::pricing::document::CatalogueDocument;
use reckoner_shard::usage::record::UsageRecord;
use serde::Deserialize;

use super::columns::Columns;
use super::input::Input;
use super::mapping::FieldMapping;
use super::table::{RowError, TableReader, TableRow};
use super::written::{RecordTexts, RecordView, Value};
use crate::error::Error;
use crate::intake::text_value::{MaybeText, is_unique};

/// A longer line is no usage record; it is refused without keeping it in memory.
const LINE_BYTES_MAX: usize = 1 << 20;

/// How a usage file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// JSON Lines, with one object per line
    #[value(name = "jsonl")]
    JsonLines,
    /// Comma-separated values with a header row
    Csv,
}

impl Format {
    /// By the ending of the name; where it does not tell, by the first letter: an object is JSON.
    pub fn of(input: &Input) -> Format {
        let ending = Path::new(&input.name).extension().map(|ending| ending.to_string_lossy().to_ascii_lowercase());
        match ending.as_deref() {
            Some("csv") => Format::Csv,
            Some("jsonl" | "ndjson" | "json") => Format::JsonLines,
            _ if matches!(input.first_letter(), None | Some(b'{' | b'[')) => Format::JsonLines,
            _ => Format::Csv,
        }
    }
}

/// One line of a usage file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row<T = UsageRecord> {
    /// From 1; the line that the record begins on.
    pub line: u64,
    /// The record, or why it is none.
    pub record: Result<T, String>,
}

/// A usage file that is being read; after an `Err` nothing follows.
#[derive(Debug)]
pub struct UsageReader {
    name: String,
    source: Source,
    mapping: FieldMapping,
    over: bool,
}

#[derive(Debug)]
enum Source {
    JsonLines { input: BufReader<File>, buffer: Vec<u8>, line: u64 },
    Csv(Box<CsvSource>),
}

#[derive(Debug)]
struct CsvSource {
    table: TableReader<BufReader<File>>,
    columns: Columns,
}

impl UsageReader {
    /// Opens a file; `-` is standard input.
    pub fn open(path: &Path) -> Result<UsageReader, Error> {
        UsageReader::new(&Input::open(path)?, None, FieldMapping::default())
    }

    /// Reads an input from its beginning. A CSV header that lacks a needed column, or has an unknown one, is an error.
    pub fn new(input: &Input, format: Option<Format>, mapping: FieldMapping) -> Result<UsageReader, Error> {
        let source = match format.unwrap_or_else(|| Format::of(input)) {
            Format::JsonLines => Source::json(input)?,
            Format::Csv => Source::csv(input, &mapping)?,
        };
        Ok(UsageReader { name: input.name.clone(), source, mapping, over: false })
    }

    /// Columns that belong to no field of a record.
    pub fn left_out(&self) -> &[String] {
        match &self.source {
            Source::JsonLines { .. } => &[],
            Source::Csv(own) => &own.columns.left_out,
        }
    }

    /// The next line, as `take` makes it of the fields that were written.
    pub fn read<T>(
        &mut self,
        take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
    ) -> Option<Result<Row<T>, Error>> {
        if self.over {
            return None;
        }
        let next = match &mut self.source {
            Source::JsonLines { input, buffer, line } => next_json(input, buffer, line, &self.mapping, take),
            Source::Csv(own) => own.next(|written| self.mapping.apply(written, take)),
        };
        self.over = !matches!(next, Next::Row(_));
        match next {
            Next::Row(row) => Some(Ok(row)),
            Next::End => None,
            Next::CutOff(line, why) => Some(Err(Error::invalid(format!(
                "{}: line {line} is truncated: {why}; complete the line, end it with a newline and try again",
                self.name
            )))),
            Next::Failed(error) => Some(Err(Error::invalid(format!("cannot read {}: {error}", self.name)))),
        }
    }

    /// All rows, with text values for the `unique` meters of a catalogue. A text without a meter is kept, so that the
    /// record is rejected for the missing meter.
    pub fn rows_under(mut self, document: &CatalogueDocument) -> impl Iterator<Item = Result<Row, Error>> {
        let catalogue = LazyCell::new(|| Catalogue::compile(document).ok());
        let takes_text = move |own: &RecordView<'_>| {
            let names = [own.service, own.usage_type, own.operation, own.region];
            catalogue.as_ref().is_some_and(|catalogue| is_unique(catalogue, names) != Some(false))
        };
        std::iter::from_fn(move || {
            self.read(|written| {
                let view = written.view_with_text(None).and_then(|row| row.resolve(&takes_text));
                view.map(|view| view.to_record()).map_err(|refusal| refusal.detail)
            })
        })
    }
}

impl Iterator for UsageReader {
    type Item = Result<Row, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read(|written| written.record())
    }
}

enum Next<T> {
    Row(Row<T>),
    End,
    CutOff(u64, String),
    Failed(std::io::Error),
}

/// A record in JSON.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonRecord<'a> {
    #[serde(borrow, default)]
    id: Value<'a>,
    #[serde(borrow, default)]
    account: Value<'a>,
    #[serde(borrow, default)]
    service: Value<'a>,
    #[serde(borrow, default)]
    usage_type: Value<'a>,
    #[serde(borrow, default)]
    operation: Value<'a>,
    #[serde(borrow, default)]
    region: Value<'a>,
    #[serde(borrow, default)]
    quantity: Value<'a>,
    #[serde(borrow, default)]
    start: Value<'a>,
    #[serde(borrow, default)]
    end: Value<'a>,
    #[serde(borrow, default)]
    amount: Value<'a>,
    #[serde(borrow, default)]
    corrects: Value<'a>,
    #[serde(borrow, default)]
    attributes: Option<BTreeMap<String, Value<'a>>>,
}

impl JsonRecord<'_> {
    fn written(&self) -> RecordTexts<'_> {
        let attributes = self.attributes.iter().flatten().filter(|(_, value)| !value.0.is_empty());
        RecordTexts {
            id: &self.id.0,
            account: &self.account.0,
            service: &self.service.0,
            usage_type: &self.usage_type.0,
            operation: &self.operation.0,
            region: &self.region.0,
            quantity: &self.quantity.0,
            start: &self.start.0,
            end: &self.end.0,
            amount: &self.amount.0,
            corrects: &self.corrects.0,
            attributes: attributes.map(|(name, value)| (name.as_str(), &*value.0)).collect(),
        }
    }
}

/// A record that passed all checks which need no catalogue; or its id, if it has one, and its verdict.
pub type RecordOrRefusal = Result<UsageRecord, (String, Refusal)>;

/// Receives a row's id, if it has one, and the parsed row or its verdict.
pub type RowSink<'s> = &'s mut dyn FnMut(&str, Result<MaybeText<RecordView<'_>>, Refusal>);

/// Reads one JSON object as a record.
pub fn json_record(text: &str) -> RecordOrRefusal {
    let mut record = None;
    json_row(text, &mut |id, row| record = Some(checked(id, row)));
    record.expect("every text makes one row")
}

/// Reads one JSON object as a row.
pub fn json_row(text: &str, take: RowSink<'_>) {
    if !text.starts_with('{') {
        return take("", Err(unreadable("expected an object, like {\"account\":\"acme\",...}".to_owned())));
    }
    match serde_json::from_str::<JsonRecord<'_>>(text) {
        Ok(record) => take(&record.id.0, record.written().view_with_text(None)),
        Err(error) => take("", Err(unreadable(json_words(&error)))),
    }
}

/// Reads up to `most` rows of a CSV text that is in memory; an error where its header or its quotes are wrong.
pub fn csv_records(text: &str, most: usize) -> Result<Vec<RecordOrRefusal>, String> {
    let mut records = Vec::new();
    csv_rows(text, most, &mut |id, row| records.push(checked(id, row)))?;
    Ok(records)
}

/// The same as [`csv_records`], without copying the rows.
pub fn csv_rows(text: &str, most: usize, take: RowSink<'_>) -> Result<(), String> {
    let mut table = TableReader::of_text(text)?;
    let columns = Columns::of(table.header(), &[], &[])?;
    for _ in 0..most {
        let Some(TableRow { line, cells, .. }) = table.next_row().map_err(|error| error.to_string())? else { break };
        // The rows that a quote has swallowed could get no verdict of their own.
        if let Err(RowError { open_quote: Some(why), .. }) = &cells {
            return Err(format!("line {line}: {why}"));
        }
        match cells.map_err(|error| error.message).and_then(|row| columns.check(row).map(|()| columns.written(row))) {
            Ok(written) => take(written.id, written.view_with_text(None)),
            Err(why) => take("", Err(unreadable(why))),
        }
    }
    Ok(())
}

/// A row as a checked record that owns its texts.
fn checked(id: &str, row: Result<MaybeText<RecordView<'_>>, Refusal>) -> RecordOrRefusal {
    let row = row.and_then(|row| row.resolve(|_| false));
    row.and_then(|view| view.check().map(|()| view.to_record())).map_err(|refusal| (id.to_owned(), refusal))
}

fn unreadable(why: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, why)
}

impl Source {
    fn json(input: &Input) -> Result<Source, Error> {
        if input.first_letter() == Some(b'[') {
            return Err(Error::invalid(format!(
                "{}: the file is a JSON array, but one object per line is required; convert it: jq -c '.[]' FILE",
                input.name
            )));
        }
        Ok(Source::JsonLines { input: input.text()?, buffer: Vec::new(), line: 0 })
    }

    fn csv(input: &Input, mapping: &FieldMapping) -> Result<Source, Error> {
        let failed = |why: String| Error::invalid(format!("{}: line 1: {why}", input.name));
        let unterminated_at = (!input.ends_with_line_feed()?).then_some(input.length()?);
        let mut first = Vec::new();
        input
            .text()?
            .take(LINE_BYTES_MAX as u64)
            .read_until(b'\n', &mut first)
            .map_err(|error| input.failed(&error))?;
        let table = TableReader::new(input.text()?, &first, unterminated_at).map_err(failed)?;
        let columns = Columns::of(table.header(), &mapping.columns, &mapping.fixed).map_err(failed)?;
        Ok(Source::Csv(Box::new(CsvSource { table, columns })))
    }
}

fn next_json<T>(
    input: &mut BufReader<File>,
    buffer: &mut Vec<u8>,
    line: &mut u64,
    mapping: &FieldMapping,
    take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
) -> Next<T> {
    loop {
        // The read is bounded, so that a file without line feeds cannot exhaust memory.
        buffer.clear();
        let limit = LINE_BYTES_MAX as u64 + 1;
        if let Err(error) = input.by_ref().take(limit).read_until(b'\n', buffer) {
            return Next::Failed(error);
        }
        if buffer.is_empty() {
            return Next::End;
        }
        *line += 1;
        let line = *line;

        // An overlong line is reported and skipped; reading continues with the next one.
        let is_complete = buffer.last() == Some(&b'\n');
        if !is_complete && buffer.len() > LINE_BYTES_MAX {
            if let Err(error) = input.skip_until(b'\n') {
                return Next::Failed(error);
            }
            let why = format!(
                "the line is longer than {LINE_BYTES_MAX} bytes; a usage record is typically a few hundred bytes"
            );
            return Next::Row(Row { line, record: Err(why) });
        }

        // Every line that is not blank must hold one JSON object.
        let text = buffer.trim_ascii();
        if text.is_empty() {
            continue;
        }
        if text[0] != b'{' {
            let why = "column 1: expected an object, like {\"account\":\"acme\",...}".to_owned();
            return Next::Row(Row { line, record: Err(why) });
        }
        let read = match mapping.columns.is_empty() {
            true => serde_json::from_slice::<JsonRecord<'_>>(text).map(|own| mapping.apply(own.written(), take)),
            false => mapping.apply_to_json(text, take),
        };
        return match read {
            Ok(record) => Next::Row(Row { line, record }),
            // A closed object is complete, with or without a line feed behind it.
            Err(error) if error.is_eof() && !is_complete => Next::CutOff(line, json_words(&error)),
            Err(error) => Next::Row(Row { line, record: Err(json_words(&error)) }),
        };
    }
}

/// `column 17: unknown field ...`: the line is the file's, the column serde's.
fn json_words(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let what = text.rfind(" at line ").map_or(text.as_str(), |at| &text[..at]).replace('`', "'");
    format!("column {}: {what}", error.column())
}

impl CsvSource {
    fn next<T>(&mut self, take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>) -> Next<T> {
        let TableRow { line, cells, is_unterminated } = match self.table.next_row() {
            Ok(Some(row)) => row,
            Ok(None) => return Next::End,
            Err(error) => return Next::Failed(error),
        };
        // Without a line feed nobody can tell 12 from the beginning of 1234.
        if is_unterminated {
            return Next::CutOff(line, "the last line has no trailing newline".to_owned());
        }
        let cells = cells.map_err(|error| error.message);
        let record = cells.and_then(|row| self.columns.check(row).and_then(|()| take(self.columns.written(row))));
        Next::Row(Row { line, record })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines with `ok` or the reason, and the last error.
    fn rows(name: &str, text: &str) -> (Vec<(u64, String)>, Option<String>) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        let (mut rows, mut last) = (Vec::new(), None);
        for row in UsageReader::open(&path).unwrap() {
            match row {
                Ok(row) => {
                    rows.push((row.line, row.record.map_or_else(|why| why, |record| record.quantity.to_string())))
                }
                Err(error) => last = Some(error.to_string()),
            }
        }
        (rows, last)
    }

    const GOOD: &str =
        r#"{"account":"a","service":"s","usage_type":"u","quantity":"1.50","start":"2024-09-18T22:00:00Z"}"#;

    #[test]
    fn an_open_quote_in_a_column_without_a_field_hides_no_row() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "id;Kunde;start;quantity;Notiz\na;u;04.09.2026;1,5;x\nb;u;04.09.2026;1.000;x\nc;u;05.09.2026;2;\"5\nd;u;06.09.2026;3;y\n";
        std::fs::write(&file, text).unwrap();
        let [columns, fixed] = [&["account=Kunde"][..], &["service=s", "usage_type=u"]]
            .map(|all| all.iter().map(|own| own.parse().unwrap()).collect());
        let reader = UsageReader::new(
            &Input::open(file.path()).unwrap(),
            None,
            FieldMapping { columns, fixed, decimal_comma: true },
        );
        let read: Vec<String> = reader
            .unwrap()
            .map(|row| row.unwrap().record.map_or_else(|why| why, |own| own.quantity.to_string()))
            .collect();
        assert!(
            matches!(&read[..], [a, b, c]
                if a == "1.5" && b.contains("contains a '.'") && c.contains("is not closed")),
            "{read:?}"
        );
    }

    #[test]
    fn an_open_quote_is_named() {
        let row = "a,s,u,1,2024-09-18T22:00:00Z\n";
        let text = format!("account,service,usage_type,quantity,start\n{row}\"{row}{row}{row}");
        let why = "a quote is not closed on its line, so the value includes the next 2 lines; add the closing quote";
        assert_eq!(csv_records(&text, 10).err(), Some(format!("line 3: {why}")));
        assert!(rows("u.csv", &text).0[1].1.ends_with(why));
    }

    #[test]
    fn json_lines_are_read_and_bad_ones_told() {
        let (rows, last) = rows("u.jsonl", &format!("{GOOD}\r\n\n  \nnonsense\n[1]\n{GOOD}"));
        assert_eq!(last, None, "a closed object needs no line feed");
        assert_eq!(rows[0], (1, "1.5".to_owned()));
        assert_eq!(rows[1].0, 4, "empty lines are skipped and counted");
        assert!(rows[1].1.starts_with("column 1: expected an object"), "{}", rows[1].1);
        assert!(rows[2].1.starts_with("column 1: expected an object"), "{}", rows[2].1);
        assert_eq!(rows[3], (6, "1.5".to_owned()));
    }

    #[test]
    fn numbers_are_taken_by_the_digits_that_were_written() {
        fn check(quantity: &str, expected: Result<&str, &str>) {
            // Whatever stands beside it.
            for beside in ["", r#""id":7,"#, r#""corrects":null,"amount":1e3,"#] {
                let line = GOOD.replace("\"1.50\"", quantity).replacen('{', &format!("{{{beside}"), 1);
                let (rows, last) = rows("u.jsonl", &format!("{line}\n"));
                assert_eq!(last, None);
                match expected {
                    Ok(expected) => assert_eq!(rows[0].1, expected, "{line}"),
                    Err(part) => assert!(rows[0].1.contains(part), "{line}: {}", rows[0].1),
                }
            }
        }
        for (written, expected) in [
            ("0.1", "0.1"),
            ("150", "150"),
            ("-2.50", "-2.5"),
            ("3.5e-7", "0.00000035"),
            ("1E3", "1000"),
            ("9007199254740993", "9007199254740993"),
            ("123456789012345.123456789012", "123456789012345.123456789012"),
        ] {
            check(written, Ok(expected));
            check(&format!("\"{written}\""), Ok(expected));
        }
        // The meter decides what becomes of further decimals.
        check("0.30000000000000004", Ok("0.3"));
        check("1e99", Err("too large"));
        check("true", Err("not true"));
        check("01", Err("invalid number"));
        check("null", Err("quantity is missing"));
    }

    #[test]
    fn a_cut_off_end_is_an_error_that_names_the_line() {
        let cut = &GOOD[..60];
        let (seen, last) = rows("u.jsonl", &format!("{GOOD}\n{cut}"));
        assert_eq!(seen.len(), 1);
        assert!(last.unwrap().contains("line 2 is truncated"));
        let header = "account,service,usage_type,quantity,start\n";
        let (seen, last) = rows("u.csv", &format!("{header}a,s,u,1,2024-09-18\na,s,u,2,2024-09-18"));
        assert_eq!(seen, [(2, "1".to_owned())]);
        assert!(last.unwrap().contains("line 3 is truncated"));
    }

    #[test]
    fn csv_is_read_by_its_header() {
        let text = "\u{feff}\"id\",account,service,usage_type,start,quantity,attributes.model,end\r\n\
                    1,a,s,u,2024-09-18T22:00:00Z,0.10,x,\r\n\
                    2,a,s,u,yesterday,1,,\n\
                    3,a,s,u,2024-09-18,1\n\
                    \"4\",a,s,\"u\nv\",2024-09-18,1,,\n\
                    ,,,,,,,\n\
                    \n\
                    5,a,s,u,2024-09-18,1.2E+15,,\n\
                    6, a ,s,u,2024-09-18, 7 ,,\n";
        let (rows, last) = rows("u.csv", text);
        assert_eq!(last, None);
        let lines: Vec<u64> = rows.iter().map(|row| row.0).collect();
        assert_eq!(lines, [2, 3, 4, 5, 9, 10], "numbers are lines of the file");
        assert_eq!(rows[0].1, "0.1");
        assert!(rows[1].1.starts_with("start: 'yesterday' is not a time"), "{}", rows[1].1);
        assert_eq!(rows[2].1, "the row has 6 cells, but the header has 8");
        assert!(rows[4].1.starts_with("'1.2E+15' was shortened by a spreadsheet"), "{}", rows[4].1);
        assert_eq!(rows[5].1, "7");
    }

    #[test]
    fn the_form_follows_from_the_name_or_the_first_letter() {
        let csv = "account,service,usage_type,quantity,start\na,s,u,1.5,2024-09-18\n";
        for (name, text) in [("u", GOOD), ("u.log", GOOD), ("u.json", GOOD), ("u", csv), ("u.CSV", csv), ("u.txt", csv)]
        {
            assert_eq!(rows(name, text).0[0].1, "1.5", "{name}");
        }
    }
}
