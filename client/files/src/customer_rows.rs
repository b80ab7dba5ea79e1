//! Reads files with one row for each customer: tables as spreadsheets save them, and JSON Lines.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use clap::Args;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::CreateCustomerRequest;
use reckoner_sdk::record_text::Value;
use reckoner_sdk::wire::profiles::{metadata_in, metadata_out};
use serde_json::value::RawValue;

use super::columns::ColumnName;
use super::input::{Input, OpenInput};
use super::rows::json::json_fault;
use super::table::cells::Role;
use super::table::headings::{FieldNames, Headings, is_alike, listed};
use super::table::numbers::{DecimalMark, read_number};
use super::table::options::TableOptions;
use super::table::reader::{ExpectedHeader, RowFault, TableReader};
use super::table::times::TimeReader;

/// The columns of a customer import.
const COLUMNS: [&str; 24] = [
    "customer",
    "since",
    "contract",
    "catalogue",
    "plan",
    "seats",
    "wave",
    "zone",
    "day",
    "at_once",
    "trial_until",
    "name",
    "email",
    "address",
    "address_2",
    "address_3",
    "address_4",
    "city",
    "postal_code",
    "state",
    "country",
    "tax_id",
    "language",
    METADATA_COLUMN,
];

/// Stands for every column that starts with [`METADATA_PREFIX`].
const METADATA_COLUMN: &str = "metadata.KEY";
const METADATA_PREFIX: &str = "metadata.";

/// Other headings of the column `postal_code`.
const POSTAL_CODE_HEADINGS: [&str; 3] = ["zip", "zip code", "postcode"];

/// The columns that hold numbers and days, in imports of customers and of payers.
const NUMBERS: [&str; 2] = ["seats", "amount"];
const DAYS: [&str; 4] = ["since", "trial_until", "due", "signed"];
/// The optional columns that decide what is billed or collected.
const TERMS: [&str; 8] = ["since", "plan", "seats", "wave", "contract", "due", "currency", "payer"];

/// The number of a line, and its row or why it has none.
pub type Line<R> = (u64, Result<R, String>);
type Lines<R> = Box<dyn Iterator<Item = Line<R>> + Send>;
/// The texts of a row, by column.
pub type Cells = BTreeMap<String, String>;

/// How the file of an import is read.
#[derive(Args, Clone, Debug, Default)]
pub struct ImportOptions {
    /// Read a field from a column that has a different name, such as `customer=Account No`. Can be repeated
    #[arg(long = "column", value_name = "FIELD=NAME", value_parser = assignment)]
    pub columns: Vec<ColumnName>,
    /// Set a field to the same value in all rows. Can be repeated
    #[arg(long = "set", value_name = "FIELD=VALUE", value_parser = assignment)]
    pub fixed: Vec<ColumnName>,
    /// Read numbers with a decimal comma, such as 1.234,5
    #[arg(long)]
    pub decimal_comma: bool,
    #[command(flatten)]
    pub table: TableOptions,
}

fn assignment(text: &str) -> Result<ColumnName, String> {
    let (field, column) = text.split_once('=').ok_or("expected a field name, '=' and a value")?;
    Ok(ColumnName { field: field.trim().to_owned(), column: column.trim().to_owned() })
}

impl ImportOptions {
    pub fn open(&self, path: &Path) -> Result<Input, Error> {
        OpenInput::new(path)?.read_table(&self.table)
    }

    fn with_fixed(&self, mut cells: Cells) -> Cells {
        cells.extend(self.fixed.iter().map(|own| (own.field.clone(), own.column.clone())));
        cells
    }
}

/// The rows of a customer import. `notes` receives what is skipped.
pub fn customers(
    input: &Input,
    options: &ImportOptions,
    notes: &mut Vec<String>,
) -> Result<Lines<CreateCustomerRequest>, Error> {
    let rows: Lines<Cells> = match input.first_letter() {
        Some(b'[') => {
            return Err(input.failed(&"the file is a JSON array that cannot be read; write one object on each line"));
        }
        Some(b'{') if !options.columns.is_empty() => {
            return Err(input.failed(&"--column applies only to tables; rename the JSON properties instead"));
        }
        Some(b'{') => {
            let lines = (1..).zip(BufReader::new(input.source().reader()).split(b'\n').map_while(Result::ok));
            let (lines, options) = (lines.filter(|(_, text)| !text.trim_ascii().is_empty()), options.clone());
            Box::new(lines.map(move |(line, text)| (line, json_cells(&text).map(|cells| options.with_fixed(cells)))))
        }
        _ => table_lines(input, &COLUMNS, options, notes)?,
    };
    Ok(Box::new(rows.map(|(line, cells)| (line, cells.and_then(customer_of)))))
}

