//! Publishes one file of a shard that this node leads: cuts it, writes its Parquet files, and logs that it has.
//!
//! The cut fixes the file's name and rows, and a taken name counts as written, so any later leader can repeat the rest.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures::FutureExt as _;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::archive_rows::ArchiveRows;
use reckoner_files::archive::{FileName, encode};
use reckoner_runtime::error::STOPPING;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_runtime::workers;
use reckoner_sdk::task;
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::records::{ArchiveCommand, ArchiveFile};
use tokio::time::Instant;

use super::location;
use crate::metadata::usage_archive::ArchiveSetting;
use crate::peers::calls::{self, READ_PATIENCE};
use crate::peers::contents;
use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::store::usage_archive::Publication;

/// The shard's running publication, or a new one. It goes on when its callers stop waiting.
pub(super) fn join_or_start(context: &Arc<Context>, shard: &Shard) -> Publication {
    let mut running = context.usage_archive.publications.lock();
    let start = || {
        let work = task::spawn(run(context.clone(), shard.clone()));
        work.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared()
    };
    running.entry(shard.id()).or_insert_with(start).clone()
}

async fn run(context: Arc<Context>, shard: Shard) -> Result<(), String> {
    let result = context.stopping.run_until_cancelled(publish_next(&context, &shard)).await;
    let result = result.unwrap_or_else(|| Err(STOPPING.to_owned()));
    let mut failures = context.usage_archive.failures.lock();
    match &result {
        Err(reason) if shard.leads() => {
            if failures.insert(shard.id(), (Instant::now(), reason.clone())).is_none() {
                tracing::warn!(shard = %shard.id(), reason, "could not publish usage records; they wait on disk");
            }
        }
        _ => drop(failures.remove(&shard.id())),
    }
    context.usage_archive.publications.lock().remove(&shard.id());
    result
}

async fn publish_next(context: &Arc<Context>, shard: &Shard) -> Result<(), String> {
    let setting = adopt_setting(context, shard).await?;
    // The marker is checked before the cut, so that an outage does not leave a small file behind for each attempt.
    let archive = location::open_checked(context, &setting).await?;
    propose(shard, ArchiveCommand::Cut).await?;
    let file = shard.inspect(|state| state.outbox().next_file()).await.map_err(|error| error.to_string())?;
    let Some(file) = file else { return Ok(()) };

    let _room = context.usage_archive.block_room.acquire_many(file.blocks.len() as u32).await;
    let (blocks, lost_rows) = read_blocks(context, &file).await?;
    let rows = file.blocks.iter().map(|block| block.rows as usize).sum();
    let parquet_files = workers::run(context.workers.as_ref(), move || encode_blocks(&blocks, rows)).await;
    for (cycle, bytes) in parquet_files.map_err(|lost| lost.to_string())?? {
        let name =
            FileName { cycle, cluster: context.cluster, shard: shard.id(), number: file.number, slots: file.slots };
        let written = archive.create(&name, bytes).await;
        if context.injected_bug != Some(InjectedBug::ArchiveErrorsIgnored) {
            written.map_err(|error| format!("node {} cannot write to the usage archive: {error}", context.node))?;
        }
    }
    propose(shard, ArchiveCommand::Published { number: file.number, version: setting.version }).await?;

    if lost_rows > 0 {
        context.usage_archive.lost_rows.fetch_add(lost_rows, Ordering::Relaxed);
        tracing::error!(shard = %shard.id(), lost_rows, "the usage archive lacks rows that were lost on every node");
    }
    Ok(())
}

/// Returns the setting, once the shard has the same version of it.
async fn adopt_setting(context: &Arc<Context>, shard: &Shard) -> Result<ArchiveSetting, String> {
    shard.group().read_barrier(READ_PATIENCE).await.map_err(|error| error.to_string())?;
    let version = shard.inspect(|state| state.outbox().version).await.map_err(|error| error.to_string())?;
    if context.meta.state().usage_archive().is_none_or(|setting| setting.version < version) {
        calls::latest_map(context).await.map_err(|error| error.words().1)?;
    }
    let setting = location::own_setting(context).map_err(|error| error.words().1)?;
    if setting.version < version {
        return Err(format!("shard {} has a newer archive setting than the cluster; repeat 'archive set'", shard.id()));
    }
    if setting.version > version {
        propose(shard, configuration(&setting)).await?;
    }
    Ok(setting)
}

pub(super) fn configuration(setting: &ArchiveSetting) -> ArchiveCommand {
    ArchiveCommand::Configure { version: setting.version, is_recording: setting.is_recording }
}

pub(super) async fn propose(shard: &Shard, command: ArchiveCommand) -> Result<(), String> {
    let (mut outcomes, _) = shard.command(&[Command::Archive(command)]).await.map_err(|error| error.to_string())?;
    match outcomes.pop() {
        Some(CommandOutcome::Refused(refusal)) => Err(refusal.detail),
        _ => Ok(()),
    }
}

/// The file's blocks, and the number of rows in those that every node has lost. Waiting would not bring them back.
async fn read_blocks(context: &Arc<Context>, file: &ArchiveFile) -> Result<(Vec<Bytes>, u64), String> {
    let (mut blocks, mut lost_rows) = (Vec::new(), 0);
    for block in &file.blocks {
        match contents::read_unless_lost(context, block.content()).await? {
            Some(bytes) => blocks.push(bytes),
            None => lost_rows += u64::from(block.rows),
        }
    }
    Ok((blocks, lost_rows))
}

fn encode_blocks(blocks: &[Bytes], count: usize) -> Result<Vec<(CycleId, Bytes)>, String> {
    let mut rows = ArchiveRows { records: Vec::with_capacity(count), rows: Vec::with_capacity(count) };
    blocks.iter().try_for_each(|block| rows.read(block))?;
    Ok(encode(&rows))
}
