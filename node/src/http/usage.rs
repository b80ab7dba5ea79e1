//! `POST /v1/usage`: rows as `reckoner usage push` reads them, in JSON, JSON lines or CSV.

use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_client::cli::push::PRODUCER;
use reckoner_client::files::usage::{RowSink, csv_rows, json_row};
use reckoner_client::intake::records::Records as _;
use reckoner_client::intake::rows::{Envelope, RowList, envelope_of};
use reckoner_shard::usage::record::UsageRecord;
use reckoner_shard::usage::segment::BATCH_RECORDS_MAX;

use super::body::{self, CSV, JSON, JSON_LINES};
use super::problem::Problem;
use super::verdicts::{BYTES_MAX, Label, Options};
use crate::base::error::ApiError;
use crate::gate::caller::Caller;
use crate::gate::usage;
use crate::routing::context::Context;
use crate::routing::rows::{self, Row};

/// Counts the rows of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let options = Options::of(parts, "producer")?;
    let kind = body::media_type(parts, &[JSON, JSON_LINES, CSV])?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let envelope = if kind == JSON { envelope_of(&text).map_err(ApiError::invalid)? } else { Envelope::default() };
    let producer = envelope.producer.as_deref().or(options.producer.as_deref()).unwrap_or(PRODUCER);

    let Some(first) = envelope.sequence else {
        let rows = if kind == JSON { envelope.rows.len() } else { text.lines().take(BATCH_RECORDS_MAX).count() };
        let mut list = RowList::with_capacity(rows.min(BATCH_RECORDS_MAX));
        read(kind, &text, &envelope, &mut |id, row| list.push(id, row))?;
        usage::admit(caller, list.count())?;
        caller.check_producer(producer)?;
        let (mut rows, buffer) = list.of(rows::producer_in(producer)?);
        let result = usage::count(context, caller, &mut rows, buffer, text.len()).await?;
        return Ok(options.respond_with(parts, &|at| (rows.label(at).1, &[]), result));
    };

    // The ids of numbered rows only label their verdicts.
    let (mut labels, mut rows) = (Vec::new(), Vec::new());
    read(kind, &text, &envelope, &mut |id, row| {
        let row = row.and_then(|row| row.record.check().map(|()| row));
        let record = row.map(|row| row.map(|view| UsageRecord { id: String::new(), ..view.to_record() }));
        labels.push(Label { id: id.to_owned(), ignored: Vec::new() });
        rows.push(Row::new(first.saturating_add(rows.len() as u64), record));
    })?;
    usage::admit(caller, rows.len())?;
    let (verdicts, positions) = usage::push(context, caller, (producer, envelope.epoch), rows, text.len()).await?;
    Ok(options.respond(parts, &labels, &verdicts, &positions))
}

/// Reads one row more than a call may have, so that too many are noticed and cost nothing.
fn read(kind: &str, text: &str, envelope: &Envelope<'_>, take: RowSink<'_>) -> Result<(), ApiError> {
    let most = BATCH_RECORDS_MAX + 1;
    match kind {
        CSV => csv_rows(text, most, take).map_err(ApiError::invalid)?,
        JSON_LINES => {
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            lines.take(most).for_each(|line| json_row(line, take));
        }
        _ => envelope.rows.iter().take(most).for_each(|row| json_row(row.get(), take)),
    }
    Ok(())
}
