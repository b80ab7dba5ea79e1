//! The invoices service: calls that issue a further document for an issued bill.

use std::sync::Arc;

use reckoner_client::proto::rpc::invoices::Invoices;
use reckoner_client::proto::{CloseReply, RefundLineRequest, RefundRequest};
use reckoner_shard::billing::kind::ALL_THAT_IS_OPEN;
use tonic::{Request, Response, Status};

use super::bills::deadline_of;
use super::close;
use crate::routing::context::Context;

/// The service of changes to issued invoices.
pub struct InvoicesService(pub Arc<Context>);

impl Invoices for InvoicesService {
    async fn refund_line(&self, request: Request<RefundLineRequest>) -> Result<Response<CloseReply>, Status> {
        let deadline = deadline_of(request.metadata());
        let RefundLineRequest { customer, number, line, amount, reason, reference } = request.into_inner();
        let amount = if amount.is_empty() { ALL_THAT_IS_OPEN.to_string() } else { amount };
        let request = RefundRequest { customer, number, amount, reason, reference };
        Ok(Response::new(close::refund(&self.0, (request, Some(line)), deadline).await?))
    }
}
