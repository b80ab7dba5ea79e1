//! Claim: what an account costs at a month's end does not depend on how many there are. One node imports plain
//! customers on 20 plans with a monthly fee, an allowance and a discount, beside free units and tiers. One in a hundred
//! gets a linked account, another switches its plan each month, and so both are exceptions; one in a thousand more
//! sends usage late for each closed month. Each has 8 counters, and a bill run closes them all.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::documents::standard::IMPORT_ROWS_MAX;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CustomerRow, ImportRequest, ShowBillsRequest};
use reckoner_server::local;
use tokio::task::JoinHandle;

use super::closes::close_all;
use super::ingest::apply;
use super::subscribers::{
    FIRST, METERS, PLANS, catalogue, check_switches, first_day, name, switch, time_allowances, units,
};
use crate::nodes::{Process, in_place};
use crate::process;

/// One customer in so many is an exception.
const EXCEPTION_EVERY: usize = 100;

/// One customer in so many sends a record for the month that was closed last.
const LATE_EVERY: usize = 1_000;

/// Between two records of the producer whose waits are measured.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);

/// Accounts that the producer sends before it starts anew: its client holds all their series in memory.
const ACCOUNTS_A_PRODUCER: usize = 100_000;

/// By then every shard has had a snapshot and a comparison of replicas, which are due each 15 and 10 minutes.
const AFTERMATH: Duration = Duration::from_secs(15 * 60);

/// Accounts whose exceptions are one job.
const ACCOUNTS_A_JOB: usize = 500 * EXCEPTION_EVERY;

/// Runs so many months and prints a line for each step; then the node is killed and started again.
pub async fn run(accounts: u32, months: u32, idle: Duration) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut node = Process::start(folder.path().join("node"), "127.0.0.1:0", &[])?;
    let client = Client::connect(std::slice::from_ref(&node.address), local::administrator()).await?;
    let client = client.with_deadline(Duration::from_secs(120));
    apply(&client, "catalogue", catalogue()).await?;
    println!("{accounts} accounts · {}", process::machine());
    let header = ["wall s", "core s", "µs/account", "MiB used", "resident", "peak"];
    println!("{:<15}{}", "step", header.map(|name| format!("{name:>11}")).concat());

    let step = async |name: &str, node: &Process, work: &mut (dyn Future<Output = Result<()>> + Unpin)| {
        let (begun, before) = (Instant::now(), process::cpu_seconds(node.pid()).unwrap_or(0.0));
        work.await?;
        let (wall, cpu) = (begun.elapsed().as_secs_f64(), process::cpu_seconds(node.pid()).unwrap_or(0.0) - before);
        let times = [wall, cpu, cpu * 1e6 / f64::from(accounts)].map(|own| format!("{own:>11.1}"));
        let peak = process::peak_rss_bytes(node.pid()).unwrap_or(0);
        let memory = [node.metrics(["reckoner_memory_allocated_bytes"]).await?[0] as u64, node.memory_bytes()?, peak];
        println!("{name:<15}{}{}", times.concat(), memory.map(|bytes| format!("{:>11}", bytes >> 20)).concat());
        anyhow::Ok(())
    };
    step("onboarding", &node, &mut Box::pin(onboard(&client, accounts))).await?;
    let (mut cycle, mut sent): (CycleId, u64) = (FIRST.parse()?, 0);
    for month in 0..months {
        let usage = async {
            if month > 0 {
                fill(&client, (2..accounts).step_by(LATE_EVERY), cycle.previous(), &mut sent).await?;
            }
            for some in parts(0..accounts, ACCOUNTS_A_PRODUCER) {
                fill(&client, some, cycle, &mut sent).await?;
            }
            Ok(())
        };
        step(&format!("usage {cycle}"), &node, &mut Box::pin(usage)).await?;
        step(&format!("plans {cycle}"), &node, &mut Box::pin(switch(&client, accounts, month))).await?;
        println!("  an allowance is told in: {}", time_allowances(&client, accounts, cycle).await?);

        let probe = Probe::start(&client, "close", accounts, cycle.next()).await?;
        let (close, flushes) = (close_all(&client, cycle, accounts).map_ok(drop), slow_flushes(&node).await?);
        step(&format!("close {cycle}"), &node, &mut Box::pin(close)).await?;
        println!("  usage waited meanwhile: {}", probe.end().await?);
        println!("  {} changes of the log waited over 50 ms for the disk", slow_flushes(&node).await? - flushes);
        cycle = cycle.next();
    }
    println!("  {} MiB on disk", bytes_in(&node.folder)? >> 20);
    check_bill(&client).await?;
    println!("  {} who switched have the bills of their rows in a contract", check_switches(&client, accounts).await?);
    if !idle.is_zero() {
        // The node first writes snapshots of the new state, and hashes it for its next comparison of replicas.
        let rest = |time| Box::pin(tokio::time::sleep(time).map(Ok));
        step("after the close", &node, &mut rest(AFTERMATH.min(idle))).await?;
        step("idle", &node, &mut rest(idle)).await?;
    }

    node.tell(9)?;
    let begun = Instant::now();
    node.again(&[])?;
    in_place(&client, 1).await?;
    check_bill(&client).await?;
    let (wall, cpu) = (begun.elapsed().as_secs_f64(), process::cpu_seconds(node.pid()).unwrap_or(0.0));
    println!("{:<15}{wall:>11.1}{cpu:>11.1}", "back after kill");
    Ok(())
}

