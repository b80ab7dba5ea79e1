//! Takes authorization calls to their shards' leaders. Calls that arrive together travel together.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{AuthorizationAnswer, AuthorizationAnswers, AuthorizationCalls};
use reckoner_sdk::error::reason_of;
use reckoner_sdk::proto::AuthorizeReply;
use reckoner_sdk::task;
use reckoner_shard::machine::authorization::call::AuthorizationCall;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::grouping::{Duty, Group};
use crate::peers::calls::{CALL_TIMEOUT, channel};
use crate::replica::authorization::rounds::{Answer, Leader, WaitingCall, retry, take_entry};
use crate::routing::context::Context;
use crate::routing::shard_client;

/// A group is sent when no call has joined it for this long. Unlike usage, a call keeps a user waiting.
const WAIT: Duration = Duration::from_millis(1);

/// Makes one attempt at a call.
pub async fn send(context: &Arc<Context>, call: AuthorizationCall) -> Answer {
    let shard =
        shard_client::shard_of(context, slot_of(call.customer.as_str())).map_err(|error| retry(error.words().1))?;
    let (mut ticket, duty) = context.authorizations.join(call.records.len(), [(shard, call)]);
    match duty {
        Duty::Nothing => (),
        Duty::Send(group) => send_group(context, group),
        Duty::Watch(number) => {
            let context = context.clone();
            task::spawn(async move {
                if let Some(group) = context.authorizations.close_when_quiet(number, WAIT).await {
                    send_group(&context, group);
                }
            });
        }
    }
    receive(&mut ticket.replies[0]).await
}

/// Answers the calls that another node has passed on.
pub async fn answer_peer(
    context: &Arc<Context>,
    request: AuthorizationCalls,
) -> Result<AuthorizationAnswers, ApiError> {
    let calls = AuthorizationCall::decode_all(&request.calls).map_err(ApiError::invalid)?;
    let (senders, receivers): (Vec<_>, Vec<_>) = calls.iter().map(|_| oneshot::channel()).unzip();
    submit(context, ShardId(request.shard), calls.into_iter().zip(senders), request.may_forward);
    let mut answers = Vec::with_capacity(receivers.len());
    for mut receiver in receivers {
        answers.push(match receive(&mut receiver).await {
            Ok(reply) => AuthorizationAnswer { reply: reply.encode_to_vec().into(), ..Default::default() },
            Err(Refusal { reason, detail, .. }) => {
                AuthorizationAnswer { reason: reason.code(), detail, ..Default::default() }
            }
        });
    }
    Ok(AuthorizationAnswers { answers })
}

async fn receive(receiver: &mut oneshot::Receiver<Answer>) -> Answer {
    receiver.await.unwrap_or_else(|_| Err(retry("the customer's shard has no leader at the moment")))
}

fn send_group(context: &Arc<Context>, group: Group<AuthorizationCall, Answer>) {
    for (shard, (calls, senders)) in group {
        submit(context, shard, calls.into_iter().zip(senders), true);
    }
}

/// Drops the calls if no leader is known.
fn submit(context: &Arc<Context>, id: ShardId, calls: impl Iterator<Item = WaitingCall>, may_forward: bool) {
    let (address, has_replica) = match context.shards.get(id) {
        Some(shard) if shard.leads() => {
            return Leader { resources: context.resources.clone(), shard, queues: context.rounds.clone() }
                .submit(calls);
        }
        Some(shard) => (shard.leader().map(|(_, address)| address), true),
        None => (shard_client::holder(context, id, context.draws.generation() as usize), false),
    };
    let (Some(address), mut calls) = (address.filter(|_| may_forward), calls.peekable()) else { return };
    while calls.peek().is_some() {
        let (context, address, some) = (context.clone(), address.clone(), Vec::from_iter(take_entry(&mut calls)));
        task::spawn(async move {
            let encoded = AuthorizationCall::encode_all(&Vec::from_iter(some.iter().map(|(call, _)| call)));
            let request = AuthorizationCalls { shard: id.0, calls: encoded.into(), may_forward: !has_replica };
            let answers = forward(&context, &address, request).await.unwrap_or_else(|why| vec![Err(why); some.len()]);
            some.into_iter().zip(answers).for_each(|((_, sender), answer)| drop(sender.send(answer)));
        });
    }
}

async fn forward(context: &Context, address: &str, request: AuthorizationCalls) -> Result<Vec<Answer>, Refusal> {
    let peer = channel(context, address).map_err(|error| retry(error.words().1))?;
    // A leader that has lost its network neither answers nor closes the connection.
    let status = context.shards.get(ShardId(request.shard)).map(|shard| shard.group().watch());
    let replaced = async {
        status?
            .wait_for(|status| status.leader.as_ref().is_some_and(|(_, leader)| leader != address))
            .await
            .ok()
            .map(drop)
    };
    let reply = tokio::select! {
        biased;
        reply = timeout(CALL_TIMEOUT, peer.unary(internal::AUTHORIZE, request)) => reply,
        Some(()) = replaced => return Err(retry("the customer's shard has a new leader")),
    };
    let reply = reply.map_err(|_| retry(format!("{address} did not respond within {CALL_TIMEOUT:?}")))?;
    let answers = reply.map_err(|status| retry(format!("{address}: {}", status.message())))?.answers;
    Ok(Vec::from_iter(answers.into_iter().map(|AuthorizationAnswer { reply, reason, detail }| match reason.as_str() {
        "" => AuthorizeReply::decode(reply).map_err(retry),
        code => Err(reason_of(code).map_or_else(|| retry(&detail), |reason| Refusal::new(reason, &*detail))),
    })))
}
