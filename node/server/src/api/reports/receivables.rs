//! The receivables service. Each report is the sum of parts that the shards compute from their ledgers.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_sdk::proto::rpc::receivables::Receivables;
use reckoner_sdk::proto::*;
use tonic::{Request, Response, Status};

use super::slots::all_parts;
use super::{ageing, open_invoices, revenue};
use crate::access::caller;

/// The service of receivables and revenue.
pub struct ReceivablesService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl Receivables for ReceivablesService {
    async fn ageing(&self, request: Request<AgeingRequest>) -> Reply<AgeingReport> {
        let request = request.into_inner();
        let parts = all_parts(&self.0, |client, slots| client.ageing_parts(request, slots)).await?;
        Ok(Response::new(ageing::join(parts, &request)))
    }

    async fn list_open_invoices(&self, request: Request<ListOpenInvoicesRequest>) -> Reply<ListOpenInvoicesReply> {
        let request = request.into_inner();
        let query = open_invoices::Query::of(&request)?;
        let parts = all_parts(&self.0, |client, slots| client.open_invoices_parts(request.clone(), slots)).await?;
        Ok(Response::new(query.join(parts)))
    }

    async fn revenue(&self, request: Request<RevenueRequest>) -> Reply<RevenueReport> {
        let months = revenue::months_in(&request.into_inner(), caller::now(&self.0).cycle())?;
        let request = RevenueRequest { from: months.start().to_string(), until: months.end().to_string() };
        let parts = all_parts(&self.0, |client, slots| client.revenue_parts(request.clone(), slots)).await?;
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
