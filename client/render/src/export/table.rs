//! Rows with typed cells, and their form as CSV.

use reckoner_shard::base::money::{Money, Quantity, Rate};
use reckoner_shard::base::text::is_same_text;
use reckoner_shard::base::time::{SECOND, Timestamp};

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
    let text = |cell: &Cell| match cell {
        Cell::Null => String::new(),
        Cell::Text(text) => defused(text),
        Cell::Decimal(number) => with_point(number.to_string()),
        Cell::Price(number) => with_point(number.to_string()),
        Cell::Time(at) => Timestamp(at.0.div_euclid(SECOND) * SECOND).to_string(),
        Cell::Count(count) => count.to_string(),
    };
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.write_record(row.cells.iter().map(text)).expect("rows of one dataset are written to memory");
    }
    writer.into_inner().expect("memory takes what is written")
}

/// A spreadsheet runs a cell that begins like a formula, and callers choose names.
pub fn defused(cell: &str) -> String {
    let is_number = cell.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    let is_formula = cell.starts_with(['=', '+', '-', '@']) && !is_number;
    if is_formula { format!("'{cell}") } else { cell.to_owned() }
}

/// Readers that guess a column's type from its first rows must not take it for whole numbers.
fn with_point(number: String) -> String {
    if number.contains('.') { number } else { number + ".0" }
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
