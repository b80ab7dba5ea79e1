//! One node finds a part of its disk damaged or gone. It starts all the same, gets from the others what it lost, and is
//! needed for a majority afterwards: what was acknowledged is counted, and more is taken.

use std::fs;
use std::path::Path;
use std::time::Duration;

use reckoner_server::api::admin::health;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::push::{CYCLE, Producer, ROOT, counted, set_up, units_through};

const PATIENCE: Duration = Duration::from_secs(60);

/// What happens to a folder.
type Damage = fn(&Path);

/// Spoils the files of a folder, each in the middle of what was written.
fn spoil(folder: &Path) {
    for entry in fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path()) {
        if entry.is_dir() {
            spoil(&entry);
            continue;
        }
        let mut bytes = fs::read(&entry).expect("read");
        let written = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        bytes[written / 2..][..(written / 4).min(8 << 10)].fill(0xa5);
        fs::write(&entry, bytes).expect("written");
    }
}

fn remove(folder: &Path) {
    fs::remove_dir_all(folder).expect("removed");
}

/// Puts the files of one folder over those of another.
fn put_over(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).expect("a folder").map(|entry| entry.expect("an entry")) {
        fs::copy(entry.path(), to.join(entry.file_name())).expect("copied");
    }
}

/// One node has an older log, the second was away, the third is down: no majority is left that has what was
/// acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_log_under_the_same_directory_is_noticed() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 3, shards: 1, ..LocalConfig::default() }).await?;
    set_up(&cluster.client()).await?;
    let log = cluster.folder().join("node-2/log");
    let older = tempfile::tempdir()?;
    cluster.stop_node(2).await;
    put_over(&log, older.path());
    cluster.restart(2).await?;
    cluster.ready(PATIENCE).await?;

    cluster.stop_node(1).await;
    let producer = Producer::begin(&cluster.client()).await?;
    producer.push(1..=300).await?;
    producer.flush().await?;
    cluster.stop_node(2).await;
    cluster.kill(3).await;
    put_over(older.path(), &log);
    cluster.restart(1).await?;
    cluster.restart(2).await?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    let hasty = cluster.client().with_deadline(Duration::from_secs(1));
    assert!(counted(&hasty).await.is_err(), "what is left must not be served as complete");
    let node = cluster.node(2).expect("it runs");
    let findings: Vec<String> = health::findings(node.context()).iter().map(ToString::to_string).collect();
    assert!(findings.iter().any(|finding| finding.contains("may be stale")), "{findings:?}");

    cluster.restart(3).await?;
    cluster.ready(PATIENCE).await?;
    assert_eq!(counted(&cluster.client()).await?, (300, units_through(300)));
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_damaged_on_one_node_comes_again_from_the_others() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 3, ..LocalConfig::default() }).await?;
    set_up(&cluster.client()).await?;
    let mut last = 0;
    let damages: [(&str, Damage); 5] =
        [("log", spoil), ("log", remove), ("snapshots", spoil), ("blobs", spoil), ("snapshots", remove)];
    for (number, (part, damage)) in damages.into_iter().enumerate() {
        let producer = Producer::begin(&cluster.client()).await?;
        last += 300;
        producer.push(1..=last).await?;
        producer.flush().await?;
        let (hurt, away) = (1 + number as u64 % 3, 1 + (number as u64 + 1) % 3);
        cluster.stop_node(hurt).await;
        damage(&cluster.folder().join(format!("node-{hurt}")).join(part));
        cluster.restart(hurt).await?;
        cluster.ready(PATIENCE).await?;

        cluster.kill(away).await;
        assert_eq!(counted(&cluster.client()).await?, (last, units_through(last)), "{part} of node {hurt}");
        cluster.restart(away).await?;
        cluster.ready(PATIENCE).await?;
    }
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_month_that_is_deleted_under_a_running_node_is_named_and_holds_up_no_other() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 1, shards: 1, ..LocalConfig::default() }).await?;
    let (client, root) = (cluster.client(), ROOT.parse()?);
    set_up(&client).await?;
    let producer = Producer::begin(&client).await?;
    producer.push(1..=10).await?;
    producer.flush().await?;
    client.close(&root, CYCLE.parse()?).await?;

    // The close's page is written in the background.
    let packs = cluster.folder().join(format!("node-1/bills/{CYCLE}.packs"));
    cluster.node(1).expect("it runs").context().bills.write_queue()?;
    fs::remove_file(packs)?;

    // Late usage cannot be billed without the month's counters.
    producer.push(11..=12).await?;
    producer.flush().await?;
    let refused = client.issue(&root, CYCLE.parse()?).await.unwrap_err().to_string();
    assert!(refused.contains("lost on every node"), "{refused}");
    assert_eq!(client.close(&root, "2024-10".parse()?).await?.state, "issued");
    let named = async {
        let findings = || health::findings(cluster.node(1).expect("it runs").context());
        while !findings().iter().any(|finding| finding.to_string().contains("(2024-09) are missing on node")) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, named).await?;

    // The log makes the month again, and the failure that it records stops nothing.
    cluster.kill(1).await;
    cluster.restart(1).await?;
    assert_eq!(cluster.client().close(&root, "2024-11".parse()?).await?.state, "issued");
    cluster.stop().await;
    Ok(())
}
