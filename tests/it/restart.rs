//! The power goes everywhere at once, in the open cycle and after its close: what was acknowledged is counted, what was
//! billed is the same bill, positions do not run back, and sending everything again adds nothing.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::background::admin::document_sweep::sweep;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::push::{CYCLE, Producer, ROOT, counted, set_clocks, set_up, units_through};

const PATIENCE: Duration = Duration::from_secs(60);

async fn power_loss(cluster: &mut LocalCluster) -> anyhow::Result<()> {
    for node in 1..=3 {
        cluster.kill(node).await;
    }
    for node in 1..=3 {
        cluster.restart(node).await?;
    }
    Ok(cluster.ready(PATIENCE).await?)
}

async fn position(client: &Client) -> anyhow::Result<(u32, u64)> {
    let request = proto::GetUsageRequest { customer: ROOT.into(), cycle: CYCLE.into(), ..Default::default() };
    let position = client.usage(request).await?.position.unwrap_or_default();
    Ok((position.shard, position.index))
}

async fn bills(client: &Client) -> anyhow::Result<Vec<(String, Vec<u8>, String)>> {
    let request = proto::ShowBillsRequest { customer: ROOT.into(), cycle: CYCLE.into(), ..Default::default() };
    let reply = client.bills(request).await?;
    let row = |bill: &proto::Bill| {
        (bill.number.clone(), bill.body_hash.to_vec(), bill.detail.clone().unwrap_or_default().payable)
    };
    Ok(reply.bills.iter().map(row).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_at_once_lose_nothing_that_was_acknowledged() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-20T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 3, shards: 2, clock: Some(clock.clone()), ..LocalConfig::default() };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;
    Producer::begin(&client).await?.push(1..=1_000).await?;
    let producer = Producer::begin(&client).await?;
    producer.push(1..=1_000).await?;
    producer.flush().await?;
    let before = position(&client).await?;

    // The hierarchy is in its shard's state by now. The catalogue's document stays, and is read again after the start.
    let mut gone = 0;
    for node in cluster.running() {
        for _ in 0..2 {
            gone += sweep(node.context()).await.map_err(anyhow::Error::msg)?;
        }
    }
    assert!(gone > 0, "documents that nobody needs stay on the disk");

    power_loss(&mut cluster).await?;
    assert_eq!(counted(&client).await?, (1_000, units_through(1_000)));
    let after = position(&client).await?;
    assert!(after.0 == before.0 && after.1 >= before.1, "position {before:?} ran back to {after:?}");
    let again = Producer::begin(&client).await?;
    again.push(1..=1_200).await?;
    again.flush().await?;
    assert_eq!(again.heard.lock().duplicates, 1_000);
    assert_eq!(counted(&client).await?, (1_200, units_through(1_200)));

    set_clocks(&clock, "2024-10-02T00:00:00Z").await?;
    let closed = client.close(&AccountId::new(ROOT)?, CYCLE.parse()?).await?;
    assert_eq!(closed.state, "issued", "{closed:?}");
    let issued = bills(&client).await?;
    // Half a dollar a unit.
    assert_eq!(issued.len(), 1);
    let halves: Money = issued[0].2.parse()?;
    assert_eq!(halves.0 * 2, Money::ONE.0 * units_through(1_200));

    power_loss(&mut cluster).await?;
    assert_eq!(bills(&client).await?, issued, "a bill never changes");
    let late = Producer::begin(&client).await?;
    late.push(1..=1_300).await?;
    late.flush().await?;
    assert_eq!(late.heard.lock().duplicates, 1_200, "what was billed is recognised after the close, too");
    assert_eq!(bills(&client).await?, issued, "what comes late is on no issued bill");
    cluster.stop().await;
    Ok(())
}

/// Machines get new addresses; the others hear of that from the node itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_under_another_address_takes_part_again() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2024-09-20T00:00:00Z".parse()?));
    let config = LocalConfig { nodes: 1, shards: 2, clock: Some(clock), ..LocalConfig::default() };
    let mut cluster = LocalCluster::start(config).await?;
    set_up(&cluster.client()).await?;
    cluster.join().await?;
    cluster.join().await?;
    let has_all = |cluster: &LocalCluster| {
        let state = cluster.node(1).map(|node| node.context().meta.state());
        state.is_some_and(|state| state.replicas().iter().all(|row| row.is_stable() && row.nodes.len() == 3))
    };
    let deadline = tokio::time::Instant::now() + PATIENCE;
    while !has_all(&cluster) && tokio::time::Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.stop_node(2).await;
    cluster.restart_elsewhere(2).await?;
    cluster.ready(PATIENCE).await?;

    // Without another node nothing is acknowledged unless it is found.
    cluster.kill(3).await;
    cluster.ready(PATIENCE).await?;
    let client = cluster.client();
    let producer = Producer::begin(&client).await?;
    producer.push(1..=100).await?;
    producer.flush().await?;
    assert_eq!(counted(&client).await?, (100, units_through(100)));
    cluster.stop().await;
    Ok(())
}
