//! Lists, retries and dismisses the emails that could not be sent.

use std::sync::Arc;

use reckoner_cluster::background::receivables::mail_delivery::{event_of, failure_of};
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::Slot;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::notify::mail::{MAIL_LANE, MailFailure};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{FailedMail, ListFailedMailReply, MailReply};
use reckoner_shard::machine::command::Done;
use reckoner_shard::machine::query::View;

use super::books_wire::{PAGE_ROWS, first_slot, slots_from, token_after};
use super::events::position_of;
use crate::access::caller;

pub async fn list(context: &Arc<Context>, token: &str) -> Result<ListFailedMailReply, ApiError> {
    let (view, slots) = slots_from(context, first_slot(token)?).await?;
    let (state, mut reply) = (context.meta.state(), ListFailedMailReply::default());
    for slot in slots {
        reply.next_page_token = token_after(slot);
        let Some(data) = view.slot(slot) else { continue };
        if let Some(failure) = data.books.feed.lanes.get(&MAIL_LANE).and_then(|lane| lane.failure.as_ref()) {
            reply.server_problem = failure.why.to_string();
        }
        for (number, own) in data.books.failed_mail.all() {
            let invoice_numbers = invoice_numbers(context, &view, (slot, *number)).await.unwrap_or_default();
            reply.failures.push(FailedMail {
                event: format!("evt_{slot}_{}_{number}", state.commerce().generation(own.at)),
                customer: own.customer.to_string(),
                text: own.text.to_string(),
                reason: own.why.to_string(),
                attempts: own.attempts,
                retry_at_ns: own.retry_at.map(|at| at.0),
                invoice_numbers,
            });
        }
        if reply.failures.len() >= PAGE_ROWS {
            break;
        }
    }
    Ok(reply)
}

/// `None` if the event or its bills cannot be read, which may be why its email has failed.
async fn invoice_numbers(context: &Arc<Context>, view: &View, (slot, number): (Slot, u64)) -> Option<Vec<String>> {
    let data = view.slot(slot).filter(|data| !data.numbers.used.is_empty())?;
    let event = event_of(context, (slot, &data.books.feed), number).await.ok()??;
    let mut numbers = InvoiceNumbers::read(context, view, BillMention::in_event(&event)).await.ok()?.in_event(&event);
    numbers.retain(|number| !number.is_empty());
    Some(numbers)
}

pub async fn retry(context: &Arc<Context>, id: &str) -> Result<MailReply, ApiError> {
    if context.mailer.is_none() {
        return Err(ApiError::invalid("no SMTP server is configured; set `smtp_server` on every node"));
    }
    let (slot, number) = event_in(context, id)?;
    let shard = shard_client::shard_of(context, slot)?;
    let view = shard_client::read(context, shard, Some(slot), Freshness::Linearizable).await?.view;
    let books = view.slot(slot).map(|data| data.books.clone()).unwrap_or_default();
    let failure = match books.failed_mail.all().get(&number) {
        Some(known) => Some(known.clone()),
        None => event_of(context, (slot, &books.feed), number)
            .await
            .map_err(ApiError::unavailable)?
            .as_ref()
            .and_then(failure_of),
    };
    let detail =
        || format!("there is no event {id:.60} that causes an email; take the id from the failed emails or the events");
    let failure =
        failure.ok_or_else(|| Refusal::new(Reason::NotFound, detail()).with_next_step(NextStep::ListFailedMail))?;
    set(context, (slot, number), Some(MailFailure { retry_at: Some(caller::now(context)), ..failure })).await
}

pub async fn dismiss(context: &Arc<Context>, id: &str) -> Result<MailReply, ApiError> {
    set(context, event_in(context, id)?, None).await
}

fn event_in(context: &Context, id: &str) -> Result<(Slot, u64), ApiError> {
    position_of(context, id)
        .ok_or_else(|| ApiError::invalid("`event` must be the ID of an event in this cluster, such as evt_17_1_5"))
}

async fn set(
    context: &Arc<Context>,
    (slot, number): (Slot, u64),
    failure: Option<MailFailure>,
) -> Result<MailReply, ApiError> {
    let done = books::change(context, (slot, SlotAction::Mail { number, failure })).await?;
    Ok(MailReply { verdict: if done == Done::Changed { "changed" } else { "same" }.to_owned() })
}
