//! Bank statements. Each entry that `intake` has recorded gets a decision on where it goes, is booked there, and
//! is finished. Every step is safe to repeat, and an entry that is not finished stands in the list of work. A person
//! undoes a placement in three such steps.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;
use reckoner_cluster::routing::books::{self, BooksChange};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::payer_search::{self, PayersByKey};
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::Slot;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;
use reckoner_integrations::bank::camt::{self, StatementEntry};
use reckoner_integrations::bank::pain;
use reckoner_ledger::action::{PayerAction, SlotAction};
use reckoner_ledger::bank::bank_entry::{BankEntry, EntryStage, Placement, UndoStep};
use reckoner_ledger::cash::payment::Route;
use reckoner_ledger::ledger::PaymentId;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{self, ImportStatementReply, ImportStatementRequest, ListPaymentsRequest, PlaceEntryRequest};
use reckoner_shard::machine::command::Done;

use super::books_wire::{needed, payer_in};
use super::cited_numbers::CitedNumbers;
use super::remittance::{self, CitedBills, OpeningsByNumber};
use super::{bank_files, bank_refunds, intake, transfer_batches};

/// Entries that are finished before the next are begun, so that an import that breaks off leaves few half booked.
const ROUND_ENTRIES: usize = 256;

/// An entry with where it goes, and the changes that book it there.
struct PlacedEntry {
    entry: BankEntry,
    changes: Vec<BooksChange>,
}

/// What an import has made of an entry.
#[derive(Clone, Copy, Default)]
struct ImportResult {
    is_booked: bool,
    /// No other import has booked it or left it to a person.
    is_ended_now: bool,
}

pub async fn import(context: &Arc<Context>, request: ImportStatementRequest) -> Result<ImportStatementReply, ApiError> {
    let ImportStatementRequest { xml, new_account, further } = request;
    let read = workers::run(context.workers.as_ref(), move || camt::read(&xml)).await;
    let file = read.map_err(|lost| ApiError::unavailable(lost.to_string()))?.map_err(ApiError::invalid)?;
    let count = file.entries.len();
    let recorded = intake::record_file(context, file, new_account, further).await?;
    let (read, entries): (Vec<StatementEntry>, Vec<BankEntry>) = recorded.into_iter().unzip();

    // Reversals come last, since what they take back may be in the same file.
    let readings: Vec<StatementEntry> = read.iter().flat_map(StatementEntry::readings).collect();
    let payers = remittance::payers_named(context, &readings).await?;
    let numbers = CitedNumbers::find(context, &readings).await?;
    let decided = decide(context, &read, entries, (&numbers, &payers)).await?.into_iter().zip(&read);
    let (reversals, others): (Vec<_>, Vec<_>) = decided
        .partition(|(booking, own)| booking.entry.placement.is_none() && own.amount < 0 && own.return_code.is_some());
    let (mut bookings, sources): (Vec<PlacedEntry>, Vec<&StatementEntry>) = others.into_iter().unzip();
    let (mut results, mut taken) = (import_all(context, &bookings).await?, BTreeSet::new());
    let mandates = reversals.iter().filter_map(|(_, reversal)| reversal.mandate.clone());
    let mandates = payer_search::find_mandates(context, mandates.collect()).await?;
    for (PlacedEntry { entry, .. }, own) in reversals {
        let is_reversed = |(other, _): &(&&StatementEntry, &PlacedEntry)| {
            let has_reference = own.reference.is_some() && other.reference == own.reference;
            other.amount == -(own.amount + own.fee) && (has_reference || other.text == own.text)
        };
        let of_transfer = || match &sources.iter().zip(&bookings).find(is_reversed)?.1.changes[..] {
            [(_, SlotAction::Payer { root, payer, action: PayerAction::Transfer { items, .. } })] => {
                Some(((root.clone(), payer.clone()), items.clone()))
            }
            _ => None,
        };
        let cited = remittance::best_reading(own, |own| {
            let by_id = || remittance::bills_cited(&own.text, &payers);
            remittance::bills_numbered(own, (&numbers, &payers), &OpeningsByNumber::new(), by_id)
        });
        let found = match cited.or_else(|| remittance::mandate_holder(own, &mandates)).or_else(of_transfer) {
            Some(bills) => remittance::payment_reversed(context, (own, &entry.id), bills, &taken).await?,
            None => None,
        };
        taken.extend(found);
        bookings.push(if let Some(id) = found { to_payment(entry, id, true) } else { without_payer(entry, None) });
    }
    results.extend(import_all(context, &bookings[results.len()..]).await?);

    // An entry is new to the one import that ends it, also where another has broken off or runs beside it.
    let new = bookings.into_iter().zip(results).filter(|(_, result)| result.is_ended_now);
    let entries: Vec<_> = new.map(|(own, result)| entry_out(own.entry, result.is_booked)).collect();
    Ok(ImportStatementReply { known: (count - entries.len()) as u32, entries })
}

