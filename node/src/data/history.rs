//! Cycles that have left memory, read back from their pages: for one reader, or through the log for all replicas where
//! a cycle is to be corrected or refunded. The rules are in `reckoner_shard::billing::history`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_shard::base::id::{AccountId, Slot};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::CycleId;
use reckoner_shard::billing::cycle::{CarryForward, Cycles};
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::contents::ContentId;
use reckoner_shard::machine::history::{HistoryPage, read_record};
use reckoner_shard::machine::query::View;
use reckoner_shard::placement::slot_of;

use super::contents;
use super::shard_client::{self, Freshness};
use crate::api::status::ApiError;
use crate::context::Context;

/// Cycles of a hierarchy that have the bills and archives of `cycle`. Of a stored one no other month is read.
///
/// # Errors
/// The hierarchy is unknown, or no node that answers has the page.
pub async fn cycles_with(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Arc<Cycles>, Refusal> {
    let cycles = view.cycles(root)?;
    if !cycles.is_stored(cycle) {
        return Ok(cycles);
    }
    Ok(Arc::new(read_record(&record(context, view, root, cycle).await?)?))
}

/// A view in which stored cycles of a hierarchy are back, newest first, as long as `needs_more` says so.
///
/// # Errors
/// As [`cycles_with`].
pub async fn recalled(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: &AccountId,
    needs_more: impl Fn(&CarryForward) -> bool,
) -> Result<Arc<View>, Refusal> {
    let mut view = view.clone();
    while let Some(carried) = view.cycles(root)?.carried.clone().filter(|carried| needs_more(carried)) {
        let record = record(context, &view, root, carried.until.previous()).await?;
        Arc::make_mut(&mut view).recall(root, &record)?;
    }
    Ok(view)
}

/// Brings a cycle and all later ones back into the memory of every replica, until the hierarchy's next close.
///
/// # Errors
/// As [`cycles_with`], or the shard takes no commands.
pub async fn recall(context: &Arc<Context>, root: &AccountId, cycle: CycleId) -> Result<(), ApiError> {
    let slot = slot_of(root.as_str());
    loop {
        let shard = shard_client::shard_of(context, slot)?;
        let view = shard_client::read(context, shard, Some(slot), Freshness::Linearizable).await?.view;
        let cycles = view.cycles(root)?;
        if !cycles.is_stored(cycle) {
            return Ok(());
        }

        let newest = cycles.oldest_in_memory().previous();
        let record = record(context, &view, root, newest).await?;
        // A record that the machine would refuse for good must not be proposed again and again.
        View::clone(&view).recall(root, &record)?;
        let command = Command::RecallCycle { root: root.clone(), cycle: newest, record };
        let (_, mut outcomes, _) = shard_client::execute_in(context, slot, &[command]).await?;
        if let Some(CommandOutcome::Refused(refusal)) = outcomes.pop()
            && refusal.reason != Reason::VersionConflict
        {
            return Err(refusal.into());
        }
    }
}

/// The records that a slot has of a cycle, by the names of their roots.
///
/// # Errors
/// No node that answers has one of its pages.
pub async fn records(
    context: &Arc<Context>,
    view: &View,
    slot: Slot,
    cycle: CycleId,
) -> Result<BTreeMap<String, Vec<u8>>, Refusal> {
    let mut records = BTreeMap::new();
    for id in pages(view, slot, cycle) {
        records.extend(page(context, id).await?.into_records());
    }
    Ok(records)
}

async fn record(context: &Arc<Context>, view: &View, root: &AccountId, cycle: CycleId) -> Result<Vec<u8>, Refusal> {
    for id in pages(view, slot_of(root.as_str()), cycle).into_iter().rev() {
        if let Some((_, record)) = page(context, id).await?.into_records().find(|(own, _)| own == root.as_str()) {
            return Ok(record);
        }
    }
    Err(Refusal::new(Reason::NotFound, format!("no page of history has cycle {cycle} of '{root}'")))
}

fn pages(view: &View, slot: Slot, cycle: CycleId) -> Vec<ContentId> {
    let hashes = view.slot(slot).into_iter().flat_map(|own| own.pages_of(cycle));
    hashes.map(|hash| ContentId { cycle, slot, hash }).collect()
}

async fn page(context: &Arc<Context>, id: ContentId) -> Result<HistoryPage, Refusal> {
    let bytes = contents::read(context, id).await;
    HistoryPage::read(&bytes.map_err(|why| Refusal::new(Reason::ResourceExhausted, why))?)
}
