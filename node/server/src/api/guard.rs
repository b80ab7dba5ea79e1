//! Which requests are carried out at all. Whoever has a browser on this machine, or within reach of it, lets every page
//! that he looks at send requests to the node; so what a browser could send for a stranger is turned away before a
//! service sees it. Who a caller is and what it may do is the matter of `gate`.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use futures::TryStreamExt as _;
use reckoner_cluster::metadata::command::NodeState;
use reckoner_cluster::metadata::survival::Former;
use reckoner_cluster::peers::channel::NODE_KEY;
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::config::Config;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::routes::CLUSTER_KEY;
use tonic::{Code, Status};

use crate::http::problem::Problem;

/// Ends of names that no public server of names answers for: a page of a stranger cannot have come from there.
const PRIVATE_DOMAINS: [&str; 6] = ["localhost", "local", "internal", "svc", "lan", "home.arpa"];

/// How long the body of a request that fails anyway is read.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// The nodes' own service.
const INTERNAL: &str = "/reckoner.node.v1.Internal/";

/// What is asked of a node before it is known that one belongs to its cluster.
const ASKED_BY_STRANGERS: [&str; 3] = ["Hello", "Join", "CheckIdentity"];

/// The names under which a node is called. A page can let its own name lead to any address, also to this node's; then
/// the browser takes the node for a part of the page, and only the name tells that it is not.
#[derive(Clone, Debug, Default)]
pub struct Hosts {
    names: BTreeSet<String>,
}

impl Hosts {
    /// What the settings name, and the address that others are told.
    pub fn new(config: &Config, advertised: &str) -> Hosts {
        let members = config.members.iter().map(|member| member.address.as_str());
        let addresses = members.chain(config.join.iter().map(String::as_str)).chain([&*config.listen, advertised]);
        let hosts = addresses.filter_map(host_of).chain(config.hosts.iter().map(|host| host.to_ascii_lowercase()));
        Hosts { names: hosts.collect() }
    }

    /// Whether a page of a stranger cannot have this host. Addresses are nobody's name; nor are names without a dot,
    /// which only the own network resolves. Whoever decides about `example.com` also decides about `node.example.com`,
    /// so that the first is own where the second is.
    fn is_own<'n>(&self, host: &str, nodes: impl IntoIterator<Item = &'n str>) -> bool {
        let is_under = |name: &str, domain: &str| name.strip_suffix(domain).is_some_and(|rest| rest.ends_with('.'));
        let is_named = |name: &str| match name.strip_prefix("*") {
            Some("") => true,
            Some(domain) => host.ends_with(domain),
            None => name == host || is_under(name, host),
        };
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        is_address
            || !host.contains('.')
            || PRIVATE_DOMAINS.iter().any(|domain| is_under(host, domain))
            || self.names.iter().any(|name| is_named(name))
            || nodes.into_iter().filter_map(host_of).any(|name| is_named(&name))
    }
}

/// The host of `host:port`, in small letters and without the dot at its end.
fn host_of(authority: &str) -> Option<String> {
    let authority = authority.parse::<Authority>().ok()?;
    Some(authority.host().trim_end_matches('.').to_ascii_lowercase())
}

/// What the guard knows.
#[derive(Clone)]
pub struct Guard {
    pub hosts: Hosts,
    /// Absent while the node has no cluster.
    pub context: Option<Arc<Context>>,
}

/// Puts the guard before services: they are called as the protocol has it, or not at all. Pages may be added behind it.
pub fn services(services: Router) -> Router {
    services.route_layer(from_fn(only_grpc))
}

/// Puts the guard before everything that a node answers.
pub fn everything(all: Router, guard: Guard) -> Router {
    all.layer(from_fn_with_state(Arc::new(guard), of_no_stranger))
}

/// The answer to a path that is nobody's.
pub async fn nothing_here(request: Request) -> Response {
    refusal(
        request.headers(),
        Code::Unimplemented,
        Problem::unknown_path(request.method().as_str(), request.uri().path()),
    )
}

/// Answers a request with `status`, in gRPC or in plain HTTP as the caller speaks. gRPC reports a failure with HTTP
/// status 200, which any other caller would take for success.
pub async fn fail(request: Request, status: Status) -> Response {
    if is_grpc(request.headers()) {
        return status.into_http();
    }
    // An answer before the end of the body resets the stream, and some clients then discard the answer.
    let discard = request.into_body().into_data_stream().try_for_each(|_| std::future::ready(Ok(())));
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, discard).await;
    Problem::from(status).into_response()
}

