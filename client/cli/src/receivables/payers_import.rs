//! `payers import`: open items, free money and instruments of another system, from a table.

use std::collections::BTreeMap;
use std::path::Path;

use futures::{StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_files::customer_rows::{Cells, ImportOptions, table_lines};
use reckoner_ledger::day::Day;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{PayerPartRequest, PutHoldRequest, PutInstrumentRequest, PutOpeningRequest};
use serde::Serialize;

use super::add_instrument;
use crate::Exit;
use crate::customers::accounts_import::RefusedRow;
use crate::output::{Out, count};

/// The columns that a file may have.
const COLUMNS: [&str; 16] = [
    "customer", "payer", "name", "amount", "currency", "due", "kind", "token", "iban", "holder", "mandate", "signed",
    "street", "postcode", "town", "country",
];

/// Customers whose rows are sent at once.
const CUSTOMERS_AT_ONCE: usize = 64;

/// The name of the hold that pauses a payer's collection while its opening balances are imported.
const HOLD: &str = "payers-import";

/// One row of the file: an opening, an instrument, or both.
struct Row {
    customer: String,
    payer: String,
    name: String,
    amount: String,
    currency: String,
    due: String,
    kind: String,
    token: String,
    iban: String,
    holder: String,
    mandate: String,
    signed: String,
    /// Street, postcode, town and country.
    address: [String; 4],
}

impl Row {
    fn new(mut cells: Cells) -> Row {
        let [customer, payer, name, amount, currency, due, kind, token, iban, holder, mandate, signed, address @ ..] =
            COLUMNS.map(|column| cells.remove(column).unwrap_or_default());
        Row { customer, payer, name, amount, currency, due, kind, token, iban, holder, mandate, signed, address }
    }
}

/// What `payers import -o json` prints.
#[derive(Default, Serialize)]
struct ImportReport {
    changed: usize,
    same: usize,
    refused: Vec<RefusedRow>,
}

/// Runs `payers import`.
pub async fn run(file: &Path, options: &ImportOptions, client: &Client, out: &Out) -> Result<Exit, Error> {
    let (input, mut report) = (options.open(file)?, ImportReport::default());
    let mut notes = input.notes.clone();
    let lines = table_lines(&input, &COLUMNS, options, &mut notes)?;
    notes.iter().for_each(|note| out.warn(note));
    let mut customers: BTreeMap<String, Vec<(u64, Row)>> = BTreeMap::new();
    for (line, row) in lines {
        match row.map(Row::new) {
            Ok(row) => customers.entry(row.customer.clone()).or_default().push((line, row)),
            Err(why) => report.add(line, String::new(), Err(Error::invalid(why)))?,
        }
    }

    for (customer, rows) in &mut customers {
        for line in take_namesakes(rows) {
            let why = "several rows of this payer have the same `name`, which must identify one opening balance; put the \
                       invoice number in `name`, or map its column with --column name=NAME";
            report.add(line, customer.clone(), Err(Error::invalid(why)))?;
        }
    }

    let (bar, report) =
        (out.progress(customers.values().map(Vec::len).sum::<usize>() as u64, "rows"), Mutex::new(report));
    let sends = futures::stream::iter(customers).map(|(customer, mut rows)| {
        let (bar, report) = (&bar, &report);
        async move {
            // Unapplied cash comes first. Payment methods keep their order, in which they are tried.
            rows.sort_by_key(|(_, row)| (!row.amount.starts_with('-'), row.amount.is_empty()));
            let payers = payers_with_several_balances(&rows);
            for payer in &payers {
                hold(client, &customer, payer).await?;
            }
            for (line, row) in rows {
                let outcome = send(client, row).await;
                report.lock().add(line, customer.clone(), outcome)?;
                bar.inc(1);
            }
            for payer in payers {
                let request = PayerPartRequest { customer: customer.clone(), payer, name: HOLD.to_owned() };
                unless_rejected(client.remove_hold(request).await)?;
            }
            Ok::<(), Error>(())
        }
    });
    let sent = sends.buffer_unordered(CUSTOMERS_AT_ONCE).try_collect::<()>().await;
    bar.finish_and_clear();

    // What was done is told also where the import broke off.
    let mut report = report.into_inner();
    report.refused.sort_by_key(|row| row.line);
    show(&report, &input.name, out);
    if sent.is_err() || !report.refused.is_empty() {
        out.next("fix the reported problems and run the command again; nothing is recorded twice");
    }
    sent.map(|()| if report.refused.is_empty() { Exit::Ok } else { Exit::Failed })
}

fn payers_with_several_balances(rows: &[(u64, Row)]) -> Vec<String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    rows.iter()
        .filter(|(_, row)| !row.amount.is_empty())
        .for_each(|(_, row)| *counts.entry(&row.payer).or_default() += 1);
    counts.into_iter().filter(|(_, count)| *count > 1).map(|(payer, _)| payer.to_owned()).collect()
}

