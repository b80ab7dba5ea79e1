//! Reads the tables of a journal export: the account mapping and the exchange rates.

use std::path::Path;

use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AccountMapping, JournalRate};

use super::input::{Input, OpenInput};
use super::reference_rates::{ConvertedJournal, reference_rates};
use super::table::cells::{Role, cell};
use super::table::headings::{FieldNames, is_alike, listed};
use super::table::numbers::{DecimalMark, read_number};
use super::table::options::TableOptions;
use super::table::reader::{ExpectedHeader, RowFault, TableReader};
use super::table::times::TimeReader;

/// Daily rates of 25 currencies for ten years.
const ROWS_MAX: usize = 100_000;

/// A table with the columns `account` and `number`.
pub fn account_mapping(path: &Path, options: &TableOptions) -> Result<Vec<AccountMapping>, Error> {
    read(&OpenInput::new(path)?.read_table(options)?, ["account", "number"], options, |reader, columns| {
        let mut row = AccountMapping::default();
        [row.account, row.number] = columns.map(|at| cell(reader.cells(), at).to_owned());
        Ok(row)
    })
}

/// A table with the columns `day`, `currency` and `rate`, or the reference rates of the European Central Bank.
pub fn exchange_rates(
    path: &Path,
    (options, decimal_comma): (&TableOptions, bool),
    journal: ConvertedJournal<'_>,
) -> Result<Vec<JournalRate>, Error> {
    let input = OpenInput::new(path)?.read_table(options)?;
    let (times, mark) = (
        TimeReader::new(options.time_format.clone(), options.zone.clone()),
        DecimalMark::chosen(decimal_comma, options.decimal_point),
    );
    if let Some(rates) = reference_rates(&input, options, (&times, mark), journal)? {
        return Ok(rates);
    }
    read(&input, ["day", "currency", "rate"], options, |reader, [day, currency, rate]| {
        let (mut row, text) = (JournalRate::default(), cell(reader.cells(), rate));
        (row.day, row.currency) =
            (times.read_day(cell(reader.cells(), day))?, cell(reader.cells(), currency).to_uppercase());
        row.rate = match reader.is_typed_number(rate) {
            true => text.to_owned(),
            false => read_number(text, mark, || reader.suggests_decimal_comma(&[rate]))?.into_owned(),
        };
        Ok(row)
    })
}

/// All columns are required, and any others are ignored. `row_of` gets the positions of the columns.
fn read<const N: usize, R>(
    input: &Input,
    columns: [&str; N],
    options: &TableOptions,
    row_of: impl Fn(&TableReader, [usize; N]) -> Result<R, String>,
) -> Result<Vec<R>, Error> {
    let field_of = |heading: &str| columns.iter().find(|column| is_alike(column, heading)).map(ToString::to_string);
    let names = FieldNames { known: &columns, field_of: &field_of, renamed: Vec::new() };
    let expected = ExpectedHeader { is_known: &|heading| names.is_known(heading), enough: N };
    let mut reader =
        TableReader::new(&input.source(), options.separator, &expected).map_err(|why| input.failed(&why))?;
    let headings = names.match_header(reader.header()).map_err(|why| input.failed(&why))?;
    let mut positions = [0; N];
    for (column, position) in columns.iter().zip(&mut positions) {
        let found = headings.fields.iter().find(|(field, _)| field == column).ok_or_else(|| {
            let (wanted, found) = (columns.join(", "), listed(reader.header().iter()));
            input.failed(&format!(
                "the first row must name the columns {wanted}, but has {found}; add or rename `{column}`"
            ))
        });
        *position = found?.1;
    }

    let mut rows = Vec::new();
    while let Some(row) = reader.next_row().map_err(|why| input.failed(&why))? {
        let is_intact = |(column, at): (&&str, usize)| {
            reader.checked_cell(column, at, if *column == "rate" { Role::Rate } else { Role::Text }).map(drop)
        };
        let read = match row.fault {
            Some(RowFault::RepeatedHeader) => continue,
            Some(fault) => Err(fault.message().to_owned()),
            None if rows.len() == ROWS_MAX => Err(format!("the table has more than {ROWS_MAX} rows; remove some")),
            None => columns.iter().zip(positions).try_for_each(is_intact).and_then(|()| row_of(&reader, positions)),
        };
        rows.push(read.map_err(|why| input.failed(&format!("line {}: {why}", row.line)))?);
    }
    if rows.is_empty() {
        return Err(input.failed(&"the table has no rows; add some, or leave the option out"));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }

    #[test]
    fn a_mapping_keeps_leading_zeros_however_it_is_saved() {
        for text in
            ["account,number\nAssets:Cash,0100", "\u{feff}Number;Name;Account\r\n0100;Kasse; Assets:Cash\r\n;;\r\n"]
        {
            let rows = account_mapping(file(text).path(), &TableOptions::default()).unwrap();
            assert_eq!(Vec::from_iter(rows.iter().map(|row| (&*row.account, &*row.number))), [("Assets:Cash", "0100")]);
        }
        for (text, cause) in [("Assets:Cash,100\nIncome,8", "first row"), ("account,number\n", "no rows")] {
            let error = account_mapping(file(text).path(), &TableOptions::default()).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn an_ambiguous_rate_is_not_guessed() {
        let (table, options) = (file("day;currency;rate\n2026-12-01;gbp;1,155\n"), TableOptions::default());
        assert!(
            exchange_rates(table.path(), (&options, false), journal("EUR"))
                .unwrap_err()
                .to_string()
                .contains("ambiguous")
        );
        let row = exchange_rates(table.path(), (&options, true), journal("EUR")).unwrap().remove(0);
        assert_eq!([row.day, row.currency, row.rate], ["2026-12-01", "GBP", "1.155"]);
    }

    fn journal(currency: &str) -> ConvertedJournal<'_> {
        ConvertedJournal { currency, first_day: "2026-01-01".parse().unwrap() }
    }

    #[test]
    fn reference_rates_are_read_as_published() {
        let read = |path: &Path, currency| {
            let rows = exchange_rates(path, (&TableOptions::default(), false), journal(currency));
            let texts =
                |rows: Vec<JournalRate>| rows.into_iter().map(|row| [row.day, row.currency, row.rate].join(" "));
            rows.map_or_else(|error| error.to_string(), |rows| Vec::from_iter(texts(rows)).join(", "))
        };
        let history = "Date,USD,CYP,GBP,\n2026-01-05,1.25,N/A,0.8,\n1999-01-04,1.1789,0.58231,0.7111,\n";
        let of_one_day = "Date, USD, GBP, \n05 January 2026, 1.25, 0.8, \n";
        for text in [history, of_one_day] {
            let zipped = file("");
            let mut archive = zip::ZipWriter::new(zipped.as_file());
            archive.start_file("eurofxref.csv", zip::write::SimpleFileOptions::default()).unwrap();
            std::io::Write::write_all(&mut archive, text.as_bytes()).unwrap();
            archive.finish().unwrap();
            for table in [file(text), zipped] {
                assert_eq!(read(table.path(), "EUR"), "2026-01-05 USD 0.8, 2026-01-05 GBP 1.25");
                assert_eq!(read(table.path(), "GBP"), "2026-01-05 USD 0.64, 2026-01-05 EUR 0.8");
                assert!(read(table.path(), "CHF").contains("no column CHF"));
            }
        }
        assert!(read(file("Date,USD,GBP\n2026-01-05,0,1\n").path(), "EUR").contains("line 2"));
    }
}
