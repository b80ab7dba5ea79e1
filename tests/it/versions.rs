//! Newer versions, one node after the other. That of the shards' machine begins once every replica supports it and not
//! before, and a program that does not know it stops its replica with a word, while the others go on. That of logs,
//! snapshots and messages is written once every node reads it, and an older program then refuses the directory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use parking_lot::Mutex;
use reckoner_cluster::replica::shard::Shard;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::rules::{MACHINE_VERSION, OLDEST_SERVED_MACHINE};
use reckoner_raft::formats::NEWEST;
use reckoner_runtime::config::Config;
use reckoner_runtime::datadir::DataDirError;
use reckoner_server::api::admin::health;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_server::node::StartError;
use reckoner_shard::machine::command::Command;
use reckoner_tests::push::{Producer, counted, set_up, units_through};
use reckoner_tests::replicas::replicas_agree;

const SHARD: ShardId = ShardId(1);
const PATIENCE: Duration = Duration::from_secs(60);

/// What a newer program would have.
const NEWER: u32 = MACHINE_VERSION + 1;

async fn machine(cluster: &LocalCluster, node: u64) -> anyhow::Result<u32> {
    let node = cluster.node(node).context("it runs")?;
    Ok(node.context().shards.get(SHARD).context("it has a replica")?.view(None).await?.view.machine)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_version_begins_when_all_support_it() -> anyhow::Result<()> {
    // Two nodes run a newer program already.
    let programs: Arc<Mutex<BTreeMap<u64, u32>>> =
        Arc::new(Mutex::new(BTreeMap::from([(1, NEWER), (2, NEWER), (3, MACHINE_VERSION)])));
    let given = programs.clone();
    let config = LocalConfig {
        nodes: 3,
        shards: 1,
        settings: Config { cycle_interval_ms: 100, ..Config::default() },
        environment: Some(Arc::new(move |node, mut environment| {
            environment.machine = given.lock().get(&node).copied().unwrap_or(MACHINE_VERSION);
            environment
        })),
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let producer = Producer::begin(&client).await?;
    producer.push(1..=50).await?;
    producer.flush().await?;
    // Longer than the members are asked.
    tokio::time::sleep(Duration::from_secs(7)).await;
    for node in 1..=3 {
        assert_eq!(machine(&cluster, node).await?, MACHINE_VERSION, "node {node}");
    }

    cluster.stop_node(3).await;
    programs.lock().insert(3, NEWER);
    cluster.restart(3).await?;
    cluster.ready(PATIENCE).await?;
    let begin = Instant::now();
    for node in 1..=3 {
        while machine(&cluster, node).await? != NEWER {
            ensure!(begin.elapsed() < PATIENCE, "node {node} stays with the old version");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    replicas_agree(&cluster, SHARD, 3).await?;

    // An older program comes back: it must not guess.
    cluster.stop_node(3).await;
    programs.lock().insert(3, MACHINE_VERSION);
    cluster.restart(3).await?;
    let begin = Instant::now();
    let told = loop {
        let node = cluster.node(3).context("it runs")?;
        if let Some(why) = node.context().shards.why_not(SHARD) {
            break why;
        }
        ensure!(begin.elapsed() < PATIENCE, "its replica is open");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    let expected = format!("version {NEWER}, but this binary supports only versions up to {MACHINE_VERSION}");
    ensure!(told.contains(&expected), "{told}");
    producer.push(51..=100).await?;
    producer.flush().await?;
    assert_eq!(counted(&client).await?, (100, units_through(100)));
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_format_is_written_when_all_read_it() -> anyhow::Result<()> {
    const RAISED: u32 = NEWEST + 1;
    let programs: Arc<Mutex<BTreeMap<u64, u32>>> =
        Arc::new(Mutex::new(BTreeMap::from([(1, NEWEST), (2, NEWEST), (3, NEWEST)])));
    let given = programs.clone();
    let config = LocalConfig {
        nodes: 3,
        shards: 1,
        environment: Some(Arc::new(|_, mut environment| {
            // So that snapshots are written and sent in both formats.
            (environment.limits.snapshot_log_bytes, environment.limits.snapshot_bytes_min) = (4 << 10, 1);
            environment.limits.snapshot_interval = Duration::from_millis(200);
            environment
        })),
        reads: Some(Arc::new(move |node| given.lock()[&node])),
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let producer = Producer::begin(&client).await?;
    let written = |cluster: &LocalCluster, node| cluster.node(node).map(|node| node.context().host.formats().written());

    // The newer program comes to one node after the other, and usage goes on.
    let mut pushed = 0;
    for node in 1..=3 {
        cluster.stop_node(node).await;
        programs.lock().insert(node, RAISED);
        producer.push(pushed + 1..=pushed + 100).await?;
        cluster.restart(node).await?;
        cluster.ready(PATIENCE).await?;
        pushed += 200;
        producer.push(pushed - 99..=pushed).await?;
        producer.flush().await?;
        replicas_agree(&cluster, SHARD, 3).await?;
        if node < 3 {
            ensure!((1..=3).all(|node| written(&cluster, node) == Some(NEWEST)), "a node does not read it yet");
        }
    }
    let begin = Instant::now();
    while !(1..=3).all(|node| written(&cluster, node) == Some(RAISED)) {
        ensure!(begin.elapsed() < PATIENCE, "a node stays with the old format");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    // Logs and snapshots have records of both now.
    for node in 1..=3 {
        producer.push(pushed + 1..=pushed + 100).await?;
        pushed += 100;
        producer.flush().await?;
        cluster.kill(node).await;
        cluster.restart(node).await?;
        cluster.ready(PATIENCE).await?;
        replicas_agree(&cluster, SHARD, 3).await?;
    }
    assert_eq!(counted(&client).await?, (pushed, units_through(pushed)));

    // An older program cannot know what is there.
    cluster.stop_node(3).await;
    programs.lock().insert(3, NEWEST);
    let refused = cluster.restart(3).await.err().context("it starts")?;
    let is_told = matches!(refused, StartError::DataDir(DataDirError::Format { found: RAISED, newest: NEWEST }));
    ensure!(is_told, "{refused}");
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_rolled_back_too_late_is_named() -> anyhow::Result<()> {
    let reads = Arc::new(|node| if node == 3 { NEWEST } else { NEWEST + 1 });
    let cluster =
        LocalCluster::start(LocalConfig { nodes: 3, shards: 1, reads: Some(reads), ..LocalConfig::default() }).await?;
    let context = cluster.node(1).context("it runs")?.context().clone();
    let is_named = || health::findings(&context).iter().any(|own| own.to_string().starts_with("node 3 runs a version"));
    ensure!(!is_named(), "a mixed cluster is in order");

    // Node 1 switches, as if it had seen node 3 with the newer program for a moment.
    context.host.formats().raise(NEWEST + 1);
    let begin = Instant::now();
    while !is_named() {
        ensure!(begin.elapsed() < PATIENCE, "{:?}", health::findings(&context));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    drop(context);
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_from_before_the_last_release_is_served_only_after_every_node_is_upgraded() -> anyhow::Result<()> {
    const OLD: u32 = OLDEST_SERVED_MACHINE - 1;
    let programs = Arc::new(Mutex::new(BTreeMap::from([(1, OLD), (2, OLD), (3, OLD)])));
    let given = programs.clone();
    let config = LocalConfig {
        nodes: 3,
        shards: 1,
        environment: Some(Arc::new(move |node, mut environment| {
            environment.machine = given.lock()[&node];
            environment
        })),
        ..LocalConfig::default()
    };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let producer = Producer::begin(&client).await?;
    producer.push(1..=50).await?;
    producer.flush().await?;

    // Two of three nodes return with the new program. They elect a leader, which takes nothing.
    for node in 1..=3 {
        cluster.stop_node(node).await;
        programs.lock().insert(node, MACHINE_VERSION);
    }
    cluster.restart(1).await?;
    cluster.restart(2).await?;
    let begin = Instant::now();
    let (context, leader) = loop {
        let mut replicas =
            cluster.running().filter_map(|node| Some((node.context(), node.context().shards.get(SHARD)?)));
        let is_caught_up = |shard: &Shard| shard.leads() && shard.has_begun() && shard.machine_version() == OLD;
        if let Some((context, shard)) = replicas.find(|(_, shard)| is_caught_up(shard)) {
            break (context.clone(), shard);
        }
        ensure!(begin.elapsed() < PATIENCE, "no leader is elected");
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    for rejection in [leader.command(&[Command::Tick]).await.err(), leader.push(&[]).await.err()] {
        let rejection = rejection.context("the leader proposed an entry")?.to_string();
        ensure!(rejection.contains("is still being set up or upgraded"), "{rejection}");
    }
    while !health::in_words(&health::findings(&context)).contains("start all nodes") {
        ensure!(begin.elapsed() < PATIENCE, "{:?}", health::findings(&context));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    ensure!(!health::is_ready(&health::findings(&context)), "the node is ready");
    drop((context, leader));

    cluster.restart(3).await?;
    cluster.ready(PATIENCE).await?;
    for node in 1..=3 {
        assert_eq!(machine(&cluster, node).await?, MACHINE_VERSION, "node {node}");
    }
    producer.push(51..=100).await?;
    producer.flush().await?;
    assert_eq!(counted(&client).await?, (100, units_through(100)));
    cluster.stop().await;
    Ok(())
}
