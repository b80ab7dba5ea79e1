//! `cluster shards ...`: which shards there are and which slots they have.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_sdk::proto::set_layout_request::Change;
use serde::Serialize;
use tokio::time::Instant;

use super::checks::{self, CheckRow, CheckShards, check_row};
use super::nodes::{ApplyMode, plain};
use crate::output::Out;
use crate::{Exit, Globals};

/// Between two looks at what is under way.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// `cluster shards ...`
#[derive(Subcommand, Clone, Debug)]
pub enum ShardsCommand {
    /// List the shards with their leaders, current replicas and planned replicas
    List,
    /// Change the number of shards, and spread the customer partitions (slots) evenly across them
    Scale(Scale),
    /// Split a shard by moving half of its customer partitions (slots) to a new shard
    Split(Split),
    /// Move all customer partitions (slots) of a shard to another shard, then retire the empty shard
    Merge(Merge),
    /// Move customer partitions (slots), with all their customers, to another shard
    Move(MoveSlots),
    /// Cancel the moves of customer partitions (slots) that have not started yet. Moves in progress are completed
    Cancel(ApplyMode),
    /// Verify that the replicas of each shard are identical, byte for byte
    Check(CheckShards),
}

/// How many.
#[derive(Args, Clone, Debug)]
pub struct Scale {
    /// Target number of shards, from 1 to 256
    #[arg(value_name = "N")]
    pub count: u32,
    #[command(flatten)]
    pub mode: ApplyMode,
}

/// Which one.
#[derive(Args, Clone, Debug)]
pub struct Split {
    /// ID of the shard to split
    #[arg(value_name = "SHARD")]
    pub shard: u32,
    #[command(flatten)]
    pub mode: ApplyMode,
}

/// Which one into which other.
#[derive(Args, Clone, Debug)]
pub struct Merge {
    /// ID of the shard to retire
    #[arg(value_name = "SHARD")]
    pub shard: u32,
    /// ID of the shard that receives the slots
    #[arg(long, value_name = "SHARD")]
    pub into: u32,
    #[command(flatten)]
    pub mode: ApplyMode,
}

/// Which slots, and where they go.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("which").required(true))]
pub struct MoveSlots {
    /// Customer partition (slot) to move, or a range such as 17-42. Slots are numbered from 0 to 4095
    #[arg(long, value_name = "SLOTS", value_parser = slots, group = "which")]
    pub slots: Option<(u32, u32)>,
    /// Move this customer's slot. All other customers in that slot move too
    #[arg(long, value_name = "CUSTOMER", group = "which")]
    pub customer: Option<String>,
    /// ID of the shard that receives the slots
    #[arg(long, value_name = "SHARD")]
    pub to: u32,
    #[command(flatten)]
    pub mode: ApplyMode,
}

fn slots(text: &str) -> Result<(u32, u32), String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (first.parse(), last.parse()) {
        (Ok(first), Ok(last)) if first <= last && last < 4096 => Ok((first, last)),
        _ => Err(format!("'{text}' is not a valid slot or range; use numbers from 0 to 4095, such as 17 or 17-42")),
    }
}

/// Runs `cluster shards ...`.
pub async fn run(command: ShardsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (asked, mode) = match command {
        ShardsCommand::List => return list(globals, out).await,
        ShardsCommand::Check(check) => return checks::run(check, globals, out).await,
        ShardsCommand::Scale(scale) => (Change::Scale(scale.count), scale.mode),
        ShardsCommand::Split(split) => (Change::Split(split.shard), split.mode),
        ShardsCommand::Merge(merge) => {
            (Change::Merge(proto::MergeShards { from: merge.shard, into: merge.into }), merge.mode)
        }
        ShardsCommand::Move(own) => {
            let of_root =
                own.customer.as_deref().map(|customer| u32::from(reckoner_core::placement::slot_of(customer).0));
            let (first, last) = own.slots.or(of_root.map(|slot| (slot, slot))).unwrap_or_default();
            (Change::Move(proto::MoveSlots { first, last, to: own.to }), own.mode)
        }
        ShardsCommand::Cancel(mode) => (Change::Stop(proto::StopMoves {}), mode),
    };
    let client = globals.connect().await?;
    let reply =
        client.set_layout(proto::SetLayoutRequest { change: Some(asked), plan: mode.plan, id: String::new() }).await?;
    show(&mode, reply, &client, out).await
}

async fn list(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let status = globals.connect().await?.status().await?;
    let (moving, left, halted) = (status.slots_moving, status.slots_to_move, status.halted);
    let shards: Vec<ShardRow> = status.shards.into_iter().map(shard_row).collect();
    if out.is_json() {
        out.json(&shards);
        return Ok(Exit::Ok);
    }
    shard_table(shards, out);
    if left > 0 {
        out.say(&format!(
            "{left} slots (customer partitions) still need to move to other shards, and {moving} of them are moving \
             now"
        ));
    }
    if !halted.is_empty() {
        out.warn(&format!("slot moves have stopped: {halted}"));
    }
    Ok(Exit::Ok)
}

#[derive(Serialize)]
struct Layout {
    changes: bool,
    applied: bool,
    created: Vec<u32>,
    retired: Vec<u32>,
    moves: Vec<SlotsRow>,
    risks: Vec<String>,
}

#[derive(Serialize)]
struct SlotsRow {
    first: u32,
    last: u32,
    from: u32,
    to: u32,
    /// Their share of the shard's snapshot; absent where the answering node has none.
    bytes: Option<u64>,
}

