//! What a shard says of a batch: records have their verdict, are sent again, or stop the batcher.

use reckoner_core::base::id::ShardId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::verdict::{BatchVerdict, SegmentVerdict, Verdict};
use reckoner_core::usage::verdict_codec::decode_batch;
use tokio::time::Instant;

use super::Driver;
use crate::batch::lane::{InFlight, RunInFlight};
use crate::batch::records::{AnsweredRecords, Records, Run};
use crate::error::Error;
use crate::proto;
use crate::proto::push_reply::Result as PushResult;

impl Driver {
    pub(super) fn on_reply(&mut self, shard: ShardId, batch: InFlight, reply: proto::PushReply) {
        match reply.result {
            // The shard applied the batch, so its lane resets the backoff.
            Some(PushResult::Outcome(bytes)) => match decode_batch(&bytes) {
                Ok(verdict) => {
                    self.sink.batch(batch.at.elapsed());
                    if let Some(lane) = self.lanes.get_mut(&shard) {
                        lane.waits = None;
                        lane.followed = false;
                    }
                    if let Some(position) = reply.position {
                        self.map_is_old |= position.slot_epoch > self.shared.client.routes().epoch();
                        self.shared.positions.lock().raise(position);
                    }
                    self.on_verdict(batch, &verdict);
                }
                Err(error) => self.not_understood(batch, &error),
            },

            // The batch has no verdicts. Unless it was refused, it returns to the queue.
            Some(PushResult::Failure(failure)) => {
                let error = Error::from_failure(failure);
                match error {
                    // The node answers for the shard no more, or cannot say: another one knows who leads.
                    Error::Unavailable { redirect: None, unknown: true, .. } => {
                        self.requeue(batch);
                        self.lane_down(shard, Some(error));
                    }
                    Error::Unavailable { ref redirect, retry_after, .. } => {
                        self.learn(shard, redirect.as_ref());
                        let at_once = redirect.as_ref().is_some_and(|redirect| !redirect.leader_address.is_empty());
                        self.requeue(batch);
                        self.pause(shard, retry_after, at_once, &error);
                    }

                    // Records are not wrong because their sender's token is.
                    Error::Refused { ref code, .. } if code == "UNAUTHENTICATED" || code == "FORBIDDEN" => {
                        self.requeue(batch);
                        self.shared.fail(error);
                    }
                    Error::Refused { code, detail, .. } => {
                        let reason = crate::error::reason_of(&code).unwrap_or(Reason::Malformed);
                        self.refuse(batch, &Refusal::new(reason, detail));
                    }
                    Error::Invalid { .. } => {
                        self.requeue(batch);
                        self.shared.fail(error);
                    }
                }
            }

            None => self.not_understood(batch, "an empty result"),
        }
    }

    fn not_understood(&mut self, batch: InFlight, what: &str) {
        self.requeue(batch);
        self.shared.fail(Error::invalid(format!(
            "a node responded to a batch with {what}; use a client of the same version as the node"
        )));
    }

    fn on_verdict(&mut self, batch: InFlight, verdict: &BatchVerdict) {
        if let Some(refusal) = &verdict.refused {
            if refusal.reason.heals() {
                self.map_is_old |= refusal.reason == Reason::WrongShard;
                for sent in batch.sent {
                    self.come_back(&sent.run);
                    self.hold(sent.run, Some(refusal.reason));
                }
            } else {
                self.refuse(batch, refusal);
            }
            return;
        }
        for (at, sent) in batch.sent.into_iter().enumerate() {
            self.come_back(&sent.run);
            match verdict.segment(at as u32) {
                None => self.acknowledge(&sent.run, 0, sent.run.len() as u32, &Verdict::Accepted { late: false }),
                Some(segment) => self.on_segment(sent, segment),
            }
        }
    }

    fn on_segment(&mut self, sent: RunInFlight, verdict: &SegmentVerdict) {
        let slot = &mut self.slots[usize::from(sent.run.slot.0)];
        if let Some(refusal) = &verdict.whole {
            if !refusal.reason.heals() {
                // First: who waits for these verdicts must find the failure with them.
                if matches!(refusal.reason, Reason::StaleEpoch | Reason::UnknownEpoch | Reason::ProducerKind) {
                    self.shared.fail(refusal.clone().into());
                }
                self.acknowledge(&sent.run, 0, sent.run.len() as u32, &Verdict::Refused(refusal.clone()));
                return;
            }
            match refusal.reason {
                Reason::StaleSeries => slot.generation = 0,
                Reason::WrongShard => self.map_is_old = true,
                _ => {}
            }
            self.failure = refusal.to_string();
            self.hold(sent.run, Some(refusal.reason));
            return;
        }
        slot.generation = verdict.generation;
        self.numbers.learn(&sent.definitions, &verdict.series, verdict.generation);
        for range in &verdict.ranges {
            self.acknowledge(&sent.run, range.first, range.count, &range.verdict);
        }
    }

    /// One segment less is under way.
    pub(super) fn come_back(&mut self, run: &Run) {
        let slot = &mut self.slots[usize::from(run.slot.0)];
        slot.in_flight -= 1;
    }

    /// Records have their verdict.
    fn acknowledge(&mut self, run: &Run, first: u32, count: u32, verdict: &Verdict) {
        let from = (first as usize).min(run.len());
        let to = from.saturating_add(count as usize).min(run.len());
        let records = &run.records()[from..to];
        let slot = &mut self.slots[usize::from(run.slot.0)];
        self.progress = Instant::now();
        if let (true, Some(last)) = (self.shared.epoch.is_some() && !run.rerouted, records.last()) {
            slot.answered = slot.answered.max(Some(last.number));
        }
        if self.may_have_moved(run, records, verdict) {
            return;
        }
        let count = records.len() as u64;
        self.shared.count(verdict, count);
        let records = Records::Sent { records, ids: &run.body.ids, by_id: self.shared.epoch.is_none() };
        self.sink.answered(AnsweredRecords { verdict, records });
        self.shared.acknowledge(count);
    }

    /// A whole batch is refused for good.
    fn refuse(&mut self, batch: InFlight, refusal: &Refusal) {
        for sent in batch.sent {
            self.come_back(&sent.run);
            self.acknowledge(&sent.run, 0, sent.run.len() as u32, &Verdict::Refused(refusal.clone()));
        }
    }
}
