//! Reaches the shards' outboxes from any node: reads them, has them published, and gives them the setting.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_core::base::time::CycleId;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{OpenCycle, OutboxReply, OutboxRequest};
use reckoner_runtime::workers;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::records::ArchiveCommand;
use reckoner_shard::machine::state::SlotData;
use tokio::time::{Instant, sleep, timeout};

use super::{location, publication};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::peers::calls::{self, READ_PATIENCE};
use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// How long a call looks for a shard's leader: an election and its retry.
const LEADER_PATIENCE: Duration = Duration::from_secs(5);

/// How long a leader publishes before it answers that rows still wait. It is below a client's default deadline.
const PUBLISH_PATIENCE: Duration = Duration::from_secs(20);

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Has the shards publish every acknowledged row of a slot. Returns warnings about rows that a query may miss.
///
/// # Errors
/// The cluster has no archive of its own, or the slot's shard cannot publish.
pub async fn publish_waiting(context: &Arc<Context>, slot: Slot) -> Result<Vec<String>, ApiError> {
    calls::latest_map(context).await?;
    let (setting, state) = (location::own_setting(context)?, context.meta.state());
    let owner = shard_client::shard_of(context, slot)?;
    // Rows stay with the shard that counted them when their slot moves.
    let (_, last_move, _) = state.last_ids();
    let shards = if last_move == 0 { vec![owner] } else { all_shards(context) };
    let request = OutboxRequest { publish: true, slot: Some(slot.0.into()), ..OutboxRequest::default() };
    let replies = join_all(shards.iter().map(|shard| ask(context, *shard, request))).await;

    let mut warnings = Vec::new();
    for (shard, reply) in shards.into_iter().zip(replies) {
        match reply {
            Ok(_) => (),
            Err(why) if shard == owner => {
                return Err(ApiError::unavailable(format!("the newest records cannot be published: {why}")));
            }
            Err(why) => warnings.push(format!("records that shard {shard} counted may be missing: {why}")),
        }
    }
    let copies = setting.pending_copies.iter();
    warnings.extend(copies.map(|source| format!("older records may be missing until the copy from {source} ends")));

    // A folder that this node does not share would look empty to its query.
    location::open_checked(context, &setting).await.map_err(ApiError::unavailable)?;
    Ok(warnings)
}

/// Also those without slots.
pub fn all_shards(context: &Context) -> Vec<ShardId> {
    context.meta.state().replicas().iter().map(|row| ShardId(row.shard)).collect()
}

pub async fn ask_all(context: &Arc<Context>, request: OutboxRequest) -> Result<Vec<OutboxReply>, String> {
    try_join_all(all_shards(context).into_iter().map(|shard| ask(context, shard, request))).await
}

/// The same for a question about all customers. One that moves between the answers of two shards could be in neither.
pub async fn ask_about_customers(context: &Arc<Context>, request: OutboxRequest) -> Result<Vec<OutboxReply>, String> {
    let before = context.meta.state();
    let replies = ask_all(context, request).await?;
    if !before.moves().is_empty() || before.last_ids() != context.meta.state().last_ids() {
        return Err("customers are moving between shards".to_owned());
    }
    Ok(replies)
}

/// Publishes all rows that wait in any shard.
pub async fn publish_all(context: &Arc<Context>) -> Result<(), String> {
    ask_all(context, OutboxRequest { publish: true, ..OutboxRequest::default() }).await.map(drop)
}

