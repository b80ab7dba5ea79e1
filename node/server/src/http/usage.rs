//! `POST /v1/usage`: rows as `reckoner usage push` reads them, in JSON, JSON Lines, CSV or a workbook.

use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::rows::{self, Row};
use reckoner_cluster::routing::usage::properties;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_files::rows::json::MemberCheck;
use reckoner_files::rows::mapper::RowMapper;
use reckoner_files::rows::options::ReadOptions;
use reckoner_files::table::decode::table_text;
use reckoner_files::table::options::encoding_named;
use reckoner_files::table::source::Source;
use reckoner_files::usage::{PRODUCER, RowAndPropertiesSink, json_row_and_properties, table_rows_and_properties};
use reckoner_intake::calendars::Calendars;
use reckoner_intake::records::Records as _;
use reckoner_intake::rows::{Envelope, RowList, envelope_of};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::record_text::BareDays;
use tokio::time::Instant;

use super::body::{self, CSV, JSON, JSON_LINES, TSV, XLSX};
use super::problem::Problem;
use super::row_options::with_query_hint;
use super::verdicts::{BYTES_MAX, Label, Options};
use crate::access::caller::Caller;
use crate::access::usage;

/// The rows of a request before they are parsed.
enum RawRows<'b> {
    Json(Vec<&'b str>),
    Table(Source),
}

/// Counts the rows of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let mut options = Options::of(parts, "producer")?;
    options.rows.read.check().map_err(invalid)?;
    options.rows.read.table.is_archived = properties::are_kept(context);
    let kind = body::media_type(parts, &[JSON, JSON_LINES, CSV, TSV, XLSX])?;
    let (text, table) = match kind {
        JSON | JSON_LINES => (body::read(parts, body, BYTES_MAX).await?, None),
        _ => (String::new(), Some(table_of(context, parts, body, &mut options).await?)),
    };
    let envelope = if kind == JSON { envelope_of(&text).map_err(ApiError::invalid)? } else { Envelope::default() };
    let producer = envelope.producer.clone().or(options.producer.take()).unwrap_or_else(|| PRODUCER.to_owned());
    let bytes = table.as_ref().map_or(text.len(), |table| (table.length() as usize).min(BYTES_MAX));

    // One row more than a call may have is read, so that too many are noticed and cost nothing.
    let raw = match table {
        Some(table) => RawRows::Table(table),
        None if kind == JSON => {
            RawRows::Json(envelope.rows.iter().take(BATCH_RECORDS_MAX + 1).map(|row| row.get()).collect())
        }
        None => RawRows::Json(
            text.lines().map(str::trim).filter(|line| !line.is_empty()).take(BATCH_RECORDS_MAX + 1).collect(),
        ),
    };
    let sender = Sender { context, caller, producer: &producer, bytes };
    match (envelope.sequence, options.rows.restate) {
        (Some(_), true) => {
            Err(ApiError::invalid("restated totals have no sequence numbers; remove `epoch` and `sequence`").into())
        }
        (_, false) if options.rows.as_of.is_some() => Err(ApiError::invalid("`as_of` requires `restate=true`").into()),
        (_, false) if options.rows.partial => Err(ApiError::invalid("`partial` requires `restate=true`").into()),
        (None, false) => sender.by_id(parts, options, &raw).await,
        (first, _) => sender.without_ids(parts, options, &raw, envelope.epoch.zip(first)).await,
    }
}

fn invalid(message: String) -> ApiError {
    ApiError::invalid(with_query_hint(message))
}

/// The body as UTF-8 text. Anything that needs converting is left to a worker.
async fn table_of(context: &Context, parts: &Parts, body: Body, options: &mut Options) -> Result<Source, Problem> {
    let (bytes, mut table) = (body::read_bytes(parts, body, BYTES_MAX).await?, options.rows.read.table.clone());
    let is_text = std::str::from_utf8(&bytes).is_ok() && !bytes.starts_with(b"PK");

    // Some clients name a legacy charset whatever they send.
    if !is_text && table.encoding.is_none() {
        table.encoding =
            body::charset(parts).map(encoding_named).transpose().map_err(|why| invalid(format!("charset: {why}")))?;
    }
    let decode = move || {
        let mut notes = Vec::new();
        table_text(Source::of_bytes(bytes.into()), &table, &mut notes).map(|text| (text, notes))
    };
    let decoded = match is_text {
        true => decode(),
        false => workers::run(context.workers.as_ref(), decode)
            .await
            .unwrap_or_else(|_| Err("the table cannot be read".to_owned())),
    };
    let (text, notes) = decoded.map_err(invalid)?;
    options.notes = notes;
    Ok(text)
}

