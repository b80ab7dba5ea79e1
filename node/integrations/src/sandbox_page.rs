//! The sandbox's hosted page, on which a tester saves a test card or pays with it.

use std::collections::BTreeMap;

use quick_xml::escape::escape;

use crate::provider::{AdapterCheckout, Direction, Order};

/// Each test card's name, token and behaviour.
const CARDS: [(&str, &str, &str); 3] = [
    ("visa-4242", "tok_visa", "Visa 4242: every payment succeeds"),
    ("visa-9995", "tok_no_funds", "Visa 9995: declined for insufficient funds"),
    ("visa-9979", "tok_stolen", "Visa 9979: declined as stolen"),
];

/// The checkouts that have not expired, by id. A restart forgets them, but not their payments.
#[derive(Default)]
pub(crate) struct Checkouts(BTreeMap<String, AdapterCheckout>);

impl Checkouts {
    /// Returns the checkout's id, which is also the id of its order.
    pub fn create(&mut self, checkout: AdapterCheckout, now: i64) -> String {
        self.0.retain(|_, checkout| checkout.expires_at > now);
        let new_id = || format!("card-{:032x}", rand::random::<u128>());
        let id = checkout.order.as_ref().map_or_else(new_id, |order| order.id.clone());
        self.0.insert(id.clone(), checkout);
        id
    }

    pub fn expire(&mut self, id: &str) {
        self.0.remove(id);
    }

    pub fn get(&self, id: &str, now: i64) -> Option<&AdapterCheckout> {
        self.0.get(id).filter(|checkout| checkout.expires_at > now)
    }
}

/// The order that a checkout makes with a test card. An order for the amount 0 only saves the card.
pub(crate) fn order_of(id: &str, checkout: &AdapterCheckout, token: &str) -> Option<Order> {
    let (name, token, _) = CARDS.into_iter().find(|card| card.1 == token)?;
    let order = checkout.order.clone().unwrap_or_else(|| Order {
        id: id.to_owned(),
        customer: checkout.customer.clone(),
        payer: checkout.payer.clone(),
        direction: Direction::In,
        amount: "0".to_owned(),
        currency: checkout.currency.clone(),
        instrument: String::new(),
        token: String::new(),
        of: None,
        covers: Vec::new(),
        reference: None,
        deadline: 0,
        provider_id: None,
        source_provider_id: None,
        is_hosted: true,
    });
    // As at a real provider, each saved card has a token of its own.
    Some(Order { instrument: name.to_owned(), token: format!("{token}:{id}"), is_hosted: true, ..order })
}

pub(crate) fn html(checkout: &AdapterCheckout, is_declined: bool) -> String {
    let pay = |order: &Order| format!("Pay {} {}", order.amount, order.currency);
    let title = checkout.order.as_ref().map_or_else(|| "Save a card".to_owned(), pay);
    let (title, description, back) = (escape(&title), escape(&checkout.description), escape(&checkout.return_url));
    let notice = if is_declined { "<p role=alert><b>The card was declined.</b> Choose another.</p>" } else { "" };
    let buttons =
        CARDS.map(|(_, token, text)| format!("<p><button name=token value={token}>{text}</button></p>")).concat();
    format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content='width=device-width'>\
         <title>Sandbox checkout</title><body style='font: 1rem system-ui; max-width: 30rem; margin: 2rem auto; \
         padding: 1rem'><h1>{title}</h1><p>{description}</p><p>This is a sandbox. No real money moves.</p>{notice}\
         <form method=post>{buttons}</form><p><a href=\"{back}\">Cancel</a></p>"
    )
}
