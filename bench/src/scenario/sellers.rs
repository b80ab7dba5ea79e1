//! Measures what marketplace sellers add to a bill run. Two nodes take turns with the same customers, prices and usage.
//! On one of them the further services belong to sellers, and on the other they are the operator's own.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use prost::Message as _;
use reckoner_core::base::formats::ARCHIVE;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{
    CustomerRow, GetUsageRequest, ImportRequest, LoadCountersRequest, PushRowsRequest, ReceiveRequest, UsageRow,
    VerdictKind,
};
use reckoner_server::local;
use reckoner_shard::machine::encoding::wire_state::{Archive, ArchivedSeries, CounterCell, Dimensions};

use super::bill_run::parts;
use super::closes::close_all;
use super::ingest::apply;
use super::population::{FIRST, Population, quantities};
use crate::nodes::Process;
use crate::process;

const BASE: Population = Population::Plain;

/// One customer in so many buys from a seller.
const BUYER_EVERY: u32 = 5;

/// A buyer uses its seller's service for 50.00 a month, and pays 60.00 for that with tax.
const SALE: u32 = 50;
const SALE_WITH_TAX_CENTS: i128 = 6_000;

const CALLS_AT_ONCE: usize = 64;
const PATIENCE: Duration = Duration::from_secs(120);

const SELLERS_CATALOGUE: &str = r#"
kind: Catalogue
name: sellers
currency: USD
effective: 2026-01
meters:
  - { id: proceeds, service: marketplace, usage_type: proceeds, signed: true, attributes: [offer] }
  - { id: commission, service: marketplace, usage_type: commission, signed: true, attributes: [offer] }
skus:
  - { id: proceeds, match: { usage_type: proceeds }, unit: USD, price: proceeds }
  - { id: commission, match: { usage_type: commission }, unit: USD, rate: "0.20" }
prices: [{ id: proceeds, model: dynamic, payout: true }]
terms: [{ name: sellers, credit: pay_out }]
"#;

#[derive(Clone, Copy, Debug, Args)]
pub struct Options {
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..))]
    pub customers: u32,
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_500))]
    pub sellers: u32,
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=11))]
    pub months: u32,
}

struct Market {
    options: Options,
    has_sellers: bool,
    node: Process,
    client: Client,
}

/// Prints the CPU time of both nodes for each month. At the end, the buyers pay their first bills.
pub async fn run(options: Options) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let markets = [
        Market::open(options, false, folder.path().join("without")).await?,
        Market::open(options, true, folder.path().join("with")).await?,
    ];
    println!("{} customers, {} sellers · {}", options.customers, options.sellers, process::machine());
    println!("{:<16}{:>12}{:>12}{:>8}", "node CPU s", "without", "with", "ratio");
    let print = |step: &str, [without, with]: [f64; 2]| {
        println!("{step:<16}{without:>12.2}{with:>12.2}{:>8.2}", with / without)
    };

    let (mut cycle, mut sums): (CycleId, _) = (FIRST.parse()?, [0.0; 2]);
    for month in 1..=options.months {
        let mut seconds = [0.0; 2];
        for turn in if month % 2 == 0 { [0, 1] } else { [1, 0] } {
            let market = &markets[turn];
            market.push(cycle, month).await?;
            for own in &markets {
                own.await_idle().await?;
            }
            let bills = options.customers + market.sellers();
            seconds[turn] = market.cpu_of(async { close_all(&market.client, cycle, bills).await.map(drop) }).await?;
            sums[turn] += seconds[turn];
        }
        print(&format!("close {cycle}"), seconds);
        cycle = cycle.next();
    }
    print("all closes", sums);
    print("buyers pay", [markets[0].cpu_of(markets[0].pay()).await?, markets[1].cpu_of(markets[1].pay()).await?]);
    Ok(())
}