impl RawRows<'_> {
    fn count_hint(&self) -> usize {
        match self {
            RawRows::Json(rows) => rows.len(),
            RawRows::Table(text) => (text.length() as usize / 64).min(BATCH_RECORDS_MAX),
        }
    }

    /// Parses the rows. Returns the columns that were ignored.
    fn read(&self, options: &ReadOptions, take: RowAndPropertiesSink<'_>) -> Result<Vec<String>, ApiError> {
        let count = std::cell::Cell::new(0);
        let take: RowAndPropertiesSink<'_> = &mut |id, row, properties| {
            count.set(count.get() + 1);
            let properties = if options.table.is_archived { properties } else { "" };
            take(id, row.map_err(|own| Refusal { detail: with_query_hint(own.detail), ..own }), properties);
        };
        let rows = match self {
            RawRows::Table(text) => {
                return table_rows_and_properties(text, options, BATCH_RECORDS_MAX + 1, take).map_err(invalid);
            }
            RawRows::Json(rows) => rows,
        };
        rows::check_count(rows.len())?;
        let (mappers, mut members) = (RowMapper::all(options), MemberCheck::new(options));
        for row in rows.iter().take_while(|_| count.get() <= BATCH_RECORDS_MAX) {
            members.look_at(row.as_bytes());
            json_row_and_properties(row, &mappers, take);
        }
        members.finish().map(|()| Vec::new()).map_err(invalid)
    }
}

/// Who sends a request, and its size.
struct Sender<'s> {
    context: &'s Arc<Context>,
    caller: &'s Caller,
    producer: &'s str,
    bytes: usize,
}

impl Sender<'_> {
    async fn by_id(&self, parts: &Parts, mut options: Options, raw: &RawRows<'_>) -> Result<Response, Problem> {
        let mut list = RowList::with_capacity(raw.count_hint());
        let ignored = raw.read(&options.rows.read, &mut |id, row, properties| list.push(id, row, properties))?;
        usage::admit(self.caller, list.count())?;
        self.caller.check_producer(self.producer)?;

        let first = list.valid().next().map(|own| (&own.account, own.values.start));
        self.check_ignored(&mut options, &ignored, first).await?;
        let with_days: Vec<&AccountId> = list.valid().filter(|own| own.days.any()).map(|own| &own.account).collect();
        if !with_days.is_empty() {
            let calendars = self.calendars(with_days).await?;
            list.place_days(&calendars);
        }
        let (mut rows, buffer) = list.of(rows::producer_in(self.producer)?);
        let result = usage::count(self.context, self.caller, &mut rows, buffer, self.bytes).await?;
        Ok(options.respond_with(parts, &|at| (rows.label(at).1, &[]), result))
    }

    /// Rows that are numbered, under an epoch and from a first number, or else restated totals. Their ids only label
    /// the verdicts.
    async fn without_ids(
        &self,
        parts: &Parts,
        mut options: Options,
        raw: &RawRows<'_>,
        numbering: Option<(u64, u64)>,
    ) -> Result<Response, Problem> {
        let (mut labels, mut rows, mut days) = (Vec::new(), Vec::new(), Vec::<BareDays>::new());
        let ignored = raw.read(&options.rows.read, &mut |id, row, properties| {
            let row = row.and_then(|row| row.record.check().map(|()| row));
            days.push(row.as_ref().map(|row| row.record.days).unwrap_or_default());
            let record = row.map(|row| row.map(|view| UsageRecord { id: String::new(), ..view.to_record() }));
            labels.push(Label { id: id.to_owned(), ignored: Vec::new() });
            let sequence = numbering.map_or(0, |(_, first)| first.saturating_add(rows.len() as u64));
            rows.push(Row { properties: properties.to_owned(), ..Row::new(sequence, record) });
        })?;
        usage::admit(self.caller, rows.len())?;

        let first = rows.iter().flat_map(|row| &row.record).next().map(|own| (&own.account, own.start));
        self.check_ignored(&mut options, &ignored, first).await?;
        let with_days = rows.iter().zip(&days).filter(|(_, days)| days.any()).flat_map(|(row, _)| &row.record);
        let with_days = with_days.map(|own| &own.account).collect();
        let calendars = self.calendars(with_days).await?;
        for (row, days) in rows.iter_mut().zip(days) {
            if let Ok(record) = &mut row.record
                && let Err(refusal) = calendars.place_record(record, days)
            {
                row.record = Err(refusal);
            }
        }

        let Sender { context, caller, producer, bytes } = *self;
        let (verdicts, positions) = match numbering {
            Some((epoch, _)) => usage::push(context, caller, (producer, Some(epoch)), rows, bytes).await?,
            None => {
                usage::restate(context, caller, (producer, options.rows.as_of, options.rows.partial), rows, bytes)
                    .await?
            }
        };
        Ok(options.respond(parts, &labels, &verdicts, &positions))
    }

    async fn calendars(&self, accounts: Vec<&AccountId>) -> Result<Calendars, ApiError> {
        let (mut calendars, may_see) = (Calendars::default(), |customer: &str| self.caller.may_see(customer));
        calendars.load(&self.context.client, accounts, Instant::now(), &may_see).await.map_err(ApiError::of_client)?;
        Ok(calendars)
    }

    /// Notes the ignored columns, and rejects the request if a meter needs one and the caller has mapped none.
    async fn check_ignored(
        &self,
        options: &mut Options,
        ignored: &[String],
        first: Option<(&AccountId, Timestamp)>,
    ) -> Result<(), ApiError> {
        let Some(first) = first.filter(|_| !ignored.is_empty()) else { return Ok(()) };
        options.notes.push(format!("these columns were ignored: {}", ignored.join(", ")));
        let may_see = |customer: &str| self.caller.may_see(customer);
        match self.context.client.forgotten_attribute(ignored, first, &may_see).await.map_err(ApiError::of_client)? {
            Some(why) if options.rows.read.columns.is_empty() => return Err(invalid(why)),
            why => options.notes.extend(why),
        }
        Ok(())
    }
}
