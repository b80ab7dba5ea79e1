//! Sends a payer to the provider's hosted page, and records what the payer has done there.

use std::sync::Arc;

use reckoner_cluster::background::receivables::provider_book;
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{HOUR, SECOND, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_integrations::provider::{CheckoutRequest, Direction, HostedPages, Order};
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::checkout::NewCheckout;
use reckoner_ledger::cash::instrument::Means;
use reckoner_ledger::ledger::{ItemKey, PaymentId, total};
use reckoner_ledger::payer::OpenCheckout;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{Checkout, CompleteCheckoutRequest, CreateCheckoutRequest};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

use super::books_wire::{needed, optional, payer_in};
use crate::access::caller;
use crate::api::wire;

/// Automatic collection waits while a page is open, so its life is short.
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

    let pays = match request.purpose.as_str() {
        "" | "save" => false,
        "pay" => true,
        _ => return Err(ApiError::invalid("`purpose` must be `save` or `pay`")),
    };

    // A page that only saves a card charges nothing, so it does not have to wait for an earlier one.
    let names = (root.clone(), payer.clone());
    match end(context, &names).await {
        Err(ApiError::Refused(refusal)) if refusal.reason == Reason::InUse && !pays => (),
        ended => ended?,
    }
    let ((view, books), now, slot) = (read_books(context, &names).await?, caller::now(context), slot_of(root.as_str()));
    let home = (slot, view.slot(slot).and_then(|data| data.roots.number_of(&root)).unwrap_or_default());
    let (id, expires_at) = (PaymentId::new(home, rand::random(), &payer, 0), Timestamp(now.0 + LIFETIME));
    let charge = if pays { Some(charge_of(&books, optional("currency", &request.currency)?)?) } else { None };
    let mut payment = None;
    if let Some(charge) = &charge {
        let order = order_of(&books, id, charge);
        let description = description_of(context, &view, &order).await?;
        payment = Some((order, description));
    }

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
        expires_at: expires_at.0 / SECOND,
        payment,
    };
    let (page_id, url) = pages.create_checkout(&request).await.map_err(provider_failed)?;

    // Of several requests at once, only the one that the ledger records learns its page's address.
    if let Some((items, amount)) = charge.filter(|_| supports(view.machine, Feature::SingleCheckout)) {
        let page = OpenCheckout { id: page_id.as_str().into(), payment: id, expires_at };
        let action = PayerAction::Checkout { closed: None, new: Some(NewCheckout { page, items, amount }) };
        books::change(context, books::of_payer(&root, &payer, action)).await?;
    }
    Ok(Checkout { id: page_id, url, state: "open".to_owned() })
}

/// Closes the page on which a payer can pay, if there is one, and records a payment that was made there.
pub async fn end(context: &Arc<Context>, names @ (root, payer): &(AccountId, AccountId)) -> Result<(), ApiError> {
    let Ok(pages) = hosted_pages(context) else { return Ok(()) };
    let Some(page) = read_books(context, names).await?.1.payer.extension.checkout else { return Ok(()) };
    let is_open = caller::now(context) < page.expires_at;
    let expired = if is_open { pages.expire_checkout(&page.id).await } else { Ok(()) };
    let results = pages.read_checkout(&page.id).await.map_err(provider_failed)?;
    if let Err(why) = expired
        && results.entries.is_empty()
    {
        let detail = format!(
            "payer '{payer}' has a payment page that cannot be closed: {why}; pay on that page, or try again after {}",
            Timestamp(page.expires_at.0 / SECOND * SECOND)
        );
        return Err(Refusal::new(Reason::InUse, detail).into());
    }
    if let Some(problem) = provider_book::record(context, results).await?.1.pop() {
        return Err(ApiError::invalid(problem));
    }
    let action = PayerAction::Checkout { closed: Some(page.id), new: None };
    books::change(context, books::of_payer(root, payer, action)).await.map(drop)
}

async fn read_books(
    context: &Arc<Context>,
    (root, payer): &(AccountId, AccountId),
) -> Result<(Arc<View>, PayerBooks), ApiError> {
    let view = wire::read_of(context, root, None).await?.1.view;
    let books = view.payers(root, Some(payer), (context.catalogues.as_ref(), caller::now(context)))?.remove(0);
    Ok((view, books))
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

/// The items that a page charges, oldest due date first, and their sum.
type Charge = (Vec<ItemKey>, (Money, Currency));

fn charge_of(books: &PayerBooks, currency: Option<Currency>) -> Result<Charge, ApiError> {
    let mut items = books.payer.payable_items();
    items.sort_by_key(|item| item.due);
    let currency = currency.or(items.first().map(|item| item.currency));
    items.retain(|item| Some(item.currency) == currency);
    let Some(currency) = currency.filter(|_| !items.is_empty()) else {
        return Err(ApiError::invalid(format!(
            "payer '{}' has nothing to pay: its bills are paid, disputed or being collected",
            books.name
        )));
    };
    let amount = total(items.iter().map(|item| item.unpaid()));
    Ok((items.into_iter().map(|item| item.key.clone()).collect(), (amount, currency)))
}

fn order_of(books: &PayerBooks, id: PaymentId, (items, (amount, currency)): &Charge) -> Order {
    let name = &books.name;
    Order {
        id: id.to_string(),
        customer: books.customer.to_string(),
        payer: name.to_string(),
        direction: Direction::In,
        amount: amount.digits(*currency),
        currency: currency.to_string(),
        instrument: "checkout".to_owned(),
        token: String::new(),
        of: None,
        covers: items.iter().map(|item| item.name(name)).collect(),
        reference: None,
        deadline: 0,
        provider_id: None,
        source_provider_id: None,
        is_hosted: true,
    }
}
