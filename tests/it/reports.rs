//! Work for all customers runs by slot: the close with its corrections, the dry run, summaries, the effect of a price
//! change and exports. Each agrees with hand arithmetic, and with the calls that read customers one by one.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context as _;
use futures::TryStreamExt as _;
use reckoner_cli::Exit;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::run::{Selection, export};
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CurrencySummary, CycleSummary, SummaryRequest, TotalEffectRequest};
use reckoner_sdk::task::Offload;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::cli::reckoner;
use serde_json::Value;

const CATALOGUE: &str = r#"
kind: Catalogue
name: list
currency: USD
effective: 2026-01
meters:
  - { id: compute, service: compute, usage_type: units, scale: 0 }
  - { id: storage, service: storage, usage_type: units, scale: 0 }
skus:
  - { id: compute, match: { service: compute }, unit: units, rate: "1" }
  - { id: storage, match: { service: storage, region: eu }, unit: units, rate: "0.5" }
"#;

const CONTRACTS: &str = r#"
kind: Contract
name: promo
clauses: [{ id: welcome, mechanism: credit, amount: "25" }]
---
kind: Contract
name: euro
clauses: [{ id: euro, mechanism: currency, from: USD, to: EUR, rates: [{ effective: 2026-01-01, rate: "0.5" }] }]
"#;

/// `acme` is made from a document, so it is never plain.
const ACME: &str = "kind: Hierarchy\ncustomer: acme\ncatalogue: list\ncycles: { first: 2026-01, close: manual }\n";

/// A cluster with `c0` to `c29` at list prices, `promo` with a credit of 25, `euro` who pays half in euros, and `acme`.
struct Town {
    cluster: LocalCluster,
    folder: tempfile::TempDir,
    files: u32,
}

impl Town {
    async fn open() -> anyhow::Result<Town> {
        let clock = Arc::new(ManualClock::at("2026-04-02T00:00:00Z".parse()?));
        let config = LocalConfig { nodes: 3, shards: 3, clock: Some(clock), ..LocalConfig::default() };
        let mut town = Town { cluster: LocalCluster::start(config).await?, folder: tempfile::tempdir()?, files: 0 };
        let documents = town.file("yaml", &format!("{CATALOGUE}---\n{ACME}"))?;
        town.ok(&format!("apply -f {documents}")).await;
        let rows: String = (0..30).map(|number| format!("c{number},\n")).collect();
        let customers = town.file("csv", &format!("customer,contract\npromo,promo\neuro,euro\n{rows}"))?;
        let contracts = town.file("yaml", CONTRACTS)?;
        let terms = format!("--catalogue list --contracts {contracts} --since 2026-01-01 --close manual");
        town.ok(&format!("accounts import {customers} {terms}")).await;
        Ok(town)
    }

