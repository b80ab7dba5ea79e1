//! The calls about marketplace sellers.

use super::Client;
use super::calls::{all_pages, calls};
use crate::error::Error;
use crate::proto;

calls! {
    sellers:
    /// A page of a seller's sales. They lie in the slots of its buyers.
    list_sales = LIST_SALES(ListSalesRequest) -> ListSalesReply;
    /// A buyer's agreements with sellers.
    list_agreements = LIST_AGREEMENTS(ListAgreementsRequest) -> ListAgreementsReply at customer;
}

impl Client {
    /// The sales of all pages, by buyer, bill and service.
    pub async fn all_sales(&self, request: proto::ListSalesRequest) -> Result<Vec<proto::Sale>, Error> {
        let page = |page_token| self.list_sales(proto::ListSalesRequest { page_token, ..request.clone() });
        let mut sales = all_pages(String::new(), page, |reply| (reply.sales, reply.next_page_token)).await?;
        sales.sort_by(|one, other| {
            (&one.buyer, &one.bill, &one.service).cmp(&(&other.buyer, &other.bill, &other.service))
        });
        Ok(sales)
    }
}
