//! Claim: one hierarchy may have a million accounts. It is applied in parts, changed by one account, estimated and
//! closed on one node, while its neighbours' usage goes on. Each account has one counter on a ladder that all share.

use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::series::SeriesKey;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::BillForm;
use reckoner_server::local;

use super::bill_run::{Probe, import, parts};
use super::ingest::apply;
use super::subscribers::{FIRST, catalogue};
use crate::nodes::Process;
use crate::process;

const ROOT: &str = "family";

/// Accounts of one document: its shard waits while it is applied.
const ACCOUNTS_A_PART: usize = 5_000;

/// Plain customers whose usage is timed; they are in all shards.
const NEIGHBOURS: u32 = 64;

/// Prints a line for each step.
pub async fn run(accounts: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let node = Process::start(folder.path().join("node"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
    let (client, root, cycle) = (client.with_deadline(Duration::from_secs(300)), AccountId::new(ROOT)?, FIRST.parse()?);
    apply(&client, "catalogue", catalogue()).await?;
    import(&client, 0..NEIGHBOURS).await?;
    apply(&client, ROOT, document(0..0)).await?;
    println!("one customer of {accounts} accounts · {}", process::machine());
    println!("{:<12}{:>8}{:>10}  usage of others waited", "step", "wall s", "MiB peak");

    let step = async |name: &str, work: &mut (dyn Future<Output = Result<()>> + Unpin)| {
        let (probe, begun) = (Probe::start(&client, name, NEIGHBOURS, cycle).await?, Instant::now());
        work.await?;
        let (wall, peak) = (begun.elapsed().as_secs_f64(), process::peak_rss_bytes(node.pid()).unwrap_or(0) >> 20);
        println!("{name:<12}{wall:>8.2}{peak:>10}  {}", probe.end().await?);
        anyhow::Ok(())
    };
    let link = async |some: Range<u32>| {
        for part in parts(some, ACCOUNTS_A_PART) {
            apply(&client, &format!("part-{}", part.start), document(part)).await?;
        }
        Ok(())
    };
    step("apply", &mut Box::pin(link(1..accounts))).await?;
    step("one more", &mut Box::pin(link(0..1))).await?;
    step("usage", &mut Box::pin(fill(&client, accounts, cycle))).await?;

    // The first estimate also waits until the system has found it memory.
    for name in ["estimate", "again"] {
        let estimate = async { Ok(client.estimate(&root, None, Some(cycle), BillForm::Canonical).await.map(drop)?) };
        step(name, &mut Box::pin(estimate)).await?;
    }
    step("close", &mut Box::pin(close(&client, &root, accounts, cycle))).await
}

fn name(account: u32) -> String {
    format!("f{account:08}")
}

/// The whole hierarchy where there are no accounts, else a part.
fn document(accounts: Range<u32>) -> String {
    let (partial, cycles) = (!accounts.is_empty(), format!("{{first: {FIRST}, close: manual}}"));
    let mut text =
        format!("kind: Hierarchy\ncustomer: {ROOT}\ncatalogue: bench\npartial: {partial}\ncycles: {cycles}\n");
    text.push_str(if partial { "accounts:\n" } else { "" });
    accounts.for_each(|account| _ = writeln!(text, "- {{id: {}}}", name(account)));
    text
}

/// Gives every account 100 units of the first ladder.
async fn fill(client: &Client, accounts: u32, cycle: CycleId) -> Result<()> {
    let producer = ProducerId::new("fill")?;
    let epoch = client.open_producer(&producer, None, None).await?.epoch;
    let sink = |_: AnsweredRecords<'_>| {};
    let batcher = Batcher::sequenced(client.clone(), producer, epoch, BatchSettings::default(), sink).await?;
    for account in 0..accounts {
        let key = SeriesKey::new(AccountId::new(&name(account))?, "bench", "units-1", "", "", Vec::new());
        batcher.push(batcher.define(&key, slot_of(ROOT), 3), 100_000, cycle.start()).await?;
    }
    let totals = batcher.flush().await?;
    ensure!(totals.accepted + totals.duplicate == u64::from(accounts), "not every record is counted: {totals:?}");
    Ok(())
}

/// The first 100 units cost 0.09 and all others 0.05: that is 5 an account, and 4 more.
async fn close(client: &Client, root: &AccountId, accounts: u32, cycle: CycleId) -> Result<()> {
    loop {
        // An answer may come before the bill does.
        if let Some(bill) = client.close(root, cycle).await?.bills.pop() {
            ensure!(bill.payable == format!("{}.00", 5 * accounts + 4), "the bill is {}", bill.payable);
            return Ok(());
        }
    }
}
