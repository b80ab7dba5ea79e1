//! Writes the audit log: a call before it is carried out, its result after, and denials. The metadata group chains
//! these entries. An everyday change to a customer is instead recorded by the log entry that makes it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prost_reflect::{DynamicMessage, MessageDescriptor, ReflectMessage as _};
use reckoner_cluster::background::moves::rebalancer;
use reckoner_cluster::metadata::access_rows::{AccessChange, Change};
use reckoner_cluster::metadata::command::{Command, Outcome};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Form;
use reckoner_sdk::task;
use reckoner_sdk::trust::token::sha256;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::caller::{self, Caller};
use crate::schema::{fields, json_out};

/// An answer waits no longer for its result to be written.
const RESULT_PATIENCE: Duration = Duration::from_secs(1);

/// So often a result is proposed, a second apart: an election is over by then.
const RESULT_TRIES: usize = 5;

/// Refusals that one node writes in a minute; strangers must not flood the log. Metrics count them all.
const REFUSALS_MAX: usize = 10;

/// Of a request, texts are cut to so many characters and lists to so many items; its hash stands for all of it.
const TEXT_MAX: usize = 128;
const ITEMS_MAX: usize = 4;

/// The handlers of these calls pass their one command through `Caller::audited`, or call [`record_in_metadata`].
const CUSTOMER_CALLS: [&str; 12] = [
    "Documents.PutCustomer",
    "Profiles.Create",
    "Bills.ChangeSubscription",
    "Amendments.GrantCredit",
    "Amendments.GrantCoupon",
    "Amendments.EndGrant",
    "Amendments.TopUp",
    "Amendments.SetAutoTopUp",
    "Amendments.StopAutoTopUp",
    "SelfService.BuyCredits",
    "SelfService.ChangePlan",
    "SelfService.AcceptOffer",
];

/// Changes tokens or the audit log, wherever the meta group is led.
pub async fn change(context: &Arc<Context>, change: Change) -> Result<Outcome, ApiError> {
    rebalancer::propose(context, Command::Access(AccessChange { change: Some(change) })).await
}

/// Writes that a call is about to be carried out, and answers the number of the entry.
pub async fn begin(
    context: &Arc<Context>,
    caller: &Caller,
    call: &str,
    request: &DynamicMessage,
    encoded: Option<&[u8]>,
) -> Result<u64, ApiError> {
    begin_with(context, &record_of(caller, call, request, encoded)).await
}

/// Writes a record that was left to the customer's shard, for a call that has failed or that runs as a job.
pub(crate) async fn record_in_metadata(context: &Arc<Context>, caller: &Caller) -> Result<(), ApiError> {
    if let Some((record, members)) = caller.audit_record.as_ref().zip(caller.audit_record()) {
        let entry = begin_with(context, members).await?;
        record.entry.get_or_init(|| entry);
    }
    Ok(())
}

async fn begin_with(context: &Arc<Context>, record: &str) -> Result<u64, ApiError> {
    let written = write(context, record).await.map_err(|error| {
        ApiError::unavailable(format!(
            "the request was not executed because the audit log cannot be written: {}",
            error.words().1
        ))
    });
    Ok(written?.audit_entry)
}

/// Whether the customer's shard records a call when it succeeds.
pub(super) fn is_recorded_by_shard(call: &str) -> bool {
    CUSTOMER_CALLS.contains(&call)
}

