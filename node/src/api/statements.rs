//! Bank statements. Each entry is recorded with the decision on where it goes, then its money is booked there, then it
//! is finished. Every step is safe to repeat, and an entry that is not finished stands in the list of work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_client::proto::{
    self, ImportStatementReply, ImportStatementRequest, ListPayersRequest, Opening, PlaceEntryRequest,
};
use reckoner_shard::base::id::{AccountId, Slot};
use reckoner_shard::base::money::Money;
use reckoner_shard::base::refusal::Refusal;
use reckoner_shard::base::time::Timestamp;
use reckoner_shard::billing::bill::bill_number;
use reckoner_shard::books::action::{PayerAction, SlotAction};
use reckoner_shard::books::bank_entry::{BankEntry, Placement};
use reckoner_shard::books::day::Day;
use reckoner_shard::books::ledger::{MEMORY_DAYS, PaymentId, total};
use reckoner_shard::books::payment::Route;
use reckoner_shard::machine::command::Done;
use reckoner_shard::placement::slot_of;

use super::bank_files;
use super::books_wire::{needed, payer_in};
use crate::bank::camt::{self, StatementEntry, StatementFile};
use crate::bank::pain;
use crate::base::error::ApiError;
use crate::base::workers;
use crate::drive::provider_book::change_tables;
use crate::gate::caller;
use crate::peers::calls;
use crate::routing::books::{self, BooksChange};
use crate::routing::context::Context;
use crate::routing::shard_client::{self, Freshness};
use crate::tables::commerce::CommerceChange;

/// Accounts that are looked up in one call.
const RESOLVED_MAX: usize = 500;

/// Parts of another system's number of a bill, such as `RE-2025-09-0017-A`.
const NUMBER_PARTS_MAX: usize = 6;

/// An entry with where it goes, and the changes that book it there.
struct PlacedEntry {
    entry: BankEntry,
    changes: Vec<BooksChange>,
}

pub async fn import(context: &Arc<Context>, request: ImportStatementRequest) -> Result<ImportStatementReply, ApiError> {
    let ImportStatementRequest { xml, new_account } = request;
    let read = workers::run(context.workers.as_ref(), move || camt::read(&xml)).await;
    let StatementFile { entries: mut read, spans } =
        read.map_err(|lost| ApiError::unavailable(lost.to_string()))?.map_err(ApiError::invalid)?;
    if !new_account {
        calls::latest_map(context).await?;
        context.meta.state().commerce().check_accounts(&spans)?;
    }
    let (mut keys, count, today) = (BTreeSet::new(), read.len(), Day::of(caller::now(context)));
    read.retain(|own| keys.insert(own.key.clone()));
    let entries: Vec<BankEntry> = read.iter().map(|own| entry_in(own, today)).collect::<Result<_, _>>()?;

    let payers = payers_named(context, &read).await?;
    let mut bookings = Vec::with_capacity(read.len());
    for (own, entry) in read.iter().zip(entries) {
        let batch = match own.batch.as_deref().and_then(pain::batch_of) {
            Some((file, day)) => to_batch(context, &entry, &file, Some(day.to_string())).await?,
            None => None,
        };
        bookings.push(match (own.end_to_end.as_deref().and_then(|id| id.parse().ok()), batch) {
            (Some(id), _) => to_payment(entry, id),
            (None, Some(booking)) => booking,
            (None, None) if own.return_code.is_some() => PlacedEntry { entry, changes: Vec::new() },
            (None, None) => to_named_payer(entry, &own.text, &payers),
        });
    }

    // Only money that is left costs a walk over all payers.
    let is_left = |own: &PlacedEntry| own.entry.placement.is_none() && own.entry.amount > Money::ZERO;
    if bookings.iter().any(is_left) {
        let openings = by_number(context.client.all_openings().await.map_err(ApiError::of_client)?);
        for (booking, own) in bookings.iter_mut().zip(&read).filter(|(booking, _)| is_left(booking)) {
            if let Some(found) = to_openings(&booking.entry, &own.text, &openings).filter(|_| own.return_code.is_none())
            {
                *booking = found;
            }
        }
    }

    let record = |own: &PlacedEntry| (slot_of(&own.entry.id), SlotAction::RecordEntry(own.entry.clone()));
    let recorded = books::change_all(context, bookings.iter().map(record).collect()).await?;
    let recorded: Vec<Done> = recorded.into_iter().collect::<Result<_, Refusal>>()?;
    let results = book(context, &bookings).await?;
    change_tables(context, &CommerceChange::Statements(spans)).await?;

    let new = bookings.into_iter().zip(results).zip(recorded).filter(|(_, done)| *done == Done::Changed);
    let entries: Vec<_> = new.map(|((own, result), _)| entry_out(own.entry, result.is_ok())).collect();
    Ok(ImportStatementReply { known: (count - entries.len()) as u32, entries })
}

