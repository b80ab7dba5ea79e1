//! SEPA files. A file's name is recorded first, then its payments are marked with it, and only then is it written from
//! them. So no payment is in two files, and whoever has lost the answer asks again and gets the same bytes.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::metadata::commerce::{BankFileRow, CommerceChange, CommerceState};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::SLOTS;
use reckoner_integrations::bank::order_text;
use reckoner_integrations::bank::pain::{self, BankOrder, Creditor, FileKind, MandateAmendment};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::cash::instrument::{PostalAddress, check_iban, is_in_eea};
use reckoner_ledger::cash::payment::{Direction, Route};
use reckoner_ledger::cash::reference::Reference;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{ItemKey, MEMORY_DAYS};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{self, BankFile, ListPaymentsRequest, PutBankFileRequest};
use reckoner_shard::machine::command::Done;

use super::mandate_ids;
use crate::access::caller;

/// Payments of one file, about: banks take no more, and it is some 40 MB.
const PAYMENTS_MAX: u32 = 50_000;

/// Payers that a message names.
const NAMED_PAYERS_MAX: usize = 20;

/// Slots that are asked at once.
const ROUND_SLOTS: u32 = 64;

pub async fn put(context: &Arc<Context>, request: PutBankFileRequest) -> Result<BankFile, ApiError> {
    let (name, word) =
        (request.name.clone(), if request.kind.is_empty() { "debits" } else { &request.kind }.to_owned());
    let (kind, direction) = match word.as_str() {
        "debits" => (FileKind::Debits, Direction::In),
        "paybacks" => (FileKind::Paybacks, Direction::Out),
        _ => return Err(ApiError::invalid("`kind` must be `debits` (direct debits) or `paybacks` (cash refunds)")),
    };
    if !(1..=20).contains(&name.len()) || !name.bytes().all(|own| own.is_ascii_alphanumeric() || own == b'-') {
        return Err(ApiError::invalid(
            "a SEPA file name must have 1 to 20 letters, digits and hyphens; for example, use today's date",
        ));
    }

    let row = register(context, &request, kind).await?;
    let conflict = |why: &str| Err(Refusal::new(Reason::VersionConflict, format!("file {name} {why}")).into());
    let Some([creditor, iban, bic, id]) = row.creditor.clone() else {
        return conflict("was created before the cluster was restored; choose another name");
    };
    if row.is_paybacks != (direction == Direction::Out) {
        return conflict(&format!("already exists and is not a file of {word}; choose another name"));
    }
    if Day::of(row.made_at).plus(MEMORY_DAYS - 1) <= Day::of(caller::now(context)) {
        return conflict(
            "is too old to generate again, because its payments may no longer be on record; use your saved copy of \
             the file, or create a new file with another name",
        );
    }
    let (mut more, mut again) = (false, true);
    if !row.is_complete {
        if kind == FileKind::Debits {
            let debits = planned_debits(context).await?;
            check_addresses(context, &name, &iban, &debits).await?;
            mandate_ids::decline_duplicates(context, &debits).await?;
        }
        let marked;
        (marked, more) = fill(context, &name, &row, direction).await?;

        // An earlier call that broke off may have marked some. Without any, the name is free for a later file.
        if marked == 0 && payments_of(context, &name).await?.is_empty() {
            change_tables(context, &CommerceChange::DropFile(name.clone())).await?;
            return Ok(BankFile { name, kind: word, sum: "0.00".to_owned(), ..BankFile::default() });
        }
        let complete = BankFileRow { is_complete: true, ..row.clone() };
        again = !change_tables(context, &CommerceChange::PutFile(name.clone(), complete)).await?;
    }

    let payments = payments_of(context, &name).await?;
    let state = context.meta.state();
    let write = move || {
        let (creditor, made_at) = (Creditor { name: creditor, iban, bic, id }, i128::from(row.made_at.0));
        let order = |payment: &proto::Payment| {
            let debit = payment.debit.as_ref().filter(|_| row.has_amendments && kind == FileKind::Debits);
            let amendment = debit.map(|own| amendment_of(own, &creditor, state.commerce())).unwrap_or_default();
            order_of(payment, amendment, row.has_invoice_numbers)
        };
        let orders: Vec<BankOrder> = payments.iter().map(order).collect::<Option<_>>()?;
        let made_at = jiff::Timestamp::from_nanosecond(made_at).ok()?;
        let xml = if orders.is_empty() { String::new() } else { pain::write(&name, kind, made_at, &creditor, &orders) };
        let sum = Money(orders.iter().map(|own| own.amount).sum()).digits(Currency::new("EUR").ok()?);
        Some(BankFile { name, kind: word, payments: orders.len() as u32, sum, xml, again, more })
    };
    let file = workers::run(context.workers.as_ref(), write).await.ok().flatten();
    file.ok_or_else(|| {
        ApiError::unavailable("the SEPA file could not be generated; request it again with the same name")
    })
}

