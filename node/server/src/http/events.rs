//! `POST /v1/events`: counts CloudEvents as usage.

use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::usage::properties;
use reckoner_core::usage::segment::{BATCH_RECORDS_MAX, PROPERTIES_BYTES_MAX};
use reckoner_intake::event_parts::{self, METERS_MAX};
use reckoner_intake::events::Events;
use reckoner_intake::records::Records as _;
use reckoner_sdk::batch::buffer::RecordBuffer;

use super::problem::Problem;
use super::verdicts::{BYTES_MAX, Options};
use super::{body, cloud_events};
use crate::access::caller::Caller;
use crate::access::usage;

/// Counts the events of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let options = Options::of(parts, "strict")?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let (events, origins) = event_parts::split(cloud_events::read(parts, &text)?, BATCH_RECORDS_MAX);
    usage::admit(caller, events.len())?;

    // Each record of an event with several meters has a copy of its properties.
    let has_copies = !origins.is_empty() && properties::are_kept(context);
    let bytes =
        text.len() + if has_copies { (text.len() * METERS_MAX).min(events.len() * PROPERTIES_BYTES_MAX) } else { 0 };
    let buffer = RecordBuffer::with_capacity(events.len());
    let mut events = Events::new(events, options.is_strict);
    let mut result = usage::count(context, caller, &mut events, buffer, bytes).await?;
    if origins.is_empty() {
        return Ok(options.respond_with(parts, &|at| (events.label(at).1, events.ignored(at)), result));
    }
    let records;
    (records, result.verdicts) =
        event_parts::merge_verdicts(&origins, &result.verdicts).into_iter().unzip::<_, _, Vec<_>, _>();
    let label = |record: usize| (&events.label(record).1[..origins[record].id_bytes], events.ignored(record));
    Ok(options.respond_with(parts, &|at| label(records[at]), result))
}
