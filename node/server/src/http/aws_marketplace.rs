//! `POST /v1/aws-marketplace`: `BatchMeterUsage` of the AWS Marketplace Metering Service, so that a seller's existing
//! code needs only another endpoint. The signature is ignored; the session token is a Reckoner token.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures::future::try_join_all;
use reckoner_cluster::peers::{blobs, calls};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::directory;
use reckoner_cluster::routing::rows::{self, Row};
use reckoner_cluster::routing::usage::properties;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{HOUR, SECOND, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::record::{UsageRecord, scaled};
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::calendars::Calendars;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::positions::Positions;
use reckoner_sdk::proto::ListAgreementsRequest;
use reckoner_shard::machine::state::Blobs as _;
use serde_json::json;
use tokio::time::Instant;

use super::aws_request::{self, LICENSE, MeteringRecord, MeteringRequest, exception};
use super::body::{self, header_of};
use super::problem::Problem;
use crate::access::caller::{self, Caller};
use crate::access::usage;

const AMZ_JSON: &str = "application/x-amz-json-1.1";
const TARGET: &str = "AWSMPMeteringService.BatchMeterUsage";
const PRODUCER: &str = "aws-marketplace";
/// The limit of AWS.
const BYTES_MAX: usize = 1 << 20;

/// Sellers' services, each with the newest versions of the catalogues that offer it.
type Products = BTreeMap<String, Vec<Arc<Catalogue>>>;

/// A record, and the start of its hour.
type HourlyRecord = (UsageRecord, Timestamp);

/// The headers as the gate reads them.
pub fn credentials(headers: &HeaderMap) -> HeaderMap {
    let bearer = headers.get("x-amz-security-token").map(|token| [b"Bearer ", token.as_bytes()].concat());
    let bearer = bearer.and_then(|bytes| HeaderValue::from_bytes(&bytes).ok());
    bearer.map(|value| (header::AUTHORIZATION, value)).into_iter().collect()
}

/// An error as the AWS SDKs expect it. They retry throttling and server errors by themselves.
pub fn error_response(problem: Problem) -> Response {
    let (status, kind) = match problem.status {
        _ if problem.reason.ends_with("Exception") => (StatusCode::BAD_REQUEST, problem.reason.as_str()),
        StatusCode::UNAUTHORIZED => (StatusCode::BAD_REQUEST, "UnrecognizedClientException"),
        StatusCode::FORBIDDEN => (StatusCode::BAD_REQUEST, "AccessDeniedException"),
        StatusCode::TOO_MANY_REQUESTS => (StatusCode::BAD_REQUEST, "ThrottlingException"),
        status if status.is_server_error() => (StatusCode::INTERNAL_SERVER_ERROR, "InternalServiceErrorException"),
        _ => (StatusCode::BAD_REQUEST, "ValidationException"),
    };
    let body = json!({ "__type": kind, "message": problem.detail }).to_string();
    (status, [(header::CONTENT_TYPE, AMZ_JSON)], body).into_response()
}

/// Counts the records of a request. Nothing is counted if a field of any record is invalid.
pub async fn meter(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    body::media_type(parts, &[AMZ_JSON])?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    if header_of(&parts.headers, "x-amz-target") != TARGET {
        return Err(exception("UnknownOperationException", "this endpoint supports only BatchMeterUsage"));
    }
    let MeteringRequest { product_code, records: sent } = aws_request::parse(&text)?;
    usage::admit(caller, sent.len())?;
    caller.check_producer(PRODUCER)?;
    let (products, now) = (products_of(context, caller, product_code.as_deref()).await?, caller::now(context));
    let records =
        sent.iter().map(|record| record_of(record, product_of(record, product_code.is_some(), &products)?, now));
    let records = records.collect::<Result<Vec<_>, _>>()?;

    let records = subscribed(context, caller, records).await?;
    let mut positions = Positions::default();
    let verdicts = count(context, caller, (&records, &sent), (text.len(), &mut positions)).await?;

    let (mut verdicts, mut results, mut unprocessed) = (verdicts.into_iter(), Vec::new(), Vec::new());
    for (MeteringRecord { sent, .. }, record) in sent.into_iter().zip(records) {
        match record.and_then(|(record, _)| Some((record.id, verdicts.next()?))) {
            Some((_, Verdict::Refused(refusal))) if refusal.reason.heals() => unprocessed.push(sent),
            Some((_, Verdict::Refused(refusal))) if refusal.reason == Reason::IdReused => {
                results.push(json!({ "UsageRecord": sent, "Status": "DuplicateRecord" }));
            }
            Some((_, Verdict::Refused(refusal))) => return Err(rejection(refusal)),
            Some((id, _)) => results.push(json!({ "UsageRecord": sent, "MeteringRecordId": id, "Status": "Success" })),
            None => results.push(json!({ "UsageRecord": sent, "Status": "CustomerNotSubscribed" })),
        }
    }
    let answer = json!({ "Results": results, "UnprocessedRecords": unprocessed }).to_string();
    Ok(body::respond(parts, StatusCode::OK, AMZ_JSON, answer.into(), &positions.to_vec()))
}

/// Counts each record at the start of its hour, so that only another quantity makes a repeat differ.
async fn count(
    context: &Arc<Context>,
    caller: &Caller,
    (records, sent): (&[Option<HourlyRecord>], &[MeteringRecord]),
    (bytes, positions): (usize, &mut Positions),
) -> Result<Vec<Verdict>, ApiError> {
    let mut send = async |rows: Vec<Row>| {
        let (mut rows, buffer) = rows::list_of(&rows).of(rows::producer_in(PRODUCER)?);
        let counted = usage::count_in(context, caller, (&mut rows, buffer), (bytes, true)).await?;
        counted.positions.into_iter().for_each(|position| positions.raise(position));
        Ok::<_, ApiError>(counted.verdicts)
    };
    let is_archived = properties::are_kept(context);
    let at_hours = records.iter().zip(sent).filter_map(|(record, sent)| {
        let ((record, hour), properties) = (record.as_ref()?, is_archived.then(|| sent.properties()));
        Some(Row::of_record(UsageRecord { start: *hour, ..record.clone() }, properties.unwrap_or_default()))
    });
    let records = Vec::from_iter(records.iter().flatten());
    let mut verdicts = send(at_hours.collect()).await?;

    // Release 0.2.0 counted a record at its exact time. The id is known, so this comparison counts nothing.
    let is_reused = |verdict: &Verdict| matches!(verdict, Verdict::Refused(why) if why.reason == Reason::IdReused);
    let is_doubtful = |at: &usize| is_reused(&verdicts[*at]) && records[*at].0.start != records[*at].1;
    let doubtful = Vec::from_iter((0..records.len()).filter(is_doubtful));
    if !doubtful.is_empty() {
        let again =
            send(doubtful.iter().map(|at| Row::of_record(records[*at].0.clone(), String::new())).collect()).await?;
        doubtful.into_iter().zip(again).for_each(|(at, verdict)| verdicts[at] = verdict);
    }
    Ok(verdicts)
}

fn rejection(refusal: Refusal) -> Problem {
    match refusal.reason {
        Reason::TooEarly | Reason::TooFarAhead => exception("TimestampOutOfBoundsException", refusal.detail),
        Reason::UnknownMeter => exception("InvalidUsageDimensionException", refusal.detail),
        _ => ApiError::invalid(refusal.detail).into(),
    }
}

/// The product that the request names, or else all for which the caller may send usage.
async fn products_of(context: &Arc<Context>, caller: &Caller, code: Option<&str>) -> Result<Products, Problem> {
    let invalid = |message: String| exception("InvalidProductCodeException", message);
    code.map_or(Ok(()), |code| caller.check_service(code, "")).map_err(|refusal| invalid(refusal.detail))?;
    calls::latest_map(context).await?;
    let (state, mut products) = (context.meta.state(), Products::new());
    for name in BTreeSet::from_iter(state.catalogues().iter().map(|row| row.name.as_str())) {
        let Some(hash) = state.catalogue(name).and_then(|row| Hash::try_from(&row.hash[..]).ok()) else { continue };
        if context.catalogues.catalogue(&hash).is_none() {
            blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
        }
        let Some(catalogue) = context.catalogues.catalogue(&hash) else { continue };
        for service in catalogue.sellers_services() {
            if code.map_or_else(|| caller.check_service(service, "").is_ok(), |code| code == service) {
                products.entry(service.to_owned()).or_default().push(catalogue.clone());
            }
        }
    }
    match code.filter(|_| products.is_empty()) {
        Some(code) => {
            Err(invalid(format!("'{code:.128}' is not a seller's service; set ProductCode to the service's id")))
        }
        None => Ok(products),
    }
}

/// The one product that has a meter for the record. Reckoner does not store licences, so a licence cannot choose.
fn product_of<'p>(record: &MeteringRecord, has_code: bool, products: &'p Products) -> Result<&'p str, Problem> {
    let MeteringRecord { dimension, quantity, license, .. } = record;
    if !has_code && license.is_none() {
        let message = "the request has no ProductCode, and a record has no LicenseArn; set one of them";
        return Err(exception("InvalidProductCodeException", message));
    }
    let mut found = products.iter().filter_map(|(service, catalogues)| {
        let meters = catalogues.iter().filter_map(|catalogue| {
            Some(catalogue.meter(catalogue.meter_of::<&str, &str>(service, dimension, "", "", &[]).ok()?))
        });
        let fitting =
            meters.map(|meter| meter.round.map_or_else(|| scaled(*quantity, meter.scale).map(drop), |_| Ok(())));
        Some((service, fitting.reduce(Result::or)?))
    });
    match (found.next(), found.next()) {
        (Some((service, Ok(()))), None) => Ok(service),
        (Some((_, Err(refusal))), None) => {
            Err(ApiError::invalid(format!("QuantityAsDecimal: {}", refusal.detail)).into())
        }
        (Some((one, _)), Some((other, _))) => {
            let message = format!(
                "the LicenseArn can belong to service '{one}' or '{other}', which both have the dimension \
                 '{dimension:.128}'; set ProductCode, or use a token that is restricted to one service"
            );
            Err(exception(LICENSE, message))
        }
        (None, _) => {
            let message = format!("the seller's service has no meter with the usage type '{dimension:.128}'");
            Err(exception("InvalidUsageDimensionException", message))
        }
    }
}

