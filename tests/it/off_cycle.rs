//! Bills outside a close, on three nodes: all kinds but refunds come to the one bill that would have been made at once,
//! through restarts of everything; each has its number, and the cycle is exported and computed again as a whole.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reckoner_cli::Exit;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_files::bundle::Bundle;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_sdk::task::Offload;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::cli;
use reckoner_tests::push::{CYCLE, Producer, ROOT, document, set_clocks, set_up, units_through};
use serde_json::json;
use tokio::time::{Instant, sleep};

const PATIENCE: Duration = Duration::from_secs(60);

async fn reckoner(cluster: &LocalCluster, line: &str) -> Exit {
    cli::reckoner(&cluster.endpoints().join(","), line).await
}

/// Pushes the records up to a number; what was pushed before is recognised.
async fn push(client: &Client, last: u64) -> anyhow::Result<()> {
    let producer = Producer::begin(client).await?;
    producer.push(1..=last).await?;
    producer.flush().await
}

/// Number, kind and payable of all bills of the cycle, in order.
async fn bills(client: &Client) -> anyhow::Result<Vec<(String, String, Money)>> {
    let request = proto::ShowBillsRequest { customer: ROOT.into(), cycle: CYCLE.into(), ..Default::default() };
    let reply = match client.bills(request).await {
        // There is none yet.
        Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => return Ok(Vec::new()),
        reply => reply?,
    };
    let row = |bill: &proto::Bill| {
        let payable = bill.detail.clone().unwrap_or_default().payable.parse()?;
        Ok((bill.number.clone(), bill.kind.clone(), payable))
    };
    reply.bills.iter().map(row).collect()
}

