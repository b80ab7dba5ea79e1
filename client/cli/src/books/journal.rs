//! `books journal`: the journal of a period for an ERP.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use clap::Args;
use reckoner_files::journal_tables::{account_mapping, exchange_rates};
use reckoner_files::reference_rates::ConvertedJournal;
use reckoner_files::table::options::TableOptions;
use reckoner_render::books::period::DayRange;
use reckoner_render::books::reports::Books;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ErpJournalRequest;
use reckoner_sdk::task::Offload;
use serde_json::json;

use crate::output::Out;

/// Arguments of `books journal`.
#[derive(Args, Clone, Debug)]
pub struct JournalArguments {
    /// Year, quarter, month, day or range, such as 2026-12
    #[arg(value_parser = period_in)]
    period: String,
    /// Table with the columns `account` and `number`, which maps Reckoner's accounts to yours. A row also covers the
    /// accounts below its own
    #[arg(long, value_name = "FILE")]
    accounts: Option<PathBuf>,
    /// Output format of the journal
    #[arg(long = "as", value_parser = ["csv", "hledger", "beancount"], default_value = "csv")]
    dialect: String,
    /// Whether the journal lists each transaction or daily totals
    #[arg(long, value_parser = ["payer", "total"], default_value = "payer")]
    by: String,
    /// Whether revenue is booked by service period, with deferrals and accruals, or on the invoice's date
    #[arg(long, value_parser = ["earned", "billed"], default_value = "earned")]
    revenue: String,
    /// Convert all amounts to this currency
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// Table with the columns `day`, `currency` and `rate`: the value of one unit of that currency in --currency. Or
    /// the reference rates of the European Central Bank, as CSV or ZIP
    #[arg(long, value_name = "FILE", requires = "currency")]
    rates: Option<PathBuf>,
    /// Export only the postings in this currency
    #[arg(long, value_name = "CODE")]
    only_currency: Option<String>,
    /// File to write the journal to. Defaults to standard output
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Read exchange rates with a decimal comma, such as 0,92
    #[arg(long)]
    decimal_comma: bool,
    #[command(flatten)]
    table: TableOptions,
}

pub(super) fn period_in(text: &str) -> Result<String, Error> {
    text.parse::<DayRange>().map(|_| text.to_owned())
}

pub async fn export(client: &Client, arguments: JournalArguments, out: &Out) -> Result<(), Error> {
    let mut request = ErpJournalRequest::default();
    (request.format, request.by, request.revenue) = (arguments.dialect, arguments.by, arguments.revenue);
    [request.currency, request.only_currency] =
        [arguments.currency, arguments.only_currency].map(Option::unwrap_or_default);
    if let Some(path) = &arguments.accounts {
        request.accounts = account_mapping(path, &arguments.table)?;
    }
    if let Some(path) = &arguments.rates {
        let first_day = arguments.period.parse::<DayRange>()?.first;
        let journal = ConvertedJournal { currency: &request.currency, first_day };
        request.rates = exchange_rates(path, (&arguments.table, arguments.decimal_comma), journal)?;
    }

    let books = Books::of(client, &arguments.period).await?;
    let text = books.journal(&request, &Offload::in_place()).await?;
    if !books.is_locked() {
        out.warn(&format!("{} is not locked, so its journal can still change", arguments.period));
    }
    match arguments.out {
        Some(path) => write_file(&path, text.as_bytes(), out)?,
        None if out.is_json() => out.json(&json!({ "period": arguments.period, "journal": text })),
        None => match io::stdout().write_all(text.as_bytes()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                return Err(Error::invalid(format!("cannot write the journal: {error}")));
            }
            _ => {}
        },
    }
    Ok(())
}

pub fn write_file(path: &Path, bytes: &[u8], out: &Out) -> Result<(), Error> {
    let name = path.display().to_string();
    std::fs::write(path, bytes).map_err(|error| Error::invalid(format!("cannot write {name}: {error}")))?;
    match out.is_json() {
        true => out.json(&json!({ "out": name })),
        false => out.say(&format!("wrote {name}")),
    }
    Ok(())
}
