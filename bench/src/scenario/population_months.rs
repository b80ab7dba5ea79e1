//! Measures what months in the life of a customer base cost one node: the closes, the reports over all customers and an
//! export, with memory and disk. A sample of the first bills is compared with plain arithmetic.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::SLOTS;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_render::books::reports::Books;
use reckoner_render::export::by_slot::read_slots;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::files::Layout;
use reckoner_render::export::run::Selection;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{
    CreateCustomerRequest, ErpJournalRequest, ImportCustomersRequest, SummaryRequest, TotalEffectRequest,
};
use reckoner_sdk::task::Offload;
use reckoner_server::local;

use super::bill_run::{Probe, bytes_in, parts};
use super::closes::close_all;
use super::ingest::apply;
use super::population::{ACCOUNTS_A_PRODUCER, FIRST, Population, TAX_PERCENT, quantities};
use super::sales_tax::{SalesTax, location};
use crate::nodes::Process;
use crate::process;

/// Bills of the first month that are checked.
const SAMPLE: u32 = 60;

const NUMBERING: &str = "issuer: { name: Example Inc., numbering: { invoices: { pattern: \"{year}-{n}\" } } }\n";

#[derive(Clone, Debug, Args)]
pub struct Options {
    #[arg(value_enum)]
    pub population: Population,
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..))]
    pub customers: u32,
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=11))]
    pub months: u32,
    /// In the last month, also measure a dry run, a summary, the effect of a price change and a FOCUS export
    #[arg(long)]
    pub reports: bool,
    /// After the last close, also measure the accounting reports and the journals of all months
    #[arg(long)]
    pub books: bool,
    /// Send usage during each close, and report how long it waits
    #[arg(long)]
    pub probe: bool,
    /// After the import, change the tax rate of all customers to this percentage
    #[arg(long, value_name = "PERCENT")]
    pub tax_change: Option<u8>,
    /// Give the bills invoice numbers from one series
    #[arg(long)]
    pub numbering: bool,
    /// Give each customer a profile with a name, an e-mail address and a postal address
    #[arg(long)]
    pub profiles: bool,
    /// Give each customer a US address and four taxes, in place of the 20% tax
    #[arg(long, value_enum, value_name = "RATES", conflicts_with = "tax_change")]
    pub sales_tax: Option<SalesTax>,
}

/// One node with its customers.
struct CustomerBase {
    population: Population,
    customers: u32,
    sales_tax: Option<SalesTax>,
    node: Process,
    client: Client,
}

