//! Calls to other nodes that concern no shard: the channel, a greeting, the meta group's latest entry.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::channel::{CallerIdentity, PeerChannel};
use super::resources::Resources;
use crate::base::error::ApiError;
use crate::base::internal::internal_client::InternalClient;
use crate::base::internal::{HelloReply, HelloRequest, ReadIndexRequest};
use crate::tables::command::NodeRow;

/// One call between nodes.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a read may wait for its leader or its position.
pub const READ_PATIENCE: Duration = Duration::from_secs(5);

/// Largest message between nodes, in either direction.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// How long a node may take to say who it is.
const HELLO_TIMEOUT: Duration = Duration::from_millis(500);

/// A channel to another node.
pub fn channel(resources: &Resources, address: &str) -> Result<PeerChannel, ApiError> {
    let channel = resources.client.routes().channel(address);
    let channel = channel.map_err(|error| ApiError::unavailable(error.to_string()))?;
    Ok(PeerChannel::new(channel, CallerIdentity::new(resources.cluster, resources.node)))
}

/// Returns once this node knows the map as it was when this was called, or later.
pub async fn latest_map(resources: &Arc<Resources>) -> Result<(), ApiError> {
    let (meta, epoch) = (&resources.meta, resources.meta.state().epoch());
    let of_group = |error| ApiError::of_group(error, 0, epoch);
    if meta.leads() {
        return meta.group().read_barrier(READ_PATIENCE).await.map(drop).map_err(of_group);
    }
    let Some((_, address)) = meta.leader() else {
        return Err(ApiError::unavailable("nobody leads the meta group now; try again"));
    };
    let mut client = InternalClient::new(channel(resources, &address)?);
    let reply = match timeout(CALL_TIMEOUT, client.read_index(ReadIndexRequest { shard: 0 })).await {
        Err(_) => return Err(ApiError::unavailable(format!("{address} did not answer in {CALL_TIMEOUT:?}"))),
        Ok(Err(status)) => return Err(ApiError::unavailable(format!("{address}: {}", status.message()))),
        Ok(Ok(reply)) => reply.into_inner(),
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

/// The answer of another node to a greeting.
pub async fn greet(resources: &Resources, node: &NodeRow) -> Option<HelloReply> {
    let mut client = InternalClient::new(channel(resources, &node.address).ok()?);
    let reply = timeout(HELLO_TIMEOUT, client.hello(HelloRequest {})).await.ok()?.ok()?.into_inner();
    // Another node under this address is not the one that was asked for.
    (reply.node == node.id).then_some(reply)
}
