//! Every node is stopped in order and started again, one after the other, while usage comes and is read: clients with
//! their usual patience see no error, nothing is lost or doubled, and both go on while a node is down.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_sdk::client::Client;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::replicas::replicas_agree;
use reckoner_tests::roots::{Pusher, counted, expected, root, roots, set_up};

const PATIENCE: Duration = Duration::from_secs(60);

/// Reads one root after the other, and counts the answers.
async fn read(client: &Client, stop: &AtomicBool, reads: &AtomicU64) -> anyhow::Result<()> {
    while !stop.load(Ordering::SeqCst) {
        let root = AccountId::new(&root(reads.load(Ordering::SeqCst)))?;
        let form = reckoner_sdk::proto::BillForm::Canonical;
        client.estimate(&root, None, Some("2024-09".parse()?), form).await.context("a read failed")?;
        reads.fetch_add(1, Ordering::SeqCst);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

/// Waits until 500 more records are acknowledged and every root has been read again.
async fn progress(pusher: &Pusher, reads: &AtomicU64) -> anyhow::Result<()> {
    let accepted = || pusher.told.lock().accepted;
    let (records_wanted, reads_wanted) = (accepted() + 500, reads.load(Ordering::SeqCst) + roots().count() as u64);
    let waiting = async {
        while accepted() < records_wanted || reads.load(Ordering::SeqCst) <= reads_wanted {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(PATIENCE, waiting).await.context("usage or reads have stopped")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_restart_in_turn_and_no_call_fails() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 3, shards: 3, ..LocalConfig::default() }).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let pusher = Arc::new(Pusher::begin(&client).await?);
    pusher.push(1..=200, "2024-09-10T00:00:00Z").await?;
    pusher.flush().await?;

    // Writes and reads go on in the background.
    let (stop, reads) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let pushing = tokio::spawn({
        let (pusher, stop) = (pusher.clone(), stop.clone());
        async move {
            let mut last = 200;
            while !stop.load(Ordering::SeqCst) {
                pusher.push(last + 1..=last + 20, "2024-09-10T00:00:00Z").await?;
                last += 20;
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
            anyhow::Ok(last)
        }
    });
    // A client of its own, which knows only what it learns.
    let reading = tokio::spawn({
        let (client, stop, reads) = (cluster.client(), stop.clone(), reads.clone());
        async move { read(&client, &stop, &reads).await.expect("no read fails") }
    });

    // Every node restarts twice under that load.
    for id in [1, 2, 3, 1, 2, 3] {
        progress(&pusher, &reads).await.with_context(|| format!("before node {id} stops"))?;
        cluster.stop_node(id).await;
        progress(&pusher, &reads).await.with_context(|| format!("while node {id} is down"))?;
        cluster.restart(id).await?;
        // As an operator does: the next one only when all is well again.
        cluster.ready(PATIENCE).await?;
        for shard in 1..=3 {
            cluster.wait_leader(ShardId(shard), PATIENCE).await.context("nobody leads")?;
        }
    }
    progress(&pusher, &reads).await?;

    // No call has failed or missed its deadline.
    stop.store(true, Ordering::SeqCst);
    let last = pushing.await??;
    pusher.flush().await?;
    reading.await?;

    // Every record counts once, on all replicas.
    assert_eq!(
        {
            let told = pusher.told.lock();
            (told.accepted + told.duplicates, told.refused.len())
        },
        (last, 0)
    );
    assert_eq!(counted(&client, "2024-09").await?, expected(1..=last));
    for shard in 1..=3 {
        replicas_agree(&cluster, ShardId(shard), 3).await?;
    }
    cluster.stop().await;
    Ok(())
}
