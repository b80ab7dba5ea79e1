//! A cluster grows from one node to three, loses its founder for good, gets another node in its place, and gives a node
//! back, while usage comes: not one record is lost or counted twice, and no call fails that a retry does not heal. Who
//! comes after years of bills is there as soon as ever.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use reckoner_cluster::store::bills::BillStore;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{ListAccountsRequest, SetNodeRequest};
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::push::{CYCLE, Producer, counted, document, set_up, units_through};
use reckoner_tests::replicas::replicas_agree;
use serde_json::json;

const SHARDS: u32 = 4;

const PATIENCE: Duration = Duration::from_secs(120);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_come_and_go_under_load() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 1, shards: SHARDS, ..LocalConfig::default() }).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let producer = Arc::new(Producer::begin(&client).await?);
    let stop = Arc::new(Mutex::new(false));
    let pushing = tokio::spawn({
        let (producer, stop) = (producer.clone(), stop.clone());
        async move { producer.push_until(&stop).await }
    });
    producer.progress(200).await?;

    assert_eq!(cluster.join().await?, 2);
    assert_eq!(cluster.join().await?, 3);
    until_stable(&client, &[1, 2, 3]).await?;
    producer.progress(200).await?;
    let told = producer.heard.lock().units();
    let (_, sum) = counted(&client).await?;
    assert!(sum >= told, "{told} were acknowledged while replicas came, {sum} are counted");

    // The founder is lost with its disk, and another node comes in its place.
    cluster.kill(1).await;
    producer.progress(200).await?;
    let too_early = client.set_node(request("2", "removed", "")).await;
    assert!(too_early.is_err(), "a node that holds replicas is not struck off: {too_early:?}");
    assert_eq!(cluster.join().await?, 4);
    let planned = client.set_node(SetNodeRequest { plan: true, ..request("1", "removed", "4") }).await?;
    assert!(planned.changes && planned.moves.len() == SHARDS as usize, "{planned:?}");
    assert!(planned.moves.iter().all(|planned| !planned.to.contains(&1) && planned.to.contains(&4)), "{planned:?}");
    client.set_node(request("1", "removed", "4")).await?;
    until_stable(&client, &[2, 3, 4]).await?;
    producer.progress(200).await?;

    // A node is given back.
    client.set_node(request("2", "draining", "")).await?;
    until_stable(&client, &[3, 4]).await?;
    producer.progress(200).await?;
    client.set_node(request("2", "removed", "")).await?;
    cluster.stop_node(2).await;
    producer.progress(200).await?;

    *stop.lock() = true;
    let last = pushing.await??;
    producer.flush().await?;
    assert_eq!(counted(&client).await?, (last, units_through(last)), "every record once");
    for shard in 1..=SHARDS {
        replicas_agree(&cluster, ShardId(shard), 2).await?;
    }
    let balanced = client.balance_leaders(false).await?;
    assert!(balanced.risks.is_empty(), "{balanced:?}");
    assert!(!client.balance_leaders(true).await?.changes, "nothing is left to balance");
    cluster.stop().await;
    Ok(())
}

/// Bills of a node, and how often they were made durable.
struct CountedBills {
    inner: Arc<dyn BillStore>,
    flushes: Arc<AtomicUsize>,
}

impl BillStore for CountedBills {
    fn put(&self, contents: Vec<(ContentId, Bytes)>) -> io::Result<()> {
        self.inner.put(contents)
    }

    fn get(&self, id: &ContentId) -> io::Result<Option<Bytes>> {
        self.inner.get(id)
    }

    fn missing(&self, wanted: &[ContentId]) -> io::Result<Vec<ContentId>> {
        self.inner.missing(wanted)
    }

    fn flush(&self) -> io::Result<()> {
        self.flushes.fetch_add(1, Ordering::Relaxed);
        self.inner.flush()
    }
}

/// All roots of the cluster, so many a page.
async fn roots_by_page(client: &Client, page_size: u32) -> anyhow::Result<Vec<String>> {
    let mut request = ListAccountsRequest { page_size, ..ListAccountsRequest::default() };
    let mut roots = Vec::new();
    loop {
        let reply = client.list_accounts(request.clone()).await?;
        let is_full = reply.customers.len() == page_size as usize;
        roots.extend(reply.customers.into_iter().map(|own| own.customer));
        request.page_token = reply.next_page_token;
        if request.page_token.is_empty() {
            return Ok(roots);
        }
        assert!(is_full, "only the last page may have fewer");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_replica_folds_a_months_end_together() -> anyhow::Result<()> {
    const HIERARCHIES: usize = 200;

    // The second node's bill store counts its flushes.
    let flushes = Arc::new(AtomicUsize::new(0));
    let of_second = flushes.clone();
    let config = LocalConfig {
        nodes: 1,
        shards: SHARDS,
        environment: Some(Arc::new(move |node, mut environment| {
            if node == 2 {
                environment.bills =
                    Arc::new(CountedBills { inner: environment.bills.clone(), flushes: of_second.clone() });
            }
            environment
        })),
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;

    // The first node closes two months of many hierarchies alone.
    let hierarchies = (0..HIERARCHIES).map(|number| {
        let cycles = json!({ "first": CYCLE, "close": "manual", "grace": "0h" });
        let root = format!("customer-{number}");
        document("Hierarchy", json!({ "kind": "Hierarchy", "customer": root, "catalogue": "units", "cycles": cycles }))
    });
    client.apply("customers", hierarchies.collect()).await?;
    let job = client.job("customers", PATIENCE).await?;
    anyhow::ensure!(job.state == "done", "{job:?}");
    let listed = roots_by_page(&client, 7).await?;
    assert!(listed.len() > HIERARCHIES && listed.is_sorted_by(|one, next| one < next), "{listed:?}");
    let cycle: CycleId = CYCLE.parse()?;
    for cycle in [cycle, cycle.next()] {
        let mut progress = client.close_all(cycle).await?;
        while progress.message().await?.is_some() {}
    }

    // The new node must catch up with far fewer flushes than hierarchies.
    assert_eq!(cluster.join().await?, 2);
    until_stable(&client, &[1, 2]).await?;
    for shard in 1..=SHARDS {
        replicas_agree(&cluster, ShardId(shard), 2).await?;
    }
    let flushes = flushes.load(Ordering::Relaxed);
    assert!((1..HIERARCHIES / 4).contains(&flushes), "{flushes} flushes for two months of {HIERARCHIES} hierarchies");
    cluster.stop().await;
    Ok(())
}

fn request(name: &str, state: &str, replacement: &str) -> SetNodeRequest {
    SetNodeRequest { name: name.to_owned(), state: state.to_owned(), replacement: replacement.to_owned(), plan: false }
}

/// Waits until every shard has its replicas on exactly these nodes.
async fn until_stable(client: &Client, nodes: &[u64]) -> anyhow::Result<()> {
    let begin = Instant::now();
    loop {
        let status = client.status().await?;
        let there = |shard: &reckoner_sdk::proto::ShardStatus| {
            let mut wanted = shard.desired.clone();
            wanted.sort_unstable();
            !shard.moving && wanted == nodes && shard.replicas.len() == nodes.len()
        };
        if status.shards.len() == SHARDS as usize && status.shards.iter().all(there) {
            return Ok(());
        }
        anyhow::ensure!(begin.elapsed() < PATIENCE, "replicas are not on {nodes:?}: {status:#?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
