//! Measures the month's end of a cloud provider, from the automatic close to numbered invoices in the receivables.
//!
//! Nine tenths of the accounts are imported `cloud` customers. The others are in families with their own contracts.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{AgeingRequest, CreateCustomerRequest, ImportCustomersRequest, ListOpenInvoicesRequest};
use serde_json::json;

use super::bill_run::parts;
use super::events::{cpu_seconds, start};
use super::ingest::apply;
use super::population::{ACCOUNTS_A_PRODUCER, FIRST, Population, TAX, TAX_PERCENT, quantities};
use crate::clock::ForwardClock;
use crate::nodes::Process;
use crate::process;

const POPULATION: Population = Population::Cloud;

const ISSUER: &str = "issuer: { name: Example Inc., numbering: { invoices: { pattern: \"{year}-{n}\" } } }\n\
                      terms: [{ name: standard }]\nmeters:";

const FAMILY_MIN: u32 = 10;
const FAMILY_MAX: u32 = 10_000;

/// Rounding the discount and the tax of four services changes a family's bill by fewer cents than this.
const FAMILY_SLACK: i128 = 5;

/// The longest that a month's end may take.
const CLOSE_MAX: Duration = Duration::from_secs(2 * 3_600);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, Args)]
#[non_exhaustive]
pub struct Options {
    /// Accounts in all, of which a tenth are in families
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    pub accounts: u32,
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    pub nodes: u8,
    /// Days on which each series has usage
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=30))]
    pub days: u8,
    /// Records of each series, at least one for each of those days
    #[arg(long, default_value_t = 1)]
    pub records: u8,
}

/// Account `n` is named `c{n}`. A family is named after its first account.
struct Customers {
    imported: Range<u32>,
    families: Vec<Range<u32>>,
}

/// The receivables that plain arithmetic expects in one currency.
#[derive(Default)]
struct ExpectedReceivables {
    invoices: u64,
    cents: i128,
    slack: i128,
}

/// Runs the scenario and prints one line of JSON.
pub async fn run(options: &Options) -> Result<()> {
    let (folder, cycle) = (tempfile::tempdir()?, FIRST.parse::<CycleId>()?);
    set_clocks(folder.path(), options.nodes, Timestamp(cycle.start().0 + 29 * DAY)).await?;
    let (nodes, client) = start(folder.path(), options.nodes).await?;
    let (customers, begun) = (Customers::of(options.accounts), Instant::now());
    apply(&client, "catalogue", POPULATION.catalogue(POPULATION.cents()).replacen("meters:", ISSUER, 1)).await?;
    customers.create(&client).await?;
    eprintln!("{} customers exist after {:.0?}", customers.count(), begun.elapsed());
    let before = cpu_seconds(&nodes);
    customers.send_usage(&client, (cycle, options.days, options.records.max(options.days))).await?;
    let usage_cpu = cpu_seconds(&nodes) - before;
    let usage_bytes = nodes.iter().filter_map(|node| process::peak_rss_bytes(node.pid())).max();
    eprintln!("their usage is counted after {:.0?}", begun.elapsed());

    // The default grace period is five days.
    let expected = customers.expected_receivables();
    let (before, begun) = (cpu_seconds(&nodes), Instant::now());
    set_clocks(folder.path(), options.nodes, Timestamp(cycle.next().start().0 + 5 * DAY + DAY / 2)).await?;
    wait_for_invoices(&client, &nodes, customers.count(), expected.iter().map(|(_, sum)| sum.invoices).sum()).await?;
    let (seconds, cpu) = (begun.elapsed().as_secs_f64(), cpu_seconds(&nodes) - before);
    check_receivables(&client, &expected).await?;

    let report = json!({
        "accounts": options.accounts,
        "families": customers.families.len(),
        "nodes": options.nodes,
        "days": options.days,
        "usage_cpu_us_an_account": (usage_cpu / f64::from(options.accounts) * 1e7).round() / 1e1,
        "usage_peak_mib": usage_bytes.map(|bytes| bytes >> 20),
        "seconds": seconds.round(),
        "cpu_us_an_account": (cpu / f64::from(options.accounts) * 1e7).round() / 1e1,
        "peak_mib": nodes.iter().filter_map(|node| process::peak_rss_bytes(node.pid())).max().map(|bytes| bytes >> 20),
    });
    println!("{report}");
    Ok(())
}

async fn set_clocks(folder: &Path, nodes: u8, now: Timestamp) -> Result<()> {
    let set = async |number| ForwardClock::set(&folder.join(format!("node-{number}")), now).await;
    Ok(try_join_all((0..nodes).map(set)).await.map(drop)?)
}

impl Customers {
    /// The logarithms of the families' sizes are spread evenly, by multiples of the golden ratio.
    fn of(accounts: u32) -> Customers {
        let (imported, mut families) = (0..accounts - accounts / 10, Vec::new());
        let mut first = imported.end;
        while first < accounts {
            let share = (families.len() as f64 * 0.618_033_988_75).fract();
            let size = (f64::from(FAMILY_MIN) * f64::from(FAMILY_MAX / FAMILY_MIN).powf(share)) as u32;
            families.push(first..accounts.min(first + size));
            first += size;
        }
        Customers { imported, families }
    }

    fn count(&self) -> u64 {
        (self.imported.len() + self.families.len()) as u64
    }

