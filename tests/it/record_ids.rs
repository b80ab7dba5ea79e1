//! Records with ids through real nodes whose memory holds few of them: a replay is a duplicate and a late record counts
//! after a failover, a restart, a slot move and a restore, until the ids expire. Concurrent requests share log entries,
//! and cached routes follow an account that moves.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use reckoner_cluster::background::admin::document_sweep::sweep_id_runs;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::usage::ids::ID_BYTES;
use reckoner_files::backup::take::take;
use reckoner_runtime::clock::ManualClock;
use reckoner_runtime::config::Config;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::set_layout_request::Change;
use reckoner_sdk::proto::{GetUsageRequest, PushRowsRequest, SetLayoutRequest, UsageRow};
use reckoner_server::local::{self, LocalCluster, LocalConfig};
use reckoner_server::node::Node;
use reckoner_server::offline::restore::restore;
use reckoner_tests::push::{document, set_clocks, units};
use reckoner_tests::roots::{apply, counted, expected, root, set_up};
use serde_json::json;

const PATIENCE: Duration = Duration::from_secs(60);

/// Record `n` is `n` seconds older than the first, so each new record is late.
fn row(number: u64) -> UsageRow {
    UsageRow {
        id: format!("event-{number}"),
        account: root(number),
        service: "units".into(),
        usage_type: "unit".into(),
        quantity: units(number).to_string(),
        start_ns: "2024-09-10".parse::<Timestamp>().unwrap().0 - number as i64 * SECOND,
        ..UsageRow::default()
    }
}

async fn push_rows(client: &Client, rows: Vec<UsageRow>) -> Result<String> {
    let reply = client.push_rows(PushRowsRequest { producer: "gateway".into(), epoch: None, rows }).await?;
    let mut words: Vec<(u32, String)> = Vec::new();
    for range in reply.verdicts {
        let word = range.refusal.as_ref().map_or_else(|| format!("{:?}", range.kind()), |why| why.reason.clone());
        match words.last_mut().filter(|last| last.1 == word) {
            Some(last) => last.0 += range.count,
            None => words.push((range.count, word)),
        }
    }
    Ok(words.iter().map(|(count, word)| format!("{count} {word}")).collect::<Vec<_>>().join(", "))
}

async fn push(client: &Client, numbers: RangeInclusive<u64>) -> Result<String> {
    push_rows(client, numbers.map(row).collect()).await
}

/// Sends all records so far again, and 100 late ones.
async fn replay(client: &Client, sent: &mut u64) -> Result<()> {
    assert_eq!(push(client, 1..=*sent).await?, format!("{sent} Duplicate"));
    *sent += 100;
    push(client, *sent - 99..=*sent).await?;
    assert_eq!(counted(client, "2024-09").await?, expected(1..=*sent));
    Ok(())
}

/// A cluster with memory for 40 ids.
async fn start(config: LocalConfig) -> Result<(LocalCluster, Client)> {
    let settings = Config { ids_bytes_max: 40 * ID_BYTES, ..config.settings.clone() };
    let cluster = LocalCluster::start(LocalConfig { settings, ..config }).await?;
    let client = cluster.client();
    set_up(&client).await?;
    Ok((cluster, client))
}