/// Finds where each entry goes, as far as its ids and its text tell.
async fn decide(
    context: &Arc<Context>,
    read: &[StatementEntry],
    entries: Vec<BankEntry>,
    (numbers, payers): (&CitedNumbers, &PayersByKey),
) -> Result<Vec<PlacedEntry>, ApiError> {
    let is_transfer = |own: &StatementEntry| own.amount > 0 && own.return_code.is_none();
    let mut openings = OpeningsByNumber::new();
    if read.iter().any(is_transfer) {
        openings = remittance::by_number(context.client.all_openings().await.map_err(ApiError::of_client)?);
    }

    let (mut bookings, mut refunds) = (Vec::with_capacity(read.len()), BTreeSet::new());
    for (own, entry) in read.iter().zip(entries) {
        let mut batch = None;
        for (file, day) in batches_cited(context, own) {
            batch = batch.or(to_batch(context, &entry, &file, Some(day.to_string())).await?);
        }
        let cited = |own: &StatementEntry| {
            let by_id = || remittance::bills_meant(&entry, &own.text, payers, &openings);
            remittance::bills_numbered(own, (numbers, payers), &openings, by_id)
        };
        bookings.push(match (own.end_to_end.as_deref().and_then(|id| id.parse().ok()), batch) {
            (Some(id), _) => to_payment(entry, id, own.return_code.is_some()),
            (None, Some(booking)) => booking,
            (None, None) if own.amount == 0 => without_payer(entry, Some(Placement::Other)),
            (None, None) if own.amount < 0 && own.return_code.is_none() => {
                // A supplier's invoice can have one of our numbers, so the refund must have been recorded.
                let refund = match remittance::best_reading(own, cited) {
                    Some((names, _)) => bank_refunds::recorded(context, &entry, &names, &refunds).await?,
                    None => None,
                };
                refunds.extend(refund);
                if let Some(id) = refund { to_payment(entry, id, false) } else { without_payer(entry, None) }
            }
            (None, None) if !is_transfer(own) => without_payer(entry, None),
            (None, None) => match remittance::best_reading(own, cited) {
                Some(bills) => to_payer(entry, bills),
                None => without_payer(entry, None),
            },
        });
    }
    Ok(bookings)
}

/// The files and days of the batches that an entry names, in whatever case.
fn batches_cited(context: &Context, entry: &StatementEntry) -> BTreeSet<(String, Date)> {
    let state = context.meta.state();
    let of_ours = |(name, day): (String, Date)| {
        let files = state.commerce().files.keys().filter(move |own| own.eq_ignore_ascii_case(&name));
        files.map(move |own| (own.clone(), day))
    };
    entry.batch.iter().chain(&entry.batches_in_text).filter_map(|id| pain::batch_of(id)).flat_map(of_ours).collect()
}

async fn import_all(context: &Arc<Context>, bookings: &[PlacedEntry]) -> Result<Vec<ImportResult>, ApiError> {
    let mut results = Vec::with_capacity(bookings.len());
    for round in bookings.chunks(ROUND_ENTRIES) {
        results.extend(import_round(context, round).await?);
    }
    Ok(results)
}

/// Books those of some entries that the books take, and leaves the others to a person.
async fn import_round(context: &Arc<Context>, round: &[PlacedEntry]) -> Result<Vec<ImportResult>, ApiError> {
    let verdicts = dry_run(context, round.iter().map(|own| &own.changes[..]).collect()).await?;
    let fitting: Vec<usize> =
        (0..round.len()).filter(|at| verdicts[*at].is_ok() && round[*at].entry.placement.is_some()).collect();
    let booked = book(context, &fitting.iter().map(|at| &round[*at]).collect::<Vec<_>>(), false).await?;
    let mut results = vec![ImportResult::default(); round.len()];
    for (at, (result, is_ended_now)) in fitting.into_iter().zip(booked) {
        results[at] = ImportResult { is_booked: result.is_ok(), is_ended_now };
    }

    let left: Vec<usize> = (0..round.len()).filter(|at| !results[*at].is_booked).collect();
    let leave =
        |at: &usize| (slot_of(&round[*at].entry.id), SlotAction::LeaveEntry { id: round[*at].entry.id.clone() });
    for (at, result) in left.iter().zip(books::change_all(context, left.iter().map(leave).collect()).await?) {
        results[*at].is_ended_now |= result == Ok(Done::Changed);
    }
    Ok(results)
}