pub async fn place(context: &Arc<Context>, request: PlaceEntryRequest) -> Result<proto::BankEntry, ApiError> {
    let id: String = needed("entry", &request.entry)?;
    let slot = slot_of(&id);
    let read = shard_client::read(context, shard_client::shard_of(context, slot)?, Some(slot), Freshness::Linearizable);
    let books = read.await?.view.slot(slot).map(|data| data.books.clone()).unwrap_or_default();
    let entry = books.entry(&id)?.clone();

    let before = entry.placement.clone();
    let without_money = |placement| PlacedEntry {
        entry: BankEntry { placement: Some(placement), ..entry.clone() },
        changes: Vec::new(),
    };
    let PlaceEntryRequest { customer, payer, items, other, provider, payment, file, booked, .. } = request;
    let named = [!customer.is_empty(), !payment.is_empty(), !file.is_empty(), provider, other, booked];
    let booking = match named.iter().position(|is_named| *is_named).filter(|at| !named[at + 1..].contains(&true)) {
        Some(0) if entry.amount <= Money::ZERO => {
            return Err(ApiError::invalid("that money has left the account; name its payment, or place it as other"));
        }
        Some(0) => to_payer(entry, payer_in(&customer, &payer)?, items),
        Some(1) => to_payment(entry, needed("payment", &payment)?),
        Some(2) => {
            let no_sum =
                || ApiError::invalid(format!("no day of file {file:.20} comes to that sum; list its payments"));
            to_batch(context, &entry, &file, None).await?.ok_or_else(no_sum)?
        }
        Some(3) => without_money(Placement::Provider),
        Some(4) => without_money(Placement::Other),
        Some(_) => without_money(Placement::Booked),
        None => return Err(ApiError::invalid("name one of customer, payment, file, provider, other and booked")),
    };
    if let Some(before) = before.filter(|own| Some(own) != booking.entry.placement.as_ref()) {
        reopen_if_returned(context, &id, before).await?;
    }
    book(context, std::slice::from_ref(&booking)).await?.remove(0)?;
    Ok(entry_out(booking.entry, true))
}

/// Money that went to the wrong payer can be placed anew once a person has reported its payment as returned.
async fn reopen_if_returned(context: &Arc<Context>, id: &str, placement: Placement) -> Result<(), ApiError> {
    let Placement::Payer { root, payer } = &placement else { return Ok(()) };
    let request = ListPayersRequest { customer: root.to_string(), payer: payer.to_string(), ..Default::default() };
    let payers = context.client.list_payers(request).await.map_err(ApiError::of_client)?.payers;
    let mut payments = payers.iter().flat_map(|own| &own.payments);
    if payments.any(|own| own.reference == reference_of(id) && own.state == "returned") {
        books::change(context, (slot_of(id), SlotAction::ReopenEntry { id: id.into(), placement })).await?;
    }
    Ok(())
}

/// What the payment that an entry becomes is named.
fn reference_of(entry: &str) -> String {
    format!("bank:{entry}")
}

/// Takes recorded entries to their placements. A placement that the books refuse is taken back.
async fn book(context: &Arc<Context>, bookings: &[PlacedEntry]) -> Result<Vec<Result<(), Refusal>>, ApiError> {
    let of_entry = |own: &PlacedEntry, action| (slot_of(&own.entry.id), action);
    let place =
        |own: &PlacedEntry, placement| of_entry(own, SlotAction::PlaceEntry { id: own.entry.id.clone(), placement });
    let placed: Vec<usize> = (0..bookings.len()).filter(|at| bookings[*at].entry.placement.is_some()).collect();
    let decisions = placed.iter().map(|at| place(&bookings[*at], bookings[*at].entry.placement.clone()));
    let mut results = vec![Ok(()); bookings.len()];
    for (at, decided) in placed.iter().zip(books::change_all(context, decisions.collect()).await?) {
        results[*at] = decided.map(drop);
    }

    let decided: Vec<usize> = placed.into_iter().filter(|at| results[*at].is_ok()).collect();
    let changes = decided.iter().flat_map(|at| bookings[*at].changes.iter().cloned()).collect();
    let mut booked = books::change_all(context, changes).await?.into_iter();
    let mut ends = Vec::with_capacity(decided.len());
    for at in decided {
        let own: Vec<_> = booked.by_ref().take(bookings[at].changes.len()).collect();
        results[at] = own.into_iter().try_for_each(|result| result.map(drop));
        ends.push(match results[at] {
            Ok(()) => of_entry(&bookings[at], SlotAction::FinishEntry { id: bookings[at].entry.id.clone() }),
            Err(_) => place(&bookings[at], None),
        });
    }
    books::change_all(context, ends).await?;
    Ok(results)
}

