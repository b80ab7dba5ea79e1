//! Sends items until each has a final verdict. Sending an item again is always safe, because it has an id.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use reckoner_sdk::error::Error;
use reckoner_sdk::retry::Waits;
use serde::Deserialize;
use tokio::time::Instant;

use super::api::{Reply, UsageApi};
use super::decode::{Item, Kind};
use super::record::Rejection;
use crate::output::Out;

/// The node's limits for one request. Its 4 MiB include the text around the items.
const SOURCES_MAX: usize = 64;
const ITEMS_MAX: usize = 10_000;
const BYTES_MAX: usize = (4 << 20) - 1_024;

/// A lasting failure is reported this often.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// Stands for no limit.
const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The final verdicts of a batch.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verdicts {
    pub accepted: u64,
    pub late: u64,
    pub duplicate: u64,
    /// By the index of the item.
    pub rejections: BTreeMap<usize, Rejection>,
}

/// The waits between the attempts of one operation.
pub struct Backoff<'a> {
    waits: Waits,
    warned: Option<Instant>,
    out: &'a Out,
}

impl<'a> Backoff<'a> {
    /// Without `patience`, the attempts never end.
    pub fn new(patience: Option<Duration>, out: &'a Out) -> Backoff<'a> {
        Backoff { waits: Waits::new(Instant::now() + patience.unwrap_or(CENTURY), None), warned: None, out }
    }

    /// Waits for the next attempt, or returns the error if there will be none.
    pub async fn after(&mut self, error: Error) -> Result<(), Error> {
        let Error::Unavailable { retry_after, .. } = &error else { return Err(error) };
        let Some(wait) = self.waits.next(*retry_after) else { return Err(error) };
        if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
            self.out.warn(&format!("retrying: {error}"));
            self.warned = Some(Instant::now());
        }
        tokio::time::sleep(wait).await;
        Ok(())
    }
}

/// The body of a reply with verdicts. It lists only the items that were not simply counted.
#[derive(Deserialize)]
struct Answer {
    counts: BTreeMap<String, u64>,
    events: Vec<AnswerEntry>,
}

#[derive(Deserialize)]
struct AnswerEntry {
    index: usize,
    verdict: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    detail: String,
}

/// The body of a reply that fails a whole request.
#[derive(Deserialize)]
struct Problem {
    reason: String,
    detail: String,
}

/// Sends all items. An error leaves the outcome of any of them open.
pub async fn deliver(
    api: &impl UsageApi,
    items: &[Item],
    patience: Option<Duration>,
    out: &Out,
) -> Result<Verdicts, Error> {
    let mut delivery = Delivery { api, items, patience, out, verdicts: Verdicts::default() };
    // A stack, so that the parts of a split request keep their place in the order.
    let mut stack: Vec<Vec<usize>> = requests(items).into_iter().rev().collect();
    while let Some(mut request) = stack.pop() {
        let mut backoff = Backoff::new(patience, out);
        let parts = loop {
            match delivery.attempt(&mut request).await {
                Ok(parts) => break parts,
                Err(error) => backoff.after(error).await?,
            }
        };
        stack.extend(parts.into_iter().rev());
    }
    Ok(delivery.verdicts)
}

/// Divides the items into requests within the node's limits. Items of one kind keep their order.
fn requests(items: &[Item]) -> Vec<Vec<usize>> {
    let mut requests = Vec::new();
    for kind in [Kind::Event, Kind::Row] {
        let (mut request, mut bytes) = (Vec::new(), 0);
        let (mut sources, mut ids) = (HashSet::new(), HashMap::<_, &str>::new());
        for (at, item) in items.iter().enumerate().filter(|(_, item)| item.kind == kind) {
            // Two customers may use one id, but not in one request. A verdict must not depend on where a batch ends.
            let is_reused = ids.get(&(&item.source, &item.id)).is_some_and(|json| **json != item.json);
            let is_full = request.len() == ITEMS_MAX || bytes + item.json.len() > BYTES_MAX;
            if is_reused || is_full || (sources.len() == SOURCES_MAX && !sources.contains(&item.source)) {
                requests.push(std::mem::take(&mut request));
                (bytes, sources, ids) = Default::default();
            }
            request.push(at);
            bytes += item.json.len() + 1;
            sources.insert(&item.source);
            ids.insert((&item.source, &item.id), item.json.as_str());
        }
        requests.push(request);
    }
    requests.retain(|request| !request.is_empty());
    requests
}

struct Delivery<'a, A> {
    api: &'a A,
    items: &'a [Item],
    patience: Option<Duration>,
    out: &'a Out,
    verdicts: Verdicts,
}