/// Without the hold, a charge or a reminder could go out for part of the balance. It lasts two days, which is in the
/// future in every time zone, so it ends by itself after an interrupted import.
async fn hold(client: &Client, customer: &str, payer: &str) -> Result<(), Error> {
    let until = Day::of(Timestamp(jiff::Timestamp::now().as_second() * SECOND)).plus(2).to_string();
    let [customer, payer, name, reason] =
        [customer, payer, HOLD, "opening balances are being imported"].map(str::to_owned);
    unless_rejected(client.put_hold(PutHoldRequest { customer, payer, name, reason, until }).await)
}

/// The rows report an unknown payer, and an interrupted import may have left its hold.
fn unless_rejected<T>(result: Result<T, Error>) -> Result<(), Error> {
    match result {
        Err(error @ Error::Unavailable { .. }) => Err(error),
        _ => Ok(()),
    }
}

/// Removes the opening balances that share a payer and a name, and returns their lines. Otherwise a second invoice of
/// the same amount would pass for a repetition of the first.
fn take_namesakes(rows: &mut Vec<(u64, Row)>) -> Vec<u64> {
    let key = |row: &Row| (!row.amount.is_empty()).then(|| (row.payer.clone(), row.name.clone()));
    let mut counts = BTreeMap::<_, usize>::new();
    rows.iter().filter_map(|(_, row)| key(row)).for_each(|key| *counts.entry(key).or_default() += 1);
    rows.extract_if(.., |(_, row)| key(row).is_some_and(|key| counts[&key] > 1)).map(|(line, _)| line).collect()
}

impl ImportReport {
    /// Counts a row. Only a cluster that does not answer ends the import.
    fn add(&mut self, line: u64, customer: String, outcome: Result<bool, Error>) -> Result<(), Error> {
        let mut refuse =
            |reason, detail| self.refused.push(RefusedRow { line, customer: customer.clone(), reason, detail });
        match outcome {
            Ok(true) => self.changed += 1,
            Ok(false) => self.same += 1,
            Err(Error::Refused { code, detail, .. }) => refuse(code, detail),
            Err(Error::Invalid { message }) => refuse(Reason::InvalidValue.code(), message),
            Err(error @ Error::Unavailable { .. }) => return Err(error),
        }
        Ok(())
    }
}

/// Whether the row has changed anything.
async fn send(client: &Client, row: Row) -> Result<bool, Error> {
    let Row { customer, payer, name, amount, currency, due, kind, token, iban, holder, mandate, signed, address } = row;
    let is_instrument = [&kind, &token, &iban, &mandate].iter().any(|cell| !cell.is_empty());
    let is_opening = !amount.is_empty() || !due.is_empty();
    if !is_instrument && !is_opening {
        return Err(Error::invalid(
            "the row is neither an opening balance nor a payment method; fill in the `amount` column for an opening \
             balance, or the `kind` column for a payment method",
        ));
    }

    let mut changed = false;
    if is_instrument {
        let (customer, payer, name) = (customer.clone(), payer.clone(), name.clone());
        let request = PutInstrumentRequest { customer, payer, name, kind, token, iban, holder, mandate, signed };
        changed |= add_instrument::put(client, request, address).await?.verdict != "same";
    }
    if is_opening {
        let request = PutOpeningRequest { customer, payer, name, amount, currency, due };
        changed |= client.put_opening(request).await?.verdict != "same";
    }
    Ok(changed)
}

fn show(report: &ImportReport, file: &str, out: &Out) {
    if out.is_json() {
        return out.json(report);
    }
    let ImportReport { changed, same, refused } = report;
    for RefusedRow { line, reason, detail, .. } in refused {
        out.warn(&format!("{file}:{line}: {reason}: {detail}"));
    }
    out.line(&format!("{} imported, {same} the same, {} refused", count(*changed, "row"), refused.len()));
}
