//! Carries a request that the gate has admitted to the service: first on this node, then wherever a redirect points.
//! So callers of HTTP never hear who leads what.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use prost::Message as _;
use prost_reflect::DynamicMessage;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::error::UNAVAILABLE_RETRY;
use reckoner_sdk::client::MESSAGE_BYTES_MAX;
use reckoner_sdk::error::Error;
use tokio::time::{Instant, sleep};
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use crate::access::caller::{AUDIT_RECORD_KEY, Caller, ON_BEHALF_KEY};
use crate::access::results;
use crate::schema::calls::Call;

/// So long a call is tried again: an election. Every call of the contract is safe to repeat.
const PATIENCE: Duration = Duration::from_secs(5);

/// The one answer of a call.
pub async fn unary(
    context: &Arc<Context>,
    caller: &Caller,
    call: &'static Call,
    request: &DynamicMessage,
) -> Result<DynamicMessage, Status> {
    decode(call, unary_encoded(context, caller, call, request).await?)
}

pub fn decode(call: &Call, answer: Bytes) -> Result<DynamicMessage, Status> {
    DynamicMessage::decode(call.method.output(), answer).map_err(|error| Status::internal(error.to_string()))
}

/// The same as protobuf.
pub async fn unary_encoded(
    context: &Arc<Context>,
    caller: &Caller,
    call: &'static Call,
    request: &DynamicMessage,
) -> Result<Bytes, Status> {
    let mut answers = follow_redirects(context, caller, call, request).await?;
    let answer = answers.next().await.unwrap_or_else(|| Err(Status::unknown("the call ended without a response")))?;
    // A stream that is dropped before its end is reset, which costs its connection goodwill.
    answers.next().await;
    Ok(answer)
}

/// All answers of a call.
pub async fn streaming(
    context: &Arc<Context>,
    caller: &Caller,
    call: &'static Call,
    request: &DynamicMessage,
) -> Result<BoxStream<DynamicMessage>, Status> {
    // As over gRPC, an error ends the stream.
    let answers =
        stream::try_unfold(follow_redirects(context, caller, call, request).await?, move |mut answers| async move {
            answers.next().await.map(|answer| Ok((decode(call, answer?)?, answers))).transpose()
        });
    Ok(answers.boxed())
}

async fn follow_redirects(
    context: &Arc<Context>,
    caller: &Caller,
    call: &'static Call,
    request: &DynamicMessage,
) -> Result<BoxStream<Bytes>, Status> {
    let (message, deadline) = (Bytes::from(request.encode_to_vec()), Instant::now() + PATIENCE);
    let (mut address, mut may_have_happened) = (context.address.clone(), false);
    loop {
        let mut status = match send(context, &address, caller, call, message.clone()).await {
            Ok(answers) => return Ok(answers),
            Err(status) => status,
        };
        if may_have_happened {
            status.metadata_mut().insert(results::AFTER_UNKNOWN_KEY, MetadataValue::from_static("1"));
        }
        may_have_happened |= results::is_unknown(&status);
        let Error::Unavailable { redirect, .. } = Error::from_status(&status) else { return Err(status) };
        if status.code() == Code::ResourceExhausted || Instant::now() >= deadline || context.stopping.is_cancelled() {
            return Err(status);
        }
        let was_here = address == context.address;
        let named = redirect.map(|redirect| redirect.leader_address).filter(|named| !named.is_empty());
        address = match named {
            Some(named) if was_here => named,
            named => {
                sleep(UNAVAILABLE_RETRY).await;
                named.unwrap_or_else(|| context.client.routes().any())
            }
        };
    }
}

async fn send(
    context: &Context,
    address: &str,
    caller: &Caller,
    call: &'static Call,
    message: Bytes,
) -> Result<BoxStream<Bytes>, Status> {
    let mut request = Request::new(message);
    if !caller.if_match().is_empty() {
        request.metadata_mut().insert("if-match", caller.if_match().parse().expect("it came from a header"));
    }
    if let Some(services) = context.services.get().and_then(Weak::upgrade).filter(|_| address == context.address) {
        request.extensions_mut().insert(caller.forwarded());
        return Ok(services.call(&call.path, request).await?.into_inner());
    }

    let metadata = request.metadata_mut();
    metadata.insert_bin(ON_BEHALF_KEY, MetadataValue::from_bytes(&caller.token().encode_to_vec()));
    if let Some(record) = caller.audit_record() {
        metadata.insert_bin(AUDIT_RECORD_KEY, MetadataValue::from_bytes(record.as_bytes()));
    }
    let stub = calls::channel(context, address)?.with_message_bytes_max(MESSAGE_BYTES_MAX);
    Ok(Box::pin(stub.server_streaming_encoded(&call.path, request)).await?.into_inner().boxed())
}
