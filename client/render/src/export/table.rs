//! Rows with typed cells, and their form as CSV.

use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::text::is_same_text;
use reckoner_core::base::time::Timestamp;

use super::csv_file::{CsvFile, is_formula};
use super::values::{RowSink, Value};

/// What a column holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    Text,
    /// An amount or a quantity, 12 decimals.
    Decimal,
    /// A price per unit or a share, 18 decimals.
    Price,
    /// An instant in UTC, to the second.
    Time,
    Count,
}

/// The name of a column and what it holds.
pub type Column = (&'static str, ColumnType);

/// A value of the type of the same name, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cell {
    Null,
    Text(String),
    Decimal(Money),
    Price(Rate),
    Time(Timestamp),
    Count(u64),
}

/// One cell for each column.
#[derive(Clone, Debug)]
pub struct Row {
    columns: &'static [Column],
    pub cells: Vec<Cell>,
}

impl Row {
    pub fn new(columns: &'static [Column]) -> Row {
        Row { columns, cells: vec![Cell::Null; columns.len()] }
    }

    pub fn set(&mut self, name: &str, value: impl Into<Cell>) -> &mut Row {
        let at = self.position(name).expect("the dataset has this column");
        self.cells[at] = value.into();
        self
    }

    pub fn get(&self, name: &str) -> Option<&Cell> {
        self.position(name).map(|at| &self.cells[at])
    }

    #[inline]
    fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|(own, _)| is_same_text(own, name))
    }
}

/// The line that names the columns.
pub fn csv_header(columns: &[Column]) -> Vec<u8> {
    (columns.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(",") + "\n").into_bytes()
}

/// Rows as lines of CSV.
pub fn csv_rows(rows: &[Row]) -> Vec<u8> {
    let mut file = CsvFile::new(Vec::new(), 1 << 12);
    rows.iter().try_for_each(|row| file.push(Value::of_row(row))).expect("rows of one dataset are written to memory");
    file.writer.into_inner().expect("memory takes what is written")
}

/// A spreadsheet runs a cell that begins like a formula, and callers choose names.
pub fn defused(cell: &str) -> String {
    if is_formula(cell) { format!("'{cell}") } else { cell.to_owned() }
}

/// The rows that `write` gives to its sink, with texts of their own.
pub(super) fn collect_rows(columns: &'static [Column], write: impl FnOnce(RowSink<'_>)) -> Vec<Row> {
    let mut rows = Vec::new();
    write(&mut |values| {
        let mut row = Row::new(columns);
        row.cells.iter_mut().zip(values).for_each(|(cell, value)| *cell = value.to_cell());
        rows.push(row);
    });
    rows
}

impl<'a> Value<'a> {
    pub(super) fn of_row(row: &'a Row) -> impl Iterator<Item = Value<'a>> {
        row.cells.iter().map(|cell| match cell {
            Cell::Null => Value::Null,
            Cell::Text(text) => Value::Text(text),
            Cell::Decimal(number) => Value::Decimal(*number),
            Cell::Price(number) => Value::Price(*number),
            Cell::Time(at) => Value::Time(*at),
            Cell::Count(count) => Value::Count(*count),
        })
    }

    fn to_cell(self) -> Cell {
        match self {
            Value::Null => Cell::Null,
            Value::Text(text) => Cell::Text(text.to_owned()),
            Value::Decimal(number) => Cell::Decimal(number),
            Value::Price(number) => Cell::Price(number),
            Value::Time(at) => Cell::Time(at),
            Value::Count(count) => Cell::Count(count),
        }
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Cell {
        if text.is_empty() { Cell::Null } else { Cell::Text(text) }
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Cell {
        text.to_owned().into()
    }
}

impl From<Money> for Cell {
    fn from(amount: Money) -> Cell {
        Cell::Decimal(amount)
    }
}

impl From<Quantity> for Cell {
    fn from(quantity: Quantity) -> Cell {
        Cell::Decimal(Money(quantity.0))
    }
}

impl From<Rate> for Cell {
    fn from(rate: Rate) -> Cell {
        Cell::Price(rate)
    }
}

impl From<Timestamp> for Cell {
    fn from(at: Timestamp) -> Cell {
        Cell::Time(at)
    }
}

impl From<u64> for Cell {
    fn from(count: u64) -> Cell {
        Cell::Count(count)
    }
}

impl<T: Into<Cell>> From<Option<T>> for Cell {
    fn from(value: Option<T>) -> Cell {
        value.map_or(Cell::Null, Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_are_defused_and_numbers_are_not() {
        let cells = ["=1+1", "+x", "@a", "-1+cmd", "-3.5", "acme", ""].map(defused);
        assert_eq!(cells, ["'=1+1", "'+x", "'@a", "'-1+cmd", "-3.5", "acme", ""]);
    }
}
