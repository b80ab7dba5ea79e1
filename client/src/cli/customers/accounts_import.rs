//! `accounts import`: customers of one account each from a file of rows, CSV or JSON lines.

use std::io::{BufRead as _, Read as _};
use std::path::PathBuf;

use clap::Args;
use reckoner_shard::account::document::Grace;
use reckoner_shard::base::id::CatalogueName;
use reckoner_shard::base::refusal::Reason;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cli::output::{Out, count};
use crate::cli::{Exit, Globals};
use crate::client::Client;
use crate::error::Error;
use crate::files::documents::{expand, load};
use crate::files::input::Input;
use crate::files::standard::{self, IMPORT_ROWS_MAX};
use crate::proto::{CustomerRow, ImportRequest};

/// The columns that a file may have.
const COLUMNS: [&str; 4] = ["customer", "since", "contract", "catalogue"];

/// Refused rows that are shown to people; `-o json` has all.
const SHOWN_MAX: usize = 20;

/// An import ends after so many refused rows: something is wrong with the file as a whole.
const REFUSED_MAX: usize = 10_000;

/// Arguments of `accounts import`.
#[derive(Args, Clone, Debug)]
pub struct CustomerImportArguments {
    /// CSV or JSON Lines file with the fields `customer`, `since`, `contract` and `catalogue`. Pass `-` to read
    /// standard input
    pub file: PathBuf,
    /// Default catalogue for imported customers whose row does not name a catalogue
    #[arg(long, value_name = "NAME")]
    pub catalogue: Option<CatalogueName>,
    /// Default start date for imported customers whose row has no start date, such as 2026-09-18
    #[arg(long, value_name = "DAY")]
    pub since: Option<String>,
    /// File or directory with the contract templates (standard contracts) that the rows name in their `contract` field.
    /// Can be repeated
    #[arg(long, value_name = "PATH")]
    pub contracts: Vec<PathBuf>,
    /// Whether billing cycles close automatically after the grace period, or manually with 'cycles close'
    #[arg(long, value_parser = ["automatic", "manual"], default_value = "automatic")]
    pub close: String,
    /// Grace period: how long after a billing cycle ends its usage is still accepted as on time
    #[arg(long, default_value_t)]
    pub grace: Grace,
}

/// One row of the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    customer: String,
    since: Option<String>,
    contract: Option<String>,
    catalogue: Option<String>,
}

/// The number of a line, and its row or why it has none.
type Line<R = Row> = (u64, Result<R, String>);
type Lines<R> = Box<dyn Iterator<Item = Line<R>> + Send>;

/// What `accounts import -o json` prints.
#[derive(Default, Serialize)]
struct ImportReport {
    created: usize,
    same: usize,
    refused: Vec<RefusedRow>,
}

/// A row that was not taken, and why.
#[derive(Serialize)]
pub struct RefusedRow {
    pub line: u64,
    pub customer: String,
    pub reason: String,
    pub detail: String,
}

/// Runs `accounts import`.
pub async fn run(arguments: &CustomerImportArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let sources = expand(&arguments.contracts)?.iter().map(|file| load(file)).collect::<Result<Vec<_>, _>>()?;
    if let Err(findings) = standard::read_all(&sources) {
        out.findings(&findings);
        return Ok(Exit::Failed);
    }
    let terms = ImportRequest {
        catalogue: arguments.catalogue.as_ref().map(ToString::to_string).unwrap_or_default(),
        since: arguments.since.clone().unwrap_or_default(),
        close: arguments.close.clone(),
        grace: arguments.grace.to_string(),
        contracts: sources.iter().map(|source| source.text.clone()).collect(),
        rows: Vec::new(),
    };

    // The file goes call by call, so that its size does not matter.
    let input = Input::open(&arguments.file)?;
    // Readers of one input share their position, so the lines are counted before the rows are read.
    let total = input.text()?.split(b'\n').try_fold(0, |lines, line| line.map(|_| lines + 1));
    let total = total.map_err(|error| input.failed(&error))?;
    let mut lines = lines(&input)?.peekable();
    let (client, mut report) = (globals.connect().await?, ImportReport::default());
    let bar = out.progress(total, "rows");
    let mut sent = Ok(());
    while lines.peek().is_some() && sent.is_ok() {
        let some: Vec<Line> = lines.by_ref().take(IMPORT_ROWS_MAX).collect();
        bar.inc(some.len() as u64);
        sent = send(&client, terms.clone(), some, &mut report).await;
        if report.refused.len() >= REFUSED_MAX && lines.peek().is_some() {
            sent = Err(input
                .failed(&format!("{} rows were rejected, so the remaining rows were not sent", report.refused.len())));
        }
    }
    bar.finish_and_clear();

    // What was done is told also where the import broke off.
    report.refused.sort_by_key(|row| row.line);
    show(&report, &input.name, out);
    if sent.is_err() || !report.refused.is_empty() {
        out.next("fix the reported problems and run the command again; no customer is created twice");
    }
    sent.map(|()| if report.refused.is_empty() { Exit::Ok } else { Exit::Failed })
}

