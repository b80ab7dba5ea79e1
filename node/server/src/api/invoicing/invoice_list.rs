//! Lists a customer's invoices and credit notes in the order in which they were issued.

use std::cmp::Reverse;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{ListInvoicesReply, ListInvoicesRequest};

use super::issued::{cycles_of, lost_cycle, of_cycle, page, summary};
use super::payment_status::PaymentStatuses;
use crate::access::caller::Caller;
use crate::api::wire;

pub async fn list(
    context: &Arc<Context>,
    caller: &Caller,
    request: ListInvoicesRequest,
) -> Result<ListInvoicesReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let view = wire::read_of(context, &root, request.freshness).await?.1.view;

    // The newest invoice can correct the oldest cycle, so every cycle is read.
    let (mut bills, mut lost) = (Vec::new(), Vec::new());
    for cycle in cycles_of(&view, &root)? {
        match of_cycle(context, &view, &root, cycle).await {
            Ok(of_cycle) => bills.extend(of_cycle),
            Err(unreadable) => lost.push(lost_cycle(context, &view, &root, cycle).await.ok_or(unreadable)?),
        }
    }
    bills.retain(|bill| !bill.is_shadow && (request.payer.is_empty() || bill.envelope.payer.as_str() == request.payer));
    bills.sort_by_key(|bill| Reverse((bill.envelope.issued_at, bill.envelope.number)));

    let (token, mut reply) = (&request.page_token, ListInvoicesReply::default());
    let (bills, next) = page(&bills, token, wire::page_rows(request.page_size)).ok_or_else(|| wire::no_token(token))?;
    let mut statuses = PaymentStatuses::new(context, caller, &view, &root);
    for bill in bills {
        let mut invoice = summary(context, &root, bill).await?;
        statuses.add_to_summary(&mut invoice, bill).await;
        reply.invoices.push(invoice);
    }
    if next.is_empty() {
        reply.invoices.append(&mut lost);
    }
    reply.next_page_token = next;
    Ok(reply)
}
