//! `cluster init`, `cluster nodes ...`, `cluster leaders ...`: what changes which nodes there are and who leads.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

use crate::connect::found;
use crate::output::Out;
use crate::{Exit, Globals};

/// Between two looks at what is under way.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// `cluster nodes ...`
#[derive(Subcommand, Clone, Debug)]
pub enum NodesCommand {
    /// List the nodes of the cluster
    List,
    /// Move a node's replicas to other nodes so that it can be removed. The node keeps serving requests until its
    /// replicas have moved
    Drain(NodeArguments),
    /// Undo 'cluster nodes drain', so that the node can store replicas again
    Undrain(NodeArguments),
    /// Remove a drained or lost node from the cluster. Its ID is never reused
    Remove(NodeArguments),
    /// Replace a lost node with a new node that has already joined the cluster
    Replace(ReplaceArguments),
}

/// A node, and how far to go.
#[derive(Args, Clone, Debug)]
pub struct NodeArguments {
    /// ID or address of the node
    #[arg(value_name = "NODE")]
    pub name: String,
    #[command(flatten)]
    pub mode: ApplyMode,
}

/// A lost node and its successor.
#[derive(Args, Clone, Debug)]
pub struct ReplaceArguments {
    /// ID or address of the lost node
    #[arg(value_name = "NODE")]
    pub name: String,
    /// ID or address of the replacement node
    #[arg(long, value_name = "NODE")]
    pub with: String,
    #[command(flatten)]
    pub mode: ApplyMode,
}

/// Whether to tell or to do.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("mode").required(true))]
pub struct ApplyMode {
    /// Preview the change and its risks without applying it. Exits with 2 if anything would change
    #[arg(long, group = "mode", visible_alias = "dry-run")]
    pub plan: bool,
    /// Apply the change. You can safely interrupt the command and run it again
    #[arg(long, group = "mode")]
    pub apply: bool,
    /// Wait until the cluster has completed the change. Requires --apply
    #[arg(long, requires = "apply")]
    pub watch: bool,
}

/// `cluster leaders ...`
#[derive(Subcommand, Clone, Debug)]
pub enum LeadersCommand {
    /// Transfer shard leadership so that every node leads an equal share of the shards
    Balance(ApplyMode),
}

#[derive(Serialize)]
struct InitReport {
    cluster: String,
    node: u64,
    already: bool,
}

/// Runs `cluster init`.
pub async fn init(shards: u32, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let reply = found(&globals.client()?, shards).await?;
    if out.is_json() {
        out.json(&InitReport { cluster: reply.cluster, node: reply.node, already: reply.already });
    } else if reply.already {
        out.say(&format!("node {} already belongs to cluster {}; nothing was changed", reply.node, reply.cluster));
    } else {
        out.say(&format!("initialized cluster {} with node {} as its first node", reply.cluster, reply.node));
        out.next("reckoner cluster status");
    }
    Ok(Exit::Ok)
}

/// Runs `cluster nodes ...`.
pub async fn run(command: NodesCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (name, state, replacement, mode) = match command {
        NodesCommand::List => return list(globals, out).await,
        NodesCommand::Drain(named) => (named.name, "draining", String::new(), named.mode),
        NodesCommand::Undrain(named) => (named.name, "active", String::new(), named.mode),
        NodesCommand::Remove(named) => (named.name, "removed", String::new(), named.mode),
        NodesCommand::Replace(replaced) => (replaced.name, "removed", replaced.with, replaced.mode),
    };
    let client = globals.connect().await?;
    let request = proto::SetNodeRequest { name, state: state.to_owned(), replacement, plan: mode.plan };
    let reply = client.set_node(request).await?;
    show(&mode, reply, &client, out).await
}

/// Runs `cluster leaders balance`.
pub async fn balance(mode: &ApplyMode, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = client.balance_leaders(mode.plan).await?;
    show(mode, reply, &client, out).await
}

async fn list(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let reply = globals.connect().await?.status().await?;
    let nodes: Vec<_> = reply.nodes.into_iter().map(node_row).collect();
    if out.is_json() {
        out.json(&nodes);
    } else {
        node_table(nodes, out);
    }
    Ok(Exit::Ok)
}

#[derive(Serialize)]
struct Plan {
    changes: bool,
    applied: bool,
    node: Option<u64>,
    moves: Vec<Move>,
    risks: Vec<String>,
}

