//! Refunds of a bill. Money comes back by a credit note, and charges that a prepayment has paid go back to it.

use std::sync::Arc;

use reckoner_cluster::replica::authorization::sources;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::add_to_refusal;
use reckoner_core::base::id::ClauseId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::pricing::order::Stage;
use reckoner_rating::adjustments::refund::{check_line, check_service};
use reckoner_rating::body::bill::{BillBody, Source};
use reckoner_rating::invoicing::kind::{Cause, Kind, Refund};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{CloseReply, RefundRequest};
use reckoner_shard::machine::command::Command;
use reckoner_terms::balance::BalanceKind;
use tokio::time::{Instant, sleep};

use super::close::{LOOK_INTERVAL, made, read_upgraded};
use super::issued::{self, IssuedBillRow};
use crate::access::caller::{self, Caller};
use crate::api::customers::{amendment, texts};
use crate::api::wire;

/// Credits a bill, or the charge of one of its lines or services, and waits for the documents until `deadline`. Without
/// any, nothing was left to credit.
pub async fn refund(
    context: &Arc<Context>,
    caller: &Caller,
    (request, line, service): (RefundRequest, Option<u32>, Option<String>),
    deadline: Instant,
) -> Result<CloseReply, ApiError> {
    let root = wire::account_in(&request.customer)?;
    let amount = request.amount.parse::<Money>();
    let amount = amount.map_err(|error| ApiError::invalid(format!("amount '{}': {error}", request.amount)))?;
    let view = read_upgraded(context, &root, deadline).await?.view;
    let bill = issued::by_number(context, &view, &root, &request.number).await?;
    if bill.kind == Kind::Refund {
        let detail = format!("{} is a credit note and cannot be refunded; specify the original bill", request.number);
        return Err(Refusal::new(Reason::InvalidValue, detail).into());
    }
    let body = Arc::new(issued::body_of(context, &root, &bill).await?);
    let checked = line.map(|line| check_line(&body, line)).or_else(|| Some(check_service(&body, service.as_ref()?)));
    if let Some(Err(why)) = checked {
        return Err(Refusal::new(Reason::InvalidValue, format!("cannot credit {}: {why}", request.number)).into());
    }

    let has_wallets = supports(view.machine, Feature::Wallets);
    let purchases = body.balances.iter().filter(|posting| has_wallets && posting.key.kind == BalanceKind::Purchase);
    let bought = Vec::from_iter(purchases.filter_map(|posting| ClauseId::new(&posting.key.of).ok()));
    let unspent = sources::unspent(context, (&view, &root), (bought, bill.cycle), caller::now(context)).await?;
    let reference = if request.reference.is_empty() { request.reason.clone() } else { request.reference };
    let (payer, number) = (bill.envelope.payer.clone(), bill.envelope.number);
    let asked = Refund { payer, number, amount, reason: request.reason, reference, line, service, unspent };
    let run = Command::StartBillingRun { root: root.clone(), cycle: bill.cycle, cause: Cause::Refund(asked.clone()) };
    let reply = match made(context, &root, bill.cycle, &run, deadline).await {
        Err(error) => return Err(add_to_refusal(context, &view, (&root, &asked.payer), error).await),
        Ok(reply) => reply,
    };

    let credited: i128 = reply.bills.iter().filter_map(|note| Some(note.payable.parse::<Money>().ok()?.0)).sum();
    let rest = Refund { amount: Money(amount.0 + credited), ..asked };
    let is_prepaid = body.lines.iter().any(|line| line.stage == Stage::Prepayment);
    if !has_wallets || !is_prepaid || reply.state != "issued" || rest.amount <= Money::ZERO {
        return Ok(reply);
    }
    match Box::pin(return_to_wallet(context, caller, (&body, &rest), reply.clone(), deadline)).await {
        // The credit note stands, and its amount shows that the rest was not credited.
        Err(ApiError::Refused(refusal)) if refusal.reason == Reason::InvalidValue && credited != 0 => Ok(reply),
        result => result,
    }
}

/// Grants the credit that frees a part of a prepayment, and adds the bill that shows it to a `reply`.
async fn return_to_wallet(
    context: &Arc<Context>,
    caller: &Caller,
    (body, asked): (&Arc<BillBody>, &Refund),
    mut reply: CloseReply,
    deadline: Instant,
) -> Result<CloseReply, ApiError> {
    let (root, cycle) = (&body.root, body.cycle);
    let prepare = async || {
        let view = wire::read_of(context, root, None).await?.1.view;
        amendment::newest_catalogue(context, &view, &*view.hierarchy(root)?).await?;
        let documents = Vec::from_iter(documents(context, body).await?.into_iter().map(|(_, document)| document));
        let (body, asked, now, blobs) = (body.clone(), asked.clone(), caller::now(context), context.catalogues.clone());
        let change = move || view.refund_to_wallet((&body, &documents), (&asked, now), blobs.as_ref());
        texts::on_worker(context, change).await
    };
    let amount = loop {
        match amendment::commit(context, (caller, root), &prepare).await {
            Ok((Some(amount), _)) => break amount,
            Ok((None, _)) => return Ok(reply),
            // Other bills of the customer are being computed.
            Err(ApiError::Refused(Refusal { reason: Reason::CloseOldestFirst, .. })) if Instant::now() < deadline => {
                sleep(LOOK_INTERVAL).await
            }
            Err(error) => return Err(error),
        }
    };
    reply.returned_to_prepayment = Some(amount.digits(body.priced_in()));

    let id = asked.credit_id();
    let has_credit = |(_, document): &(IssuedBillRow, BillBody)| {
        document.lines.iter().any(|line| matches!(&line.source, Source::Clause { clause, .. } if clause.as_str() == id))
    };
    let mut bill = documents(context, body).await?.into_iter().find(has_credit);
    if bill.is_none() {
        let run = Command::StartBillingRun { root: root.clone(), cycle, cause: Cause::Asked };
        match made(context, root, cycle, &run, deadline).await {
            Ok(issued) => (reply.state, reply.position) = (issued.state, issued.position),
            // The correction was issued by itself, or an earlier cycle has to close first.
            Err(ApiError::Refused(Refusal { reason: Reason::CycleClosed | Reason::CycleNotOpen, .. })) => {}
            Err(error) => return Err(error),
        }
        bill = documents(context, body).await?.into_iter().find(has_credit);
    }
    if let Some((bill, _)) = bill {
        reply.bills.push(issued::summary(context, root, &bill).await?);
    }
    Ok(reply)
}

/// All documents that a bill's payer has in its cycle.
async fn documents(context: &Arc<Context>, bill: &BillBody) -> Result<Vec<(IssuedBillRow, BillBody)>, ApiError> {
    let (view, mut documents) = (wire::read_of(context, &bill.root, None).await?.1.view, Vec::new());
    for row in issued::of_cycle(context, &view, &bill.root, bill.cycle).await? {
        if row.envelope.payer == bill.payer {
            let body = issued::body_of(context, &bill.root, &row).await?;
            documents.push((row, body));
        }
    }
    Ok(documents)
}
