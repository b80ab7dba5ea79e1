//! Reads tables of tax rates with one row for each postal code.

use std::collections::btree_map::Entry;

use clap::ValueEnum;
use reckoner_core::base::money::{RATE_SCALE, Rate, parse_scaled, without_exponent};
use reckoner_core::parties::location::{ZIP_DIGITS, check_state, is_zip_code, normalised, state_code};
use reckoner_core::pricing::postal::area::{AREA_NAME_BYTES_MAX, CODE_LETTERS_MAX, TaxArea};
use reckoner_core::pricing::postal::revision::ImportedStates;
use reckoner_sdk::error::Error;
use rust_decimal::Decimal;

use super::customer_rows::ImportOptions;
use super::input::Input;
use super::table::cells::{Role, check_intact};
use super::table::headings::{FieldNames, Headings, is_alike, listed};
use super::table::numbers::{DecimalMark, read_number};
use super::table::reader::{ExpectedHeader, RowFault, TableReader};

/// Each field, with the other headings that stand for it.
const FIELDS: [(&str, &[&str]); 9] = [
    ("country", &["country code"]),
    ("state", &["state code", "province"]),
    ("postal_code", &["zip", "zip code", "postcode"]),
    ("area", &["tax region name"]),
    ("state_rate", &[]),
    ("county_rate", &["estimated county rate"]),
    ("city_rate", &["estimated city rate"]),
    ("district_rate", &["special rate", "estimated special rate"]),
    ("combined_rate", &["estimated combined rate", "total rate"]),
];
const REQUIRED: [&str; 3] = ["state", "postal_code", "state_rate"];

/// Rows of one import. The US has about 41,000 ZIP codes.
const ROWS_MAX: usize = 100_000;

/// Decimals of a rate that are kept. A workbook stores 0.0725 as 0.07249999999999999.
const DECIMALS: u32 = 10;

/// A combined rate above 50% is a percentage that was read as a fraction.
const SHARE_MAX: Rate = Rate(Rate::ONE.0 / 2);

/// A file without any combined rate above 0.25% has fractions that were read as percentages.
const HIGHEST_SHARE_MIN: Rate = Rate(Rate::ONE.0 / 400);

/// The unit of a rate without a percent sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum RateUnit {
    /// 0.0725 is 7.25%
    Fraction,
    /// 7.25 is 7.25%
    Percent,
}

/// The rates of the files that were read so far.
#[derive(Debug, Default)]
pub struct TaxTable {
    pub states: ImportedStates,
    /// Notes on skipped or repaired rows.
    pub notes: Vec<String>,
    rows: usize,
}

impl TaxTable {
    /// Adds a file. A bad row fails the import, because its customers would get the wrong tax.
    pub fn add(&mut self, input: &Input, options: &ImportOptions, unit: Option<RateUnit>) -> Result<(), Error> {
        let mut notes = input.notes.clone();
        self.read(input, (options, unit), &mut notes).map_err(|why| input.failed(&why))?;
        self.notes.extend(notes.into_iter().map(|note| format!("{}: {note}", input.name)));
        Ok(())
    }

    fn read(
        &mut self,
        input: &Input,
        (options, unit): (&ImportOptions, Option<RateUnit>),
        notes: &mut Vec<String>,
    ) -> Result<(), String> {
        let (reader, headings) = open(input, options)?;
        notes.extend(reader.title_note());
        let mut file = TaxFile { reader, headings, options, unit, padded: 0, has_bare_rates: false };
        let (mut highest, rows_before) = (Rate::ZERO, self.rows);
        while let Some(row) = file.reader.next_row().map_err(|error| error.to_string())? {
            let added = match row.fault {
                Some(RowFault::RepeatedHeader) => continue,
                Some(fault) => Err(fault.message().to_owned()),
                None => self.add_row(&mut file),
            };
            highest = highest.max(added.map_err(|why| format!("line {}: {why}", row.line))?);
        }

        if self.rows == rows_before {
            return Err("the table has no rows; check that the export is complete".to_owned());
        }
        if file.has_bare_rates && unit == Some(RateUnit::Percent) && !highest.is_zero() && highest < HIGHEST_SHARE_MIN {
            return Err(format!(
                "the highest combined rate would be {}%, so the rates look like fractions; use --rates-as fraction, or \
                 write each rate with a % sign",
                highest.percent()
            ));
        }
        notes.extend((file.padded > 0).then(|| format!("restored the leading zeros of {} ZIP codes", file.padded)));
        Ok(())
    }

