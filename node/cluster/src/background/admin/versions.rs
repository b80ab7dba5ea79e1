//! Starts a shard at the cluster's machine version, and raises the version once every node of the cluster supports it.
//!
//! The replicas of the shard are not enough: slots and replicas move between nodes, and an operator may roll a node
//! back until the last one has been upgraded.

use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::rules::{OLDEST_SERVED_MACHINE, is_served};
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_shard::machine::command::Command;
use tokio::time::Instant;

use crate::apply::upgrade::{cluster_version, survey};
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// Between two times that the other nodes are asked.
const ASK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a new cluster waits for a founding node that does not answer.
const FOUNDING_PATIENCE: Duration = Duration::from_secs(1);

/// Raises of one shard.
#[derive(Default)]
pub struct Versions {
    asked: Mutex<Option<Instant>>,
}

impl Versions {
    /// The version that a new shard starts at, or `None` if it must ask again.
    ///
    /// A new cluster has no data that an older release must read, so it does not depend on a missing node.
    pub async fn first(&self, context: &Context, is_founding: bool) -> Option<u32> {
        if context.injected_bug == Some(InjectedBug::ShardStartsOld) {
            return Some(OLDEST_SERVED_MACHINE);
        }
        let (survey, first_asked) = (survey(context).await, *self.asked.lock().get_or_insert_with(Instant::now));
        survey.certain.or((is_founding && first_asked.elapsed() >= FOUNDING_PATIENCE).then_some(survey.of_answering))
    }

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
        let version = if is_time { cluster_version(context).await } else { now };
        if version <= now || !is_served(version) {
            return None;
        }
        tracing::info!(
            shard = %shard.id(), version,
            "every node supports this state machine version; upgrading the shard"
        );
        Some(Command::UpgradeStateMachine { version })
    }
}
