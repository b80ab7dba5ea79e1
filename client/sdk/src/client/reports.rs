//! The calls for reports over all customers, and the walk through slots that they share.

use std::ops::Range;

use futures::stream::{self, BoxStream, StreamExt as _};
use prost::Message;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::CycleId;
use tonic::Streaming;

use super::{Client, Target};
use crate::error::Error;
use crate::grpc::call::Call;
use crate::proto::{self, SlotInterval, rpc};

/// The parts of a report, in the order of their slots. It ends after an error.
pub type ReportParts<T> = BoxStream<'static, Result<T, Error>>;

impl Client {
    /// Sums up a cycle for all customers. Each message covers more of them, until one says `done`.
    pub async fn summary(&self, request: proto::SummaryRequest) -> Result<Streaming<proto::CycleSummary>, Error> {
        self.ask_for_stream(Target::Any, rpc::reports::SUMMARY, request).await
    }

    /// Sums up how documents would change a cycle for all customers, in the same way.
    pub async fn total_effect(
        &self,
        request: proto::TotalEffectRequest,
    ) -> Result<Streaming<proto::EffectSummary>, Error> {
        self.ask_for_stream(Target::Any, rpc::reports::TOTAL_EFFECT, request).await
    }

    /// The summaries of some slots.
    pub fn summary_parts(&self, summary: proto::SummaryRequest, slots: Range<u16>) -> ReportParts<proto::CycleSummary> {
        let request = move |slots| proto::SummaryPartRequest { summary: Some(summary.clone()), slots };
        self.parts(rpc::reports::SUMMARY_PART, slots, request, |part| part.slots)
    }

    /// The effects on some slots.
    pub fn effect_parts(
        &self,
        effect: proto::TotalEffectRequest,
        slots: Range<u16>,
    ) -> ReportParts<proto::EffectSummary> {
        let request = move |slots| proto::EffectPartRequest { effect: Some(effect.clone()), slots };
        self.parts(rpc::reports::EFFECT_PART, slots, request, |part| part.slots)
    }

    /// The customers of some slots that have a cycle, with their issued bills and perhaps their usage.
    pub fn bills_parts(
        &self,
        cycle: CycleId,
        slots: Range<u16>,
        with_usage: bool,
    ) -> ReportParts<proto::BillsPartReply> {
        let request =
            move |slots| proto::BillsPartRequest { cycle: cycle.to_string(), slots, with_usage, with_shadow: false };
        self.parts(rpc::reports::BILLS_PART, slots, request, |part| part.slots)
    }

    /// The same with shadow bills, and without usage.
    pub fn bills_parts_with_shadow(&self, cycle: CycleId, slots: Range<u16>) -> ReportParts<proto::BillsPartReply> {
        let request = move |slots| proto::BillsPartRequest {
            cycle: cycle.to_string(),
            slots,
            with_usage: false,
            with_shadow: true,
        };
        self.parts(rpc::reports::BILLS_PART, slots, request, |part| part.slots)
    }

    /// Each request goes to the current owner of its first slot, so a slot that moves is still read exactly once.
    pub(super) fn parts<M: Message + 'static, T: Message + Default + 'static>(
        &self,
        call: Call<M, T>,
        slots: Range<u16>,
        request: impl Fn(Option<SlotInterval>) -> M + Send + 'static,
        covered: fn(&T) -> u32,
    ) -> ReportParts<T> {
        let (client, end) = (self.clone(), u32::from(slots.end));
        let parts = stream::try_unfold(u32::from(slots.start), move |first| {
            let (client, request) = (client.clone(), request(Some(SlotInterval { first, end })));
            async move {
                if first >= end {
                    return Ok(None);
                }
                let part = client.ask(Target::Slot(Slot(first as u16)), call, request).await?;
                match covered(&part) {
                    0 => Err(Error::invalid(format!("a node answered without slot {first}; try another node"))),
                    count => Ok(Some((part, first.saturating_add(count)))),
                }
            }
        });
        parts.boxed()
    }
}