/// The members of a call's entry.
pub(super) fn record_of(caller: &Caller, call: &str, request: &DynamicMessage, encoded: Option<&[u8]>) -> String {
    let mut about = json_out::outline(request, ITEMS_MAX);
    remove_private(&mut about, &request.descriptor());
    let about = serde_json::to_string(&shortened(about.into())).expect("a JSON value serializes");
    let hash = hex(&encoded.map_or_else(|| sha256(&prost::Message::encode_to_vec(request)), sha256));
    let (who, from) = (Value::from(caller.name()), caller.from);
    format!(r#""who":{who},"from":"{from}","call":{},"about":{about},"request":"{hash}""#, Value::from(call))
}

fn members(entry: &Value) -> String {
    let object = entry.to_string();
    object[1..object.len() - 1].to_owned()
}

/// Removes private fields at any depth, such as the names in the rows of an import.
fn remove_private(members: &mut Map<String, Value>, message: &MessageDescriptor) {
    for field in fields::of(message) {
        if field.has(Form::Private) {
            members.shift_remove(&field.name);
        } else if let (fields::Shape::Object(inner), Some(value)) = (&field.shape, members.get_mut(&field.name)) {
            let items = if let Value::Array(items) = value { &mut items[..] } else { std::slice::from_mut(value) };
            items.iter_mut().filter_map(Value::as_object_mut).for_each(|item| remove_private(item, inner));
        }
    }
}

/// Writes what came of the call of that entry.
pub async fn end(context: &Arc<Context>, entry: u64, result: &str) {
    end_with_detail(context, entry, result, "").await;
}

/// The same with an explanation, which is left out if it is empty.
pub(super) async fn end_with_detail(context: &Arc<Context>, entry: u64, result: &str, detail: &str) {
    let result = shortened(json!({ "of": entry, "result": result, "detail": detail }));
    let context = Arc::downgrade(context);
    let writing = task::spawn(async move {
        for _ in 0..RESULT_TRIES {
            let Some(context) = context.upgrade().filter(|context| !context.stopping.is_cancelled()) else { return };
            if write(&context, &members(&result)).await.is_ok() {
                return;
            }
            drop(context);
            sleep(Duration::from_secs(1)).await;
        }
    });
    // The task goes on by itself.
    let _ = timeout(RESULT_PATIENCE, writing).await;
}

/// The refusals of this minute that were written.
#[derive(Default)]
pub struct RefusalLog(Mutex<(Option<Instant>, BTreeSet<Attempt>)>);

/// Who was refused, from where, and for which reason.
type Attempt = (String, IpAddr, String);

impl RefusalLog {
    /// Writes the first refusal of a caller, address and reason in a minute. Nobody waits for it.
    pub fn note(&self, context: &Arc<Context>, who: String, from: IpAddr, call: &str, error: &ApiError) {
        let (reason, detail) = error.words();
        let (since, written) = &mut *self.0.lock();
        if since.is_none_or(|since| since.elapsed() >= Duration::from_secs(60)) {
            (*since, *written) = (Some(Instant::now()), BTreeSet::new());
        }
        // Strangers get half of the room, so that they cannot hide what a token tries.
        let room = if who == NOBODY { REFUSALS_MAX / 2 } else { REFUSALS_MAX };
        if written.len() < room && written.insert((who.clone(), from, reason.clone())) {
            let entry =
                shortened(json!({ "who": who, "from": from, "call": call, "result": reason, "detail": detail }));
            let context = context.clone();
            task::spawn(async move { drop(write(&context, &members(&entry)).await) });
        }
    }
}

/// Who a caller is that has not shown it.
pub const NOBODY: &str = "nobody";

async fn write(context: &Arc<Context>, members: &str) -> Result<Outcome, ApiError> {
    let now = caller::now(context).0;
    let at = Timestamp(now - now % 1_000_000);
    change(context, Change::Audit(format!("\"at\":\"{at}\",{members}"))).await
}

fn shortened(value: Value) -> Value {
    match value {
        Value::String(text) if text.len() > TEXT_MAX => text.chars().take(TEXT_MAX).collect::<String>().into(),
        Value::Array(items) => {
            let more =
                items.len().checked_sub(ITEMS_MAX).filter(|more| *more > 0).map(|more| format!("{more} more").into());
            items.into_iter().take(ITEMS_MAX).map(shortened).chain(more).collect()
        }
        Value::Object(mut members) => {
            members.retain(|_, member| {
                *member = shortened(member.take());
                *member != "" && !member.as_array().is_some_and(Vec::is_empty)
            });
            members.into()
        }
        other => other,
    }
}
