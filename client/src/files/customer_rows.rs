//! Reads files with one row for each customer: CSV as spreadsheets save it, and JSON Lines.

use std::collections::BTreeMap;
use std::io::{BufRead as _, Read as _};

use csv::StringRecord;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::input::Input;
use super::table::separator_of;
use super::written::Value;
use crate::error::Error;
use crate::proto::CreateCustomerRequest;
use crate::wire::profiles::{metadata_in, metadata_out};

/// The columns of a customer import.
const COLUMNS: [&str; 16] = [
    "customer",
    "since",
    "contract",
    "catalogue",
    "plan",
    "seats",
    "name",
    "email",
    "address",
    "address_2",
    "address_3",
    "address_4",
    "country",
    "tax_id",
    "language",
    METADATA_COLUMN,
];

/// Stands for every column that starts with [`METADATA_PREFIX`].
const METADATA_COLUMN: &str = "metadata.KEY";
const METADATA_PREFIX: &str = "metadata.";

/// The header is looked for in this many bytes when the separator is chosen.
const HEADER_BYTES_MAX: u64 = 64 << 10;

/// The number of a line, and its row or why it has none.
pub type Line<R> = (u64, Result<R, String>);
type Lines<R> = Box<dyn Iterator<Item = Line<R>> + Send>;

/// The rows of a customer import.
pub fn customers(input: &Input) -> Result<Lines<CreateCustomerRequest>, Error> {
    if input.first_letter() == Some(b'[') {
        return Err(
            input.failed(&"the file is a JSON array; write one object on each line, for example with jq -c '.[]'")
        );
    }
    if input.first_letter() == Some(b'{') {
        let lines = (1..).zip(input.text()?.split(b'\n').map_while(Result::ok));
        let lines = lines.filter(|(_, text)| !text.trim_ascii().is_empty());
        return Ok(Box::new(lines.map(|(line, text)| (line, json_cells(&text).and_then(customer_of)))));
    }
    Ok(Box::new(csv_lines(input, &COLUMNS)?.map(|(line, cells)| (line, cells.and_then(customer_of)))))
}

/// Flattens a JSON object to the cells of a CSV row.
fn json_cells(text: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_slice(text).map_err(|why| format!("the line is not one JSON object: {why}"))?;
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
        } else {
            let value = Value::of_raw(raw).map_err(|why| format!("`{name:.40}`: {why}"))?;
            cells.insert(name, value.0.into_owned());
        }
    }
    Ok(cells)
}