/// All payments of a file, with their accounts.
pub async fn payments_of(context: &Context, file: &str) -> Result<Vec<proto::Payment>, ApiError> {
    let request = ListPaymentsRequest { file: file.to_owned(), ..ListPaymentsRequest::default() };
    context.client.all_payments(request).await.map_err(ApiError::of_client)
}

/// The row of a file, which is made where its name is new.
async fn register(
    context: &Arc<Context>,
    request: &PutBankFileRequest,
    kind: FileKind,
) -> Result<BankFileRow, ApiError> {
    calls::latest_map(context).await?;
    let state = context.meta.state();
    let (commerce, known) = (state.commerce(), state.commerce().files.get(&request.name));
    if commerce.is_held {
        let detail = "the cluster was restored from a backup and may be missing payments already sent to the bank; \
             reconcile the payments first";
        return Err(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::Reconcile).into());
    }
    let iban = request.iban.replace(' ', "").to_ascii_uppercase();
    let stated = [request.creditor.clone(), iban, request.bic.clone(), request.creditor_id.clone()];
    if let Some(known) = known {
        let mut fields = known.creditor.iter().flatten().zip(&stated);
        if let Some((own, _)) = fields.find(|(own, stated)| !stated.is_empty() && own != stated) {
            let detail = format!(
                "file {} was created with different creditor details ('{own}'); omit the creditor details (your \
                 company's name and bank details) to get the same file again",
                request.name
            );
            return Err(Refusal::new(Reason::VersionConflict, detail).into());
        }
        return Ok(known.clone());
    }

    let fits =
        |own: &&BankFileRow| own.creditor.as_ref().is_some_and(|own| kind == FileKind::Paybacks || !own[3].is_empty());
    let before =
        commerce.files.values().filter(fits).max_by_key(|own| own.made_at).and_then(|own| own.creditor.clone());
    let creditor = if stated.iter().all(String::is_empty) { before } else { Some(stated) };
    let missing = || {
        ApiError::invalid(
            "the first SEPA file requires your company's details; set `creditor` (the company name) and `iban`, and \
             for direct debits also `creditor_id`",
        )
    };
    let [name, iban, bic, id] = creditor.filter(|own| own.iter().all(|text| text.len() <= 140)).ok_or_else(missing)?;
    check_iban(&iban).map_err(ApiError::invalid)?;
    let creditor = Creditor { name, iban, bic, id };
    creditor.check(kind).map_err(ApiError::invalid)?;

    let creditor = Some([creditor.name, creditor.iban, creditor.bic, creditor.id]);
    let (is_paybacks, made_at) = (kind == FileKind::Paybacks, caller::now(context));
    let row = BankFileRow {
        is_paybacks,
        made_at,
        creditor,
        is_complete: false,
        has_amendments: true,
        has_invoice_numbers: true,
    };
    change_tables(context, &CommerceChange::PutFile(request.name.clone(), row)).await?;
    let row = context.meta.state().commerce().files.get(&request.name).cloned();
    row.ok_or_else(|| ApiError::unavailable("the record of this SEPA file has not reached this node yet; try again"))
}

