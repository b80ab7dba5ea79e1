//! Claim: when very many payers are due on one day, all are charged within the hour, and each exactly once, although
//! a leader is killed half way and stays away. The provider is the sandbox, in this process and on the same processors.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::time::SECOND;
use reckoner_integrations::sandbox::{self, Faults, SandboxArguments};
use reckoner_runtime::clock::{Clock as _, SystemClock};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{ListPaymentsRequest, PutInstrumentRequest};
use reckoner_server::local;

use super::bill_run::import;
use super::closes::close_all;
use super::ingest::apply;
use super::subscribers::{FIRST, catalogue, name};
use crate::nodes::{Process, until_stable};
use crate::process;

/// Cards that are added at once.
const CALLERS: usize = 512;

const NODES: usize = 3;

const PATIENCE: Duration = Duration::from_secs(3_600);

/// Prints a line for each step.
pub async fn run(payers: u32) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let book = folder.path().join("book.jsonl");
    let arguments = SandboxArguments { listen: "127.0.0.1:0".parse()?, book, faults: Faults::default() };
    let sandbox =
        sandbox::start(arguments, Arc::new(|| SystemClock.now().0 / SECOND)).await.map_err(anyhow::Error::msg)?;
    let mut nodes: Vec<Process> = Vec::new();
    let addresses = |nodes: &[Process]| nodes.iter().map(|node| node.address.clone()).collect::<Vec<_>>();
    for at in 0..NODES {
        let (folder, join) = (folder.path().join(format!("node-{at}")), addresses(&nodes));
        nodes.push(Process::start_paying(folder, "127.0.0.1:0", &join, sandbox.address())?);
    }
    let client = Client::connect(&addresses(&nodes), local::administrator()).await?;
    until_stable(&client, NODES).await?;
    let client = client.with_deadline(Duration::from_secs(120));
    apply(&client, "catalogue", catalogue().replacen("meters:", "issuer: {name: Bench, payment_days: 0}\nmeters:", 1))
        .await?;
    import(&client, 0..payers).await?;
    println!("{payers} payers · {}", process::machine());

    let memory = async |node: &Process| {
        node.metrics(["reckoner_memory_allocated_bytes", "reckoner_memory_log_cache_bytes"]).await
    };
    let mut before = try_join_all(nodes.iter().map(memory)).await?;
    let begun = Instant::now();
    let card = |account: u32| {
        let [name, kind, token] = ["card", "card", &format!("tok_{account:020}")].map(String::from);
        client.put_instrument(PutInstrumentRequest {
            customer: self::name(account),
            name,
            kind,
            token,
            ..Default::default()
        })
    };
    stream::iter(0..payers).map(card).buffer_unordered(CALLERS).try_for_each(async |_| Ok(())).await?;
    println!("cards added, one call each   {:>8.1} s", begun.elapsed().as_secs_f64());

    // Bills are due on the day of their issue, so collection begins with the close.
    let begun = Instant::now();
    close_all(&client, FIRST.parse()?, payers).await?;
    println!("bills issued                 {:>8.1} s", begun.elapsed().as_secs_f64());
    for (share, step) in [(payers / 2, "half paid, a leader killed"), (payers, "all paid")] {
        while sandbox.paid() < u64::from(share) {
            ensure!(begun.elapsed() < PATIENCE, "{} of {payers} are paid after an hour", sandbox.paid());
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        println!("{step:<29}{:>8.1} s", begun.elapsed().as_secs_f64());
        if share < payers {
            let status = client.status().await?;
            let id = status.shards.last().context("the cluster has no shard")?.leader_node;
            let leader = status.nodes.iter().find(|node| node.id == id).context("a shard has no leader")?;
            let at = nodes.iter().position(|node| node.address == leader.address).context("the leader is unknown")?;
            before.remove(at);
            drop(nodes.remove(at));
        }
    }

    // The last reports are still on their way.
    let count = async |state: &str| {
        anyhow::Ok(
            client.all_payments(ListPaymentsRequest { state: state.to_owned(), ..Default::default() }).await?.len(),
        )
    };
    while count("sending").await? + count("unknown").await? > 0 {
        ensure!(begun.elapsed() < PATIENCE, "payments stay without an answer");
    }
    let after = memory(&nodes[0]).await?;
    let [all, cache] = [0, 1].map(|at| (after[at] - before[0][at]) / f64::from(payers));
    println!("memory a payer: {:.0} bytes, and {cache:.0} in the log's cache, which has a fixed limit", all - cache);
    let theirs = sandbox.payments();
    let mut paid: Vec<&str> = theirs.iter().filter(|own| own.paid == 1).map(|own| own.order.payer.as_str()).collect();
    paid.sort_unstable();
    paid.dedup();
    ensure!(theirs.iter().all(|own| own.sends == 1), "a payment was sent twice");
    ensure!(paid.len() == payers as usize && sandbox.paid() == u64::from(payers), "{} payers have paid", paid.len());
    ensure!(count("received").await? == payers as usize, "the books do not have every payment");
    println!("each paid once; {} were voided", count("refused").await?);
    Ok(())
}
