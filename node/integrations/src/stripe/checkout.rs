//! Stripe Checkout, the hosted page on which a payer saves a card, pays, and passes 3-D Secure.

use futures::future::BoxFuture;
use serde_json::Value;

use super::amounts::to_stripe;
use super::api::{Failure, Form};
use super::objects::{FEE, entry, id_of, number, order_of, outcome_of, text, token_of, with_order};
use super::owner::{ClusterName, Owner};
use super::payments::Stripe;
use crate::provider::{BookPage, CheckoutRequest, HostedPages, SavedCard};

impl Stripe {
    async fn create_session(&self, request: &CheckoutRequest) -> Result<Value, String> {
        let cluster = (self.cluster)();
        let form = session_form(request, cluster)?;
        let create = async |customer: &str| {
            self.api.post("checkout/sessions", "", &form.clone().with("customer", customer)).await
        };
        if let Some((known, _)) = request.tokens.iter().find_map(|token| token.split_once('/')) {
            match create(known).await {
                // The customer was deleted at Stripe.
                Err(Failure::Rejection(error)) if error["code"] == "resource_missing" => (),
                session => return Ok(session?),
            }
        }
        let customer = owner_form(request, cluster).with_text("name", &request.name).with_text("email", &request.email);
        Ok(create(id_of(&self.api.post("customers", "", &customer).await?)).await?)
    }

    /// The payment comes before the card, or the new card would be charged for the same bills.
    pub(super) async fn session_results(&self, id: &str) -> Result<BookPage, String> {
        let paths = ["setup_intent.payment_method", "payment_intent.payment_method", &format!("payment_intent.{FEE}")];
        let session = self
            .api
            .get("checkout/sessions/{id}", id, &paths.into_iter().fold(Form::default(), Form::expanding))
            .await?;
        let [customer, payer] =
            ["reckoner_customer", "reckoner_payer"].map(|key| text(&session["metadata"][key]).to_owned());
        let intent = &session[if session["mode"] == "setup" { "setup_intent" } else { "payment_intent" }];
        let mut page = BookPage::default();
        let is_foreign = (self.cluster)().owner_of(&session) != Owner::ThisCluster;
        if customer.is_empty() || is_foreign || intent["status"] != "succeeded" {
            return Ok(page);
        }

        let payment = order_of(intent).zip(outcome_of(intent));
        page.entries.extend(payment.map(|(order, answer)| entry(&order, number(&intent["created"]), answer)));
        let card = &intent["payment_method"]["card"];
        let name = if card.is_object() {
            format!("{}-{}", text(&card["brand"]), text(&card["last4"]))
        } else {
            "card".to_owned()
        };
        page.cards.push(SavedCard { customer, payer, name, token: token_of(intent) });
        Ok(page)
    }
}

impl HostedPages for Stripe {
    fn create_checkout<'a>(&'a self, request: &'a CheckoutRequest) -> BoxFuture<'a, Result<(String, String), String>> {
        Box::pin(async move {
            let session = self.create_session(request).await?;
            Ok((id_of(&session).to_owned(), text(&session["url"]).to_owned()))
        })
    }

    fn read_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<BookPage, String>> {
        Box::pin(self.session_results(id))
    }

    fn expire_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let none = Form::default();
            match self.api.post("checkout/sessions/{id}/expire", id, &none).await {
                // Stripe also rejects the call for a session that has already expired.
                Err(failure @ Failure::Rejection(_)) => {
                    let session = self.api.get("checkout/sessions/{id}", id, &none).await?;
                    if session["status"] == "expired" { Ok(()) } else { Err(failure.into()) }
                }
                session => Ok(session.map(drop)?),
            }
        })
    }
}

fn owner_form(request: &CheckoutRequest, cluster: ClusterName) -> Form {
    Form::default()
        .with("metadata[reckoner_cluster]", cluster.text())
        .with("metadata[reckoner_customer]", &request.customer)
        .with("metadata[reckoner_payer]", &request.payer)
}

fn session_form(request: &CheckoutRequest, cluster: ClusterName) -> Result<Form, String> {
    let currency = request.currency.to_ascii_lowercase();
    let form = owner_form(request, cluster)
        .with("allowed_payment_method_types[]", "card")
        .with("success_url", &request.return_url)
        .with("cancel_url", &request.return_url)
        .with("expires_at", request.expires_at);
    let Some((order, description)) = &request.payment else {
        return Ok(form.with("mode", "setup").with("currency", currency));
    };
    let amount = to_stripe(&order.amount, &order.currency)
        .ok_or_else(|| format!("{} {} is below the minimum charge of Stripe", order.amount, order.currency))?;
    let form = form
        .with("mode", "payment")
        .with("line_items[0][quantity]", 1)
        .with("line_items[0][price_data][currency]", currency)
        .with("line_items[0][price_data][unit_amount]", amount)
        .with("line_items[0][price_data][product_data][name]", description)
        .with("payment_intent_data[capture_method]", "automatic")
        .with("payment_intent_data[setup_future_usage]", "off_session");
    Ok(with_order(form, "payment_intent_data[metadata]", order, cluster))
}