    async fn create(&self, client: &Client) -> Result<()> {
        let row = |number: u32| CreateCustomerRequest {
            customer: format!("c{number}"),
            contract: POPULATION.contract_of(number).to_owned(),
            ..CreateCustomerRequest::default()
        };
        let import = |numbers: Range<u32>| async move {
            let (catalogue, since, rows) = ("list".to_owned(), format!("{FIRST}-01"), numbers.map(row).collect());
            let (contracts, close) = (POPULATION.contracts(), "automatic".to_owned());
            let request = ImportCustomersRequest { catalogue, since, close, contracts, rows, ..Default::default() };
            ensure!(client.import_customers(request).await?.refused == 0, "customers were rejected");
            Ok(())
        };
        stream::iter(parts(self.imported.clone(), IMPORT_ROWS_MAX)).map(import).buffered(2).try_collect::<()>().await?;
        for family in &self.families {
            apply(client, &format!("family-{}", family.start), family_documents(family)).await?;
        }
        Ok(())
    }

    async fn send_usage(&self, client: &Client, time: (CycleId, u8, u8)) -> Result<()> {
        let customer_of = |account: u32| match self.families.partition_point(|family| family.start <= account) {
            0 => account,
            after => self.families[after - 1].start,
        };
        for accounts in parts(0..self.families.last().context("there is no family")?.end, ACCOUNTS_A_PRODUCER) {
            let producer = format!("usage {}", accounts.start);
            let usage = accounts.map(|account| (account, customer_of(account), quantities(account, 1).to_vec()));
            POPULATION.send_usage(client, &producer, time, usage).await?;
        }
        Ok(())
    }

    fn expected_receivables(&self) -> [(&'static str, ExpectedReceivables); 2] {
        let mut expected = ["EUR", "USD"].map(|currency| (currency, ExpectedReceivables::default()));
        let imported = self.imported.clone().map(|number| {
            (usize::from(POPULATION.contract_of(number) != "euro"), POPULATION.first_bill(number, TAX_PERCENT))
        });
        let families = self.families.iter().map(|family| (1, (family_bill(family), FAMILY_SLACK)));
        for (currency, (cents, slack)) in imported.chain(families) {
            let sum = &mut expected[currency].1;
            (sum.invoices, sum.cents, sum.slack) =
                (sum.invoices + u64::from(cents > 0), sum.cents + cents, sum.slack + slack);
        }
        expected
    }
}

fn discount_percent(family: &Range<u32>) -> i128 {
    i128::from(family.start % 20 + 1)
}

fn family_documents(family: &Range<u32>) -> String {
    let (customer, percent) = (format!("c{}", family.start), discount_percent(family));
    let mut text = format!("kind: Hierarchy\ncustomer: {customer}\ncatalogue: list\ncycles: {{ first: {FIRST} }}\n");
    text += if family.len() > 1 { "accounts:\n" } else { "" };
    family.clone().skip(1).for_each(|account| _ = writeln!(text, "- {{ id: c{account} }}"));
    let discount = format!(r#"{{ id: discount, mechanism: percent, kind: cross_service, percent: "{percent}" }}"#);
    text + &format!("---\nkind: Contract\ncustomer: {customer}\neffective: {FIRST}\nclauses: [{discount}, {TAX}]\n")
}

/// In cents. All accounts share each service's tiers: 500 units at 0.09, and the rest at 0.05.
fn family_bill(family: &Range<u32>) -> i128 {
    let mut services = [0; 4];
    for (place, units) in family.clone().flat_map(|account| quantities(account, 1).into_iter().enumerate()) {
        services[place / 2] += units;
    }
    let list: i128 = services.iter().map(|units| 5 * units + 4 * units.min(&500)).sum();
    list * (100 - discount_percent(family)) * (100 + TAX_PERCENT) / 10_000
}

/// The list of open invoices scans all ledgers, so it is read only when the count of bills is complete or stands still.
async fn wait_for_invoices(client: &Client, nodes: &[Process], bills: u64, open_invoices: u64) -> Result<()> {
    let (begun, mut progress) = (Instant::now(), (0, Instant::now()));
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let issued: u64 = try_join_all(nodes.iter().map(Process::bills_issued)).await?.into_iter().sum();
        if issued >= bills || progress.1.elapsed() > 20 * POLL_INTERVAL {
            let open = client.list_open_invoices(ListOpenInvoicesRequest::default()).await?.total;
            if open >= open_invoices {
                return Ok(());
            }
            progress.1 = Instant::now();
        }
        if issued > progress.0 {
            progress = (issued, Instant::now());
        }
        ensure!(begun.elapsed() < CLOSE_MAX, "only {issued} of {bills} bills are issued after {CLOSE_MAX:?}");
    }
}

async fn check_receivables(client: &Client, expected: &[(&str, ExpectedReceivables)]) -> Result<()> {
    let ageing = client.ageing(AgeingRequest { top: 1 }).await?;
    for (currency, ExpectedReceivables { invoices, cents, slack }) in expected {
        let found = ageing.currencies.iter().find(|found| found.currency == *currency);
        let found = found.with_context(|| format!("nothing is open in {currency}"))?;
        let open = found.open.parse::<Money>()?.0 / (Money::ONE.0 / 100);
        ensure!(found.invoices == *invoices, "{} invoices are open in {currency}, not {invoices}", found.invoices);
        ensure!((open - cents).abs() <= *slack, "{open} cents are open in {currency}, not {cents}");
    }
    let request = ListOpenInvoicesRequest { page_size: 10_000, ..Default::default() };
    let page = client.list_open_invoices(request).await?.invoices;
    let numbers: BTreeSet<&str> = page.iter().map(|invoice| invoice.invoice_number.as_str()).collect();
    ensure!(numbers.len() == page.len() && !numbers.contains(""), "not every invoice has a number of its own");
    Ok(())
}