/// `None` if the customer's identifier cannot be that of an account.
fn record_of(sent: &MeteringRecord, product: &str, now: Timestamp) -> Result<Option<UsageRecord>, Problem> {
    let MeteringRecord { timestamp, account, dimension, quantity, license, .. } = sent;

    // A record from the future would use up the id of its hour.
    let start = Timestamp((*timestamp as i64).saturating_mul(SECOND));
    if start < Timestamp::FIRST || start.0 > now.0 + HOUR {
        let message = format!("the Timestamp {timestamp} is before 1970 or in the future; send it in Unix seconds");
        return Err(exception("TimestampOutOfBoundsException", message));
    }
    let mut identity = vec![json!(product), json!(account), json!(dimension), json!(start.0 / HOUR)];
    identity.extend(license.as_ref().map(|arn| json!(arn)));
    let id = blake3::hash(json!(identity).to_string().as_bytes());
    Ok(AccountId::new(account).ok().map(|account| UsageRecord {
        id: format!("{:.32}", id.to_hex()),
        account,
        service: product.to_owned(),
        usage_type: dimension.clone(),
        operation: String::new(),
        region: String::new(),
        quantity: *quantity,
        start,
        end: None,
        attributes: BTreeMap::new(),
        amount: None,
        corrects: None,
        excess: Default::default(),
    }))
}

