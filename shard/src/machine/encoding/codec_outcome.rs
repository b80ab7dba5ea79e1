//! Encodes and decodes the outcome of a log entry.

use prost::Message;

use super::wire::{self, command_outcome::Kind as OutcomeKind};
use super::wire_values::{file_from_wire, file_to_wire, refusal_from_wire, refusal_to_wire, slot};
use crate::base::formats;
use crate::base::refusal::Refusal;
use crate::base::time::Timestamp;
use crate::machine::command::{BatchVerdict, CommandOutcome, Done, Outcome, SegmentVerdict, Verdict, VerdictRange};

/// The outcome of an entry as bytes: a batch that was accepted wholly takes a few.
pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    let kind = match outcome {
        Outcome::Usage(verdict) => wire::outcome::Kind::Usage(wire::BatchVerdict {
            refused: verdict.refused.as_ref().map(refusal_to_wire),
            slot_epoch: verdict.slot_epoch,
            segments: verdict.segments.iter().map(segment_to_wire).collect(),
        }),
        Outcome::Commands(outcomes) => wire::outcome::Kind::Commands(wire::CommandOutcomes {
            outcomes: outcomes.iter().map(outcome_to_wire).collect(),
        }),
    };
    let message = wire::Outcome { kind: Some(kind) };
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(formats::ENTRY.newest as u8);
    message.encode(&mut bytes).expect("a vector takes any number of bytes");
    bytes
}

/// The inverse of [`encode_outcome`]; the error says what is wrong with the bytes.
pub fn decode_outcome(bytes: &[u8]) -> Result<Outcome, String> {
    let Some((_, body)) = bytes.split_first().filter(|(format, _)| formats::ENTRY.reads(**format)) else {
        return Err(format!("the result of a log entry ({} bytes) is not in format {}", bytes.len(), formats::ENTRY));
    };
    let message = wire::Outcome::decode(body).map_err(|error| error.to_string())?;
    Ok(match message.kind.ok_or("the result of a log entry has an unknown kind")? {
        wire::outcome::Kind::Usage(verdict) => Outcome::Usage(BatchVerdict {
            refused: verdict.refused.map(refusal_from_wire).transpose()?,
            slot_epoch: verdict.slot_epoch,
            segments: verdict.segments.into_iter().map(segment_from_wire).collect::<Result<_, _>>()?,
        }),
        wire::outcome::Kind::Commands(outcomes) => {
            Outcome::Commands(outcomes.outcomes.into_iter().map(outcome_from_wire).collect::<Result<_, _>>()?)
        }
    })
}

fn outcome_to_wire(outcome: &CommandOutcome) -> wire::CommandOutcome {
    let kind = match outcome {
        CommandOutcome::Refused(refusal) => OutcomeKind::Refused(refusal_to_wire(refusal)),
        CommandOutcome::Done(Done::Unchanged) => OutcomeKind::Unchanged(wire::Empty {}),
        CommandOutcome::Done(Done::Count(count)) => OutcomeKind::Count(*count),
        CommandOutcome::Done(Done::Bought) => OutcomeKind::Bought(wire::Empty {}),
        CommandOutcome::Done(Done::ToppedUp(grant)) => {
            OutcomeKind::ToppedUp(serde_json::to_vec(grant).expect("a summary serializes"))
        }
        CommandOutcome::Done(Done::Changed) => OutcomeKind::Changed(wire::Empty {}),
        CommandOutcome::Done(Done::Producer { epoch, file }) => {
            OutcomeKind::Producer(wire::ProducerOpened { epoch: *epoch, file: file.as_ref().map(file_to_wire) })
        }
        CommandOutcome::Done(Done::Cut { index, at, ended_grace }) => {
            OutcomeKind::Cut(wire::CutDone { index: *index, at: at.0, ended_grace: *ended_grace })
        }
        CommandOutcome::Done(Done::Enrolled { same, refused }) => {
            OutcomeKind::Enrolled(verdicts_to_wire(same, refused))
        }
        CommandOutcome::Done(Done::Cuts(refused)) => OutcomeKind::Cuts(verdicts_to_wire(&[], refused)),
        CommandOutcome::Done(Done::Authorized(refused)) => OutcomeKind::Authorized(verdicts_to_wire(&[], refused)),
    };
    wire::CommandOutcome { kind: Some(kind) }
}

