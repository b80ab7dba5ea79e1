//! `receivables`: open invoices, ageing and revenue over all customers.

use std::collections::BTreeSet;
use std::io::Write as _;

use clap::{Args, Subcommand};
use reckoner_core::base::time::CycleId;
use reckoner_render::export::table::defused;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    AgeingReport, AgeingRequest, CurrencyRevenue, ListOpenInvoicesRequest, OpenInvoice, RevenueReport, RevenueRequest,
};

use crate::output::{Out, count};
use crate::{Exit, Globals};

/// The most that the cluster returns at once.
const PAGE_INVOICES: u32 = 10_000;

/// The verbs of `receivables`.
#[derive(Subcommand, Clone, Debug)]
pub enum ReceivablesCommand {
    /// List the open invoices of all customers, earliest due date first
    List(InvoiceFilter),
    /// Sum up the open invoices by how long they are overdue, and list the largest debtors
    #[command(visible_alias = "aging")]
    Ageing {
        /// Number of debtors to list for each currency, up to 1,000
        #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
        top: u32,
        /// Print CSV, with a row for the total and for each listed debtor
        #[arg(long)]
        csv: bool,
    },
    /// Show the billed revenue of each month by service, and the monthly recurring revenue
    Revenue {
        /// First month, such as 2026-01. Defaults to eleven months before the last
        #[arg(long, value_name = "MONTH")]
        from: Option<CycleId>,
        /// Last month, which is included. Defaults to the current month
        #[arg(long, value_name = "MONTH")]
        until: Option<CycleId>,
        /// Print CSV, with a row for each month and service
        #[arg(long)]
        csv: bool,
    },
}

/// Arguments of `receivables list`.
#[derive(Args, Clone, Debug)]
pub struct InvoiceFilter {
    /// List only invoices that are past their due date and not disputed
    #[arg(long, conflicts_with = "disputed")]
    overdue: bool,
    /// List only disputed invoices
    #[arg(long)]
    disputed: bool,
    /// List only invoices that are at least this many days past their due date
    #[arg(long, value_name = "DAYS", default_value_t = 0)]
    min_days: u32,
    /// List only invoices in this currency
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// Number of invoices to list. Defaults to 100, or to all with --csv
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
    /// Print CSV
    #[arg(long)]
    csv: bool,
}

/// Runs a verb of `receivables`.
pub async fn run(command: ReceivablesCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        ReceivablesCommand::List(filter) => list(&client, filter, out).await?,
        ReceivablesCommand::Ageing { top, csv } => {
            let report = client.ageing(AgeingRequest { top }).await?;
            if csv { print_csv(ageing_rows(report))? } else { show_ageing(&report, out) }
        }
        ReceivablesCommand::Revenue { from, until, csv } => {
            let [from, until] = [from, until].map(|month| month.map(|own| own.to_string()).unwrap_or_default());
            let report = client.revenue(RevenueRequest { from, until }).await?;
            if csv {
                print_csv(revenue_rows(&report))?
            } else {
                show_revenue(&report, out)
            }
            if report.unreadable_bills > 0 {
                let bills = count(report.unreadable_bills as usize, "bill");
                out.warn(&format!("the amounts lack {bills} that cannot be read; check 'reckoner cluster status'"));
                return Ok(Exit::Degraded);
            }
        }
    }
    Ok(Exit::Ok)
}

async fn list(client: &Client, filter: InvoiceFilter, out: &Out) -> Result<(), Error> {
    let InvoiceFilter { overdue, disputed, min_days, currency, limit, csv } = filter;
    let state = if overdue {
        "overdue"
    } else if disputed {
        "disputed"
    } else {
        ""
    }
    .to_owned();
    let (currency, limit) = (currency.unwrap_or_default(), limit.unwrap_or(if csv { u32::MAX } else { 100 }));
    let mut request = ListOpenInvoicesRequest { state, min_days_overdue: min_days, currency, ..Default::default() };
    let mut invoices = Vec::new();
    let total = loop {
        request.page_size = (limit - invoices.len() as u32).min(PAGE_INVOICES);
        let page = client.list_open_invoices(request.clone()).await?;
        invoices.extend(page.invoices);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || invoices.len() >= limit as usize {
            break page.total;
        }
    };

    if csv {
        let header = "customer,payer,name,bill,invoice_number,kind,currency,amount,open,issued,due,days_overdue,state";
        let row = |OpenInvoice {
                       customer,
                       payer,
                       name,
                       number,
                       invoice_number,
                       kind,
                       currency,
                       amount,
                       open,
                       issued,
                       due,
                       days_overdue,
                       state,
                   }| {
            let texts = [customer, payer, name, number, invoice_number].map(|own| defused(&own));
            texts
                .into_iter()
                .chain([kind, currency, amount, open, issued, due, days_overdue.to_string(), state])
                .collect()
        };
        return print_csv(
            std::iter::once(header.split(',').map(str::to_owned).collect()).chain(invoices.into_iter().map(row)),
        );
    }
    if out.is_json() {
        out.json(&serde_json::json!({ "invoices": invoices, "total": total }));
        return Ok(());
    }
    if invoices.is_empty() {
        out.line("no open invoices");
        return Ok(());
    }
    let row = |own: &OpenInvoice| {
        let number = if own.invoice_number.is_empty() { &own.number } else { &own.invoice_number };
        let open = format!("{} {}", own.open, own.currency);
        vec![
            number.clone(),
            own.payer.clone(),
            open,
            own.due.clone(),
            own.days_overdue.to_string(),
            own.state.clone(),
            own.name.clone(),
        ]
    };
    out.table(
        &["invoice", "payer", "open", "due", "days overdue", "state", "name"],
        &[2, 4],
        invoices.iter().map(row).collect(),
    );
    if total > invoices.len() as u64 {
        out.say(&format!("these are the first {} of {total} invoices; for more, use --limit or --csv", invoices.len()));
    }
    Ok(())
}

