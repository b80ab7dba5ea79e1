//! From method and path to what answers them, and through the gate.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::any;
use futures::future::BoxFuture;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::logging;
use reckoner_runtime::net::Peer;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::Instrument as _;

use super::accept::bill_format;
use super::body::{self, JSON};
use super::problem::Problem;
use super::{authorizations, aws_marketplace, changes, events, sign_in, transcode, usage};
use crate::access::caller::Caller;
use crate::access::check::Gate;
use crate::schema::calls::{CALLS, Call, Route};
use crate::schema::openapi;

/// What answers a path.
#[derive(Clone, Copy)]
enum Handler {
    Contract(&'static Call, &'static Route),
    Events,
    Rows,
    Authorizations,
    AwsMarketplace,
    Changes,
    OpenApi,
    Authority,
}

/// The paths that have code of their own.
const BY_HAND: [(&str, &str, Handler); 8] = [
    ("POST", "/v1/events", Handler::Events),
    ("POST", "/v1/authorizations", Handler::Authorizations),
    ("POST", "/v1/usage", Handler::Rows),
    ("POST", "/v1/aws-marketplace", Handler::AwsMarketplace),
    ("POST", "/v1/aws-marketplace/", Handler::AwsMarketplace),
    ("GET", "/v1/changes", Handler::Changes),
    ("GET", "/v1/openapi.json", Handler::OpenApi),
    ("GET", "/v1/authority", Handler::Authority),
];

/// Each route of the contract, after the number of slashes in its paths and the text that they end with. Those two rule
/// out nearly all routes for a path, much faster than a comparison of segments.
static ROUTES: LazyLock<Vec<(usize, &str, &Call, &Route)>> = LazyLock::new(|| {
    let routes = CALLS.iter().flat_map(|call| call.routes.iter().map(move |route| (call, route)));
    let ending = |route: &'static Route| route.template.rsplit('}').next().unwrap_or_default();
    routes.map(|(call, route)| (slashes(&route.template), ending(route), call, route)).collect()
});

/// What all requests share.
#[derive(Clone)]
pub struct Door {
    gate: Arc<Gate>,
    /// Room for topics of streams.
    watches: Arc<Semaphore>,
    requests: Arc<AtomicU64>,
}

/// Everything under `/v1`, and the console's sign-in.
pub fn routes(gate: Arc<Gate>) -> Router {
    let sign_in = sign_in::routes(gate.clone());
    let door = Door { gate, watches: Arc::new(Semaphore::new(changes::WATCHES_MAX)), requests: Arc::default() };
    Router::new().route("/v1/{*path}", any(answer)).with_state(door).merge(sign_in)
}

/// Answers one request.
pub async fn answer(State(door): State<Door>, request: Request) -> Response {
    let id = format!("req_{:08x}{:010x}", door.gate.context.run as u32, door.requests.fetch_add(1, Ordering::Relaxed));
    let mut response = dispatch(&door, request, &id).await;
    response.headers_mut().insert("request-id", id.try_into().expect("it has only letters and digits"));
    response
}