impl<A: UsageApi> Delivery<'_, A> {
    /// Sends a request once. Returns the smaller requests that replace it, if any. After an error, `request` has the
    /// items that are still open.
    async fn attempt(&mut self, request: &mut Vec<usize>) -> Result<Vec<Vec<usize>>, Error> {
        let kind = self.items[request[0]].kind;
        let texts: Vec<&str> = request.iter().map(|at| self.items[*at].json.as_str()).collect();
        let reply = self.api.post(kind, &texts.join(",")).await?;
        if let Ok(answer) = serde_json::from_slice(&reply.body) {
            return self.settle(request, answer, reply.retry_after).map(|()| Vec::new());
        }

        match (reply.status, error_of(&reply)) {
            // A proxy may have a lower limit than the node.
            (413, _) if request.len() > 1 => Ok(request.chunks(request.len().div_ceil(2)).map(Vec::from).collect()),
            (_, Error::Refused { code, detail, .. })
                if kind == Kind::Event && ["FORBIDDEN", "PRODUCER_KIND"].contains(&code.as_str()) =>
            {
                self.reject_source(request, Rejection { reason: code, detail }).await
            }
            // Nothing shows that a record is at fault, so none becomes a dead letter.
            (_, error) => Err(error),
        }
    }

    /// Takes the final verdicts of an answer.
    fn settle(&mut self, request: &mut Vec<usize>, answer: Answer, retry_after: Option<Duration>) -> Result<(), Error> {
        let count = |verdict: &str| answer.counts.get(verdict).copied().unwrap_or(0);
        let is_open = |entry: &AnswerEntry| ["retry", "refused"].contains(&entry.verdict.as_str());
        let open: BTreeMap<usize, AnswerEntry> = (answer.events.into_iter().filter(is_open))
            .filter_map(|entry| Some((*request.get(entry.index)?, entry)))
            .collect();
        let (accepted, late, duplicate) = (count("accepted"), count("late"), count("duplicate"));
        if accepted + late + duplicate + open.len() as u64 != request.len() as u64 {
            return Err(Error::invalid(format!(
                "the node's verdicts {:?} do not account for the {} records that were sent; use the same version of \
                 Reckoner for the consumer and the nodes",
                answer.counts,
                request.len()
            )));
        }
        self.verdicts.accepted += accepted;
        self.verdicts.late += late;
        self.verdicts.duplicate += duplicate;

        // A rejection beside a retry is not final: it may be a correction of the record that has to be retried.
        if let Some(AnswerEntry { reason, detail, .. }) = open.values().find(|entry| entry.verdict == "retry") {
            *request = open.keys().copied().collect();
            return Err(retryable(format!("{reason}: {detail}"), retry_after));
        }
        let rejection = |(at, AnswerEntry { reason, detail, .. })| {
            (
                at,
                Rejection {
                    reason,
                    detail: crate::advice::without_options(&detail, "send times in RFC 3339 and numbers like 1234.5"),
                },
            )
        };
        self.verdicts.rejections.extend(open.into_iter().map(rejection));
        Ok(())
    }

    /// The node fails a whole request for one `source` that it does not take. That source must not stop the others.
    async fn reject_source(&mut self, request: &[usize], rejection: Rejection) -> Result<Vec<Vec<usize>>, Error> {
        // If the caller may not send usage at all, an empty request fails too. It is retried by itself, because the
        // full request could use up a rate limit each time.
        let mut backoff = Backoff::new(self.patience, self.out);
        let check = |reply: Reply| if reply.status == 200 { Ok(()) } else { Err(error_of(&reply)) };
        while let Err(error) = self.api.post(Kind::Event, "").await.and_then(check) {
            backoff.after(error).await?;
        }
        let mut by_source: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        request.iter().for_each(|at| by_source.entry(&self.items[*at].source).or_default().push(*at));
        if by_source.len() > 1 {
            return Ok(by_source.into_values().collect());
        }
        self.verdicts.rejections.extend(request.iter().map(|at| (*at, rejection.clone())));
        Ok(Vec::new())
    }
}

/// Why a whole request failed, and whether another attempt can succeed.
fn error_of(reply: &Reply) -> Error {
    let Problem { reason, detail } = serde_json::from_slice(&reply.body).unwrap_or_else(|_| Problem {
        reason: format!("HTTP {}", reply.status),
        detail: "the response has no verdicts; check that --endpoint names a Reckoner node".to_owned(),
    });
    let heals = reckoner_sdk::error::reason_of(&reason).is_some_and(|reason| reason.heals());
    match heals || matches!(reply.status, 408 | 429 | 500..) {
        true => retryable(format!("{reason}: {detail}"), reply.retry_after),
        false => Error::refused(reason, detail),
    }
}