/// Answers 504 to a plain HTTP request whose answer has not begun within `limit`.
pub async fn http_timeout(State(limit): State<Duration>, request: Request, next: Next) -> Response {
    if is_grpc(request.headers()) {
        return next.run(request).await;
    }
    tokio::time::timeout(limit, next.run(request)).await.unwrap_or_else(|_| {
        let message = format!(
            "the request timed out after {} s and may or may not have taken effect; send it again",
            limit.as_secs()
        );
        Problem::from(ApiError::Unknown { message }).into_response()
    })
}

/// Refuses what was not meant for this node, and what a page of a stranger wants to change.
async fn of_no_stranger(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let host = headers.get(header::HOST).map(|host| host.to_str().unwrap_or_default());
    let named: Vec<&str> = request.uri().authority().map(Authority::as_str).into_iter().chain(host).collect();

    let state = guard.context.as_ref().map(|context| context.meta.state());
    let nodes = || state.iter().flat_map(|state| state.nodes()).map(|node| node.address.as_str());
    let is_own = |named: &&str| host_of(named).is_some_and(|host| guard.hosts.is_own(&host, nodes()));
    if let Some(foreign) = named.iter().find(|named| !is_own(named)) {
        let message = format!(
            "'{foreign}' is not a recognised host name for this node; to allow it, add it to the node's `hosts` setting"
        );
        return refusal(headers, Code::PermissionDenied, Problem::unknown_host(message));
    }

    let changes = !matches!(*request.method(), Method::GET | Method::HEAD);
    if let Some(page) = foreign_page(headers, &named).filter(|_| changes) {
        let message = format!("cross-origin requests from {page} are not allowed to make changes; nothing was stored");
        return refusal(headers, Code::PermissionDenied, ApiError::forbidden(message).into());
    }
    next.run(request).await
}

/// The page for which a browser sends a request, unless it came from the node itself. Other programs say nothing of the
/// kind.
fn foreign_page(headers: &HeaderMap, named: &[&str]) -> Option<String> {
    let value = |name: &str| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let origin = value("origin");
    let is_own = |origin: &String| origin.split_once("://").is_some_and(|(_, host)| named.contains(&host));
    if let Some(origin) = origin.filter(|origin| !is_own(origin)) {
        return Some(format!("'{origin}'"));
    }
    let site = value("sec-fetch-site").filter(|site| site != "same-origin" && site != "none");
    site.map(|site| format!("another site ({site})"))
}

/// A browser asks before it sends this content type for a page of another host, and is told no; what it sends without
/// asking, such as text, is no call.
async fn only_grpc(request: Request, next: Next) -> Response {
    let headers = request.headers();
    if request.method() != Method::POST {
        let message = "a gRPC call must be a POST with content type application/grpc; nothing was stored";
        let mut response = refusal(headers, Code::Unimplemented, Problem::method_not_allowed(message));
        response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("POST"));
        return response;
    }
    if !is_grpc(headers) {
        let message = "this path is a gRPC service and requires content type application/grpc; nothing was stored";
        return refusal(headers, Code::InvalidArgument, Problem::unknown_type(message));
    }
    let mut response = next.run(request).await;
    // A service without such a method says so in gRPC alone.
    let is_unknown = response.headers().get("grpc-status").is_some_and(|code| code == "12");
    if is_unknown {
        *response.status_mut() = StatusCode::NOT_FOUND;
    }
    response
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let content = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kind = content.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind == "application/grpc" || kind.starts_with("application/grpc+")
}

/// A refusal that is understood as plain HTTP and, where the caller speaks it, as gRPC.
fn refusal(headers: &HeaderMap, code: Code, problem: Problem) -> Response {
    if !is_grpc(headers) {
        return problem.into_response();
    }
    let mut response: Response = Status::new(code, problem.detail).into_http();
    *response.status_mut() = problem.status;
    response
}

/// Refuses calls that were meant for another cluster, and calls between nodes that no node makes.
pub async fn of_this_cluster(State(context): State<Arc<Context>>, request: Request, next: Next) -> Response {
    match check_cluster(&context, request.uri().path(), request.headers()) {
        Ok(()) => next.run(request).await,
        Err(status) => status.into_http(),
    }
}