/// The bills of the cycle once there are so many.
async fn bills_once(client: &Client, count: usize) -> anyhow::Result<Vec<(String, String, Money)>> {
    let begun = Instant::now();
    loop {
        let all = bills(client).await?;
        if all.len() >= count {
            return Ok(all);
        }
        assert!(begun.elapsed() < PATIENCE, "not {count} bills: {all:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Half a dollar a unit.
fn price(from: u64, until: u64) -> Money {
    Money(Money::ONE.0 * (units_through(until) - units_through(from)) / 2)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bills_outside_the_close_come_to_the_one_bill() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-20T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 3, shards: 2, clock: Some(clock.clone()), ..LocalConfig::default() };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    let (root, cycle) = (AccountId::new(ROOT)?, CYCLE.parse()?);
    set_up(&client).await?;
    push(&client, 100).await?;
    let first = client.issue(&root, cycle).await?;
    assert_eq!((first.state.as_str(), first.bills.len()), ("issued", 1));
    assert!(client.issue(&root, cycle).await?.bills.is_empty(), "nothing is billed twice");
    push(&client, 250).await?;
    let estimate = client.estimate(&root, None, Some(cycle), proto::BillForm::Detail).await?;
    let estimated: Money = estimate.bills[0].detail.clone().unwrap_or_default().payable.parse()?;
    assert_eq!(estimated, price(100, 250), "an estimate is what would be billed now");
    assert_eq!(client.issue(&root, cycle).await?.bills[0].payable.parse::<Money>()?, estimated);
    push(&client, 400).await?;
    for node in 1..=3 {
        cluster.kill(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await?;
    }
    cluster.ready(PATIENCE).await?;
    set_clocks(&clock, "2024-10-02T00:00:00Z").await?;
    let line = format!("cycles close --customer {ROOT} --cycle {CYCLE}");
    assert_eq!(reckoner(&cluster, &line).await, Exit::Ok);

    let issue = format!("bills issue --customer {ROOT} --cycle {CYCLE}");
    assert_eq!(reckoner(&cluster, &issue).await, Exit::Ok, "nothing came late, which is no failure");
    push(&client, 450).await?;
    assert_eq!(reckoner(&cluster, &issue).await, Exit::Ok);
    // What comes late is billed with the next close, unasked.
    push(&client, 500).await?;
    set_clocks(&clock, "2024-11-02T00:00:00Z").await?;
    assert_eq!(reckoner(&cluster, &format!("cycles close --customer {ROOT} --cycle 2024-10")).await, Exit::Ok);
    let all = bills_once(&client, 5).await?;
    let of = |index: u64, kind: &str, from, until| (format!("{ROOT}-000{index}"), kind.to_owned(), price(from, until));
    let expected = [
        of(1, "interim", 0, 100),
        of(2, "interim", 100, 250),
        of(3, "anniversary", 250, 400),
        of(4, "correction", 400, 450),
        of(5, "correction", 450, 500),
    ];
    assert_eq!(all, expected);

    // A printed correction names each bill before it that has its usage. An interim bill only adds, and names none.
    let reader = InvoiceReader::new(client.clone(), Offload::in_place());
    let numbers = expected.map(|(number, ..)| number);
    for (at, amended) in [(1, 0), (3, 3), (4, 4)] {
        assert_eq!(reader.one(&root, &numbers[at]).await?.amends.all, numbers[..amended]);
    }

    let folder = tempfile::tempdir()?;
    let file = folder.path().join("cycle.json").display().to_string();
    let export = format!("bills export --customer {ROOT} --cycle {CYCLE} --out {file}");
    assert_eq!(reckoner(&cluster, &export).await, Exit::Ok);
    assert_eq!(reckoner(&cluster, &format!("bills verify {file}")).await, Exit::Ok);
    let mut bundle = Bundle::read(file.as_ref())?;
    assert_eq!(bundle.bills.len(), 5);
    // Without one of them the rest does not follow.
    bundle.bills.remove(1);
    assert!(!bundle.verify()?.iter().all(|verdict| verdict.equal));
    for number in [1, 4] {
        let explain = format!("bills explain --customer {ROOT} --cycle {CYCLE} --bill {ROOT}-000{number}");
        assert_eq!(reckoner(&cluster, &explain).await, Exit::Ok);
    }
    let none = format!("bills explain --customer {ROOT} --cycle {CYCLE} --bill {ROOT}-0009");
    assert_eq!(reckoner(&cluster, &none).await, Exit::Failed);
    cluster.stop().await;
    Ok(())
}

/// A bill of the payer by its count, its kind, and what is to be paid.
fn row(index: u64, kind: &str, payable: &str) -> (String, String, Money) {
    (format!("{ROOT}-000{index}"), kind.to_owned(), payable.parse().expect("an amount"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bills_come_by_themselves_and_are_paid_back() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-11T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 3, shards: 2, clock: Some(clock.clone()), ..LocalConfig::default() };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let cycles = json!({ "first": CYCLE, "close": "manual", "interim": { "days": [12, 20], "spend": "2000" } });
    let hierarchy = json!({ "kind": "Hierarchy", "customer": ROOT, "catalogue": "units", "cycles": cycles });
    let clauses = json!([
        { "id": "advance", "mechanism": "prepayment", "amount": "90", "percent": "10", "purchase": true },
        { "id": "edp", "mechanism": "commitment", "years": ["12000"], "until": "2024-10", "own_bill": true },
    ]);
    let contract = json!({ "kind": "Contract", "customer": ROOT, "effective": CYCLE, "clauses": clauses });
    client.apply("interim", vec![document("Hierarchy", hierarchy), document("Contract", contract)]).await?;
    assert_eq!(client.job("interim", PATIENCE).await?.state, "done");
    // The prepayment of 90 is bought at once.
    let mut expected = vec![row(1, "purchase", "90")];
    assert_eq!(bills_once(&client, 1).await?, expected);
    // Records 1 to 10 are 65 units, 32.50, of which 29.25 are drawn and the rest is the discount: nothing is to be
    // paid.
    push(&client, 10).await?;
    set_clocks(&clock, "2024-09-12T00:00:00Z").await?;
    expected.push(row(2, "interim", "0"));
    assert_eq!(bills_once(&client, 2).await?, expected);
    // 97 records are 4,753 units, 2,376.50, less 100 that the prepayment settles. A look may see the first of them
    // alone.
    push(&client, 97).await?;
    set_clocks(&clock, "2024-09-13T00:00:00Z").await?;
    let all = bills_once(&client, 3).await?;
    let spent = all[2].2;
    assert!((2_000 * Money::ONE.0..=2_276 * Money::ONE.0 + Money::ONE.0 / 2).contains(&spent.0), "{spent}");
    expected.push((format!("{ROOT}-0003"), "interim".to_owned(), spent));
    assert_eq!(all, expected);
    // Restarted nodes, another leader: nothing is made twice, and what is under the threshold waits.
    push(&client, 100).await?;
    for node in 1..=3 {
        cluster.kill(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await?;
    }
    cluster.ready(PATIENCE).await?;
    let refund = |amount: &str, reason: &str| {
        format!("bills refund --customer {ROOT} --bill {ROOT}-0003 --amount {amount} --reason {reason}")
    };
    assert_eq!(reckoner(&cluster, &refund("100", "outage")).await, Exit::Ok);
    assert_eq!(reckoner(&cluster, &refund("100", "outage")).await, Exit::Ok, "the same again pays nothing");
    assert_eq!(reckoner(&cluster, &refund("50", "outage")).await, Exit::Failed, "its name is taken");
    set_clocks(&clock, "2024-10-02T00:00:00Z").await?;
    // What the contract year fell short is billed after the close, and the close answers with both.
    let closed = client.close(&AccountId::new(ROOT)?, CYCLE.parse()?).await?;
    let numbers: Vec<&str> = closed.bills.iter().map(|bill| bill.number.as_str()).collect();
    assert_eq!(numbers, [format!("{ROOT}-0005"), format!("{ROOT}-0006")]);
    assert_eq!(reckoner(&cluster, &refund("1000000", "gesture")).await, Exit::Ok, "it is cut");
    assert_eq!(reckoner(&cluster, &refund("1", "more")).await, Exit::Failed, "nothing is left");
    let all = bills_once(&client, 8).await?;
    let rest = Money(price(0, 100).0 - 100 * Money::ONE.0 - spent.0);
    expected.push((format!("{ROOT}-0005"), "anniversary".to_owned(), rest));
    // Retired are the lines of usage; the prepayment's own charge does not count.
    let short = Money(12_000 * Money::ONE.0 - price(0, 100).0);
    expected.push((format!("{ROOT}-0006"), "shortfall".to_owned(), short));
    // The 67.50 that the prepayment had settled on the credited bill go back to it, and pay later usage.
    expected.push(row(8, "correction", "-67.5"));
    expected.push(row(4, "refund", "-100"));
    expected.push((format!("{ROOT}-0007"), "refund".to_owned(), Money(100 * Money::ONE.0 - spent.0)));
    assert_eq!(all, expected);

    let folder = tempfile::tempdir()?;
    let file = folder.path().join("cycle.json").display().to_string();
    let export = format!("bills export --customer {ROOT} --cycle {CYCLE} --out {file}");
    assert_eq!(reckoner(&cluster, &export).await, Exit::Ok);
    assert_eq!(reckoner(&cluster, &format!("bills verify {file}")).await, Exit::Ok);
    let mut bundle = Bundle::read(file.as_ref())?;
    assert_eq!(bundle.bills.len(), 8);
    // A refund without the one before it does not follow.
    bundle.bills.remove(6);
    let wrong: Vec<String> =
        bundle.verify()?.into_iter().filter(|verdict| !verdict.equal).map(|verdict| verdict.number).collect();
    assert!(wrong.contains(&format!("{ROOT}-0007")), "{wrong:?}");
    for number in [1, 4, 6] {
        let explain = format!("bills explain --customer {ROOT} --cycle {CYCLE} --bill {ROOT}-000{number} --line 1");
        assert_eq!(reckoner(&cluster, &explain).await, Exit::Ok);
    }
    assert_eq!(reckoner(&cluster, &format!("bills list --customer {ROOT}")).await, Exit::Ok);
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_month_has_no_estimate_of_what_will_never_be_billed() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-11-10T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 1, shards: 1, clock: Some(clock), ..LocalConfig::default() };
    let cluster = LocalCluster::start(config).await?;
    let (client, root) = (cluster.client(), AccountId::new(ROOT)?);
    set_up(&client).await?;
    let clauses = json!([{ "id": "welcome", "mechanism": "credit", "amount": "100" }]);
    let contract = json!({ "kind": "Contract", "customer": ROOT, "effective": CYCLE, "clauses": clauses });
    client.apply("credit", vec![document("Contract", contract)]).await?;
    assert_eq!(client.job("credit", PATIENCE).await?.state, "done");

    let folder = tempfile::tempdir()?;
    let push_row = async |id: &str, cycle: &str, quantity: &str, corrects: Option<&str>| {
        let mut row = json!({
            "id": id, "account": ROOT, "service": "units", "usage_type": "unit",
            "quantity": quantity, "start": format!("{cycle}-10T00:00:00Z"),
        });
        if let Some(corrects) = corrects {
            row["corrects"] = json!(corrects);
        }
        let file = folder.path().join(format!("{id}.jsonl"));
        std::fs::write(&file, format!("{row}\n")).expect("a temporary file");
        assert_eq!(reckoner(&cluster, &format!("usage push -f {}", file.display())).await, Exit::Ok);
    };

    // 200 units cost 100 a month. The credit pays September, and October is paid in money.
    for (cycle, payable) in [(CYCLE, "0.00"), ("2024-10", "100.00")] {
        push_row(cycle, cycle, "200", None).await;
        assert_eq!(client.close(&root, cycle.parse()?).await?.bills[0].payable, payable);
    }

    // September is taken back, which frees the credit for months to come. October stays as it was billed.
    push_row("back", CYCLE, "-200", Some(CYCLE)).await;
    client.issue(&root, CYCLE.parse()?).await?;
    let estimate = client.estimate(&root, None, Some("2024-10".parse()?), proto::BillForm::Detail).await?;
    assert_eq!(estimate.bills, []);
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn focus_names_the_bill_that_first_charged_what_a_correction_changes() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-10-10T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 1, shards: 1, clock: Some(clock), ..LocalConfig::default() };
    let cluster = LocalCluster::start(config).await?;
    let (client, folder) = (cluster.client(), tempfile::tempdir()?);
    set_up(&client).await?;

    // The close has the north. The south comes late, twice, and then more of the north.
    for (id, region) in ["north", "south", "south", "north"].into_iter().enumerate() {
        let row = json!({
            "id": id.to_string(), "account": ROOT, "service": "units", "usage_type": "unit", "region": region,
            "quantity": "10", "start": format!("{CYCLE}-10T00:00:00Z"),
        });
        let file = folder.path().join(format!("{id}.jsonl"));
        std::fs::write(&file, format!("{row}\n"))?;
        assert_eq!(reckoner(&cluster, &format!("usage push -f {}", file.display())).await, Exit::Ok);
        let command = if id == 0 { "cycles close" } else { "bills issue" };
        assert_eq!(reckoner(&cluster, &format!("{command} --customer {ROOT} --cycle {CYCLE}")).await, Exit::Ok);
    }

    let out = folder.path().join("focus");
    assert_eq!(reckoner(&cluster, &format!("export focus --cycle {CYCLE} --out {}", out.display())).await, Exit::Ok);
    let mut references = Vec::new();
    for row in csv::Reader::from_path(out.join("invoice_detail.csv"))?.deserialize() {
        let row: BTreeMap<String, String> = row?;
        references.push(["InvoiceId", "ReferenceInvoiceId"].map(|column| row[column].clone()));
    }
    assert_eq!(references, [[1, 1], [2, 1], [3, 2], [4, 1]].map(|pair| pair.map(|index| format!("{ROOT}-000{index}"))));
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_void_and_a_one_off_invoice_are_issued_once_through_restarts() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-10-02T00:00:00Z".parse()?));
    let mut cluster =
        LocalCluster::start(LocalConfig { nodes: 3, shards: 1, clock: Some(clock), ..LocalConfig::default() }).await?;
    let (client, root) = (cluster.client(), AccountId::new(ROOT)?);
    set_up(&client).await?;
    push(&client, 100).await?;
    let number = client.close(&root, CYCLE.parse()?).await?.bills.remove(0).number;

    let contract = json!({"clauses": [{"id": "vat", "mechanism": "tax", "rates": [{"name": "VAT", "percent": "20"}]}]});
    let (customer, contract) = (ROOT.to_owned(), contract.to_string().into());
    let void = proto::VoidRequest { customer, number, reason: "VAT".into(), contract, ..Default::default() };
    let line = proto::OneOffLine { description: "Setup".into(), unit_price: "50".into(), ..Default::default() };
    let one_off = proto::CreateInvoiceRequest {
        customer: ROOT.into(),
        reference: "a".into(),
        lines: vec![line],
        ..Default::default()
    };
    let hashes = |reply: proto::IssuedReply| reply.bills.into_iter().map(|bill| bill.body_hash).collect::<Vec<_>>();
    let previewed = hashes(client.void(void.clone()).await?);
    assert_eq!(bills(&client).await?.len(), 1);

    for node in 1..=3 {
        let (reply, ()) =
            tokio::join!(client.void(proto::VoidRequest { confirm: true, ..void.clone() }), cluster.kill(node));
        assert_eq!(hashes(reply?), previewed);
        let invoice = client.create_invoice(one_off.clone()).await?.bills.remove(0);
        assert_eq!(
            (invoice.number, invoice.detail.unwrap_or_default().payable),
            (format!("{ROOT}-0004"), "60.00".into())
        );
        cluster.restart(node).await?;
    }
    let net = price(0, 100);
    let amounts: Vec<Money> = bills(&client).await?.iter().map(|bill| bill.2).collect();
    assert_eq!(amounts, [net, -net, Money(net.0 / 5 * 6)]);

    let folder = tempfile::tempdir()?;
    let file = folder.path().join("bills.json").display().to_string();
    let refund = format!("bills refund --customer {ROOT} --bill {ROOT}-0004 --amount 12 --reason late");
    assert_eq!(reckoner(&cluster, &refund).await, Exit::Ok);
    for (cycle, count) in [(CYCLE, 3), ("2024-10", 2)] {
        assert_eq!(
            reckoner(&cluster, &format!("bills export --customer {ROOT} --cycle {cycle} --out {file}")).await,
            Exit::Ok
        );
        let verdicts = Bundle::read(file.as_ref())?.verify()?;
        assert_eq!(verdicts.iter().map(|own| own.equal).collect::<Vec<_>>(), vec![true; count]);
    }
    cluster.stop().await;
    Ok(())
}