async fn show(mode: &ApplyMode, reply: proto::LayoutReply, client: &Client, out: &Out) -> Result<Exit, Error> {
    let moved = |own: proto::PlannedSlots| SlotsRow {
        first: own.first,
        last: own.last,
        from: own.from,
        to: own.to,
        bytes: own.bytes,
    };
    let layout = Layout {
        changes: reply.changes,
        applied: mode.apply,
        created: reply.created,
        retired: reply.retired,
        moves: reply.moves.into_iter().map(moved).collect(),
        risks: reply.risks,
    };

    // A plan and an applied change print the same layout.
    if out.is_json() {
        out.json(&layout);
    } else {
        let rows = layout.moves.iter().map(|own| {
            let bytes = own.bytes.map_or_else(|| "-".to_owned(), |bytes| bytes.to_string());
            let slots = match own.first == own.last {
                true => own.first.to_string(),
                false => format!("{}-{}", own.first, own.last),
            };
            vec![slots, (own.last - own.first + 1).to_string(), own.from.to_string(), own.to.to_string(), bytes]
        });
        if !layout.moves.is_empty() {
            out.table(&["slots", "count", "from shard", "to shard", "bytes"], &[1, 2, 3, 4], rows.collect());
        }
        for (shards, what) in [(&layout.created, "new shards"), (&layout.retired, "retired shards")] {
            if !shards.is_empty() {
                let ids: Vec<u64> = shards.iter().map(|shard| u64::from(*shard)).collect();
                out.say(&format!("{what}: {}", plain(&ids)));
            }
        }
        layout.risks.iter().for_each(|risk| out.warn(risk));
    }

    // A plan tells by its exit code whether anything would change.
    if mode.plan {
        out.say(if layout.changes {
            "nothing was changed; use --apply to make these changes"
        } else {
            "nothing to change"
        });
        return Ok(if layout.changes { Exit::Differences } else { Exit::Ok });
    }

    if !layout.changes {
        out.say("nothing to change");
    }
    if mode.watch {
        return watch(client, out).await;
    }
    if layout.changes {
        out.next("reckoner cluster shards list");
    }
    Ok(Exit::Ok)
}

/// Returns once every slot is where it should be and shards without slots are gone.
async fn watch(client: &Client, out: &Out) -> Result<Exit, Error> {
    let (begun, mut most, mut told) = (Instant::now(), 0, u32::MAX);
    let bar = out.progress(0, "slots moved");
    loop {
        let status = client.status().await?;
        if !status.halted.is_empty() {
            bar.finish_and_clear();
            out.warn(&format!("slot moves have stopped: {}", status.halted));
            return Ok(Exit::Failed);
        }
        let left = status.slots_to_move.max(status.slots_moving);
        let empty = status.shards.iter().any(|shard| shard.slots == 0);
        most = most.max(left);
        bar.set_length(most.into());
        bar.set_position((most - left).into());
        if bar.is_hidden() && left != told && left > 0 {
            let done = most - left;
            let time = match done {
                0 => String::new(),
                done => format!(", about {} s", begun.elapsed().as_secs() * u64::from(left) / u64::from(done) + 1),
            };
            out.say(&format!("{left} slots left{time}"));
        }
        told = left;
        // A node that reaches no majority tells of a time before the change.
        if left == 0 && !empty && status.current {
            break;
        }
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
    bar.finish_and_clear();
    out.say("all slots are on their assigned shards");
    Ok(Exit::Ok)
}

/// A shard as `-o json` shows it.
#[derive(Serialize)]
pub struct ShardRow {
    id: u32,
    leader_node: u64,
    term: u64,
    committed: u64,
    applied: u64,
    replicas: Vec<ReplicaRow>,
    slots: u32,
    customers: u64,
    counters: u64,
    records: u64,
    desired: Vec<u64>,
    moving: bool,
    /// The last comparison of its replicas.
    check: Option<CheckRow>,
}

#[derive(Serialize)]
struct ReplicaRow {
    node: u64,
    role: String,
    matched: u64,
}

/// The row of a shard.
pub fn shard_row(shard: proto::ShardStatus) -> ShardRow {
    let replica = |own: proto::ReplicaStatus| ReplicaRow { node: own.node, role: own.role, matched: own.matched };
    ShardRow {
        id: shard.id,
        leader_node: shard.leader_node,
        term: shard.term,
        committed: shard.committed,
        applied: shard.applied,
        replicas: shard.replicas.into_iter().map(replica).collect(),
        slots: shard.slots,
        customers: shard.customers,
        counters: shard.counters,
        records: shard.records,
        desired: shard.desired,
        moving: shard.moving,
        check: shard.check.map(check_row),
    }
}

/// Prints shards as a table.
pub fn shard_table(shards: Vec<ShardRow>, out: &Out) {
    let shards = shards.into_iter().map(|shard| {
        let leader = if shard.leader_node == 0 { "none".to_owned() } else { shard.leader_node.to_string() };
        let replicas: Vec<String> = shard.replicas.iter().map(|r| format!("{}:{}", r.node, r.role)).collect();
        vec![
            shard.id.to_string(),
            leader,
            match shard.moving {
                true => format!("{} -> {}", replicas.join(" "), plain(&shard.desired)),
                false => replicas.join(" "),
            },
            shard.committed.to_string(),
            shard.slots.to_string(),
            shard.customers.to_string(),
            shard.counters.to_string(),
            shard.records.to_string(),
        ]
    });
    let header = ["shard", "leader", "replicas", "committed", "slots", "customers", "counters", "records"];
    out.table(&header, &[3, 4, 5, 6, 7], shards.collect());
}
