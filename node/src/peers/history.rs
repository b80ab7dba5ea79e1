//! Cycles that have left memory, read back from their pages for one reader. The rules are in
//! `reckoner_shard::billing::history`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_shard::base::id::{AccountId, Slot};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::CycleId;
use reckoner_shard::billing::cycle::{CarryForward, Cycles};
use reckoner_shard::machine::contents::ContentId;
use reckoner_shard::machine::history::{HistoryPage, read_record};
use reckoner_shard::machine::query::View;
use reckoner_shard::placement::slot_of;

use super::contents;
use super::resources::Resources;

/// Cycles of a hierarchy that have the bills and archives of `cycle`. Of a stored one no other month is read.
///
/// # Errors
/// The hierarchy is unknown, or no node that answers has the page.
pub async fn cycles_with(
    resources: &Arc<Resources>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Arc<Cycles>, Refusal> {
    let cycles = view.cycles(root)?;
    if !cycles.is_stored(cycle) {
        return Ok(cycles);
    }
    Ok(Arc::new(read_record(&record(resources, view, root, cycle).await?)?))
}

/// A view in which stored cycles of a hierarchy are back, newest first, as long as `needs_more` says so.
///
/// # Errors
/// As [`cycles_with`].
pub async fn recalled(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    root: &AccountId,
    needs_more: impl Fn(&CarryForward) -> bool,
) -> Result<Arc<View>, Refusal> {
    let mut view = view.clone();
    while let Some(carried) = view.cycles(root)?.carried.clone().filter(|carried| needs_more(carried)) {
        let record = record(resources, &view, root, carried.until.previous()).await?;
        Arc::make_mut(&mut view).recall(root, &record)?;
    }
    Ok(view)
}

/// The records that a slot has of a cycle, by the names of their roots.
///
/// # Errors
/// No node that answers has one of its pages.
pub async fn records(
    resources: &Arc<Resources>,
    view: &View,
    slot: Slot,
    cycle: CycleId,
) -> Result<BTreeMap<String, Vec<u8>>, Refusal> {
    let mut records = BTreeMap::new();
    for id in pages(view, slot, cycle) {
        records.extend(page(resources, id).await?.into_records());
    }
    Ok(records)
}

/// The record of a hierarchy's stored cycle.
///
/// # Errors
/// As [`cycles_with`].
pub async fn record(
    resources: &Arc<Resources>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Vec<u8>, Refusal> {
    for id in pages(view, slot_of(root.as_str()), cycle).into_iter().rev() {
        if let Some((_, record)) = page(resources, id).await?.into_records().find(|(own, _)| own == root.as_str()) {
            return Ok(record);
        }
    }
    Err(Refusal::new(Reason::NotFound, format!("no page of history has cycle {cycle} of '{root}'")))
}

fn pages(view: &View, slot: Slot, cycle: CycleId) -> Vec<ContentId> {
    let hashes = view.slot(slot).into_iter().flat_map(|own| own.pages_of(cycle));
    hashes.map(|hash| ContentId { cycle, slot, hash }).collect()
}

async fn page(resources: &Arc<Resources>, id: ContentId) -> Result<HistoryPage, Refusal> {
    let bytes = contents::read(resources, id).await;
    HistoryPage::read(&bytes.map_err(|why| Refusal::new(Reason::ResourceExhausted, why))?)
}
