//! Finds the cash refund that an outgoing entry of a bank statement shows.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::bank::bank_entry::BankEntry;
use reckoner_ledger::cash::payment::{Direction, Route};
use reckoner_ledger::cash::reference::Reference;
use reckoner_ledger::ledger::PaymentId;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{ListPayersRequest, Payment};

/// The payer's oldest refund of the entry's amount that no other entry shows. `taken` are those of other entries.
pub async fn recorded(
    context: &Context,
    entry: &BankEntry,
    (root, payer): &(AccountId, AccountId),
    taken: &BTreeSet<PaymentId>,
) -> Result<Option<PaymentId>, ApiError> {
    let request = ListPayersRequest { customer: root.to_string(), payer: payer.to_string(), freshness: None };
    let payments = match context.client.list_payers(request).await.map_err(ApiError::of_client) {
        Err(ApiError::Refused(_)) => return Ok(None),
        reply => Vec::from_iter(reply?.payers.into_iter().flat_map(|payer| payer.payments)),
    };
    let is_unshown = |payment: &&Payment| {
        payment.direction == Direction::Out.word()
            && payment.route != Route::Provider.word()
            && ["pending", "paid"].contains(&payment.state.as_str())
            && payment.entries.is_empty()
            && (payment.amount.parse(), payment.currency.as_str()) == (Ok(amount_of(entry)), entry.currency.as_str())
            && payment.id.parse().is_ok_and(|id| !taken.contains(&id))
    };
    let known = payments.iter().find(|payment| payment.entries.iter().any(|id| *id == *entry.id));
    let oldest = || payments.iter().filter(is_unshown).min_by_key(|payment| &payment.day);
    Ok(known.or_else(oldest).and_then(|payment| payment.id.parse().ok()))
}

/// The same for an entry that a person assigns to the payer. Without such a refund, it records one from the payer's
/// unapplied cash.
pub async fn recorded_or_new(
    context: &Arc<Context>,
    entry: &BankEntry,
    names @ (root, payer): &(AccountId, AccountId),
) -> Result<PaymentId, ApiError> {
    if let Some(id) = recorded(context, entry, names, &BTreeSet::new()).await? {
        return Ok(id);
    }
    if entry.placement.is_none() {
        let (amount, currency) = (Some(amount_of(entry)), Some(entry.currency));
        let reference = Reference::Entry(entry.id.clone());
        let refund = PayerAction::PayBack { reference, amount, currency, by_hand: Some(Route::Bank) };
        books::change(context, books::of_payer(root, payer, PayerAction::Dated(entry.day, Box::new(refund)))).await?;
    }
    let matched = || {
        let why = "this bank statement entry or its refund is already matched";
        ApiError::invalid(format!("{why}; if that match is wrong, undo it first"))
    };
    recorded(context, entry, names, &BTreeSet::new()).await?.ok_or_else(matched)
}

/// The amount that the payer got, without the bank's charge.
fn amount_of(entry: &BankEntry) -> Money {
    Money(-(entry.amount.0 + entry.fee.0))
}