/// Marks what waits for a file; answers how many these are, and whether it became full.
async fn fill(
    context: &Arc<Context>,
    name: &str,
    row: &BankFileRow,
    direction: Direction,
) -> Result<(u32, bool), ApiError> {
    let (mut room, mut slots) = (PAYMENTS_MAX, (0..SLOTS).map(Slot).collect::<Vec<Slot>>());
    while !slots.is_empty() && room >= ROUND_SLOTS {
        // A slot that has used its share may have more, and comes again.
        let most = (room / ROUND_SLOTS).min(books::ENTRY_COMMANDS as u32);
        let round = slots.split_off(slots.len().saturating_sub(ROUND_SLOTS as usize));
        let file =
            |slot: &Slot| (*slot, SlotAction::File { name: name.into(), direction, planned_before: row.made_at, most });
        for (slot, done) in round.iter().zip(books::change_all(context, round.iter().map(file).collect()).await?) {
            let count = if let Done::Count(count) = done? { count } else { 0 };
            room -= count;
            slots.extend((count == most).then_some(slot));
        }
    }
    Ok((PAYMENTS_MAX - room, !slots.is_empty()))
}

async fn planned_debits(context: &Context) -> Result<Vec<proto::Payment>, ApiError> {
    let request = ListPaymentsRequest { state: "planned".to_owned(), ..ListPaymentsRequest::default() };
    let mut planned = context.client.all_payments(request).await.map_err(ApiError::of_client)?;
    planned.retain(|payment| payment.route == Route::Bank.word() && payment.direction == "in");
    Ok(planned)
}

/// A creditor outside the European Economic Area needs every debtor's address, or its bank rejects the whole file.
async fn check_addresses(
    context: &Arc<Context>,
    file: &str,
    iban: &str,
    debits: &[proto::Payment],
) -> Result<(), ApiError> {
    if is_in_eea(iban) {
        return Ok(());
    }
    let is_incomplete = |own: &&proto::Payment| own.debit.as_ref().is_none_or(|own| own.town.is_empty());
    let payers: BTreeSet<&str> = debits.iter().filter(is_incomplete).map(|own| own.payer.as_str()).collect();
    if payers.is_empty() {
        return Ok(());
    }
    if payments_of(context, file).await?.is_empty() {
        change_tables(context, &CommerceChange::DropFile(file.to_owned())).await?;
    }
    let first: Vec<&str> = payers.iter().copied().take(NAMED_PAYERS_MAX).collect();
    Err(ApiError::invalid(format!(
        "your account is outside the European Economic Area, so SEPA requires each debtor's address, and the mandates \
         of {} of the payers have none ({}); add the mandates again with town and country, or remove the mandates",
        payers.len(),
        first.join(", ")
    )))
}

fn amendment_of(debit: &proto::DebitDetails, creditor: &Creditor, commerce: &CommerceState) -> MandateAmendment {
    let before = commerce.files.get(&debit.previous_file).and_then(|own| own.creditor.as_ref());
    let changed = |field: usize, now: &str| before.map(|own| own[field].clone()).filter(|own| own != now);
    MandateAmendment {
        is_other_account: debit.is_other_account,
        creditor_name: changed(0, &creditor.name),
        creditor_id: changed(3, &creditor.id),
    }
}

fn order_of(payment: &proto::Payment, amendment: MandateAmendment, has_invoice_numbers: bool) -> Option<BankOrder> {
    let account = payment.account.as_ref()?;
    let mandate = account.signed.parse().ok().map(|signed| (account.mandate.clone(), signed));
    let payer = payment.payer.parse().ok()?;
    let cited: Vec<String> = payment.covers.iter().map(|name| ItemKey::owed(name, &payer).citation(&payer)).collect();
    let numbers: &[String] = if has_invoice_numbers { &payment.invoice_numbers } else { &[] };
    Some(BankOrder {
        request: (!payment.reference.is_empty()).then(|| Reference::from(payment.reference.as_str()).hash()),
        id: payment.id.clone(),
        amount: payment.amount.parse::<Money>().ok()?.0,
        day: payment.day.parse().ok()?,
        holder: account.holder.clone(),
        iban: account.iban.clone(),
        mandate: mandate.filter(|_| payment.direction == "in"),
        text: match (payment.direction.as_str(), payment.of.as_str()) {
            ("in", _) => order_text::write("", numbers, &cited),
            (_, "") => order_text::write("payout ", numbers, &cited),
            (_, of) => format!("refund of {of}"),
        },
        address: payment.debit.clone().filter(|own| !own.town.is_empty()).map(|own| PostalAddress {
            street: own.street.into(),
            postcode: own.postcode.into(),
            town: own.town.into(),
            country: own.country.into(),
        }),
        amendment,
    })
}
