//! The little that a replica asks of the list of open shards, which holds it.

use std::sync::Arc;

use futures::future::BoxFuture;
use reckoner_core::base::id::{ShardId, Slot};
use reckoner_raft::group::Group;
use reckoner_shard::machine::query::View;

/// The open shards of a node, as one of them sees them.
pub trait ReplicaRegistry: Send + Sync {
    /// The replica's group; `None` until it has applied what it knew, and after it was withdrawn.
    fn group(&self, shard: ShardId) -> Option<Group>;

    /// A current view of one slot. `None` while the replica is not in service.
    fn view_of_slot(&self, _shard: ShardId, _slot: Slot) -> BoxFuture<'_, Option<Arc<View>>> {
        Box::pin(async { None })
    }

    /// Takes a replica out of service at once, because its state is wrong.
    fn withdraw(&self, shard: ShardId);

    /// Says why a replica cannot open yet.
    fn report_wait(&self, shard: ShardId, why: String);
}
