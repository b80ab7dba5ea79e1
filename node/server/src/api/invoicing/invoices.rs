//! The invoices service: credit notes for one line, voids, one-off invoices and unpriced usage.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_rating::invoicing::kind::ALL_THAT_IS_OPEN;
use reckoner_sdk::proto::rpc::invoices::Invoices;
use reckoner_sdk::proto::{
    CloseReply, CreateInvoiceRequest, DismissUnpricedRequest, IssuedReply, ListInvoicesReply, ListInvoicesRequest,
    ListUnpricedReply, ListUnpricedRequest, RefundLineRequest, RefundRequest, RefundServiceRequest, UnpricedCycle,
    VoidRequest,
};
use tonic::{Request, Response, Status};

use super::bills::deadline_of;
use super::{invoice_list, one_off, refund, unpriced, void};
use crate::access::caller;

/// The service of changes to issued invoices.
pub struct InvoicesService(pub Arc<Context>);

impl Invoices for InvoicesService {
    async fn list(&self, request: Request<ListInvoicesRequest>) -> Result<Response<ListInvoicesReply>, Status> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(invoice_list::list(&self.0, &caller, request).await?))
    }

    async fn refund_line(&self, request: Request<RefundLineRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let (caller, RefundLineRequest { customer, number, line, amount, reason, reference }) = caller::split(request)?;
        let amount = if amount.is_empty() { ALL_THAT_IS_OPEN.to_string() } else { amount };
        let request = RefundRequest { customer, number, amount, reason, reference };
        Ok(Response::new(refund::refund(&self.0, &caller, (request, Some(line), None), deadline).await?))
    }

    async fn refund_service(&self, request: Request<RefundServiceRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let (caller, RefundServiceRequest { customer, number, service, amount, reason, reference }) =
            caller::split(request)?;
        let amount = if amount.is_empty() { ALL_THAT_IS_OPEN.to_string() } else { amount };
        let request = RefundRequest { customer, number, amount, reason, reference };
        Ok(Response::new(refund::refund(&self.0, &caller, (request, None, Some(service)), deadline).await?))
    }

    async fn void(&self, request: Request<VoidRequest>) -> Result<Response<IssuedReply>, Status> {
        let deadline = deadline_of(request.metadata());
        Ok(Response::new(void::void(&self.0, request.into_inner(), deadline).await?))
    }

    async fn create(&self, request: Request<CreateInvoiceRequest>) -> Result<Response<IssuedReply>, Status> {
        let deadline = deadline_of(request.metadata());
        Ok(Response::new(one_off::create(&self.0, request.into_inner(), deadline).await?))
    }

    async fn list_unpriced(
        &self,
        request: Request<ListUnpricedRequest>,
    ) -> Result<Response<ListUnpricedReply>, Status> {
        Ok(Response::new(unpriced::list(&self.0, request.into_inner()).await?))
    }

    async fn dismiss_unpriced(
        &self,
        request: Request<DismissUnpricedRequest>,
    ) -> Result<Response<UnpricedCycle>, Status> {
        Ok(Response::new(unpriced::dismiss(&self.0, request.into_inner()).await?))
    }
}
