//! `POST /v1/events`: counts CloudEvents as usage.

use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_intake::events::Events;
use reckoner_intake::records::Records as _;
use reckoner_sdk::batch::buffer::RecordBuffer;

use super::problem::Problem;
use super::verdicts::{BYTES_MAX, Options};
use super::{body, cloud_events};
use crate::gate::caller::Caller;
use crate::gate::usage;
use crate::routing::context::Context;

/// Counts the events of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let options = Options::of(parts, "strict")?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let events = cloud_events::read(parts, &text)?;
    usage::admit(caller, events.len())?;

    let buffer = RecordBuffer::with_capacity(events.len());
    let mut events = Events::new(events, options.is_strict);
    let result = usage::count(context, caller, &mut events, buffer, text.len()).await?;
    Ok(options.respond_with(parts, &|at| (events.label(at).1, events.ignored(at)), result))
}
