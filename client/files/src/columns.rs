//! Usage as CSV: which column holds which field of a record, by the file's header or by what the user says.

use csv::StringRecord;
use reckoner_sdk::record_text::RecordTexts;

use super::table::cells::{PROPERTIES, Role, cell, check_intact, may_be_damaged};
use super::table::headings::{FieldNames, listed};
use super::table::reader::TableReader;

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
        if !FIELDS.contains(&field) && !is_attribute && field != PROPERTIES {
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
    properties: Option<usize>,
    /// Columns after the last one with a name, as a separator at the end of every line leaves one. They must be empty.
    unnamed: Vec<usize>,
    /// Columns that belong to no field.
    pub left_out: Vec<String>,
}

impl Columns {
    /// Reads a header. Other columns are ignored, but without `renamed` a misspelt field is an error.
    pub fn of(header: &StringRecord, renamed: &[ColumnName], fixed: &[ColumnName]) -> Result<Columns, String> {
        let names = field_names(renamed);
        let headings = names.match_header(header)?;
        let is_missing = |field: &&&str| !headings.has(field) && fixed.iter().all(|own| own.field != ***field);
        if let Some(field) = NEEDED.iter().find(is_missing) {
            return Err(format!(
                "column '{field}' is missing; if the file has it under another name, use --column {field}=NAME. To \
                 give all records the same value, use --set {field}=VALUE. The file's columns are {}",
                listed(header.iter())
            ));
        }
        names.check_spelling(&headings)?;

        // The parts of a struct or a map are columns of their own, so the field itself would be left empty.
        for heading in headings.ignored.iter().filter(|_| renamed.is_empty()) {
            let outer = heading.split_once('.').and_then(|(outer, _)| field_of(outer));
            if let Some(field) = outer.filter(|field| is_missing(&&field.as_str())) {
                return Err(format!(
                    "column '{heading}' is a part of `{field}`, which takes one value; read it with --column {}. When \
                     --column is used, all unrecognised columns are ignored",
                    shlex::try_quote(&format!("{field}={heading}")).unwrap_or_default()
                ));
            }
        }

        let unnamed = (0..header.len()).rev().take_while(|at| header[*at].is_empty()).collect();
        let mut columns = Columns { unnamed, left_out: headings.ignored, ..Columns::default() };
        for (field, at) in headings.fields {
            match FIELDS.iter().position(|known| *known == field) {
                Some(position) => columns.positions[position] = Some(at),
                None if field == PROPERTIES => columns.properties = Some(at),
                None => columns.attributes.extend(field.strip_prefix(ATTRIBUTE).map(|name| (at, name.to_owned()))),
            }
        }
        Ok(columns)
    }

    /// Reads the properties from a column of that name, unless it or the field is mapped.
    pub(crate) fn find_properties(&mut self, header: &StringRecord, is_converted: bool) -> Result<(), String> {
        let is_unmapped = |heading: &str| self.left_out.iter().any(|name| name == heading);
        let is_meant = |at: &usize| header[*at].eq_ignore_ascii_case(PROPERTIES) && is_unmapped(&header[*at]);
        match (self.properties, &Vec::from_iter((0..header.len()).filter(is_meant))[..]) {
            (Some(_), _) | (None, []) => return Ok(()),
            (None, [at]) => self.properties = Some(*at),
            (None, _) => return Err(format!("column '{PROPERTIES}' appears twice; remove one")),
        }
        // The object has all parts of a Parquet struct or map.
        self.left_out.retain(|name| {
            let whole = name.split_once('.').filter(|_| is_converted).map_or(&**name, |(outer, _)| outer);
            !whole.eq_ignore_ascii_case(PROPERTIES)
        });
        Ok(())
    }

    /// The column of a field.
    pub(crate) fn position(&self, field: &str) -> Option<usize> {
        FIELDS.iter().position(|known| *known == field).and_then(|position| self.positions[position])
    }

    /// The fields of a row; an empty cell is an absent field.
    #[inline]
    pub fn written<'r>(&'r self, row: &'r StringRecord) -> RecordTexts<'r> {
        let attributes = self.attributes.iter().map(|(at, name)| (name.as_str(), cell(row, *at)));
        let attributes = attributes.filter(|(_, value)| !value.is_empty());
        // Databases write these for a missing value.
        let unless_null = |text: &'r str| if matches!(text, "NULL" | "\\N") { "" } else { text };
        let properties = self.properties.map_or("", |at| unless_null(cell(row, at)));
        let cell = |position: usize| self.positions[position].map_or("", |at| cell(row, at));
        let optional = |position: usize| unless_null(cell(position));
        RecordTexts {
            id: cell(0),
            account: cell(1),
            service: cell(2),
            usage_type: cell(3),
            operation: cell(4),
            region: cell(5),
            quantity: cell(6),
            start: cell(7),
            end: optional(8),
            amount: optional(9),
            corrects: optional(10),
            attributes: if self.attributes.is_empty() { Vec::new() } else { attributes.collect() },
            properties,
        }
    }

