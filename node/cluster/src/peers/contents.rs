//! Bills and archives that a state names and this node's disk may lack: after a replica came to it, after slots came to
//! a shard, after damage. Other nodes have them too. A shard serves meanwhile; what a reader or a fold needs is fetched
//! first.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt as _, stream};
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_runtime::internal::ContentsRequest;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::workers;
use reckoner_shard::machine::invoicing::history::named_by_page;
use reckoner_shard::machine::query::View;
use tokio::time::timeout;

use super::calls;
use super::resources::Resources;
use crate::store::bills::{AUDIT_SLOT, BillStore};
use crate::store::packs::Copies;

/// Contents of one call between nodes.
pub const ASKED_MAX: usize = 8_192;

/// Bytes that are gathered before they are put on disk.
const PUT_BYTES: usize = 8 << 20;

/// How long another node may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// What a state names of one cycle.
pub struct NamedContents {
    /// Bills, archives and pages of history, in order.
    pub ids: Vec<ContentId>,
    /// The pages among them.
    pub pages: Vec<ContentId>,
    /// Pages that no node has that answers. What they name is not among the ids.
    pub lost_pages: Vec<ContentId>,
}

/// Lists what a view names of a cycle. Pages of history name most of it, so they are fetched or mended first.
///
/// # Errors
/// The node stops, or a newer program wrote a page.
pub async fn named(resources: &Arc<Resources>, view: &Arc<View>, cycle: CycleId) -> Result<NamedContents, String> {
    let list = || {
        let view = view.clone();
        in_store(resources, move |bills| {
            let (mut ids, mut lost_pages) = (view.contents_of(cycle), Vec::new());
            let (mut pages, mut read) = (view.pages_of(cycle), 0);
            while let Some(page) = pages.get(read).copied() {
                read += 1;
                let Ok(Some(bytes)) = bills.get(&page) else {
                    lost_pages.push(page);
                    continue;
                };
                let named = named_by_page(&page, &bytes).map_err(io::Error::other)?;
                ids.extend(named.contents.iter().chain(&named.pages));
                pages.extend(named.pages);
            }
            ids.sort_unstable();
            ids.dedup();
            pages.sort_unstable();
            Ok(NamedContents { ids, pages, lost_pages })
        })
    };
    // An index that has been fetched can name further pages that are missing.
    let mut tried = std::collections::BTreeSet::new();
    loop {
        let named = list().await?;
        let missing = Vec::from_iter(named.lost_pages.iter().copied().filter(|page| tried.insert(*page)));
        if missing.is_empty() {
            return Ok(named);
        }
        let nowhere = bring(resources, missing.clone()).await;
        for page in missing.into_iter().filter(|page| !nowhere.contains(page)) {
            // Reading mends what is damaged; the next list names what is still lost.
            let _ = read(resources, page).await;
        }
    }
}

/// The same as [`named`], where every page that cannot be read is lost for good.
///
/// # Errors
/// As [`read_unless_lost`].
pub async fn named_or_lost(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    cycle: CycleId,
) -> Result<NamedContents, String> {
    let named = named(resources, view, cycle).await?;
    for page in &named.lost_pages {
        if read_unless_lost(resources, *page).await?.is_some() {
            return Err(format!(
                "the archived data of cycle {cycle} was reported as lost, but was found while this request was \
                 running; try again"
            ));
        }
    }
    Ok(named)
}

/// A content, or `None` where it is missing or damaged here and every other node says that it lacks it.
///
/// # Errors
/// A node that may have it does not answer, or this node's disk fails.
pub async fn read_unless_lost(resources: &Arc<Resources>, id: ContentId) -> Result<Option<Bytes>, String> {
    let why = match read(resources, id).await {
        Ok(bytes) => return Ok(Some(bytes)),
        Err(why) => why,
    };
    confirm_loss(resources, &[id]).await.map_err(|_| why)?;
    in_store(resources, move |bills| match bills.get(&id) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(None),
        found => found,
    })
    .await
}

/// The rejection for bills or archives of a cycle that no node has. `what` names them.
pub fn lost(what: &str, cycle: CycleId) -> Refusal {
    let detail = format!("{what} is lost on every node; restore bills/{cycle}.packs from a backup");
    Refusal::new(Reason::BillLost, detail)
}

