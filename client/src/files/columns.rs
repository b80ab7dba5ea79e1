//! Usage as CSV: which column holds which field of a record, by the file's header or by what the user says.

use csv::StringRecord;

use super::table::cell;
use super::written::RecordTexts;

/// The fields of a record that have a column of their own.
pub const FIELDS: [&str; 11] =
    ["id", "account", "service", "usage_type", "operation", "region", "quantity", "start", "end", "amount", "corrects"];
/// Fields without which there is no record.
const NEEDED: [&str; 5] = ["account", "service", "usage_type", "quantity", "start"];
/// What the column of an attribute begins with.
pub const ATTRIBUTE: &str = "attributes.";

/// `FIELD=COLUMN`: a field is in a column with another name, or has a value that all records get.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnName {
    pub field: String,
    pub column: String,
}

impl std::str::FromStr for ColumnName {
    type Err = String;

    fn from_str(text: &str) -> Result<ColumnName, String> {
        let (field, column) =
            text.split_once('=').ok_or("expected a field name, '=' and a value, such as quantity=units")?;
        let is_attribute = field.strip_prefix(ATTRIBUTE).is_some_and(|name| !name.is_empty());
        if !FIELDS.contains(&field) && !is_attribute {
            return Err(format!("usage records have no field '{field}'; the fields are {}", words()));
        }
        Ok(ColumnName { field: field.to_owned(), column: column.trim().to_owned() })
    }
}

/// Which column holds what.
#[derive(Debug, Default)]
pub struct Columns {
    /// In the order of [`FIELDS`].
    positions: [Option<usize>; FIELDS.len()],
    attributes: Vec<(usize, String)>,
    /// Columns without a name, as a separator at the end of every line leaves one: they have to be empty.
    unnamed: Vec<usize>,
    /// Columns that belong to no field; only where the user named some.
    pub left_out: Vec<String>,
}

/// Columns are compared with each other, and every row is searched for each.
const COLUMNS_MAX: usize = 1_000;

impl Columns {
    /// Reads a header. Without `renamed` every column has to be known: one that is misspelt must not be passed over.
    pub fn of(header: &StringRecord, renamed: &[ColumnName], fixed: &[ColumnName]) -> Result<Columns, String> {
        if header.len() > COLUMNS_MAX {
            return Err(format!(
                "the header has {} columns, but at most {COLUMNS_MAX} are supported; remove some columns",
                header.len()
            ));
        }
        if let Some(absent) = renamed.iter().find(|own| !header.iter().any(|name| name == own.column)) {
            return Err(format!(
                "the file has no column '{}'; its columns are {}",
                absent.column,
                quoted(header.iter())
            ));
        }
        let mut columns = Columns::default();
        for (at, name) in header.iter().enumerate() {
            let field = match renamed.iter().find(|own| own.column == name) {
                Some(own) => own.field.clone(),
                // A column of that name gives way to the one that was named.
                None if renamed.iter().any(|own| own.field == plain(name)) => String::new(),
                None => plain(name),
            };
            columns.add(at, name, &field, !renamed.is_empty())?;
        }
        let missing = NEEDED
            .iter()
            .find(|field| columns.position(field).is_none() && fixed.iter().all(|own| own.field != **field));
        match missing {
            None => Ok(columns),
            Some(field) => Err(format!(
                "column '{field}' is missing; if the file has it under another name, use --column {field}=NAME. To \
                 give all records the same value, use --set {field}=VALUE. The supported columns are {}",
                words()
            )),
        }
    }

    fn add(&mut self, at: usize, name: &str, field: &str, may_leave_out: bool) -> Result<(), String> {
        if let Some(position) = FIELDS.iter().position(|known| *known == field) {
            return match self.positions[position].replace(at) {
                None => Ok(()),
                Some(_) => Err(format!("column '{field}' appears twice; remove one")),
            };
        }
        if name.is_empty() {
            self.unnamed.push(at);
            return Ok(());
        }
        match field.strip_prefix(ATTRIBUTE) {
            Some(attribute) if self.attributes.iter().any(|(_, known)| known == attribute) => {
                return Err(format!("column '{field}' appears twice; remove one"));
            }
            Some(attribute) if !attribute.is_empty() => self.attributes.push((at, attribute.to_owned())),
            _ if may_leave_out => self.left_out.push(name.to_owned()),
            _ => {
                return Err(format!(
                    "column '{name}' is not recognised; rename it, or map it to a field with --column FIELD=NAME. When \
                     --column is used, all unrecognised columns are ignored. The supported columns are {}",
                    words()
                ));
            }
        }
        Ok(())
    }

