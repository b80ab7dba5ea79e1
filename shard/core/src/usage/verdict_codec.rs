//! Converts rejections and ingest results to their protobuf messages and back.

use prost::Message;

use super::verdict::{BatchVerdict, SegmentVerdict, Verdict, VerdictRange};
use super::verdict_wire as wire;
use crate::base::formats;
use crate::base::id::Slot;
use crate::base::next_step::NextStep;
use crate::base::refusal::{Reason, Refusal};

/// Decodes the result of a log entry: a format byte, and then a message.
pub fn decode_result<M: Message + Default>(bytes: &[u8]) -> Result<M, String> {
    let Some((_, body)) = bytes.split_first().filter(|(format, _)| formats::ENTRY.reads(**format)) else {
        return Err(format!("the result of a log entry ({} bytes) is not in format {}", bytes.len(), formats::ENTRY));
    };
    M::decode(body).map_err(|error| error.to_string())
}

/// Decodes the result of a log entry that held a batch of usage.
pub fn decode_batch(bytes: &[u8]) -> Result<BatchVerdict, String> {
    batch_from_wire(decode_result::<wire::UsageOutcome>(bytes)?.usage.ok_or("a result without ingest results")?)
}

pub fn batch_to_wire(verdict: &BatchVerdict) -> wire::BatchVerdict {
    wire::BatchVerdict {
        refused: verdict.refused.as_ref().map(refusal_to_wire),
        slot_epoch: verdict.slot_epoch,
        segments: verdict.segments.iter().map(segment_to_wire).collect(),
    }
}

pub fn batch_from_wire(verdict: wire::BatchVerdict) -> Result<BatchVerdict, String> {
    Ok(BatchVerdict {
        refused: verdict.refused.map(refusal_from_wire).transpose()?,
        slot_epoch: verdict.slot_epoch,
        segments: verdict.segments.into_iter().map(segment_from_wire).collect::<Result<_, _>>()?,
    })
}

pub fn refusal_to_wire(refusal: &Refusal) -> wire::Refusal {
    wire::Refusal {
        reason: refusal.reason.number().into(),
        detail: refusal.detail.clone(),
        next_step: refusal.next_step.map(NextStep::name),
    }
}

pub fn refusal_from_wire(refusal: wire::Refusal) -> Result<Refusal, String> {
    let reason = u8::try_from(refusal.reason).ok().and_then(Reason::from_number);
    Ok(Refusal {
        reason: reason.ok_or("a rejection has a reason code that this binary does not recognise")?,
        detail: refusal.detail,
        next_step: refusal.next_step.as_deref().and_then(NextStep::named),
    })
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
        slot: u16::try_from(verdict.slot).map(Slot).map_err(|_| format!("slot {} is out of range", verdict.slot))?,
        slot_epoch: verdict.slot_epoch,
        generation: verdict.generation,
        series,
        whole: verdict.whole.map(refusal_from_wire).transpose()?,
        ranges,
    })
}
