//! The calls that make small changes to one customer. All are safe to repeat.

use reckoner_shard::base::id::AccountId;

use super::Client;
use super::calls::{calls, target_of};
use crate::error::Error;
use crate::grpc::call::Call;
use crate::proto;
use crate::proto::rpc::amendments::{SET_AUTO_TOP_UP_V2, TOP_UP_V2};
use crate::proto::rpc::bills::{CHANGE_SUBSCRIPTION, CHANGE_SUBSCRIPTION_V2, LIST_SUBSCRIPTIONS};
use crate::proto::rpc::documents::SHOW_DOCUMENTS;

calls! {
    amendments:
    /// Grants a credit.
    grant_credit = GRANT_CREDIT(GrantCreditRequest) -> GrantReply at customer;
    /// Grants a coupon.
    grant_coupon = GRANT_COUPON(GrantCouponRequest) -> GrantReply at customer;
    /// Ends a credit or a coupon.
    end_grant = END_GRANT(EndGrantRequest) -> GrantReply at customer;
    /// Adds an amount to a prepayment.
    top_up = TOP_UP(TopUpRequest) -> GrantReply at customer;
    /// Makes a prepayment top itself up whenever its balance is low.
    set_auto_top_up = SET_AUTO_TOP_UP(SetAutoTopUpRequest) -> GrantReply at customer;
    /// Stops the automatic top-ups of a prepayment.
    stop_auto_top_up = STOP_AUTO_TOP_UP(StopAutoTopUpRequest) -> GrantReply at customer;
    /// Adds an account to a customer's hierarchy.
    add_account = ADD_ACCOUNT(AddAccountRequest) -> AddAccountReply at customer;
}

impl Client {
    /// [`Client::top_up`] with `after_payment`.
    pub async fn top_up_v2(&self, request: proto::TopUpRequestV2) -> Result<proto::GrantReply, Error> {
        match request.released() {
            Some(released) => self.top_up(released).await,
            None => self.ask(target_of(Some(&request.customer)), TOP_UP_V2, request).await,
        }
    }

    /// [`Client::set_auto_top_up`] with `after_payment`.
    pub async fn set_auto_top_up_v2(&self, request: proto::SetAutoTopUpRequestV2) -> Result<proto::GrantReply, Error> {
        match request.released() {
            Some(released) => self.set_auto_top_up(released).await,
            None => self.ask(target_of(Some(&request.customer)), SET_AUTO_TOP_UP_V2, request).await,
        }
    }

    /// [`Client::change_subscription`] with `parent`.
    pub async fn change_subscription_v2(
        &self,
        request: proto::SubscriptionRequestV2,
    ) -> Result<proto::SubscriptionReply, Error> {
        let target = target_of(Some(&request.customer));
        match request.released() {
            Some(released) => self.ask(target, CHANGE_SUBSCRIPTION, released).await,
            None => self.ask(target, CHANGE_SUBSCRIPTION_V2, request).await,
        }
    }

    /// A customer's subscriptions as of today, with their phases.
    pub async fn list_subscriptions(&self, root: &AccountId) -> Result<proto::ListSubscriptionsReply, Error> {
        let request = proto::ListSubscriptionsRequest { customer: root.to_string(), freshness: None };
        self.ask(target_of(Some(&request.customer)), LIST_SUBSCRIPTIONS, request).await
    }

    /// A customer's documents, without the contract versions that only bills of archived cycles refer to.
    pub async fn recent_documents(&self, root: &AccountId) -> Result<proto::DocumentsReply, Error> {
        let mut request = proto::DocumentsRequestV2::default();
        (request.customer, request.recent) = (root.to_string(), true);
        // An older node may ignore the field, because it archives no versions.
        self.ask(target_of(Some(root.as_str())), Call::at(SHOW_DOCUMENTS.path), request).await
    }
}
