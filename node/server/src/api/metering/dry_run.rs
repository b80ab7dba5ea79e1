//! Finds the usage records that a push would reject, without counting any.

use std::sync::Arc;

use reckoner_cluster::peers::blobs;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::{ApiError, refusal_out};
use reckoner_runtime::workers;
use reckoner_sdk::proto::{CheckUsageReply, CheckUsageRequest, RecordToCheck, RejectedRecord};
use reckoner_sdk::wire::usage::record;

use crate::access::caller::{self, Caller};
use crate::access::usage;

pub async fn check(
    context: &Arc<Context>,
    caller: &Caller,
    request: CheckUsageRequest,
) -> Result<CheckUsageReply, ApiError> {
    usage::admit(caller, request.records.len())?;
    let slots = Vec::from_iter(request.records.iter().map(|record| slot_of(&record.customer)));
    let Some(first) = slots.first() else { return Ok(CheckUsageReply::default()) };
    let shard = shard_client::replica(context, shard_client::shard_of(context, *first)?)?;
    shard_client::read_index(context, &shard).await?;
    let view = shard.view_of_slots(slots).await.map_err(|error| ApiError::of_group(error, shard.id().0, 0))?.view;
    blobs::catalogues_of(context, &view).await;

    let (now, catalogues) = (caller::now(context), context.catalogues.clone());
    let rejected = workers::run(context.workers.as_ref(), move || {
        let read = |RecordToCheck { customer, scale, row }| {
            Ok((slot_of(&customer), u8::try_from(scale).unwrap_or(u8::MAX), record(&row.unwrap_or_default())?))
        };
        let records = request.records.into_iter().map(read).collect::<Result<Vec<_>, Refusal>>()?;
        view.rehearse_usage(&records, now, catalogues.as_ref())
    });
    let rejected = rejected.await.map_err(|lost| ApiError::unavailable(lost.to_string()))??.into_iter();
    let rejected =
        rejected.map(|(index, refusal)| RejectedRecord { index: index as u32, refusal: Some(refusal_out(&refusal)) });
    Ok(CheckUsageReply { rejected: rejected.collect() })
}
