//! The verbs of `books`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_render::books::reports::Books;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AccountStatementRequest, GetLocksRequest, LockMonthRequest, ReconciliationReport};
use serde_json::json;

use super::invoices::{self, InvoiceFiles};
use super::journal::{self, JournalArguments, period_in};
use super::tables::{self, ReportTable};
use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `books`.
#[derive(Subcommand, Clone, Debug)]
#[non_exhaustive]
pub enum BooksCommand {
    /// Show what is still open in a month, and reconcile its balances. Changes nothing. Exits with 2 if a balance does
    /// not reconcile
    #[command(visible_alias = "close")]
    Reconcile(ReportArguments),
    /// Show billed, earned, deferred and not yet invoiced revenue by month and service, and the recurring revenue at
    /// each month's end
    Revenue(ReportArguments),
    /// Show in which months the revenue that is deferred at the end of a period will be earned
    Deferred(ReportArguments),
    /// Show taxable amounts and tax by rate, jurisdiction and treatment
    Tax(TaxArguments),
    /// Show the sales under reverse charge by the buyer's tax ID
    ReverseCharge(TaxArguments),
    /// List the items that were open on a past day, or at the end of a period
    Receivables(ReportArguments),
    /// List the invoices and credit notes that are dated in a period, or print all of them into a folder
    Invoices {
        #[command(flatten)]
        report: ReportArguments,
        #[command(flatten)]
        files: InvoiceFiles,
    },
    /// Show a payer's statement of account, or write it as a PDF
    Statement {
        #[command(flatten)]
        report: ReportArguments,
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
        /// Payer ID. Defaults to the customer
        #[arg(long, value_name = "ACCOUNT")]
        payer: Option<AccountId>,
        /// PDF file to write
        #[arg(long, value_name = "FILE", conflicts_with = "csv")]
        out: Option<PathBuf>,
    },
    /// Export the journal of a period for an ERP, with your own account numbers
    Journal(Box<JournalArguments>),
    /// Lock a month that has ended, and all earlier months. Later corrections fall into the first open month
    Lock {
        /// Last month to lock, such as 2026-12
        month: CycleId,
        /// Confirm that the lock cannot be removed
        #[arg(long)]
        confirm: bool,
        /// Lock the month although billing cycles that ended in it are not closed
        #[arg(long)]
        force: bool,
    },
    /// List the locks
    Locks,
}

/// The arguments of every report.
#[derive(Args, Clone, Debug)]
pub struct ReportArguments {
    /// Year, quarter, month, day or range, such as 2026, 2026-Q4, 2026-12, 2026-12-31 or 2026-07..2027-06
    #[arg(value_parser = period_in)]
    period: String,
    /// Print CSV
    #[arg(long)]
    csv: bool,
}

/// The arguments of a tax report.
#[derive(Args, Clone, Debug)]
pub struct TaxArguments {
    #[command(flatten)]
    report: ReportArguments,
    /// Tax point: the invoice's date, or the last day of the billing cycle if that is earlier
    #[arg(long, value_parser = ["invoice", "service"], default_value = "invoice")]
    basis: String,
}

