//! Finds the newest machine version that every node of the cluster supports.

use reckoner_core::base::rules::{FIRST_MACHINE, Feature, machine_from_wire, supports};

use crate::peers::calls;
use crate::routing::context::Context;

/// Whether a shard of version `machine` is about to be upgraded, because every node supports a newer one.
pub async fn is_behind(context: &Context, machine: u32) -> bool {
    machine < context.machine && machine < cluster_version(context).await
}

/// The newest machine version that every node is known to support.
pub async fn cluster_version(context: &Context) -> u32 {
    survey(context).await.certain.unwrap_or(FIRST_MACHINE)
}

/// Whether every node supports a feature. The nodes are asked only if no shard of this node has it yet.
pub async fn is_supported(context: &Context, feature: Feature) -> bool {
    supports(context.shards.highest_machine(), feature) || supports(cluster_version(context).await, feature)
}

/// The nodes' answers about machine versions.
pub(crate) struct VersionSurvey {
    /// A version that all nodes support. A node that does not answer may be older, but it supports any version that a
    /// shard already has. `None` if a node does not answer and no shard has begun.
    pub certain: Option<u32>,
    /// The newest version that the answering nodes support.
    pub of_answering: u32,
}

pub(crate) async fn survey(context: &Context) -> VersionSurvey {
    let local = context.shards.highest_machine();
    let replies = if local < context.machine { calls::greet_each(context).await } else { None };
    let answers = || replies.iter().flatten().flatten();
    // Release 0.1.0 does not state its version.
    let of_answering = answers().map(|reply| machine_from_wire(reply.machine)).fold(context.machine, u32::min);
    let of_shards = answers().map(|reply| reply.shard_machine).fold(local, u32::max).min(context.machine);
    // Only the newest version is final, so that nobody has to ask again.
    if of_shards == context.machine {
        context.shards.note_machine_elsewhere(of_shards);
    }
    let is_complete = replies.as_ref().is_some_and(|replies| replies.iter().all(Option::is_some));
    let certain = if is_complete { of_answering.max(of_shards) } else { of_shards };
    VersionSurvey { certain: (certain > 0).then_some(certain), of_answering }
}
