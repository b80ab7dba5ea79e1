//! What a backup is made of, for whoever takes one: the cluster's own tables, a shard's image, bills and archives by
//! hash. The calls arrive in [`super::cluster`]; which files become of it is the client's matter.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use prost::Message as _;
use reckoner_cluster::metadata::access_rows::Change;
use reckoner_cluster::metadata::state::MetaState;
use reckoner_cluster::peers::{calls, contents};
use reckoner_cluster::replica::shard::Shard;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::id::ShardId;
use reckoner_core::content::ContentId;
use reckoner_files::backup::layout::FORMAT;
use reckoner_raft::image::Image;
use reckoner_raft::store::snapshot::PageSource;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    BackupCatalogue, BackupReply, ContentsPart, ContentsRequest, ImageHead, ImagePart, ImageRequest, SlotRange,
};
use reckoner_sdk::task;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::access::{audit, caller};
use crate::api::wire;

/// Bytes of one part, about.
const PART_BYTES: usize = 1 << 20;

/// Ids of one part.
const PART_IDS: usize = 8_192;

/// Parts that wait for a slow taker.
const PARTS_WAITING: usize = 2;

/// The end of a call with parts.
type Parts<T> = BoxStream<'static, Result<T, Status>>;

/// What a backup keeps of the cluster itself, as of now.
pub async fn tables(context: &Arc<Context>, completed: bool) -> Result<BackupReply, ApiError> {
    if completed {
        audit::change(context, Change::Backup(caller::now(context).0)).await?;
    }
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let is_rebalancing = state.slots_to_move() > 0 && state.halted().is_empty();
    let planned =
        is_rebalancing.then(|| format!("{} slots are waiting to be moved to other shards", state.slots_to_move()));
    Ok(BackupReply {
        busy: work_in_progress(&state).or(planned).unwrap_or_default(),
        numbering: state.numbering().encode().into(),
        commerce: state.commerce().encode().into(),
        usage_archive: state.usage_archive().map(|setting| setting.encode_to_vec()).unwrap_or_default().into(),
        access: state.access().tables(0).encode_to_vec().into(),
        contents: state.access().contents().iter().map(|id| Bytes::copy_from_slice(&id.to_bytes())).collect(),
        ..layout(context, &state)?
    })
}

/// The part of the metadata that the shards' snapshots have to match.
pub(super) fn layout(context: &Context, state: &MetaState) -> Result<BackupReply, ApiError> {
    let Some(cluster) = state.cluster() else {
        return Err(ApiError::unavailable("the cluster is still being initialised; try again"));
    };
    // A shard without slots has no data but its outbox, and may be created or retired at any moment.
    let mut shards = BTreeSet::from_iter(state.ranges().iter().map(|row| row.shard));
    if state.usage_archive().is_some() {
        shards.extend(state.replicas().iter().map(|row| row.shard));
    }
    let ranges = state.ranges().iter().map(|row| SlotRange { first: row.first, last: row.last, shard: row.shard });
    let catalogues = state.catalogues().iter().map(|row| BackupCatalogue {
        name: row.name.clone(),
        version: row.version,
        hash: row.hash.clone(),
        effective: row.effective,
        price_changes: row.price_changes.clone(),
    });
    let (last_node, last_move, last_shard) = state.last_ids();
    Ok(BackupReply {
        format: FORMAT,
        cluster: format!("{cluster:032x}"),
        map_epoch: state.epoch(),
        ranges: ranges.collect(),
        shards: shards.into_iter().collect(),
        catalogues: catalogues.collect(),
        last_node,
        last_move,
        last_shard,
        mark: Bytes::copy_from_slice(&state.mark()),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        started_ns: caller::now(context).0,
        ..BackupReply::default()
    })
}

/// Why snapshots of several shards would not fit each other now.
pub(super) fn work_in_progress(state: &MetaState) -> Option<String> {
    if let Some(moving) = state.moves().first() {
        let (first, last) = (moving.first, moving.last);
        return Some(format!("slots {first} to {last} are being moved to shard {}", moving.to));
    }
    let open = state.jobs().iter().find(|job| !job.ended())?;
    Some(format!("job {} is still running", open.id))
}

/// A shard's state, from the replica here once that has seen all that was acknowledged before the call.
pub async fn image(context: &Arc<Context>, request: ImageRequest) -> Result<Parts<ImagePart>, ApiError> {
    let shard = shard_client::replica(context, ShardId(request.shard))?;
    let (give, parts) = mpsc::channel(PARTS_WAITING);
    let context = context.clone();
    task::spawn(async move {
        let epoch = context.meta.state().epoch();
        let taken = async {
            shard_client::read_index(&context, &shard).await?;
            let of_group = |error| ApiError::of_group(error, shard.id().0, epoch);
            let mut newer = shard.watch_id_run_contents();
            let view = shard.view(None).await.map_err(of_group)?.view;
            if view.identity.is_none() {
                return Err(ApiError::unavailable("the cluster is still being initialised; try again"));
            }
            let mut id_runs: Vec<ContentId> = view.id_run_contents().collect();
            drop(view);
            let image = shard.group().image().await.map_err(of_group)?;
            // A block of records can be sealed and published between any two views.
            id_runs.extend(std::iter::from_fn(|| newer.try_recv().ok()));
            Ok::<_, ApiError>((image, id_runs))
        };
        match taken.await {
            Ok((image, id_runs)) => send_image(&context, &shard, epoch, (image, &id_runs), &give).await,
            // Whoever asked may be gone.
            Err(error) => drop(give.send(Err(error.into())).await),
        }
    });
    Ok(ReceiverStream::new(parts).boxed())
}