/// A cluster that went on alone after its majority was lost is still the same to clients; one that was restored from a
/// backup is not: it does not have what was acknowledged since.
fn check_cluster(context: &Context, path: &str, headers: &HeaderMap) -> Result<(), Status> {
    let value = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let meant = value(CLUSTER_KEY).and_then(|meant| u128::from_str_radix(meant, 16).ok());
    if path.strip_prefix(INTERNAL).is_some_and(|method| !ASKED_BY_STRANGERS.contains(&method)) {
        check_member(context, meant, value(NODE_KEY))?;
    }
    let is_former = |meant| context.meta.state().former(meant) == Some(Former::Recovered);
    let Some(other) = meant.filter(|meant| *meant != context.cluster && !is_former(*meant)) else { return Ok(()) };
    let message = format!(
        "this node belongs to cluster {:032x}, but the client first connected to cluster {other:032x}; reconnect, and \
         resend any data that is missing from this cluster",
        context.cluster
    );
    Err(Status::failed_precondition(message))
}

/// Nodes say who they are when they call each other. The gate has seen that they hold the secret; this keeps out a
/// node of another cluster with the same secret, and one that was removed. What a holder could ask for that would stop
/// a node is refused by itself, see the machine's `admissible`.
fn check_member(context: &Context, cluster: Option<u128>, node: Option<&str>) -> Result<(), ApiError> {
    let node = node.and_then(|node| node.parse::<u64>().ok());
    let (Some(node), true) = (node, cluster == Some(context.cluster)) else {
        let message = "this service is only for calls between nodes of the same cluster; \
             clients must use the reckoner.v1 services";
        return Err(ApiError::invalid(message));
    };
    let state = context.meta.state();
    let is_founder = || context.members.iter().any(|member| member.id == node);
    match state.node(node).map(|row| row.state()) {
        // The removed node may pass this on to a client, whose request is valid on any other node.
        Some(NodeState::Removed) => {
            Err(ApiError::unavailable(format!("node {node} was removed from this cluster; use another node")))
        }
        Some(_) => Ok(()),
        None if is_founder() => Ok(()),
        None => Err(ApiError::unavailable(format!("this node does not recognise node {node} yet; try again"))),
    }
}

#[cfg(test)]
mod tests {
    use tonic::codegen::Service as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_that_times_out_is_not_answered_as_a_success() {
        let stalled = Router::new().fallback(std::future::pending::<()>);
        let mut routes = stalled.layer(from_fn_with_state(Duration::from_secs(59), http_timeout));
        let response = routes.call(Request::new(axum::body::Body::empty())).await.unwrap();
        assert_eq!(response.status(), StatusCode::GATEWAY_TIMEOUT);
    }

    #[test]
    fn a_host_is_own_where_no_stranger_can_have_its_name() {
        fn check(host: &str, expected: bool) {
            let config = Config {
                hosts: vec!["billing.example.net".into(), "*.apps.example.org".into()],
                join: vec!["seed.example.com:7400".into()],
                ..Config::default()
            };
            let hosts = Hosts::new(&config, "node-1.db.example.com:7400");
            let own = host_of(host).is_some_and(|host| hosts.is_own(&host, ["old.example.edu:7400"]));
            assert_eq!(own, expected, "{host}");
        }
        // Loopback, addresses, names of a container or a service, names of the own network.
        for own in ["localhost:7400", "127.0.0.1:7400", "[::1]:7400", "10.1.2.3", "reckoner:7400", "app.localhost"] {
            check(own, true);
        }
        for own in ["reckoner.billing.svc.cluster.local:7400", "reckoner.billing.svc:7400", "db.corp.internal"] {
            check(own, true);
        }
        // Advertised, and the service above it; a seed; settings; another node; a dot at the end.
        for own in ["Node-1.db.example.com:7400", "db.example.com.", "seed.example.com", "billing.example.net"] {
            check(own, true);
        }
        for own in ["a.apps.example.org", "a.b.apps.example.org:80", "old.example.edu"] {
            check(own, true);
        }
        for foreign in
            ["cats.example:7400", "node-2.db.example.com", "127.0.0.1.cats.example", "localhost.cats.example"]
        {
            check(foreign, false);
        }
        for foreign in ["xdb.example.com", "apps.example.org.cats.example", "notlocal.net", "", "a b"] {
            check(foreign, false);
        }
    }
}
