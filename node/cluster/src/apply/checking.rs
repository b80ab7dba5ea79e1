//! Helpers that the checks of all kinds of document share.

use reckoner_core::base::problem::{PathPart, Problem, Severity};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;

use crate::routing::context::Context;

/// Problems that are told at once; more would hide the first.
pub(super) const PROBLEMS_MAX: usize = 20;

/// Checking a document may take a second, in which this thread serves others.
pub(super) async fn on_worker<T: Send + 'static>(
    context: &Context,
    check: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    let checked = workers::run(context.workers.as_ref(), check).await;
    checked.map_err(|lost| ApiError::unavailable(lost.to_string()))
}

pub(super) fn unknown(field: &str, message: String, help: &str) -> Problem {
    Problem { path: vec![PathPart::Key(field.into())], message, help: Some(help.to_owned()), severity: Severity::Error }
}
