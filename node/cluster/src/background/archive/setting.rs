//! Changes the archive setting, on the leader of the metadata group. Repeating an interrupted change completes it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_files::archive::parse_location;
use reckoner_files::backup::repository::Location;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{CheckArchiveRequest, OutboxReply, OutboxRequest};
use reckoner_sdk::proto::SetArchiveRequest;
use tokio::time::timeout;

use super::{location, outboxes};
use crate::background::moves::rebalancer;
use crate::metadata::command::{Command, NodeRow};
use crate::metadata::usage_archive::{Ancestor, ArchiveSetting, PublishedFiles, ReplaceArchiveSetting};
use crate::peers::calls::{self, CALL_TIMEOUT};
use crate::routing::context::Context;

const KEEP_MONTHS_MAX: u32 = 1_200;

/// How long a change waits for the waiting rows to be published. The shards go on afterwards.
const PUBLISH_PATIENCE: Duration = Duration::from_secs(5);

/// The result of a change.
pub struct SettingChange {
    pub is_changed: bool,
    pub warning: Option<String>,
}

/// Returns once every shard records under the new setting.
pub async fn set(context: &Arc<Context>, request: &SetArchiveRequest) -> Result<SettingChange, ApiError> {
    let target = normalized(&request.location)?;
    let source = (!request.copy_from.is_empty()).then(|| normalized(&request.copy_from)).transpose()?;
    if request.keep_months.is_some_and(|months| months > KEEP_MONTHS_MAX) {
        return Err(ApiError::invalid(format!(
            "records can be kept for at most {KEEP_MONTHS_MAX} months, or 0 for ever"
        )));
    }
    if source.as_ref() == Some(&target) {
        return Err(ApiError::invalid("the archive cannot be copied onto itself; give a new location to copy to"));
    }
    let (before, outboxes) = read(context).await?;

    let mut after = before.clone().unwrap_or_default();
    if before.as_ref().is_some_and(|setting| !setting.belongs_to(context.cluster)) {
        after.ancestors.push(ancestor(context, &after, &outboxes));
    }
    let is_new_location = after.location != target || !after.belongs_to(context.cluster);
    let mut warning = None;
    if is_new_location {
        after.finished_copies.clear();
        after.pending_copies.retain(|pending| source.is_some() && *pending != target);
        let left_behind = before.as_ref().filter(|old| source.as_ref() != Some(&old.location));
        warning = left_behind.map(|old| history_stays(old, &target));
    }
    if request.cancel_copy {
        after.pending_copies.clear();
    }
    (after.location, after.cluster) = (target, Bytes::copy_from_slice(&context.cluster.to_be_bytes()));
    (after.is_recording, after.keep_months) = (true, request.keep_months.unwrap_or(after.keep_months));
    if let Some(source) = source
        && !after.pending_copies.contains(&source)
        && !after.finished_copies.contains(&source)
    {
        check_source(context, &after, &source).await?;
        after.pending_copies.push(source);
    }

    // The setting's own location is never claimed again: that would hide a folder that the nodes do not share.
    if is_new_location {
        claim(context, &after.location, before.is_some()).await?;
    }
    let target = after.location.clone();
    check_on_nodes(context, &target).await?;
    let is_changed = commit(context, before, after, &outboxes).await?;

    // Each node that answers has learnt the setting, and keeps properties from then on.
    let _ = check_on_nodes(context, &target).await;
    Ok(SettingChange { is_changed, warning })
}

/// Returns once no shard records any more.
pub async fn stop(context: &Arc<Context>) -> Result<SettingChange, ApiError> {
    let (before, outboxes) = read(context).await?;
    let after = ArchiveSetting { is_recording: false, ..before.clone().ok_or_else(location::no_archive)? };
    Ok(SettingChange { is_changed: commit(context, before, after, &outboxes).await?, warning: None })
}

/// The setting and all outboxes, as of now.
async fn read(context: &Arc<Context>) -> Result<(Option<ArchiveSetting>, Vec<OutboxReply>), ApiError> {
    calls::latest_map(context).await?;
    let state = context.meta.state();
    if !state.is_founded() {
        return Err(ApiError::unavailable("the cluster is still being initialised; try again"));
    }
    let outboxes = outboxes::ask_all(context, OutboxRequest::default()).await.map_err(ApiError::unavailable)?;
    Ok((state.usage_archive().cloned(), outboxes))
}

/// Stores the setting, gives it to all shards, and has them publish. Returns whether it changed.
async fn commit(
    context: &Arc<Context>,
    before: Option<ArchiveSetting>,
    mut after: ArchiveSetting,
    outboxes: &[OutboxReply],
) -> Result<bool, ApiError> {
    // After a recovery, a shard may have a version that the metadata has lost.
    let newest = outboxes.iter().map(|outbox| outbox.version).fold(after.version, u64::max);
    let is_changed = before.as_ref() != Some(&after) || newest > after.version;
    if is_changed {
        after.version = newest + 1;
        replace(context, before, after.clone()).await?;
    }
    outboxes::configure_all(context, &after).await?;
    location::probe(context).await;
    if after.belongs_to(context.cluster) {
        // A failure shows in the status that the caller gets.
        let _ = timeout(PUBLISH_PATIENCE, outboxes::publish_all(context)).await;
    }
    Ok(is_changed)
}

