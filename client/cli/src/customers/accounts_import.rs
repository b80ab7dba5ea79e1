//! `accounts import`: customers of one account each from a file of rows, CSV or JSON lines.

use std::io::BufRead as _;
use std::path::PathBuf;

use clap::Args;
use reckoner_core::account::document::Grace;
use reckoner_core::base::id::CatalogueName;
use reckoner_core::base::refusal::Reason;
use reckoner_files::customer_rows::{self, ImportOptions, Line};
use reckoner_files::documents::standard::{self, IMPORT_ROWS_MAX};
use reckoner_files::documents::{expand, load};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateCustomerRequest, ImportCustomersRequest};
use reckoner_sdk::wire::profiles::IMPORT_BYTES_MAX;
use serde::Serialize;

use crate::advice::{error_without_options, without_options};
use crate::output::{Out, count};
use crate::{Exit, Globals};

/// Refused rows that are shown to people; `-o json` has all.
const SHOWN_MAX: usize = 20;

/// An import ends after so many refused rows: something is wrong with the file as a whole.
const REFUSED_MAX: usize = 10_000;

/// Arguments of `accounts import`.
#[derive(Args, Clone, Debug)]
#[command(mut_arg("zone", |zone| zone.hide(true)))]
pub struct CustomerImportArguments {
    /// CSV, .xlsx, Parquet or JSON Lines file with the field `customer`, and optionally `since`, `plan`, `seats`,
    /// `contract`, `catalogue`, `wave`, `zone`, `day`, `at_once`, `trial_until` and the fields of a profile. Pass `-`
    /// to read standard input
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
    #[command(flatten)]
    pub read: ImportOptions,
}

/// What `accounts import -o json` prints.
#[derive(Default, Serialize)]
pub(super) struct ImportReport {
    pub created: usize,
    same: usize,
    pub refused: Vec<RefusedRow>,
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
    import(arguments, None, globals, out, |report, file| match out.is_json() {
        true => out.json(&report),
        false => report.show(file, out),
    })
    .await
}

/// `show` gets the report and the file's name, even if the import breaks off. A caller without options for tables
/// passes `next_step`, which replaces the advice to use one.
pub(super) async fn import(
    arguments: &CustomerImportArguments,
    next_step: Option<&str>,
    globals: &Globals,
    out: &Out,
    show: impl FnOnce(ImportReport, &str),
) -> Result<Exit, Error> {
    let sources = expand(&arguments.contracts)?.iter().map(|file| load(file)).collect::<Result<Vec<_>, _>>()?;
    if let Err(findings) = standard::read_all(&sources) {
        out.findings(&findings);
        return Ok(Exit::Failed);
    }
    let terms = ImportCustomersRequest {
        catalogue: arguments.catalogue.as_ref().map(ToString::to_string).unwrap_or_default(),
        since: arguments.since.clone().unwrap_or_default(),
        close: arguments.close.clone(),
        grace: arguments.grace.to_string(),
        contracts: sources.iter().map(|source| source.text.clone()).collect(),
        rows: Vec::new(),
    };

    if arguments.read.table.zone.is_some() {
        return Err(Error::invalid(
            "--zone does not set the time zone of imported customers; use a column `zone`, or --set zone=ZONE",
        ));
    }

    // The file goes call by call, so that its size does not matter.
    let advise = |message: &str| next_step.map_or_else(|| message.to_owned(), |next| without_options(message, next));
    let failed = |error: Error| next_step.into_iter().fold(error, error_without_options);
    let input = arguments.read.open(&arguments.file).map_err(failed)?;
    let total = input.text()?.split(b'\n').try_fold(0, |lines, line| line.map(|_| lines + 1));
    let total = total.map_err(|error| input.failed(&error))?;
    let mut notes = input.notes.clone();
    let lines = customer_rows::customers(&input, &arguments.read, &mut notes).map_err(failed)?;
    let mut lines = lines.map(|(line, row)| (line, row.map_err(|why| advise(&why)))).peekable();
    notes.iter().for_each(|note| out.warn(&advise(note)));
    let (client, mut report) = (globals.connect().await?, ImportReport::default());
    let bar = out.progress(total, "rows");
    let mut sent = Ok(());
    while lines.peek().is_some() && sent.is_ok() {
        let some = next_lines(&mut lines);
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
    let exit = if report.refused.is_empty() { Exit::Ok } else { Exit::Failed };
    show(report, &input.name);
    if sent.is_err() || exit == Exit::Failed {
        out.next("fix the reported problems and run the command again; no customer is created twice");
    }
    sent.map(|()| exit)
}

/// The lines for one request. It stops at half the size limit, which leaves room for the last row.
fn next_lines(lines: &mut impl Iterator<Item = Line<CreateCustomerRequest>>) -> Vec<Line<CreateCustomerRequest>> {
    let (mut some, mut bytes) = (Vec::new(), 0);
    while some.len() < IMPORT_ROWS_MAX
        && bytes < IMPORT_BYTES_MAX / 2
        && let Some(line) = lines.next()
    {
        bytes += line.1.as_ref().map_or(0, prost::Message::encoded_len);
        some.push(line);
    }
    some
}

async fn send(
    client: &Client,
    mut request: ImportCustomersRequest,
    lines: Vec<Line<CreateCustomerRequest>>,
    report: &mut ImportReport,
) -> Result<(), Error> {
    let mut numbers = Vec::new();
    for (line, row) in lines {
        match row {
            Ok(row) => {
                request.rows.push(row);
                numbers.push(line);
            }
            Err(detail) => {
                let reason = Reason::InvalidValue.code();
                report.refused.push(RefusedRow { line, customer: String::new(), reason, detail });
            }
        }
    }

    for (line, own) in numbers.into_iter().zip(client.import_customers(request).await?.customers) {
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

impl ImportReport {
    pub fn show(&self, file: &str, out: &Out) {
        let ImportReport { created, same, refused } = self;
        for RefusedRow { line, reason, detail, .. } in refused.iter().take(SHOWN_MAX) {
            out.warn(&format!("{file}:{line}: {reason}: {detail}"));
        }
        if refused.len() > SHOWN_MAX {
            out.warn(&format!("and {} more; use -o json to list them all", refused.len() - SHOWN_MAX));
        }
        out.line(&format!("{} created, {same} the same, {} refused", count(*created, "customer"), refused.len()));
    }
}