/// Runs a verb of `books`.
pub async fn run(command: BooksCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let books = async |report: &ReportArguments| Books::of(&client, &report.period).await;
    match command {
        BooksCommand::Reconcile(report) => {
            return reconcile(books(&report).await?.reconciliation().await?, &report, out);
        }
        BooksCommand::Revenue(report) => {
            let revenue = books(&report).await?.revenue().await?;
            tables::revenue(&revenue, !report.csv).show(&revenue, report.csv, out)?;
        }
        BooksCommand::Deferred(report) => {
            let schedule = books(&report).await?.deferred_revenue().await?;
            tables::deferred(&schedule).show(&schedule, report.csv, out)?;
        }
        BooksCommand::Tax(TaxArguments { report, basis }) => {
            let tax = books(&report).await?.tax(&basis).await?;
            tables::tax(&tax).show(&tax, report.csv, out)?;
        }
        BooksCommand::ReverseCharge(TaxArguments { report, basis }) => {
            let sales = books(&report).await?.reverse_charge(&basis).await?;
            tables::reverse_charge(&sales).show(&sales, report.csv, out)?;
        }
        BooksCommand::Receivables(report) => {
            let items = books(&report).await?.receivables().await?;
            tables::receivables(&items).show(&items, report.csv, out)?;
            for total in items.totals.iter().filter(|_| !report.csv && !out.is_json()) {
                let (currency, day) = (&total.currency, &items.day);
                out.line(&format!(
                    "{currency} on {day}: {} open, {} overdue, {} unapplied, balance {}",
                    total.open, total.overdue, total.unapplied, total.balance
                ));
            }
        }
        BooksCommand::Invoices { report, files } => {
            let register = books(&report).await?.invoices().await?;
            match &files.out {
                Some(folder) => return invoices::print_all(&client, &register, (folder, &files.format), out).await,
                None => tables::invoices(&register).show(&register, report.csv, out)?,
            }
        }
        BooksCommand::Statement { report, customer, payer, out: path } => {
            let mut request = AccountStatementRequest::default();
            (request.customer, request.period) = (customer.to_string(), report.period);
            request.payer = payer.unwrap_or(customer).to_string();
            statement(&client, request, (report.csv, path), out).await?;
        }
        BooksCommand::Journal(arguments) => journal::export(&client, *arguments, out).await?,
        BooksCommand::Lock { month, confirm: false, .. } => {
            return Err(Error::invalid(format!(
                "a lock cannot be removed; check 'reckoner books reconcile {month}', and repeat the command with --confirm"
            )));
        }
        BooksCommand::Lock { month, force, .. } => {
            let mut request = LockMonthRequest::default();
            (request.month, request.force) = (month.to_string(), force);
            show_locks(&client.lock_month(request).await?.locks, out);
        }
        BooksCommand::Locks => show_locks(&client.period_locks(GetLocksRequest::default()).await?.locks, out),
    }
    Ok(Exit::Ok)
}

fn reconcile(report: ReconciliationReport, arguments: &ReportArguments, out: &Out) -> Result<Exit, Error> {
    tables::balances(&report).show(&report, arguments.csv, out)?;
    if !arguments.csv && !out.is_json() {
        for task in &report.tasks {
            let customers = task.customers.join(", ");
            let facts = [task.kind.clone(), task.count.to_string(), customers];
            let shown = facts.iter().map(String::as_str).filter(|fact| !["", "0"].contains(fact));
            out.paragraph(&Vec::from_iter(shown), &task.text);
        }
        out.line(&format!("{} is {}", arguments.period, if report.is_locked { "locked" } else { "not locked" }));
    }
    if report.balances.iter().any(|row| row.difference.parse() != Ok(Money::ZERO)) {
        out.warn("a balance does not reconcile; report this as a bug");
        return Ok(Exit::Differences);
    }
    Ok(Exit::Ok)
}

async fn statement(
    client: &Client,
    request: AccountStatementRequest,
    (csv, path): (bool, Option<PathBuf>),
    out: &Out,
) -> Result<(), Error> {
    let Some(path) = path else {
        let statement = client.account_statement(request).await?;
        return ReportTable::show(tables::statement(&statement), &statement, csv, out);
    };
    if path.extension().is_none_or(|ending| !ending.eq_ignore_ascii_case("pdf")) {
        return Err(Error::invalid(format!("{} does not end in .pdf; for a table, use --csv", path.display())));
    }
    journal::write_file(&path, &client.print_account_statement(request).await?, out)
}

fn show_locks(locks: &[reckoner_sdk::proto::PeriodLock], out: &Out) {
    let rows =
        Vec::from_iter(locks.iter().map(|lock| vec![lock.month.clone(), Timestamp(lock.locked_at_ns).to_string()]));
    if out.is_json() {
        out.json(
            &json!({ "locks": Vec::from_iter(rows.iter().map(|row| json!({ "month": row[0], "locked_at": row[1] }))) }),
        );
    } else if rows.is_empty() {
        out.line("no month is locked");
    } else {
        out.table(&["locked through", "since"], &[], rows);
    }
}