fn outcome_from_wire(outcome: wire::CommandOutcome) -> Result<CommandOutcome, String> {
    Ok(CommandOutcome::Done(match outcome.kind.ok_or("the result of a command has an unknown kind")? {
        OutcomeKind::Refused(refusal) => return Ok(CommandOutcome::Refused(refusal_from_wire(refusal)?)),
        OutcomeKind::Unchanged(_) => Done::Unchanged,
        OutcomeKind::Count(count) => Done::Count(count),
        OutcomeKind::Bought(_) => Done::Bought,
        OutcomeKind::ToppedUp(json) => {
            Done::ToppedUp(serde_json::from_slice(&json).map_err(|error| error.to_string())?)
        }
        OutcomeKind::Changed(_) => Done::Changed,
        OutcomeKind::Producer(opened) => {
            Done::Producer { epoch: opened.epoch, file: opened.file.as_ref().map(file_from_wire).transpose()? }
        }
        OutcomeKind::Cut(cut) => Done::Cut { index: cut.index, at: Timestamp(cut.at), ended_grace: cut.ended_grace },
        OutcomeKind::Enrolled(verdicts) => {
            Done::Enrolled { same: verdicts.same.clone(), refused: refusals_from_wire(verdicts)? }
        }
        OutcomeKind::Cuts(verdicts) => Done::Cuts(refusals_from_wire(verdicts)?),
        OutcomeKind::Authorized(verdicts) => Done::Authorized(refusals_from_wire(verdicts)?),
    }))
}

fn verdicts_to_wire(same: &[u32], refused: &[(u32, Refusal)]) -> wire::EnrolmentVerdicts {
    let (refused, refusals) = refused.iter().map(|(at, refusal)| (*at, refusal_to_wire(refusal))).unzip();
    wire::EnrolmentVerdicts { same: same.to_vec(), refused, refusals }
}

fn refusals_from_wire(verdicts: wire::EnrolmentVerdicts) -> Result<Vec<(u32, Refusal)>, String> {
    verdicts
        .refused
        .into_iter()
        .zip(verdicts.refusals)
        .map(|(at, refusal)| Ok((at, refusal_from_wire(refusal)?)))
        .collect()
}

fn segment_to_wire(verdict: &SegmentVerdict) -> wire::SegmentVerdict {
    let mut refusals: Vec<&Refusal> = Vec::new();
    let ranges = verdict
        .ranges
        .iter()
        .map(|range| wire::VerdictRange {
            count: range.count,
            verdict: match &range.verdict {
                Verdict::Accepted { late } => u32::from(*late),
                Verdict::Duplicate => 2,
                Verdict::Refused(refusal) => {
                    // Refusals differ rarely within a segment, and the latest is the likeliest to come again.
                    let known = refusals.iter().rev().take(16).position(|known| *known == refusal);
                    let index = known.map(|back| refusals.len() - 1 - back).unwrap_or_else(|| {
                        refusals.push(refusal);
                        refusals.len() - 1
                    });
                    index as u32 + 3
                }
            },
        })
        .collect();
    let mut next = 0;
    let series = verdict.series.iter().map(|number| {
        let step = i64::from(*number) - next;
        next = i64::from(*number) + 1;
        step
    });
    wire::SegmentVerdict {
        at: verdict.at,
        slot: verdict.slot.0.into(),
        slot_epoch: verdict.slot_epoch,
        generation: verdict.generation,
        series: series.collect(),
        whole: verdict.whole.as_ref().map(refusal_to_wire),
        ranges,
        refusals: refusals.into_iter().map(refusal_to_wire).collect(),
    }
}

fn segment_from_wire(verdict: wire::SegmentVerdict) -> Result<SegmentVerdict, String> {
    let refusals: Vec<Refusal> = verdict.refusals.into_iter().map(refusal_from_wire).collect::<Result<_, _>>()?;
    let mut first = 0u32;
    let mut ranges = Vec::with_capacity(verdict.ranges.len());
    for range in &verdict.ranges {
        let verdict = match range.verdict {
            0 => Verdict::Accepted { late: false },
            1 => Verdict::Accepted { late: true },
            2 => Verdict::Duplicate,
            index => Verdict::Refused(
                refusals.get(index as usize - 3).ok_or("an ingest result has no rejection reason")?.clone(),
            ),
        };
        ranges.push(VerdictRange { first, count: range.count, verdict });
        first = first.checked_add(range.count).ok_or("an ingest result covers too many records")?;
    }
    let mut next = 0i64;
    let mut series = Vec::with_capacity(verdict.series.len());
    for step in &verdict.series {
        let number = next.checked_add(*step).and_then(|number| u32::try_from(number).ok());
        let number = number.ok_or("a series number is out of range")?;
        series.push(number);
        next = i64::from(number) + 1;
    }
    Ok(SegmentVerdict {
        at: verdict.at,
        slot: slot(verdict.slot)?,
        slot_epoch: verdict.slot_epoch,
        generation: verdict.generation,
        series,
        whole: verdict.whole.map(refusal_from_wire).transpose()?,
        ranges,
    })
}
