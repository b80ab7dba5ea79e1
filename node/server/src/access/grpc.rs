//! The gate as a layer before all gRPC services.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use bytes::{Buf as _, Bytes};
use futures::{StreamExt as _, stream};
use http::HeaderMap;
use http_body_util::{BodyStream, StreamBody};
use prost_reflect::DynamicMessage;
use reckoner_cluster::peers::calls::MESSAGE_BYTES_MAX;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::logging;
use reckoner_runtime::net::Peer;
use reckoner_runtime::tls::Proof;
use tokio::time::Instant;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;
use tracing::Instrument as _;

use super::caller::Caller;
use super::check::Gate;
use super::results::ResultRecorder;
use crate::schema::calls::{CALLS, Call};

/// The services that anybody may ask.
const OPEN: [&str; 3] =
    ["/grpc.health.v1.Health/", "/grpc.reflection.v1.ServerReflection/", "/grpc.reflection.v1alpha.ServerReflection/"];

/// A message stands behind a byte that says whether it is compressed, and four of its length.
const FRAME_BYTES: usize = 5;

/// Public calls pass by their rule; all others are for nodes alone.
pub async fn layer(State(gate): State<Arc<Gate>>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let Some(peer) = request.extensions().get::<Peer>().cloned() else {
        return Status::internal("the connection has no peer information").into_http();
    };
    // Clients of release 0.3.0 make some calls under a second path with this suffix.
    let declared = path.strip_suffix("V2").unwrap_or(path);
    let Some(call) = CALLS.iter().find(|call| call.path == declared) else {
        if peer.proof == Proof::Node || OPEN.iter().any(|service| path.starts_with(service)) {
            return next.run(request).await;
        }
        if path.starts_with("/reckoner.v1.") {
            return Status::unimplemented(format!("the gRPC method {path} does not exist")).into_http();
        }
        let error = ApiError::forbidden(
            "this service is only for calls between nodes of the same cluster, and requires a node certificate",
        );
        gate.refuse_stranger(peer.address, path, &error);
        return error.status().into_http();
    };

    let (begun, span) = (Instant::now(), logging::span_of(&call.name, request.headers()));
    let caller = gate.enter(&peer, request.headers(), call).await;
    let response = match &caller {
        Ok(caller) => pass(&gate, caller, call, request, next).instrument(span).await,
        Err(error) => Err(error.clone()),
    };
    let response = response.unwrap_or_else(|error| error.status().into_http());
    gate.count(&call.name, caller.as_ref().ok(), &result_of(&response), begun);
    response
}

async fn pass(
    gate: &Gate,
    caller: &Caller,
    call: &'static Call,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    request.extensions_mut().insert(caller.clone());
    if !Gate::reads_request(caller, call) {
        // The handler may write a record that another node forwarded.
        let recorder = ResultRecorder::new(&gate.context, caller, call, None);
        return Ok(recorded(next.run(request).await, recorder).await);
    }

    // The service gets exactly the one message that the gate has seen.
    let (mut parts, body) = request.into_parts();
    let unreadable = || {
        ApiError::invalid(format!(
            "the request must be one valid, uncompressed message of at most {MESSAGE_BYTES_MAX} bytes"
        ))
    };
    let frame = to_bytes(body, FRAME_BYTES + MESSAGE_BYTES_MAX).await.map_err(|_| unreadable())?;
    let length = frame.len().checked_sub(FRAME_BYTES).ok_or_else(unreadable)?;
    if frame[0] != 0 || frame[1..FRAME_BYTES] != (length as u32).to_be_bytes() {
        return Err(unreadable());
    }
    let message = DynamicMessage::decode(call.method.input(), frame.slice(FRAME_BYTES..)).map_err(|_| unreadable())?;

    let mut caller = caller.clone();
    let recorder = gate.admit_call(&mut caller, call, &message, Some(&frame[FRAME_BYTES..])).await?;
    drop(message);
    parts.extensions.insert(caller);
    let response = next.run(Request::from_parts(parts, Body::from(frame))).await;
    Ok(recorded(response, recorder).await)
}

/// Shows the recorder each part of a response before the caller gets it.
async fn recorded(response: Response, mut recorder: ResultRecorder) -> Response {
    if let Some(status) = failure_in(response.headers()) {
        recorder.fail(&status).await;
        return response;
    }
    if !recorder.has_entry() {
        recorder.end().await;
        return response;
    }
    let (parts, body) = response.into_parts();
    let frames = stream::unfold((BodyStream::new(body), recorder), |(mut frames, mut recorder)| async move {
        let frame = frames.next().await?;
        if let Ok(frame) = &frame {
            if let Some(data) = frame.data_ref() {
                recorder.encoded_reply(last_message(data)).await;
            } else if let Some(status) = frame.trailers_ref().and_then(failure_in) {
                recorder.fail(&status).await;
            } else {
                recorder.end().await;
            }
        }
        Some((frame, (frames, recorder)))
    });
    Response::from_parts(parts, Body::new(StreamBody::new(frames.fuse())))
}

/// A service puts one or more whole, uncompressed messages into each part of its response.
fn last_message(data: &Bytes) -> Bytes {
    let (mut rest, mut message) = (data.clone(), Bytes::new());
    while rest.len() >= FRAME_BYTES {
        rest.advance(1);
        let length = (rest.get_u32() as usize).min(rest.len());
        message = rest.split_to(length);
    }
    message
}

fn failure_in(headers: &HeaderMap) -> Option<Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok)
}

/// The result for the metrics. A call that fails before its first message says so in its headers.
fn result_of(response: &Response) -> String {
    let failure = failure_in(response.headers());
    let reason = |status: Status| status.get_details_error_info().map_or("FAILED".to_owned(), |info| info.reason);
    failure.map_or("ok".to_owned(), reason)
}
