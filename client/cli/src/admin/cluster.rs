//! `cluster ...`: how the cluster is. What changes it is in [`super::nodes`] and [`super::shards`].

use std::time::Duration;

use clap::Subcommand;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;
use tokio::time::Instant;

use super::backup::{self, BackupArguments};
use super::nodes::{self, LeadersCommand, NodeRow, NodesCommand, node_row, node_table};
use super::shards::{self, ShardRow, ShardsCommand, shard_row, shard_table};
use super::test_clock::{self, ClockArguments};
use crate::migration::describe;
use crate::output::Out;
use crate::{Exit, Globals};

/// Replicas of a shard where there are nodes enough.
const REPLICAS_MAX: usize = 3;

/// Between two looks at a cluster that is waited for.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// `cluster ...`
#[derive(Subcommand, Clone, Debug)]
pub enum ClusterCommand {
    /// Show the health of nodes and shards, and warn of stuck payments, emails, webhooks and producers. Exits with 3 if
    /// the cluster is degraded, or 4 if it is unavailable
    Status {
        /// Wait up to --timeout seconds until this many nodes respond and all replicas are on their assigned nodes
        #[arg(long, value_name = "NODES")]
        wait: Option<usize>,
    },
    /// Initialize a new cluster on the first node listed in --endpoint. That node must have been started with --join.
    /// The other nodes then join automatically
    Init {
        /// Number of shards, from 1 to 256. Defaults to the node's `shards` setting, which is 8 unless you changed it
        #[arg(long, default_value_t = 0, hide_default_value = true, value_name = "N")]
        shards: u32,
    },
    /// List, drain, remove and replace nodes
    #[command(subcommand, alias = "node")]
    Nodes(NodesCommand),
    /// List, scale, split, merge and check shards, and move customer partitions (slots) between shards
    #[command(subcommand, alias = "shard")]
    Shards(ShardsCommand),
    /// Balance shard leadership across nodes
    #[command(subcommand, alias = "leader")]
    Leaders(LeadersCommand),
    /// Back up the whole cluster, including bills, and list or verify backups. Restore one with 'node restore'
    Backup(BackupArguments),
    /// Print the version, settings, catalogues, token permissions and webhook types as JSON, for use with 'parity'. The
    /// output contains no secrets and no customers
    Describe,
    /// Show or advance the clock of a node that was started with --test-clock
    Clock(ClockArguments),
    /// Stop the warning and the alert about a producer that was retired. Its usage and its deduplication are not
    /// affected
    ForgetProducer {
        /// Name of the producer. A trailing * matches any text, as in 'pod-*'
        name: String,
    },
}

/// Runs `cluster ...`.
pub async fn run(command: ClusterCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        ClusterCommand::Status { wait } => status(wait, globals, out).await,
        ClusterCommand::Init { shards } => nodes::init(shards, globals, out).await,
        ClusterCommand::Nodes(command) => nodes::run(command, globals, out).await,
        ClusterCommand::Shards(command) => shards::run(command, globals, out).await,
        ClusterCommand::Leaders(LeadersCommand::Balance(mode)) => nodes::balance(&mode, globals, out).await,
        ClusterCommand::Backup(arguments) => backup::run(arguments, globals, out).await,
        ClusterCommand::Describe => describe::run(globals, out).await,
        ClusterCommand::Clock(arguments) => test_clock::run(arguments, globals, out).await,
        ClusterCommand::ForgetProducer { name } => forget_producer(&name, globals, out).await,
    }
}

#[derive(Serialize)]
struct Status {
    health: String,
    reasons: Vec<String>,
    warnings: Vec<WarningRow>,
    last_backup: Option<String>,
    restore: Option<RestoreRow>,
    map_epoch: u64,
    answered_by: u64,
    nodes: Vec<NodeRow>,
    shards: Vec<ShardRow>,
    slots_to_move: u32,
    slots_moving: u32,
}

#[derive(Serialize)]
struct RestoreRow {
    restored_at: String,
    resend_from: Option<String>,
    steps: Vec<String>,
}

#[derive(Serialize)]
struct WarningRow {
    kind: String,
    message: String,
}