/// Flattens a JSON object to the cells of a CSV row.
fn json_cells(text: &[u8]) -> Result<Cells, String> {
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_slice(text).map_err(|why| format!("the line is not one JSON object: {}", json_fault(&why)))?;
    let mut cells = BTreeMap::new();
    for (name, raw) in fields {
        if name == "metadata" {
            let json = if raw.get() == "null" { "" } else { raw.get() };
            let metadata = metadata_in(json.as_bytes()).map_err(|refusal| refusal.detail)?;
            cells.extend(metadata.into_iter().map(|(key, value)| (format!("{METADATA_PREFIX}{key}"), value)));
        } else if name == "address"
            && let Ok(lines) = serde_json::from_str::<Vec<String>>(raw.get())
        {
            cells.insert(name, lines.join("\n"));
        } else if name == "at_once" && matches!(raw.get(), "true" | "false") {
            cells.insert(name, raw.get().to_owned());
        } else {
            let value = Value::of_raw(raw).map_err(|why| format!("`{name:.40}`: {why}"))?;
            cells.insert(name, value.0.into_owned());
        }
    }
    Ok(cells)
}

fn customer_of(cells: Cells) -> Result<CreateCustomerRequest, String> {
    let (mut row, mut metadata) = (CreateCustomerRequest::default(), BTreeMap::new());
    for (name, value) in cells {
        match name.as_str() {
            "customer" => row.customer = value,
            "since" => row.since = value,
            "contract" => row.contract = value,
            "catalogue" => row.catalogue = value,
            "plan" => row.plan = value,
            "seats" => row.seats = value,
            "wave" => row.wave = value,
            "zone" => row.zone = value,
            "day" => row.day = value,
            "at_once" => row.at_once = flag(&value)?,
            "trial_until" => row.trial_until = value,
            "name" => row.name = value,
            "email" => row.email = value,
            "address" | "address_2" | "address_3" | "address_4" => row.address.push(value),
            "city" => row.city = value,
            "postal_code" => row.postal_code = value,
            "state" => row.state = value,
            "country" => row.country = value,
            "tax_id" => row.tax_id = value,
            "language" => row.language = value,
            other => {
                let unknown = || format!("unknown field `{other:.40}`; use one of {}", COLUMNS.join(", "));
                metadata.insert(other.strip_prefix(METADATA_PREFIX).ok_or_else(unknown)?.to_owned(), value);
            }
        }
    }
    if !metadata.is_empty() {
        row.metadata = metadata_out(&metadata);
    }
    Ok(row)
}

fn flag(text: &str) -> Result<Option<bool>, String> {
    match text.to_ascii_lowercase().as_str() {
        "" => Ok(None),
        "true" | "yes" | "1" => Ok(Some(true)),
        "false" | "no" | "0" => Ok(Some(false)),
        _ => Err(format!("'{text:.40}' is not a valid value for `at_once`; use true or false")),
    }
}

/// The rows of a table that has the column `customer` and any of the other `columns`.
pub fn table_lines(
    input: &Input,
    columns: &[&str],
    options: &ImportOptions,
    notes: &mut Vec<String>,
) -> Result<Lines<Cells>, Error> {
    let field_of = |heading: &str| column_of(heading, columns);
    let is_unknown = |own: &&ColumnName| field_of(&own.field).as_ref() != Some(&own.field);
    if let Some(own) = options.columns.iter().chain(&options.fixed).find(is_unknown) {
        return Err(Error::invalid(format!(
            "the import has no field '{}'; the fields are {}",
            own.field,
            columns.join(", ")
        )));
    }
    let renamed = options.columns.iter().map(|own| (own.field.as_str(), own.column.as_str())).collect();
    let names = FieldNames { known: columns, field_of: &field_of, renamed };
    let expected = ExpectedHeader { is_known: &|heading| names.is_known(heading), enough: usize::MAX };
    let reader =
        TableReader::new(&input.source(), options.table.separator, &expected).map_err(|why| input.failed(&why))?;

    let headings = names.match_header(reader.header()).map_err(|why| input.failed(&why))?;
    if !headings.has("customer") && options.fixed.iter().all(|own| own.field != "customer") {
        return Err(input.failed(&format!(
            "the header must include the column `customer`; if the file has it under another name, use --column \
             customer=NAME. The file's columns are {}, and the import's are {}",
            listed(reader.header().iter()),
            columns.join(", ")
        )));
    }
    names.check_spelling(&headings).map_err(|why| input.failed(&why))?;
    check_terms_are_mapped(&headings, columns, options).map_err(|why| input.failed(&why))?;
    notes.extend(reader.title_note());
    notes.extend((!headings.ignored.is_empty()).then(|| {
        let ignored = listed(headings.ignored.iter().map(String::as_str));
        format!("ignoring columns that are not mapped to a field: {ignored}; to read one, use --column FIELD=NAME")
    }));

    let times = TimeReader::new(options.table.time_format.clone(), options.table.zone.clone());
    Ok(Box::new(ImportTable { reader, fields: headings.fields, options: options.clone(), times, has_failed: false }))
}