    /// Whether a row has an id.
    pub(crate) fn has_id(&self, row: &StringRecord) -> bool {
        self.positions[0].is_some_and(|at| !cell(row, at).is_empty())
    }

    /// What makes a row doubtful although it can be read.
    pub fn check(&self, row: &StringRecord) -> Result<(), String> {
        if let Some(cell) = self.unnamed.iter().map(|at| cell(row, *at)).find(|cell| !cell.is_empty()) {
            return Err(format!(
                "the value '{cell}' is in a column that has no name; add the column's name to the header"
            ));
        }
        if !may_be_damaged(row) {
            return Ok(());
        }
        self.roles().try_for_each(|(at, field, role)| check_intact(field, cell(row, at), role == Role::Quantity))
    }

    /// Rejects a cell of a workbook or a Parquet file whose type does not fit its field.
    pub(crate) fn check_types(&self, reader: &TableReader) -> Result<(), String> {
        self.roles().try_for_each(|(at, field, role)| reader.checked_cell(field, at, role).map(drop))
    }

    /// The columns of the fields that a series may lack.
    pub(crate) fn optional_dimensions(&self) -> impl Iterator<Item = usize> {
        let fields = ["operation", "region"].into_iter().filter_map(|field| self.position(field));
        fields.chain(self.attributes.iter().map(|(at, _)| *at))
    }

    /// Each column that is read, with its field.
    fn roles(&self) -> impl Iterator<Item = (usize, &str, Role)> {
        let role_of = |field| match field {
            "id" => Role::Id,
            "start" | "end" => Role::Time,
            "quantity" | "amount" => Role::Quantity,
            _ => Role::Text,
        };
        let fields = FIELDS.into_iter().zip(self.positions);
        let fields = fields.filter_map(move |(field, at)| Some((at?, field, role_of(field))));
        let fields = fields.chain(self.properties.map(|at| (at, PROPERTIES, Role::Text)));
        fields.chain(self.attributes.iter().map(|(at, name)| (*at, name.as_str(), Role::Text)))
    }
}

pub(crate) fn field_names(renamed: &[ColumnName]) -> FieldNames<'_> {
    let renamed = renamed.iter().map(|own| (own.field.as_str(), own.column.as_str())).collect();
    FieldNames { known: &FIELDS, field_of: &field_of, renamed }
}

/// How many columns a file needs, given the fields that `--set` supplies.
pub(crate) fn columns_needed(fixed: &[ColumnName]) -> usize {
    NEEDED.iter().filter(|field| fixed.iter().all(|own| own.field != **field)).count()
}

/// `Usage Type` is `usage_type`. The name of an attribute keeps its case, unless the whole heading is capitalised.
fn field_of(heading: &str) -> Option<String> {
    let plain = match heading.starts_with(ATTRIBUTE) {
        true => heading.to_owned(),
        false => heading.to_ascii_lowercase().replace([' ', '-'], "_"),
    };
    let is_attribute = plain.strip_prefix(ATTRIBUTE).is_some_and(|name| !name.is_empty());
    let plain = if plain == "usagetype" { "usage_type".to_owned() } else { plain };
    (is_attribute || FIELDS.contains(&&*plain)).then_some(plain)
}

fn words() -> String {
    format!("{}, {PROPERTIES} and {ATTRIBUTE}NAME", FIELDS.join(", "))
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
        check(&format!("{good},colour"), &[], Ok(&["colour"]));
        check(&format!("{good},region.name"), &[], Err("--column 'region=region.name'"));
        check(&format!("{good},region,region.name"), &[], Ok(&["region.name"]));
        check(&format!("{good},regoin"), &[], Err("'regoin' is not recognised, but looks like 'region'"));
        check(
            "Customer No.,service,UsageType,quantity,start",
            &["account=customer no", "id=start", "start=start"],
            Ok(&[]),
        );
        check(&format!("{good},quantity"), &[], Err("'quantity' appears twice"));
        check("customer,service,usage_type,quantity,start,colour", &["account=customer"], Ok(&["colour"]));
        check(&format!("{good},net"), &["quantity=net"], Ok(&["quantity"]));
        check(good, &["quantity=net"], Err("no column 'net'"));
        assert!("colour=x".parse::<ColumnName>().is_err());
    }
}