impl Market {
    async fn open(options: Options, has_sellers: bool, folder: PathBuf) -> Result<Market> {
        let node = Process::start(folder, "127.0.0.1:0", &[])?;
        let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
        let market = Market { options, has_sellers, node, client: client.with_deadline(PATIENCE) };
        apply(&market.client, "catalogues", format!("{}---{SELLERS_CATALOGUE}", market.catalogue())).await?;

        let basic = BASE.contracts().swap_remove(0);
        let of_buyer = |seller| {
            format!("{}\nagreements: [{{ service: p{seller} }}]", basic.replace("basic", &format!("p{seller}")))
        };
        let contracts: Vec<String> = (0..market.sellers()).map(of_buyer).chain([basic.clone()]).collect();
        let contract_of =
            |number| market.seller_of(number).filter(|_| has_sellers).map_or("basic".into(), |own| format!("p{own}"));
        for some in parts(0..options.customers, IMPORT_ROWS_MAX) {
            market.import("list", contracts.clone(), some.map(|own| (format!("c{own}"), contract_of(own)))).await?;
        }
        if has_sellers {
            market
                .import("sellers", Vec::new(), (0..options.sellers).map(|own| (format!("s{own}"), String::new())))
                .await?;
        }
        Ok(market)
    }

    fn sellers(&self) -> u32 {
        if self.has_sellers { self.options.sellers } else { 0 }
    }

    fn seller_of(&self, customer: u32) -> Option<u32> {
        customer.is_multiple_of(BUYER_EVERY).then_some(customer / BUYER_EVERY % self.options.sellers)
    }

