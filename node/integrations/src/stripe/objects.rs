//! Translates between Stripe's objects and the orders and outcomes of the provider protocol.
//!
//! Each PaymentIntent and refund carries its order in its metadata, so that a restored cluster can recover payments
//! from Stripe alone.

use serde_json::Value;

use super::amounts::from_stripe;
use super::api::Form;
use super::declines::refusal_of;
use super::owner::ClusterName;
use crate::provider::{Answer, BookEntry, Direction, Order, Outcome, RefusalClass};

/// The expansion that gives a PaymentIntent's fee.
pub const FEE: &str = "latest_charge.balance_transaction";

/// Stripe's limit for a metadata value.
const VALUE_CHARACTERS_MAX: usize = 500;

/// Empty if the value is no string.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn number(value: &Value) -> i64 {
    value.as_i64().unwrap_or_default()
}

/// The id in a field that may or may not be expanded.
pub fn id_of(value: &Value) -> &str {
    text(if value.is_object() { &value["id"] } else { value })
}

/// Adds an order to a form, as the metadata in the parameter `field`.
pub fn with_order(form: Form, field: &str, order: &Order, cluster: ClusterName) -> Form {
    // Without the last bills, a recovered payment settles the oldest ones instead.
    let lists = (0..=order.covers.len()).rev().map(|count| Value::from(&order.covers[..count]).to_string());
    let bills = lists.into_iter().find(|list| list.chars().count() <= VALUE_CHARACTERS_MAX).unwrap_or_default();
    let values = [
        ("payment", order.id.as_str()),
        ("cluster", &cluster.text()),
        ("customer", &order.customer),
        ("payer", &order.payer),
        ("method", &order.instrument),
        ("token", &order.token),
        ("bills", &bills),
        ("reference", order.reference.as_deref().unwrap_or_default()),
        ("of", order.of.as_deref().unwrap_or_default()),
        ("hosted", if order.is_hosted { "true" } else { "" }),
    ];
    values.into_iter().fold(form, |form, (name, value)| form.with_text(format!("{field}[reckoner_{name}]"), value))
}

/// The order of a PaymentIntent or a refund. `None` if Reckoner did not create the object.
pub fn order_of(object: &Value) -> Option<Order> {
    let value = |name: &str| object["metadata"][format!("reckoner_{name}")].as_str().map(str::to_owned);
    let (of, currency) = (value("of"), text(&object["currency"]));
    Some(Order {
        id: value("payment")?,
        customer: value("customer")?,
        payer: value("payer")?,
        direction: if of.is_some() { Direction::Out } else { Direction::In },
        amount: from_stripe(number(&object["amount"]), currency)?,
        currency: currency.to_ascii_uppercase(),
        instrument: value("method").unwrap_or_default(),
        token: value("token").unwrap_or_else(|| token_of(object)),
        covers: value("bills").and_then(|list| serde_json::from_str(&list).ok()).unwrap_or_default(),
        reference: value("reference"),
        deadline: number(&object["created"]),
        provider_id: of.is_none().then(|| id_of(object).to_owned()),
        source_provider_id: None,
        is_hosted: value("hosted").is_some(),
        of,
    })
}

/// The token of the card of a PaymentIntent or a SetupIntent.
pub fn token_of(intent: &Value) -> String {
    format!("{}/{}", id_of(&intent["customer"]), id_of(&intent["payment_method"]))
}

/// The outcome of a PaymentIntent. `None` if no attempt has ended or is being processed.
pub fn outcome_of(intent: &Value) -> Option<Answer> {
    let (error, transaction) = (&intent["last_payment_error"], &intent["latest_charge"]["balance_transaction"]);
    match text(&intent["status"]) {
        "succeeded" => Some(Answer { fee: fee_of(transaction, transaction, intent), ..Answer::of(Outcome::Received) }),
        "processing" => Some(Answer::of(Outcome::Accepted)),
        "requires_payment_method" | "canceled" if error.is_object() => Some(refusal_of(error)),
        _ => None,
    }
}

/// The first outcome of a refund that Reckoner has made. A refund that fails after the money has left is `Received`
/// here, and its failure is a return.
pub fn refund_outcome_of(refund: &Value) -> Answer {
    match text(&refund["status"]) {
        "succeeded" => Answer::of(Outcome::Received),
        _ if has_failed(refund) && refund["balance_transaction"].is_null() => {
            Answer::refused(RefusalClass::Soft, text(&refund["failure_reason"]))
        }
        _ if has_failed(refund) => Answer::of(Outcome::Received),
        _ => Answer::of(Outcome::Accepted),
    }
}

fn has_failed(refund: &Value) -> bool {
    matches!(text(&refund["status"]), "failed" | "canceled")
}

/// The log entry for the present state of a refund of the payment `source`.
pub fn refund_entry(refund: &Value, source: &Order) -> BookEntry {
    let at = number(&refund["created"]);
    let Some(order) = order_of(refund).filter(|order| order.of.as_ref() == Some(&source.id)) else {
        let outcome = if has_failed(refund) { Outcome::RefundFailed } else { Outcome::Refunded };
        let amount = from_stripe(number(&refund["amount"]), &source.currency);
        return entry(source, at, Answer { amount, refund: Some(id_of(refund).to_owned()), ..Answer::of(outcome) });
    };
    match refund_outcome_of(refund) {
        Answer { outcome: Outcome::Received, .. } if has_failed(refund) => entry(
            &order,
            at,
            Answer { code: text(&refund["failure_reason"]).to_owned(), ..Answer::of(Outcome::Returned) },
        ),
        answer => entry(&order, at, answer),
    }
}

pub fn entry(order: &Order, at: i64, answer: Answer) -> BookEntry {
    BookEntry { number: 0, at, order: order.clone(), answer }
}

/// The fee of a balance transaction in the currency of its `source`. Stripe states it in the settlement currency, so it
/// is converted at the rate of `settlement`, the transaction that has moved the source's amount.
pub fn fee_of(transaction: &Value, settlement: &Value, source: &Value) -> Option<String> {
    let (fee, settled) = (transaction["fee"].as_i64()?, number(&settlement["amount"]).unsigned_abs());
    let units = match transaction["currency"] == source["currency"] {
        true => fee,
        false => {
            let (scaled, settled) = (i128::from(fee) * i128::from(number(&source["amount"])), i128::from(settled));
            (scaled + scaled.signum() * (settled / 2)).checked_div(settled)?.try_into().ok()?
        }
    };
    from_stripe(units, text(&source["currency"]))
}