fn lines(input: &Input) -> Result<Lines<Row>, Error> {
    if input.first_letter() == Some(b'{') {
        let lines = (1..).zip(input.text()?.split(b'\n').map_while(Result::ok));
        let lines = lines.filter(|(_, text)| !text.trim_ascii().is_empty());
        return Ok(Box::new(
            lines.map(|(line, text)| (line, serde_json::from_slice(&text).map_err(|why| why.to_string()))),
        ));
    }
    csv_lines(input, &COLUMNS)
}

/// The rows of a CSV file that has the column `customer`, which is the first of `columns`, and any of the others.
pub fn csv_lines<R: DeserializeOwned>(input: &Input, columns: &[&str]) -> Result<Lines<R>, Error> {
    // Every row ends with a line feed, so the reader then stands in the line after it. A carriage return is trimmed.
    let mut form = csv::ReaderBuilder::new();
    form.trim(csv::Trim::All).flexible(true).terminator(csv::Terminator::Any(b'\n'));
    let mut reader = form.from_reader(input.text()?.chain(&b"\n"[..]));
    let header = reader.headers().map_err(|error| input.failed(&error))?.clone();
    if !header.iter().any(|name| name == "customer") || header.iter().any(|name| !columns.contains(&name)) {
        let (found, known) = (Vec::from_iter(&header).join(", "), columns[1..].join(", "));
        return Err(input.failed(&format!(
            "the CSV header [{found:.200}] is not valid; it must include the column `customer`, and may also include \
             only these columns: {known}"
        )));
    }
    let mut records = reader.into_records();
    let numbered = std::iter::from_fn(move || Some((records.next()?, records.reader().position().line() - 1)));
    let numbered = numbered.filter(|(record, _)| !record.as_ref().is_ok_and(|own| own.iter().all(str::is_empty)));
    Ok(Box::new(numbered.map(move |(record, line)| {
        let row = record.map_err(|why| why.to_string()).and_then(|record| match record.len() == header.len() {
            true => record.deserialize(Some(&header)).map_err(|why| why.to_string()),
            false => Err(format!(
                "the row has {} cells, but the header has {}; check the commas and quotes",
                record.len(),
                header.len()
            )),
        });
        (line, row)
    })))
}

async fn send(
    client: &Client,
    mut request: ImportRequest,
    lines: Vec<Line>,
    report: &mut ImportReport,
) -> Result<(), Error> {
    let mut numbers = Vec::new();
    for (line, row) in lines {
        match row {
            Ok(Row { customer, since, contract, catalogue }) => {
                let [since, contract, catalogue] = [since, contract, catalogue].map(Option::unwrap_or_default);
                request.rows.push(CustomerRow { customer, since, contract, catalogue });
                numbers.push(line);
            }
            Err(detail) => {
                let reason = Reason::InvalidValue.code();
                report.refused.push(RefusedRow { line, customer: String::new(), reason, detail });
            }
        }
    }

    for (line, own) in numbers.into_iter().zip(client.import(request).await?.customers) {
        match own.refusal {
            Some(why) => {
                report.refused.push(RefusedRow { line, customer: own.customer, reason: why.reason, detail: why.detail })
            }
            None if own.verdict == "created" => report.created += 1,
            None => report.same += 1,
        }
    }
    Ok(())
}

fn show(report: &ImportReport, file: &str, out: &Out) {
    if out.is_json() {
        return out.json(report);
    }
    let ImportReport { created, same, refused } = report;
    for RefusedRow { line, reason, detail, .. } in refused.iter().take(SHOWN_MAX) {
        out.warn(&format!("{file}:{line}: {reason}: {detail}"));
    }
    if refused.len() > SHOWN_MAX {
        out.warn(&format!("and {} more; use -o json to list them all", refused.len() - SHOWN_MAX));
    }
    out.line(&format!("{} created, {same} the same, {} refused", count(*created, "customer"), refused.len()));
}
