//! Sends a payer to the provider's hosted page, and records what the payer has done there.

use std::sync::Arc;

use reckoner_sdk::proto::{Checkout, CompleteCheckoutRequest, CreateCheckoutRequest};
use reckoner_shard::base::id::{Currency, Slot};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::{HOUR, SECOND};
use reckoner_shard::books::cash::instrument::Means;
use reckoner_shard::books::ledger::{Item, PaymentId, total};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;
use reckoner_shard::placement::slot_of;

use super::books_wire::{needed, optional, payer_in};
use crate::api::wire;
use crate::base::error::ApiError;
use crate::drive::receivables::provider_book;
use crate::gate::caller;
use crate::outside::provider::{CheckoutRequest, Direction, HostedPages, Order};
use crate::routing::context::Context;
use crate::routing::invoice_numbers::{BillMention, InvoiceNumbers};

/// A short life makes it unlikely that the bills are paid another way meanwhile.
const LIFETIME: i64 = HOUR;

const URL_BYTES_MAX: usize = 2_000;

pub async fn create(context: &Arc<Context>, request: CreateCheckoutRequest) -> Result<Checkout, ApiError> {
    let (pages, (root, payer)) = (hosted_pages(context)?, payer_in(&request.customer, &request.payer)?);
    let url = request.return_url;
    if url.len() > URL_BYTES_MAX || !(url.starts_with("https://") || url.starts_with("http://")) {
        return Err(ApiError::invalid(format!(
            "`return_url` must be an http or https URL of at most {URL_BYTES_MAX} bytes"
        )));
    }
    if context.meta.state().commerce().is_held {
        let detail = "payments are paused because the cluster was restored from a backup; try again later";
        return Err(Refusal::new(Reason::InUse, detail).into());
    }

    let (view, now, slot) =
        (wire::read_of(context, &root, None).await?.1.view, caller::now(context), slot_of(root.as_str()));
    let books = view.payers(&root, Some(&payer), (context.catalogues.as_ref(), now))?.remove(0);
    if books.catalogue.terms.is_empty() {
        return Err(ApiError::invalid("the customer's catalogue has no collection policy; add one under `terms`"));
    }
    let home = (slot, view.slot(slot).and_then(|data| data.roots.number_of(&root)).unwrap_or_default());
    let payment = match request.purpose.as_str() {
        "" | "save" => None,
        "pay" => {
            let order = order_of(&books, home, optional("currency", &request.currency)?)?;
            let description = description_of(context, &view, &order).await?;
            Some((order, description))
        }
        _ => return Err(ApiError::invalid("`purpose` must be `save` or `pay`")),
    };

    let profile = if payer == root { view.profile(&root)? } else { Default::default() };
    let token = |means: &Means| if let Means::Card { token } = means { Some(token.to_string()) } else { None };
    let request = CheckoutRequest {
        customer: root.to_string(),
        payer: payer.to_string(),
        name: profile.name,
        email: profile.email,
        currency: payment.as_ref().map_or(books.catalogue.currency.to_string(), |(order, _)| order.currency.clone()),
        tokens: books.payer.instruments.iter().filter_map(|own| token(&own.means)).collect(),
        return_url: url,
        expires_at: (now.0 + LIFETIME) / SECOND,
        payment,
    };
    let (id, url) = pages.create_checkout(&request).await.map_err(provider_failed)?;
    Ok(Checkout { id, url, state: "open".to_owned() })
}

pub async fn complete(context: &Arc<Context>, request: CompleteCheckoutRequest) -> Result<Checkout, ApiError> {
    let ((root, payer), id): (_, String) = (payer_in(&request.customer, &request.payer)?, needed("id", &request.id)?);
    let page = hosted_pages(context)?.read_checkout(&id).await.map_err(provider_failed)?;
    // Another payer's checkout looks like one that is not finished.
    if !page.cards.iter().any(|card| card.customer == root.as_str() && card.payer == payer.as_str()) {
        return Ok(Checkout { id, url: String::new(), state: "open".to_owned() });
    }
    match provider_book::record(context, page).await?.1.pop() {
        Some(problem) => Err(ApiError::invalid(problem)),
        None => Ok(Checkout { id, url: String::new(), state: "complete".to_owned() }),
    }
}

fn hosted_pages(context: &Context) -> Result<&dyn HostedPages, ApiError> {
    let missing = || {
        ApiError::invalid(
            "the payment provider has no hosted page; set `stripe_key_file` or `payment_provider_pages` on every node",
        )
    };
    context.provider.as_ref().and_then(|own| own.hosted_pages()).ok_or_else(missing)
}

fn provider_failed(why: String) -> ApiError {
    ApiError::invalid(format!("the payment provider's page is not available: {why}"))
}

/// The bills of an order as the payer knows them.
async fn description_of(context: &Context, view: &View, order: &Order) -> Result<String, ApiError> {
    let Order { customer, payer, covers, .. } = order;
    let bills: Vec<_> = covers.iter().filter_map(|name| BillMention::of(customer, payer, name)).collect();
    let numbers = InvoiceNumbers::read(context, view, bills).await.map_err(ApiError::unavailable)?;
    Ok(format!("{:.240}", Vec::from_iter(covers.iter().map(|name| numbers.printed(customer, name))).join(", ")))
}

/// One payment for the open bills that are not disputed and have no payment in progress.
fn order_of(books: &PayerBooks, home: (Slot, u32), currency: Option<Currency>) -> Result<Order, ApiError> {
    let (payer, name) = (books.payer.clone().without_write_offs(), &books.name);
    let under_way = payer.under_way();
    let is_payable = |item: &&Item| item.is_open() && !item.is_contested && !under_way.contains(&item.key);
    let mut items: Vec<&Item> = payer.ledger.items().iter().filter(is_payable).collect();
    items.sort_by_key(|item| item.due);
    let currency = currency.or(items.first().map(|item| item.currency));
    items.retain(|item| Some(item.currency) == currency);
    let Some(currency) = currency.filter(|_| !items.is_empty()) else {
        return Err(ApiError::invalid(format!(
            "payer '{name}' has nothing to pay: its bills are paid, disputed or being collected"
        )));
    };

    let covers: Vec<String> = items.iter().map(|item| item.key.name(name)).collect();
    Ok(Order {
        id: PaymentId::new(home, rand::random(), name, 0).to_string(),
        customer: books.customer.to_string(),
        payer: name.to_string(),
        direction: Direction::In,
        amount: total(items.iter().map(|item| item.rest)).digits(currency),
        currency: currency.to_string(),
        instrument: "checkout".to_owned(),
        token: String::new(),
        of: None,
        covers,
        reference: None,
        deadline: 0,
        provider_id: None,
        source_provider_id: None,
        is_hosted: true,
    })
}
