//! The routes under `/oidc`, through which the console signs a person in. They need no token, and are not part of the
//! public API.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Router};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::net::Peer;
use serde_json::{Value, json};

use super::body::{self, JSON};
use super::problem::Problem;
use crate::access::check::Gate;
use crate::access::sign_in::TokenRequest;

/// Codes and refresh tokens have a few kilobytes at most.
const REQUEST_BYTES_MAX: usize = 32 << 10;

pub(super) fn routes(gate: Arc<Gate>) -> Router {
    Router::new()
        .route("/oidc/client", get(client))
        .route("/oidc/provider", get(provider))
        .route("/oidc/token", post(token))
        .with_state(gate)
}

/// The client ID is null if single sign-on is not set up.
async fn client(State(gate): State<Arc<Gate>>, parts: Parts) -> Response {
    let config = &gate.context.config;
    respond(&parts, &json!({ "client_id": config.oidc_client_id, "scope": config.oidc_scopes }))
}

async fn provider(
    State(gate): State<Arc<Gate>>,
    Extension(peer): Extension<Peer>,
    parts: Parts,
) -> Result<Response, Problem> {
    let endpoint = gate.authorization_endpoint(peer.address).await?;
    Ok(respond(&parts, &json!({ "authorization_endpoint": endpoint })))
}

async fn token(
    State(gate): State<Arc<Gate>>,
    Extension(peer): Extension<Peer>,
    parts: Parts,
    content: Body,
) -> Result<Response, Problem> {
    body::media_type(&parts, &[JSON])?;
    let text = body::read(&parts, content, REQUEST_BYTES_MAX).await?;
    let request: TokenRequest = serde_json::from_str(&text).map_err(|error| {
        ApiError::invalid(format!("the sign-in request is not valid ({error}); reload the console"))
    })?;
    let reply = gate.sign_in(peer.address, &request).await?;
    Ok(respond(&parts, &json!(reply)))
}

fn respond(parts: &Parts, value: &Value) -> Response {
    body::respond(parts, StatusCode::OK, JSON, value.to_string().into_bytes(), &[])
}
