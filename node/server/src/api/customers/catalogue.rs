//! Reads the versions of catalogues, their documents and their bytes.

use std::sync::Arc;

use bytes::Bytes;
use reckoner_cluster::metadata::command::CatalogueRow;
use reckoner_cluster::peers::{blobs, calls};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::store::content::Hash;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{
    BlobReply, BlobRequest, CatalogueVersion, ListCataloguesReply, ListCataloguesRequest, ShowCatalogueReply,
    ShowCatalogueRequest, Version,
};

/// Answers the calls about price lists.
pub struct CatalogueReader<'a>(pub &'a Arc<Context>);

impl CatalogueReader<'_> {
    pub async fn list(&self, request: ListCataloguesRequest) -> Result<ListCataloguesReply, ApiError> {
        let name = request.name;
        calls::latest_map(self.0).await?;
        let state = self.0.meta.state();
        let mut versions = Vec::new();
        for row in state.catalogues().iter().filter(|row| name.is_empty() || row.name == name) {
            versions.push(self.version_out(row).await?);
        }
        Ok(ListCataloguesReply { versions })
    }

    pub async fn show(&self, request: ShowCatalogueRequest) -> Result<ShowCatalogueReply, ApiError> {
        calls::latest_map(self.0).await?;
        let state = self.0.meta.state();
        let wanted =
            |row: &&CatalogueRow| row.name == request.name && (request.version == 0 || row.version == request.version);
        let row = state.catalogues().iter().filter(wanted).max_by_key(|row| row.effective).ok_or_else(|| {
            let version = if request.version == 0 { String::new() } else { format!(" version {}", request.version) };
            let detail = format!(
                "there is no catalogue '{}'{version}; list the catalogues to see their names and versions",
                request.name
            );
            ApiError::Refused(Refusal::new(Reason::UnknownCatalogue, detail))
        })?;
        let json = blobs::blob(self.0, &hash_in(&row.hash)?).await.map_err(ApiError::unavailable)?;
        Ok(ShowCatalogueReply {
            version: Some(self.version_out(row).await?),
            json,
            price_changes: row.price_changes.clone(),
            etag: Some(state.catalogue_etag(&row.name)),
        })
    }

    /// Only what is on this node's disk: peers that lack a blob ask each other, and must not go in circles.
    pub async fn blob(&self, request: BlobRequest) -> Result<BlobReply, ApiError> {
        let hash = hash_in(&request.hash)?;
        let blobs = self.0.blobs.clone();
        let read = workers::run(self.0.workers.as_ref(), move || blobs.get(&hash)).await;
        let read = read.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
        let json = read.map_err(|error| ApiError::Broken { message: error.to_string() })?;
        // A node that was away while it was staged gets it with its shards; until then another one has it.
        let json = json.ok_or_else(|| {
            let name = blake3::Hash::from_bytes(hash).to_hex();
            ApiError::unavailable(format!("the document with hash {name} {}", blobs::NOT_STORED))
        })?;
        Ok(BlobReply { json })
    }

    async fn version_out(&self, row: &CatalogueRow) -> Result<CatalogueVersion, ApiError> {
        let hash = hash_in(&row.hash)?;
        let unavailable = |why: String| ApiError::unavailable(format!("catalogue {}: {why}", row.name));
        let bytes = blobs::blob(self.0, &hash).await.map_err(unavailable)?;
        let document = CatalogueDocument::from_json(&bytes).map_err(|why| unavailable(why.to_string()))?;
        let mut shards = Vec::new();
        for shard in self.0.shards.all() {
            let read = shard.view(None).await.map_err(|error| ApiError::of_group(error, shard.id().0, 0))?;
            if read.view.catalogues.values().flatten().any(|known| known.hash == hash) {
                shards.push(shard.id().0);
            }
        }
        Ok(CatalogueVersion {
            version: Some(Version { name: row.name.clone(), version: row.version, hash: row.hash.clone() }),
            effective: CycleId::from_ordinal(row.effective).map_or_else(String::new, |cycle| cycle.to_string()),
            currency: document.currency.to_string(),
            meters: document.meters.len() as u32,
            skus: document.skus.len() as u32,
            prices: document.prices.len() as u32,
            shards,
        })
    }
}

fn hash_in(bytes: &Bytes) -> Result<Hash, ApiError> {
    let invalid =
        |_| ApiError::invalid(format!("a hash must be 32 bytes long, but this one has {} bytes", bytes.len()));
    bytes.as_ref().try_into().map_err(invalid)
}
