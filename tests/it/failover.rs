//! Leaders go, one after the other, while usage comes: killed without a word, then after a leadership transfer. The
//! next leader takes over, every record counts once, and the node that comes back has the same state as the others. One
//! whose process has ended is not waited for.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::id::ShardId;
use reckoner_core::placement::{ShardMap, slot_of};
use reckoner_runtime::config::Config;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::push::{Producer, ROOT, counted, set_up, units_through};
use reckoner_tests::replicas::replicas_agree;

const SHARDS: u16 = 2;

const PATIENCE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_goes_on_and_counts_once() -> anyhow::Result<()> {
    let mut cluster =
        LocalCluster::start(LocalConfig { nodes: 3, shards: SHARDS.into(), ..LocalConfig::default() }).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let shard = ShardMap::even(SHARDS).shard_of(slot_of(ROOT));

    // One producer pushes throughout all failovers.
    let producer = Arc::new(Producer::begin(&client).await?);
    let stop = Arc::new(Mutex::new(false));
    let pushing = tokio::spawn({
        let (producer, stop) = (producer.clone(), stop.clone());
        async move { producer.push_until(&stop).await }
    });

    // The leader goes three times, by a crash or by an orderly stop.
    for kill in [true, false, true] {
        producer.progress(100).await?;
        let leader = cluster.wait_leader(shard, PATIENCE).await.expect("somebody leads");
        let told = producer.heard.lock().units();
        if kill {
            cluster.kill(leader).await
        } else {
            cluster.stop_node(leader).await
        }

        // Another node takes over and has every acknowledged record.
        producer.progress(100).await?;
        let next = cluster.wait_leader(shard, PATIENCE).await;
        assert!(next.is_some_and(|next| next != leader), "{next:?} leads after node {leader} went");
        let (_, sum) = counted(&client).await?;
        assert!(sum >= told, "{told} were acknowledged by node {leader}, {sum} are counted after it went");

        cluster.restart(leader).await?;
        cluster.ready(PATIENCE).await?;
    }

    // The producer's retries have counted nothing twice.
    *stop.lock() = true;
    let last = pushing.await??;
    producer.flush().await?;
    assert_eq!(counted(&client).await?, (last, units_through(last)), "every record once");
    replicas_agree(&cluster, shard, 3).await?;
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_process_has_ended_is_replaced_at_once() -> anyhow::Result<()> {
    // An election timeout of 30 s replaces a silent leader after 75 s at the earliest, which is longer than PATIENCE.
    for kill in [true, false] {
        let settings = Config { election_timeout_ms: Some(30_000), ..Config::default() };
        let config = LocalConfig { nodes: 3, shards: 6, settings, ready_timeout: PATIENCE, ..LocalConfig::default() };
        let mut cluster = LocalCluster::start(config).await?;
        let client = cluster.client();
        set_up(&client).await?;
        let producer = Producer::begin(&client).await?;
        producer.push(1..=100).await?;
        producer.flush().await?;

        let shard = ShardMap::even(6).shard_of(slot_of(ROOT));
        let lost = cluster.wait_leader(shard, PATIENCE).await.expect("somebody leads");
        let failover = async {
            if kill {
                cluster.kill(lost).await;
            } else {
                cluster.stop_node(lost).await;
            }
            for shard in (1..=6).map(ShardId) {
                assert!(cluster.wait_leader(shard, PATIENCE).await.is_some(), "nobody leads shard {shard}");
            }
            producer.push(101..=200).await?;
            producer.flush().await
        };
        tokio::time::timeout(PATIENCE, failover).await.expect("usage is acknowledged before any election timeout")?;
        cluster.stop().await;
    }
    Ok(())
}
