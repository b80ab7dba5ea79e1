//! Reads the euro reference rates of the European Central Bank: a row for each day, and a column for each currency
//! with its units for one euro.

use jiff::civil::Date;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Rate;
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_ledger::day::Day;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::JournalRate;

use super::input::Input;
use super::table::cells::cell;
use super::table::numbers::{DecimalMark, read_number};
use super::table::options::TableOptions;
use super::table::reader::{ExpectedHeader, TableReader};
use super::table::times::TimeReader;

/// The bank's history begins in 1999. Only so many days before a journal are sent to the cluster.
const HISTORY_DAYS: i32 = 6 * 366;

/// The journal that rates are read for.
#[derive(Clone, Copy)]
pub struct ConvertedJournal<'a> {
    pub currency: &'a str,
    pub first_day: Day,
}

/// The rates in the journal's currency. `None` if the table has another layout.
pub(crate) fn reference_rates(
    input: &Input,
    options: &TableOptions,
    (times, mark): (&TimeReader, Option<DecimalMark>),
    journal: ConvertedJournal<'_>,
) -> Result<Option<Vec<JournalRate>>, Error> {
    let is_date = |heading: &str| heading.trim().eq_ignore_ascii_case("date");
    let currency_of = |heading: &str| heading.trim().parse::<Currency>().ok();
    let expected =
        ExpectedHeader { is_known: &|heading| is_date(heading) || currency_of(heading).is_some(), enough: 2 };
    let Ok(mut reader) = TableReader::new(&input.source(), options.separator, &expected) else { return Ok(None) };
    let columns = reader.header().iter().enumerate().filter_map(|(at, heading)| Some((at, currency_of(heading)?)));
    let columns = Vec::from_iter(columns);
    if !reader.header().iter().next().is_some_and(is_date) || columns.is_empty() {
        return Ok(None);
    }
    if journal.currency != "EUR" && columns.iter().all(|(_, currency)| currency.as_str() != journal.currency) {
        return Err(input.failed(&format!("the table has no column {:.20}; check --currency", journal.currency)));
    }

    let mut rates = Vec::new();
    while let Some(row) = reader.next_row().map_err(|why| input.failed(&why))? {
        let failed = |why: &str| input.failed(&format!("line {}: {why}", row.line));
        if let Some(fault) = row.fault {
            return Err(failed(fault.message()));
        }
        let day = day_of(cell(reader.cells(), 0), times).map_err(|why| failed(&why))?;
        if day < journal.first_day.plus(-HISTORY_DAYS) {
            continue;
        }
        let mut per_euro = Vec::new();
        for (at, currency) in columns.iter().filter(|(at, _)| !["", "N/A"].contains(&cell(reader.cells(), *at))) {
            per_euro.push((currency.as_str(), rate_in(&reader, *at, mark).map_err(|why| failed(&why))?));
        }
        per_euro.push(("EUR", Rate::ONE));

        let Some(&(_, of_journal)) = per_euro.iter().find(|(code, _)| *code == journal.currency) else { continue };
        for (code, units) in per_euro.into_iter().filter(|(code, _)| *code != journal.currency) {
            let value = multiply_divide(of_journal.0, Rate::ONE.0, units.0, Rounding::HalfUp);
            let value = Rate(value.ok_or_else(|| failed("a rate is too small; correct it"))?);
            let mut rate = JournalRate::default();
            (rate.day, rate.currency, rate.rate) = (day.to_string(), code.to_owned(), value.to_string());
            rates.push(rate);
        }
    }
    Ok(Some(rates))
}

/// The file of a single day spells its month out.
fn day_of(text: &str, times: &TimeReader) -> Result<Day, String> {
    let date = Date::strptime("%d %B %Y", text).map(|date| date.to_string()).or_else(|_| times.read_day(text))?;
    date.parse().map_err(|_| format!("'{text:.40}' is not a date; write it as 2026-01-05"))
}

fn rate_in(reader: &TableReader, column: usize, mark: Option<DecimalMark>) -> Result<Rate, String> {
    let text = cell(reader.cells(), column);
    // The bank writes a decimal point and does not group digits.
    let mark = mark.or((!text.contains(',')).then_some(DecimalMark::Point));
    let digits = match reader.is_typed_number(column) {
        true => text.into(),
        false => read_number(text, mark, || reader.suggests_decimal_comma(&[column]))?,
    };
    let rate = digits.parse().ok().filter(|rate| *rate > Rate::ZERO);
    rate.ok_or_else(|| format!("'{text:.40}' is not a rate above zero; correct it, or write N/A"))
}
