//! Reads a file of usage record by record. A bad line is reported and reading goes on, but a cut-off end is an error.
//! Numbers are taken by the digits that were written.
//!
//! JSON Lines has one object on each line, with the fields of [`UsageRecord`]. A table has a header that names the same
//! fields, and attributes are columns `attributes.NAME`. An empty value is an absent field.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::error::Error;
use reckoner_sdk::record_text::{RecordTexts, RecordView};
use reckoner_sdk::text_value::MaybeText;

use super::columns::{Columns, columns_needed, field_names};
use super::input::{BUFFER_BYTES, Input, OpenInput};
use super::mapping::FieldMapping;
use super::rows::json::{MemberCheck, json_fault};
use super::rows::mapper::{RowMapper, RowOutcome, RowTexts};
use super::rows::options::ReadOptions;
use super::table::headings::listed;
use super::table::numbers::read_number;
use super::table::reader::{ExpectedHeader, RowFault, TableReader, TableRow};
use super::table::source::{Source, SourceReader};

/// The producer of records that name none. It is the same for all files, so that a record in two files counts once.
pub const PRODUCER: &str = "usage-push";

/// The beginning of the producer names under which files without ids are sent.
pub const FILE_PRODUCER_PREFIX: &str = "file-";

/// A longer line is no usage record; it is refused without keeping it in memory.
const LINE_BYTES_MAX: usize = 1 << 20;

const NOT_AN_OBJECT: &str = "expected an object, like {\"account\":\"acme\",...}";

/// How a usage file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// JSON Lines, with one object per line, or a JSON array of objects
    #[value(name = "jsonl")]
    JsonLines,
    /// A table with a header row: CSV, an .xlsx workbook or Parquet
    Csv,
}

