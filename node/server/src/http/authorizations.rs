//! `POST /v1/authorizations`: authorizes the usage of some CloudEvents.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use prost::Message as _;
use reckoner_cluster::routing::context::Context;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_intake::event_parts;
use reckoner_intake::events::Events;
use reckoner_sdk::batch::buffer::RecordBuffer;
use reckoner_sdk::proto::AuthorizeRequest;

use super::problem::Problem;
use super::{body, cloud_events};
use crate::access::authorization;
use crate::access::caller::Caller;
use crate::schema::calls::Call;
use crate::schema::json_in::Faults;
use crate::schema::json_writer;

const BYTES_MAX: usize = 256 << 10;

const PARAMETERS: [&str; 6] = ["account", "count", "dry_run", "feature", "strict", "ttl"];

pub static CALL: LazyLock<&Call> = LazyLock::new(|| Call::named("Authorizations.Authorize"));

pub async fn authorize(
    context: &Arc<Context>,
    caller: &Caller,
    parts: &Parts,
    body: Body,
) -> Result<Response, Problem> {
    let (request, is_strict) = options(parts)?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let has_events = !text.trim().is_empty() || parts.headers.contains_key("ce-specversion");
    let events = if has_events { cloud_events::read(parts, &text)? } else { Vec::new() };
    let mut events = Events::new(event_parts::split(events, BATCH_RECORDS_MAX).0, is_strict);
    let reply =
        authorization::authorize(context, caller, &request, (&mut events, RecordBuffer::default(), text.len())).await?;
    let (json, _) = json_writer::write(&CALL.method.output(), &reply.encode_to_vec()).expect("it is the call's reply");
    Ok(body::respond(parts, StatusCode::OK, body::JSON, json, &[]))
}

fn options(parts: &Parts) -> Result<(AuthorizeRequest, bool), Problem> {
    let (mut request, mut is_strict, mut faults) = (AuthorizeRequest::default(), false, Faults::default());
    let mut seen = Vec::new();
    for (name, value) in body::parameters(parts) {
        if !PARAMETERS.contains(&&*name) {
            faults.add_unknown(&name, PARAMETERS.into_iter());
            continue;
        }
        match (name.as_str(), value.parse::<bool>()) {
            _ if seen.contains(&name) => faults.add(&name, "this parameter is specified more than once"),
            // An empty feature would skip the check that the caller has asked for.
            _ if value.is_empty() => faults.add(&name, "the value is empty; set it or omit the parameter"),
            ("account", _) => request.account = value,
            ("feature", _) => request.feature = value,
            ("ttl", _) => match value.parse() {
                Ok(seconds) => request.ttl = Some(seconds),
                Err(_) => faults.add(&name, "expected a whole number of seconds from 1 to 3600"),
            },
            (_, Err(_)) => faults.add(&name, "expected true or false"),
            ("count", Ok(flag)) => request.count = flag,
            ("dry_run", Ok(flag)) => request.dry_run = flag,
            (_, Ok(flag)) => is_strict = flag,
        }
        seen.push(name);
    }
    Problem::check(faults).map(|()| (request, is_strict))
}