pub async fn place(context: &Arc<Context>, request: PlaceEntryRequest) -> Result<proto::BankEntry, ApiError> {
    let id: String = needed("entry", &request.entry)?;
    let slot = slot_of(&id);
    let read = shard_client::read(context, shard_client::shard_of(context, slot)?, Some(slot), Freshness::Linearizable);
    let books = read.await?.view.slot(slot).map(|data| data.books.clone()).unwrap_or_default();
    let entry = books.entry(&id)?.clone();

    let before = entry.placement.clone();
    let PlaceEntryRequest { customer, payer, items, other, provider, payments, file, undo, .. } = request;
    let named = [!customer.is_empty(), !payments.is_empty(), !file.is_empty(), provider, other, undo];
    let booking = match named.iter().position(|is_named| *is_named).filter(|at| !named[at + 1..].contains(&true)) {
        Some(0) if entry.amount < Money::ZERO => {
            let refund = bank_refunds::recorded_or_new(context, &entry, &payer_in(&customer, &payer)?).await?;
            to_payment(entry, refund, false)
        }
        Some(0) => to_payer(entry, (payer_in(&customer, &payer)?, items)),
        Some(1) if payments.len() == 1 => to_payment(entry, needed("payment", &payments[0])?, true),
        Some(1) => to_payments(context, entry, &payments).await?,
        Some(2) => {
            let no_sum = || {
                ApiError::invalid(format!(
                    "the amount of the bank statement entry does not equal the total of the payments for any single \
                     day in SEPA file {file:.20}; list the file's payments to compare the amounts"
                ))
            };
            to_batch(context, &entry, &file, None).await?.ok_or_else(no_sum)?
        }
        Some(3) => without_payer(entry, Some(Placement::Provider)),
        Some(4) => without_payer(entry, Some(Placement::Other)),
        Some(_) => return undo_placement(context, entry).await,
        None => {
            return Err(ApiError::invalid(
                "specify exactly one of `customer`, `payments`, `file`, `provider`, `other` and `undo`",
            ));
        }
    };

    // A booking that broke off may have parts in the books, and has to go on to where it can be undone.
    if before != booking.entry.placement {
        dry_run(context, vec![&booking.changes]).await?.remove(0)?;
    }
    book(context, &[&booking], true).await?.remove(0).0?;
    Ok(entry_out(booking.entry, true))
}

/// Takes an entry's money back from where it was placed.
async fn undo_placement(context: &Arc<Context>, entry: BankEntry) -> Result<proto::BankEntry, ApiError> {
    let Some(placement) = &entry.placement else { return Ok(entry_out(entry, false)) };
    let undo = || PayerAction::UndoEntry { entry: entry.id.clone() };
    let changes: Vec<BooksChange> = match placement {
        Placement::Payer { root, payer } => vec![books::of_payer(root, payer, undo())],
        Placement::Payments(ids) => ids.iter().map(|id| of_payment(*id, undo())).collect(),
        Placement::Batch(file, _) => {
            let all = bank_files::payments_of(context, file).await?;
            let shown = all.iter().filter(|own| own.entries.iter().any(|id| *id == *entry.id));
            shown.filter_map(|own| Some(of_payment(own.id.parse().ok()?, undo()))).collect()
        }
        Placement::Provider | Placement::Other => Vec::new(),
    };

    dry_run(context, vec![&changes]).await?.remove(0)?;

    let step = |step| {
        let action = SlotAction::UndoEntry { id: entry.id.clone(), placement: placement.clone(), step };
        books::change(context, (slot_of(&entry.id), action))
    };
    if step(UndoStep::Begin).await? == Done::Unchanged {
        return Err(ApiError::unavailable(
            "another request has just changed this bank statement entry; check the entry's current state",
        ));
    }
    let results =
        transfer_batches::change_all(context, changes.into_iter().map(|change| (change, entry.day)).collect()).await?;
    if let Some(refusal) = results.iter().find_map(|own| own.clone().err()) {
        if entry.stage == EntryStage::Finished && !results.contains(&Ok(Done::Changed)) {
            step(UndoStep::Abort).await?;
        }
        return Err(refusal.into());
    }
    step(UndoStep::End).await?;
    Ok(entry_out(entry, false))
}