/// The contents that a view names of a cycle, and that no node has.
///
/// # Errors
/// A node that may have them does not answer.
pub(crate) async fn lost_of(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    cycle: CycleId,
) -> Result<Vec<ContentId>, String> {
    let NamedContents { ids, lost_pages, .. } = named(resources, view, cycle).await?;
    let left = [bring(resources, ids).await, lost_pages].concat();
    for asked in left.chunks(ASKED_MAX) {
        confirm_loss(resources, asked).await?;
    }
    Ok(left)
}

/// Makes sure that everything is durably here that a view names and any node has; whether that is all. Waiting would
/// not bring back what every node says that it lacks.
///
/// # Errors
/// A node that may have what is missing does not answer, or this node's disk fails.
pub async fn ensure_named(resources: &Arc<Resources>, view: &Arc<View>) -> Result<bool, String> {
    let mut is_all = true;
    for cycle in view.billed_cycles() {
        is_all &= lost_of(resources, view, cycle).await?.is_empty();
    }
    Ok(is_all)
}

/// Succeeds where every other node answers that it has none of `ids`.
async fn confirm_loss(resources: &Resources, ids: &[ContentId]) -> Result<(), String> {
    let state = resources.meta.state();
    for node in state.nodes().filter(|node| node.id != resources.node) {
        if let Some((id, _)) = ask(resources, &node.address, ids).await?.next().await? {
            return Err(format!(
                "the bill or archive {} has not been fetched from node {} yet",
                hex(&id.hash),
                node.id
            ));
        }
    }
    Ok(())
}

/// Makes sure that all of `wanted` is durably here, from other nodes where it is not.
///
/// # Errors
/// No node that answers has one of them, or this node's disk fails.
pub async fn ensure(resources: &Arc<Resources>, wanted: Vec<ContentId>) -> Result<(), String> {
    match bring(resources, wanted).await.first() {
        None => Ok(()),
        Some(id) => Err(nowhere(id)),
    }
}

/// Whether all of `ids` is on this node's disk.
pub async fn are_here(resources: &Arc<Resources>, ids: Vec<ContentId>) -> bool {
    missing_of(resources, ids).await.is_empty()
}

/// Whether the node at `address` has an intact copy of a content.
pub async fn is_at(resources: &Resources, address: &str, id: ContentId) -> bool {
    let Ok(mut parts) = ask(resources, address, &[id]).await else { return false };
    // Reading to the end spares the connection a reset.
    matches!(parts.next().await, Ok(Some(_))) && parts.next().await.is_ok()
}

/// Lets the content's shard search all its bills: damage seldom takes only one, and health has to name what is lost.
fn note_damage(resources: &Resources, id: &ContentId) {
    // A page of the audit log belongs to no shard.
    if let Some(map) = resources.meta.map().filter(|_| id.slot != AUDIT_SLOT) {
        // The id of a run does not say which shard it belongs to.
        for shard in if id.is_id_run() { map.shards() } else { vec![map.shard_of(id.slot)] } {
            resources.damaged_shards.send_if_modified(|shards| shards.insert(shard));
        }
    }
}

fn nowhere(id: &ContentId) -> String {
    format!("no reachable node has the {} {} of {}", kind_of(id), hex(&id.hash), id.cycle)
}

fn kind_of(id: &ContentId) -> &'static str {
    if id.slot == AUDIT_SLOT {
        "page of the audit log"
    } else if id.is_id_run() {
        "file of record ids or of unpublished records"
    } else {
        "bill or archive"
    }
}

/// A content from this node's disk, or else from another node, and then kept here.
///
/// # Errors
/// As [`ensure`].
pub async fn read(resources: &Arc<Resources>, id: ContentId) -> Result<Bytes, String> {
    for _ in 0..3 {
        let bills = resources.bills.clone();
        let found = workers::run(resources.workers.as_ref(), move || bills.get(&id)).await;
        match found.map_err(|lost| lost.to_string())? {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => {
                note_damage(resources, &id);
                ensure(resources, vec![id]).await?;
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                mend(resources, id).await.map_err(|nowhere| format!("{error}; {nowhere}"))?;
                resources.counts.mended.inc();
                tracing::error!(%error, "repaired a damaged bill or archive");
            }
            Err(error) => return Err(error.to_string()),
        }
    }
    Err(nowhere(&id))
}

