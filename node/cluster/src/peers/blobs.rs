//! Documents by hash: from this node's disk, or else from a peer's.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::BlobRequest;
use reckoner_sdk::proto::rpc::documents;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs as _;
use tokio::time::timeout;

use super::calls::CALL_TIMEOUT;
use super::resources::Resources;
use crate::store::content::Hash;

/// Ends the error of a node that lacks a document. Its status code is also that of a node that cannot be reached.
pub const NOT_STORED: &str = "is not stored on this node; try another node";

const NOT_REACHABLE: &str = "no reachable node has the document";

/// Makes sure that the catalogue under `hash` is compiled here, from this node's disk or a peer's.
pub async fn catalogue(resources: &Arc<Resources>, hash: &Hash) -> Result<(), String> {
    blob(resources, hash).await?;
    let (catalogues, hash) = (resources.catalogues.clone(), *hash);
    let loaded = workers::run(resources.workers.as_ref(), move || catalogues.load(&hash)).await;
    match loaded.map_err(|error| error.to_string())?.map_err(|error| error.to_string())? {
        Some(_) => Ok(()),
        None => Err("the catalogue's document is not stored on this node".to_owned()),
    }
}

/// Compiles the catalogues of a view. One that cannot be had is refused to the reader who needs it, and to no other.
pub async fn catalogues_of(resources: &Arc<Resources>, view: &View) {
    for version in view.catalogues.values().flatten() {
        if resources.catalogues.catalogue(&version.hash).is_none() {
            _ = catalogue(resources, &version.hash).await;
        }
    }
}

/// The document under `hash`, from this node's disk or else from a peer's, and then kept here.
pub async fn blob(resources: &Arc<Resources>, hash: &Hash) -> Result<Bytes, String> {
    blob_unless_lost(resources, hash).await?.ok_or_else(|| NOT_REACHABLE.to_owned())
}

/// The same, or `None` if every node has answered that it lacks the document.
pub(crate) async fn blob_unless_lost(resources: &Arc<Resources>, hash: &Hash) -> Result<Option<Bytes>, String> {
    let (blobs, wanted) = (resources.blobs.clone(), *hash);
    let here = workers::run(resources.workers.as_ref(), move || blobs.get(&wanted)).await;
    match here.map_err(|error| error.to_string())? {
        Ok(Some(bytes)) => return Ok(Some(bytes)),
        Ok(None) => (),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            tracing::error!(%error, "a document is damaged on this node; fetching it from the other nodes");
        }
        Err(error) => return Err(error.to_string()),
    }
    let state = resources.meta.state();
    let others = Vec::from_iter(state.nodes().filter(|node| node.id != resources.node));
    let mut lacking = 0;
    for node in &others {
        let Ok(stub) = resources.client.routes().stub(&node.address) else { continue };
        let call = stub.unary(documents::BLOB, BlobRequest { hash: Bytes::copy_from_slice(hash) });
        let reply = timeout(CALL_TIMEOUT, call).await;
        lacking += usize::from(matches!(&reply, Ok(Err(status)) if status.message().ends_with(NOT_STORED)));
        let Ok(Ok(reply)) = reply else { continue };
        let (blobs, wanted, bytes) = (resources.blobs.clone(), *hash, reply.json);
        let kept = bytes.clone();
        let put = workers::run(resources.workers.as_ref(), move || blobs.put(&wanted, kept)).await;
        if let Ok(Ok(())) = put {
            return Ok(Some(bytes));
        }
    }
    if lacking == others.len() { Ok(None) } else { Err(NOT_REACHABLE.to_owned()) }
}

/// Puts documents on this node's disk.
pub async fn keep(resources: &Resources, documents: Vec<(Hash, Bytes)>) -> Result<(), ApiError> {
    let blobs = resources.blobs.clone();
    let kept = workers::run(resources.workers.as_ref(), move || blobs.put_all(&documents)).await;
    let kept = kept.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    kept.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => ApiError::invalid(error.to_string()),
        io::ErrorKind::StorageFull => ApiError::unavailable(error.to_string()),
        _ => ApiError::Broken { message: error.to_string() },
    })
}
