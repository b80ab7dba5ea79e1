//! The reports service. A report keeps nothing on the node: it asks for the parts as a client would, and streams their
//! sum so far. It stops when its caller goes away.

use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use reckoner_cluster::routing::context::Context;
use reckoner_core::placement::SLOTS;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::client::{Client, ReportParts};
use reckoner_sdk::proto::rpc::reports::Reports;
use reckoner_sdk::proto::{
    BillsPartReply, BillsPartRequest, CycleSummary, EffectPartRequest, EffectSummary, FilesPartReply, FilesPartRequest,
    SummaryPartRequest, SummaryRequest, TotalEffectRequest, TotalsPartReply, TotalsPartRequest,
};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::slots::{scan_shards, top_in};
use super::{bills_part, effect_part, effect_totals, producer_history, summary_part, summary_totals};
use crate::access::caller;
use crate::api::invoicing::overview::proposal_in;
use crate::api::wire;

/// Parts that are computed at once, each in another shard.
const PARTS_AT_ONCE: usize = 4;

/// How long one part may take, with its retries.
const PART_PATIENCE: Duration = Duration::from_secs(180);

/// The service of reports over all customers.
pub struct ReportsService(pub Arc<Context>);

impl ReportsService {
    /// The sum of the parts so far, after each part. It ends after an error.
    fn running_sum<T: Clone + Default + Send + 'static>(
        &self,
        parts: impl Fn(&Client, Range<u16>) -> ReportParts<T>,
        add: impl Fn(&mut T, T) + Send + 'static,
    ) -> Result<BoxStream<T>, ApiError> {
        let client = self.0.client.with_deadline(PART_PATIENCE);
        let sums = scan_shards(&self.0, PARTS_AT_ONCE, |slots| parts(&client, slots))?.scan(
            Some(T::default()),
            move |sum, part| {
                ready(sum.take().map(|mut so_far| {
                    add(&mut so_far, part.map_err(ApiError::of_client)?);
                    Ok(sum.insert(so_far).clone())
                }))
            },
        );
        Ok(sums.boxed())
    }
}

impl Reports for ReportsService {
    async fn summary(&self, request: Request<SummaryRequest>) -> Result<Response<BoxStream<CycleSummary>>, Status> {
        let (caller, request) = caller::split(request)?;
        let (_, top) = (wire::cycle_named(&request.cycle)?, top_in(request.top));
        let add = move |sum: &mut CycleSummary, part| {
            summary_totals::add(sum, part, top);
            sum.done = sum.slots == u32::from(SLOTS);
        };
        let sums = self.running_sum(|client, slots| client.summary_parts(request.clone(), slots), add)?;
        Ok(Response::new(caller.while_valid(&self.0, sums)))
    }

    async fn total_effect(
        &self,
        request: Request<TotalEffectRequest>,
    ) -> Result<Response<BoxStream<EffectSummary>>, Status> {
        let (caller, request) = caller::split(request)?;
        let (_, top) = (wire::cycle_named(&request.cycle)?, top_in(request.top));
        proposal_in(&self.0, request.text.clone()).await?;
        let add = move |sum: &mut EffectSummary, part| {
            effect_totals::add(sum, part, top);
            sum.done = sum.slots == u32::from(SLOTS);
        };
        let sums = self.running_sum(|client, slots| client.effect_parts(request.clone(), slots), add)?;
        Ok(Response::new(caller.while_valid(&self.0, sums)))
    }

    async fn summary_part(&self, request: Request<SummaryPartRequest>) -> Result<Response<CycleSummary>, Status> {
        Ok(Response::new(summary_part::compute(&self.0, request.into_inner()).await?))
    }

    async fn effect_part(&self, request: Request<EffectPartRequest>) -> Result<Response<EffectSummary>, Status> {
        Ok(Response::new(effect_part::compute(&self.0, request.into_inner()).await?))
    }

    async fn bills_part(&self, request: Request<BillsPartRequest>) -> Result<Response<BillsPartReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(bills_part::read(&self.0, caller, request).await?))
    }

    async fn totals_part(&self, request: Request<TotalsPartRequest>) -> Result<Response<TotalsPartReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(producer_history::totals(&self.0, &caller, request).await?))
    }

    async fn files_part(&self, request: Request<FilesPartRequest>) -> Result<Response<FilesPartReply>, Status> {
        let (_, request) = caller::split(request)?;
        Ok(Response::new(producer_history::files(&self.0, request).await?))
    }
}