/// Answers for each list of changes whether the books would take all of it. A single change needs no trial.
async fn dry_run(context: &Arc<Context>, lists: Vec<&[BooksChange]>) -> Result<Vec<Result<(), Refusal>>, ApiError> {
    let trial = |(slot, change): &BooksChange| match change.clone() {
        SlotAction::OfPayment { id, action } => Some((*slot, SlotAction::DryRun { id, action })),
        _ => None,
    };
    let trials = lists.iter().map(|list| list.iter().filter(|_| list.len() > 1).filter_map(trial).collect());
    let trials: Vec<Vec<BooksChange>> = trials.collect();
    let mut results = books::change_all(context, trials.concat()).await?.into_iter();
    let verdict = |list: &Vec<_>| results.by_ref().take(list.len()).filter_map(Result::err).last().map_or(Ok(()), Err);
    Ok(trials.iter().map(verdict).collect())
}

/// Takes recorded entries to their placements, and answers for each whether this call has finished it. A placement
/// that the books refuse is taken back.
async fn book(
    context: &Arc<Context>,
    bookings: &[&PlacedEntry],
    by_hand: bool,
) -> Result<Vec<(Result<Done, Refusal>, bool)>, ApiError> {
    let of_entry = |own: &PlacedEntry, action| (slot_of(&own.entry.id), action);
    let place = |own: &PlacedEntry, placement| {
        of_entry(own, SlotAction::PlaceEntry { id: own.entry.id.clone(), placement, by_hand })
    };
    let decisions = bookings.iter().map(|own| place(own, own.entry.placement.clone()));
    let mut results = books::change_all(context, decisions.collect()).await?;
    let decided: Vec<usize> = (0..results.len()).filter(|at| results[*at] == Ok(Done::Changed)).collect();

    let dated = |at: &usize| bookings[*at].changes.iter().cloned().zip(std::iter::repeat(bookings[*at].entry.day));
    let changes = decided.iter().flat_map(dated).collect();
    let mut booked = transfer_batches::change_all(context, changes).await?.into_iter();
    let (mut ends, mut finishes) = (Vec::with_capacity(decided.len()), BTreeMap::new());
    for at in decided {
        let own: Vec<_> = booked.by_ref().take(bookings[at].changes.len()).collect();
        let (booking, has_booked) = (bookings[at], own.iter().any(Result::is_ok));
        results[at] = own.into_iter().try_for_each(|result| result.map(drop)).map(|()| Done::Changed);
        if results[at].is_err() && !has_booked {
            ends.push(place(booking, None));
            continue;
        }

        // Where a part was refused since the dry run, the list of work asks for the others to be undone.
        let id = booking.entry.id.clone();
        finishes.insert(at, ends.len());
        ends.push(of_entry(booking, SlotAction::FinishEntry { id: id.clone() }));
        let in_part = booking.entry.placement.clone().filter(|_| results[at].is_err());
        let undo = in_part.map(|placement| SlotAction::UndoEntry { id, placement, step: UndoStep::Begin });
        ends.extend(undo.map(|action| of_entry(booking, action)));
    }
    let ended = books::change_all(context, ends).await?;
    let is_finished = |at| finishes.get(&at).is_some_and(|end| ended[*end] == Ok(Done::Changed));
    Ok(results.into_iter().enumerate().map(|(at, result)| (result, is_finished(at))).collect())
}

fn without_payer(entry: BankEntry, placement: Option<Placement>) -> PlacedEntry {
    PlacedEntry { entry: BankEntry { placement, ..entry }, changes: Vec::new() }
}

/// `may_be_return`: the bank marks it as one, or a person places it.
fn to_payment(entry: BankEntry, id: PaymentId, may_be_return: bool) -> PlacedEntry {
    let (amount, return_code, fee) =
        ((entry.amount, entry.currency), may_be_return.then(|| entry.code.clone()), entry.fee);
    let changes =
        vec![of_payment(id, PayerAction::BankNotice { id, entry: entry.id.clone(), amount, return_code, fee })];
    PlacedEntry { entry: BankEntry { placement: Some(Placement::Payments(vec![id])), ..entry }, changes }
}