fn customer_of(cells: BTreeMap<String, String>) -> Result<CreateCustomerRequest, String> {
    let (mut row, mut metadata) = (CreateCustomerRequest::default(), BTreeMap::new());
    for (name, value) in cells {
        match name.as_str() {
            "customer" => row.customer = value,
            "since" => row.since = value,
            "contract" => row.contract = value,
            "catalogue" => row.catalogue = value,
            "plan" => row.plan = value,
            "seats" if may_group_thousands(&value) => {
                let whole = value.replace('.', "");
                return Err(format!(
                    "`seats` {value} is ambiguous; write {whole} for thousands, or {value}0 for a fraction"
                ));
            }
            "seats" => row.seats = value,
            "name" => row.name = value,
            "email" => row.email = value,
            "address" | "address_2" | "address_3" | "address_4" => row.address.push(value),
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

/// Some spreadsheets write 1200 as `1.200`.
fn may_group_thousands(number: &str) -> bool {
    number.split_once('.').is_some_and(|(whole, rest)| matches!(whole.parse(), Ok(1..=999_u16)) && rest.len() == 3)
}

/// The rows of a CSV file that has the column `customer`, which is the first of `columns`, and any of the others.
pub fn csv_lines<R: DeserializeOwned>(input: &Input, columns: &[&str]) -> Result<Lines<R>, Error> {
    let mut beginning = input.text()?.take(HEADER_BYTES_MAX).split(b'\n').map_while(Result::ok);
    let first_line = beginning.find(|line| !line.trim_ascii().is_empty()).unwrap_or_default();

    // Every row ends with a line feed, so the reader then stands in the line after it. A carriage return is trimmed.
    let mut form = csv::ReaderBuilder::new();
    form.delimiter(separator_of(&first_line)).has_headers(false);
    form.trim(csv::Trim::All).flexible(true).terminator(csv::Terminator::Any(b'\n'));
    let mut records = form.from_reader(input.text()?.chain(&b"\n"[..])).into_records();
    let numbered = std::iter::from_fn(move || Some((records.next()?, records.reader().position().line() - 1)));
    let mut numbered = numbered
        .filter(|(record, _)| !record.as_ref().is_ok_and(|cells| cells.iter().all(str::is_empty)))
        .map(|(record, line)| (line, record.map_err(unreadable)));

    let written = numbered.next().map_or(Ok(StringRecord::new()), |(_, record)| record);
    let header = written.and_then(|written| header_of(&written, columns)).map_err(|why| input.failed(&why))?;
    let names: StringRecord = header.iter().filter(|name| !name.is_empty()).collect();
    Ok(Box::new(numbered.map(move |(line, record)| {
        let cells = record.and_then(|record| named_cells(&record, &header));
        (line, cells.and_then(|cells| cells.deserialize(Some(&names)).map_err(unreadable)))
    })))
}

fn unreadable(error: csv::Error) -> String {
    match error.kind() {
        csv::ErrorKind::Utf8 { .. } => "the row is not UTF-8; save the file as UTF-8".to_owned(),
        _ => error.to_string(),
    }
}

/// The column for each heading. Case and punctuation do not matter, so `Tax ID` is `tax_id`.
fn header_of(written: &StringRecord, columns: &[&str]) -> Result<Vec<String>, String> {
    let letters = |name: &str| name.replace(|letter: char| !letter.is_alphanumeric(), "").to_lowercase();
    let column_of = |heading: &str| match heading.split_at_checked(METADATA_PREFIX.len()) {
        _ if heading.is_empty() => Some(String::new()),
        Some((prefix, key)) if prefix.eq_ignore_ascii_case(METADATA_PREFIX) && columns.contains(&METADATA_COLUMN) => {
            (!key.contains(char::is_control)).then(|| format!("{METADATA_PREFIX}{key}"))
        }
        _ => columns.iter().find(|column| letters(column) == letters(heading)).map(ToString::to_string),
    };
    let header = written.iter().map(column_of).collect::<Option<Vec<String>>>();
    let header = header.filter(|names| names.iter().any(|name| name == "customer")).ok_or_else(|| {
        let (found, known) = (Vec::from_iter(written).join(", "), columns[1..].join(", "));
        if found.contains('\r') {
            return "the lines end with a carriage return alone; save the file with LF or CRLF line ends".to_owned();
        }
        format!(
            "the CSV header [{found:.200}] is not valid; the first row must include the column `customer`, and may \
             also include only these columns: {known}"
        )
    })?;
    let mut sorted: Vec<&String> = header.iter().filter(|name| !name.is_empty()).collect();
    sorted.sort_unstable();
    match sorted.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(format!("the CSV header has the column `{:.80}` twice; remove one", pair[0])),
        None => Ok(header),
    }
}

/// Spreadsheets write unused columns without a heading.
fn named_cells(record: &StringRecord, header: &[String]) -> Result<StringRecord, String> {
    let (found, expected) = (record.len(), header.len());
    if found != expected {
        return Err(format!("the row has {found} cells, but the header has {expected}; check the commas and quotes"));
    }
    let cells = || header.iter().zip(record);
    if let Some((_, cell)) = cells().find(|(name, cell)| name.is_empty() && !cell.is_empty()) {
        return Err(format!("'{cell:.40}' is in a column without a heading; name or remove the column"));
    }
    if cells().any(|(name, cell)| name == "customer" && cell == name)
        && cells().filter(|(name, cell)| name == cell).count() > 1
    {
        return Err("the row repeats the header; remove it".to_owned());
    }
    Ok(cells().filter(|(name, _)| !name.is_empty()).map(|(_, cell)| cell).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_row(text: &str) -> Result<CreateCustomerRequest, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        customers(&Input::open(file.path()).unwrap()).map_err(|error| error.to_string())?.next().unwrap().1
    }

    #[test]
    fn spreadsheets_and_json_give_the_same_row() {
        for text in [
            "customer,tax_id,address_2,address,seats,metadata.crm\n007,DE1,b,a,5,042",
            "\u{feff}\r\nCustomer;Tax ID;Address;Seats;Metadata.crm;\r\n;;;;;\r\n007; DE1;\"a\nb\";5;042;\r\n",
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
            ("customer,name\ncustomer,name", "repeats the header"),
            (r#"{"customer":"a","mail":""}"#, "unknown field `mail`"),
            ("[]", "JSON array"),
        ] {
            assert!(first_row(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
