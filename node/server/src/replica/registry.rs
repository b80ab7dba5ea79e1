//! The little that a replica asks of the list of open shards, which holds it.

use reckoner_raft::group::Group;
use reckoner_shard::base::id::ShardId;

/// The open shards of a node, as one of them sees them.
pub trait ReplicaRegistry: Send + Sync {
    /// The replica's group; `None` until it has applied what it knew, and after it was withdrawn.
    fn group(&self, shard: ShardId) -> Option<Group>;

    /// Takes a replica out of service at once, because its state is wrong.
    fn withdraw(&self, shard: ShardId);

    /// Says why a replica cannot open yet.
    fn report_wait(&self, shard: ShardId, why: String);
}
