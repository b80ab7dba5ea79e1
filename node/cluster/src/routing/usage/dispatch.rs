//! Sends routed records to their shards: a large request by itself, and a small one with its group.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reckoner_core::base::id::ShardId;
use reckoner_intake::packing::{Share, pack};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Position;
use reckoner_sdk::task;

use super::batch;
use super::grouping::{Duty, Group, Reply};
use crate::routing::context::Context;

/// A group is sent when no request has joined it for this long.
const WAIT: Duration = Duration::from_millis(5);

/// A larger request has log entries of its own.
const SMALL_REQUEST_RECORDS: usize = 2_000;

/// Sends the shares of one request, and returns a reply for each in the same order.
pub(super) async fn send(context: &Arc<Context>, shares: Vec<(ShardId, Share)>) -> Vec<Reply> {
    let records = shares.iter().map(|(_, share)| share.records.len()).sum();
    if records > SMALL_REQUEST_RECORDS {
        let alone = shares.into_iter().map(|(shard, share)| async move { count(context, shard, &[share]).await });
        return join_all(alone).await.into_iter().flatten().collect();
    }

    let (mut ticket, duty) = context.grouping.join(records, shares);
    match duty {
        Duty::Nothing => (),
        Duty::Watch(number) => drop(task::spawn(send_later(context.clone(), number))),
        Duty::Send(group) => send_group(context, group),
    }
    let mut replies = Vec::with_capacity(ticket.replies.len());
    for reply in &mut ticket.replies {
        let gone = |_| Err(ApiError::Unknown { message: "the node is stopping; send the records again".to_owned() });
        replies.push(reply.await.unwrap_or_else(gone));
    }
    replies
}

async fn send_later(context: Arc<Context>, number: u64) {
    if let Some(group) = context.grouping.close_when_quiet(number, WAIT).await {
        send_group(&context, group);
    }
}

/// Each shard has its own task, so that a shard without a leader delays only its own records.
fn send_group(context: &Arc<Context>, group: Group) {
    for (shard, (shares, senders)) in group {
        let context = context.clone();
        task::spawn(async move {
            let replies = count(&context, shard, &shares).await;
            // A caller may have left.
            senders.into_iter().zip(replies).for_each(|(sender, reply)| drop(sender.send(reply)));
        });
    }
}

/// Counts shares in one shard.
async fn count(context: &Arc<Context>, shard: ShardId, shares: &[Share]) -> Vec<Reply> {
    let (mut exceptions, mut position) = (vec![Vec::new(); shares.len()], Position::default());
    for packed in pack(shares) {
        match batch::count_anywhere(context, shard, &packed).await {
            Ok((verdict, reached)) => {
                packed.exceptions(shares, &verdict, |share, at, verdict| exceptions[share].push((at, verdict)));
                position = reached;
            }
            Err(error) => return vec![Err(error); shares.len()],
        }
    }
    exceptions.into_iter().map(|exceptions| Ok((exceptions, position))).collect()
}
