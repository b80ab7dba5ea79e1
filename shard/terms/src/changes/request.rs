//! One change to a customer, as the log and a waiting purchase store it.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use reckoner_core::pricing::document::scope::ScopeDocument;
use serde::{Deserialize, Serialize};

use super::grant_request::GrantRequest;
use super::grants::InvoicedDocument;
use crate::document::clause::{CreditDocument, CreditStage};
use crate::document::{ChangeDocument, ClauseDocument, SubscriptionDocument};

/// A change to a plan subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "its command is boxed as a whole")]
pub enum SubscriptionRequest {
    /// Starts a subscription, or starts a cancelled one again.
    Start(SubscriptionDocument),
    Change(String, ChangeDocument),
    /// Ends it on a day, regardless of its plan's notice period.
    End(String, Timestamp),
}

impl SubscriptionRequest {
    /// The id of the subscription, and the day of the change.
    pub fn target(&self) -> (&str, Timestamp) {
        match self {
            SubscriptionRequest::Start(subscription) => (&subscription.id, subscription.from),
            SubscriptionRequest::Change(id, change) => (id, change.from),
            SubscriptionRequest::End(id, day) => (id, *day),
        }
    }
}

/// The change that a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeRequest {
    Subscription(SubscriptionRequest),
    Grant(GrantRequest),
    /// Ends a credit or a coupon before the cycle `until`, which defaults to the next one.
    EndGrant {
        id: String,
        until: Option<CycleId>,
    },
    /// Accepts the public offer of a seller's service.
    Agreement {
        service: String,
    },
    /// From machine version 4 on.
    WalletRefund(WalletRefund),
}

/// A credit for charges that a prepayment has paid. It pays them in their own cycle, so the cycle's next bill returns
/// the amount to the prepayment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalletRefund {
    /// The id of the credit clause.
    pub id: String,
    pub text: String,
    pub cycle: CycleId,
    pub scope: ScopeDocument,
    pub amount: Money,
}

impl WalletRefund {
    pub fn clause(&self) -> ClauseDocument {
        ClauseDocument::Credit(CreditDocument {
            id: self.id.clone(),
            text: Some(self.text.clone()),
            effective: Some(CycleOrDay::Cycle(self.cycle)),
            until: Some(CycleOrDay::Cycle(self.cycle.next())),
            stage: CreditStage::After,
            scope: self.scope.clone(),
            exclude: Vec::new(),
            amount: self.amount.to_string(),
            account: None,
            sharing: true,
            priority: 0,
        })
    }
}

/// A request with the facts that the state machine cannot look up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomerChange {
    pub root: AccountId,
    pub request: ChangeRequest,
    /// The current cycle when the request was made.
    pub cycle: CycleId,
    /// The amounts that a grant must leave as they were invoiced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invoiced: Vec<InvoicedDocument>,
    /// The name of a subscription change and its price, for its event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quote: Option<(Box<str>, Money, Currency)>,
    pub conditions: Conditions,
}

/// Hashes of the state that the reply to a request depends on. Any other state may change until it is applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    pub open_bills: Option<u64>,
    pub subscription: Option<u64>,
    pub contract: Option<u64>,
}

impl CustomerChange {
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a change of strings and numbers serializes")
    }

    pub fn from_json(json: &[u8]) -> serde_json::Result<CustomerChange> {
        serde_json::from_slice(json)
    }

    /// The id and the amount, if it is a top-up.
    pub fn top_up(&self) -> Option<(&str, Money)> {
        let ChangeRequest::Grant(GrantRequest::TopUp { id, amount, .. }) = &self.request else { return None };
        Some((id, *amount))
    }
}

/// The clause of a grant after a change. A removed clause has only its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantSummary {
    pub clause: String,
    pub effective: Option<CycleId>,
    pub until: Option<CycleOrDay>,
    pub amount: Option<Money>,
}
