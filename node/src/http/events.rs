//! `POST /v1/events`: CloudEvents 1.0, structured, in a batch, or binary. `type` is the meter, `subject` the account
//! and `source` the producer; so `source` and `id` together name a record, as CloudEvents says.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::response::Response;
use futures::future::try_join_all;
use percent_encoding::percent_decode_str;
use reckoner_client::directory::RESOLVE_ACCOUNTS_MAX;
use reckoner_client::files::written::{RecordTexts, Value};
use reckoner_client::positions::Positions;
use reckoner_shard::base::id::{AccountId, ProducerId};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{Period, Timestamp};
use reckoner_shard::machine::command::Verdict;
use reckoner_shard::pricing::catalogue::{Catalogue, Meter};
use reckoner_shard::pricing::document::Aggregation;
use reckoner_shard::usage::record::UsageRecord;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::body::{self, JSON, header_of};
use super::problem::Problem;
use super::verdicts::{BYTES_MAX, Label, Options};
use crate::base::error::ApiError;
use crate::base::refused_records::OF_BATCH_MAX;
use crate::gate::caller::Caller;
use crate::gate::usage::{self, unknown_account};
use crate::routing::context::Context;
use crate::routing::rows::{self, Row};

const STRUCTURED: &str = "application/cloudevents+json";
const BATCH: &str = "application/cloudevents-batch+json";

/// The fields of `data` that are no attributes.
const FIELDS: [&str; 6] = ["quantity", "operation", "region", "end", "amount", "corrects"];

/// Sources of one batch: each is a producer, and is pushed by itself.
const SOURCES_MAX: usize = 64;

/// Meters that a refusal names.
const METERS_NAMED: usize = 10;

/// Extensions are passed over, as CloudEvents asks.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Event<'a> {
    #[serde(borrow)]
    specversion: Cow<'a, str>,
    #[serde(borrow)]
    id: Cow<'a, str>,
    #[serde(borrow)]
    source: Cow<'a, str>,
    #[serde(borrow, rename = "type")]
    meter: Cow<'a, str>,
    #[serde(borrow)]
    subject: Cow<'a, str>,
    #[serde(borrow)]
    time: Cow<'a, str>,
    #[serde(borrow)]
    data: Option<Data<'a>>,
    #[serde(borrow)]
    data_base64: Option<&'a RawValue>,
}

/// The members of `data` as they come: a map would let the last of two win in silence.
struct Data<'a>(Vec<(String, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for Data<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Data(Vec::new()))
    }
}