    fn position(&self, field: &str) -> Option<usize> {
        FIELDS.iter().position(|known| *known == field).and_then(|position| self.positions[position])
    }

    /// The fields of a row; an empty cell is an absent field.
    pub fn written<'r>(&'r self, row: &'r StringRecord) -> RecordTexts<'r> {
        let attributes = self.attributes.iter().map(|(at, name)| (name.as_str(), cell(row, *at)));
        let attributes = attributes.filter(|(_, value)| !value.is_empty());
        let cell = |position: usize| self.positions[position].map_or("", |at| cell(row, at));
        RecordTexts {
            id: cell(0),
            account: cell(1),
            service: cell(2),
            usage_type: cell(3),
            operation: cell(4),
            region: cell(5),
            quantity: cell(6),
            start: cell(7),
            end: cell(8),
            amount: cell(9),
            corrects: cell(10),
            attributes: attributes.collect(),
        }
    }

    /// What makes a row doubtful although it can be read.
    pub fn check(&self, row: &StringRecord) -> Result<(), String> {
        if let Some(cell) = self.unnamed.iter().map(|at| cell(row, *at)).find(|cell| !cell.is_empty()) {
            return Err(format!(
                "the value '{cell}' is in a column that has no name; add the column's name to the header"
            ));
        }
        if memchr::memchr(b'+', row.as_slice().as_bytes()).is_none() {
            return Ok(());
        }
        // Digits of it are gone, and two ids may look the same.
        let mut cells = self.positions.iter().flatten().map(|at| cell(row, *at));
        match cells.find(|cell| is_shortened(cell)) {
            None => Ok(()),
            Some(cell) => Err(format!(
                "'{cell}' was shortened by a spreadsheet to scientific notation, so digits are lost; format the column \
                 as text or as a number without an exponent, and save the file again"
            )),
        }
    }
}

/// `2.02409E+11`.
fn is_shortened(cell: &str) -> bool {
    let Some((digits, power)) = cell.split_once("E+") else { return false };
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(power) && is_digits(&digits.trim_start_matches('-').replacen('.', "", 1))
}

/// `Usage Type` is `usage_type`; the name of an attribute stays as it is.
fn plain(name: &str) -> String {
    if name.starts_with(ATTRIBUTE) { name.to_owned() } else { name.to_ascii_lowercase().replace([' ', '-'], "_") }
}

fn quoted<'n>(names: impl Iterator<Item = &'n str>) -> String {
    names.map(|name| format!("'{name}'")).collect::<Vec<_>>().join(", ")
}

fn words() -> String {
    format!("{} and {ATTRIBUTE}NAME", FIELDS.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(text: &str) -> StringRecord {
        text.split(',').collect::<Vec<_>>().into()
    }

    #[test]
    fn a_header_is_checked() {
        fn check(names: &str, renamed: &[&str], expected: Result<&[&str], &str>) {
            let renamed: Vec<ColumnName> = renamed.iter().map(|own| own.parse().unwrap()).collect();
            match (Columns::of(&header(names), &renamed, &[]), expected) {
                (Ok(columns), Ok(left_out)) => assert_eq!(columns.left_out, left_out),
                (Err(why), Err(part)) => assert!(why.contains(part), "{why}"),
                (read, expected) => panic!("{names}: {read:?}, expected {expected:?}"),
            }
        }
        let good = "account,service,usage_type,quantity,start";
        check(good, &[], Ok(&[]));
        check("Account,Service,Usage Type,Quantity,START", &[], Ok(&[]));
        check("account,service,usage_type,quantity", &[], Err("'start' is missing"));
        check(&format!("{good},"), &[], Ok(&[]));
        check(&format!("{good},colour"), &[], Err("'colour' is not recognised"));
        check(&format!("{good},quantity"), &[], Err("'quantity' appears twice"));
        check("customer,service,usage_type,quantity,start,colour", &["account=customer"], Ok(&["colour"]));
        check(&format!("{good},net"), &["quantity=net"], Ok(&["quantity"]));
        check(good, &["quantity=net"], Err("no column 'net'"));
        assert!("colour=x".parse::<ColumnName>().is_err());
    }

    #[test]
    fn cells_without_all_their_digits_are_found() {
        for (cell, expected) in
            [("2.02409E+11", true), ("1E+05", true), ("1e+05", false), ("E+05", false), ("ME+1", false)]
        {
            assert_eq!(is_shortened(cell), expected, "{cell}");
        }
    }
}
