//! Reads a shard's machine version and its use of catalogues, from whichever node has a replica.

use std::sync::Arc;

use futures::future::try_join_all;
use reckoner_core::base::id::{CatalogueName, ShardId};
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{ShardFactsReply, ShardFactsRequest};
use reckoner_runtime::workers;
use reckoner_shard::machine::preview::catalogue_use::CatalogueUse;

use super::context::Context;
use super::shard_client::{self, Freshness};

/// `catalogue` may be empty.
pub async fn of(context: &Arc<Context>, shard: ShardId, catalogue: &str) -> Result<ShardFactsReply, ApiError> {
    let request = ShardFactsRequest { shard: shard.0, catalogue: catalogue.to_owned() };
    match context.shards.get(shard) {
        Some(_) => here(context, request).await,
        None => shard_client::ask_holder(context, shard, internal::SHARD_FACTS, request).await,
    }
}

pub async fn of_all(context: &Arc<Context>, catalogue: &str) -> Result<Vec<ShardFactsReply>, ApiError> {
    try_join_all(shard_client::map(context)?.shards().into_iter().map(|shard| of(context, shard, catalogue))).await
}

/// The billing cycles of a catalogue's customers in all shards.
pub async fn catalogue_use(context: &Arc<Context>, name: &CatalogueName) -> Result<CatalogueUse, ApiError> {
    let all = of_all(context, name.as_str()).await?.into_iter().map(|facts| CatalogueUse {
        closed_until: Timestamp(facts.closed_until_ns),
        latest_billing_day: facts.latest_billing_day as u8,
        undated_until: Timestamp(facts.undated_until_ns),
    });
    Ok(all.fold(CatalogueUse::NONE, CatalogueUse::join))
}

pub async fn here(context: &Arc<Context>, request: ShardFactsRequest) -> Result<ShardFactsReply, ApiError> {
    let view = shard_client::read(context, ShardId(request.shard), None, Freshness::Linearizable).await?.view;
    let facts = workers::run(context.workers.as_ref(), move || {
        let usage = CatalogueName::new(&request.catalogue).map_or(CatalogueUse::NONE, |name| view.catalogue_use(&name));
        ShardFactsReply {
            machine: view.machine,
            catalogues: view.catalogues.values().flatten().map(|version| version.hash.to_vec().into()).collect(),
            closed_until_ns: usage.closed_until.0,
            latest_billing_day: usage.latest_billing_day.into(),
            undated_until_ns: usage.undated_until.0,
        }
    });
    facts.await.map_err(|lost| ApiError::unavailable(lost.to_string()))
}
