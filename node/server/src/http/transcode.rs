//! Any call of the contract over HTTP: path, parameters, headers and body become its request, and its answer becomes
//! JSON, CSV or a stream of events.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::LazyLock;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use prost_reflect::{DynamicMessage, Value};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::hash::hex;
use reckoner_core::placement::slot_of;
use reckoner_sdk::proto::{FilePart, Form, Freshness};
use serde::Deserialize;
use serde_json::Value as Json;
use tonic::Status;
use tonic::codegen::BoxStream;

use super::accept::bill_format;
use super::body::{self, CSV, JSON, JSON_LINES, header_of};
use super::forward;
use super::idempotency::{self, KeyedRequest};
use super::paging::Page;
use super::problem::Problem;
use crate::access::caller::Caller;
use crate::access::check::Gate;
use crate::access::results::ResultRecorder;
use crate::schema::calls::{CALLS, Call, Route};
use crate::schema::fields::{self, Field, Shape};
use crate::schema::json_in::{self, Faults};
use crate::schema::{json_out, json_writer};

/// Bytes of a body: a document of the largest size as people write it, and anything else.
const DOCUMENT_BYTES_MAX: usize = 12 << 20;
const BODY_BYTES_MAX: usize = 64 << 10;

/// Of a body that has a list of objects, such as the rows of an import.
const ROWS_BYTES_MAX: usize = 2 << 20;

/// Seconds that a change waits for its job unless it is told otherwise.
const WAIT_DEFAULT: u32 = 10;

/// The fields of each call that stand in its body or its query, by the call's name.
static MEMBERS: LazyLock<BTreeMap<&str, Vec<&Field>>> =
    LazyLock::new(|| CALLS.iter().map(|call| (call.name.as_str(), json_in::members_of(call))).collect());

/// Carries out a call that the caller may make.
pub async fn answer(
    gate: &Gate,
    caller: &Caller,
    (call, route): (&'static Call, &Route),
    parts: &Parts,
    body: Body,
) -> Result<Response, Problem> {
    let context = &gate.context;
    let (mut request, form) = request_of(context, call, route, parts, body).await?;
    let keyed =
        KeyedRequest::of(context, caller, (call, &request), header_of(&parts.headers, idempotency::HEADER)).await?;
    if let Some(keyed) = &keyed
        && let Some(reply) = Box::pin(keyed.stored_reply(context)).await?
    {
        return Ok(([(idempotency::REPLAYED_HEADER, "true")], response_of(parts, call, reply, form)?).into_response());
    }
    let caller = &mut caller.with_if_match(&parts.headers)?;
    caller.has_generated_key = generate_key(call, &mut request);
    let mut recorder = gate.admit_call(caller, call, &request, None).await?;

    if call.method.is_server_streaming() {
        let answers = match Box::pin(forward::streaming(context, caller, call, &request)).await {
            Ok(answers) => recorded(answers, recorder),
            Err(status) => {
                recorder.fail(&status).await;
                return Err(status.into());
            }
        };
        if let Some(keyed) = keyed {
            Box::pin(keyed.store(context, None)).await;
        }
        if call.answers_file() {
            return file(answers).await;
        }
        let events = caller.clone().while_valid(context, answers).map(|answer| match answer {
            Ok(answer) => event("progress", &json_out::object(&answer).into()),
            Err(status) => event("problem", &Problem::from(status).json()),
        });
        return Ok(event_stream(events));
    }
    let answer = forward::unary_encoded(context, caller, call, &request).await;
    match &answer {
        Ok(reply) => recorder.encoded_reply(reply.clone()).await,
        Err(status) => recorder.fail(status).await,
    }
    let answer = answer?;
    let response = response_of(parts, call, answer.clone(), form)?;
    if let Some(keyed) = keyed.filter(|_| matches!(response.status(), StatusCode::OK | StatusCode::CREATED)) {
        Box::pin(keyed.store(context, Some(&answer))).await;
    }
    Ok(response)
}

/// How the caller wants the reply.
enum ReplyForm {
    Json,
    Csv,
    Page(Page),
}

/// One server-sent event.
pub fn event(name: &str, data: &Json) -> String {
    format!("event: {name}\ndata: {data}\n\n")
}

/// An answer that goes on for as long as there are events.
pub fn event_stream(events: impl Stream<Item = String> + Send + 'static) -> Response {
    let headers = [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    (headers, Body::from_stream(events.map(Ok::<_, Infallible>).boxed())).into_response()
}

/// The parts of a file as one body. A browser that shows it runs no script in it, and takes it for no page of the node.
async fn file(parts: BoxStream<DynamicMessage>) -> Result<Response, Problem> {
    let mut parts =
        parts.map(|part| part?.transcode_to::<FilePart>().map_err(|error| Status::internal(error.to_string())));
    let FilePart { content_type, name, .. } = parts.next().await.transpose()?.unwrap_or_default();
    let way = if content_type.starts_with("text/html") { "inline" } else { "attachment" };
    let name = utf8_percent_encode(&name, NON_ALPHANUMERIC)
        .to_string()
        .replace("%2D", "-")
        .replace("%2E", ".")
        .replace("%5F", "_");
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_DISPOSITION, format!("{way}; filename*=UTF-8''{name}")),
        (header::CONTENT_SECURITY_POLICY, "sandbox".to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, Body::from_stream(parts.map(|part| part.map(|own| own.bytes)))).into_response())
}

