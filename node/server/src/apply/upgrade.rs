//! Tells whether documents may use features that the first release lacks.

use reckoner_shard::billing::bill::FIRST_MACHINE;

use crate::peers::calls;
use crate::routing::context::Context;

/// Whether every node runs a release with machine version 2. A shard switches only when every node can follow, so it
/// can answer while a node is down.
pub async fn is_upgraded(context: &Context) -> bool {
    for shard in context.shards.all() {
        if shard.view_of_slots(Vec::new()).await.is_ok_and(|read| read.view.machine > FIRST_MACHINE) {
            return true;
        }
    }
    let others = calls::greet_others(context).await;
    context.machine > FIRST_MACHINE && others.is_some_and(|all| all.iter().all(|own| own.machine > FIRST_MACHINE))
}
