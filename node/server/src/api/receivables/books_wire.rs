//! A payer's books on the wire, the fields of requests about them, and pages over all slots.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::placement::SLOTS;
use reckoner_ledger::cash::instrument::{Instrument, Means, PostalAddress};
use reckoner_ledger::cash::payment::Payment;
use reckoner_ledger::cash::reference::Reference;
use reckoner_ledger::day::Day;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

use crate::api::wire;

/// A page ends with the slot that takes it past so many rows.
pub const PAGE_ROWS: usize = 1_000;

/// What a field says; `None` where it is empty.
pub fn optional<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<Option<T>, ApiError> {
    if text.len() > 256 {
        return Err(ApiError::invalid(format!("`{name}` is too long ({} bytes); shorten it", text.len())));
    }
    let read = |text: &str| text.parse().map_err(|error| ApiError::invalid(format!("{name}: {error}")));
    Some(text).filter(|text| !text.is_empty()).map(read).transpose()
}

/// What a field says that must not be empty.
pub fn needed<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, ApiError> {
    optional(name, text)?.ok_or_else(|| ApiError::invalid(format!("`{name}` is required")))
}

/// The customer, and the payer, which is the customer where none is named.
pub fn payer_in(customer: &str, payer: &str) -> Result<(AccountId, AccountId), ApiError> {
    let root = wire::account_in(customer)?;
    Ok((root.clone(), optional("payer", payer)?.unwrap_or(root)))
}

/// A view of the shard that has a slot, and the slots from that one on that the shard has without a gap.
pub async fn slots_from(context: &Arc<Context>, first: u16) -> Result<(Arc<View>, Vec<Slot>), ApiError> {
    if first >= SLOTS {
        return Err(wire::no_token(&first.to_string()));
    }
    let shard = shard_client::shard_of(context, Slot(first))?;
    let view = shard_client::read(context, shard, None, Freshness::Linearizable).await?.view;
    view.check_owned(Slot(first))?;
    let slots = (first..SLOTS).map(Slot).take_while(|slot| view.check_owned(*slot).is_ok()).collect();
    Ok((view, slots))
}

/// The slot at which the page of a token begins.
pub fn first_slot(token: &str) -> Result<u16, ApiError> {
    if token.is_empty() { Ok(0) } else { token.parse().map_err(|_| wire::no_token(&format!("{token:.40}"))) }
}

/// The token of the page that begins behind a slot.
pub fn token_after(slot: Slot) -> String {
    Some(slot.0 + 1).filter(|next| *next < SLOTS).map(|next| next.to_string()).unwrap_or_default()
}

fn text(value: Option<impl Display>) -> String {
    value.map(|own| own.to_string()).unwrap_or_default()
}

pub fn payer_out(books: &PayerBooks) -> proto::Payer {
    let PayerBooks { customer, name, payer, catalogue, today } = books;
    let (terms, state_of, today) = (payer.terms_of(&catalogue.terms), payer.item_states(*today), *today);
    let next_step = payer.next_step(terms, today);

    let currencies = Some(payer.ledger.currencies()).filter(|all| !all.is_empty());
    let balances = currencies.unwrap_or(vec![catalogue.currency]).into_iter().map(|currency| proto::Balance {
        currency: currency.to_string(),
        balance: payer.ledger.balance(currency).digits(currency),
        overdue: payer.overdue(currency, today).digits(currency),
        free: payer.spare(currency).digits(currency),
        reserved: payer.reserved(currency).digits(currency),
        next_payment_on: text(payer.next_payment_on(terms, currency, today)),
    });

    let mut items: Vec<_> = payer.ledger.items().iter().collect();
    items.sort_by_key(|item| item.booked);
    let items = items.into_iter().map(|item| proto::Item {
        name: item.key.name(name),
        kind: item.key.kind().to_owned(),
        currency: item.currency.to_string(),
        amount: item.amount.digits(item.currency),
        open: item.rest.digits(item.currency),
        day: item.booked.to_string(),
        due: text(item.key.is_owed().then_some(item.due)),
        state: state_of(item).to_owned(),
        invoice_number: String::new(),
    });

    let holds = payer.holds.iter().filter(|hold| hold.until > today).map(|hold| proto::Hold {
        name: hold.name.to_string(),
        by: hold.by.to_string(),
        reason: hold.reason.to_string(),
        until: hold.until.to_string(),
    });
    proto::Payer {
        customer: customer.to_string(),
        payer: name.to_string(),
        terms: payer.terms.as_deref().unwrap_or(&terms.name).to_owned(),
        step: payer.step().to_owned(),
        next_step: text(next_step.map(|(step, _)| &step.id)),
        next_step_on: text(next_step.map(|(_, day)| day.max(today))),
        balances: balances.collect(),
        items: items.collect(),
        payments: payer.payments.iter().map(|own| payment_out(customer, name, own)).collect(),
        instruments: payer.instruments.iter().map(|own| instrument_out(own, today)).collect(),
        holds: holds.collect(),
    }
}

