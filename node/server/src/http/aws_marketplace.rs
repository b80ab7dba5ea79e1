//! `POST /v1/aws-marketplace`: `BatchMeterUsage` of the AWS Marketplace Metering Service, so that a seller's existing
//! code needs only another endpoint. The signature is ignored; the session token is a Reckoner token.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures::future::try_join_all;
use reckoner_sdk::proto::ListAgreementsRequest;
use reckoner_shard::base::hash::Hash;
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::money::Quantity;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{HOUR, SECOND, Timestamp};
use reckoner_shard::machine::command::Verdict;
use reckoner_shard::machine::state::Blobs as _;
use reckoner_shard::pricing::catalogue::Catalogue;
use reckoner_shard::usage::record::UsageRecord;
use serde::Deserialize;
use serde_json::{Value, json};

use super::body::{self, header_of};
use super::problem::Problem;
use crate::base::error::ApiError;
use crate::gate::caller::{self, Caller};
use crate::gate::usage;
use crate::peers::{blobs, calls};
use crate::routing::context::Context;
use crate::routing::directory;
use crate::routing::rows::{self, Row};

const AMZ_JSON: &str = "application/x-amz-json-1.1";
const TARGET: &str = "AWSMPMeteringService.BatchMeterUsage";
const PRODUCER: &str = "aws-marketplace";
/// The limits of AWS.
const RECORDS_MAX: usize = 25;
const BYTES_MAX: usize = 1 << 20;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MeteringRequest {
    product_code: Option<String>,
    /// The response repeats them as they came.
    usage_records: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MeteringRecord {
    timestamp: f64,
    customer_identifier: Option<String>,
    #[serde(rename = "CustomerAWSAccountId")]
    account_id: Option<String>,
    dimension: String,
    #[serde(default)]
    quantity: u64,
}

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

/// Counts the records of a request. Nothing is counted if its product, a dimension or a time is invalid.
pub async fn meter(context: &Arc<Context>, caller: &Caller, parts: &Parts, body: Body) -> Result<Response, Problem> {
    body::media_type(parts, &[AMZ_JSON])?;
    let text = body::read(parts, body, BYTES_MAX).await?;
    if header_of(&parts.headers, "x-amz-target") != TARGET {
        return Err(exception("UnknownOperationException", "this endpoint supports only BatchMeterUsage"));
    }
    let MeteringRequest { product_code, usage_records: sent } =
        serde_json::from_str(&text).map_err(|error| ApiError::invalid(format!("the request is not valid: {error}")))?;
    if sent.len() > RECORDS_MAX {
        let message = format!("the request has {} records, but the limit is {RECORDS_MAX}; split it", sent.len());
        return Err(ApiError::invalid(message).into());
    }
    usage::admit(caller, sent.len())?;
    caller.check_producer(PRODUCER)?;
    let product = product_code.unwrap_or_default();
    let (catalogues, now) = (catalogues_of(context, caller, &product).await?, caller::now(context));
    let records = sent.iter().map(|own| record_of(own, (&product, &catalogues), now)).collect::<Result<Vec<_>, _>>()?;

    let records = subscribed(context, caller, records).await?;
    let rows: Vec<Row> =
        records.iter().flatten().map(|own| Row { sequence: 0, record: Ok(own.clone()), unless_unique: None }).collect();
    let (mut rows, buffer) = rows::list_of(&rows).of(rows::producer_in(PRODUCER)?);
    let counted = usage::count_in(context, caller, (&mut rows, buffer), (text.len(), true)).await?;

    let (mut verdicts, mut results, mut unprocessed) = (counted.verdicts.into_iter(), Vec::new(), Vec::new());
    for (sent, record) in sent.into_iter().zip(records) {
        match record.and_then(|record| Some((record.id, verdicts.next()?))) {
            Some((_, Verdict::Refused(refusal))) if refusal.reason.heals() => unprocessed.push(sent),
            // The first quantity of an hour counts, whatever a repeat says.
            Some((_, Verdict::Refused(refusal))) if refusal.reason != Reason::IdReused => {
                return Err(rejection(refusal));
            }
            Some((id, _)) => results.push(json!({ "UsageRecord": sent, "MeteringRecordId": id, "Status": "Success" })),
            None => results.push(json!({ "UsageRecord": sent, "Status": "CustomerNotSubscribed" })),
        }
    }
    let answer = json!({ "Results": results, "UnprocessedRecords": unprocessed }).to_string();
    Ok(body::respond(parts, StatusCode::OK, AMZ_JSON, answer.into(), &counted.positions))
}

fn exception(kind: &str, message: impl Into<String>) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, kind, message)
}

