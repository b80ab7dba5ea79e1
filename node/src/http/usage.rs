//! `POST /v1/usage`: rows as `reckoner usage push` reads them, in JSON, JSON lines or CSV.

use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_client::cli::push::PRODUCER;
use reckoner_client::files::usage::{RecordOrRefusal, csv_records, json_record};
use reckoner_shard::usage::record::UsageRecord;
use reckoner_shard::usage::segment::BATCH_RECORDS_MAX;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::body::{self, CSV, JSON, JSON_LINES};
use super::problem::Problem;
use super::verdicts::{BYTES_MAX, Label, Options};
use crate::base::error::ApiError;
use crate::gate::caller::Caller;
use crate::gate::usage;
use crate::routing::context::Context;
use crate::routing::rows::Row;

/// The body as JSON.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    producer: Option<String>,
    epoch: Option<u64>,
    /// Number of the first row.
    sequence: Option<u64>,
    #[serde(borrow)]
    rows: Vec<&'a RawValue>,
}

/// Counts the rows of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let options = Options::of(parts, "producer")?;
    let kind = body::media_type(parts, &[JSON, JSON_LINES, CSV])?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let (envelope, readings) = read(kind, &text).map_err(ApiError::invalid)?;
    usage::admit(caller, readings.len())?;
    let producer = envelope.producer.or(options.producer.clone()).unwrap_or_else(|| PRODUCER.to_owned());

    let (mut labels, mut rows) = (Vec::with_capacity(readings.len()), Vec::with_capacity(readings.len()));
    for (at, reading) in (0..).zip(readings) {
        let (id, record) = match reading {
            Ok(record) if envelope.epoch.is_some() => {
                (record.id.clone(), Ok(UsageRecord { id: String::new(), ..record }))
            }
            Ok(record) => (record.id.clone(), Ok(record)),
            Err((id, refusal)) => (id, Err(refusal)),
        };
        labels.push(Label { id, ignored: Vec::new() });
        rows.push(Row { sequence: envelope.sequence.unwrap_or(0).saturating_add(at), record });
    }
    let (verdicts, positions) = usage::push(context, caller, (&producer, envelope.epoch), rows, text.len()).await?;
    Ok(options.respond(parts, &labels, &verdicts, &positions))
}

/// Reads one row more than a call may have, so that too many are noticed and cost nothing.
fn read<'t>(kind: &str, text: &'t str) -> Result<(Envelope<'t>, Vec<RecordOrRefusal>), String> {
    let most = BATCH_RECORDS_MAX + 1;
    match kind {
        CSV => Ok((Envelope::default(), csv_records(text, most)?)),
        JSON_LINES => {
            let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
            Ok((Envelope::default(), lines.take(most).map(json_record).collect()))
        }
        _ => {
            let like = r#"the request body must have the form {"producer": "web", "rows": [...]}"#;
            let envelope: Envelope = serde_json::from_str(text).map_err(|error| format!("{like}: {error}"))?;
            if envelope.epoch.is_some() != envelope.sequence.is_some() || !text.trim_start().starts_with('{') {
                return Err(format!(
                    "{like}; `epoch` and `sequence` (the number of the first row) must be set together"
                ));
            }
            let readings = envelope.rows.iter().take(most).map(|row| json_record(row.get())).collect();
            Ok((envelope, readings))
        }
    }
}