    fn file(&mut self, ending: &str, text: &str) -> anyhow::Result<String> {
        self.files += 1;
        let path = self.path(&format!("{}.{ending}", self.files));
        fs::write(&path, text)?;
        Ok(path)
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    async fn run(&self, line: &str) -> Exit {
        reckoner(&self.cluster.endpoints().join(","), line).await
    }

    async fn ok(&self, line: &str) {
        assert_eq!(self.run(line).await, Exit::Ok, "{line}");
    }

    /// Each record is a customer, a service, a region and a quantity.
    async fn push(&mut self, cycle: &str, records: &[(&str, &str, &str, u32)]) -> anyhow::Result<()> {
        let row = |(who, service, region, units): &_| {
            format!("{who},{service},units,{region},{units},{cycle}-10T00:00:00Z\n")
        };
        let rows: String = records.iter().map(row).collect();
        let file = self.file("csv", &format!("account,service,usage_type,region,quantity,start\n{rows}"))?;
        self.ok(&format!("usage push --producer p{} -f {file}", self.files)).await;
        Ok(())
    }

    /// `cN` uses N + 1 of compute, which is 465 together. The three others use 10 each, and `acme` 8 of storage too.
    async fn push_month(&mut self, cycle: &str) -> anyhow::Result<()> {
        let names: Vec<String> = (0..30).map(|number| format!("c{number}")).collect();
        let mut records: Vec<_> =
            names.iter().zip(1..).map(|(who, units)| (who.as_str(), "compute", "eu", units)).collect();
        records.extend(["promo", "euro", "acme"].map(|who| (who, "compute", "eu", 10)));
        records.push(("acme", "storage", "eu", 8));
        self.push(cycle, &records).await
    }

    async fn summary(&self, cycle: &str, by_service: bool) -> anyhow::Result<CycleSummary> {
        let messages =
            self.cluster.client().summary(SummaryRequest { cycle: cycle.into(), by_service, top: 2 }).await?;
        let all: Vec<CycleSummary> = messages.try_collect().await?;
        assert!(all.len() >= 3 && all.is_sorted_by_key(|own| own.slots), "each shard reports its progress");
        all.into_iter().find(|own| own.done).context("the last message says so")
    }

    /// Waits for the corrections that billing runs make after a close.
    async fn close(&self, cycle: &str, previous: &str) -> anyhow::Result<()> {
        self.ok(&format!("cycles close --all --cycle {cycle}")).await;
        for _ in 0..200 {
            if self.summary(previous, false).await?.currencies.iter().all(|own| own.unbilled == "0.00") {
                return Ok(());
            }
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        anyhow::bail!("{previous} is not corrected")
    }

    /// The totals in dollars before and after compute doubles its price, and how many payers would pay more.
    async fn effect(&self, cycle: &str) -> anyhow::Result<(String, String, u64)> {
        let text = CATALOGUE.replace(r#"rate: "1""#, r#"rate: "2""#).replace("2026-01", "2026-06").into();
        let messages =
            self.cluster.client().total_effect(TotalEffectRequest { text, cycle: cycle.into(), top: 1 }).await?;
        let mut effect = messages.try_collect::<Vec<_>>().await?.pop().context("a message")?;
        assert_eq!((effect.done, effect.customers, effect.failed_customers), (true, 33, 0));
        let dollars = effect.currencies.remove(1);
        assert_eq!(
            (dollars.changes[0].customer.as_str(), dollars.changes[0].because[0].difference.as_str()),
            ("c29", "30")
        );
        Ok((dollars.before, dollars.after, dollars.paying_more))
    }
}

fn amounts(own: &CurrencySummary) -> [&str; 5] {
    [&own.billed, &own.unbilled, &own.previous, &own.due_at_close, &own.corrections_at_close].map(String::as_str)
}

fn services(own: &CurrencySummary) -> Vec<[&str; 3]> {
    own.services.iter().map(|own| [&own.service, &own.amount, &own.previous].map(String::as_str)).collect()
}

/// A dataset without its header, as it is read customer by customer.
async fn one_by_one(client: Client, cycle: &str, dataset: Dataset) -> anyhow::Result<String> {
    let selection = Selection { cycle: cycle.parse()?, customer: None, datasets: vec![dataset] };
    let chunks: Vec<_> =
        export(InvoiceReader::new(client, Offload::in_place()), selection, |_| true).try_collect().await?;
    Ok(String::from_utf8(
        chunks.into_iter().flat_map(|own| own.pieces).flat_map(|(_, own)| own.into_bytes()).collect(),
    )?)
}

fn rows_of(file: impl AsRef<Path>) -> anyhow::Result<String> {
    Ok(fs::read_to_string(file)?.split_once('\n').context("a header")?.1.to_owned())
}

fn manifest(folder: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_slice(&fs::read(format!("{folder}/manifest.json"))?)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_tells_what_the_close_then_bills() -> anyhow::Result<()> {
    let mut town = Town::open().await?;
    town.push_month("2026-01").await?;
    town.push_month("2026-02").await?;
    assert_eq!(town.run("cycles close --all --cycle 2026-02 --dry-run").await, Exit::Failed, "January is still open");
    assert_eq!(town.run("cycles close --all --cycle 2030-01 --dry-run").await, Exit::Failed, "it has not begun");
    assert_eq!(town.summary("2026-02", false).await?.behind_customers, 33);
    town.close("2026-01", "2025-12").await?;

    // January comes late for c0, promo and acme. c1 has usage without a price. c2 and c3 become exceptions.
    town.push("2026-01", &[("c0", "compute", "eu", 2), ("promo", "compute", "eu", 9), ("acme", "compute", "eu", 1)])
        .await?;
    town.push("2026-02", &[("c1", "storage", "us", 5), ("c5", "storage", "eu", 12)]).await?;
    town.ok("bills refund --customer c2 --bill c2-0001 --amount 1 --reason outage").await;
    let linked = town.file("yaml", &format!("{}accounts: [{{ id: c3-a }}]\n", ACME.replace("acme", "c3")))?;
    town.ok(&format!("apply -f {linked}")).await;

    // Each month is 465 + 14 for acme, and promo's credit covers 10 + 10. February has 6 more for c5. January has
    // 1 less for c2, and corrections of 2, 1 and the 4 that the credit leaves of promo's 9.
    let planned = town.summary("2026-02", true).await?;
    let counts = [planned.customers, planned.closed_customers, planned.behind_customers, planned.failed_customers];
    assert_eq!((counts, planned.unpriced_customers, planned.unpriced[0].customer.as_str()), ([33, 0, 0, 0], 1, "c1"));
    let [euros, dollars] = &planned.currencies[..] else { panic!("{planned:?}") };
    assert_eq!((amounts(euros), euros.bills_at_close), (["0.00", "5.00", "5.00", "5.00", "0.00"], 1));
    assert_eq!((amounts(dollars), dollars.bills_at_close), (["0.00", "485.00", "485.00", "485.00", "7.00"], 35));
    let by_service = services(dollars);
    assert_eq!(by_service.last(), Some(&["storage", "10", "4"]));
    assert_eq!(by_service.iter().map(|own| own[1].parse::<f64>().unwrap()).sum::<f64>(), 485.0);
    let names =
        [&dollars.largest, &dollars.changes].map(|rows| Vec::from_iter(rows.iter().map(|own| own.payer.as_str())));
    assert_eq!(names, [["c29", "c28"], ["promo", "c5"]], "promo's usage falls by 9, and c5's rises by 6");
    for form in ["table", "json"] {
        town.ok(&format!("cycles close --all --cycle 2026-02 --dry-run -o {form}")).await;
    }
    assert_eq!(town.summary("2026-02", true).await?, planned, "a dry run changes nothing");

    // Compute doubles: 465 and 10 more, and promo's 20 leave 5 beyond its credit.
    let effect = ("485.00".to_owned(), "965.00".to_owned(), 32);
    assert_eq!(town.effect("2026-02").await?, effect);

    town.close("2026-02", "2026-01").await?;
    let closed = town.summary("2026-02", true).await?;
    assert_eq!(
        (closed.closed_customers, amounts(&closed.currencies[1])),
        (33, ["485.00", "0.00", "485.00", "0.00", "0.00"])
    );
    assert_eq!(
        (services(&closed.currencies[1]), closed.currencies[1].largest[0].bill.as_str()),
        (by_service, "c29-0002")
    );
    assert_eq!(amounts(&town.summary("2026-02", false).await?.currencies[1]), amounts(&closed.currencies[1]));
    assert_eq!(town.effect("2026-02").await?, effect);
    town.ok("cycles summary --cycle 2026-02 --by-service").await;

    // A corrected cycle that was closed in bulk still explains and verifies.
    for customer in ["promo", "c2", "c3"] {
        let file = town.path(&format!("{customer}.json"));
        for cycle in ["2026-01", "2026-02"] {
            town.ok(&format!("bills export --customer {customer} --cycle {cycle} --out {file}")).await;
            town.ok(&format!("bills verify {file}")).await;
        }
    }
    town.ok("bills explain --customer promo --cycle 2026-01 --bill promo-0003").await;
    exports_agree(&town).await?;
    town.cluster.stop().await;
    Ok(())
}

/// January has corrections, a credit note and a customer that is not plain.
async fn exports_agree(town: &Town) -> anyhow::Result<()> {
    let (whole, parts) = (town.path("whole"), town.path("parts"));
    town.ok(&format!("export focus --cycle 2026-01 --out {whole}")).await;
    for dataset in [Dataset::CostAndUsage, Dataset::InvoiceDetail] {
        let expected = one_by_one(town.cluster.client(), "2026-01", dataset).await?;
        assert_eq!(rows_of(format!("{whole}/{}", dataset.file_name()))?, expected);
    }
    for cycle in ["2026-01", "2026-02"] {
        let folder = town.path(&format!("usage-{cycle}"));
        town.ok(&format!("export usage --cycle {cycle} --out {folder}")).await;
        let expected = one_by_one(town.cluster.client(), cycle, Dataset::Usage).await?;
        assert!(expected.lines().count() > 30 && (cycle == "2026-02" || expected.contains("true")), "{expected}");
        assert_eq!(rows_of(format!("{folder}/{}", Dataset::Usage.file_name()))?, expected);
    }
    let totals = |folder: &str| manifest(folder).map(|own| [&own["bills"], &own["payable"]].map(Value::to_string));
    assert_eq!(totals(&whole)?, ["37", r#"{"EUR":"5.00","USD":"485.00"}"#]);

    // A directory in the place of the last partition's file interrupts the export.
    let (command, last) = (format!("export focus --cycle 2026-01 --partitions 4 --out {parts}"), "part-0003.csv");
    fs::create_dir_all(format!("{parts}/_unfinished"))?;
    fs::create_dir_all(format!("{parts}/cost_and_usage/{last}"))?;
    assert_eq!(town.run(&command).await, Exit::Failed);
    assert!(manifest(&parts).is_err());
    assert_eq!(town.run(&command.replace("partitions 4", "partitions 5")).await, Exit::Failed, "it is another export");
    let modified = || -> anyhow::Result<BTreeMap<_, _>> {
        let finished = (0..3).filter(|number| Path::new(&format!("{parts}/_unfinished/{number}")).exists());
        let file = |number| format!("{parts}/cost_and_usage/part-000{number}.csv");
        finished.map(file).map(|file| Ok((file.clone(), fs::metadata(file)?.modified()?))).collect()
    };
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    let finished = modified()?;
    fs::remove_dir(format!("{parts}/cost_and_usage/{last}"))?;
    town.ok(&command).await;
    for (file, time) in finished {
        assert_eq!(fs::metadata(file)?.modified()?, time, "a finished partition is not written again");
    }

    assert_eq!(totals(&parts)?, totals(&whole)?);
    assert!(!Path::new(&format!("{parts}/_unfinished")).exists());
    for dataset in ["cost_and_usage", "billing_period"] {
        let files = fs::read_dir(format!("{parts}/{dataset}"))?.map(|file| rows_of(file?.path()));
        let texts = [files.collect::<anyhow::Result<String>>()?, rows_of(format!("{whole}/{dataset}.csv"))?];
        let [mut split, mut expected] = texts.each_ref().map(|text| Vec::from_iter(text.lines()));
        split.sort_unstable();
        expected.sort_unstable();
        assert_eq!(split, expected);
    }
    Ok(())
}
