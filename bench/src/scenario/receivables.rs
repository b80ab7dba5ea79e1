//! Times the reports over all customers while each payer has an open bill, and the import of one payer's transfers.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use reckoner_ledger::day::Day;
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{AgeingRequest, ImportStatementRequest, ListOpenInvoicesRequest, RevenueRequest};
use reckoner_server::local;

use super::bill_run::import;
use super::closes::close_all;
use super::ingest::apply;
use super::subscribers::{FIRST, catalogue, name};
use crate::nodes::{Process, until_stable};
use crate::process;

const RUNS: usize = 5;

/// Each of these statements is for another payer.
const TRANSFERS: [u32; 3] = [1_000, 2_000, 4_000];

const PATIENCE: Duration = Duration::from_secs(900);

/// Prints a line for each measurement.
pub async fn run(payers: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let node = Process::start(folder.path().join("node"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
    until_stable(&client, 1).await?;
    let client = client.with_deadline(PATIENCE);
    apply(&client, "catalogue", catalogue()).await?;
    import(&client, 0..payers).await?;
    println!("{payers} payers · {}", process::machine());
    println!("{:<40}{:>7.2} s", "close", close_all(&client, FIRST.parse()?, payers).await?.as_secs_f64());

    let revenue = async || {
        let report = client.revenue(RevenueRequest { from: FIRST.to_owned(), until: FIRST.to_owned() }).await?;
        anyhow::Ok(report.currencies.first().context("there is no revenue")?.months[0].revenue.clone())
    };
    let closed = Instant::now();
    let billed = measure("revenue, directly after the close", 1, &revenue).await?;
    while node.metrics(["reckoner_revenue_bills_total"]).await?[0] < f64::from(payers) {
        ensure!(closed.elapsed() < PATIENCE, "the revenue is not added up");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    println!("{:<40}{:>7.2} s", "from the close to stored revenue totals", closed.elapsed().as_secs_f64());
    ensure!(measure("revenue", RUNS, &revenue).await? == billed, "the stored totals differ from the bills");

    // The catalogue has no taxes, and nothing is paid.
    let ageing = measure("ageing", RUNS, async || Ok(client.ageing(AgeingRequest { top: 10 }).await?)).await?;
    ensure!(ageing.currencies[0].open == billed, "{} is open of {billed}", ageing.currencies[0].open);
    let mut request = ListOpenInvoicesRequest::default();
    for page in ["open invoices, first page", "open invoices, second page"] {
        let reply = measure(page, RUNS, async || Ok(client.list_open_invoices(request.clone()).await?)).await?;
        ensure!(reply.total == u64::from(payers), "{} invoices are open", reply.total);
        request.page_token = reply.next_page_token;
    }
    import_transfers(&client, &node).await
}

/// Prints the longest of some runs.
async fn measure<T>(what: &str, runs: usize, call: impl AsyncFn() -> Result<T>) -> Result<T> {
    let (mut longest, mut result) = (Duration::ZERO, None);
    for _ in 0..runs {
        let begun = Instant::now();
        result = Some(call().await?);
        longest = longest.max(begun.elapsed());
    }
    println!("{what:<40}{:>7.2} s", longest.as_secs_f64());
    result.context("nothing has run")
}

async fn import_transfers(client: &Client, node: &Process) -> Result<()> {
    let (today, mut opening) = (Day::of(SystemClock.now()), 0);
    let amount = |dollars: u32| format!("<Amt Ccy='USD'>{dollars}</Amt><CdtDbtInd>CRDT</CdtDbtInd>");
    let balance = |code, sum| format!("<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{}</Bal>", amount(sum));
    for (payer, count) in (0..).map(name).zip(TRANSFERS) {
        let entry = |number| {
            format!(
                "<Ntry>{}<Sts>BOOK</Sts><BookgDt><Dt>{today}</Dt></BookgDt><AcctSvcrRef>{payer}-{number}</AcctSvcrRef>\
                 <AddtlNtryInf>{payer}-0001</AddtlNtryInf></Ntry>",
                amount(1)
            )
        };
        let xml = format!(
            "<Document><BkToCstmrStmt><Stmt><Id>{payer}</Id><Acct><Id><IBAN>IE29AIBK93115212345678</IBAN></Id></Acct>\
             {}{}{}</Stmt></BkToCstmrStmt></Document>",
            balance("OPBD", opening),
            balance("CLBD", opening + count),
            (0..count).map(entry).collect::<String>()
        );
        opening += count;

        let used = || process::cpu_seconds(node.pid()).context("the node's processor time is unknown");
        let (before, request) = (used()?, ImportStatementRequest { xml, ..Default::default() });
        let what = format!("{count} transfers of one payer");
        let reply = measure(&what, 1, async || Ok(client.import_statement(request.clone()).await?)).await?;
        println!("{:<40}{:>7.2} s", "  processor time of the node", used()? - before);
        let placed = reply.entries.iter().filter(|entry| entry.state != "unplaced").count();
        ensure!(placed == count as usize, "{placed} of {count} transfers are matched");
    }
    Ok(())
}