/// Brings what is missing here from other nodes, durably; what none of them had is left.
pub async fn bring(resources: &Arc<Resources>, wanted: Vec<ContentId>) -> Vec<ContentId> {
    let mut missing = missing_of(resources, wanted).await;
    if missing.is_empty() {
        return missing;
    }
    let state = resources.meta.state();
    for node in state.nodes().filter(|node| node.id != resources.node) {
        for asked in missing.chunks(ASKED_MAX) {
            if let Err(reason) = fetch(resources, &node.address, asked).await {
                tracing::info!(node = node.id, reason, "could not fetch bills from this peer");
                break;
            }
        }
        missing = missing_of(resources, missing).await;
        if missing.is_empty() {
            break;
        }
    }
    missing
}

/// Those that this disk lacks; all where it cannot say.
pub async fn missing_of(resources: &Arc<Resources>, wanted: Vec<ContentId>) -> Vec<ContentId> {
    let mut missing = Vec::new();
    for of_cycle in wanted.chunk_by(|one, next| one.cycle == next.cycle) {
        let asked = of_cycle.to_vec();
        match in_store(resources, move |bills| bills.missing(&asked)).await {
            Ok(lacked) => {
                *resources.unreadable_bills.lock() = None;
                missing.extend(lacked);
            }
            Err(reason) => {
                tracing::error!(reason, "the bill store cannot be read");
                *resources.unreadable_bills.lock() = Some(reason);
                missing.extend(of_cycle);
            }
        }
    }
    missing
}

/// Does something to the store of bills, on a worker.
pub(crate) async fn in_store<T: Send + 'static>(
    resources: &Resources,
    work: impl FnOnce(&dyn BillStore) -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let bills = resources.bills.clone();
    let done = workers::run(resources.workers.as_ref(), move || work(bills.as_ref())).await;
    done.map_err(|lost| lost.to_string())?.map_err(|error| error.to_string())
}

/// Gets what another node has of `asked`, and makes it durable here.
async fn fetch(resources: &Arc<Resources>, address: &str, asked: &[ContentId]) -> Result<(), String> {
    let mut waiting = Vec::new();
    let mut bytes = 0;
    let put_by = async |contents: Vec<(ContentId, Bytes)>, is_last: bool| {
        let bills = resources.bills.clone();
        let put = workers::run(resources.workers.as_ref(), move || {
            bills.put(contents)?;
            if is_last { bills.flush() } else { Ok(()) }
        });
        put.await.map_err(|lost| lost.to_string())?.map_err(|error: io::Error| error.to_string())
    };
    let mut parts = ask(resources, address, asked).await?;
    while let Some((id, content)) = parts.next().await? {
        bytes += content.len();
        waiting.push((id, content));
        if bytes >= PUT_BYTES {
            put_by(std::mem::take(&mut waiting), false).await?;
            bytes = 0;
        }
    }
    put_by(waiting, true).await
}

/// Puts a content that is damaged or missing here right again, from another node.
///
/// # Errors
/// No node that answers has it, or this node's disk fails.
pub async fn mend(resources: &Arc<Resources>, id: ContentId) -> Result<(), String> {
    note_damage(resources, &id);
    let state = resources.meta.state();
    for node in state.nodes().filter(|node| node.id != resources.node) {
        let Ok(mut parts) = ask(resources, &node.address, &[id]).await else { continue };
        let Ok(Some((_, bytes))) = parts.next().await else { continue };
        return in_store(resources, move |bills| bills.mend(&id, bytes).and_then(|()| bills.flush())).await;
    }
    Err(nowhere(&id))
}

/// Contents on their way from another node.
struct Parts {
    asked: BTreeMap<Bytes, ContentId>,
    stream: tonic::Streaming<reckoner_runtime::internal::ContentsPart>,
}

