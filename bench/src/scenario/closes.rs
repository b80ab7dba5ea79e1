//! Claims: a month's end always ends. A node closes many small customers at once, then one large one, beside which a
//! small neighbour has its bill as soon as ever. And years cost nothing: after many months a node starts as fast as
//! after one, holds as many files open, and a new node joins.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::time::CycleId;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;

use super::ingest::{apply, define};
use super::rejoin::config;
use crate::nodes::{Process, in_place};
use crate::process;
use crate::report::{self, CloseRun, YearsRun};
use crate::workload::Shape;

/// Hierarchies of one job.
const HIERARCHIES_A_JOB: u32 = 500;

/// Meters of the large hierarchy: its other counters come from accounts.
const METERS: u32 = 50;

/// Memory that a start has used and left goes back to the system by then.
const PAGES_RETURN: Duration = Duration::from_secs(15);

/// The first month that is closed; a year ago at least, so that all may be.
const FIRST: &str = "2024-09";

/// Applies the catalogue and all customers, which begin with a month.
async fn set_up(client: &Client, shape: &Shape, first: CycleId) -> Result<()> {
    let dated = |text: String| text.replace(FIRST, &first.to_string());
    apply(client, "bench-catalogue", dated(shape.catalogue())).await?;
    let roots: Vec<u32> = (0..shape.roots).collect();
    for some in roots.chunks(HIERARCHIES_A_JOB as usize) {
        let text: Vec<String> = some.iter().map(|root| dated(shape.hierarchy(*root))).collect();
        apply(client, &format!("bench-customers-{}", some[0]), text.join("---\n")).await?;
    }
    Ok(())
}

/// Gives the first `counters` a record each in a month.
async fn fill(client: &Client, shape: &Shape, counters: u32, cycle: CycleId) -> Result<()> {
    let producer = ProducerId::new(&format!("fill-{cycle}"))?;
    let epoch = client.open_producer(&producer, None, None).await?.epoch;
    let batcher =
        Batcher::sequenced(client.clone(), producer, epoch, BatchSettings::default(), |_: AnsweredRecords<'_>| {})
            .await?;
    for series in define(&batcher, shape, 0..counters)? {
        batcher.push(series, 1_000, cycle.start()).await?;
    }
    batcher.flush().await?;
    let totals = batcher.totals();
    ensure!(totals.accepted == u64::from(counters), "not every record of {cycle} is counted: {totals:?}");
    Ok(())
}

/// Closes a month of all customers; how long that took.
pub(super) async fn close_all(client: &Client, cycle: CycleId, bills: u32) -> Result<Duration> {
    let begin = Instant::now();
    let mut progress = client.close_all(cycle).await?;
    let mut last = None;
    while let Some(message) = progress.message().await? {
        last = Some(message);
    }
    let last = last.context("the close told nothing")?;
    ensure!(last.done && last.bills == u64::from(bills), "{cycle} has {} bills of {bills}", last.bills);
    Ok(begin.elapsed())
}

/// Closes `customers` small ones at once, then one with `counters`, and a small neighbour beside it.
pub async fn close(customers: u32, counters: u32) -> Result<CloseRun> {
    let cycle: CycleId = FIRST.parse()?;
    let folder = tempfile::tempdir()?;
    let many = {
        let node = Process::start(folder.path().join("many"), "127.0.0.1:0", &[])?;
        let client = Client::connect(std::slice::from_ref(&node.address), config()).await?;
        let shape = Shape { roots: customers, accounts_per_root: 1, meters: 1, exponent: 0.0, days: 30 };
        eprintln!("{customers} customers are applied");
        set_up(&client, &shape, cycle).await?;
        fill(&client, &shape, customers, cycle).await?;
        eprintln!("their month is closed");
        close_all(&client, cycle, customers).await?
    };

    let node = Process::start(folder.path().join("large"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), config()).await?;
    let accounts_per_root = counters.div_ceil(METERS);
    let shape = Shape { roots: 2, accounts_per_root, meters: METERS, exponent: 0.0, days: 30 };
    set_up(&client, &shape, cycle).await?;
    let of_large = accounts_per_root * METERS;
    eprintln!("{of_large} counters of one hierarchy get a record each");
    // One more is its neighbour's.
    fill(&client, &shape, of_large + 1, cycle).await?;
    let (large, neighbour) = (AccountId::new(&shape.root_name(0))?, AccountId::new(&shape.root_name(1))?);
    eprintln!("its month is closed, and that of a neighbour beside it");
    let timed = async |root: &AccountId| {
        let begin = Instant::now();
        // An answer may come before the bills do.
        while client.close(root, cycle).await?.state != "issued" {}
        anyhow::Ok(begin.elapsed())
    };
    let beside = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        timed(&neighbour).await
    };
    let (large, beside) = tokio::try_join!(timed(&large), beside)?;
    Ok(CloseRun {
        scenario: "close".to_owned(),
        customers,
        customers_ms: many.as_secs_f64() * 1e3,
        counters: of_large,
        large_ms: large.as_secs_f64() * 1e3,
        neighbour_ms: beside.as_secs_f64() * 1e3,
        machine: process::machine(),
        commit: report::commit(),
    })
}