async fn until(is_done: impl AsyncFn() -> Result<bool>) -> Result<()> {
    let begun = Instant::now();
    while !is_done().await? {
        ensure!(begun.elapsed() < PATIENCE, "it does not happen");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

fn run_files(node: &Node) -> Vec<std::path::PathBuf> {
    let files = std::fs::read_dir(Path::new(&node.context().config.data_dir).join("bills/ids")).into_iter().flatten();
    files.map(|file| file.unwrap().path()).filter(|path| path.extension().is_none()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_on_disk_survive_a_failover_a_restart_damage_a_slot_move_and_a_restore() -> Result<()> {
    let (mut cluster, client) = start(LocalConfig { nodes: 3, shards: 2, ..LocalConfig::default() }).await?;
    let mut sent = 1_000;
    push(&client, 1..=sent).await?;
    replay(&client, &mut sent).await?;

    let leader = cluster.wait_leader(ShardId(1), PATIENCE).await.expect("a leader");
    cluster.kill(leader).await;
    replay(&client, &mut sent).await?;
    cluster.restart(leader).await?;
    for node in 1..=3 {
        cluster.kill(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await?;
    }
    cluster.ready(PATIENCE).await?;
    replay(&client, &mut sent).await?;

    // A leader whose files are damaged gets them from the others.
    let leader = cluster.wait_leader(ShardId(1), PATIENCE).await.and_then(|id| cluster.node(id)).expect("a leader");
    let files = run_files(leader);
    assert!(files.len() >= 2, "{files:?}");
    files.iter().try_for_each(|file| std::fs::write(file, vec![1; std::fs::metadata(file)?.len() as usize]))?;
    replay(&client, &mut sent).await?;

    client.set_layout(SetLayoutRequest { change: Some(Change::Scale(3)), plan: false, id: String::new() }).await?;
    until(async || {
        Ok(client.status().await.map(|own| own.shards.len() == 3 && own.slots_to_move + own.slots_moving == 0)?)
    })
    .await?;
    replay(&client, &mut sent).await?;

    let folder = tempfile::tempdir()?;
    let (backup, data_dir) = (folder.path().join("backup"), folder.path().join("restored"));
    take(&client, &backup, PATIENCE, &mut |_| ()).await?;
    cluster.stop().await;
    restore(&backup, &data_dir, "127.0.0.1:1", &mut |_| ())?;
    let node =
        Node::open(Config { data_dir, listen: "127.0.0.1:0".into(), ..Config::default() }, local::secret()).await?;
    node.ready(PATIENCE).await?;
    replay(&Client::connect(&[node.address().to_owned()], local::administrator()).await?, &mut sent).await?;
    node.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_expire_after_35_days_and_their_files_are_deleted() -> Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-20".parse()?));
    let (cluster, client) =
        start(LocalConfig { shards: 1, clock: Some(clock.clone()), ..LocalConfig::default() }).await?;
    let node = cluster.node(1).expect("a node");
    let sweep = async || sweep_id_runs(node.context()).await.map_err(anyhow::Error::msg);
    assert_eq!(push(&client, 1..=1_000).await?, "1000 Accepted");

    set_clocks(&clock, "2024-10-24T23:00:00Z").await?;
    assert_eq!((sweep().await?, sweep().await?, push(&client, 1..=1).await?), (0, 0, "1 Duplicate".to_owned()));

    clock.set("2024-10-25T01:00:00Z".parse()?);
    until(async || Ok(push(&client, 1..=1).await? == "1 ID_TOO_OLD")).await?;
    assert_eq!((sweep().await?, sweep().await?, run_files(node).len()), (0, 1, 0));
    let recent = UsageRow { start_ns: "2024-09-11".parse::<Timestamp>()?.0, ..row(1_001) };
    assert_eq!(push_rows(&client, vec![recent]).await?, "1 Accepted");
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_share_log_entries_and_get_their_own_verdicts() -> Result<()> {
    let (cluster, client) = start(LocalConfig { shards: 1, ..LocalConfig::default() }).await?;
    push(&client, 1..=40).await?;
    let caller = async |first: u64| {
        for number in (first..=360).step_by(32) {
            let unknown = UsageRow { account: "nobody".into(), ..row(number) };
            let expected = if number <= 40 { "1 Duplicate" } else { "1 Accepted" };
            let rows = if number % 50 == 0 { vec![row(number), unknown] } else { vec![row(number)] };
            let expected = if rows.len() == 2 { format!("{expected}, 1 UNKNOWN_ACCOUNT") } else { expected.to_owned() };
            assert_eq!(push_rows(&client, rows).await?, expected, "{number}");
        }
        anyhow::Ok(())
    };
    futures::future::try_join_all((1..=32).map(caller)).await?;
    assert_eq!(counted(&client, "2024-09").await?, expected(1..=360));
    let batches = cluster.node(1).expect("a node").context().counts.batches.get();
    assert!(batches < 360, "360 requests took {batches} batches");
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cached_route_follows_an_account_that_moves_and_a_new_meter_is_seen() -> Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-20".parse()?));
    let (cluster, client) = start(LocalConfig { clock: Some(clock), ..LocalConfig::default() }).await?;
    let hierarchy = json!({ "kind": "Hierarchy", "customer": "seller", "catalogue": "units",
        "accounts": [{ "id": "shop" }], "cycles": { "first": "2024-08", "close": "manual" } });
    apply(&client, "seller", vec![document("Hierarchy", hierarchy)]).await?;
    let of_shop = |number: u64, day: &str, usage_type: &str| {
        let (account, start_ns) = ("shop".into(), day.parse::<Timestamp>().unwrap().0);
        UsageRow { account, start_ns, usage_type: usage_type.into(), quantity: number.to_string(), ..row(number) }
    };
    let rows = vec![of_shop(1, "2024-09-10", "unit"), of_shop(2, "2024-10-02", "extra")];
    assert_eq!(push_rows(&client, rows.clone()).await?, "1 Accepted, 1 UNKNOWN_METER");

    let transfer = json!({ "account": "shop", "from": "seller", "to": "r-1", "at": "2024-10-01" });
    apply(&client, "move", vec![document("AccountMove", transfer)]).await?;
    assert_eq!(push_rows(&client, vec![of_shop(4, "2024-10-02", "unit")]).await?, "1 Accepted");
    let meter = |id: &str| json!({ "id": id, "service": "units", "usage_type": id, "scale": 0 });
    let catalogue = json!({ "kind": "Catalogue", "name": "units", "currency": "USD", "effective": "2024-10",
        "meters": [meter("unit"), meter("extra")],
        "skus": [{ "id": "unit", "match": { "service": "units" }, "unit": "unit", "rate": "0.50" }] });
    apply(&client, "extra", vec![document("Catalogue", catalogue)]).await?;
    assert_eq!(push_rows(&client, rows).await?, "1 Duplicate, 1 Accepted");

    for (customer, cycle, total) in [("seller", "2024-09", 1), ("seller", "2024-10", 0), ("r-1", "2024-10", 2 + 4)] {
        let request = GetUsageRequest { customer: customer.into(), cycle: cycle.into(), ..Default::default() };
        let counters = client.usage(request).await?.counters;
        assert_eq!(counters.iter().map(|own| own.quantity.parse::<u64>().unwrap()).sum::<u64>(), total, "{customer}");
    }
    cluster.stop().await;
    Ok(())
}