#[derive(Serialize)]
struct Move {
    shard: u32,
    from: Vec<u64>,
    to: Vec<u64>,
    /// Of the snapshot that each new replica is sent; absent where the answering node has none.
    bytes: Option<u64>,
}

async fn show(mode: &ApplyMode, reply: proto::PlanReply, client: &Client, out: &Out) -> Result<Exit, Error> {
    let moves =
        reply.moves.into_iter().map(|own| Move { shard: own.shard, from: own.from, to: own.to, bytes: own.bytes });
    let plan = Plan {
        changes: reply.changes,
        applied: mode.apply,
        node: (reply.node != 0).then_some(reply.node),
        moves: moves.collect(),
        risks: reply.risks,
    };
    if out.is_json() {
        out.json(&plan);
    } else {
        let rows = plan.moves.iter().map(|own| {
            let bytes = own.bytes.map_or_else(|| "-".to_owned(), |bytes| bytes.to_string());
            vec![own.shard.to_string(), plain(&own.from), plain(&own.to), bytes]
        });
        if !plan.moves.is_empty() {
            out.table(&["shard", "replicas now", "replicas after", "bytes each"], &[3], rows.collect());
        }
        plan.risks.iter().for_each(|risk| out.warn(risk));
    }
    if mode.plan {
        out.say(if plan.changes {
            "nothing was changed; use --apply to make these changes"
        } else {
            "nothing to change"
        });
        return Ok(if plan.changes { Exit::Differences } else { Exit::Ok });
    }
    if !plan.changes {
        out.say("nothing to change");
    }
    if mode.watch {
        watch(client, out).await?;
    } else if plan.changes {
        out.next("reckoner cluster shards list");
    }
    Ok(Exit::Ok)
}

/// Returns once no replica is on its way; what is left is told as it gets less.
async fn watch(client: &Client, out: &Out) -> Result<(), Error> {
    let (mut most, mut told) = (0, 0);
    let bar = out.progress(0, "shards moved");
    loop {
        let status = client.status().await?;
        let moving = status.shards.iter().filter(|shard| shard.moving).count();
        if moving == 0 && status.current {
            break;
        }
        most = most.max(moving);
        bar.set_length(most as u64);
        bar.set_position((most - moving) as u64);
        if bar.is_hidden() && moving != told {
            out.say(&format!("{moving} shards are still moving replicas"));
        }
        told = moving;
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
    bar.finish_and_clear();
    out.say("all replicas are on their assigned nodes");
    Ok(())
}

/// A node as `-o json` shows it.
#[derive(Serialize)]
pub struct NodeRow {
    id: u64,
    address: String,
    reachable: bool,
    version: String,
    clock_offset_ms: i64,
    leads: Vec<u32>,
    state: String,
    replicas: u32,
    zone: String,
    weight: u32,
}

/// The row of a node.
pub fn node_row(node: proto::NodeStatus) -> NodeRow {
    NodeRow {
        id: node.id,
        address: node.address,
        reachable: node.reachable,
        version: node.version,
        clock_offset_ms: node.clock_offset_ms,
        leads: node.leads,
        state: node.state,
        replicas: node.replicas,
        zone: node.zone,
        weight: node.weight,
    }
}

/// Prints nodes as a table, with zones and weights if any node has one.
pub fn node_table(nodes: Vec<NodeRow>, out: &Out) {
    let has_topology = nodes.iter().any(|node| !node.zone.is_empty() || node.weight != 1);
    let nodes = nodes.into_iter().map(|node| {
        let reachable = if node.reachable { "yes" } else { "no" };
        let leads: Vec<String> = node.leads.iter().map(u32::to_string).collect();
        let mut row = vec![
            node.id.to_string(),
            node.address,
            node.state,
            reachable.to_owned(),
            node.version,
            format!("{} ms", node.clock_offset_ms),
            node.replicas.to_string(),
            leads.join(" "),
        ];
        if has_topology {
            row.insert(2, if node.zone.is_empty() { "-".to_owned() } else { node.zone });
            row.insert(3, node.weight.to_string());
        }
        row
    });
    let mut header = vec!["node", "address", "state", "reachable", "version", "clock", "replicas", "leader of"];
    let mut right = vec![5, 6];
    if has_topology {
        header.insert(2, "zone");
        header.insert(3, "weight");
        right = vec![3, 7, 8];
    }
    out.table(&header, &right, nodes.collect());
}

/// Ids as words.
pub fn plain(nodes: &[u64]) -> String {
    nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(" ")
}