impl<'de: 'a, 'a> Visitor<'de> for Data<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut members: M) -> Result<Self, M::Error> {
        while let Some(member) = members.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// By account: when it belongs to a customer of the caller's, and that customer's newest catalogue.
type Catalogues = BTreeMap<String, Vec<(Period, Option<Arc<Catalogue>>)>>;

/// Counts the events of a request.
pub async fn push(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    let options = Options::of(parts, "strict")?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    let events = read(parts, &text)?;
    usage::admit(caller, events.len())?;
    let catalogues = catalogues_of(context, caller, &events).await?;

    // An event that cannot become a record has its verdict at once; the others are grouped by their producer.
    let (mut labels, mut verdicts) = (Vec::new(), Vec::new());
    let mut by_source: BTreeMap<&str, (Vec<usize>, Vec<Row>)> = BTreeMap::new();
    for (at, event) in events.iter().enumerate() {
        let mut label =
            Label { id: event.as_ref().map(|event| event.id.to_string()).unwrap_or_default(), ..Label::default() };
        let record = event.as_ref().map_err(|why| invalid(why.clone())).and_then(|event| {
            Ok((&*event.source, record_of(event, &catalogues, options.is_strict, &mut label.ignored)?))
        });
        labels.push(label);
        verdicts.push(record.as_ref().err().cloned().map(Verdict::Refused));
        if let Ok((source, record)) = record {
            let (indexes, rows) = by_source.entry(source).or_default();
            indexes.push(at);
            rows.push(Row { sequence: 0, record: Ok(record) });
        }
    }
    if by_source.len() > SOURCES_MAX {
        let detail = format!(
            "the batch of events has {} different `source` values, but the limit is {SOURCES_MAX}; split it into \
             smaller batches",
            by_source.len()
        );
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    by_source.keys().try_for_each(|source| caller.check_producer(source))?;
    verdicts.iter().flatten().for_each(|verdict| context.counts.add_verdicts(verdict, 1));
    note_refusals(context, caller, &events, &verdicts);

    let bytes = text.len() / by_source.len().max(1);
    let pushes = by_source.into_iter().map(|(source, (indexes, rows))| async move {
        usage::push(context, caller, (source, None), rows, bytes).await.map(|pushed| (indexes, pushed))
    });
    let mut positions = Positions::default();
    for (indexes, (own, reached)) in try_join_all(pushes).await? {
        indexes.into_iter().zip(own).for_each(|(at, verdict)| verdicts[at] = Some(verdict));
        reached.into_iter().for_each(|position| positions.raise(position));
    }
    let verdicts: Vec<Verdict> =
        verdicts.into_iter().map(|own| own.expect("each event was refused or pushed")).collect();
    Ok(options.respond(parts, &labels, &verdicts, &positions.to_vec()))
}

/// Keeps the first events that became no record for people to see. Nobody writes under a name that is not his.
fn note_refusals(
    context: &Context,
    caller: &Caller,
    events: &[Result<Event<'_>, String>],
    verdicts: &[Option<Verdict>],
) {
    let refused = events.iter().zip(verdicts).filter_map(|pair| match pair {
        (Ok(event), Some(Verdict::Refused(refusal))) if caller.check_producer(&event.source).is_ok() => {
            Some((event, refusal))
        }
        _ => None,
    });
    for (event, refusal) in refused.take(OF_BATCH_MAX) {
        context.refusals.note(context.clock.now(), &event.source, (&event.id, 1), refusal);
    }
}

/// The events of a request in any of the three modes.
fn read<'t>(parts: &'t Parts, text: &'t str) -> Result<Vec<Result<Event<'t>, String>>, Problem> {
    let event = |json: &'t str| match json.starts_with('{') {
        true => serde_json::from_str(json).map_err(|error| format!("the event is not a valid CloudEvent: {error}")),
        false => Err("the event is not a valid CloudEvent: expected an object".to_owned()),
    };
    // Some SDKs send binary events without a content type; the headers are what no foreign page can send.
    let is_binary = parts.headers.contains_key("ce-specversion");
    let kind = if is_binary { JSON } else { body::media_type(parts, &[STRUCTURED, BATCH, JSON])? };
    if is_binary {
        let header = |name| percent_decode_str(header_of(&parts.headers, name)).decode_utf8_lossy();
        let data = serde_json::from_str(if text.trim().is_empty() { "null" } else { text });
        let data =
            data.map_err(|error| ApiError::invalid(format!("the request body is not a valid JSON object: {error}")))?;
        let (specversion, id, source) = (header("ce-specversion"), header("ce-id"), header("ce-source"));
        let (meter, subject, time) = (header("ce-type"), header("ce-subject"), header("ce-time"));
        return Ok(vec![Ok(Event { specversion, id, source, meter, subject, time, data, data_base64: None })]);
    }
    if kind == STRUCTURED || (kind == JSON && !text.trim_start().starts_with('[')) {
        return Ok(vec![Ok(event(text.trim_start()).map_err(ApiError::invalid)?)]);
    }
    let all: Vec<&RawValue> = serde_json::from_str(text)
        .map_err(|error| ApiError::invalid(format!("the request body is not a valid JSON array: {error}")))?;
    rows::check_count(all.len())?;
    Ok(all.into_iter().map(|raw| event(raw.get())).collect())
}

/// Accounts are looked up afresh: by an older catalogue a new attribute would be ignored, and its price missed.
async fn catalogues_of(
    context: &Context,
    caller: &Caller,
    events: &[Result<Event<'_>, String>],
) -> Result<Catalogues, ApiError> {
    let named: BTreeSet<&str> = events.iter().flatten().map(|event| &*event.subject).collect();
    let named: Vec<String> = named.into_iter().filter(|name| AccountId::new(name).is_ok()).map(str::to_owned).collect();
    let mut catalogues = Catalogues::new();
    for chunk in named.chunks(RESOLVE_ACCOUNTS_MAX) {
        for known in context.client.resolve(chunk.to_vec(), true).await.map_err(ApiError::of_client)?.accounts {
            let mut periods = Vec::new();
            for own in known.memberships.iter().filter(|own| caller.may_see(&own.customer)) {
                let catalogue = match own.catalogue.as_ref().and_then(|version| version.hash[..].try_into().ok()) {
                    Some(hash) => Some(context.client.catalogue(hash).await.map_err(ApiError::of_client)?),
                    None => None,
                };
                let until = Timestamp(own.until_ns.unwrap_or(i64::MAX));
                periods.push((Period { from: Timestamp(own.from_ns), until }, catalogue));
            }
            catalogues.insert(known.account, periods);
        }
    }
    Ok(catalogues)
}

fn record_of(
    event: &Event<'_>,
    catalogues: &Catalogues,
    is_strict: bool,
    ignored: &mut Vec<String>,
) -> Result<UsageRecord, Refusal> {
    let (catalogue, meter) = meter_of(event, catalogues)?;
    let mut data = BTreeMap::new();
    for (name, raw) in event.data.iter().flat_map(|data| &data.0) {
        if FIELDS.contains(&name.as_str()) || meter.takes(name) {
            let value: Value = serde_json::from_str(raw.get())
                .map_err(|_| invalid(format!("{name}: expected a string or a number")))?;
            if data.insert(name.as_str(), value.0).is_some() {
                return Err(invalid(format!("`{name}` appears twice in the event's `data`; include it only once")));
            }
        } else if is_strict {
            return Err(Refusal::new(
                Reason::UnknownAttribute,
                format!("meter {} has no attribute '{name}'; remove the attribute from the event's `data`", meter.id),
            ));
        } else {
            ignored.push(name.clone());
        }
    }

    // What the meter leaves no choice of may be left out.
    let field = |name: &str| data.get(name).map(|value| &**value).filter(|value| !value.is_empty());
    let needs_none = meter.aggregation == Aggregation::Count || meter.of_amount;
    let attributes = data.iter().filter(|(name, value)| !FIELDS.contains(name) && !value.is_empty());
    let texts = RecordTexts {
        id: &event.id,
        account: &event.subject,
        service: &meter.service,
        usage_type: &meter.usage_type,
        operation: field("operation").or(meter.operation.exact().map(|own| &**own)).unwrap_or_default(),
        region: field("region").or(meter.region.exact().map(|own| &**own)).unwrap_or_default(),
        quantity: field("quantity").or(needs_none.then_some("1")).unwrap_or_default(),
        start: &event.time,
        end: field("end").unwrap_or_default(),
        amount: field("amount").unwrap_or_default(),
        corrects: field("corrects").unwrap_or_default(),
        attributes: attributes.map(|(name, value)| (*name, &**value)).collect(),
    };
    let record = texts.checked()?;

    // Another meter of the same service may be the one for this operation or region.
    let none: &[(&str, &str)] = &[];
    let counted = catalogue.meter_of(&record.service, &record.usage_type, &record.operation, &record.region, none);
    if counted.ok().is_none_or(|index| catalogue.meter(index).id != meter.id) {
        let (operation, region) = (meter.operation.as_str(), meter.region.as_str());
        let detail = format!(
            "meter {} counts only operation '{operation}' in region '{region}'; set `operation` and `region` in the \
             event's `data` to match",
            meter.id
        );
        return Err(Refusal::new(Reason::UnknownMeter, detail));
    }
    Ok(record)
}

/// Checks the attributes of CloudEvents, and finds the meter that an event names.
fn meter_of<'c>(event: &Event<'_>, catalogues: &'c Catalogues) -> Result<(&'c Catalogue, &'c Meter), Refusal> {
    let needed = [
        ("id", &event.id),
        ("source", &event.source),
        ("type", &event.meter),
        ("subject", &event.subject),
        ("time", &event.time),
    ];
    let missing: Vec<&str> = needed.iter().filter(|(_, value)| value.is_empty()).map(|(name, _)| *name).collect();
    if !missing.is_empty() || event.specversion != "1.0" {
        let missing = missing.into_iter().chain((event.specversion != "1.0").then_some("specversion 1.0"));
        let missing = missing.collect::<Vec<_>>().join(", ");
        return Err(invalid(format!(
            "the event is missing {missing}; set `type` to the meter and `subject` to the account"
        )));
    }
    if event.data_base64.is_some() {
        return Err(invalid("`data_base64` is not supported; send `data` as a JSON object".to_owned()));
    }
    ProducerId::new(&event.source).map_err(|why| invalid(format!("source: {why}")))?;
    let time = Timestamp::parse(&event.time).map_err(|why| invalid(why.to_string()))?;

    let own = catalogues.get(&*event.subject).into_iter().flatten().find(|(period, _)| period.contains(time));
    let (_, catalogue) = own.ok_or_else(|| unknown_account(&event.subject, time))?;
    let not_yet = || {
        Refusal::new(
            Reason::CatalogueChanging,
            "the customer's catalogue has not reached this node yet; send the event again",
        )
    };
    let catalogue = catalogue.as_deref().ok_or_else(not_yet)?;
    let meter = catalogue.meter_by_id(&event.meter).filter(|index| (index.0 as usize) < catalogue.meters().len());
    let meter = meter.ok_or_else(|| {
        let known: Vec<&str> = catalogue.meters().iter().take(METERS_NAMED).map(|meter| meter.id.as_str()).collect();
        let more = if catalogue.meters().len() > METERS_NAMED { " and others" } else { "" };
        Refusal::new(
            Reason::UnknownMeter,
            format!("unknown meter '{}'; the catalogue's meters are {}{more}", event.meter, known.join(", ")),
        )
    })?;
    Ok((catalogue, catalogue.meter(meter)))
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}