fn rejection(refusal: Refusal) -> Problem {
    match refusal.reason {
        Reason::TooEarly | Reason::TooFarAhead => exception("TimestampOutOfBoundsException", refusal.detail),
        Reason::UnknownMeter => exception("InvalidUsageDimensionException", refusal.detail),
        _ => ApiError::invalid(refusal.detail).into(),
    }
}

/// The newest versions of the catalogues in which a seller offers the product.
async fn catalogues_of(context: &Arc<Context>, caller: &Caller, product: &str) -> Result<Vec<Arc<Catalogue>>, Problem> {
    let invalid = |message: String| exception("InvalidProductCodeException", message);
    caller.check_service(product, "").map_err(|refusal| invalid(refusal.detail))?;
    calls::latest_map(context).await?;
    let (state, mut catalogues) = (context.meta.state(), Vec::new());
    for name in BTreeSet::from_iter(state.catalogues().iter().map(|row| row.name.as_str())) {
        let Some(hash) = state.catalogue(name).and_then(|row| Hash::try_from(&row.hash[..]).ok()) else { continue };
        if context.catalogues.catalogue(&hash).is_none() {
            blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
        }
        catalogues.extend(context.catalogues.catalogue(&hash).filter(|own| own.seller_of(product).is_some()));
    }
    if catalogues.is_empty() {
        return Err(invalid(format!(
            "'{product:.128}' is not a seller's service; set ProductCode to the service's id"
        )));
    }
    Ok(catalogues)
}

/// `None` if the customer's identifier cannot be that of an account.
fn record_of(
    sent: &Value,
    (product, catalogues): (&str, &[Arc<Catalogue>]),
    now: Timestamp,
) -> Result<Option<UsageRecord>, Problem> {
    let invalid =
        |why: &dyn std::fmt::Display| Problem::from(ApiError::invalid(format!("a usage record is not valid: {why}")));
    let MeteringRecord { timestamp, customer_identifier, account_id, dimension, quantity } =
        MeteringRecord::deserialize(sent).map_err(|error| invalid(&error))?;
    let account = match (customer_identifier.filter(|own| !own.is_empty()), account_id) {
        (Some(one), Some(other)) if one != other => return Err(invalid(&"it names two different customers")),
        (one, other) => one.or(other).ok_or_else(|| invalid(&"set CustomerIdentifier or CustomerAWSAccountId"))?,
    };
    if !catalogues.iter().any(|own| own.meter_of::<&str, &str>(product, &dimension, "", "", &[]).is_ok()) {
        let message = format!("service '{product}' has no meter with the usage type '{dimension:.128}'");
        return Err(exception("InvalidUsageDimensionException", message));
    }

    // A record from the future would use up the id of its hour.
    let start = Timestamp((timestamp as i64).saturating_mul(SECOND));
    if start < Timestamp::FIRST || start.0 > now.0 + HOUR {
        let message = format!("the Timestamp {timestamp} is before 1970 or in the future; send it in Unix seconds");
        return Err(exception("TimestampOutOfBoundsException", message));
    }
    let id = blake3::hash(json!([product, account, dimension, start.0 / HOUR]).to_string().as_bytes());
    Ok(AccountId::new(&account).ok().map(|account| UsageRecord {
        id: format!("{:.32}", id.to_hex()),
        account,
        service: product.to_owned(),
        usage_type: dimension,
        operation: String::new(),
        region: String::new(),
        quantity: Quantity(i128::from(quantity) * Quantity::ONE.0),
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
) -> Result<Vec<Option<UsageRecord>>, ApiError> {
    let accounts: Vec<AccountId> = records.iter().flatten().map(|own| own.account.clone()).collect();
    let memberships = directory::memberships(context, &accounts, true).await?;
    let memberships: &BTreeMap<_, _> = &accounts.into_iter().zip(memberships).collect();
    let check = |record: Option<UsageRecord>| async move {
        let Some(record) = record else { return Ok(None) };
        let owner = memberships[&record.account].iter().find(|own| own.period.contains(record.start));
        let Some(owner) = owner.filter(|own| caller.may_see(own.root.as_str())) else { return Ok(None) };
        let request = ListAgreementsRequest { customer: owner.root.to_string(), at_ns: Some(record.start.0) };
        let reply = context.client.list_agreements(request).await.map_err(ApiError::of_client)?;
        Ok(reply.agreements.iter().any(|own| own.service == record.service).then_some(record))
    };
    try_join_all(records.into_iter().map(check)).await
}