fn show_ageing(report: &AgeingReport, out: &Out) {
    if out.is_json() {
        return out.json(report);
    }
    if report.currencies.is_empty() {
        out.line("no open invoices");
    }
    for own in &report.currencies {
        out.line(&format!(
            "{}: {} open in {}, {} overdue, {} disputed, {} unapplied",
            own.currency,
            own.open,
            count(own.invoices as usize, "invoice"),
            own.overdue,
            own.disputed,
            own.unapplied
        ));
        let bands = own.bands.iter().map(|band| band.name.as_str());
        let header: Vec<&str> = ["payer", "open"].into_iter().chain(bands).chain(["dunning", "name"]).collect();
        let all =
            ["(all)".to_owned(), own.open.clone()].into_iter().chain(own.bands.iter().map(|band| band.amount.clone()));
        let debtors = own
            .debtors
            .iter()
            .cloned()
            .map(|own| [vec![own.payer, own.open], own.bands, vec![own.dunning_level, own.name]].concat());
        out.table(&header, &[1, 2, 3, 4, 5, 6], std::iter::once(all.collect()).chain(debtors).collect());
    }
}

fn ageing_rows(report: AgeingReport) -> impl Iterator<Item = Vec<String>> {
    let header = "currency,payer,name,open,overdue,current,days_1_30,days_31_60,days_61_90,days_over_90";
    let mut rows = vec![header.split(',').map(str::to_owned).collect::<Vec<_>>()];
    for own in report.currencies {
        let all = [own.currency.clone(), "(all)".to_owned(), String::new(), own.open, own.overdue];
        rows.push(all.into_iter().chain(own.bands.into_iter().map(|band| band.amount)).collect());
        rows.extend(own.debtors.into_iter().map(|debtor| {
            let start =
                [own.currency.clone(), defused(&debtor.payer), defused(&debtor.name), debtor.open, debtor.overdue];
            start.into_iter().chain(debtor.bands).collect()
        }));
    }
    rows.into_iter()
}

fn show_revenue(report: &RevenueReport, out: &Out) {
    if out.is_json() {
        return out.json(report);
    }
    if report.currencies.is_empty() {
        out.line("nothing was billed for these months");
    }
    for CurrencyRevenue { currency, months } in &report.currencies {
        let services: BTreeSet<&str> =
            months.iter().flat_map(|own| &own.services).map(|own| own.service.as_str()).collect();
        let names = services.iter().map(|own| if own.is_empty() { "(other)" } else { own });
        let header: Vec<&str> = ["month", "revenue", "recurring"].into_iter().chain(names).collect();
        let rows = months.iter().map(|month| {
            let of_service = |name: &&str| {
                month
                    .services
                    .iter()
                    .find(|own| own.service == *name)
                    .map(|own| own.revenue.clone())
                    .unwrap_or_default()
            };
            [&month.month, &month.revenue, &month.recurring]
                .into_iter()
                .cloned()
                .chain(services.iter().map(of_service))
                .collect()
        });
        out.line(&format!("{currency}, without tax"));
        out.table(&header, &Vec::from_iter(1..header.len()), rows.collect());
    }
}

fn revenue_rows(report: &RevenueReport) -> impl Iterator<Item = Vec<String>> {
    let mut rows = vec![["month", "currency", "service", "revenue", "recurring"].map(str::to_owned).into()];
    for CurrencyRevenue { currency, months } in &report.currencies {
        for month in months {
            rows.extend(month.services.iter().map(|own| {
                vec![
                    month.month.clone(),
                    currency.clone(),
                    defused(&own.service),
                    own.revenue.clone(),
                    own.recurring.clone(),
                ]
            }));
        }
    }
    rows.into_iter()
}

pub(crate) fn print_csv(mut rows: impl Iterator<Item = Vec<String>>) -> Result<(), Error> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    rows.try_for_each(|row| writer.write_record(row)).map_err(|error| Error::invalid(error.to_string()))?;
    match writer.flush().and_then(|()| std::io::stdout().write_all(writer.get_ref())) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            Err(Error::invalid(format!("cannot write the CSV: {error}")))
        }
        _ => Ok(()),
    }
}
