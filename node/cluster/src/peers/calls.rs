//! Calls to other nodes that concern no shard: the channel, a greeting, the meta group's latest entry.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{HelloReply, HelloRequest, ReadIndexRequest};
use reckoner_sdk::grpc::service::MessageLimits;
use reckoner_sdk::grpc::stub::Stub;
use tokio::time::timeout;

use super::channel::as_member;
use super::resources::Resources;
use crate::metadata::command::NodeRow;

/// One call between nodes.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a read may wait for its leader or its position.
pub const READ_PATIENCE: Duration = Duration::from_secs(5);

/// Largest message between nodes, in either direction.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// What a node's services take and give; a reply may be a large bill.
pub const MESSAGE_LIMITS: MessageLimits =
    MessageLimits { request_bytes: MESSAGE_BYTES_MAX, reply_bytes: reckoner_sdk::client::MESSAGE_BYTES_MAX };

/// How long a node may take to say who it is.
const HELLO_TIMEOUT: Duration = Duration::from_millis(500);

/// A channel to another node.
pub fn channel(resources: &Resources, address: &str) -> Result<Stub, ApiError> {
    let stub = resources.client.routes().stub(address).map_err(|error| ApiError::unavailable(error.to_string()))?;
    Ok(as_member(stub.with_message_bytes_max(MESSAGE_BYTES_MAX), resources.cluster, resources.node))
}

/// Returns once this node knows the map as it was when this was called, or later.
pub async fn latest_map(resources: &Arc<Resources>) -> Result<(), ApiError> {
    let (meta, epoch) = (&resources.meta, resources.meta.state().epoch());
    let of_group = |error| ApiError::of_group(error, 0, epoch);
    if meta.leads() {
        return meta.group().read_barrier(READ_PATIENCE).await.map(drop).map_err(of_group);
    }
    let Some((_, address)) = meta.leader() else {
        return Err(ApiError::unavailable("the metadata group has no leader at the moment; try again"));
    };
    let client = channel(resources, &address)?;
    let reply = match timeout(CALL_TIMEOUT, client.unary(internal::READ_INDEX, ReadIndexRequest { shard: 0 })).await {
        Err(_) => return Err(ApiError::unavailable(format!("{address} did not respond within {CALL_TIMEOUT:?}"))),
        Ok(Err(status)) => return Err(ApiError::unavailable(format!("{address}: {}", status.message()))),
        Ok(Ok(reply)) => reply,
    };
    meta.group().wait_applied(reply.index, READ_PATIENCE).await.map_err(of_group)
}

/// What a node says of itself, and its clock against this one's in milliseconds, half the way taken off; `None` where
/// it does not answer.
pub async fn hello(resources: &Resources, node: &NodeRow) -> Option<(String, i64)> {
    if node.id == resources.node {
        return Some((env!("CARGO_PKG_VERSION").to_owned(), 0));
    }
    let before = resources.clock.now().0;
    let reply = greet(resources, node).await?;
    let middle = before + (resources.clock.now().0 - before) / 2;
    Some((reply.version, (reply.now_ns - middle) / 1_000_000))
}

/// The answers of all other nodes of the cluster to a greeting; `None` unless every one of them answers.
pub async fn greet_others(resources: &Resources) -> Option<Vec<HelloReply>> {
    greet_each(resources).await?.into_iter().collect()
}

/// The answer of each other node, if it gave one. `None` while the meta group is starting and lists no nodes.
pub(crate) async fn greet_each(resources: &Resources) -> Option<Vec<Option<HelloReply>>> {
    let state = resources.meta.state();
    state.nodes().next()?;
    let others = state.nodes().filter(|row| row.id != resources.node);
    Some(join_all(others.map(|row| greet(resources, row))).await)
}

/// The answer of another node to a greeting.
pub async fn greet(resources: &Resources, node: &NodeRow) -> Option<HelloReply> {
    let client = channel(resources, &node.address).ok()?;
    let reply = timeout(HELLO_TIMEOUT, client.unary(internal::HELLO, HelloRequest {})).await.ok()?.ok()?;
    // Another node under this address is not the one that was asked for.
    (reply.node == node.id).then_some(reply)
}
