//! The calls that make small changes to one customer. All are safe to repeat.

use reckoner_core::base::id::AccountId;

use super::Client;
use super::calls::{calls, target_of};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc::bills::{CHANGE_SUBSCRIPTION, LIST_SUBSCRIPTIONS};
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
    /// Starts, changes or ends a subscription to a plan, or tells what that would cost. Safe to repeat.
    pub async fn change_subscription(
        &self,
        request: proto::SubscriptionRequest,
    ) -> Result<proto::SubscriptionReply, Error> {
        self.ask(target_of(Some(&request.customer)), CHANGE_SUBSCRIPTION, request).await
    }

    /// A customer's subscriptions as of today, with their phases.
    pub async fn list_subscriptions(&self, root: &AccountId) -> Result<proto::ListSubscriptionsReply, Error> {
        let request = proto::ListSubscriptionsRequest { customer: root.to_string(), freshness: None };
        self.ask(target_of(Some(&request.customer)), LIST_SUBSCRIPTIONS, request).await
    }

    /// A customer's documents, without the contract versions that only bills of archived cycles refer to.
    pub async fn recent_documents(&self, root: &AccountId) -> Result<proto::DocumentsReply, Error> {
        let request = proto::DocumentsRequest { customer: root.to_string(), recent: true, ..Default::default() };
        self.customer_documents(request).await
    }

    pub async fn customer_documents(&self, request: proto::DocumentsRequest) -> Result<proto::DocumentsReply, Error> {
        self.ask(target_of(Some(&request.customer)), SHOW_DOCUMENTS, request).await
    }
}