    /// Returns the row's combined rate.
    fn add_row(&mut self, file: &mut TaxFile<'_>) -> Result<Rate, String> {
        self.rows += 1;
        if self.rows > ROWS_MAX {
            return Err(format!("an import is limited to {ROWS_MAX} rows; import fewer states at a time"));
        }
        let country = if file.has("country") { file.text("country")?.to_ascii_uppercase() } else { "US".to_owned() };
        let state = state_code(file.required("state")?);
        check_state(&country, &state)?;
        let (code, area) = (file.postal_code(&country)?, file.area()?);
        let combined = Rate(area.shares.iter().map(|share| share.0).sum());
        if combined > SHARE_MAX {
            return Err(format!(
                "the combined rate would be {}%; correct the row, or use --rates-as percent for percentages",
                combined.percent()
            ));
        }
        match self.states.entry((country, state)).or_default().entry(code) {
            Entry::Occupied(known) if known.get().shares != area.shares => Err(format!(
                "postal code {} is listed earlier with other rates; keep one row for each code of a state",
                known.key()
            )),
            entry => {
                entry.or_insert(area);
                Ok(combined)
            }
        }
    }
}

fn field_of(heading: &str) -> Option<String> {
    let is_meant = |name: &&str| is_alike(name, heading);
    let known = FIELDS.iter().find(|(field, others)| is_meant(field) || others.iter().any(is_meant));
    known.map(|(field, _)| (*field).to_owned())
}

fn open(input: &Input, options: &ImportOptions) -> Result<(TableReader, Headings), String> {
    let known = FIELDS.map(|(field, _)| field);
    if let Some(unknown) = options.columns.iter().chain(&options.fixed).find(|name| !known.contains(&&*name.field)) {
        return Err(format!("the import has no field '{}'; the fields are {}", unknown.field, known.join(", ")));
    }
    let renamed = options.columns.iter().map(|name| (name.field.as_str(), name.column.as_str())).collect();
    let names = FieldNames { known: &known, field_of: &field_of, renamed };
    let expected = ExpectedHeader { is_known: &|heading| names.is_known(heading), enough: usize::MAX };
    let reader = TableReader::new(&input.source(), options.table.separator, &expected)?;
    let headings = names.match_header(reader.header())?;

    let has = |field: &str| headings.has(field) || options.fixed.iter().any(|fixed| fixed.field == field);
    if let Some(field) = REQUIRED.into_iter().find(|field| !has(field)) {
        return Err(format!(
            "the table has no column `{field}`; name it with --column {field}=NAME, or use --set {field}=VALUE. Its \
             columns are {}",
            listed(reader.header().iter())
        ));
    }

    // Without a combined rate, nothing would show that a tax is missing.
    let is_rate = |heading: &&String| ["rate", "percent", "%"].iter().any(|word| heading.to_lowercase().contains(word));
    if let Some(heading) = headings.ignored.iter().find(is_rate).filter(|_| !has("combined_rate")) {
        return Err(format!(
            "column '{heading:.60}' is not mapped, but may hold a tax; read it with --column FIELD=NAME, or ignore it \
             with --set combined_rate=. The fields are {}",
            known.join(", ")
        ));
    }
    Ok((reader, headings))
}

/// A file at its current row.
struct TaxFile<'a> {
    reader: TableReader,
    headings: Headings,
    options: &'a ImportOptions,
    unit: Option<RateUnit>,
    /// The number of ZIP codes that had lost their leading zeros.
    padded: usize,
    /// Some rate other than 0 had no percent sign.
    has_bare_rates: bool,
}