/// Prints a line for each step.
pub async fn run(options: &Options) -> Result<()> {
    let Options { population, customers, months, reports, probe, tax_change, numbering, profiles, sales_tax, books } =
        options.clone();
    let folder = tempfile::tempdir()?;
    let node = Process::start(folder.path().join("node"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
    let base =
        CustomerBase { population, customers, sales_tax, node, client: client.with_deadline(Duration::from_secs(120)) };
    let issuer =
        [if numbering { NUMBERING } else { "" }, if books { "terms: [{ name: standard }]\n" } else { "" }].concat();
    let catalogue = population.catalogue(population.cents()).replacen("meters:", &format!("{issuer}meters:"), 1);
    let rates = sales_tax.map(SalesTax::document).transpose()?.unwrap_or_default();
    apply(&base.client, "catalogue", catalogue.clone() + &rates).await?;
    println!("{population:?}, {customers} customers · {}", process::machine());
    let header = ["wall s", "node µs", "client µs", "MiB now", "MiB peak"];
    println!("{:<18}{}", "step", header.map(|name| format!("{name:>11}")).concat());

    base.step("import", base.import(profiles)).await?;
    let tax_percent = tax_change.map_or(TAX_PERCENT, i128::from);
    if tax_change.is_some() {
        let documents = catalogue + &population.tax_change(tax_percent);
        base.step("tax change", apply(&base.client, "tax", documents)).await?;
    }
    let mut cycle: CycleId = FIRST.parse()?;
    for month in 1..=months {
        let has_reports = reports && month == months;
        base.step(&format!("usage {cycle}"), base.push(cycle, month, false)).await?;
        if has_reports {
            base.step("dry run", base.summary(cycle, true)).await?;
        }
        let key = if population == Population::Saas { saas_series } else { cloud_series };
        let probe = probe.then(|| Probe::start_on(&base.client, "close", (customers, key, 0), cycle.next()));
        let probe = futures::future::OptionFuture::from(probe).await.transpose()?;
        base.step(&format!("close {cycle}"), async { close_all(&base.client, cycle, customers).await.map(drop) })
            .await?;
        if let Some(probe) = probe {
            println!("  usage waited meanwhile: {}", probe.end().await?);
        }
        if month == 1 {
            base.check_first_bills(cycle, tax_percent).await?;
        }
        if has_reports {
            base.step("summary", base.summary(cycle, false)).await?;
            base.step("price change", base.effect(cycle)).await?;
            base.step("FOCUS export", base.export(cycle)).await?;
        }
        if books && month == months {
            base.books(cycle).await?;
        }
        base.push(cycle, month, true).await?;
        cycle = cycle.next();
    }
    let bytes = bytes_in(&base.node.folder.join("bills"))? / u64::from(customers) / u64::from(months);
    println!("  {bytes} bytes on disk for each customer and month, corrections included");
    Ok(())
}

impl CustomerBase {
    /// Prints the CPU time of the node and of this process for each customer.
    async fn step(&self, name: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
        let seconds = || [self.node.pid(), std::process::id()].map(|pid| process::cpu_seconds(pid).unwrap_or(0.0));
        let (begun, before) = (Instant::now(), seconds());
        work.await?;
        let (wall, after) = (begun.elapsed().as_secs_f64(), seconds());
        let [node, client] = [0, 1].map(|at| (after[at] - before[at]) * 1e6 / f64::from(self.customers));
        let (now, peak) =
            (self.node.memory_bytes()? >> 20, process::peak_rss_bytes(self.node.pid()).unwrap_or(0) >> 20);
        println!("{name:<18}{wall:>11.1}{node:>11.1}{client:>11.1}{now:>11}{peak:>11}");
        Ok(())
    }

    async fn import(&self, profiles: bool) -> Result<()> {
        let profile = |number: u32| CreateCustomerRequest {
            name: format!("Customer {number} Ltd"),
            email: format!("billing@c{number}.example"),
            address: vec![format!("{number} Main Street"), "Springfield".to_owned()],
            country: "US".to_owned(),
            ..CreateCustomerRequest::default()
        };
        let row = |number: u32| CreateCustomerRequest {
            customer: format!("c{number}"),
            contract: self.population.contract_of(number).to_owned(),
            ..if profiles { profile(number) } else { CreateCustomerRequest::default() }
        };
        let row = |number: u32| {
            let mut row = row(number);
            if self.sales_tax.is_some() {
                row.country = "US".to_owned();
                [row.state, row.postal_code, row.city] = location(number);
            }
            row
        };
        let call = |some: std::ops::Range<u32>| async move {
            let (catalogue, close, since) = ("list".to_owned(), "manual".to_owned(), format!("{FIRST}-01"));
            let population = self.population;
            let contracts =
                if self.sales_tax.is_some() { population.contracts_without_tax() } else { population.contracts() };
            let rows = some.map(row).collect();
            let request = ImportCustomersRequest { catalogue, close, since, contracts, rows, ..Default::default() };
            let reply = self.client.import_customers(request).await?;
            ensure!(reply.refused == 0, "{:?}", reply.customers.iter().find(|own| own.refusal.is_some()));
            Ok(())
        };
        stream::iter(parts(0..self.customers, IMPORT_ROWS_MAX)).map(call).buffered(2).try_collect().await
    }

    /// Sends a month's usage, or the part of it that comes after the close.
    async fn push(&self, cycle: CycleId, month: u32, is_late: bool) -> Result<()> {
        let usage = |number: u32| (number, number, if is_late { vec![3] } else { quantities(number, month).to_vec() });
        for numbers in parts(0..self.customers, ACCOUNTS_A_PRODUCER) {
            let producer = format!("{cycle} {is_late} {}", numbers.start);
            let senders = numbers.filter(|number| !is_late || self.population.is_late(*number, month));
            self.population.send_usage(&self.client, &producer, (cycle, 1, 1), senders.map(usage)).await?;
        }
        Ok(())
    }

    async fn check_first_bills(&self, cycle: CycleId, tax_percent: i128) -> Result<()> {
        for number in (0..SAMPLE).map(|at| at * (self.customers / SAMPLE) / 20 * 20 + at % 20) {
            let bills = self.client.list_bills(&name(number)?, None, Some(cycle)).await?;
            let payable: Money = bills.first().context("a customer has no bill")?.payable.parse()?;
            let (expected, slack) = match self.sales_tax {
                Some(rates) => self.population.first_bill_with(number, &rates.basis_points(number)),
                None => self.population.first_bill(number, tax_percent),
            };
            let cents = payable.0 / (Money::ONE.0 / 100);
            ensure!((cents - expected).abs() <= slack, "c{number} owes {cents} cents, not {expected}");
        }
        Ok(())
    }

    async fn summary(&self, cycle: CycleId, by_service: bool) -> Result<()> {
        let messages = self.client.summary(SummaryRequest { cycle: cycle.to_string(), by_service, top: 0 }).await?;
        let last = messages.try_fold(None, async |_, own| Ok(Some(own))).await?.context("no summary came")?;
        ensure!(last.done && last.failed_customers == 0 && last.customers == u64::from(self.customers), "{last:?}");
        Ok(())
    }

    async fn effect(&self, cycle: CycleId) -> Result<()> {
        let text = self.population.catalogue(self.population.cents() + 1).into();
        let messages = self.client.total_effect(TotalEffectRequest { text, cycle: cycle.to_string(), top: 0 }).await?;
        let last = messages.try_fold(None, async |_, own| Ok(Some(own))).await?.context("no effect came")?;
        ensure!(last.done && last.failed_customers == 0 && last.currencies[0].paying_more > 0, "{last:?}");
        Ok(())
    }

    /// The bills are dated today, so the period runs from the first cycle to this month.
    async fn books(&self, last: CycleId) -> Result<()> {
        let books = Books::of(&self.client, &format!("{FIRST}..{}", SystemClock.now().cycle())).await?;
        let bills = self.customers as usize * (last.ordinal() + 1 - FIRST.parse::<CycleId>()?.ordinal()) as usize;
        let check = |rows: usize, least: usize| (rows >= least).then_some(()).context("a report lacks rows");
        self.step("revenue", async { check(books.revenue().await?.rows.len(), 1) }).await?;
        self.step("tax", async { check(books.tax("invoice").await?.rows.len(), 1) }).await?;
        self.step("receivables", async { check(books.receivables().await?.rows.len(), bills / 2) }).await?;
        self.step("invoices", async { check(books.invoices().await?.rows.len(), bills) }).await?;
        self.step("reconcile", async { check(books.reconciliation().await?.balances.len(), 5) }).await?;
        for (name, by, revenue) in [
            ("journal", "payer", "earned"),
            ("journal, billed", "payer", "billed"),
            ("journal, totals", "total", "earned"),
        ] {
            let (mut request, least) = (ErpJournalRequest::default(), if by == "total" { 1 } else { bills });
            (request.by, request.revenue) = (by.to_owned(), revenue.to_owned());
            self.step(name, async {
                check(books.journal(&request, &Offload::in_place()).await?.lines().count(), least)
            })
            .await?;
        }
        Ok(())
    }

    /// Writes the Parquet files of FOCUS as the command line does.
    async fn export(&self, cycle: CycleId) -> Result<()> {
        let (folder, datasets) = (tempfile::tempdir()?, Dataset::FOCUS.to_vec());
        let layout = Layout { folder: folder.path().to_owned(), datasets: datasets.clone(), is_parquet: true };
        let reader = Arc::new(InvoiceReader::new(self.client.clone(), Offload::in_place()));
        let mut files = layout.create(&datasets, None)?;
        let mut customers = read_slots(reader, Selection { cycle, customer: None, datasets }, 0..SLOTS, drop).await?;
        while let Some(customer) = customers.try_next().await? {
            files.add(customer)??;
        }
        let bills = files.finish()?.totals.bills;
        ensure!(bills == u64::from(self.customers), "the export has {bills} bills");
        Ok(())
    }
}

fn name(number: u32) -> Result<AccountId> {
    Ok(AccountId::new(&format!("c{number}"))?)
}

fn cloud_series(number: u32) -> Result<SeriesKey> {
    Ok(Population::Cloud.series(name(number)?, 0))
}

fn saas_series(number: u32) -> Result<SeriesKey> {
    Ok(Population::Saas.series(name(number)?, 0))
}