fn to_payment(entry: BankEntry, id: PaymentId) -> PlacedEntry {
    let (amount, code, fee) = ((entry.amount, entry.currency), entry.code.clone(), entry.fee);
    let changes = vec![of_payment(id, PayerAction::BankNotice { id, entry: entry.id.clone(), amount, code, fee })];
    PlacedEntry { entry: BankEntry { placement: Some(Placement::Payment(id)), ..entry }, changes }
}

fn of_payment(id: PaymentId, action: PayerAction) -> (Slot, SlotAction) {
    (id.home().0, SlotAction::OfPayment { id, action })
}

fn to_payer(entry: BankEntry, (root, payer): (AccountId, AccountId), items: Vec<String>) -> PlacedEntry {
    let (reference, amount) = (reference_of(&entry.id).into(), (entry.amount, Some(entry.currency)));
    let receive = PayerAction::Receive { reference, route: Route::Bank, amount, items };
    let changes = vec![books::of_payer(&root, &payer, receive)];
    PlacedEntry { entry: BankEntry { placement: Some(Placement::Payer { root, payer }), ..entry }, changes }
}

/// Where the bank has booked one sum for a file and a day, and that is the sum of their payments. Without a day it is
/// the only one that has this sum.
async fn to_batch(
    context: &Context,
    entry: &BankEntry,
    file: &str,
    day: Option<String>,
) -> Result<Option<PlacedEntry>, ApiError> {
    if !context.meta.state().commerce().files.contains_key(file) || entry.currency.as_str() != "EUR" {
        return Ok(None);
    }
    let mut by_day: BTreeMap<String, Vec<proto::Payment>> = BTreeMap::new();
    for payment in bank_files::payments_of(context, file).await? {
        by_day.entry(payment.day.clone()).or_default().push(payment);
    }

    // Banks differ in whether the sum has the payments that they have refused; then these come back by themselves.
    let signed = |own: &proto::Payment| {
        own.amount.parse::<Money>().map_or(0, |sum| if own.direction == "in" { sum.0 } else { -sum.0 })
    };
    let has_sum = |payments: &[proto::Payment]| payments.iter().map(signed).sum::<i128>() == entry.amount.0;
    by_day.retain(|own, payments| {
        if !has_sum(payments) {
            payments.retain(|own| own.state != "refused");
        }
        has_sum(payments) && day.as_ref().is_none_or(|day| day == own)
    });
    let Some((date, payments)) = by_day.pop_first().filter(|_| by_day.is_empty()) else { return Ok(None) };

    let part = |own: &proto::Payment| {
        let (id, amount, code) = (own.id.parse().ok()?, (Money(signed(own)), entry.currency), Box::default());
        Some(of_payment(id, PayerAction::BankNotice { id, entry: entry.id.clone(), amount, code, fee: Money::ZERO }))
    };
    let changes = payments.iter().filter_map(part).collect();
    let placement = Some(Placement::Batch(file.into(), needed("day", &date)?));
    Ok(Some(PlacedEntry { entry: BankEntry { placement, ..entry.clone() }, changes }))
}

/// Money that has come goes to the payer whose bills its text names, where that is one payer.
fn to_named_payer(entry: BankEntry, text: &str, payers: &BTreeMap<String, AccountId>) -> PlacedEntry {
    let bills: Vec<(String, u64)> = bills_named(text).filter(|(payer, _)| payers.contains_key(payer)).collect();
    let is_clear = entry.amount > Money::ZERO && bills.windows(2).all(|two| two[0].0 == two[1].0);
    match bills.first().filter(|_| is_clear).and_then(|(name, _)| Some((payers[name].clone(), name.parse().ok()?))) {
        Some((root, payer)) => {
            let items = bills.iter().map(|(_, number)| bill_number(&payer, *number)).collect();
            to_payer(entry, (root, payer), items)
        }
        None => PlacedEntry { entry, changes: Vec::new() },
    }
}

/// Bills that were taken over, by what their payers know them as: the name without `old-`, in its parts.
fn by_number(openings: Vec<Opening>) -> BTreeMap<Vec<String>, Vec<Opening>> {
    let mut all: BTreeMap<_, Vec<Opening>> = BTreeMap::new();
    for own in openings {
        all.entry(number_parts(own.name.strip_prefix("old-").unwrap_or(&own.name))).or_default().push(own);
    }

    // Texts are full of days, months and years.
    let is_date = |part: &str| part.parse().is_ok_and(|own: u32| own <= 31 || (2000..2100).contains(&own));
    all.retain(|parts, _| !parts.iter().all(|part| is_date(part)));
    all
}

/// Banks change case and punctuation, so `RE-2025/17` is `re`, `2025` and `17`.
fn number_parts(text: &str) -> Vec<String> {
    text.split(|own: char| !own.is_alphanumeric()).filter(|part| !part.is_empty()).map(str::to_lowercase).collect()
}

