//! The calls about the feed, its endpoints, and what is watched in live usage.

use super::Client;
use super::calls::{all_pages, calls};
use crate::error::Error;
use crate::proto;

calls! {
    events:
    /// The feed of one customer.
    list_events = LIST_EVENTS(ListEventsRequest) -> ListEventsReply at customer;
    /// The feed of all customers and of the bank.
    list_all_events = LIST_ALL_EVENTS(ListEventsRequest) -> ListEventsReply;
    /// Lets events be sent to an address from now on, or gives an endpoint another address.
    put_endpoint = PUT_ENDPOINT(PutEndpointRequest) -> Endpoint;
    /// Removes an endpoint.
    remove_endpoint = REMOVE_ENDPOINT(EndpointRequest) -> EndpointsReply;
    /// Sends an endpoint the events of a customer's slot again, from a number on.
    replay = REPLAY(ReplayRequest) -> Endpoint;
    /// All endpoints, without their secrets.
    list_endpoints = LIST_ENDPOINTS(ListEndpointsRequest) -> EndpointsReply;
    /// Watches a customer's usage, and tells the feed what it sees.
    put_watch = PUT_WATCH(PutWatchRequest) -> WatchesReply at customer;
    /// Ends a watch.
    remove_watch = REMOVE_WATCH(WatchRequest) -> WatchesReply at customer;
    /// What is watched of a customer.
    list_watches = LIST_WATCHES(ListWatchesRequest) -> WatchesReply at customer;
}

impl Client {
    /// The events of all pages, slot by slot.
    pub async fn all_events(&self, request: proto::ListEventsRequest) -> Result<Vec<proto::Event>, Error> {
        let page = |page_token| {
            let own = proto::ListEventsRequest { page_token, ..request.clone() };
            async {
                if own.customer.is_empty() { self.list_all_events(own).await } else { self.list_events(own).await }
            }
        };
        all_pages(request.page_token.clone(), page, |reply| (reply.events, reply.next_page_token)).await
    }
}
