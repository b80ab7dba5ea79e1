//! The result of `usage push`: totals, rejected lines, and what to do next.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::ProducerId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::usage::series::Dimensions;
use reckoner_intake::unpriced::{UNPRICED_LISTED, UnpricedKind};
use reckoner_sdk::batch::gather::Totals;
use reckoner_sdk::error::Error;
use serde::Serialize;

use super::problems::{PROBLEMS_LISTED, Problem, Problems};
use super::survey::KnownBy;
use crate::Exit;
use crate::output::Out;

/// The JSON output of `usage push`.
#[derive(Serialize)]
struct PushReport {
    file: String,
    producer: String,
    /// id, content, line or period.
    known_by: &'static str,
    /// Present if records are known by their lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    /// Records that were read.
    records: u64,
    accepted: u64,
    late: u64,
    duplicate: u64,
    refused: u64,
    /// Lines that are no records.
    unreadable: u64,
    /// By line; at most 10,000.
    problems: Vec<Problem>,
    /// The first few kinds of usage that no SKU matches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unpriced: Vec<UnpricedKind>,
    /// Why the file was not read to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    stopped: Option<String>,
}

/// The progress of a push.
pub(super) struct PushOutcome {
    pub producer: ProducerId,
    pub known_by: KnownBy,
    pub epoch: Option<u64>,
    pub records: u64,
    pub unreadable: u64,
    pub totals: Totals,
    pub problems: Problems,
    pub unpriced: BTreeSet<Arc<Dimensions>>,
    pub stopped: Option<Error>,
    is_withheld: bool,
}

impl PushOutcome {
    pub fn new(producer: ProducerId, known_by: KnownBy) -> PushOutcome {
        let (epoch, records, unreadable, totals, unpriced, stopped, is_withheld) = Default::default();
        let problems = Problems::new(PROBLEMS_LISTED);
        PushOutcome { producer, known_by, epoch, records, unreadable, totals, problems, unpriced, stopped, is_withheld }
    }

    /// Notes that nothing is sent, because the file must be repaired first.
    pub fn withhold(&mut self, problems: Problems, stopped: Option<Error>) {
        (self.unreadable, self.problems, self.stopped, self.is_withheld) = (problems.count(), problems, stopped, true);
    }

    /// Prints the result. `broken` is the failure that ended the push early, if any.
    pub fn report(self, file: &str, broken: Option<&Error>, out: &Out) -> Exit {
        let advice = self.advice(broken);
        let PushOutcome { producer, known_by, epoch, records, unreadable, totals, problems, unpriced, stopped, .. } =
            self;
        problems.tell(out);
        stopped.iter().for_each(|error| out.error(error));
        let unpriced: Vec<UnpricedKind> =
            unpriced.iter().take(UNPRICED_LISTED).map(|own| (**own).clone().into()).collect();
        warn_of_unpriced(&unpriced, out);
        let is_good = problems.count() == 0 && stopped.is_none();

        // The totals are printed even if the push stopped early.
        if out.is_json() {
            out.json(&PushReport {
                file: file.to_owned(),
                producer: producer.to_string(),
                known_by: match known_by {
                    KnownBy::Id => "id",
                    KnownBy::Content => "content",
                    KnownBy::Line => "line",
                    KnownBy::Period => "period",
                },
                epoch,
                records,
                accepted: totals.accepted,
                late: totals.late,
                duplicate: totals.duplicate,
                refused: totals.refused,
                unreadable,
                problems: problems.into_list(),
                unpriced,
                stopped: broken.or(stopped.as_ref()).map(ToString::to_string),
            });
        } else {
            let row = [records, totals.accepted, totals.late, totals.duplicate, totals.refused, unreadable];
            let header = ["records", "accepted", "late", "duplicate", "rejected", "unreadable"];
            out.table(&header, &[0, 1, 2, 3, 4, 5], vec![row.iter().map(u64::to_string).collect()]);
        }

        // The last lines tell the user what the totals mean and what to do next.
        if is_good && records > 0 && totals.duplicate == records {
            out.say(&format!("all {records} records are duplicates that were already counted; nothing changed"));
        }
        advice.iter().for_each(|advice| out.say(advice));
        if !is_good {
            return Exit::Failed;
        }
        if broken.is_none() {
            out.next("reckoner accounts list\n      then: reckoner bills estimate --customer ACCOUNT --cycle CYCLE");
        }
        Exit::Ok
    }

    /// The next step that makes each record of the file count once.
    fn advice(&self, broken: Option<&Error>) -> Option<&'static str> {
        if self.is_withheld {
            return Some("nothing was sent; fix the reported lines and push the file again");
        }
        if broken.and_then(Error::reason) == Some(Reason::ProducerKind) {
            return Some("push the file with a different --producer name");
        }
        // These rejections name their own next step.
        if matches!(broken.and_then(Error::reason), Some(Reason::ProducerMismatch | Reason::VersionConflict)) {
            return None;
        }
        if broken.is_some_and(|error| !error.retryable()) {
            return Some("fix that error and push the same file again; records that were already counted are skipped");
        }
        if broken.is_some() {
            return Some(
                "the push was interrupted; push the same file again without editing it. Records that were already counted \
             are skipped",
            );
        }
        if self.known_by == KnownBy::Line && self.totals.refused > 0 {
            return Some(
                "do not edit this file. If the rejected lines are correct, fix the cause with 'reckoner apply' and push \
             the same file again; records that were already counted are skipped. If the lines are wrong, copy only \
             those lines to a new file, correct them, and push the new file without reusing the --producer name",
            );
        }
        if self.problems.has(&Reason::IdTooOld.code()) {
            return Some(
                "ID_TOO_OLD: these records are too old for the cluster to check whether they were already counted. If they \
             were not counted, copy them to a separate file and push it once with --by-line",
            );
        }
        if self.known_by == KnownBy::Content && self.totals.refused > 0 {
            return Some("fix the rejected lines or their cause, and push the file again; counted records are skipped");
        }
        self.stopped
            .is_some()
            .then_some("the records before the truncated line were processed; push the file again when it is complete")
    }
}

pub(super) fn warn_of_unpriced(unpriced: &[UnpricedKind], out: &Out) {
    for usage in unpriced {
        out.warn(&format!("unpriced usage: no SKU matches {usage}; add a SKU to the catalogue, or it is not charged"));
    }
}
