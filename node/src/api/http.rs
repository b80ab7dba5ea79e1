//! Pages for tools that speak plain HTTP, on the port of the gRPC services: `/metrics`, `/healthz` (the process
//! answers), `/readyz` (it serves all it should; what else is wrong with it follows as lines).

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;

use super::{guard, health, metrics};
use crate::routing::context::Context;

/// Prometheus' text form.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Adds the pages to the services, and a word for whoever finds neither.
pub fn with_pages(services: Router, context: &Arc<Context>) -> Router {
    let pages = Router::new()
        .route("/metrics", get(page))
        .route("/healthz", get(alive))
        .route("/readyz", get(ready))
        .with_state(context.clone());
    services.merge(pages).fallback(guard::nothing_here)
}

async fn page(State(context): State<Arc<Context>>) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, METRICS_TYPE)], metrics::page(&context))
}

async fn alive(State(context): State<Arc<Context>>) -> (StatusCode, String) {
    match context.fatal_error.reason() {
        None => (StatusCode::OK, "alive\n".to_owned()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("stopping: {reason}\n")),
    }
}

async fn ready(State(context): State<Arc<Context>>) -> (StatusCode, String) {
    let findings = context.findings();
    let lines: String = findings.iter().map(|finding| format!("{finding}\n")).collect();
    match health::is_ready(&findings) {
        true => (StatusCode::OK, format!("ready\n{lines}")),
        false => (StatusCode::SERVICE_UNAVAILABLE, lines),
    }
}