async fn dispatch(door: &Door, request: Request, id: &str) -> Response {
    let (parts, body) = request.into_parts();
    let Some((_, handler)) = handlers_of(parts.uri.path()).find(|(verb, _)| parts.method == *verb) else {
        let verbs: Vec<&str> = handlers_of(parts.uri.path()).map(|(verb, _)| verb).collect();
        if verbs.is_empty() {
            return Problem::unknown_path(parts.method.as_str(), parts.uri.path()).of_request(id).into_response();
        }
        let problem =
            Problem::method_not_allowed(format!("this path supports only {}; nothing was stored", verbs.join(" or ")));
        return ([(header::ALLOW, verbs.join(", "))], problem.of_request(id)).into_response();
    };
    let public = |kind, text: String| body::respond(&parts, StatusCode::OK, kind, text.into(), &[]);
    let handler = by_type(handler, &parts);
    let (name, call) = match handler {
        Handler::OpenApi => return public(JSON, openapi::TEXT.clone()),
        Handler::Authority => {
            let query = parts.uri.query().unwrap_or_default();
            let fingerprint = query.split('&').find_map(|pair| pair.strip_prefix("fingerprint="));
            return public("application/x-pem-file", door.gate.context.secret.authority_pem_for(fingerprint));
        }
        Handler::Contract(call, _) => (call.name.as_str(), Some(call)),
        Handler::Events => ("Usage.Events", Some(Call::named("Usage.PushRows"))),
        Handler::Authorizations => (authorizations::CALL.name.as_str(), Some(*authorizations::CALL)),
        Handler::Rows => ("Usage.Rows", Some(Call::named("Usage.PushRows"))),
        Handler::AwsMarketplace => ("Usage.BatchMeterUsage", Some(Call::named("Usage.PushRows"))),
        // Each topic is admitted as the call that it stands for.
        Handler::Changes => ("Changes", None),
    };

    let (gate, begun, span) = (&door.gate, Instant::now(), logging::span_of(name, &parts.headers));
    span.record("request_id", id);
    let is_aws = matches!(handler, Handler::AwsMarketplace);
    let caller = match (parts.extensions.get::<Peer>(), call) {
        (None, _) => Err(ApiError::unauthenticated("the connection has no peer information")),
        (Some(peer), Some(call)) if is_aws => {
            gate.enter(peer, &aws_marketplace::credentials(&parts.headers), call).await
        }
        (Some(peer), Some(call)) => gate.enter(peer, &parts.headers, call).await,
        (Some(peer), None) => gate.identify(peer, &parts.headers, name).await,
    };
    let answer = match &caller {
        Ok(caller) => carry_out(door, caller, handler, &parts, body).instrument(span).await,
        Err(error) => Err(error.clone().into()),
    };
    let result = answer.as_ref().map_or_else(|problem| &*problem.reason, |_| "ok");
    gate.count(name, caller.as_ref().ok(), result, begun);
    tracing::debug!(request_id = id, call = name, result, elapsed = ?begun.elapsed(), "answered a request");
    let answer = answer.map_err(|problem| problem.of_request(id));
    answer.unwrap_or_else(if is_aws { aws_marketplace::error_response } else { Problem::into_response })
}

/// The future is boxed, because the layers around the router would each copy the largest handler's.
fn carry_out<'r>(
    door: &'r Door,
    caller: &'r Caller,
    handler: Handler,
    parts: &'r Parts,
    body: Body,
) -> BoxFuture<'r, Result<Response, Problem>> {
    let gate = &door.gate;
    match handler {
        Handler::Contract(call, route) => Box::pin(transcode::answer(gate, caller, (call, route), parts, body)),
        Handler::Events => Box::pin(events::push(&gate.context, caller, parts, body)),
        Handler::Authorizations => Box::pin(authorizations::authorize(&gate.context, caller, parts, body)),
        Handler::Rows => Box::pin(usage::push(&gate.context, caller, parts, body)),
        Handler::AwsMarketplace => Box::pin(aws_marketplace::meter(&gate.context, caller, parts, body)),
        Handler::Changes => Box::pin(changes::open(gate, &door.watches, caller.clone(), parts)),
        Handler::OpenApi | Handler::Authority => unreachable!("these need no caller"),
    }
}

/// A request for a bill as a file prints it, and one customer as JSON is a sign-up.
fn by_type(handler: Handler, parts: &Parts) -> Handler {
    let wants_file = || bill_format(body::header_of(&parts.headers, "accept")).is_some();
    match handler {
        Handler::Contract(call, route)
            if call.name == "Bills.Show" && wants_file() && route.names().any(|own| own == "number") =>
        {
            Handler::Contract(Call::named("Bills.Print"), route)
        }
        Handler::Contract(call, route)
            if call.name == "Documents.SignUp" && body::media_type(parts, &[JSON]).is_ok() =>
        {
            Handler::Contract(Call::named("Profiles.Create"), route)
        }
        other => other,
    }
}

/// The methods of a path.
fn handlers_of(path: &str) -> impl Iterator<Item = (&'static str, Handler)> {
    let by_hand = BY_HAND.into_iter().filter(move |(_, own, _)| *own == path).map(|(verb, _, handler)| (verb, handler));
    let depth = slashes(path);
    let routes = ROUTES.iter().filter(move |(slashes, ending, _, route)| {
        *slashes == depth && path.ends_with(ending) && route.values(path).is_some()
    });
    by_hand.chain(routes.map(|&(_, _, call, route)| (route.verb.as_str(), Handler::Contract(call, route))))
}

fn slashes(path: &str) -> usize {
    path.bytes().filter(|byte| *byte == b'/').count()
}