    fn catalogue(&self) -> String {
        let (mut meters, mut skus) = ("meters:\n".to_owned(), "skus:\n".to_owned());
        for own in 0..self.options.sellers {
            _ = writeln!(meters, "- {{ id: p{own}, service: p{own}, usage_type: units, scale: 0 }}");
            _ = writeln!(skus, r#"- {{ id: p{own}, match: {{ service: p{own} }}, unit: units, rate: "1" }}"#);
        }
        let services = Vec::from_iter((0..self.sellers()).map(|own| format!("{{ id: p{own}, seller: s{own} }}")));
        let prices = BASE.catalogue(BASE.cents()).replacen("meters:\n", &meters, 1).replacen("skus:\n", &skus, 1);
        format!("{prices}terms: [{{ name: standard, collect: false }}]\nservices: [{}]\n", services.join(", "))
    }

    async fn import(
        &self,
        catalogue: &str,
        contracts: Vec<String>,
        rows: impl Iterator<Item = (String, String)>,
    ) -> Result<()> {
        let rows = rows.map(|(customer, contract)| CustomerRow { customer, contract, ..Default::default() }).collect();
        let (catalogue, close, since) = (catalogue.to_owned(), "manual".to_owned(), format!("{FIRST}-01"));
        let reply = self
            .client
            .import(ImportRequest { catalogue, close, since, contracts, rows, ..Default::default() })
            .await?;
        ensure!(reply.refused == 0, "{:?}", reply.customers.iter().find(|own| own.refusal.is_some()));
        Ok(())
    }

    /// Collected sales count in the cycle that runs today, which cannot be closed. So that each bill run has the
    /// sellers' statements, their two counters are loaded as in a migration.
    async fn push(&self, cycle: CycleId, month: u32) -> Result<()> {
        let row = |account: String, (service, usage_type, region): (&str, &str, &str), quantity: String| UsageRow {
            id: format!("{month}/{account}/{service}/{usage_type}/{region}"),
            account,
            service: service.to_owned(),
            usage_type: usage_type.to_owned(),
            region: region.to_owned(),
            quantity,
            start_ns: BASE.time(cycle, 0).0,
            ..UsageRow::default()
        };
        let anybody = "c0".parse()?;
        let keys: Vec<_> = (0..8).map(|place| BASE.series(Clone::clone(&anybody), place)).collect();
        let of_customer = |number: u32| {
            let own = keys.iter().zip(quantities(number, month)).map(move |(key, quantity)| {
                row(format!("c{number}"), (&key.service, &key.usage_type, &key.region), quantity.to_string())
            });
            let bought = |seller| row(format!("c{number}"), (&format!("p{seller}"), "units", ""), SALE.to_string());
            own.chain(self.seller_of(number).map(bought))
        };
        for seller in 0..self.sellers() {
            self.client.load_counters(earnings(format!("s{seller}"), cycle)).await?;
        }
        let rows = (0..self.options.customers).flat_map(of_customer);

        let send = async |rows| {
            let reply =
                self.client.push_rows(PushRowsRequest { producer: "bench".to_owned(), epoch: None, rows }).await?;
            let other = reply.verdicts.iter().find(|own| own.kind() != VerdictKind::Accepted);
            ensure!(other.is_none(), "a record is not counted: {other:?}");
            Ok(())
        };
        stream::iter(rows).chunks(BATCH_RECORDS_MAX).map(send).buffered(2).try_collect().await
    }

    /// Checks and pays each buyer's first bill, and waits until every seller has earned its sales.
    async fn pay(&self) -> Result<()> {
        let buyers = || (0..self.options.customers).filter(|own| self.seller_of(*own).is_some());
        let pay = async |number: u32| {
            let (customer, cents) = (format!("c{number}"), BASE.first_bill(number, 20).0 + SALE_WITH_TAX_CENTS);
            let amount = Money(cents * (Money::ONE.0 / 100)).to_string();
            let (items, reference) = (vec![format!("{customer}-0001")], "first".to_owned());
            let reply = self
                .client
                .receive(ReceiveRequest { customer, reference, amount, items, ..Default::default() })
                .await?;
            let items = reply.payer.context("the reply has no payer")?.items;
            let paid = items.iter().filter(|own| own.kind == "bill" && own.state == "settled").count();
            ensure!(
                paid == 1 && items.iter().all(|own| own.state != "free"),
                "c{number} does not owe {cents} cents: {items:?}"
            );
            Ok(())
        };
        stream::iter(buyers()).map(pay).buffer_unordered(CALLS_AT_ONCE).try_collect::<()>().await?;

        let (begun, mut expected) = (Instant::now(), vec![0; self.options.sellers as usize]);
        buyers().filter_map(|own| self.seller_of(own)).for_each(|seller| expected[seller as usize] += SALE);
        for (seller, expected) in (0..self.sellers()).zip(expected) {
            let (customer, cycle) = (format!("s{seller}"), SystemClock.now().cycle().to_string());
            let request = GetUsageRequest { customer, cycle, ..Default::default() };
            loop {
                let counters = self.client.usage(request.clone()).await?.counters;
                let earned = counters.iter().find(|own| own.usage_type == "proceeds").map_or("0", |own| &own.quantity);
                if earned.parse::<Money>()? == Money(i128::from(expected) * Money::ONE.0) {
                    break;
                }
                ensure!(begun.elapsed() < PATIENCE, "s{seller} has earned {earned}, not {expected}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    /// Snapshots and revenue totals of earlier steps would otherwise count as part of some closes.
    async fn await_idle(&self) -> Result<()> {
        let (begun, pause) = (Instant::now(), Duration::from_millis(500));
        while self.cpu_of(tokio::time::sleep(pause).map(Ok)).await? > pause.as_secs_f64() / 10.0 {
            ensure!(begun.elapsed() < PATIENCE, "the node does not become idle");
        }
        Ok(())
    }

    async fn cpu_of(&self, work: impl Future<Output = Result<()>>) -> Result<f64> {
        let seconds = || process::cpu_seconds(self.node.pid()).context("the node's CPU time cannot be read");
        let before = seconds()?;
        work.await?;
        Ok(seconds()? - before)
    }
}

/// Proceeds and a commission base of 1,000 each.
fn earnings(seller: String, cycle: CycleId) -> LoadCountersRequest {
    let zigzag = 2 * 1_000 * Money::ONE.0 as u64;
    let series = ["proceeds", "commission"].map(|meter| ArchivedSeries {
        account: seller.clone(),
        dimensions: Some(Dimensions { service: "marketplace".into(), usage_type: meter.into(), ..Default::default() }),
        meter: meter.to_owned(),
        cells: vec![CounterCell { low: zigzag, records: 1, ..CounterCell::default() }],
        observations: Vec::new(),
    });
    let archive =
        Archive { format: ARCHIVE.newest, root: seller.clone(), cycle: cycle.ordinal(), series: series.into() };
    LoadCountersRequest { customer: seller, archive: archive.encode_to_vec().into(), replace: false }
}
