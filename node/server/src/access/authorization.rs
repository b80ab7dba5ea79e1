//! Checks an authorization request, finds its customer, and repeats it until a leader answers. gRPC and HTTP both come
//! here.

use std::sync::Arc;
use std::time::Duration;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::usage::intake::{Access, Intake, unknown_account};
use reckoner_cluster::routing::usage::{authorizations, routes};
use reckoner_core::base::id::{AccountId, check_name};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_intake::packing::RoutedRecord;
use reckoner_intake::records::Records;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::batch::buffer::RecordBuffer;
use reckoner_sdk::proto::{AuthorizeReply, AuthorizeRequest, Role};
use reckoner_shard::machine::authorization::call::{
    AuthorizationCall, CALL_RECORDS_MAX, ExpectedRecord, TTL_SECONDS_DEFAULT, TTL_SECONDS_MAX,
};
use tokio::time::{Instant, sleep, timeout_at};

use super::caller::{self, Caller};

/// How long a call waits for a leader or a slot move.
const PATIENCE: Duration = Duration::from_secs(5);

/// Between two attempts.
const RETRY: Duration = Duration::from_millis(20);

/// Authorizes the `records`, which replace the request's rows. `buffer` has the texts of those that were read already,
/// and `bytes` is their size.
pub async fn authorize(
    context: &Arc<Context>,
    caller: &Caller,
    request: &AuthorizeRequest,
    (records, buffer, bytes): (&mut dyn Records, RecordBuffer, usize),
) -> Result<AuthorizeReply, ApiError> {
    check(request, records.count())?;
    let weight = records.count().max(1) as u32;
    caller.take_records(weight)?;
    let _permit = context.admission_of_rows.admit(weight, bytes, None)?;

    let (mut obstacle, mut is_fresh) = ("the customer's shard did not answer".to_owned(), false);
    let attempts = async {
        loop {
            let answer = match call_of(context, caller, request, (records, buffer.clone()), is_fresh).await {
                Ok(call) => authorizations::send(context, call).await.map_err(ApiError::from),
                Err(error) => Err(error),
            };
            match answer {
                // A cached route may name a former customer.
                Err(ApiError::Refused(Refusal {
                    reason: Reason::UnknownAccount | Reason::UnknownCustomer, ..
                })) if !is_fresh => is_fresh = true,
                Err(error) if is_temporary(&error) && !context.stopping.is_cancelled() => {
                    obstacle = error.words().1;
                    sleep(RETRY).await;
                }
                answer => return answer,
            }
        }
    };
    let reply = timeout_at(Instant::now() + PATIENCE, attempts).await.map_err(|_| ApiError::Unknown {
        message: format!(
            "there was no decision within {PATIENCE:?} ({obstacle}); repeat the call with the same events"
        ),
    })??;
    context.counts.authorizations.with_label_values(&[reply.reason.as_deref().unwrap_or("allowed")]).inc();
    Ok(reply)
}

fn is_temporary(error: &ApiError) -> bool {
    match error {
        ApiError::Refused(refusal) => refusal.reason.heals(),
        _ => !matches!(error, ApiError::Invalid { .. } | ApiError::Denied { .. }),
    }
}

fn check(request: &AuthorizeRequest, records: usize) -> Result<(), ApiError> {
    if records > CALL_RECORDS_MAX {
        let detail = format!("the call has {records} events, but the limit is {CALL_RECORDS_MAX}; split it");
        return Err(Refusal::new(Reason::BatchTooLarge, detail).into());
    }
    let mistake = match (records, request.account.is_empty(), request.ttl) {
        (0, true, _) => "the call has no events; send the events that you expect, or set `account` to check a feature",
        (0, false, _) if request.count => "there are no events to count; send some, or remove `count`",
        (1.., false, _) => "events name their own account; remove `account`",
        (.., Some(_)) if request.count => "counted usage does not expire; remove `ttl` or `count`",
        (.., Some(ttl)) if !(1..=TTL_SECONDS_MAX).contains(&ttl) => "`ttl` must be from 1 to 3600 seconds",
        _ if request.feature.is_empty() => return Ok(()),
        _ => return check_name("feature", &request.feature).map_err(|error| ApiError::invalid(error.to_string())),
    };
    Err(ApiError::invalid(mistake))
}

async fn call_of(
    context: &Arc<Context>,
    caller: &Caller,
    request: &AuthorizeRequest,
    (records, buffer): (&mut dyn Records, RecordBuffer),
    is_fresh: bool,
) -> Result<AuthorizationCall, ApiError> {
    let may_see = |customer: &str| caller.may_see(customer);
    let customers = (caller.is_confined() || is_fresh).then_some(&may_see as _);
    let access = Access { customers, producers: &|_| true, services: None };
    let share = Intake::prepare(context, records, buffer, access).await?.all_or_nothing()?;

    let mut records: Vec<ExpectedRecord> = Vec::with_capacity(share.records.len());
    for RoutedRecord { scale, quantity, producer, record, .. } in share.records {
        caller.check_producer(producer.as_str())?;
        let (id, dimensions) = (share.buffer.id(&record).to_owned(), share.buffer.dimensions(&record).clone());
        if !share.buffer.corrects(&record).is_empty() {
            return Err(ApiError::invalid(format!("event '{id}' is a correction; report it without authorization")));
        }
        if records.iter().any(|earlier| earlier.id == id && earlier.producer == producer) {
            return Err(ApiError::invalid(format!("two events have the id '{id}'; give each its own id")));
        }
        let (start, end, amount) =
            (record.values.start, record.values.end, record.values.amount.map(|amount| amount.0));
        let properties = if request.count { share.buffer.properties(record.properties) } else { "" };
        records.push(ExpectedRecord {
            producer,
            id,
            account: record.account,
            dimensions,
            quantity,
            scale,
            start,
            end,
            amount,
            properties: properties.to_owned(),
        });
    }

    // The intake has just refreshed the routes of records where that is needed.
    let (account, time, is_fresh) = match records.first() {
        Some(record) => (record.account.clone(), record.start, false),
        None => {
            let account = AccountId::new(&request.account).map_err(|error| ApiError::invalid(error.to_string()))?;
            (account, caller::now(context), is_fresh)
        }
    };
    let customer = customer_of(context, caller, (&account, time), is_fresh).await?;
    for record in records.iter().filter(|record| record.account != account) {
        if customer_of(context, caller, (&record.account, record.start), false).await? != customer {
            return Err(ApiError::invalid("the events belong to different customers; make one call for each"));
        }
    }
    let reads = [Role::Reader, Role::Billing, Role::Auditor];
    Ok(AuthorizationCall {
        customer,
        account,
        records,
        feature: Some(request.feature.clone()).filter(|feature| !feature.is_empty()),
        ttl_seconds: (!request.count).then(|| request.ttl.unwrap_or(TTL_SECONDS_DEFAULT)),
        is_dry_run: request.dry_run,
        wants_balances: caller.grant().roles().any(|role| reads.contains(&role)),
    })
}

async fn customer_of(
    context: &Arc<Context>,
    caller: &Caller,
    (account, time): (&AccountId, Timestamp),
    is_fresh: bool,
) -> Result<AccountId, ApiError> {
    let route = routes::look_up(context, &[account.as_str()], is_fresh).await?.pop().flatten();
    let mut destinations = route.iter().flat_map(|route| route.destinations());
    let found = destinations
        .find(|destination| destination.period.contains(time) && caller.may_see(destination.customer.as_str()));
    Ok(found.ok_or_else(|| unknown_account(account.as_str(), time))?.customer.clone())
}
