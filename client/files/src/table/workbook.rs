//! Converts one sheet of an `.xlsx` workbook to CSV, cell by cell.

use std::io::{BufReader, Read as _};

use calamine::{DataRef, ExcelDateTime, Reader as _, SheetType, SheetVisible, Xlsx};
use reckoner_shard::base::money::without_exponent;
use zip::ZipArchive;

use super::cells::UNSAVED_FORMULA;
use super::source::{Source, SourceReader};
use super::spool::{CsvSpool, ROW_BYTES_MAX, check_expansion};

/// The size of all parts that are held in memory, such as the shared strings. Sheets are streamed.
const LOADED_BYTES_MAX: u64 = 128 << 20;
/// The rows that Excel allows.
const ROWS_MAX: u32 = 1 << 20;

type Workbook = Xlsx<BufReader<SourceReader>>;

pub(super) fn to_csv(source: &Source, sheet: Option<&str>, notes: &mut Vec<String>) -> Result<Source, String> {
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
        return convert(source, &mut workbook, &found.0);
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
    convert(source, &mut workbook, first)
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

/// The positions of formulas that were saved without a result, in order. Libraries write such workbooks.
fn unsaved_formulas(workbook: &mut Workbook, sheet: &str) -> Result<Vec<(u32, u32)>, String> {
    let (mut cells, mut positions) = (workbook.worksheet_cells_reader(sheet).map_err(not_a_workbook)?, Vec::new());
    while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(not_a_workbook)? {
        positions.extend((cell.formula.is_some() && cell.value == DataRef::Empty).then_some(cell.pos));
    }
    Ok(positions)
}

fn convert(source: &Source, workbook: &mut Workbook, sheet: &str) -> Result<Source, String> {
    let unsaved = unsaved_formulas(workbook, sheet)?;
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(not_a_workbook)?;
    let format_of = |style: &calamine::Style| style.number_format.as_ref().map(|own| own.format_code.contains(':'));
    let shows_time: Vec<bool> = cells.styles().iter().map(|style| format_of(style).unwrap_or(false)).collect();

    let (mut csv, mut current, mut previous) = (CsvSpool::new(source)?, 0, None);
    while let Some((cell, style)) = cells.next_cell_with_style_id().map_err(not_a_workbook)? {
        let position @ (row, column) = cell.get_position();
        if row >= ROWS_MAX || previous.replace(position) >= Some(position) {
            return Err(format!(
                "the cells of sheet '{sheet}' are out of order or out of range; save the workbook again"
            ));
        }
        if *cell.get_value() == DataRef::Empty && unsaved.binary_search(&position).is_err() {
            continue;
        }
        (std::mem::replace(&mut current, row)..row).try_for_each(|_| csv.end_row())?;
        let column = column as usize;
        match cell.get_value() {
            DataRef::Int(number) => csv.number(column, &number.to_string()),
            DataRef::Float(number) => csv.number(column, &digits_of(*number)),
            DataRef::SharedString(text) => csv.text(column, text),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => csv.text(column, text),
            DataRef::Bool(value) => csv.text(column, if *value { "TRUE" } else { "FALSE" }),
            DataRef::DateTime(time) => csv.text(column, &time_of(time, shows_time.get(style) == Some(&true))),
            DataRef::Error(error) => csv.text(column, &error.to_string()),
            DataRef::Empty => csv.text(column, UNSAVED_FORMULA),
        }?;
    }
    csv.end_row()?;
    csv.finish()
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
