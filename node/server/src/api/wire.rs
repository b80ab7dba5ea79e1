//! What several services read and write alike: positions, freshness, names, pages.

use std::sync::Arc;

use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{AccountId, GroupName, ShardId};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_raft::machine::Position;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto;

/// Rows of a page, unless the caller asks for fewer; and at most.
const PAGE_DEFAULT: u32 = 1_000;
const PAGE_MAX: u32 = 10_000;

/// A position of a shard's log.
pub fn position_out(shard: ShardId, position: Position, slot_epoch: u64) -> proto::Position {
    proto::Position { shard: shard.0, term: position.term, index: position.index, slot_epoch }
}

/// How fresh a read of `shard` must be. A position of another shard says nothing about this one, so such a read is
/// linearizable.
pub fn freshness_in(freshness: Option<proto::Freshness>, shard: ShardId) -> Freshness {
    match freshness.and_then(|freshness| freshness.at_least) {
        Some(position) if position.shard == shard.0 => Freshness::AtLeast(position.index),
        _ => Freshness::Linearizable,
    }
}

/// An account's id.
pub fn account_in(value: &str) -> Result<AccountId, ApiError> {
    AccountId::new(value).map_err(|error| ApiError::invalid(error.to_string()))
}

/// A billing group that must be named.
pub fn group_in(value: &str) -> Result<GroupName, ApiError> {
    GroupName::new(value).map_err(|error| ApiError::invalid(error.to_string()))
}

/// A cycle; `None` where the field is empty.
pub fn cycle_in(value: &str) -> Result<Option<CycleId>, ApiError> {
    if value.is_empty() {
        return Ok(None);
    }
    value.parse().map(Some).map_err(|error: reckoner_core::base::id::BadId| ApiError::invalid(error.to_string()))
}

/// A cycle that has to be named.
pub fn cycle_named(value: &str) -> Result<CycleId, ApiError> {
    cycle_in(value)?.ok_or_else(|| ApiError::invalid("a cycle is required; use a value such as 2024-09"))
}

/// A read of the shard that owns `root`, as fresh as asked.
pub async fn read_of(
    context: &Arc<Context>,
    root: &AccountId,
    freshness: Option<proto::Freshness>,
) -> Result<(ShardId, Read), ApiError> {
    let slot = slot_of(root.as_str());
    let shard = shard_client::shard_of(context, slot)?;
    let read = shard_client::read(context, shard, Some(slot), freshness_in(freshness, shard)).await?;
    Ok((shard, read))
}

/// How many rows a page has, at least one.
pub fn page_rows(size: u32) -> usize {
    (if size == 0 { PAGE_DEFAULT } else { size.min(PAGE_MAX) }) as usize
}

/// The page token was not made here.
pub fn no_token(token: &str) -> ApiError {
    ApiError::invalid(format!("'{token}' is not a valid page token for this request"))
}

/// The open start or end of a membership is left out.
pub fn from_out(at: Timestamp) -> Option<i64> {
    (at.0 != i64::MIN).then_some(at.0)
}

/// As [`from_out`], for ends.
pub fn until_out(at: Timestamp) -> Option<i64> {
    (at.0 != i64::MAX).then_some(at.0)
}

/// A bill's or archive's id.
pub fn content_in(bytes: &[u8]) -> Result<ContentId, ApiError> {
    ContentId::from_bytes(bytes)
        .ok_or_else(|| ApiError::invalid("the ID of a bill or archive page must be 38 bytes long"))
}
