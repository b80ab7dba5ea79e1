//! `GET /v1/changes`: states as server-sent events. A topic is a read of the contract that is made again every second
//! and sent when its answer differs, so whoever connects anew needs no history.

use std::sync::Arc;
use std::time::Duration;

use axum::http::request::Parts;
use axum::response::Response;
use prost_reflect::{DynamicMessage, Value};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::task;
use serde_json::json;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;

use super::problem::Problem;
use super::transcode::{event, event_stream};
use super::{body, forward};
use crate::access::caller::{CALLER_WATCHES_MAX, Caller};
use crate::access::check::Gate;
use crate::schema::calls::Call;
use crate::schema::json_in::Faults;
use crate::schema::json_out;

/// Each topic: its word, its call, and the field that stands behind the colon.
const TOPICS: [(&str, &str, Option<&str>); 5] = [
    ("cluster", "Cluster.Status", None),
    ("estimate", "Bills.Estimate", Some("customer")),
    ("usage", "Bills.GetUsage", Some("customer")),
    ("bills", "Bills.List", Some("customer")),
    ("job", "Documents.Job", Some("job")),
];

/// Topics of one stream, and of all streams of a node: each costs a read a second.
const TOPICS_MAX: usize = 16;
pub const WATCHES_MAX: usize = 512;

const INTERVAL: Duration = Duration::from_secs(1);

/// Proxies end a connection that is silent for longer.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// After this a stream ends, so that its reader finds a node anew.
const LIFETIME: Duration = Duration::from_secs(3_600);

struct Topic {
    name: String,
    call: &'static Call,
    request: DynamicMessage,
    /// The event that was sent last.
    latest: String,
}

/// Opens a stream where the caller may read all its topics.
pub async fn open(
    gate: &Arc<Gate>,
    watches: &Arc<Semaphore>,
    caller: Caller,
    parts: &Parts,
) -> Result<Response, Problem> {
    let topics = topics_of(parts)?;
    for topic in &topics {
        gate.admit(&caller, topic.call, &topic.request, None).await?;
    }
    let full = || {
        ApiError::rate_limited(
            format!(
                "this node has reached its limit of {WATCHES_MAX} topics (watched items, such as a customer's \
                 estimate) across all open change streams; try another node"
            ),
            INTERVAL,
        )
    };
    let spent = || {
        let message = format!(
            "{} has reached its limit of {CALLER_WATCHES_MAX} topics (watched items, such as a customer's estimate) \
             across its open change streams on this node; close a stream",
            caller.name()
        );
        ApiError::rate_limited(message, INTERVAL)
    };
    let share = caller.watches().clone().try_acquire_many_owned(topics.len() as u32).map_err(|_| spent())?;
    let permit = watches.clone().try_acquire_many_owned(topics.len() as u32).map_err(|_| full())?;

    let (events, stream) = mpsc::channel(TOPICS_MAX);
    let gate = gate.clone();
    task::spawn(async move {
        tokio::select! {
            () = watch(&gate, &caller, topics, &events) => (),
            () = gate.context.stopping.cancelled() => (),
            () = events.closed() => (),
            () = sleep(LIFETIME) => (),
        }
        drop((gate, permit, share));
        // Whoever does not read any more needs no word.
        let _ = timeout(INTERVAL, events.send(event("again", &json!({})))).await;
    });
    Ok(event_stream(ReceiverStream::new(stream)))
}

/// Ends when the token has, or the reader is gone.
async fn watch(gate: &Gate, caller: &Caller, mut topics: Vec<Topic>, events: &mpsc::Sender<String>) {
    let mut spoke = Instant::now();
    loop {
        for topic in &mut topics {
            let state = match forward::unary(&gate.context, caller, topic.call, &topic.request).await {
                Ok(answer) => event(&topic.name, &json_out::object(&answer).into()),
                Err(status) => {
                    event("problem", &json!({ "topic": topic.name, "problem": Problem::from(status).json() }))
                }
            };
            if caller.check_valid(&gate.context).is_err() {
                return;
            }
            let text = match state == topic.latest {
                true if spoke.elapsed() < SILENCE_MAX => continue,
                true => ": still here\n\n".to_owned(),
                false => state.clone(),
            };
            (topic.latest, spoke) = (state, Instant::now());
            if events.send(text).await.is_err() {
                return;
            }
        }
        sleep(INTERVAL).await;
    }
}

fn topics_of(parts: &Parts) -> Result<Vec<Topic>, Problem> {
    let (mut topics, mut faults) = (Vec::new(), Faults::default());
    for (parameter, value) in body::parameters(parts) {
        if parameter != "of" {
            faults.add_unknown(&parameter, ["of"].into_iter());
            continue;
        }
        for name in value.split(',') {
            match topic(name) {
                Some(topic) => topics.push(topic),
                None => {
                    faults.add("of", "expected cluster, estimate:CUSTOMER, usage:CUSTOMER, bills:CUSTOMER or job:ID")
                }
            }
        }
    }
    if faults.0.is_empty() && !(1..=TOPICS_MAX).contains(&topics.len()) {
        faults.add("of", format!("specify 1 to {TOPICS_MAX} topics"));
    }
    Problem::check(faults).map(|()| topics)
}

fn topic(name: &str) -> Option<Topic> {
    let (word, subject) = name.split_once(':').map_or((name, None), |(word, subject)| (word, Some(subject)));
    let (_, call, field) =
        TOPICS.iter().find(|(own, _, field)| *own == word && field.is_some() == subject.is_some())?;
    let call = Call::named(call);
    let mut request = DynamicMessage::new(call.method.input());
    field
        .zip(subject)
        .inspect(|(field, subject)| request.set_field_by_name(field, Value::String((*subject).to_owned())));
    // The name stands on a line of the stream.
    (!name.contains(char::is_control)).then(|| Topic { name: name.to_owned(), call, request, latest: String::new() })
}
