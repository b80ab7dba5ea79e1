//! Encodes and decodes the outcome of a log entry.

use prost::Message;
use reckoner_core::base::formats;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::verdict_codec::{
    batch_from_wire, batch_to_wire, decode_result, refusal_from_wire, refusal_to_wire,
};

use super::wire::{self, command_outcome::Kind as OutcomeKind};
use super::wire_values::{file_from_wire, file_to_wire};
use crate::machine::command::{CommandOutcome, Done, Outcome};

/// The outcome of an entry as bytes: a batch that was accepted wholly takes a few.
pub fn encode_outcome(outcome: &Outcome) -> Vec<u8> {
    let kind = match outcome {
        Outcome::Usage(verdict) => wire::outcome::Kind::Usage(batch_to_wire(verdict)),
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
    let message: wire::Outcome = decode_result(bytes)?;
    Ok(match message.kind.ok_or("the result of a log entry has an unknown kind")? {
        wire::outcome::Kind::Usage(verdict) => Outcome::Usage(batch_from_wire(verdict)?),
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