/// Where an entry is the sum of several payments through the bank, or of their returns.
async fn to_payments(context: &Context, entry: BankEntry, ids: &[String]) -> Result<PlacedEntry, ApiError> {
    let ids = ids.iter().map(|id| needed("payment", id)).collect::<Result<BTreeSet<PaymentId>, _>>()?;
    let mut payments = Vec::new();
    for id in &ids {
        let request = ListPaymentsRequest { id: id.to_string(), ..Default::default() };
        let found = context.client.all_payments(request).await.map_err(ApiError::of_client)?.pop();
        let found = found.filter(|own| own.route != Route::Provider.word() && own.currency == entry.currency.as_str());
        let next = "record each part as a payment through the bank";
        let other = || ApiError::invalid(format!("payment {id} is not a bank payment in {}; {next}", entry.currency));
        payments.push(found.ok_or_else(other)?);
    }

    let sum: i128 = payments.iter().map(signed).sum();
    let fee = if sum.abs() == entry.amount.0.abs() { Money::ZERO } else { entry.fee };
    if sum.abs() != (entry.amount.0 + fee.0).abs() {
        let [sum, own] = [Money(sum), entry.amount].map(|amount| amount.in_currency(entry.currency));
        return Err(ApiError::invalid(format!(
            "the payments total {sum}, but the bank statement entry is for {own}; specify all payments that make up \
             the entry"
        )));
    }

    // The parts of a sum have moved already, and no other entry shows them.
    let is_return = sum != entry.amount.0 + fee.0;
    for own in payments.iter().filter(|own| !own.entries.iter().any(|known| *known == *entry.id)) {
        let has_moved = ["pending", "received", "paid", "returned"].contains(&own.state.as_str());
        let is_shown = if is_return { own.entries.len() > 1 } else { !own.entries.is_empty() };
        if !has_moved || is_shown {
            let why = if is_shown {
                format!("already matched to entry {}", own.entries.join(" and "))
            } else {
                own.state.clone()
            };
            return Err(
                Refusal::new(Reason::InUse, format!("payment {} is {why}; specify another payment", own.id)).into()
            );
        }
    }
    let changes = parts(&entry, &payments, if is_return { -1 } else { 1 }, fee);
    Ok(PlacedEntry {
        entry: BankEntry { placement: Some(Placement::Payments(ids.into_iter().collect())), ..entry },
        changes,
    })
}

/// What a payment does to our account.
fn signed(payment: &proto::Payment) -> i128 {
    payment.amount.parse::<Money>().map_or(0, |sum| if payment.direction == "in" { sum.0 } else { -sum.0 })
}

/// The notices that each of some payments is a part of an entry; with a sign below zero, that its return is.
/// The first bears the fee.
fn parts(entry: &BankEntry, payments: &[proto::Payment], sign: i128, mut fee: Money) -> Vec<BooksChange> {
    let part = |own: &proto::Payment| {
        let fee = std::mem::take(&mut fee);
        let (id, amount) = (own.id.parse().ok()?, (Money(sign * signed(own) - fee.0), entry.currency));
        let (entry, return_code) = (entry.id.clone(), Some(entry.code.clone()));
        Some(of_payment(id, PayerAction::BankNotice { id, entry, amount, return_code, fee }))
    };
    payments.iter().filter_map(part).collect()
}

fn of_payment(id: PaymentId, action: PayerAction) -> (Slot, SlotAction) {
    (id.home().0, SlotAction::OfPayment { id, action })
}

fn to_payer(entry: BankEntry, ((root, payer), items): CitedBills) -> PlacedEntry {
    let transfer = PayerAction::Transfer { entry: entry.id.clone(), amount: (entry.amount, entry.currency), items };
    let changes = vec![books::of_payer(&root, &payer, transfer)];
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
    let has_sum = |payments: &[proto::Payment]| payments.iter().map(signed).sum::<i128>() == entry.amount.0;
    by_day.retain(|own, payments| {
        if !has_sum(payments) {
            payments.retain(|own| own.state != "refused");
        }
        has_sum(payments) && day.as_ref().is_none_or(|day| day == own)
    });
    let Some((date, payments)) = by_day.pop_first().filter(|_| by_day.is_empty()) else { return Ok(None) };

    let changes = parts(entry, &payments, 1, Money::ZERO);
    let placement = Some(Placement::Batch(file.into(), needed("day", &date)?));
    Ok(Some(PlacedEntry { entry: BankEntry { placement, ..entry.clone() }, changes }))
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
