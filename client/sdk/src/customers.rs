//! All customers as one stream, and where a cycle of one of them stands.

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;

use crate::client::Client;
use crate::error::Error;
use crate::proto::{Hierarchy, ListAccountsRequest};

/// Where a cycle of a customer stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CycleState {
    /// It is closed and billed.
    Issued,
    Closing,
    /// It has ended and still counts.
    Grace,
    Open,
    /// It lies before the customer's first, or does not count yet.
    Absent,
}

impl CycleState {
    pub fn of(hierarchy: &Hierarchy, cycle: CycleId) -> CycleState {
        // Names of cycles sort as the cycles do.
        let name = cycle.to_string();
        match hierarchy.cycles.iter().find(|own| own.cycle >= name) {
            Some(_) if name < hierarchy.first_cycle => CycleState::Absent,
            None => CycleState::Absent,
            Some(own) if own.cycle > name || own.state == "issued" => CycleState::Issued,
            Some(own) if own.state == "open" => CycleState::Open,
            Some(own) if own.state == "grace" => CycleState::Grace,
            Some(_) => CycleState::Closing,
        }
    }

    /// The name on the wire.
    pub fn name(self) -> &'static str {
        match self {
            CycleState::Issued => "issued",
            CycleState::Closing => "closing",
            CycleState::Grace => "grace",
            CycleState::Open => "open",
            CycleState::Absent => "absent",
        }
    }
}

/// One customer, or all that the client may see in the order of their names.
pub fn customers(client: Client, only: Option<AccountId>) -> BoxStream<'static, Result<Hierarchy, Error>> {
    let (customer, page_size) = only.map_or((String::new(), 0), |own| (own.to_string(), 1));
    let first = ListAccountsRequest { customer, page_size, ..ListAccountsRequest::default() };
    let pages = stream::try_unfold((client, Some(first)), |(client, request)| async move {
        let Some(request) = request else { return Ok::<_, Error>(None) };
        let page = client.list_accounts(request.clone()).await?;

        // The further pages of one customer hold its accounts.
        let next = Some(page.next_page_token).filter(|token| !token.is_empty() && request.customer.is_empty());
        let next = next.map(|page_token| ListAccountsRequest { page_token, ..request });
        Ok(Some((stream::iter(page.customers).map(Ok), (client, next))))
    });
    pages.try_flatten().boxed()
}
