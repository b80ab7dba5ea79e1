//! The calls for receivables reports, hosted pages, mandates and email.

use std::ops::Range;

use super::calls::calls;
use super::{Client, ReportParts};
use crate::error::Error;
use crate::proto::{self, rpc};

calls! {
    receivables:
    /// The open invoices of all payers, by how long they are overdue.
    ageing = AGEING(AgeingRequest) -> AgeingReport;
    /// A page of the open invoices of all payers, earliest due date first.
    list_open_invoices = LIST_OPEN_INVOICES(ListOpenInvoicesRequest) -> ListOpenInvoicesReply;
    /// The billed revenue of each month by service, and the monthly recurring revenue.
    revenue = REVENUE(RevenueRequest) -> RevenueReport;
}

calls! {
    collection:
    /// Whether the cluster charges cards, has a hosted page and sends email.
    collection_settings = GET_COLLECTION_SETTINGS(CollectionSettingsRequest) -> CollectionSettings;
    /// Creates a page at the payment provider on which a payer saves a card or pays.
    create_checkout = CREATE_CHECKOUT(CreateCheckoutRequest) -> Checkout at customer;
    /// Records the card and the payment of a checkout immediately. Idempotent.
    complete_checkout = COMPLETE_CHECKOUT(CompleteCheckoutRequest) -> Checkout at customer;
    /// Adds a direct debit mandate with the holder's address, or changes that address. Idempotent.
    put_mandate = PUT_MANDATE(PutMandateRequest) -> PayerReply at customer;
    /// A page of the emails that could not be sent.
    list_failed_mail = LIST_FAILED_MAIL(ListFailedMailRequest) -> ListFailedMailReply;
    /// Sends the email for an event again.
    retry_mail = RETRY_MAIL(MailRequest) -> MailReply;
    /// Removes an email from the list of failures.
    dismiss_mail = DISMISS_MAIL(MailRequest) -> MailReply;
}

impl Client {
    /// The failed emails of all pages.
    pub async fn all_failed_mail(&self) -> Result<proto::ListFailedMailReply, Error> {
        let mut all = proto::ListFailedMailReply::default();
        loop {
            let page = self.list_failed_mail(proto::ListFailedMailRequest { page_token: all.next_page_token }).await?;
            all.failures.extend(page.failures);
            (all.next_page_token, all.server_problem) =
                (page.next_page_token, page.server_problem.max(all.server_problem));
            if all.next_page_token.is_empty() {
                return Ok(all);
            }
        }
    }

    /// The ageing reports of some slots.
    pub fn ageing_parts(&self, ageing: proto::AgeingRequest, slots: Range<u16>) -> ReportParts<proto::AgeingPartReply> {
        let request = move |slots| proto::AgeingPartRequest { ageing: Some(ageing), slots };
        self.parts(rpc::receivables::AGEING_PART, slots, request, |part| part.slots)
    }

    /// The first open invoices of some slots.
    pub fn open_invoices_parts(
        &self,
        list: proto::ListOpenInvoicesRequest,
        slots: Range<u16>,
    ) -> ReportParts<proto::OpenInvoicesPartReply> {
        let request = move |slots| proto::OpenInvoicesPartRequest { list: Some(list.clone()), slots };
        self.parts(rpc::receivables::OPEN_INVOICES_PART, slots, request, |part| part.slots)
    }

    /// The unrounded revenue of some slots.
    pub fn revenue_parts(
        &self,
        revenue: proto::RevenueRequest,
        slots: Range<u16>,
    ) -> ReportParts<proto::RevenuePartReply> {
        let request = move |slots| proto::RevenuePartRequest { revenue: Some(revenue.clone()), slots };
        self.parts(rpc::receivables::REVENUE_PART, slots, request, |part| part.slots)
    }
}