/// Shows the recorder each message of a stream before the caller gets it.
fn recorded(answers: BoxStream<DynamicMessage>, recorder: ResultRecorder) -> BoxStream<DynamicMessage> {
    let answers = stream::unfold((answers, recorder), |(mut answers, mut recorder)| async move {
        let answer = answers.next().await;
        match &answer {
            Some(Ok(message)) => recorder.reply(message).await,
            Some(Err(status)) => recorder.fail(status).await,
            None => recorder.end().await,
        }
        Some((answer?, (answers, recorder)))
    });
    answers.fuse().boxed()
}

async fn request_of(
    context: &Context,
    call: &Call,
    route: &Route,
    parts: &Parts,
    body: Body,
) -> Result<(DynamicMessage, ReplyForm), Problem> {
    let (mut request, mut faults) = (DynamicMessage::new(call.method.input()), Faults::default());
    let all = fields::of(&call.method.input());
    for (name, value) in route.values(parts.uri.path()).unwrap_or_default() {
        let field = all.iter().find(|field| field.descriptor.name() == name).expect("paths name fields");
        match percent_decode_str(value).decode_utf8() {
            Ok(text) => json_in::set_text(&mut request, field, &text, &mut faults),
            Err(_) => faults.add(name, "the value is not valid UTF-8"),
        }
    }

    set_key(&mut request, all, parts);

    // The other members stand in the body or in the query, never in both.
    let (members, has_json_body) = (&MEMBERS[call.name.as_str()][..], json_in::has_json_body(call, &route.verb));
    let has_table = fields::of(&call.method.output()).iter().any(|field| field.has(Form::Table));
    let mut parameters = body::parameters(parts);
    let mut wants_csv = has_table && header_of(&parts.headers, "accept").starts_with(CSV);
    for (_, format) in parameters.extract_if(.., |(name, _)| has_table && name == "format") {
        wants_csv = format == "csv";
        if !wants_csv && format != "json" {
            faults.add("format", "expected json or csv");
        }
    }
    let page = if wants_csv { None } else { Page::take((call, route), &mut parameters, &mut faults) };
    let form = if wants_csv { ReplyForm::Csv } else { page.map_or(ReplyForm::Json, ReplyForm::Page) };
    set_parameters(&mut request, if has_json_body { &[] } else { members }, &parameters, &mut faults);

    if let Some(whole) = all.iter().find(|field| field.has(Form::Body)) {
        let is_lines = call.method.name() == "SignUp";
        body::media_type(parts, if is_lines { &[JSON_LINES] } else { &[JSON, "application/yaml"] })?;
        request.set_field(&whole.descriptor, Value::Bytes(body::read(parts, body, DOCUMENT_BYTES_MAX).await?.into()));
    } else if has_json_body {
        let has_rows =
            members.iter().any(|field| field.descriptor.is_list() && field.descriptor.kind().as_message().is_some());
        let bytes_max = match (members.iter().any(|field| field.has(Form::File)), has_rows) {
            (true, _) => DOCUMENT_BYTES_MAX,
            (false, true) => ROWS_BYTES_MAX,
            (false, false) => BODY_BYTES_MAX,
        };
        let text = body::read(parts, body, bytes_max).await?;
        if !text.is_empty() {
            body::media_type(parts, &[JSON])?;
        }
        json_in::set_object(&mut request, members, if text.is_empty() { "{}" } else { &text }, "", &mut faults);
    }

    if call.name == "Bills.Print"
        && parameters.is_empty()
        && let Some(format) = bill_format(header_of(&parts.headers, "accept"))
    {
        request.set_field_by_name("format", Value::String(format.to_owned()));
    }
    // An empty key in the body counts as none.
    set_key(&mut request, all, parts);
    all.iter().for_each(|field| set_from_headers(context, &mut request, field, parts, &mut faults));
    if parts.headers.contains_key(header::IF_MATCH) && !call.is_conditional() {
        faults.add("if-match", "this call does not support conditional requests; omit this header");
    }
    Problem::check(faults).map(|()| (request, form))
}

fn set_parameters(request: &mut DynamicMessage, allowed: &[&Field], given: &[(String, String)], faults: &mut Faults) {
    let count = |name: &str| given.iter().filter(|(own, _)| own == name).count();
    for (name, value) in given {
        match allowed.iter().find(|field| field.name == *name) {
            Some(field) if !field.descriptor.is_list() && count(name) > 1 => {
                faults.add(name, "this parameter is specified more than once")
            }
            Some(field) => json_in::set_text(request, field, value, faults),
            None => faults.add_unknown(name, allowed.iter().map(|field| field.name.as_str())),
        }
    }
    for field in allowed.iter().filter(|field| field.has(Form::Needed) && count(&field.name) == 0) {
        faults.add(&field.name, "this field is required");
    }
}

