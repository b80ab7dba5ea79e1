//! A failed job leaves nothing behind, and a new shard starts at the cluster's machine version.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use reckoner_cluster::metadata::command as meta;
use reckoner_cluster::metadata::command::Register;
use reckoner_cluster::peers::blobs;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_files::source::completion;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_server::start::environment::Environment;
use reckoner_shard::machine::command::{Command, CommandOutcome, Done};
use reckoner_tests::cli::reckoner;
use reckoner_tests::push::set_up;
use reckoner_tests::shop::eventually;

const SHARD: ShardId = ShardId(1);

/// Release 0.2.0 kept the hold and the version number of a job whose activation was rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_remains_of_a_failed_job_are_reported_and_then_removed() -> Result<()> {
    let bug = parking_lot::Mutex::new(Some(InjectedBug::HoldsKept));
    let until_restart = Arc::new(move |_, environment| Environment { injected_bug: bug.lock().take(), ..environment });
    let config = LocalConfig { nodes: 1, shards: 1, environment: Some(until_restart), ..LocalConfig::default() };
    let mut cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;

    let context = cluster.node(1).context("it runs")?.context().clone();
    let name = context.meta.state().catalogues()[0].name.clone();
    let mut document = completion::newest_catalogue(&client, &name.parse()?).await?.context("it was applied")?;
    document.effective = document.effective.next();
    let rejected = Catalogue::compile(&document).unwrap();
    blobs::keep(&context, vec![(rejected.hash, document.canonical().into())]).await.unwrap();
    let hold = [Command::hold(&rejected, None, None)];
    assert_eq!(shard_client::execute(&context, SHARD, &hold).await.unwrap().0, [CommandOutcome::Done(Done::Changed)]);
    let (hash, effective) = (rejected.hash.to_vec().into(), rejected.effective.ordinal());
    let register = Register { name: name.clone(), hash, effective, ..Register::default() };
    assert_eq!(context.meta.propose(meta::Command::Register(register)).await?.version, 2);
    drop(context);

    let shows_hold = async || Ok::<_, anyhow::Error>(format!("{:?}", client.status().await?).contains("a hold for"));
    eventually("the hold shows in the status", async || Ok(shows_hold().await?.then_some(()))).await?;
    cluster.stop_node(1).await;
    cluster.restart(1).await?;
    cluster.ready(Duration::from_secs(60)).await?;
    assert_eq!(
        reckoner(&cluster.endpoints()[0], &format!("customers create newcomer --catalogue {name}")).await as u8,
        0
    );
    assert!(!shows_hold().await?);
    let is_withdrawn = async || Ok((client.list_catalogues(None).await?.versions.len() == 1).then_some(()));
    eventually("the version is withdrawn", is_withdrawn).await?;
    cluster.stop().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_is_split_off_while_a_node_is_down_has_the_current_rules() -> Result<()> {
    let mut cluster = LocalCluster::start(LocalConfig { nodes: 3, shards: 1, ..LocalConfig::default() }).await?;
    let endpoint = cluster.endpoints().remove(0);
    cluster.kill(3).await;
    assert_eq!(reckoner(&endpoint, "cluster shards split 1 --apply").await as u8, 0);
    let first_version = eventually("the new shard begins", async || {
        let shard = cluster.node(1).and_then(|node| node.context().shards.get(ShardId(2))).context("no replica")?;
        let view = shard.view(None).await?.view;
        Ok(view.identity.as_ref().map(|_| view.machine))
    });
    assert_eq!(first_version.await?, MACHINE_VERSION);
    cluster.stop().await;
    Ok(())
}
