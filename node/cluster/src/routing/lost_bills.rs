//! Finds the customers whose bills of a closed cycle are lost on every node.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{LostBillsReply, LostBillsRequest};

use super::context::Context;
use super::shard_client::{self, Freshness};
use crate::peers::{contents, history};

/// Customers that a shard names. It counts all of them.
const NAMED_MAX: usize = 20;

/// The losses in all shards. A shard that cannot confirm a loss, for example while a node is down, reports none.
pub async fn of_all(context: &Arc<Context>, cycle: CycleId) -> Result<LostBillsReply, ApiError> {
    let of_shard = |shard: ShardId| async move {
        let request = LostBillsRequest { shard: shard.0, cycle: cycle.ordinal() };
        match context.shards.get(shard) {
            Some(_) => here(context, request).await,
            None => shard_client::ask_holder(context, shard, internal::LOST_BILLS, request).await,
        }
    };
    let mut all = LostBillsReply::default();
    for reply in join_all(shard_client::map(context)?.shards().into_iter().map(of_shard)).await.into_iter().flatten() {
        all.customers += reply.customers;
        all.named.extend(reply.named);
    }
    Ok(all)
}

pub async fn here(context: &Arc<Context>, request: LostBillsRequest) -> Result<LostBillsReply, ApiError> {
    let cycle = CycleId::from_ordinal(request.cycle).ok_or_else(|| ApiError::invalid("the cycle does not exist"))?;
    let view = shard_client::read(context, ShardId(request.shard), None, Freshness::Linearizable).await?.view;
    let lost = contents::lost_of(context, &view, cycle).await.map_err(ApiError::unavailable)?;
    let hashes = BTreeSet::from_iter(lost.iter().map(|id| id.hash));

    let mut reply = LostBillsReply::default();
    for data in BTreeSet::from_iter(lost.iter().map(|id| id.slot)).into_iter().filter_map(|slot| view.slot(slot)) {
        let closed = data.roots.iter().filter(|root| (root.first()..root.open()).contains(&cycle));
        for root in closed.filter(|root| root.closing() != Some(cycle)) {
            let is_lost = match history::cycles_with(context, &view, root.name(), cycle).await {
                Err(refusal) if refusal.reason == Reason::BillLost => true,
                found => found?.cycles.bills_of(cycle).any(|(_, bill)| hashes.contains(&bill.body_hash)),
            };
            reply.customers += u64::from(is_lost);
            reply.named.extend((is_lost && reply.named.len() < NAMED_MAX).then(|| root.name().to_string()));
        }
    }
    Ok(reply)
}
