//! Raises a shard's machine version once every node of the cluster supports it.
//!
//! The replicas of the shard are not enough: slots and replicas move between nodes, and an operator may roll a node
//! back until the last one has been upgraded.

use std::time::Duration;

use parking_lot::Mutex;
use reckoner_shard::machine::command::Command;
use tokio::time::Instant;

use crate::apply::upgrade::cluster_supports;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// Between two times that the other nodes are asked.
const ASK_INTERVAL: Duration = Duration::from_secs(2);

/// Raises of one shard.
#[derive(Default)]
pub struct Versions {
    asked: Mutex<Option<Instant>>,
}

impl Versions {
    /// The entry that raises the machine from version `now`, if every node supports a newer one.
    pub async fn raise(&self, context: &Context, shard: &Shard, now: u32) -> Option<Command> {
        if now >= context.machine {
            return None;
        }
        let is_time = {
            let mut asked = self.asked.lock();
            let is_time = asked.is_none_or(|asked| asked.elapsed() >= ASK_INTERVAL);
            if is_time {
                *asked = Some(Instant::now());
            }
            is_time
        };
        let mut version = now;
        while is_time && cluster_supports(context, version + 1).await {
            version += 1;
        }
        if version == now {
            return None;
        }
        tracing::info!(
            shard = %shard.id(), version,
            "every node supports this state machine version; upgrading the shard"
        );
        Some(Command::UpgradeStateMachine { version })
    }
}
