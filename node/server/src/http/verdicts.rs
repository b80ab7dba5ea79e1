//! The answer to usage: a verdict for each record, and the worst of them as the status. Whoever looks at nothing but
//! the status loses nothing.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;
use reckoner_cluster::routing::usage::intake::IntakeResult;
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::unpriced::UnpricedKind;
use reckoner_sdk::proto::Position;
use serde::Serialize;

use super::body::{self, JSON};
use super::problem::Problem;
use super::row_options::{self, RowOptions};
use crate::schema::json_in::Faults;

/// Bytes of usage in one call, unpacked.
pub const BYTES_MAX: usize = 4 << 20;

/// What the query says.
#[derive(Default)]
pub struct Options {
    only_problems: bool,
    is_always_ok: bool,
    pub is_strict: bool,
    pub producer: Option<String>,
    pub(super) rows: RowOptions,
    /// What the reader has skipped or assumed, for the response.
    pub(super) notes: Vec<String>,
}

/// What is told of a record beside its verdict.
#[derive(Default)]
pub struct Label {
    pub id: String,
    /// Fields of an event that its meter does not keep.
    pub ignored: Vec<String>,
}

#[derive(Serialize)]
struct Answer<'a> {
    counts: BTreeMap<&'static str, u32>,
    events: Vec<Entry<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unpriced: Vec<UnpricedKind>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    notes: &'a [String],
}

#[derive(Serialize)]
struct Entry<'a> {
    index: usize,
    id: &'a str,
    verdict: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<&'a str>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    ignored: &'a [String],
}

impl Options {
    /// `own` is the parameter that only this path has.
    pub fn of(parts: &Parts, own: &str) -> Result<Options, Problem> {
        let (mut options, mut faults) = (Options::default(), Faults::default());
        let of_rows = if own == "producer" { &row_options::NAMES[..] } else { &[] };
        for (name, value) in body::parameters(parts) {
            match (name.as_str(), value.as_str()) {
                ("verdicts", "all" | "problems") => options.only_problems = value == "problems",
                ("verdicts", _) => faults.add(&name, "expected all or problems"),
                ("status", "200") => options.is_always_ok = true,
                ("status", _) => faults.add(&name, "expected 200"),
                _ if of_rows.contains(&&*name) => {
                    options.rows.set(&name, &value).unwrap_or_else(|why| faults.add(&name, why))
                }
                _ if name != own => {
                    faults.add_unknown(&name, ["verdicts", "status", own].iter().chain(of_rows).copied())
                }
                ("strict", "true" | "false") => options.is_strict = value == "true",
                ("strict", _) => faults.add(&name, "expected true or false"),
                _ => options.producer = Some(value),
            }
        }
        Problem::check(faults).map(|()| options)
    }

    /// The answer for these records.
    pub fn respond(&self, parts: &Parts, labels: &[Label], verdicts: &[Verdict], positions: &[Position]) -> Response {
        let result = IntakeResult { verdicts: verdicts.to_vec(), positions: positions.to_vec(), unpriced: Vec::new() };
        self.respond_with(parts, &|at| (&labels[at].id, &labels[at].ignored), result)
    }

    /// The same, where `label` gives the id and the ignored fields of the record at a position.
    pub fn respond_with<'l>(
        &self,
        parts: &Parts,
        label: &dyn Fn(usize) -> (&'l str, &'l [String]),
        IntakeResult { verdicts, positions, unpriced }: IntakeResult,
    ) -> Response {
        let unpriced = unpriced.into_iter().map(UnpricedKind::from).collect();
        let mut answer = Answer { counts: BTreeMap::new(), events: Vec::new(), unpriced, notes: &self.notes };
        for equal in verdicts.chunk_by(|one, next| one == next) {
            *answer.counts.entry(equal[0].word()).or_default() += equal.len() as u32;
        }
        for (index, verdict) in verdicts.iter().enumerate() {
            let (id, ignored) = label(index);
            let refusal = if let Verdict::Refused(refusal) = verdict { Some(refusal) } else { None };
            if refusal.is_some() || !ignored.is_empty() || !self.only_problems {
                let (reason, detail) = refusal.map(|refusal| (refusal.reason.code(), refusal.detail.as_str())).unzip();
                answer.events.push(Entry { index, id, verdict: verdict.word(), reason, detail, ignored });
            }
        }

        // What must be sent again wins over what needs a look: only that can still be lost.
        let status = match (answer.counts.contains_key("retry"), answer.counts.contains_key("refused")) {
            (true, _) => StatusCode::SERVICE_UNAVAILABLE,
            (false, true) if !self.is_always_ok => StatusCode::UNPROCESSABLE_ENTITY,
            (false, _) => StatusCode::OK,
        };
        let mut json = serde_json::to_vec(&answer).expect("it is plain data");
        json.push(b'\n');
        body::respond(parts, status, JSON, json, &positions)
    }
}