async fn status(wait: Option<usize>, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    // Who waits for nodes also waits for the first of them.
    let client = if wait.is_some() { globals.client()? } else { globals.connect().await? };
    let deadline = Instant::now() + Duration::from_secs(globals.timeout);
    let mut reply = client.status().await?;
    while !wait.is_none_or(|nodes| is_stable(&reply, nodes)) && Instant::now() < deadline {
        tokio::time::sleep(LOOK_INTERVAL).await;
        reply = client.status().await?;
    }
    if let Some(nodes) = wait.filter(|nodes| !is_stable(&reply, *nodes)) {
        out.warn(&format!(
            "timed out after {} s waiting for {nodes} nodes to respond and for all replicas to reach their assigned \
             nodes",
            globals.timeout
        ));
    }
    let exit = match reply.health.as_str() {
        "healthy" => Exit::Ok,
        // A rolling upgrade waits for each node, and the cluster is degraded until the last one.
        _ if reply.complete && wait.is_some_and(|nodes| is_stable(&reply, nodes)) => Exit::Ok,
        "unavailable" => Exit::Unavailable,
        _ => Exit::Degraded,
    };
    let status = rows(reply);
    if out.is_json() {
        out.json(&status);
        return Ok(exit);
    }
    node_table(status.nodes, out);
    out.line("");
    shard_table(status.shards, out);
    out.say(&format!("{}, as reported by node {}", status.health, status.answered_by));
    for reason in &status.reasons {
        out.warn(reason);
    }
    for warning in &status.warnings {
        out.warn(&warning.message);
    }
    out.say(&format!("last backup: {}", status.last_backup.as_deref().unwrap_or("never")));
    if let Some(RestoreRow { restored_at, steps, .. }) = &status.restore {
        out.warn(&format!(
            "the cluster was restored or recovered at {restored_at}, and closes, charges and mails nothing by itself \
             until you resume it:"
        ));
        (1..).zip(steps).for_each(|(number, step)| out.say(&format!("  {number}. {step}")));
    }
    Ok(exit)
}

async fn forget_producer(name: &str, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let reply = globals.connect().await?.forget_producer(name).await?;
    if out.is_json() {
        out.json(&serde_json::json!({ "producers": reply.producers, "unreachable_nodes": reply.unreachable_nodes }));
    } else {
        reply.producers.iter().for_each(|producer| out.line(&format!("forgot producer '{producer}'")));
    }
    if reply.producers.is_empty() {
        out.warn(&format!("no recently active producer matches '{name}'; 'cluster status' names the silent ones"));
    }
    if reply.unreachable_nodes.is_empty() {
        return Ok(Exit::Ok);
    }
    out.warn(&format!("nodes {:?} did not respond; repeat the command when they do", reply.unreachable_nodes));
    Ok(Exit::Degraded)
}

/// Whether so many nodes are there, all answer, and as many of them as can hold a replica of every shard.
fn is_stable(reply: &proto::StatusReply, nodes: usize) -> bool {
    let in_place = |shard: &proto::ShardStatus| !shard.moving && shard.replicas.len() >= nodes.min(REPLICAS_MAX);
    reply.complete && reply.nodes.len() >= nodes && reply.shards.iter().all(in_place)
}

fn rows(reply: proto::StatusReply) -> Status {
    let nodes = reply.nodes.into_iter().map(node_row);
    let shards = reply.shards.into_iter().map(shard_row);
    let warnings =
        reply.warnings.into_iter().map(|warning| WarningRow { kind: warning.kind, message: warning.message });
    let time = |ns: i64| Timestamp(ns - ns % SECOND).to_string();
    let restore = reply.restore.map(|restore| RestoreRow {
        restored_at: time(restore.restored_at_ns),
        resend_from: restore.resend_from_ns.map(time),
        steps: restore.steps,
    });
    Status {
        health: reply.health,
        reasons: reply.reasons,
        warnings: warnings.collect(),
        last_backup: reply.last_backup_ns.map(time),
        restore,
        map_epoch: reply.map_epoch,
        answered_by: reply.node,
        nodes: nodes.collect(),
        shards: shards.collect(),
        slots_to_move: reply.slots_to_move,
        slots_moving: reply.slots_moving,
    }
}
