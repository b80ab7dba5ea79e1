//! Converts one sheet of an `.xlsx` workbook to CSV, cell by cell.

use std::collections::BTreeMap;
use std::io::{BufReader, Read as _};

use calamine::{DataRef, ExcelDateTime, Reader as _, SheetType, SheetVisible, Xlsx};
use reckoner_core::base::money::without_exponent;
use zip::ZipArchive;

use super::layout::{RangeSweep, SheetLayout};
use crate::table::cells::{CONFLICT, Tag, UNSAVED_FORMULA, check_intact};
use crate::table::csv_spool::{Cell, CsvSpool};
use crate::table::source::{Source, SourceReader};
use crate::table::spool::{COLUMNS_MAX, ROW_BYTES_MAX, check_expansion, too_many_columns};

/// The size of all parts that are held in memory, such as the shared strings. Sheets are streamed.
const LOADED_BYTES_MAX: u64 = 128 << 20;
/// The rows that Excel allows.
const ROWS_MAX: u32 = 1 << 20;

type Workbook = Xlsx<BufReader<SourceReader>>;

pub(in crate::table) fn to_csv(
    source: &Source,
    sheet: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<Source, String> {
    check_parts(source)?;
    let mut workbook = Workbook::new(BufReader::new(source.reader())).map_err(not_a_workbook)?;
    let sheets = workbook.sheets_metadata().iter().filter(|own| own.typ == SheetType::WorkSheet);
    let sheets: Vec<(String, bool)> =
        sheets.map(|own| (own.name.clone(), own.visible == SheetVisible::Visible)).collect();

    if let Some(wanted) = sheet {
        let found = sheets.iter().find(|(name, _)| name.to_lowercase() == wanted.to_lowercase()).ok_or_else(|| {
            let names: Vec<&str> = sheets.iter().map(|(name, _)| name.as_str()).collect();
            format!("the workbook has no sheet '{wanted}'; its sheets are {:.300}", names.join(", "))
        })?;
        return convert(source, &mut workbook, &found.0, notes);
    }
    let mut with_data = Vec::new();
    for (name, _) in sheets.iter().filter(|(_, is_visible)| *is_visible) {
        with_data.extend(has_data(&mut workbook, name)?.then_some(name.as_str()));
    }
    let (first, others) = with_data.split_first().ok_or("the workbook has no visible sheet with data")?;
    if !others.is_empty() {
        notes.push(format!(
            "only sheet '{first}' is read, not {:.300}; to read another, use --sheet",
            others.join(", ")
        ));
    }
    convert(source, &mut workbook, first, notes)
}

fn not_a_workbook(_: impl std::error::Error) -> String {
    "the file is a ZIP archive, but not a complete .xlsx workbook; extract the archive, or save the spreadsheet again \
     as .xlsx or CSV"
        .to_owned()
}

/// Unpacks every part once without keeping it. The sizes that an archive declares cannot be trusted.
fn check_parts(source: &Source) -> Result<(), String> {
    let mut archive = ZipArchive::new(BufReader::new(source.reader())).map_err(not_a_workbook)?;
    let (mut unpacked, mut loaded, mut chunk) = (0, 0, vec![0; 64 << 10]);
    for index in 0..archive.len() {
        let mut part = archive.by_index(index).map_err(not_a_workbook)?;
        let name = String::from_utf8_lossy(part.name_raw()).to_ascii_lowercase();
        let (is_sheet, is_xml) = (name.contains("worksheets/sheet"), name.ends_with(".xml") || name.ends_with(".rels"));
        let mut since_tag = 0;
        while let count @ 1.. = part.read(&mut chunk).map_err(not_a_workbook)? {
            unpacked += count as u64;
            check_expansion(source, source.length(), unpacked)?;
            loaded += if is_xml && !is_sheet { count as u64 } else { 0 };
            since_tag = memchr::memrchr(b'<', &chunk[..count]).map_or(since_tag + count, |at| count - at);
            if loaded > LOADED_BYTES_MAX || (is_xml && since_tag > ROW_BYTES_MAX) {
                return Err(format!(
                    "the workbook has more than {} MiB of texts and styles, or a cell of more than {} MiB; save the \
                     sheet as CSV",
                    LOADED_BYTES_MAX >> 20,
                    ROW_BYTES_MAX >> 20
                ));
            }
        }
    }
    Ok(())
}

fn has_data(workbook: &mut Workbook, sheet: &str) -> Result<bool, String> {
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(not_a_workbook)?;
    while let Some(cell) = cells.next_cell().map_err(not_a_workbook)? {
        if *cell.get_value() != DataRef::Empty {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The positions of the formulas without a usable result, in order. Libraries write such workbooks.
fn unsaved_formulas(workbook: &mut Workbook, sheet: &str, is_stale: bool) -> Result<Vec<(u32, u32)>, String> {
    let (mut cells, mut positions) = (workbook.worksheet_cells_reader(sheet).map_err(not_a_workbook)?, Vec::new());
    while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(not_a_workbook)? {
        positions.extend((cell.formula.is_some() && (is_stale || cell.value == DataRef::Empty)).then_some(cell.pos));
    }
    Ok(positions)
}

fn convert(source: &Source, workbook: &mut Workbook, sheet: &str, notes: &mut Vec<String>) -> Result<Source, String> {
    let index = workbook.sheets_metadata().iter().position(|other| other.name == sheet).unwrap_or_default();
    let layout = SheetLayout::read(source, index).map_err(not_a_workbook)?;
    if layout.hidden_rows > 0 {
        notes.push(format!(
            "sheet '{sheet}' has hidden or filtered rows ({}), which are read too; to leave them out, delete them",
            layout.hidden_rows
        ));
    }
    let unsaved = unsaved_formulas(workbook, sheet, layout.is_stale)?;
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(not_a_workbook)?;
    let format_of = |style: &calamine::Style| style.number_format.as_ref().map(|own| own.format_code.contains(':'));
    let shows_time: Vec<bool> = cells.styles().iter().map(|style| format_of(style).unwrap_or(false)).collect();

    let (mut rows, mut previous) = (RowWriter::new(source, layout)?, None);
    while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(not_a_workbook)? {
        let position @ (row, column) = cell.get_position();
        if row >= ROWS_MAX || previous.replace(position) >= Some(position) {
            return Err(format!(
                "the cells of sheet '{sheet}' are out of order or out of range; save the workbook again"
            ));
        }
        let (value, is_unsaved) = (cell.get_value(), unsaved.binary_search(&position).is_ok());
        if *value == DataRef::Empty && !is_unsaved {
            continue;
        }
        if column as usize >= COLUMNS_MAX {
            return Err(too_many_columns());
        }
        while rows.row < row {
            rows.end_row()?;
        }
        let stored = stored_cell(value, shows_time.get(style) == Some(&true));
        let cell = match value {
            _ if is_unsaved => Cell::text(UNSAVED_FORMULA),
            DataRef::Error(_) if check_intact("", &stored.text, false).is_ok() => Cell::text("#ERROR!"),
            DataRef::Float(number) if !number.is_finite() => Cell::text("#NUM!"),
            DataRef::DateTime(time) if time.as_f64() < 0.0 => Cell::unsupported("negative time"),
            _ => stored.clone(),
        };
        rows.cells.insert(column as usize, cell);
        rows.stored.push((column as usize, stored));
    }
    rows.end_row()?;
    rows.csv.finish()
}

/// The cell of the identity text, which must never change.
fn stored_cell<'t>(value: &DataRef<'t>, shows_time: bool) -> Cell<'t> {
    match value {
        DataRef::Int(number) => Cell::number(number.to_string()),
        DataRef::Float(number) => Cell::number(digits_of(*number)),
        DataRef::SharedString(text) => Cell::text(*text),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => Cell::text(text.clone()),
        DataRef::Bool(value) => Cell::text(if *value { "TRUE" } else { "FALSE" }),
        DataRef::DateTime(time) => Cell::text(time_of(time, shows_time)),
        DataRef::Error(error) => Cell::text(error.to_string()),
        DataRef::Empty => Cell::text(UNSAVED_FORMULA),
    }
}

/// Collects the cells of a row, and completes them from the ranges that cross it.
struct RowWriter<'t> {
    csv: CsvSpool<'t>,
    row: u32,
    cells: BTreeMap<usize, Cell<'t>>,
    stored: Vec<(usize, Cell<'t>)>,
    merges: RangeSweep,
    /// The value of the latest merged cell that begins in each column.
    merged_values: BTreeMap<usize, Option<Cell<'t>>>,
    stale_arrays: RangeSweep,
}

impl<'t> RowWriter<'t> {
    fn new(source: &'t Source, layout: SheetLayout) -> Result<RowWriter<'t>, String> {
        let stale_arrays = RangeSweep::new(if layout.is_stale { layout.array_formulas } else { Vec::new() });
        let (csv, merges) = (CsvSpool::new(source, source.length())?, RangeSweep::new(layout.merges));
        let (row, cells, stored, merged_values) = Default::default();
        Ok(RowWriter { csv, row, cells, stored, merges, merged_values, stale_arrays })
    }

    fn end_row(&mut self) -> Result<(), String> {
        // A row without a value of its own is the lower part of a tall row, and stays empty.
        if self.cells.values().any(|cell| !cell.text.trim().is_empty()) {
            self.apply_ranges()?;
        }
        self.csv
            .row(self.cells.iter().map(|(at, cell)| (*at, cell)), self.stored.iter().map(|(at, cell)| (*at, cell)))?;
        self.cells.clear();
        self.stored.clear();
        self.row += 1;
        Ok(())
    }

    fn apply_ranges(&mut self) -> Result<(), String> {
        // Only the first cell of an array formula has the formula.
        for (range, _) in self.stale_arrays.at(self.row)? {
            self.cells.range_mut(range.columns()).for_each(|(_, cell)| *cell = Cell::text(UNSAVED_FORMULA));
        }
        for (range, is_new) in self.merges.at(self.row)? {
            let first = range.first_column;
            if is_new {
                self.merged_values
                    .insert(first, self.cells.get(&first).filter(|_| range.first_row == self.row).cloned());
            }
            let value = self.merged_values[&first].as_ref();
            for column in range.columns() {
                let cell = match (self.cells.get(&column).filter(|cell| !cell.text.trim().is_empty()), value) {
                    (Some(hidden), _) if Some(hidden) != value => Cell::text(CONFLICT),
                    (Some(_), _) | (None, None) => continue,
                    (None, Some(value)) if value.text.trim().is_empty() => continue,
                    (None, Some(value)) if column == first => value.clone().tagged(Tag::MergedDown),
                    (None, Some(_)) => Cell::text("").tagged(Tag::MergedAcross),
                };
                self.cells.insert(column, cell);
            }
        }
        Ok(())
    }
}

/// The 15 significant digits that a spreadsheet keeps, so that 0.1 + 0.2 is 0.3. A longer whole number has lost digits,
/// and is written with an exponent so that it is rejected.
fn digits_of(number: f64) -> String {
    if number.abs() >= 1e15 {
        return format!("{number:E}").replace('E', "E+");
    }
    let rounded = format!("{number:.14e}");
    let plain = without_exponent(&rounded);
    let is_fraction = plain.contains('.') && !plain.contains('e');
    if is_fraction { plain.trim_end_matches('0').trim_end_matches('.').to_owned() } else { plain.into_owned() }
}

/// Only the cell's format tells a date from midnight.
fn time_of(time: &ExcelDateTime, shows_time: bool) -> String {
    if time.is_duration() || !(1.0..3e6).contains(&time.as_f64()) {
        let seconds = (time.as_f64() * 86_400.0).round() as i64;
        return format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60);
    }
    let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    match (hour, minute, second, milli) {
        (0, 0, 0, 0) if !shows_time => date,
        (.., 0) => format!("{date} {hour:02}:{minute:02}:{second:02}"),
        _ => format!("{date} {hour:02}:{minute:02}:{second:02}.{milli:03}"),
    }
}
