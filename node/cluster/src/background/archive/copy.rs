//! Copies the files of earlier locations to the present one. Files that are there already are skipped, so a copy
//! resumes after any interruption. The earlier location is only read.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckoner_files::archive::{Archive, FileName};
use reckoner_runtime::internal::OutboxRequest;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ArchiveCopy;

use super::erasure::ErasedCustomers;
use super::{location, outboxes, setting};
use crate::metadata::usage_archive::ArchiveSetting;
use crate::routing::context::Context;

/// The files that are in memory at once.
const FILES_IN_FLIGHT: usize = 4;

/// Returns whether all pending copies have finished. A source that fails does not hold up the others.
pub async fn run_all(context: &Arc<Context>, setting: &ArchiveSetting) -> bool {
    let mut is_complete = true;
    for source in &setting.pending_copies {
        if let Err(reason) = run(context, setting, source).await {
            tracing::warn!(source, reason, "could not copy the usage archive; retrying");
            note(context, source, |progress| progress.error = reason);
            is_complete = false;
        }
    }
    is_complete
}

fn note(context: &Context, source: &str, change: impl FnOnce(&mut ArchiveCopy)) {
    change(context.usage_archive.upkeep.lock().copies.entry(source.to_owned()).or_default());
}

async fn run(context: &Arc<Context>, setting: &ArchiveSetting, source: &str) -> Result<(), String> {
    // A shard with the new version adds no file to the earlier location that it does not also write to this one.
    outboxes::configure_all(context, setting).await.map_err(|error| error.words().1)?;
    outboxes::publish_all(context).await?;

    // Finished erasures count too, because they did not reach the earlier location.
    let request = OutboxRequest { with_erased_customers: true, ..OutboxRequest::default() };
    let outboxes = outboxes::ask_about_customers(context, request).await?;
    let erased = ErasedCustomers::new(outboxes.iter().flat_map(|outbox| &outbox.erased_customers));

    let (from, to) = (context.usage_archive.connect(source)?, location::open_checked(context, setting).await?);
    if location::owner(&from, source).await?.is_none() {
        return Err(format!("node {} finds no usage archive in {source}", context.node));
    }
    let copy = FileCopy { context, from, to, erased };
    copy.all(setting, source).await.map_err(|error| error.to_string())?;

    let before = location::own_setting(context).map_err(|error| error.words().1)?;
    if before.version != setting.version {
        return Err("the setting changed during the copy".to_owned());
    }
    let mut after = before.clone();
    after.pending_copies.retain(|pending| pending != source);
    after.finished_copies.push(source.to_owned());
    setting::replace(context, Some(before), after).await.map_err(|error| error.words().1)?;
    context.usage_archive.upkeep.lock().copies.remove(source);
    tracing::info!(source, "copied the usage archive");
    Ok(())
}

struct FileCopy<'a> {
    context: &'a Context,
    from: Archive,
    to: Archive,
    erased: ErasedCustomers,
}

impl FileCopy<'_> {
    async fn all(&self, setting: &ArchiveSetting, source: &str) -> Result<(), Error> {
        let (mut wanted, present) = (names_in(&self.from).await?, names_in(&self.to).await?);
        wanted.retain(|name| setting.includes_file(name.cluster, name.shard.0, name.number));
        let missing = Vec::from_iter(wanted.difference(&present).copied());
        note(self.context, source, |progress| {
            (progress.files, progress.copied_files) = (wanted.len() as u64, (wanted.len() - missing.len()) as u64);
        });

        let mut copies = stream::iter(missing).map(|name| self.one(name)).buffered(FILES_IN_FLIGHT);
        while let Some(result) = copies.next().await {
            result?;
            note(self.context, source, |progress| {
                progress.copied_files += 1;
                progress.error.clear();
            });
        }
        // A location that was in use before has missed the erasures since.
        for name in &present {
            self.erased.erase_in(self.context, &self.to, name).await?;
        }
        Ok(())
    }

    async fn one(&self, name: FileName) -> Result<(), Error> {
        // The earlier cluster may still be running, and delete expired cycles.
        let Some(file) = self.from.get(&name).await? else { return Ok(()) };
        let stripped = self.erased.strip(self.context, &name, file.clone()).await?;
        self.to.create(&name, stripped.unwrap_or(file)).await
    }
}

async fn names_in(archive: &Archive) -> Result<BTreeSet<FileName>, Error> {
    let mut names = BTreeSet::new();
    for cycle in archive.cycles().await? {
        names.extend(archive.list(cycle).await?.into_iter().map(|(name, _)| name));
    }
    Ok(names)
}
