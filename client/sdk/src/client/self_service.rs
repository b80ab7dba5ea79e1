//! The calls with which an application lets a customer change its own account.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    self_service:
    /// Creates a short-lived link to a customer's own page, which can allow self-service changes.
    create_session = CREATE_SESSION(CreateSessionRequest) -> CustomerSession;
    /// Accepts a seller's public offer that the catalogue's `self_service` lists.
    accept_offer = ACCEPT_OFFER(AcceptOfferRequest) -> SelfServiceReply at customer;
}
