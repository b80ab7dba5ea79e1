//! Cycles that have left memory, read back from their pages for one reader. The rules are in
//! `reckoner_rating::invoicing::history`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_rating::invoicing::cycle::{CarryForward, Cycles};
use reckoner_runtime::workers;
use reckoner_shard::machine::command::StoredCycle;
use reckoner_shard::machine::invoicing::fold_source::NoSource;
use reckoner_shard::machine::invoicing::history::{HistoryPage, read_record};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::SlotData;

use super::resources::Resources;
use super::{blobs, contents};

/// Cycles of a hierarchy that have the bills and archives of one cycle.
pub struct CyclesWith {
    pub cycles: Arc<Cycles>,
    /// Those of its bodies and archives that nothing but a page holds, by hash. The others are contents of the store.
    pub in_page: BTreeMap<Hash, Vec<u8>>,
}

/// Of a stored cycle no other month is read.
///
/// # Errors
/// The hierarchy is unknown, or no node that answers has the page.
pub async fn cycles_with(
    resources: &Arc<Resources>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<CyclesWith, Refusal> {
    let cycles = view.cycles(root)?;
    if !cycles.is_stored(cycle) {
        return Ok(CyclesWith { cycles, in_page: view.recalled_contents.clone() });
    }
    let stored = stored(resources, view, (root, cycle), &mut None).await?;
    Ok(CyclesWith { cycles: Arc::new(read_record(&stored.record)?), in_page: stored.contents_by_hash() })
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
        let stored = Box::pin(stored(resources, &view, (root, carried.until.previous()), &mut None)).await?;
        Arc::make_mut(&mut view).recall(root, &stored)?;
    }
    Ok(view)
}

/// How many bills the close of a stored cycle gave each customer of a slot, and whether those are shadow bills.
///
/// # Errors
/// No node that answers has one of its pages.
pub async fn closes(
    resources: &Arc<Resources>,
    data: &SlotData,
    cycle: CycleId,
) -> Result<BTreeMap<String, (u64, bool)>, Refusal> {
    let (mut closes, mut search) = (BTreeMap::new(), data.search_pages(cycle, None));
    while let Some(hash) = search.next() {
        let page = page(resources, ContentId { cycle, slot: data.slot, hash }).await?;
        search.expand(&page);
        for (name, bills, is_shadow) in page.closes()? {
            closes.entry(name).or_insert((bills, is_shadow));
        }
    }
    Ok(closes)
}

/// The pages of a slot's cycle by hash, without those that are lost: all, or those that may hold some `customers`.
///
/// # Errors
/// A node that may have one does not answer.
pub(crate) async fn pages(
    resources: &Arc<Resources>,
    data: &SlotData,
    cycle: CycleId,
    customers: Option<&[&AccountId]>,
) -> Result<BTreeMap<Hash, Bytes>, String> {
    let (mut pages, mut search) = (BTreeMap::new(), data.search_pages(cycle, customers));
    while let Some(hash) = search.next() {
        if let Some(bytes) = contents::read_unless_lost(resources, ContentId { cycle, slot: data.slot, hash }).await? {
            search.expand(&HistoryPage::read(&bytes).map_err(|refusal| refusal.detail)?);
            pages.insert(hash, bytes);
        }
    }
    Ok(pages)
}

/// The page that was read last. The next customer of a slot is often in it too.
pub type LatestPage = Option<(Hash, Arc<HistoryPage>)>;

/// A hierarchy's stored cycle.
///
/// # Errors
/// As [`cycles_with`].
pub async fn stored(
    resources: &Arc<Resources>,
    view: &View,
    (root, cycle): (&AccountId, CycleId),
    latest: &mut LatestPage,
) -> Result<StoredCycle, Refusal> {
    let (mut correction, mut search) = (None, view.search_pages(root, cycle)?);
    while let Some(hash) = search.next() {
        let page = match latest.take().filter(|(known, _)| *known == hash) {
            Some((_, page)) => page,
            None => Arc::new(page(resources, ContentId { cycle, slot: slot_of(root.as_str()), hash }).await?),
        };
        *latest = Some((hash, page.clone()));
        search.expand(&*page);
        if page.corrects(root) {
            correction = Some(page);
            continue;
        }
        let found = loop {
            // A bill of release 0.3.0 or earlier may have to be rated again.
            let (page, correction) = (page.clone(), correction.clone());
            let (root, catalogues) = (root.clone(), resources.catalogues.clone());
            let found = workers::run(resources.workers.as_ref(), move || {
                page.corrected_cycle_of(&root, correction.as_deref(), catalogues.as_ref())
            });
            match found.await.map_err(|lost| unavailable(lost.to_string()))? {
                Ok(found) => break found,
                Err(NoSource::Refused(refusal)) => return Err(refusal),
                Err(NoSource::BlobMissing(hash)) => blobs::catalogue(resources, &hash).await.map_err(unavailable)?,
            }
        };
        if let Some(stored) = found {
            return Ok(stored);
        }
    }
    Err(Refusal::new(
        Reason::NotFound,
        format!("billing cycle {cycle} of customer '{root}' was not found in the archive"),
    ))
}

async fn page(resources: &Arc<Resources>, id: ContentId) -> Result<HistoryPage, Refusal> {
    let bytes = contents::read_unless_lost(resources, id).await.map_err(unavailable)?;
    HistoryPage::read(&bytes.ok_or_else(|| contents::lost(&format!("the archive of cycle {}", id.cycle), id.cycle))?)
}

fn unavailable(why: String) -> Refusal {
    Refusal::new(Reason::ResourceExhausted, why)
}
