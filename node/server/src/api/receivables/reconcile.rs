//! After a restore the books may lack payments that have happened. They are taken in from the provider's book and from
//! the bank files before money may move again, so that none is made a second time.

use std::sync::Arc;

use reckoner_cluster::background::receivables::provider_book::{self, change_tables};
use reckoner_cluster::metadata::commerce::{BankFileRow, CommerceChange};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::books::{self, BooksChange};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_integrations::bank::order_text;
use reckoner_integrations::bank::pain::{self, BankOrder, FileKind};
use reckoner_ledger::action::{PayerAction, SlotAction};
use reckoner_ledger::cash::instrument::{BankAccount, Means};
use reckoner_ledger::cash::payment::{Direction, Payment, Route};
use reckoner_ledger::cash::reference::Reference;
use reckoner_ledger::day::Day;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{ReconcileReply, ReconcileRequest};
use reckoner_shard::machine::command::Done;

use crate::access::caller;

/// Problems of bank files that are answered.
const PROBLEMS_MAX: usize = 100;

pub async fn run(context: &Arc<Context>, request: ReconcileRequest) -> Result<ReconcileReply, ApiError> {
    let read = move || request.bank_files.iter().map(|xml| pain::read(xml)).collect::<Result<Vec<_>, _>>();
    let files = workers::run(context.workers.as_ref(), read).await;
    let files = files.map_err(|lost| ApiError::unavailable(lost.to_string()))?.map_err(ApiError::invalid)?;
    calls::latest_map(context).await?;
    if !files.is_empty() && context.meta.state().commerce().restores.is_empty() {
        return Err(ApiError::invalid(
            "this cluster was never restored from a backup, so there are no bank files to reconcile",
        ));
    }
    let mut reply = ReconcileReply::default();

    // What was refused before may have been mended since.
    let state = context.meta.state();
    if state.commerce().has_passed_over || !state.commerce().book_problems.is_empty() {
        change_tables(context, &CommerceChange::ReadBookAgain).await?;
    }
    loop {
        let page = provider_book::read_page(context, context.meta.state().commerce().book_read).await?;
        (reply.read, reply.taken_in) = (reply.read + page.read, reply.taken_in + page.taken_in);
        if !page.has_more {
            break;
        }
    }
    for (name, kind, orders) in files {
        take_in_file(context, (name, kind), &orders, &mut reply).await?;
    }

    let state = context.meta.state();
    reply.problems.truncate(PROBLEMS_MAX);
    reply.problems.extend(state.commerce().problems().cloned());
    reply.problems.extend(state.commerce().book_awaited.filter(|least| *least > 0).map(|least| {
        let (read, next) = (state.commerce().book_read, "check the `payment_provider` setting on every node");
        format!(
            "the payment provider's transaction log had {least} records before the cluster was restored, but only \
             {read} have been read since; {next}"
        )
    }));
    if request.resume && (reply.problems.is_empty() || request.despite) {
        change_tables(context, &CommerceChange::Resume).await?;
    }
    Ok(ReconcileReply { held: context.meta.state().commerce().is_held, ..reply })
}

async fn take_in_file(
    context: &Arc<Context>,
    (name, kind): (String, FileKind),
    orders: &[BankOrder],
    reply: &mut ReconcileReply,
) -> Result<(), ApiError> {
    let unreadable = |error| ApiError::invalid(format!("file {name} was not created by this cluster: {error}"));
    let changes =
        orders.iter().map(|order| take_in(&name, kind, order)).collect::<Result<_, _>>().map_err(unreadable)?;
    let (is_paybacks, made_at) = (kind == FileKind::Paybacks, caller::now(context));
    let row = BankFileRow {
        is_paybacks,
        made_at,
        creditor: None,
        is_complete: true,
        has_amendments: false,
        has_invoice_numbers: false,
    };
    change_tables(context, &CommerceChange::PutFile(name.clone(), row)).await?;

    // The tables remember a file until all of it is in, since the call that resumes need not name it.
    let note = async |why: Option<String>| {
        let problem = why.map(|why| format!("file {name} {why}, so pass it to the next reconciliation again"));
        change_tables(context, &CommerceChange::FileRead(name.clone(), problem)).await
    };
    note(Some("was not read completely".to_owned())).await?;
    let before = reply.problems.len();
    for (order, result) in orders.iter().zip(books::change_all(context, changes).await?) {
        reply.read += 1;
        reply.taken_in += u64::from(result == Ok(Done::Changed));
        reply.problems.extend(result.err().map(|why| format!("file {name}, {}: {}", order.holder, why.detail)));
    }
    let (missing, all) = (reply.problems.len() - before, orders.len());
    note((missing > 0).then(|| format!("has payments that are missing from the ledger ({missing} of {all})")))
        .await
        .map(drop)
}

fn take_in(file: &str, kind: FileKind, order: &BankOrder) -> anyhow::Result<BooksChange> {
    let (id, day) = (order.id.parse()?, Day::of(Timestamp::of_date(order.day)?));
    let direction = if kind == FileKind::Debits { Direction::In } else { Direction::Out };
    let account = BankAccount {
        iban: order.iban.as_str().into(),
        holder: order.holder.as_str().into(),
        mandate: None,
        address: None,
    };
    let payment = Payment {
        route: Route::Bank,
        is_taken_in: true,
        instrument: Some(("".into(), Means::Account(Box::new(account)))),
        file: Some(file.into()),
        reference: order.request.map(Reference::Hashed),
        of: order.text.strip_prefix("refund of ").and_then(|id| id.parse().ok()),
        ..Payment::new(id, direction, (Money(order.amount), "EUR".parse()?), day)
    };
    let covers =
        order_text::cited_items(&order.text).filter(|_| direction == Direction::In).map(str::to_owned).collect();
    Ok((id.home().0, SlotAction::OfPayment { id, action: PayerAction::TakeIn { payment: Box::new(payment), covers } }))
}