pub async fn replace(
    context: &Arc<Context>,
    before: Option<ArchiveSetting>,
    after: ArchiveSetting,
) -> Result<(), ApiError> {
    let change = Box::new(ReplaceArchiveSetting { before, after: Some(after) });
    rebalancer::propose(context, Command::ReplaceArchiveSetting(change)).await.map(drop)
}

/// Nothing is published and no shard is removed under an inherited setting, so the outboxes are as they were restored.
fn ancestor(context: &Context, inherited: &ArchiveSetting, outboxes: &[OutboxReply]) -> Ancestor {
    let shards = outboxes.iter().map(|outbox| PublishedFiles { shard: outbox.shard, number: outbox.published_files });
    let mut ancestor = Ancestor { cluster: inherited.cluster.clone(), shards: shards.collect(), last_shard: 0 };
    // A shard that was created after the outboxes were read has no files of that cluster.
    let state = context.meta.state();
    for row in state.replicas().iter().filter(|row| outboxes.iter().all(|outbox| outbox.shard != row.shard)) {
        ancestor.shards.push(PublishedFiles { shard: row.shard, number: 0 });
    }
    (_, _, ancestor.last_shard) = state.last_ids();
    ancestor
}

fn history_stays(old: &ArchiveSetting, target: &str) -> String {
    let old = &old.location;
    format!(
        "the records that were published so far stay behind in {old}, where queries, retention and erasure no longer \
         reach them; to copy them, run 'archive set {target} --copy-from {old}'"
    )
}

/// One spelling for each folder, so that a repeated request is recognised.
fn normalized(text: &str) -> Result<String, ApiError> {
    match parse_location(text).map_err(ApiError::of_client)? {
        Location::Folder(path) if path.is_absolute() => Ok(PathBuf::from_iter(path.components()).display().to_string()),
        Location::Folder(path) => Err(ApiError::invalid(format!(
            "'{}' is a relative path, which each node would resolve differently; give an absolute path",
            path.display()
        ))),
        _ => Ok(text.trim().to_owned()),
    }
}

fn rejected(detail: String) -> ApiError {
    Refusal::new(Reason::PreconditionFailed, detail).into()
}

async fn check_source(context: &Context, setting: &ArchiveSetting, source: &str) -> Result<(), ApiError> {
    let archive = context.usage_archive.connect(source).map_err(rejected)?;
    match location::owner(&archive, source).await.map_err(rejected)? {
        Some(owner) if owner == context.cluster || setting.ancestor(owner).is_some() => Ok(()),
        Some(owner) => Err(rejected(format!(
            "{source} belongs to cluster {owner:032x}, which this cluster does not continue, so its records were not \
             counted here; copy from the location that 'archive show' names"
        ))),
        None => {
            Err(rejected(format!("{source} is not a usage archive, because it has no file _owner; check the address")))
        }
    }
}

/// Writes the owner marker, which also shows that the location can be written.
async fn claim(context: &Context, target: &str, had_archive: bool) -> Result<(), ApiError> {
    let failed = |error: reckoner_sdk::error::Error| rejected(format!("cannot use {target}: {error}"));
    let archive = context.usage_archive.create(target).map_err(rejected)?;
    let mut owner = location::owner(&archive, target).await.map_err(rejected)?;

    // A cluster that is founded again with the same members has the same id, and would reuse the names of files.
    let may_have_files = owner.is_some_and(|owner| owner != context.cluster || had_archive);
    if !may_have_files && !archive.cycles().await.map_err(failed)?.is_empty() {
        return Err(rejected(format!(
            "{target} already holds usage records that this cluster did not publish there; choose an empty location"
        )));
    }
    if owner.is_none() {
        owner = Some(archive.claim(context.cluster).await.map_err(failed)?);
    }
    match owner.filter(|owner| *owner != context.cluster) {
        Some(owner) => Err(Refusal::new(
            Reason::InUse,
            format!(
                "{target} is the usage archive of another cluster, {owner:032x}; choose a new location, and after a \
                 restore or recovery set `copy_from` to {target}"
            ),
        )
        .into()),
        None => Ok(()),
    }
}

/// Rejects a location that a node cannot use. A node that is down reports that in the status when it returns.
async fn check_on_nodes(context: &Context, target: &str) -> Result<(), ApiError> {
    let state = context.meta.state();
    let problems = join_all(state.nodes().map(|node| problem_on(context, node, target))).await;
    problems.into_iter().flatten().next().map_or(Ok(()), |problem| Err(rejected(problem)))
}

async fn problem_on(context: &Context, node: &NodeRow, target: &str) -> Option<String> {
    if node.id == context.node {
        return location::check_candidate(context, target).await.err();
    }
    let (channel, request) =
        (calls::channel(context, &node.address).ok()?, CheckArchiveRequest { location: target.into() });
    let reply = timeout(CALL_TIMEOUT, channel.unary(internal::CHECK_ARCHIVE, request)).await.ok()?.ok()?;
    Some(reply.problem).filter(|problem| !problem.is_empty())
}
