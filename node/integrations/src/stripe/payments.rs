//! Charges and refunds through Stripe, each at most once.
//!
//! Idempotency keys expire after 24 hours, so a charge does not depend on one. Its PaymentIntent is created
//! unconfirmed, its id enters the log with the payment's `Begin`, and only then is it confirmed. A PaymentIntent is
//! paid at most once, and cancelling it settles any doubt.

use std::sync::atomic::AtomicI64;
use std::time::Duration;

use futures::future::{BoxFuture, ready};

use super::amounts::to_stripe;
use super::api::{Api, Failure, Form};
use super::declines::refusal_of;
use super::objects::{FEE, id_of, outcome_of, refund_outcome_of, text, with_order};
use super::owner::ClusterName;
use crate::provider::{
    AUTHENTICATION_REQUIRED, Answer, BookPage, Direction, HostedPages, Order, Preparation, Provider, RefusalClass,
    check_id,
};

/// The address of Stripe's API.
pub const API_URL: &str = "https://api.stripe.com";

/// The ledger forgets older payments.
pub const HISTORY_SECONDS: i64 = 445 * 86_400;

/// One Stripe account.
pub struct Stripe {
    pub(super) api: Api,
    poll_interval: Duration,
    /// Reads the cluster's present name.
    pub(super) cluster: Box<dyn Fn() -> ClusterName + Send + Sync>,
    /// The seconds that the next page of the transaction log covers.
    pub(super) window: AtomicI64,
}

impl Stripe {
    /// # Errors
    /// The key is not a secret key, or the URL is not valid.
    pub fn new(base_url: &str, key: &str, poll_interval: Duration) -> Result<Stripe, String> {
        let key = key.trim_start_matches('\u{feff}').trim();
        if !key.starts_with("sk_") && !key.starts_with("rk_") {
            return Err(
                "the key is not a Stripe secret key; use one that starts with sk_ or rk_, not the publishable key"
                    .to_owned(),
            );
        }
        let (api, cluster) = (Api::new(base_url, key)?, Box::new(ClusterName::default));
        Ok(Stripe { api, poll_interval, cluster, window: AtomicI64::new(HISTORY_SECONDS) })
    }

    pub fn with_cluster(self, cluster: impl Fn() -> ClusterName + Send + Sync + 'static) -> Stripe {
        Stripe { cluster: Box::new(cluster), ..self }
    }

    /// Creates the PaymentIntent. One that is created twice is never confirmed, so it needs no idempotency key.
    async fn create_intent(&self, order: &Order, amount: i128) -> Result<String, Failure> {
        let (customer, method) = match order.token.split_once('/') {
            Some((customer, method)) => (customer.to_owned(), method),
            None => {
                let method = self.api.get("payment_methods/{id}", &order.token, &Form::default()).await?;
                (id_of(&method["customer"]).to_owned(), order.token.as_str())
            }
        };
        // With the default capture method, the fee would not be known when the charge succeeds.
        let form = Form::default()
            .with("amount", amount)
            .with("currency", order.currency.to_ascii_lowercase())
            .with_text("customer", &customer)
            .with("payment_method", method)
            .with("capture_method", "automatic");
        let intent =
            self.api.post("payment_intents", "", &with_order(form, "metadata", order, (self.cluster)())).await?;
        check_id(id_of(&intent))
            .map_err(|_| Failure::Unknown("Stripe returned a PaymentIntent without an id".to_owned()))?;
        Ok(id_of(&intent).to_owned())
    }

    async fn confirm(&self, id: &str) -> Result<Answer, String> {
        let form = Form::default().with("off_session", true).expanding(FEE);
        let refusal = match self.api.post("payment_intents/{id}/confirm", id, &form).await {
            Ok(intent) => match outcome_of(&intent) {
                Some(answer) => return Ok(answer),
                None => return self.end_intent(id).await,
            },
            Err(Failure::Rejection(error)) if error["type"] == "card_error" => return Ok(refusal_of(&error)),
            Err(Failure::Rejection(error)) => refusal_of(&error),
            Err(Failure::Denial(_)) => Answer::refused(RefusalClass::Merchant, "permission_denied"),
            Err(Failure::Unknown(why)) => return Err(why),
        };
        // Another attempt at once would meet the same error.
        let answer = self.end_intent(id).await?;
        Ok(if answer.class == Some(RefusalClass::Lost) { refusal } else { answer })
    }

