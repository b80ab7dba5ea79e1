//! Keeps what a node knows of other clocks fresh.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::sleep;

use crate::peers::clock_sync::{ask, read};
use crate::routing::context::Context;

/// How often other nodes are asked.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The same until a majority is known: until then nothing is stamped.
const ASK_INTERVAL_FIRST: Duration = Duration::from_millis(50);

/// Asks, for as long as the node lives, all others: the clocks of those with whom it shares groups count, and its
/// metrics say who does not answer.
pub async fn keep_asking(context: Weak<Context>) {
    loop {
        let Some(context) = context.upgrade() else { return };
        let voters = context.voters();
        let all = context.meta.state().nodes().map(|node| node.id).collect();
        ask(&context, &all).await;
        let is_known = read(&context, &voters).is_some() && !voters.is_empty();
        drop(context);
        sleep(if is_known { ASK_INTERVAL } else { ASK_INTERVAL_FIRST }).await;
    }
}