/// Keeps the records whose customers have an agreement for their service at their time.
async fn subscribed(
    context: &Arc<Context>,
    caller: &Caller,
    records: Vec<Option<UsageRecord>>,
) -> Result<Vec<Option<HourlyRecord>>, ApiError> {
    let accounts: Vec<AccountId> = records.iter().flatten().map(|own| own.account.clone()).collect();
    let memberships = directory::memberships(context, &accounts, true).await?;
    let (mut calendars, may_see) = (Calendars::default(), |customer: &str| caller.may_see(customer));
    calendars.load(&context.client, &accounts, Instant::now(), &may_see).await.map_err(ApiError::of_client)?;
    let calendars = &calendars;
    let memberships: &BTreeMap<_, _> = &accounts.into_iter().zip(memberships).collect();
    let check = |record: Option<UsageRecord>| async move {
        let Some(record) = record else { return Ok(None) };
        let owner = memberships[&record.account].iter().find(|own| own.period.contains(record.start));
        let Some(owner) = owner.filter(|own| caller.may_see(own.root.as_str())) else { return Ok(None) };
        let request = ListAgreementsRequest { customer: owner.root.to_string(), at_ns: Some(record.start.0) };
        let reply = context.client.list_agreements(request).await.map_err(ApiError::of_client)?;

        // An account can join a customer, and a cycle can begin, in the middle of an hour.
        let calendar = calendars.at(&record.account, record.start);
        let cycle = calendar.instants(calendar.cycle_at(record.start));
        let hour = Timestamp(record.start.0 / HOUR * HOUR).max(owner.period.from).max(cycle.from);
        Ok(reply.agreements.iter().any(|own| own.service == record.service).then_some((record, hour)))
    };
    try_join_all(records.into_iter().map(check)).await
}
