//! The calls for voids, one-off invoices and unpriced usage.

use reckoner_core::base::time::CycleId;

use super::Client;
use super::calls::{all_pages, calls};
use crate::error::Error;
use crate::proto;

calls! {
    invoices:
    /// Cancels a bill with a credit note and reissues it, or previews that. Idempotent.
    void = VOID(VoidRequest) -> IssuedReply at customer;
    /// Issues a credit note for the charges of one service on a bill. Idempotent by its reference.
    refund_service = REFUND_SERVICE(RefundServiceRequest) -> CloseReply at customer;
    /// Issues or previews a one-off invoice. Idempotent by its reference.
    create_invoice = CREATE(CreateInvoiceRequest) -> IssuedReply at customer;
    /// A page of the closed cycles that have usage without a charge.
    list_unpriced = LIST_UNPRICED(ListUnpricedRequest) -> ListUnpricedReply;
    /// Removes a cycle's unpriced usage from the exception queue.
    dismiss_unpriced = DISMISS_UNPRICED(DismissUnpricedRequest) -> UnpricedCycle at customer;
}

impl Client {
    /// All customers with unpriced usage in one closed cycle, or in any.
    pub async fn all_unpriced(&self, cycle: Option<CycleId>) -> Result<Vec<proto::UnpricedCycle>, Error> {
        let cycle = cycle.map(|cycle| cycle.to_string()).unwrap_or_default();
        let page = |page_token| self.list_unpriced(proto::ListUnpricedRequest { cycle: cycle.clone(), page_token });
        all_pages(String::new(), page, |reply| (reply.cycles, reply.next_page_token)).await
    }
}