/// Closes many months of `customers`, and measures what a node costs after one and after all of them.
pub async fn years(customers: u32, months: u32) -> Result<YearsRun> {
    ensure!(months >= 2, "two months are needed at least");
    let last: CycleId = FIRST.parse()?;
    let first = (1..months).fold(last, |cycle, _| cycle.previous());
    let folder = tempfile::tempdir()?;
    let mut node = Process::start(folder.path().join("first"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), config()).await?;
    let shape = Shape { roots: customers, accounts_per_root: 1, meters: 1, exponent: 0.0, days: 30 };
    eprintln!("{customers} customers are applied");
    set_up(&client, &shape, first).await?;

    // History grows month by month; only the first and the last month are measured.
    let mut costs = Vec::new();
    let mut cycle = first;
    for month in 1..=months {
        fill(&client, &shape, customers, cycle).await?;
        close_all(&client, cycle, customers).await?;
        cycle = cycle.next();
        if month == 1 || month == months || month % 12 == 0 {
            let own = costs_of(&mut node).await?;
            eprintln!(
                "{month} of {months} months: start {:.1?}, {} files, {} MiB",
                own.start,
                own.files,
                own.memory >> 20
            );
            costs.push(own);
        }
    }

    // The time to join shows what that history costs a new replica.
    eprintln!("a second node joins");
    let begin = Instant::now();
    let _second = Process::start(folder.path().join("second"), "127.0.0.1:0", std::slice::from_ref(&node.address))?;
    let client = Client::connect(std::slice::from_ref(&node.address), config()).await?;
    in_place(&client, 2).await?;
    let join = begin.elapsed();

    let (once, after) = (&costs[0], &costs[costs.len() - 1]);
    Ok(YearsRun {
        scenario: "years".to_owned(),
        customers,
        months,
        start_ms_after_one: once.start.as_secs_f64() * 1e3,
        start_ms: after.start.as_secs_f64() * 1e3,
        files_after_one: once.files,
        files: after.files,
        memory_bytes_after_one: once.memory,
        memory_bytes: after.memory,
        join_ms: join.as_secs_f64() * 1e3,
        machine: process::machine(),
        commit: report::commit(),
    })
}

/// What a node costs that has just started.
struct Costs {
    start: Duration,
    files: u64,
    memory: u64,
}

/// Kills the node and starts it again, until every shard answers.
async fn costs_of(node: &mut Process) -> Result<Costs> {
    node.tell(9)?;
    node.wait()?;
    let begin = Instant::now();
    node.again(&[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), config()).await?;
    in_place(&client, 1).await?;
    let start = begin.elapsed();
    tokio::time::sleep(PAGES_RETURN).await;
    Ok(Costs { start, files: node.files_open()?, memory: node.memory_bytes()? })
}
