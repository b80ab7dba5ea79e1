//! Tells which record ids are already counted.

use std::sync::Arc;

use reckoner_cluster::peers::id_search;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::{rows, shard_client};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{FindIdsReply, FindIdsRequest, RecordKey};
use reckoner_shard::machine::metering::producers::history::IdPlace;

use crate::access::caller::Caller;
use crate::api::wire;

pub async fn find(context: &Arc<Context>, caller: &Caller, request: FindIdsRequest) -> Result<FindIdsReply, ApiError> {
    let FindIdsRequest { producer, records } = request;
    caller.check_producer(&producer)?;
    let Some(first) = records.first() else { return Ok(FindIdsReply::default()) };
    rows::check_count(records.len())?;
    let shard = shard_client::replica(context, shard_client::shard_of(context, slot_of(&first.customer))?)?;
    shard_client::read_index(context, &shard).await?;

    let key_in = |key: RecordKey| Ok((wire::account_in(&key.customer)?, key.id, Timestamp(key.start_ns)));
    let records = records.into_iter().map(key_in).collect::<Result<Vec<_>, ApiError>>()?;
    let found = shard.inspect(move |state| state.find_ids(&producer, &records)).await;
    let (places, search) =
        found.map_err(|error| ApiError::of_group(error, shard.id().0, context.meta.state().epoch()))??;
    let cannot = |why| ApiError::unavailable(format!("the record ids cannot be looked up: {why}; try again"));
    let findings = id_search::search(context, &search).await.map_err(cannot)?;

    let is_counted = |place| match place {
        IdPlace::Nowhere => false,
        IdPlace::InMemory => true,
        IdPlace::Searched(key) => findings.find(key).is_some(),
    };
    Ok(FindIdsReply { is_counted: places.into_iter().map(is_counted).collect() })
}