/// The books for the customer itself. Holds, write-offs, our references and bank files are notes among colleagues.
pub fn own_books_out(books: PayerBooks) -> proto::Payer {
    let mut ours = payer_out(&books);
    for payment in &mut ours.payments {
        let own =
            if let Reference::Link(name) = payment.reference.as_str().into() { name.into() } else { String::new() };
        (payment.reference, payment.file, payment.entries) = (own, String::new(), Vec::new());
    }
    let proto::Payer { balances, items, .. } =
        payer_out(&PayerBooks { payer: books.payer.without_write_offs(), ..books });
    proto::Payer { balances, items, holds: Vec::new(), ..ours }
}

pub fn payment_out(customer: &AccountId, payer: &AccountId, payment: &Payment) -> proto::Payment {
    proto::Payment {
        id: payment.id.to_string(),
        customer: customer.to_string(),
        payer: payer.to_string(),
        direction: payment.direction.word().to_owned(),
        route: payment.route.word().to_owned(),
        amount: payment.amount.digits(payment.currency),
        currency: payment.currency.to_string(),
        state: payment.state.word_of(payment.direction).to_owned(),
        day: payment.day.to_string(),
        instrument: text(payment.instrument.as_ref().map(|(name, _)| name)),
        covers: payment.covers.iter().map(|item| item.name(payer)).collect(),
        class: text(payment.failure.as_ref().map(|(class, _)| class.word())),
        code: text(payment.failure.as_ref().map(|(_, code)| code)),
        dispute: text(payment.dispute.map(|own| own.word())),
        reference: text(payment.reference.as_ref()),
        file: text(payment.file.as_ref()),
        of: text(payment.of),
        entries: payment.entries.iter().map(|entry| entry.id.to_string()).collect(),
        account: None,
        disputed: text(
            Some(payment.withheld()).filter(|part| !part.is_zero()).map(|part| part.digits(payment.currency)),
        ),
        provider_id: text(payment.provider_id.as_ref()),
        debit: None,
        invoice_numbers: Vec::new(),
    }
}

/// Fills in the invoice numbers of a payer's items and payments.
pub async fn number_payer(context: &Context, view: &View, payer: &mut proto::Payer) -> Result<(), ApiError> {
    let is_bill = |item: &proto::Item| matches!(item.kind.as_str(), "bill" | "credit");
    let mut bills = covered_bills(&payer.payments);
    for item in payer.items.iter().filter(|item| is_bill(item)) {
        bills.extend(BillMention::of(&payer.customer, &payer.payer, &item.name));
    }
    let numbers = InvoiceNumbers::read(context, view, bills).await.map_err(ApiError::unavailable)?;
    for item in payer.items.iter_mut().filter(|item| is_bill(item)) {
        item.invoice_number = numbers.get(&payer.customer, &item.name);
    }
    number_payments(&numbers, &mut payer.payments);
    Ok(())
}

/// The bills that payments are for.
pub fn covered_bills(payments: &[proto::Payment]) -> Vec<BillMention> {
    let bills = payments.iter().flat_map(|payment| {
        payment.covers.iter().filter_map(move |name| BillMention::of(&payment.customer, &payment.payer, name))
    });
    bills.collect()
}

pub fn number_payments(numbers: &InvoiceNumbers, payments: &mut [proto::Payment]) {
    for payment in payments {
        payment.invoice_numbers = numbers.list(&payment.customer, &payment.covers);
    }
}

/// `None` unless the payment has a bank account.
pub fn debit_out(payment: &Payment, previous: Option<&Payment>) -> Option<proto::DebitDetails> {
    let account = payment.account()?;
    let part = |field: fn(&PostalAddress) -> &str| text(account.address.as_ref().map(field));
    Some(proto::DebitDetails {
        street: part(|own| &own.street),
        postcode: part(|own| &own.postcode),
        town: part(|own| &own.town),
        country: part(|own| &own.country),
        previous_file: text(previous.and_then(|own| own.file.as_ref())),
        is_other_account: previous.and_then(Payment::account).is_some_and(|own| own.iban != account.iban),
        mandate: text(account.mandate.as_ref().map(|(id, _)| id)),
    })
}

fn instrument_out(instrument: &Instrument, today: Day) -> proto::Instrument {
    let (name, state) = (instrument.name.to_string(), instrument.state_on(today).word().to_owned());
    let iban = if let Means::Account(account) = &instrument.means { account.masked_iban() } else { String::new() };
    proto::Instrument { name, state, iban, ..means_out(&instrument.means) }
}

/// With the whole IBAN. No reader gets a card's token.
pub fn means_out(means: &Means) -> proto::Instrument {
    let own = proto::Instrument { kind: means.kind().to_owned(), ..proto::Instrument::default() };
    let Means::Account(account) = means else { return own };
    let (mandate, signed) =
        account.mandate.as_ref().map(|(id, day)| (id.to_string(), day.to_string())).unwrap_or_default();
    let parts = account.address.iter().flat_map(|own| [&*own.street, &own.postcode, &own.town, &own.country]);
    let address = parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ");
    proto::Instrument {
        iban: account.iban.to_string(),
        holder: account.holder.to_string(),
        mandate,
        signed,
        address,
        ..own
    }
}