/// Gives the request a random key if it needs one and has none. Returns whether it did.
fn generate_key(call: &Call, request: &mut DynamicMessage) -> bool {
    let is_missing = |field: &&Field| field.has(Form::Random) && !request.has_field(&field.descriptor);
    let Some(field) = fields::of(&call.method.input()).iter().find(is_missing) else { return false };
    request.set_field(&field.descriptor, Value::String(hex(&rand::random::<[u8; 32]>())));
    true
}

/// Makes the idempotency key the request's id or reference, unless it has one.
fn set_key(request: &mut DynamicMessage, fields: &[Field], parts: &Parts) {
    let key = header_of(&parts.headers, idempotency::HEADER);
    if let Some(field) = fields.iter().find(|field| field.has(Form::Key) && !request.has_field(&field.descriptor)) {
        request.set_field(&field.descriptor, Value::String(key.to_owned()));
    }
}

/// Sets a field that comes from a header.
fn set_from_headers(
    context: &Context,
    request: &mut DynamicMessage,
    field: &Field,
    parts: &Parts,
    faults: &mut Faults,
) {
    // RFC 7240: a preference that is not understood is passed over.
    if field.has(Form::Wait) {
        let mut wishes = header_of(&parts.headers, "prefer").split(',').map(str::trim);
        let stated = wishes
            .find_map(|wish| if wish == "respond-async" { Some(0) } else { wish.strip_prefix("wait=")?.parse().ok() });
        let seconds = stated.unwrap_or(if parts.method == "GET" { 0 } else { WAIT_DEFAULT });
        request.set_field(&field.descriptor, Value::U32(seconds.saturating_mul(1_000)));
    }

    // Only a position in the customer's own shard says something; without one the read is linearizable.
    if field.shape == Shape::Freshness {
        let Some(positions) = body::at_least(parts) else {
            return faults.add(
                "reckoner-at-least",
                "this header is not a valid log position; copy the position from the `reckoner-position` header of an \
                 earlier response, such as 5.1.10.1",
            );
        };
        if positions.is_empty() {
            return;
        }
        let slot = request.get_field_by_name("customer").and_then(|customer| Some(slot_of(customer.as_str()?)));
        let shard = slot.and_then(|slot| Some(context.meta.map()?.shard_of(slot).0));
        let at_least = positions.into_iter().filter(|own| Some(own.shard) == shard).max_by_key(|own| own.index);
        if let Value::Message(freshness) = request.get_field_mut(&field.descriptor) {
            freshness.transcode_from(&Freshness { at_least }).expect("it is of that type");
        }
    }
}

/// The members of an answer that decide its status and its headers.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Outcome {
    state: Json,
    verdict: Json,
    refused: Json,
    etag: Json,
    job: Json,
}

/// The status is the worst that the answer says.
fn response_of(parts: &Parts, call: &Call, answer: Bytes, form: ReplyForm) -> Result<Response, Status> {
    let message = call.method.output();
    let (mut text, positions) =
        json_writer::write(&message, &answer).ok_or_else(|| Status::internal("the response cannot be read"))?;
    if let ReplyForm::Csv = form {
        let csv = json_out::csv(&message, &text).unwrap_or_default();
        return Ok(body::respond(parts, StatusCode::OK, "text/csv; charset=utf-8; header=present", csv, &positions));
    }
    if let ReplyForm::Page(page) = form {
        let mut reply = serde_json::from_slice(&text).map_err(|error| Status::internal(error.to_string()))?;
        page.cut(&mut reply);
        text = format!("{}\n", Json::Object(reply)).into();
    }
    let has_outcome = parts.method != "GET" || message.get_field_by_name("etag").is_some();
    let outcome: Outcome = has_outcome.then(|| serde_json::from_slice(&text).ok()).flatten().unwrap_or_default();
    let status = match outcome.state.as_str().or(outcome.verdict.as_str()) {
        _ if parts.method == "GET" => StatusCode::OK,
        Some("running" | "closing") => StatusCode::ACCEPTED,
        Some("created") => StatusCode::CREATED,
        _ if outcome.refused.as_u64() > Some(0) => StatusCode::UNPROCESSABLE_ENTITY,
        _ => StatusCode::OK,
    };
    let mut response = body::respond(parts, status, JSON, text, &positions);
    if let Some(etag) = outcome.etag.as_str() {
        response.headers_mut().insert(header::ETAG, format!("\"{etag}\"").parse().expect("it is hexadecimal"));
    }
    if let Some(job) = outcome.job.as_str().filter(|_| status == StatusCode::ACCEPTED) {
        let location = format!("/v1/jobs/{}", utf8_percent_encode(job, NON_ALPHANUMERIC));
        response.headers_mut().insert(header::LOCATION, location.parse().expect("it is encoded"));
    }
    Ok(response)
}