async fn send_image(
    context: &Arc<Context>,
    shard: &Shard,
    slot_epoch: u64,
    (image, id_runs): (Image, &[ContentId]),
    give: &mpsc::Sender<Result<ImagePart, Status>>,
) {
    let at = image.at();
    let head = ImageHead {
        shard: shard.id().0,
        index: at.index,
        term: at.term,
        slot_epoch,
        bytes: image.byte_count(),
        digest: image.digest(),
    };
    let head = ImagePart { head: Some(head), ..ImagePart::default() };
    if give.send(Ok(head)).await.is_err() || !send_named(context, shard, id_runs, give).await {
        return;
    }
    let mut pages = match image.pages() {
        Ok(pages) => pages,
        Err(error) => return drop(give.send(Err(lost(&error))).await),
    };
    loop {
        // Read a little at a time, so that no worker waits for a slow taker.
        let read = workers::run(context.workers.as_ref(), move || gather(pages)).await;
        let (bytes, rest) = match read {
            Ok(Ok(read)) => read,
            Ok(Err(error)) => return drop(give.send(Err(lost(&error))).await),
            Err(error) => return drop(give.send(Err(lost(&error))).await),
        };
        if bytes.is_empty() || give.send(Ok(ImagePart { bytes: bytes.into(), ..ImagePart::default() })).await.is_err() {
            return;
        }
        pages = rest;
    }
}

fn lost(error: &dyn std::fmt::Display) -> Status {
    ApiError::unavailable(format!("cannot read the shard's snapshot for the backup: {error}")).into()
}

fn gather(mut pages: Box<dyn PageSource>) -> std::io::Result<(Vec<u8>, Box<dyn PageSource>)> {
    let mut bytes = Vec::with_capacity(PART_BYTES + (64 << 10));
    while bytes.len() < PART_BYTES {
        match pages.next()? {
            Some(page) => bytes.extend_from_slice(&page),
            None => break,
        }
    }
    Ok((bytes, pages))
}

/// Sends the ids of all that the image names. The shard still names it all, except for runs of record ids that have
/// expired since and blocks of records that were published since; those are among `id_runs`. False where the call
/// ended.
async fn send_named(
    context: &Arc<Context>,
    shard: &Shard,
    id_runs: &[ContentId],
    give: &mpsc::Sender<Result<ImagePart, Status>>,
) -> bool {
    let view = match shard.view(None).await {
        Ok(read) => read.view,
        Err(error) => {
            // Whoever asked may be gone.
            let _ = give.send(Err(lost(&error))).await;
            return false;
        }
    };
    let mut expired: BTreeSet<ContentId> = id_runs.iter().copied().collect();
    for id in view.id_run_contents() {
        expired.remove(&id);
    }
    let mut cycles = view.billed_cycles();
    cycles.extend(expired.iter().map(|id| id.cycle));
    for cycle in cycles {
        let mut named = match contents::named_or_lost(context, &view, cycle).await {
            Ok(named) => named.ids,
            Err(why) => {
                let _ = give.send(Err(lost(&why))).await;
                return false;
            }
        };
        named.extend(expired.iter().filter(|id| id.cycle == cycle));
        for some in named.chunks(PART_IDS) {
            let contents = some.iter().map(|id| Bytes::copy_from_slice(&id.to_bytes())).collect();
            if give.send(Ok(ImagePart { contents, ..ImagePart::default() })).await.is_err() {
                return false;
            }
        }
    }
    true
}

/// Bills and archives, in the order asked.
pub async fn contents(context: &Arc<Context>, request: ContentsRequest) -> Result<Parts<ContentsPart>, ApiError> {
    let (asked, max) = (request.ids.len(), contents::ASKED_MAX);
    if asked > max {
        return Err(ApiError::invalid(format!(
            "the request asks for {asked} bills and archive pages, but the limit is {max}"
        )));
    }
    let ids = request.ids.iter().map(|id| wire::content_in(id)).collect::<Result<Vec<ContentId>, ApiError>>()?;
    let (give, parts) = mpsc::channel(PARTS_WAITING);
    let context = context.clone();
    task::spawn(async move {
        if let Err(error) = send_contents(&context, ids, &give).await {
            // Whoever asked may be gone.
            let _ = give.send(Err(error.into())).await;
        }
    });
    Ok(ReceiverStream::new(parts).boxed())
}

async fn send_contents(
    context: &Arc<Context>,
    ids: Vec<ContentId>,
    give: &mpsc::Sender<Result<ContentsPart, Status>>,
) -> Result<(), ApiError> {
    contents::bring(context, ids.clone()).await;
    for id in ids {
        let content = contents::read_unless_lost(context, id).await.map_err(ApiError::unavailable)?;
        let lost = content.is_none();
        for (bytes, last) in contents::parts(content.unwrap_or_default()) {
            let part = ContentsPart { id: Bytes::copy_from_slice(&id.to_bytes()), bytes, last, lost };
            if give.send(Ok(part)).await.is_err() {
                return Ok(());
            }
        }
    }
    Ok(())
}
