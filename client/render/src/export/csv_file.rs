//! Writes rows as CSV.

use std::fmt::{Display, Write as _};
use std::io;

use reckoner_core::base::time::{SECOND, Timestamp};

use super::values::Value;

pub(super) struct CsvFile<W: io::Write> {
    pub writer: csv::Writer<W>,
    /// The text of one cell.
    cell: String,
}

impl<W: io::Write> CsvFile<W> {
    pub fn new(sink: W, buffer_bytes: usize) -> Self {
        CsvFile {
            writer: csv::WriterBuilder::new().buffer_capacity(buffer_bytes).from_writer(sink),
            cell: String::new(),
        }
    }

    pub fn push<'a>(&mut self, row: impl Iterator<Item = Value<'a>>) -> io::Result<()> {
        for value in row {
            self.cell.clear();
            match value {
                Value::Null => (),
                Value::Text(text) => self.cell.extend([if is_formula(text) { "'" } else { "" }, text]),
                Value::Decimal(number) => self.print_decimal(number),
                Value::Price(number) => self.print_decimal(number),
                Value::Time(at) => self.print(Timestamp(at.0.div_euclid(SECOND) * SECOND)),
                Value::Count(count) => self.print(count),
            }
            self.writer.write_field(&self.cell)?;
        }
        Ok(self.writer.write_record(None::<&str>)?)
    }

    fn print(&mut self, value: impl Display) {
        write!(self.cell, "{value}").expect("a string takes any text");
    }

    /// Readers that guess a column's type from its first rows must not take it for whole numbers.
    fn print_decimal(&mut self, number: impl Display) {
        self.print(number);
        if !self.cell.contains('.') {
            self.cell.push_str(".0");
        }
    }
}

/// Whether a spreadsheet would run the text.
pub(super) fn is_formula(text: &str) -> bool {
    let is_number = || text.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.starts_with(['=', '+', '-', '@']) && !is_number()
}