impl Format {
    /// By the ending of the name; where it does not tell, by the first letter: an object is JSON.
    pub fn of(input: &Input) -> Format {
        let name = input.name.to_ascii_lowercase();
        let name = [".gz", ".zst", ".zstd"].iter().fold(&*name, |name, ending| name.trim_end_matches(ending));
        match Path::new(name).extension().and_then(|ending| ending.to_str()) {
            _ if input.source().is_converted => Format::Csv,
            Some("csv" | "tsv" | "xlsx" | "parquet") => Format::Csv,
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
    rows: Rows,
    mappers: Vec<RowMapper>,
    row: TableRow,
    /// The mapper that reads the current row next. Past the last one, the next row is read.
    next_mapper: usize,
    idle_rows: u64,
    has_unterminated_record: bool,
    /// See [`UsageReader::deduplicated_by_id`].
    checks_ids: bool,
    over: bool,
}

#[derive(Debug)]
enum Rows {
    JsonLines { input: BufReader<SourceReader>, buffer: Vec<u8>, members: MemberCheck },
    Table(Box<Table>),
}

#[derive(Debug)]
struct Table {
    reader: TableReader,
    /// For each mapper.
    columns: Vec<Columns>,
    /// The columns of all quantities and amounts.
    numbers: Vec<usize>,
    left_out: Vec<String>,
}

impl UsageReader {
    /// Opens a file; `-` is standard input.
    pub fn open(path: &Path) -> Result<UsageReader, Error> {
        let options = ReadOptions::default();
        UsageReader::with_options(&OpenInput::new(path)?.read_table(&options.table)?, None, &options)
    }

    /// Reads an input from its beginning. A header that lacks a needed column, or has a misspelt one, is an error.
    pub fn new(input: &Input, format: Option<Format>, mapping: FieldMapping) -> Result<UsageReader, Error> {
        UsageReader::with_options(input, format, &mapping.into())
    }

    /// The same with all options.
    pub fn with_options(input: &Input, format: Option<Format>, options: &ReadOptions) -> Result<UsageReader, Error> {
        options.check().map_err(Error::invalid)?;
        let mut mappers = RowMapper::all(options);
        mappers.iter_mut().for_each(|mapper| mapper.skips_idle_rows = true);
        let rows = match format.unwrap_or_else(|| Format::of(input)) {
            Format::JsonLines if input.first_letter() == Some(b'[') => {
                Err("the file is a JSON array that cannot be read; write one object on each line".to_owned())
            }
            Format::JsonLines => {
                let input = BufReader::with_capacity(BUFFER_BYTES, input.source().reader());
                Ok(Rows::JsonLines { input, buffer: Vec::new(), members: MemberCheck::new(options) })
            }
            Format::Csv => Table::open(&input.source(), options, &mappers),
        };
        let rows = rows.map_err(|why| Error::invalid(format!("{}: {why}", input.name)))?;
        Ok(UsageReader::of_rows(input.name.clone(), rows, mappers))
    }

    fn of_rows(name: String, rows: Rows, mappers: Vec<RowMapper>) -> UsageReader {
        let ((row, idle_rows, has_unterminated_record, checks_ids, over), next_mapper) =
            (Default::default(), mappers.len());
        UsageReader { name, rows, next_mapper, mappers, row, idle_rows, has_unterminated_record, checks_ids, over }
    }

    /// Rejects the records that could come again under another id, and would then count twice.
    pub fn deduplicated_by_id(mut self) -> UsageReader {
        self.checks_ids = true;
        self.mappers.iter_mut().for_each(|mapper| mapper.rejects_padded_ids = true);
        self
    }

    /// Why the last row may not be the record that it will be, if the file ends within the cell that identifies it.
    fn open_key(&self) -> Option<String> {
        let Rows::Table(table) = &self.rows else { return None };
        let (columns, last) = (&table.columns[0], table.reader.open_column()?);
        let is_key = |field: &&str| *field == "id" || columns.has_id(table.reader.cells());
        let field = ["id", "account"].into_iter().filter(is_key).find(|field| columns.position(field) == Some(last))?;
        Some(format!(
            "no line break follows its `{field}`, which may be cut off; if the row is whole, add a line break"
        ))
    }

    /// Columns that belong to no field of a record.
    pub fn left_out(&self) -> &[String] {
        match &self.rows {
            Rows::JsonLines { .. } => &[],
            Rows::Table(table) => &table.left_out,
        }
    }

    /// Says what has been skipped so far.
    pub fn notes(&self) -> Vec<String> {
        let title = if let Rows::Table(table) = &self.rows { table.reader.title_note() } else { None };
        let left_out = (!self.left_out().is_empty()).then(|| {
            format!(
                "ignoring columns that are not mapped to a field: {}",
                listed(self.left_out().iter().map(String::as_str))
            )
        });
        let idle = (self.idle_rows > 0).then(|| format!("empty quantities skipped: {}", self.idle_rows));
        [title, left_out, idle].into_iter().flatten().collect()
    }

    /// Whether the last row of a table was read as a record although no line break follows it.
    pub fn has_unterminated_record(&self) -> bool {
        self.has_unterminated_record
    }

    /// After the last record: an error if the mapping names a JSON member that no record had.
    pub fn check_mapping(&self) -> Result<(), Error> {
        let Rows::JsonLines { members, .. } = &self.rows else { return Ok(()) };
        members.finish().map_err(|why| Error::invalid(format!("{}: {why}", self.name)))
    }

    /// The next record, as `take` makes it of the fields that were written.
    pub fn read<T>(
        &mut self,
        take: impl FnOnce(RecordTexts<'_>) -> Result<T, String>,
    ) -> Option<Result<Row<T>, Error>> {
        self.read_texts(|row| take(row.fields))
    }

    /// The same for a caller that sends the ids of `unique` meters.
    pub fn read_texts<T>(
        &mut self,
        take: impl FnOnce(RowTexts<'_>) -> Result<T, String>,
    ) -> Option<Result<Row<T>, Error>> {
        let mut take = Some(take);
        while !self.over {
            match self.advance() {
                Ok(true) => (),
                Ok(false) => break,
                Err(error) => return self.stop(format!("cannot read {}: {error}", self.name)),
            }
            let TableRow { line, is_unterminated, .. } = self.row;
            let open_key = if is_unterminated && self.checks_ids { self.open_key() } else { None };
            let outcome = self.read_row(|written| {
                if let Some(why) = open_key {
                    return Err(why);
                }
                if is_unterminated && let Err(refusal) = written.clone().view() {
                    return Err(refusal.detail);
                }
                take.take().expect("only one record is taken")(written)
            });
            let why = match outcome {
                RowOutcome::Record(Ok(record)) => {
                    self.has_unterminated_record |= is_unterminated;
                    return Some(Ok(Row { line, record: Ok(record) }));
                }
                RowOutcome::Empty => {
                    self.idle_rows += 1;
                    continue;
                }
                RowOutcome::Invalid { .. } if self.row.fault == Some(RowFault::RepeatedHeader) => continue,
                RowOutcome::Record(Err(why)) | RowOutcome::Invalid { why, .. } => why,
            };

            // An invalid last line without its line break may still be being written.
            if self.row.is_unterminated {
                return self.stop(format!(
                    "{}: line {line} is truncated or invalid: {why}. Complete the line and try again",
                    self.name
                ));
            }
            return Some(Ok(Row { line, record: Err(why) }));
        }
        None
    }

    /// Skips rows of a table as long as they have an id, without reading their other cells. Returns their number.
    pub fn skip_rows_with_ids(&mut self) -> Result<u64, Error> {
        let mut count = 0;
        while let (Rows::Table(table), 1, 1, false) = (&mut self.rows, self.mappers.len(), self.next_mapper, self.over)
        {
            let row =
                table.reader.next_row().map_err(|error| Error::invalid(format!("cannot read {}: {error}", self.name)));
            let Some(row) = row.inspect_err(|_| self.over = true)? else { break };
            if row.fault.is_some() || !table.columns[0].has_id(table.reader.cells()) {
                (self.row, self.next_mapper) = (row, 0);
                break;
            }
            count += 1;
        }
        Ok(count)
    }

    /// Whether the table is a workbook or Parquet.
    pub fn is_converted(&self) -> bool {
        matches!(&self.rows, Rows::Table(table) if table.reader.is_converted())
    }

    /// Whether any row has a dimension from a map or a merged cell. Release 0.2.0 read such a row without it.
    pub fn has_filled_in_dimensions(mut self) -> bool {
        let Rows::Table(table) = &mut self.rows else { return false };
        while table.reader.is_converted() && matches!(table.reader.next_row(), Ok(Some(_))) {
            if table.columns[0].optional_dimensions().any(|at| table.reader.is_filled_in(at)) {
                return true;
            }
        }
        false
    }

    /// Whether reading has stopped at a last line that may be incomplete.
    pub fn is_cut_off(&self) -> bool {
        self.over && self.row.is_unterminated
    }

    fn stop<T>(&mut self, message: String) -> Option<Result<T, Error>> {
        self.over = true;
        Some(Err(Error::invalid(message)))
    }

    /// Moves to the next mapper, and after the last one to the next row. False at the end.
    fn advance(&mut self) -> io::Result<bool> {
        if self.next_mapper < self.mappers.len() {
            return Ok(true);
        }
        let row = match &mut self.rows {
            Rows::Table(table) => table.reader.next_row()?,
            Rows::JsonLines { input, buffer, members } => {
                next_line(input, buffer, self.row.line)?.inspect(|_| members.look_at(buffer))
            }
        };
        let Some(row) = row else { return Ok(false) };
        (self.row, self.next_mapper) = (row, 0);
        Ok(true)
    }

    /// Reads the current row with the current mapper. A fault of the whole row is reported once.
    #[inline(always)]
    fn read_row<T>(&mut self, take: impl FnOnce(RowTexts<'_>) -> T) -> RowOutcome<T> {
        let at = std::mem::replace(&mut self.next_mapper, self.mappers.len());
        if let Some(fault) = &self.row.fault {
            return RowOutcome::unreadable(fault.message());
        }
        let outcome = match &self.rows {
            Rows::Table(table) => table.read(at, &self.mappers[at], take),
            Rows::JsonLines { buffer, .. } => match self.mappers[at].read_json_row(buffer.trim_ascii(), take) {
                Ok(outcome) => outcome,
                Err(error) => {
                    // A closed object is complete, with or without a line feed behind it.
                    self.row.is_unterminated = error.is_eof() && !buffer.ends_with(b"\n");
                    return RowOutcome::unreadable(json_words(&error));
                }
            },
        };
        self.next_mapper = at + 1;
        outcome
    }
}

impl Iterator for UsageReader {
    type Item = Result<Row, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read(|written| written.record())
    }
}

impl Table {
    fn open(text: &Source, options: &ReadOptions, mappers: &[RowMapper]) -> Result<Rows, String> {
        let FieldMapping { columns, fixed, .. } = &mappers[0].mapping;
        let names = field_names(columns);
        let expected =
            ExpectedHeader { is_known: &|heading| names.is_known(heading), enough: columns_needed(fixed).max(3) };
        let reader = TableReader::new(text, options.table.separator, &expected)?;

        let columns_of = |mapper: &RowMapper| {
            let mut columns = Columns::of(reader.header(), &mapper.mapping.columns, &mapper.mapping.fixed)?;
            if mapper.finds_properties() {
                columns.find_properties(reader.header(), reader.is_converted())?;
            }
            Ok(columns)
        };
        let columns: Result<Vec<Columns>, String> = mappers.iter().map(columns_of).collect();
        let columns = columns.map_err(|why| format!("line {}: {why}", reader.header_line()))?;
        let numbers =
            columns.iter().flat_map(|own| [own.position("quantity"), own.position("amount")]).flatten().collect();
        let mut left_out = columns[0].left_out.clone();
        left_out.retain(|name| columns.iter().all(|own| own.left_out.contains(name)));
        Ok(Rows::Table(Box::new(Table { reader, columns, numbers, left_out })))
    }

    #[inline(always)]
    fn read<T>(&self, at: usize, mapper: &RowMapper, take: impl FnOnce(RowTexts<'_>) -> T) -> RowOutcome<T> {
        let (columns, cells) = (&self.columns[at], self.reader.cells());
        let check_types = |()| if self.reader.is_converted() { columns.check_types(&self.reader) } else { Ok(()) };
        if let Err(why) = columns.check(cells).and_then(check_types) {
            return RowOutcome::unreadable(why);
        }
        let is_typed = |field: &str| columns.position(field).is_some_and(|at| self.reader.is_typed_number(at));
        mapper.complete(
            columns.written(cells),
            &|field, text| match is_typed(field) {
                true => Ok(text.into()),
                false => read_number(text, mapper.mark, || self.reader.suggests_decimal_comma(&self.numbers)),
            },
            take,
        )
    }
}

/// Reads the next line that is not blank into `buffer`. `line` is the number of the line before.
fn next_line(input: &mut impl BufRead, buffer: &mut Vec<u8>, mut line: u64) -> io::Result<Option<TableRow>> {
    loop {
        // The read is bounded, so that a file without line feeds cannot exhaust memory.
        buffer.clear();
        if input.by_ref().take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', buffer)? == 0 {
            return Ok(None);
        }
        line += 1;
        let fault = match buffer.trim_ascii().first() {
            _ if buffer.len() > LINE_BYTES_MAX && !buffer.ends_with(b"\n") => {
                input.skip_until(b'\n')?;
                Some(format!(
                    "the line is longer than {LINE_BYTES_MAX} bytes; a usage record is typically a few hundred bytes"
                ))
            }
            None => continue,
            Some(b'{') => None,
            Some(_) => Some(format!("column 1: {NOT_AN_OBJECT}")),
        };
        return Ok(Some(TableRow { line, fault: fault.map(RowFault::Other), is_unterminated: false }));
    }
}

/// `column 17: unknown field ...`
fn json_words(error: &serde_json::Error) -> String {
    format!("column {}: {}", error.column(), json_fault(error))
}

/// A record that passed all checks which need no catalogue; or its id, if it has one, and its verdict.
pub type RecordOrRefusal = Result<UsageRecord, (String, Refusal)>;

/// Receives a row's id, if it has one, and the parsed row or its verdict.
pub type RowSink<'s> = &'s mut dyn FnMut(&str, Result<MaybeText<RecordView<'_>>, Refusal>);

/// The same, with the row's checked properties.
pub type RowAndPropertiesSink<'s> = &'s mut dyn FnMut(&str, Result<MaybeText<RecordView<'_>>, Refusal>, &str);

/// Reads one JSON object as a record.
pub fn json_record(text: &str) -> RecordOrRefusal {
    let mut record = None;
    json_row(text, &RowMapper::all(&ReadOptions::default()), &mut |id, row| record = Some(checked(id, row)));
    record.expect("every text makes one row")
}

/// Reads one JSON object as a row for each mapper.
pub fn json_row(text: &str, mappers: &[RowMapper], take: RowSink<'_>) {
    json_row_and_properties(text, mappers, &mut |id, row, _| take(id, row));
}

pub fn json_row_and_properties(text: &str, mappers: &[RowMapper], take: RowAndPropertiesSink<'_>) {
    if !text.starts_with('{') {
        return reject(RowOutcome::unreadable(NOT_AN_OBJECT), take);
    }
    for mapper in mappers {
        match mapper.read_json_row(text.as_bytes(), |written| pass_on(written, take)) {
            Ok(outcome) => reject(outcome, take),
            Err(error) => return reject(RowOutcome::unreadable(json_words(&error)), take),
        }
    }
}

/// Reads up to `most` rows of a CSV text that is in memory; an error where its header or its quotes are wrong.
pub fn csv_records(text: &str, most: usize) -> Result<Vec<RecordOrRefusal>, String> {
    let (text, mut records) = (Source::of_bytes(text.to_owned().into()), Vec::new());
    table_rows(&text, &ReadOptions::default(), most, &mut |id, row| records.push(checked(id, row)))?;
    Ok(records)
}

/// Gives up to `most` rows of a table to `take`, including the invalid ones. Returns the columns that were ignored.
pub fn table_rows(text: &Source, options: &ReadOptions, most: usize, take: RowSink<'_>) -> Result<Vec<String>, String> {
    table_rows_and_properties(text, options, most, &mut |id, row, _| take(id, row))
}

pub fn table_rows_and_properties(
    text: &Source,
    options: &ReadOptions,
    most: usize,
    take: RowAndPropertiesSink<'_>,
) -> Result<Vec<String>, String> {
    let mappers = RowMapper::all(options);
    let (mut reader, mut count) =
        (UsageReader::of_rows(String::new(), Table::open(text, options, &mappers)?, mappers), 0);
    while count < most && reader.advance().map_err(|error| error.to_string())? {
        // The rows that a quote has swallowed could get no verdict of their own.
        if let Some(RowFault::OpenQuote(why)) = &reader.row.fault {
            return Err(format!("line {}: {why}", reader.row.line));
        }
        let outcome = reader.read_row(|written| pass_on(written, take));
        count += usize::from(!matches!(outcome, RowOutcome::Empty));
        reject(outcome, take);
    }
    Ok(reader.left_out().to_vec())
}

#[inline]
fn pass_on(written: RowTexts<'_>, take: RowAndPropertiesSink<'_>) {
    let RecordTexts { id, properties, .. } = written.fields;
    take(id, written.view(), properties);
}

/// Gives an invalid row its verdict.
fn reject(outcome: RowOutcome<()>, take: RowAndPropertiesSink<'_>) {
    if let RowOutcome::Invalid { id, why } = outcome {
        take(&id, Err(Refusal::new(Reason::InvalidValue, why)), "");
    }
}

/// A row as a checked record that owns its texts.
fn checked(id: &str, row: Result<MaybeText<RecordView<'_>>, Refusal>) -> RecordOrRefusal {
    let row = row.and_then(|row| row.resolve(|_| false));
    row.and_then(|view| view.check().map(|()| view.to_record())).map_err(|refusal| (id.to_owned(), refusal))
}
