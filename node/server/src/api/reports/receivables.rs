//! The receivables service. Each report is the sum of parts that the shards compute from their ledgers.

use std::ops::Range;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_sdk::client::{Client, ReportParts};
use reckoner_sdk::proto::rpc::receivables::Receivables;
use reckoner_sdk::proto::*;
use tonic::{Request, Response, Status};

use super::{ageing, open_invoices, revenue};
use crate::base::error::ApiError;
use crate::gate::caller;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// Parts that are computed at once, each in another shard.
const PARTS_AT_ONCE: usize = 8;

/// The service of receivables and revenue.
pub struct ReceivablesService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl ReceivablesService {
    async fn all_parts<T: Send + 'static>(
        &self,
        parts: impl Fn(&Client, Range<u16>) -> ReportParts<T>,
    ) -> Result<Vec<T>, ApiError> {
        let map = shard_client::map(&self.0)?;
        let ranges = map.shards().into_iter().flat_map(|shard| map.slots_of(shard));
        let of_shards: Vec<ReportParts<T>> = ranges.map(|own| parts(&self.0.client, own.first..own.last + 1)).collect();
        stream::iter(of_shards)
            .flatten_unordered(PARTS_AT_ONCE)
            .boxed()
            .try_collect()
            .await
            .map_err(ApiError::of_client)
    }
}

impl Receivables for ReceivablesService {
    async fn ageing(&self, request: Request<AgeingRequest>) -> Reply<AgeingReport> {
        let request = request.into_inner();
        let parts = self.all_parts(|client, slots| client.ageing_parts(request, slots)).await?;
        Ok(Response::new(ageing::join(parts, &request)))
    }

    async fn list_open_invoices(&self, request: Request<ListOpenInvoicesRequest>) -> Reply<ListOpenInvoicesReply> {
        let request = request.into_inner();
        let query = open_invoices::Query::of(&request)?;
        let parts = self.all_parts(|client, slots| client.open_invoices_parts(request.clone(), slots)).await?;
        Ok(Response::new(query.join(parts)))
    }

    async fn revenue(&self, request: Request<RevenueRequest>) -> Reply<RevenueReport> {
        let months = revenue::months_in(&request.into_inner(), caller::now(&self.0).cycle())?;
        let request = RevenueRequest { from: months.start().to_string(), until: months.end().to_string() };
        let parts = self.all_parts(|client, slots| client.revenue_parts(request.clone(), slots)).await?;
        Ok(Response::new(revenue::join(parts, *months.end())))
    }

    async fn ageing_part(&self, request: Request<AgeingPartRequest>) -> Reply<AgeingPartReply> {
        Ok(Response::new(ageing::part(&self.0, request.into_inner()).await?))
    }

    async fn open_invoices_part(&self, request: Request<OpenInvoicesPartRequest>) -> Reply<OpenInvoicesPartReply> {
        Ok(Response::new(open_invoices::part(&self.0, request.into_inner()).await?))
    }

    async fn revenue_part(&self, request: Request<RevenuePartRequest>) -> Reply<RevenuePartReply> {
        Ok(Response::new(revenue::part(&self.0, request.into_inner()).await?))
    }
}
