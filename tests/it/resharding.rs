//! Slots go from 2 shards to 12 and back to 3 over four nodes while usage of many hierarchies comes and a leader is
//! killed: not one record is lost or counted twice, bills stay as they are and are readable wherever their slots are,
//! and documents are applied in between.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use reckoner_core::base::id::ShardId;
use reckoner_files::backup::check::Backup;
use reckoner_files::backup::take::take;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::set_layout_request::Change;
use reckoner_sdk::proto::{CustomerRow, ImportRequest, SetLayoutRequest};
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::replicas::replicas_agree;
use reckoner_tests::roots::{Pusher, apply, bills, close, counted, expected, hierarchy, root, set_up};

const PATIENCE: Duration = Duration::from_secs(120);

fn scale(count: u32, plan: bool) -> SetLayoutRequest {
    SetLayoutRequest { change: Some(Change::Scale(count)), plan, id: String::new() }
}

/// Waits until slots are evenly in so many shards. A busy machine moves them slowly, so only a standstill fails.
async fn until_stable(client: &Client, shards: usize) -> anyhow::Result<()> {
    let (mut fewest_left, mut last_progress) = (u32::MAX, Instant::now());
    loop {
        let status = client.status().await?;
        ensure!(status.halted.is_empty(), "{}", status.halted);
        let is_done = status.slots_to_move == 0 && status.slots_moving == 0 && status.shards.len() == shards;
        if is_done && status.shards.iter().all(|shard| !shard.moving) {
            let even = 4096 / shards as u32;
            assert!(status.shards.iter().all(|shard| shard.slots.abs_diff(even) <= 1), "{status:?}");
            return Ok(());
        }
        // Zero can come from a node that has not yet heard of the new layout.
        if (1..fewest_left).contains(&status.slots_to_move) {
            (fewest_left, last_progress) = (status.slots_to_move, Instant::now());
        }
        ensure!(last_progress.elapsed() < PATIENCE, "slots have stopped moving: {status:#?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slots_move_under_load() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 4, shards: 2, ..LocalConfig::default() }).await?;
    let client = cluster.client();
    set_up(&client).await?;

    // August is billed before anything moves.
    let pusher = Arc::new(Pusher::begin(&client).await?);
    pusher.push(1..=400, "2024-08-10T00:00:00Z").await?;
    pusher.flush().await?;
    close(&client, "2024-08").await?;
    let billed = bills(&client, "2024-08").await?;

    let stop = Arc::new(AtomicBool::new(false));
    let pushing = tokio::spawn({
        let (pusher, stop) = (pusher.clone(), stop.clone());
        async move {
            let mut last = 400;
            while !stop.load(Ordering::SeqCst) {
                pusher.push(last + 1..=last + 20, "2024-09-10T00:00:00Z").await?;
                last += 20;
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            anyhow::Ok(last)
        }
    });
    let planned = client.set_layout(scale(12, true)).await?;
    assert_eq!((planned.created.len(), planned.retired.len()), (10, 0), "{planned:?}");
    assert_eq!(planned.moves.iter().map(|own| own.last - own.first + 1).sum::<u32>(), 4096 - 2 * 342, "{planned:?}");
    assert!(planned.changes && client.set_layout(scale(12, true)).await?.changes, "a plan changes nothing");
    client.set_layout(scale(12, false)).await?;
    // A new hierarchy finds its turn between moves.
    apply(&client, "between", vec![hierarchy("late")]).await?;
    until_stable(&client, 12).await?;
    assert!(!client.set_layout(scale(12, true)).await?.changes, "nothing is left to move");
    assert_eq!(bills(&client, "2024-08").await?, billed);

    // Back again, and a leader dies on the way.
    client.set_layout(scale(3, false)).await?;
    tokio::time::sleep(Duration::from_millis(300)).await;
    let lost = cluster.wait_leader(ShardId(1), PATIENCE).await.expect("somebody leads");
    cluster.kill(lost).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    cluster.restart(lost).await?;
    until_stable(&client, 3).await?;

    stop.store(true, Ordering::SeqCst);
    let last = pushing.await??;
    pusher.flush().await?;
    assert_eq!(counted(&client, "2024-09").await?, expected(401..=last), "every record once");
    assert_eq!(bills(&client, "2024-08").await?, billed);
    close(&client, "2024-09").await?;
    let september = bills(&client, "2024-09").await?;
    for (root, (_, units)) in expected(401..=last) {
        let payable = format!("{}{}", units / 2, if units % 2 == 1 { ".50" } else { ".00" });
        assert_eq!(september[&root].payable, payable, "{root} used {units} units");
    }
    for shard in client.status().await?.shards {
        replicas_agree(&cluster, ShardId(shard.id), 3).await?;
    }
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slots_move_and_backups_are_taken_although_bills_are_lost_on_every_node() -> anyhow::Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 1, shards: 2, ..LocalConfig::default() }).await?;
    let client = cluster.client();
    set_up(&client).await?;
    let pusher = Pusher::begin(&client).await?;
    pusher.push(1..=400, "2024-08-10T00:00:00Z").await?;
    pusher.flush().await?;
    close(&client, "2024-08").await?;

    // Without snapshots the log would make the bills again.
    for shard in cluster.node(1).expect("it runs").context().shards.all() {
        shard.group().snapshot_now().await?;
    }
    cluster.stop_node(1).await;
    std::fs::remove_dir_all(cluster.folder().join("node-1/bills"))?;
    cluster.restart(1).await?;
    assert!(bills(&client.clone().with_deadline(Duration::from_secs(2)), "2024-08").await.is_err());

    // A backup has all the rest, and names what it lacks.
    let folder = tempfile::tempdir()?;
    let manifest = take(&client, folder.path(), PATIENCE, &mut |_| ()).await?;
    assert_eq!(manifest.lost.keys().map(ToString::to_string).collect::<Vec<_>>(), ["2024-08"]);
    Backup::open(folder.path())?.check(&mut |_| ())?;
    let listed = client.list_bills(&root(0).parse()?, None, None).await?;
    assert_eq!(listed.iter().map(|bill| (&*bill.cycle, &*bill.status)).collect::<Vec<_>>(), [("2024-08", "lost")]);

    client.set_layout(scale(1, false)).await?;
    until_stable(&client, 1).await?;
    pusher.push(401..=800, "2024-09-10T00:00:00Z").await?;
    pusher.flush().await?;
    assert_eq!(counted(&client, "2024-09").await?, expected(401..=800));
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_has_got_only_empty_slots_takes_new_customers() -> anyhow::Result<()> {
    let cluster = LocalCluster::start(LocalConfig { nodes: 1, shards: 2, ..LocalConfig::default() }).await?;
    let client = cluster.client();
    reckoner_tests::push::set_up(&client).await?;
    client.set_layout(scale(4, false)).await?;
    until_stable(&client, 4).await?;

    let rows = (0..40).map(|at| CustomerRow { customer: format!("c{at}"), ..Default::default() }).collect();
    let request = ImportRequest { catalogue: "units".into(), since: "2024-09-01".into(), rows, ..Default::default() };
    let reply = client.import(request).await?;
    assert_eq!(reply.refused, 0, "{reply:?}");
    Ok(())
}