/// Asks a shard's leader. A shard that is removed meanwhile had an empty outbox.
pub async fn ask(context: &Arc<Context>, shard: ShardId, request: OutboxRequest) -> Result<OutboxReply, String> {
    let (request, deadline) = (OutboxRequest { shard: shard.0, ..request }, Instant::now() + LEADER_PATIENCE);
    let mut attempt = 0;
    loop {
        match ask_once(context, request, attempt).await {
            Ok(reply) if reply.failure.is_empty() => return Ok(reply),
            Ok(reply) => return Err(reply.failure),
            Err(_) if !all_shards(context).contains(&shard) => {
                return Ok(OutboxReply { shard: shard.0, is_empty: true, ..OutboxReply::default() });
            }
            Err(why) if Instant::now() >= deadline => return Err(format!("shard {shard} is unavailable: {why}")),
            Err(_) => attempt += 1,
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn ask_once(context: &Arc<Context>, request: OutboxRequest, attempt: usize) -> Result<OutboxReply, String> {
    let id = ShardId(request.shard);
    let address = match context.shards.get(id) {
        Some(shard) if shard.leads() => return answer(context, request).await.map_err(|error| error.words().1),
        Some(shard) => shard.leader().map(|(_, address)| address),
        None => shard_client::holder(context, id, attempt),
    };
    let address = address.ok_or("it has no leader")?;
    let channel = calls::channel(context, &address).map_err(|error| error.words().1)?;
    let channel = channel.with_message_bytes_max(shard_client::ANSWER_BYTES_MAX);
    let patience = if request.publish { PUBLISH_PATIENCE + READ_PATIENCE } else { READ_PATIENCE };
    let reply = timeout(patience, channel.unary(internal::OUTBOX, request)).await;
    reply.map_err(|_| format!("{address} did not respond"))?.map_err(|status| status.message().to_owned())
}

/// Answers on the shard's leader, after a read barrier.
pub async fn answer(context: &Arc<Context>, request: OutboxRequest) -> Result<OutboxReply, ApiError> {
    let (id, shard) = (request.shard, shard_client::replica(context, ShardId(request.shard))?);
    let of_group = |error| ApiError::of_group(error, id, context.meta.state().epoch());
    shard.group().read_barrier(READ_PATIENCE).await.map_err(of_group)?;

    if request.publish {
        let slot = request.slot.map(|slot| Slot(slot as u16));
        let published = timeout(PUBLISH_PATIENCE, publish(context, &shard, slot)).await;
        match published.unwrap_or_else(|_| Err(format!("shard {id} is still publishing; try again"))) {
            Ok(()) => (),
            // The caller goes on with the next leader.
            Err(why) if !shard.leads() => return Err(ApiError::unavailable(why)),
            Err(failure) => return Ok(OutboxReply { shard: id, failure, ..OutboxReply::default() }),
        }
    }
    let mut reply = describe(&shard).await.map_err(of_group)?;
    if request.with_open_cycle || request.with_erased_customers {
        let view = shard.view(None).await.map_err(of_group)?.view;
        let scan = move || {
            let open = request.with_open_cycle.then(|| oldest_open_cycle(&view)).flatten();
            (open, if request.with_erased_customers { erased_customers(&view) } else { Vec::new() })
        };
        let found = workers::run(context.workers.as_ref(), scan).await;
        (reply.open_cycle, reply.erased_customers) = found.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    }
    Ok(reply)
}

/// The outbox as this replica has it.
pub async fn describe(shard: &Shard) -> Result<OutboxReply, reckoner_raft::error::Error> {
    let id = shard.id().0;
    let reply = shard.inspect(move |state| {
        let outbox = state.outbox();
        OutboxReply {
            shard: id,
            version: outbox.version,
            published_files: outbox.published_files,
            published_rows: outbox.published_rows,
            waiting_rows: outbox.waiting_rows(),
            waiting_since_ns: outbox.waiting().next().map(|block| block.since.0),
            is_empty: outbox.is_empty(),
            erasures: outbox.erasures.iter().map(ToString::to_string).collect(),
            ..OutboxReply::default()
        }
    });
    reply.await
}

/// Publishes the rows that wait at this moment. Later ones do not prolong it.
async fn publish(context: &Arc<Context>, shard: &Shard, slot: Option<Slot>) -> Result<(), String> {
    let stopped = |error: reckoner_raft::error::Error| error.to_string();
    let target = shard.inspect(move |state| state.outbox().rows_to_publish(slot)).await.map_err(stopped)?;
    while shard.inspect(|state| state.outbox().published_rows).await.map_err(stopped)? < target {
        publication::join_or_start(context, shard).await?;
    }
    Ok(())
}

/// Customers that have ended have no open cycle.
fn oldest_open_cycle(view: &View) -> Option<OpenCycle> {
    let of_slot = |data: &SlotData| -> Option<CycleId> {
        let active = data.roots.standings().iter().filter(|(standing, _)| !standing.has_ended());
        active.map(|(standing, _)| standing.unissued).min()
    };
    let (cycle, data) =
        view.slots.values().filter_map(|data| Some((of_slot(data)?, data))).min_by_key(|found| found.0)?;
    let root =
        data.roots.iter().find(|root| root.closing().unwrap_or(root.open()) == cycle && !root.is_after_end(cycle));
    Some(OpenCycle { cycle: cycle.ordinal(), customer: root.map(|root| root.name().to_string()).unwrap_or_default() })
}

fn erased_customers(view: &View) -> Vec<String> {
    let of_slots = view.slots.values().flat_map(|data| {
        data.roots.numbered().filter(|(number, root)| root.last().is_some() && data.is_erased(*number))
    });
    of_slots.map(|(_, root)| root.name().to_string()).collect()
}

/// Gives a shard the setting, unless it has a newer one.
pub(crate) async fn configure(
    context: &Arc<Context>,
    shard: ShardId,
    setting: &ArchiveSetting,
) -> Result<(), ApiError> {
    execute(context, shard, publication::configuration(setting)).await
}

pub async fn configure_all(context: &Arc<Context>, setting: &ArchiveSetting) -> Result<(), ApiError> {
    try_join_all(all_shards(context).into_iter().map(|shard| configure(context, shard, setting))).await.map(drop)
}

pub(super) async fn execute(context: &Arc<Context>, shard: ShardId, command: ArchiveCommand) -> Result<(), ApiError> {
    match shard_client::execute(context, shard, &[Command::Archive(command)]).await?.0.pop() {
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.into()),
        _ => Ok(()),
    }
}