fn retryable(message: String, retry_after: Option<Duration>) -> Error {
    Error::Unavailable { message, unknown: true, retry_after, redirect: None }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use serde_json::{Value, json};

    use super::*;
    use crate::output::Form;

    /// The requests that are expected, each with the status and body of its reply. Status 0 is a lost connection.
    struct Script(RefCell<Vec<(&'static str, (u16, Value))>>);

    impl UsageApi for Script {
        async fn post(&self, _: Kind, items: &str) -> Result<Reply, Error> {
            let (expected, (status, body)) = self.0.borrow_mut().remove(0);
            assert_eq!(items, expected);
            let reply = Reply { status, retry_after: None, body: body.to_string().into() };
            if status == 0 { Err(Error::unavailable("connection reset")) } else { Ok(reply) }
        }
    }

    /// An event whose text is its id, and whose source is the id's first letter.
    fn event(id: &str) -> Item {
        Item { kind: Kind::Event, source: id[..1].to_owned(), id: id.to_owned(), json: id.to_owned() }
    }

    fn answer(verdicts: &[&str]) -> (u16, Value) {
        let mut counts = BTreeMap::<&str, u32>::new();
        verdicts.iter().for_each(|verdict| *counts.entry(verdict).or_default() += 1);
        let entry = |(index, verdict)| json!({"index": index, "verdict": verdict, "reason": "WHY"});
        let events: Vec<Value> = verdicts.iter().enumerate().map(entry).collect();
        (if verdicts.contains(&"retry") { 503 } else { 200 }, json!({"counts": counts, "events": events}))
    }

    fn problem(status: u16, reason: &str) -> (u16, Value) {
        (status, json!({"reason": reason, "detail": "why"}))
    }

    /// The numbers of accepted and duplicate items, and the indexes of the rejected ones.
    async fn run(script: Vec<(&'static str, (u16, Value))>) -> Result<(u64, u64, Vec<usize>), Error> {
        let items: Vec<Item> = script[0].0.split(',').map(event).collect();
        let script = Script(RefCell::new(script));
        let verdicts = deliver(&script, &items, None, &Out::new(Form::Json)).await;
        assert!(script.0.borrow().is_empty(), "requests were left out");
        verdicts.map(|own| (own.accepted, own.duplicate, own.rejections.into_keys().collect()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_retryable_rejection_is_never_final() {
        let mut script = vec![("a1,a2,a3,a4", answer(&["accepted", "retry", "refused", "refused"]))];
        script.extend((0..100).map(|_| ("a2,a3,a4", answer(&["retry", "refused", "refused"]))));
        let failures = [(0, Value::Null), (502, Value::Null), problem(429, "RATE_LIMITED"), problem(409, "MOVING")];
        script.extend(failures.map(|failure| ("a2,a3,a4", failure)));
        script.push(("a2,a3,a4", answer(&["duplicate", "accepted", "refused"])));
        assert_eq!(run(script).await.unwrap(), (2, 1, vec![3]));
    }

    #[tokio::test]
    async fn a_failed_request_rejects_no_record() {
        let replies = [problem(401, "UNAUTHENTICATED"), problem(400, "INVALID"), (200, Value::Null)];
        for reply in replies.into_iter().chain([answer(&["accepted"]), answer(&["accepted", "unheard-of"])]) {
            assert!(!run(vec![("a1,a2", reply)]).await.unwrap_err().retryable());
        }
        assert!(run(vec![("a1,a2", problem(403, "FORBIDDEN")), ("", problem(403, "FORBIDDEN"))]).await.is_err());
        assert!(run(vec![("a1", problem(413, "BATCH_TOO_LARGE"))]).await.is_err());
    }

    #[tokio::test]
    async fn a_request_that_is_too_large_is_halved_in_order() {
        let script = vec![
            ("a1,a2,a3", (413, Value::Null)),
            ("a1,a2", answer(&["accepted", "refused"])),
            ("a3", answer(&["accepted"])),
        ];
        assert_eq!(run(script).await.unwrap(), (2, 0, vec![1]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_forbidden_source_does_not_stop_the_others() {
        let script = vec![
            ("a1,b1,a2,b2", problem(403, "FORBIDDEN")),
            ("", problem(429, "RATE_LIMITED")),
            ("", answer(&[])),
            ("a1,a2", answer(&["accepted", "accepted"])),
            ("b1,b2", problem(403, "FORBIDDEN")),
            ("", answer(&[])),
        ];
        assert_eq!(run(script).await.unwrap(), (2, 0, vec![1, 3]));
    }

    #[test]
    fn requests_keep_to_the_limits_of_the_node() {
        let sizes = |items: Vec<Item>| requests(&items).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes((0..10_001).map(|n| event(&format!("a{n}"))).collect()), [10_000, 1]);
        assert_eq!(sizes((0..130).map(|n| Item { source: (n / 2).to_string(), ..event("a") }).collect()), [128, 2]);
        assert_eq!(sizes(vec![Item { json: "x".repeat(1 << 20), ..event("a") }; 4]), [3, 1]);
        assert_eq!(sizes(vec![event("a"), event("a"), Item { json: "other".to_owned(), ..event("a") }]), [2, 1]);
        assert_eq!(sizes(vec![event("a"), Item { kind: Kind::Row, ..event("b") }, event("c")]), [2, 1]);
    }
}