impl TaxFile<'_> {
    fn fixed(&self, field: &str) -> Option<&str> {
        self.options.fixed.iter().find(|fixed| fixed.field == field).map(|fixed| fixed.column.as_str())
    }

    fn column(&self, field: &str) -> Option<usize> {
        self.headings.fields.iter().find(|(name, _)| name == field).map(|(_, at)| *at)
    }

    fn has(&self, field: &str) -> bool {
        self.fixed(field).is_some() || self.column(field).is_some()
    }

    fn text(&self, field: &str) -> Result<&str, String> {
        let is_rate = field.ends_with("_rate");
        match (self.fixed(field), self.column(field)) {
            (Some(text), _) => check_intact(field, text, is_rate).map(|()| text),
            (None, Some(at)) => self.reader.checked_cell(field, at, if is_rate { Role::Rate } else { Role::Text }),
            (None, None) => Ok(""),
        }
    }

    fn required(&self, field: &str) -> Result<&str, String> {
        Some(self.text(field)?).filter(|text| !text.is_empty()).ok_or_else(|| format!("`{field}` is empty; fill it in"))
    }

    fn postal_code(&mut self, country: &str) -> Result<String, String> {
        let text = self.required("postal_code")?.to_owned();
        let mut code = normalised(&text);

        // The lowest ZIP code is 00501, so a spreadsheet drops at most two zeros.
        let lost = ZIP_DIGITS.into_iter().find(|digits| (digits - 2..*digits).contains(&text.len()));
        if let Some(digits) = lost.filter(|_| country == "US" && text.bytes().all(|byte| byte.is_ascii_digit())) {
            code = format!("{code:0>digits$}");
            self.padded += 1;
        }
        let is_code = (1..=CODE_LETTERS_MAX).contains(&code.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" -".contains(&byte));
        if !is_code || country == "US" && !is_zip_code(&code) {
            return Err(format!("'{text:.40}' is not a postal code of {country}; write one complete code in each row"));
        }
        Ok(code)
    }

    /// The part of the combined rate that no other column explains is a local tax.
    fn area(&mut self) -> Result<TaxArea, String> {
        let name = self.text("area")?.replace('|', "/").split_whitespace().collect::<Vec<_>>().join(" ");
        if name.len() > AREA_NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(format!(
                "the name of the area is not a text of at most {AREA_NAME_BYTES_MAX} bytes; shorten it"
            ));
        }
        self.required("state_rate")?;
        let mut shares = [Rate::ZERO; 5];
        for (share, field) in shares.iter_mut().zip(["state_rate", "county_rate", "city_rate", "district_rate"]) {
            *share = self.rate(field)?.unwrap_or_default();
        }
        let sum = Rate(shares.iter().map(|share| share.0).sum());
        let combined = self.rate("combined_rate")?.unwrap_or(sum);
        if combined < sum {
            return Err(format!(
                "the rates add up to {}%, but the combined rate is {}%; correct the row",
                sum.percent(),
                combined.percent()
            ));
        }
        shares[4] = Rate(combined.0 - sum.0);
        Ok(TaxArea { name, shares })
    }

    /// A share of one. `None` for an empty cell.
    fn rate(&mut self, field: &str) -> Result<Option<Rate>, String> {
        let text = self.text(field)?;
        if text.is_empty() {
            return Ok(None);
        }
        let (digits, has_sign) = text.strip_suffix('%').map_or((text, false), |digits| (digits.trim_end(), true));
        let is_typed =
            self.fixed(field).is_none() && self.column(field).is_some_and(|at| self.reader.is_typed_number(at));
        let mark = DecimalMark::chosen(self.options.decimal_comma && !is_typed, self.options.table.decimal_point);
        let number = read_number(digits, mark, || false).map_err(|why| format!("{field}: {why}"))?;
        let number = without_exponent(&number).parse::<Decimal>().ok();
        let Some(number) = number.filter(|number| (Decimal::ZERO..=Decimal::ONE_HUNDRED).contains(number)) else {
            return Err(format!("{field}: '{text:.40}' is not a rate; write a number from 0 to 100"));
        };

        let scale = match if has_sign || number.is_zero() { Some(RateUnit::Percent) } else { self.unit } {
            Some(RateUnit::Percent) => RATE_SCALE - 2,
            Some(RateUnit::Fraction) => RATE_SCALE,
            None => {
                return Err(format!(
                    "{field}: '{text:.40}' can be a fraction or a percentage; use --rates-as fraction if 0.06 means \
                     6%, or --rates-as percent if 6 does"
                ));
            }
        };
        self.has_bare_rates |= !has_sign && !number.is_zero();
        let share = parse_scaled(&number.round_dp(DECIMALS).to_string(), scale);
        share.map(|share| Some(Rate(share))).map_err(|error| format!("{field}: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::pricing::postal::revision::StateAreas;

    use super::RateUnit::{Fraction, Percent};
    use super::*;

    const HEADER: &str = "State,ZipCode,TaxRegionName,EstimatedCombinedRate,StateRate,EstimatedCountyRate,\
                          EstimatedCityRate,EstimatedSpecialRate,RiskLevel\n";

    fn read(text: &str, unit: Option<RateUnit>) -> Result<ImportedStates, String> {
        let (file, mut table) = (tempfile::NamedTempFile::new().unwrap(), TaxTable::default());
        std::fs::write(&file, text).unwrap();
        let options = ImportOptions { decimal_comma: text.contains(';'), ..ImportOptions::default() };
        table.add(&Input::open(file.path()).unwrap(), &options, unit).map_err(|error| error.to_string())?;
        Ok(table.states)
    }

    #[test]
    fn tables_as_people_save_them_give_the_same_rates() {
        let shares = ["0.04", "0", "0.045", "0", "0"].map(|share| share.parse().unwrap());
        let areas = StateAreas::from([("00501".to_owned(), TaxArea { name: "HOLTSVILLE".to_owned(), shares })]);
        let expected = ImportedStates::from([(("US".to_owned(), "NY".to_owned()), areas)]);
        for (text, unit) in [
            (format!("{HEADER}NY,00501,\"HOLTSVILLE\",0.085000,0.040000,0,0.045000,0,1\n"), Some(Fraction)),
            (format!("{HEADER}NY,501,HOLTSVILLE,0.085,4E-2,,0.04499999999999999,0,1\n{HEADER}"), Some(Fraction)),
            ("\u{feff}State;Zip;Area;State Rate;City Rate\r\nNew York;501;HOLTSVILLE;4;4,5\r\n".into(), Some(Percent)),
            ("Rates\n\nstate,postal_code,area,state_rate,city_rate\nny,00501,HOLTSVILLE,4%,4.5 %".into(), None),
        ] {
            assert_eq!(read(&text, unit).as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn unclear_tables_are_rejected_with_their_cause() {
        for (rows, unit, cause) in [
            ("NY,10001,A,0.04,0.04,0,0,0,1", None, "line 2: state_rate: '0.04' can be a fraction or a percentage"),
            ("NY,10001,A,0.04,0.04,0,0,0,1", Some(Percent), "look like fractions"),
            ("NY,10001,A,4,4,0,0,0,1", Some(Fraction), "would be 400%"),
            ("NY,10001,A,4,4,1,0,0,1", Some(Percent), "add up to 5%"),
            ("NY,10001,A,4,4,0,0,0,1\nNY,10001,A,5,5,0,0,0,1", Some(Percent), "line 3: postal code 10001"),
            ("NY,10,A,4,4,0,0,0,1", Some(Percent), "not a postal code"),
            ("XX,10001,A,4,4,0,0,0,1", Some(Percent), "not a state"),
            ("NY,10001,A,4,-4,0,0,0,1", Some(Percent), "not a rate"),
            ("NY,10001,A,4,#N/A,0,0,0,1", Some(Percent), "spreadsheet error"),
            ("", Some(Percent), "no rows"),
        ] {
            let why = read(&format!("{HEADER}{rows}\n"), unit).unwrap_err();
            assert!(why.contains(cause), "{why}");
        }
        assert!(
            read("state,zip,state_rate,Transit Rate\nNY,10001,4%,1%\n", None).unwrap_err().contains("may hold a tax")
        );
        assert!(read("state,zip\nNY,10001\n", None).unwrap_err().contains("no column `state_rate`"));
    }
}
