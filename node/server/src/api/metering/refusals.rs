//! The records that were refused lately, gathered from all nodes.

use std::time::Duration;

use futures::future::join_all;
use reckoner_cluster::metadata::command::{NodeRow, NodeState};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::refused_records::ENTRIES_MAX;
use reckoner_sdk::proto::rpc::usage;
use reckoner_sdk::proto::{ListRefusalsReply, ListRefusalsRequest};
use tokio::time::timeout;

use crate::access::caller::Caller;

/// A node that is away must not hold a page up.
const PATIENCE: Duration = Duration::from_secs(1);

/// Those of the producers that the caller may send as.
pub async fn list(context: &Context, caller: &Caller, request: ListRefusalsRequest) -> ListRefusalsReply {
    let mut reply = ListRefusalsReply { refusals: context.refusals.all(), silent: Vec::new() };
    let state = context.meta.state();
    let others =
        state.nodes().filter(|own| !request.local && own.id != context.node && own.state() != NodeState::Removed);
    for (node, answer) in join_all(others.map(async |own| (own.id, ask(context, own).await))).await {
        match answer {
            Some(own) => reply.refusals.extend(own.refusals),
            None => reply.silent.push(node),
        }
    }

    let is_asked = |producer: &str| request.producer.is_empty() || producer == request.producer;
    reply.refusals.retain(|own| is_asked(&own.producer) && caller.check_producer(&own.producer).is_ok());
    reply.refusals.sort_by_key(|own| std::cmp::Reverse(own.at_ns));
    reply.refusals.truncate(ENTRIES_MAX);
    reply
}

async fn ask(context: &Context, node: &NodeRow) -> Option<ListRefusalsReply> {
    let client = calls::channel(context, &node.address).ok()?;
    let request = ListRefusalsRequest { producer: String::new(), local: true };
    timeout(PATIENCE, client.unary(usage::LIST_REFUSALS, request)).await.ok()?.ok()
}