/// Another system's number may be any word, so money goes to a payer only where it is exactly what is unpaid of the
/// named bills of that one payer.
fn to_openings(entry: &BankEntry, text: &str, openings: &BTreeMap<Vec<String>, Vec<Opening>>) -> Option<PlacedEntry> {
    let parts = number_parts(text);
    let numbers: BTreeSet<&[String]> = (1..=NUMBER_PARTS_MAX).flat_map(|size| parts.windows(size)).collect();
    let mut named: BTreeMap<(&str, &str), Vec<&Opening>> = BTreeMap::new();
    for own in numbers.into_iter().filter_map(|number| openings.get(number)).flatten() {
        if own.currency == entry.currency.as_str() {
            named.entry((&own.customer, &own.payer)).or_default().push(own);
        }
    }

    let unpaid = |all: &[&Opening]| total(all.iter().filter_map(|own| own.unpaid.parse().ok()));
    named.retain(|_, all| unpaid(all) == entry.amount);
    let ((customer, payer), items) = named.pop_first().filter(|_| named.is_empty())?;
    Some(to_payer(entry.clone(), payer_in(customer, payer).ok()?, items.iter().map(|own| own.name.clone()).collect()))
}

/// Whatever in a text has the form of a bill's number, as it is written and in lower case.
fn bills_named(text: &str) -> impl Iterator<Item = (String, u64)> {
    let words = text.split(|own: char| own.is_whitespace() || ",;:/()#+".contains(own));
    let bills =
        words.filter_map(|word| word.trim_end_matches('.').rsplit_once('-')).filter(|(_, digits)| digits.len() >= 4);
    bills.take(50).flat_map(|(payer, digits)| {
        let names = BTreeSet::from([payer.to_owned(), payer.to_lowercase()]);
        names
            .into_iter()
            .filter(|name| AccountId::new(name).is_ok())
            .filter_map(|name| Some((name, digits.parse().ok()?)))
    })
}

/// The customers of the accounts that the texts may name.
async fn payers_named(context: &Context, entries: &[StatementEntry]) -> Result<BTreeMap<String, AccountId>, ApiError> {
    let foreign =
        entries.iter().filter(|own| own.end_to_end.as_deref().is_none_or(|id| id.parse::<PaymentId>().is_err()));
    let names: BTreeSet<String> = foreign.flat_map(|own| bills_named(&own.text)).map(|(payer, _)| payer).collect();
    let mut payers = BTreeMap::new();
    for names in names.into_iter().collect::<Vec<_>>().chunks(RESOLVED_MAX) {
        for own in context.client.resolve(names.to_vec(), true).await.map_err(ApiError::of_client)?.accounts {
            let root = own.memberships.last().and_then(|latest| latest.customer.parse().ok());
            payers.extend(root.map(|root| (own.account, root)));
        }
    }
    Ok(payers)
}

/// A statement with an entry that cannot be booked is refused as a whole, before anything is.
fn entry_in(own: &StatementEntry, today: Day) -> Result<BankEntry, ApiError> {
    let (day, oldest) = (Timestamp::of_date(own.day).map_or(Day(0), Day::of), today.plus(1 - MEMORY_DAYS));
    if day < oldest || day > today.plus(1) {
        return Err(ApiError::invalid(format!(
            "an entry is of {}; import statements from {oldest} until today",
            own.day
        )));
    }
    let (amount, currency): (_, reckoner_shard::base::id::Currency) =
        (Money(own.amount), needed("currency", &own.currency)?);
    if amount.digits(currency).split('.').nth(1).map_or(0, str::len) > currency.minor_unit() as usize {
        return Err(ApiError::invalid(format!("an entry of {amount} has more decimals than {currency}; ask the bank")));
    }
    let text = [own.party.as_str(), own.text.as_str()].join(" ").trim().replace(char::is_control, " ").into();
    let (id, code, fee) = (own.key.as_str().into(), own.return_code.clone().unwrap_or_default().into(), Money(own.fee));
    Ok(BankEntry { id, day, amount, currency, text, code, fee, placement: None, is_finished: false })
}

fn entry_out(entry: BankEntry, is_booked: bool) -> proto::BankEntry {
    let placement = entry.placement.filter(|_| is_booked);
    let state = placement.as_ref().map_or("unplaced", |own| if *own == Placement::Other { "other" } else { "placed" });
    proto::BankEntry {
        id: entry.id.into(),
        day: entry.day.to_string(),
        amount: entry.amount.digits(entry.currency),
        currency: entry.currency.to_string(),
        text: entry.text.into(),
        state: state.to_owned(),
        placed: placement.map(|own| own.to_string()).unwrap_or_default(),
    }
}