async fn ask(resources: &Resources, address: &str, asked: &[ContentId]) -> Result<Parts, String> {
    let channel = calls::channel(resources, address).map_err(|error| error.status().message().to_owned())?;
    let asked: BTreeMap<Bytes, ContentId> =
        asked.iter().map(|id| (Bytes::copy_from_slice(&id.to_bytes()), *id)).collect();
    let call = channel.server_streaming(internal::CONTENTS, ContentsRequest { ids: asked.keys().cloned().collect() });
    let reply = timeout(SILENCE_MAX, call).await.map_err(|_| format!("{address} is not responding"))?;
    Ok(Parts { asked, stream: reply.map_err(|status| status.message().to_owned())?.into_inner() })
}

impl Parts {
    /// The next content that came whole and is what its hash says.
    async fn next(&mut self) -> Result<Option<(ContentId, Bytes)>, String> {
        let mut bytes = BytesMut::new();
        loop {
            let part = timeout(SILENCE_MAX, self.stream.message())
                .await
                .map_err(|_| "the node stopped responding".to_owned())?;
            let Some(part) = part.map_err(|status| status.message().to_owned())? else { return Ok(None) };
            bytes.extend_from_slice(&part.bytes);
            if !part.last {
                continue;
            }
            let content = bytes.split().freeze();
            let id = self.asked.get(&part.id).filter(|id| blake3::hash(&content).as_bytes() == &id.hash);
            if let Some(id) = id {
                return Ok(Some((*id, content)));
            }
        }
    }
}

/// What of a content fits a message.
const PART_BYTES: usize = 1 << 20;

/// Cuts a content into parts of messages: bytes, and whether they are its last.
pub fn parts(content: Bytes) -> impl Iterator<Item = (Bytes, bool)> {
    let mut left = Some(content);
    std::iter::from_fn(move || {
        let mut bytes = left.take()?;
        let rest = bytes.split_off(bytes.len().min(PART_BYTES));
        left = Some(rest).filter(|rest| !rest.is_empty());
        Some((bytes, left.is_none()))
    })
}

/// Reads every copy on this node's disk of the first of `ids`, one at least, until they have `bytes_max` together.
///
/// # Errors
/// The node stops.
pub async fn verify(resources: &Resources, ids: &[ContentId], bytes_max: usize) -> Result<Vec<Copies>, String> {
    let ids = ids[..ids.len().min(ASKED_MAX)].to_vec();
    in_store(resources, move |bills| Ok(bills.verify(&ids, bytes_max))).await
}

/// Writes a content of this node's disk once more.
///
/// # Errors
/// It is not here, or the disk fails.
pub async fn copy(resources: &Resources, id: ContentId) -> Result<(), String> {
    in_store(resources, move |bills| {
        bills.mend(&id, bills.get(&id)?.ok_or_else(|| io::Error::other(nowhere(&id)))?)?;
        bills.flush()
    })
    .await
}

/// Those of `ids` that this node's disk has, in their order. Many are read at a time.
pub fn stream_from_here(resources: Arc<Resources>, ids: Vec<ContentId>) -> impl Stream<Item = (ContentId, Bytes)> {
    let batches = stream::unfold((resources, ids), |(resources, mut ids)| async move {
        ids.first()?;
        let asked = ids.clone();
        let found = in_store(&resources, move |bills| Ok(bills.get_many(&asked, PART_BYTES))).await.ok()?;
        let batch: Vec<_> = ids.drain(..found.len()).zip(found).filter_map(|(id, bytes)| Some((id, bytes?))).collect();
        Some((stream::iter(batch), (resources, ids)))
    });
    batches.flatten()
}

/// How many bills and archives a shard's replica on another node lacks; `None` where it does not say.
pub async fn missing_at(resources: &Resources, address: &str, shard: ShardId) -> Option<u64> {
    let client = calls::channel(resources, address).ok()?;
    let call = client.unary(internal::COMPLETENESS, reckoner_runtime::internal::CompletenessRequest { shard: shard.0 });
    timeout(calls::CALL_TIMEOUT, call).await.ok()?.ok()?.missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_join_to_the_content() {
        for length in [0, 1, PART_BYTES, PART_BYTES + 1, 3 * PART_BYTES] {
            let parts: Vec<_> = parts(vec![7; length].into()).collect();
            assert_eq!(parts.iter().map(|(bytes, _)| bytes.len()).sum::<usize>(), length);
            assert!(parts.iter().rev().skip(1).all(|(_, last)| !last) && parts.last().unwrap().1, "{length}");
        }
    }
}