    /// Returns the outcome of a PaymentIntent, and cancels it if it has none.
    async fn end_intent(&self, id: &str) -> Result<Answer, String> {
        let intent = self.api.get("payment_intents/{id}", id, &Form::default().expanding(FEE)).await?;
        if let Some(answer) = outcome_of(&intent) {
            return Ok(answer);
        }
        // A confirmation that is still on its way either fails after this, or makes this fail.
        if intent["status"] != "canceled" {
            self.api.post("payment_intents/{id}/cancel", id, &Form::default()).await?;
        }
        Ok(match text(&intent["status"]) {
            "requires_action" => Answer::refused(RefusalClass::Soft, AUTHENTICATION_REQUIRED),
            _ => Answer::refused(RefusalClass::Lost, ""),
        })
    }

    /// A refund cannot be prepared or voided, so an unanswered one is completed instead. Its idempotency key covers
    /// the first day, and the search for it covers every later attempt.
    async fn refund(&self, order: &Order, may_exist: bool) -> Result<Answer, String> {
        let Some(intent) = &order.source_provider_id else {
            return Ok(Answer::refused(RefusalClass::Soft, "not_refundable_by_stripe"));
        };
        let Some(amount) = to_stripe(&order.amount, &order.currency) else { return Ok(too_small()) };
        let form = Form::default().with("payment_intent", intent);
        if may_exist {
            let refunds = self.api.list("refunds", &form, usize::MAX).await?.objects;
            if let Some(refund) = refunds.iter().find(|own| own["metadata"]["reckoner_payment"] == order.id.as_str()) {
                return Ok(refund_outcome_of(refund));
            }
        }
        let form = with_order(form.with("amount", amount), "metadata", order, (self.cluster)());
        match self.api.post_once("refunds", &form, &order.id).await {
            Ok(refund) => Ok(refund_outcome_of(&refund)),
            Err(Failure::Rejection(error)) => Ok(Answer { class: Some(RefusalClass::Soft), ..refusal_of(&error) }),
            Err(failure) => Err(failure.into()),
        }
    }
}

fn too_small() -> Answer {
    Answer::refused(RefusalClass::Minimum, "amount_too_small")
}

impl Provider for Stripe {
    fn has_own_ids(&self) -> bool {
        true
    }

    fn prepare<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Preparation, String>> {
        Box::pin(async move {
            let amount = match to_stripe(&order.amount, &order.currency) {
                _ if order.direction == Direction::Out => return Ok(Preparation::Ready(None)),
                _ if self.check_token(&order.token).is_err() => {
                    return Ok(Preparation::Refusal(Answer::refused(RefusalClass::Merchant, "not_a_stripe_token")));
                }
                None => return Ok(Preparation::Refusal(too_small())),
                Some(amount) => amount,
            };
            match self.create_intent(order, amount).await {
                Ok(id) => Ok(Preparation::Ready(Some(id))),
                Err(Failure::Rejection(error)) => Ok(Preparation::Refusal(refusal_of(&error))),
                Err(failure) => Err(failure.into()),
            }
        })
    }

    fn send<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Answer, String>> {
        match order.direction {
            Direction::In => Box::pin(self.confirm(order.provider_id.as_deref().unwrap_or_default())),
            Direction::Out => Box::pin(self.refund(order, false)),
        }
    }

    fn resolve<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Answer, String>> {
        match (order.direction, &order.provider_id) {
            (Direction::In, Some(id)) => Box::pin(self.end_intent(id)),
            // Stripe rejected its PaymentIntent, and the leader stopped before it recorded that.
            (Direction::In, None) => Box::pin(ready(Ok(Answer::refused(RefusalClass::Lost, "")))),
            (Direction::Out, _) => Box::pin(self.refund(order, true)),
        }
    }

    fn void<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Answer, String>> {
        Box::pin(ready(Err(format!("Stripe cannot find payment {id} without the id of its PaymentIntent"))))
    }

    fn book(&self, after: u64) -> BoxFuture<'_, Result<BookPage, String>> {
        Box::pin(self.page_after(after))
    }

    fn read_again<'a>(&'a self, ids: &'a [String]) -> BoxFuture<'a, BookPage> {
        Box::pin(self.read_objects(ids.iter().map(|id| (id.clone(), true)).collect()))
    }

    fn poll_interval(&self) -> Option<Duration> {
        Some(self.poll_interval)
    }

    fn check_token(&self, token: &str) -> Result<(), String> {
        let (customer, method) = token.split_once('/').unwrap_or(("cus_", token));
        let is_method = ["pm_", "card_", "src_"].iter().any(|prefix| method.starts_with(prefix));
        if customer.starts_with("cus_") && is_method && check_id(customer).and(check_id(method)).is_ok() {
            return Ok(());
        }
        Err("with Stripe, a card's token is the id of a PaymentMethod that is attached to a Customer; write it as \
             pm_123, or as cus_123/pm_123"
            .to_owned())
    }

    fn hosted_pages(&self) -> Option<&dyn HostedPages> {
        Some(self)
    }
}
