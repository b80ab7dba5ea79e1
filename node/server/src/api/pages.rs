//! Pages for tools that speak plain HTTP, on the port of the gRPC services: `/metrics`, `/healthz` (the process
//! answers), `/readyz` (it serves all it should; what else is wrong with it follows as lines).

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Extension, Router};
use reckoner_cluster::routing::context::Context;
use reckoner_runtime::net::Peer;

use super::admin::survey::Surveys;
use super::admin::{health, metrics};
use crate::access::check::Gate;
use crate::http::problem::Problem;
use crate::schema::calls::Call;

/// Prometheus' text form.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The pages.
pub fn routes(gate: Arc<Gate>) -> Router {
    let metrics = Router::new().route("/metrics", get(page)).with_state((gate.clone(), Arc::default()));
    let alive = Router::new().route("/healthz", get(alive)).with_state(gate.context.clone());
    Router::new().route("/readyz", get(ready)).with_state(gate).merge(metrics).merge(alive)
}

/// Even a local caller needs a token, since it may be another user or a proxy.
async fn check_reader(gate: &Gate, peer: &Peer, headers: &HeaderMap) -> Result<(), Problem> {
    gate.enter(peer, headers, Call::named("Cluster.Status")).await?;
    Ok(())
}

async fn page(
    State((gate, surveys)): State<(Arc<Gate>, Arc<Surveys>)>,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
) -> Result<impl IntoResponse, Problem> {
    check_reader(&gate, &peer, &headers).await?;
    Ok(([(header::CONTENT_TYPE, METRICS_TYPE)], metrics::page(&gate.context, &surveys).await))
}

async fn alive(State(context): State<Arc<Context>>) -> (StatusCode, String) {
    match context.fatal_error.reason() {
        None => (StatusCode::OK, "alive\n".to_owned()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("stopping: {reason}\n")),
    }
}

/// Findings name customers and addresses, so a stranger gets the status alone.
async fn ready(
    State(gate): State<Arc<Gate>>,
    Extension(peer): Extension<Peer>,
    headers: HeaderMap,
) -> (StatusCode, String) {
    let is_told = headers.contains_key(header::AUTHORIZATION) && check_reader(&gate, &peer, &headers).await.is_ok();
    let findings = health::findings(&gate.context);
    let lines: String = findings.iter().filter(|_| is_told).map(|finding| format!("{finding}\n")).collect();
    match health::is_ready(&findings) {
        true => (StatusCode::OK, format!("ready\n{lines}")),
        false => (StatusCode::SERVICE_UNAVAILABLE, lines),
    }
}