/// Rejects an ignored heading such as `Due Date`. A row that is imported without that term cannot be changed later.
fn check_terms_are_mapped(headings: &Headings, columns: &[&str], options: &ImportOptions) -> Result<(), String> {
    let is_absent = |field: &&&str| {
        columns.contains(field) && !headings.has(field) && options.fixed.iter().all(|own| own.field != ***field)
    };
    for field in TERMS.iter().filter(is_absent) {
        let has_word = |heading: &&String| {
            heading.split(|letter: char| !letter.is_alphanumeric()).any(|word| word.eq_ignore_ascii_case(field))
        };
        if let Some(heading) = headings.ignored.iter().find(has_word) {
            return Err(format!(
                "column '{heading}' is not mapped, but may hold `{field}`; read it with --column {}, or ignore it with \
                 --set {field}=",
                shlex::try_quote(&format!("{field}={heading}")).unwrap_or_default()
            ));
        }
    }
    Ok(())
}

/// The column for a heading. Case and punctuation do not matter, so `Tax ID` is `tax_id`.
fn column_of(heading: &str, columns: &[&str]) -> Option<String> {
    match heading.split_at_checked(METADATA_PREFIX.len()) {
        Some((prefix, key)) if prefix.eq_ignore_ascii_case(METADATA_PREFIX) && columns.contains(&METADATA_COLUMN) => {
            (!key.contains(char::is_control)).then(|| format!("{METADATA_PREFIX}{key}"))
        }
        _ => {
            let is_postal_code = POSTAL_CODE_HEADINGS.iter().any(|name| is_alike(name, heading));
            let heading = if is_postal_code { "postal_code" } else { heading };
            columns.iter().find(|column| is_alike(column, heading)).map(ToString::to_string)
        }
    }
}

struct ImportTable {
    reader: TableReader,
    /// Each field with its column.
    fields: Vec<(String, usize)>,
    options: ImportOptions,
    times: TimeReader,
    has_failed: bool,
}

impl ImportTable {
    fn value(&self, field: &str, at: usize) -> Result<String, String> {
        let is_number = NUMBERS.contains(&field);
        let other_role = if DAYS.contains(&field) { Role::Time } else { Role::Text };
        let text = self.reader.checked_cell(field, at, if is_number { Role::Quantity } else { other_role })?;
        let value = if is_number && !self.reader.is_typed_number(at) {
            let mark = DecimalMark::chosen(self.options.decimal_comma, self.options.table.decimal_point);
            // Seats are whole numbers nearly always, so 1.200 is doubtful in any file.
            let suggests_comma = || field == "seats" || self.reader.suggests_decimal_comma(&[at]);
            read_number(text, mark, suggests_comma).map(|number| number.into_owned())
        } else if DAYS.contains(&field) {
            self.times.read_day(text)
        } else {
            Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
        };
        value.map_err(|why| format!("{field}: {why}"))
    }
}

impl Iterator for ImportTable {
    type Item = Line<Cells>;

    fn next(&mut self) -> Option<Line<Cells>> {
        while !self.has_failed {
            let row = match self.reader.next_row() {
                Ok(row) => row?,
                Err(error) => {
                    self.has_failed = true;
                    return Some((0, Err(format!("{error}; the remaining rows were not read"))));
                }
            };
            let cells = match row.fault {
                Some(RowFault::RepeatedHeader) => continue,
                Some(fault) => Err(fault.message().to_owned()),
                None => self.fields.iter().map(|(field, at)| Ok((field.clone(), self.value(field, *at)?))).collect(),
            };
            return Some((row.line, cells.map(|cells| self.options.with_fixed(cells))));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_row(text: &str) -> Result<CreateCustomerRequest, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        customers(&Input::open(file.path()).unwrap(), &ImportOptions::default(), &mut Vec::new())
            .map_err(|error| error.to_string())?
            .next()
            .unwrap()
            .1
    }

    #[test]
    fn spreadsheets_and_json_give_the_same_row() {
        for text in [
            "customer,tax_id,address_2,address,seats,metadata.crm\n007,DE1,b,a,5,042",
            "\u{feff}\r\nCustomer;Tax ID;Address;Seats;Metadata.crm;\r\n;;;;;\r\n007; DE1;\"a\nb\";5;042;\r\n",
            "Customers\n\ncustomer|notes|tax_id|address|seats|metadata.crm\n007|x|DE1|\"a\r\nb\"|5|042\n",
            r#"{"customer":"007","tax_id":"DE1","address":["a","b"],"seats":5,"metadata":{"crm":"042"},"name":null}"#,
        ] {
            let row = first_row(text).unwrap();
            assert_eq!([row.customer, row.tax_id, row.address.join("\n"), row.seats], ["007", "DE1", "a\nb", "5"]);
            assert_eq!(metadata_in(&row.metadata).unwrap()["crm"], "042");
        }
    }

    #[test]
    fn unclear_input_is_rejected_with_its_cause() {
        for (text, cause) in [
            ("customer;seats\na;1.200", "ambiguous"),
            ("customer,email,E-Mail\na,,", "twice"),
            ("customer,\na,b", "without a heading"),
            ("customer,plna\na,b", "looks like 'plan'"),
            ("customer,Plan Name\na,b", "--column 'plan=Plan Name'"),
            ("customer\n#N/A", "spreadsheet error"),
            ("customer\n1.23457E+11", "shortened"),
            ("customer,since\na,10/03/2026", "--time-format"),
            (r#"{"customer":"a","mail":""}"#, "unknown field `mail`"),
            ("[]", "JSON array"),
        ] {
            assert!(first_row(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