async fn slow_flushes(node: &Process) -> Result<f64> {
    let names = ["reckoner_log_flush_seconds_count", r#"reckoner_log_flush_seconds_bucket{le="0.05"}"#];
    node.metrics(names).await.map(|[all, quick]| all - quick)
}

pub(super) fn bytes_in(path: &Path) -> Result<u64> {
    // A snapshot may go while it is looked at.
    let Ok(entries) = std::fs::read_dir(path) else { return Ok(path.metadata().map_or(0, |file| file.len())) };
    entries.map(|entry| bytes_in(&entry?.path())).sum()
}

/// Rows and documents come as one stream: the exceptions of some customers are applied while the next are imported.
async fn onboard(client: &Client, accounts: u32) -> Result<()> {
    let part = |some: Range<u32>| async move {
        import(client, some.clone()).await?;
        link_accounts(client, some).await
    };
    stream::iter(parts(0..accounts, ACCOUNTS_A_JOB)).map(part).buffered(3).try_collect().await
}

pub(super) async fn import(client: &Client, accounts: Range<u32>) -> Result<()> {
    let contract = |number: u32| format!("name: deal-{number}\nsubscriptions: [{{id: main, plan: plan-{number}}}]\n");
    let row = |account: u32| CustomerRow {
        customer: name(account),
        since: format!("{FIRST}-{:02}", first_day(account)),
        contract: format!("deal-{}", account % PLANS),
        catalogue: String::new(),
    };
    let call = |some: Range<u32>| async move {
        let (contracts, rows) = ((0..PLANS).map(contract).collect(), some.map(row).collect());
        let (catalogue, close) = ("bench".to_owned(), "manual".to_owned());
        let reply = client.import(ImportRequest { catalogue, close, contracts, rows, ..Default::default() }).await?;
        ensure!(reply.refused == 0, "{:?}", reply.customers.iter().find(|own| own.refusal.is_some()));
        Ok(())
    };
    stream::iter(parts(accounts, IMPORT_ROWS_MAX)).then(call).try_collect().await
}

async fn link_accounts(client: &Client, accounts: Range<u32>) -> Result<()> {
    let document = |account: u32| {
        let (name, cycles) = (name(account), format!("{{first: {FIRST}, close: manual}}"));
        format!("kind: Hierarchy\ncustomer: {name}\ncatalogue: bench\naccounts: [{{id: {name}-a}}]\ncycles: {cycles}\n")
    };
    let text: Vec<String> = accounts.clone().step_by(EXCEPTION_EVERY).map(document).collect();
    apply(client, &format!("exceptions-{}", accounts.start), text.join("---\n")).await
}

fn key(account: u32, meter: u32) -> Result<SeriesKey> {
    Ok(SeriesKey::new(AccountId::new(&name(account))?, "bench", format!("units-{meter}"), "", "", Vec::new()))
}

/// Gives every counter of some accounts a record. `sent` is the producer's last number.
async fn fill(client: &Client, accounts: impl Iterator<Item = u32>, cycle: CycleId, sent: &mut u64) -> Result<()> {
    let keys = (0..METERS).map(|meter| key(0, meter)).collect::<Result<Vec<_>>>()?;
    let producer = ProducerId::new("fill")?;
    let epoch = client.open_producer(&producer, None, None).await?.epoch;
    let (settings, before) = (BatchSettings { resume_after: Some(*sent), ..BatchSettings::default() }, *sent);
    let batcher = Batcher::sequenced(client.clone(), producer, epoch, settings, |_: AnsweredRecords<'_>| {}).await?;
    let start = cycle.start();
    for number in accounts {
        let account = AccountId::new(&name(number))?;
        for (meter, own) in (0..).zip(&keys) {
            let key = SeriesKey { account: account.clone(), dimensions: own.dimensions.clone() };
            let series = batcher.define(&key, slot_of(account.as_str()), 3);
            batcher.push(series, i128::from(units(number, meter)) * 1_000, start).await?;
            *sent += 1;
        }
    }
    let totals = batcher.flush().await?;
    ensure!(
        totals.accepted + totals.late + totals.duplicate == *sent - before,
        "not every record is counted: {totals:?}"
    );
    Ok(())
}

/// A task that sends one record after the other, each to another account, and notes how long they take.
pub(super) struct Probe {
    stop: Arc<AtomicBool>,
    waits: JoinHandle<Result<Vec<Duration>>>,
}

impl Probe {
    pub async fn start(client: &Client, step: &str, accounts: u32, cycle: CycleId) -> Result<Probe> {
        Probe::start_on(client, step, (accounts, |account| key(account, 0), 3), cycle).await
    }

    /// The same for so many accounts, with the series of each and its scale.
    pub async fn start_on(
        client: &Client,
        step: &str,
        (accounts, key, scale): (u32, fn(u32) -> Result<SeriesKey>, u8),
        cycle: CycleId,
    ) -> Result<Probe> {
        let producer = ProducerId::new(&format!("probe {step} {cycle}"))?;
        let epoch = client.open_producer(&producer, None, None).await?.epoch;
        let (settings, sink) = (BatchSettings::default(), |_: AnsweredRecords<'_>| {});
        let batcher = Batcher::sequenced(client.clone(), producer, epoch, settings, sink).await?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let waits = tokio::spawn(async move {
            let mut waits = Vec::new();
            for account in (0..accounts).cycle().take_while(|_| !stopped.load(Ordering::Relaxed)) {
                let (key, begun) = (key(account)?, Instant::now());
                batcher.push(batcher.define(&key, slot_of(key.account.as_str()), scale), 1, cycle.start()).await?;
                batcher.flush().await?;
                waits.push(begun.elapsed());
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
            Ok(waits)
        });
        Ok(Probe { stop, waits })
    }

    /// Waits for the last record, and tells how long they took.
    pub async fn end(self) -> Result<String> {
        self.stop.store(true, Ordering::Relaxed);
        let mut waits = self.waits.await??;
        waits.sort_unstable();
        let ms = |share: usize| waits.get(waits.len().saturating_sub(1) * share / 100).map_or(0, Duration::as_millis);
        let (slow, all) = (waits.iter().filter(|wait| wait.as_millis() > 50).count(), waits.len());
        Ok(format!("median {} ms, p99 {}, at most {}; {slow} of {all} over 50", ms(50), ms(99), ms(100)))
    }
}

/// Customer 1 uses 1, 51, ... 351 units. Even meters: (0 + 81 + 191 + 291) x 0.02 = 11.26. Odd ones: 51 x 0.09 +
/// 3 x 9 + (51 + 151 + 251) x 0.05 = 54.24. With the fee of 30 that is 95.50, and 2 % off leave 93.59.
async fn check_bill(client: &Client) -> Result<()> {
    let request = ShowBillsRequest { customer: name(1), cycle: FIRST.to_owned(), ..Default::default() };
    let bills = client.bills(request).await?.bills;
    let payable: Vec<&str> = bills.iter().flat_map(|bill| &bill.detail).map(|own| own.payable.as_str()).collect();
    ensure!(payable == ["93.59"], "the first bill of {} is {payable:?}, not 93.59", name(1));
    Ok(())
}

pub(super) fn parts(accounts: Range<u32>, size: usize) -> impl Iterator<Item = Range<u32>> {
    accounts.clone().step_by(size).map(move |first| first..accounts.end.min(first + size as u32))
}
