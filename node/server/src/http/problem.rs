//! Errors as RFC 9457 has them, with the reasons of gRPC. The status follows the reason and not the gRPC code: a limit
//! that stays is RESOURCE_EXHAUSTED there, and as 429 it would be sent again for ever.

use std::time::Duration;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::Refusal;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::META_NEXT_STEP;
use serde_json::{Value, json};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::next_step;
use crate::schema::json_in::{Fault, Faults};

/// What went wrong, for a caller of HTTP.
#[derive(Clone, Debug)]
pub struct Problem {
    pub status: StatusCode,
    pub reason: String,
    pub detail: String,
    next_step: Option<NextStep>,
    invalid: Vec<Fault>,
    retry_after: Duration,
    request_id: Option<Box<str>>,
}

impl Problem {
    pub fn new(status: StatusCode, reason: &str, detail: impl Into<String>) -> Problem {
        Problem {
            status,
            reason: reason.to_owned(),
            detail: detail.into(),
            next_step: None,
            invalid: Vec::new(),
            retry_after: Duration::ZERO,
            request_id: None,
        }
    }

    pub(super) fn of_request(self, id: &str) -> Problem {
        Problem { request_id: Some(id.into()), ..self }
    }

    pub fn unknown_path(method: &str, path: &str) -> Problem {
        let detail = format!(
            "there is no route for {method} {path}, and nothing was stored; \
             see /v1/openapi.json for the available routes"
        );
        Problem::new(StatusCode::NOT_FOUND, "UNKNOWN_PATH", detail)
    }

    pub fn method_not_allowed(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED", detail)
    }

    pub fn unknown_type(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "UNKNOWN_TYPE", detail)
    }

    pub fn unknown_host(detail: impl Into<String>) -> Problem {
        Problem::new(StatusCode::MISDIRECTED_REQUEST, "UNKNOWN_HOST", detail)
    }

    /// Passes where nothing is wrong; else tells all that is.
    pub fn check(Faults(invalid): Faults) -> Result<(), Problem> {
        let Some(Fault { pointer, detail }) = invalid.first() else { return Ok(()) };
        let more =
            if invalid.len() > 1 { format!("; `invalid` lists {} more", invalid.len() - 1) } else { String::new() };
        let detail = format!("{}: {detail}{more}", if pointer.is_empty() { "the body" } else { pointer });
        Err(Problem { invalid, ..ApiError::invalid(detail).into() })
    }

    pub fn json(&self) -> Value {
        let words = self.reason.replace('_', " ");
        let (first, rest) = words.split_at(words.len().min(1));
        let mut body = json!({
            "type": format!("urn:reckoner:reason:{}", self.reason),
            "title": format!("{first}{}", rest.to_lowercase()),
            "status": self.status.as_u16(),
            "reason": self.reason,
            "detail": self.detail,
        });
        if let Some(step) = self.next_step {
            body["next_step"] = json!({ "name": step, "route": next_step::route(step) });
        }
        if let Some(id) = &self.request_id {
            body["request_id"] = json!(id);
        }
        if !self.invalid.is_empty() {
            body["invalid"] = json!(self.invalid);
        }
        body
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Problem {
        let details = status.get_error_details();
        let retry_after = details.retry_info().and_then(|info| info.retry_delay);
        // A status without a reason comes from the way and not from a service.
        let reason = details.error_info().map_or("OUTCOME_UNKNOWN", |info| info.reason.as_str());
        let code = match (reason, status.code()) {
            ("OUTCOME_UNKNOWN", _) => StatusCode::GATEWAY_TIMEOUT,
            ("RESOURCE_EXHAUSTED" | "RATE_LIMITED", _) => StatusCode::TOO_MANY_REQUESTS,
            ("PRECONDITION_FAILED", _) => StatusCode::PRECONDITION_FAILED,
            ("BATCH_TOO_LARGE", _) => StatusCode::PAYLOAD_TOO_LARGE,
            ("INVALID_DOCUMENT" | "WINDOW_TOO_FINE", _) => StatusCode::UNPROCESSABLE_ENTITY,
            (_, Code::Unauthenticated) => StatusCode::UNAUTHORIZED,
            (_, Code::PermissionDenied) => StatusCode::FORBIDDEN,
            (_, Code::NotFound) => StatusCode::NOT_FOUND,
            (_, Code::InvalidArgument) => StatusCode::BAD_REQUEST,
            (_, code) if code == Code::Unavailable || retry_after.is_some() => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::CONFLICT,
        };
        let reason = if matches!(reason, "NOT_LEADER" | "WRONG_SHARD") { "UNAVAILABLE" } else { reason };
        let next_step = details.error_info().and_then(|info| NextStep::named(info.metadata.get(META_NEXT_STEP)?));
        Problem {
            next_step,
            retry_after: retry_after.unwrap_or_default(),
            ..Problem::new(code, reason, status.message())
        }
    }
}

impl From<ApiError> for Problem {
    fn from(error: ApiError) -> Problem {
        error.status().into()
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Problem {
        ApiError::from(refusal).into()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let kind = [(header::CONTENT_TYPE, "application/problem+json")];
        let mut response = (self.status, kind, format!("{}\n", self.json())).into_response();
        let headers = response.headers_mut();
        if self.status.is_server_error() || self.status == StatusCode::TOO_MANY_REQUESTS {
            headers.insert(header::RETRY_AFTER, (self.retry_after.as_millis().div_ceil(1_000).max(1) as u64).into());
        }
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}
