//! Tells how a bill is paid, so that its invoice can state it.

use std::sync::Arc;

use reckoner_cluster::peers::feed::{self, EventFilter};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_ledger::cash::settlement::{Settlement, SettlementMethod};
use reckoner_ledger::ledger::ItemKey;
use reckoner_ledger::notify::event::Event;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{SettlementReply, SettlementRequest};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

pub async fn reply(
    context: &Arc<Context>,
    (view, books): (&View, &PayerBooks),
    request: &SettlementRequest,
) -> Result<SettlementReply, ApiError> {
    let (payer, issued_at) = (&books.payer, Timestamp(request.issued_at_ns));
    let settlement = match ItemKey::owed(&request.bill, &books.name) {
        key @ ItemKey::Bill(number) if payer.ledger.get(&key).is_some() => {
            Some(payer.settlement(number, issued_at, payer.terms_of(&books.catalogue.terms), books.today))
        }
        ItemKey::Bill(number) if !payer.predates_ledger(number) => {
            payer.past_settlement(number, &events_since(context, (view, books), issued_at).await?)
        }
        _ => None,
    };
    Ok(settlement_out(context, settlement.unwrap_or_default()))
}

/// The payer's events about bills, payments and payment methods, from the entry that issued a bill on.
async fn events_since(
    context: &Arc<Context>,
    (view, books): (&View, &PayerBooks),
    issued_at: Timestamp,
) -> Result<Vec<Event>, ApiError> {
    let Some(data) = view.slot(slot_of(books.customer.as_str())) else { return Ok(Vec::new()) };
    let (types, mut after, mut events) = (["bill.*", "payment.*", "instrument.*"].map(str::to_owned), 0, Vec::new());

    // The bills of one entry are dated some nanoseconds apart.
    let since = Timestamp(issued_at.0.saturating_sub(SECOND));
    while after < data.books.feed.last {
        let filter = EventFilter { since, types: &types, customer: books.customer.as_str() };
        let run =
            feed::read(context, (data.slot, &data.books.feed), after, filter).await.map_err(ApiError::unavailable)?;
        events.extend(
            run.events.into_iter().map(|(_, event)| event).filter(|event| event.payer.as_ref() == Some(&books.name)),
        );
        after = run.read_to;
    }
    Ok(events)
}

fn settlement_out(context: &Context, Settlement { prepaid, method }: Settlement) -> SettlementReply {
    let reply = |method: &str| SettlementReply {
        prepaid: prepaid.to_string(),
        method: method.to_owned(),
        ..SettlementReply::default()
    };
    match method {
        SettlementMethod::Transfer => reply("transfer"),
        SettlementMethod::Card => reply("card"),
        SettlementMethod::NothingDue => reply("none"),
        SettlementMethod::Paid => SettlementReply { settled_by: "payment".to_owned(), ..reply("none") },
        SettlementMethod::Credited => SettlementReply { settled_by: "credit".to_owned(), ..reply("none") },
        SettlementMethod::Debit(debit) => SettlementReply {
            amount: debit.amount.to_string(),
            day: debit.day.to_string(),
            mandate: debit.mandate,
            iban: debit.masked_iban,
            creditor_id: creditor_id(context),
            ..reply("debit")
        },
    }
}

/// The identifier in the latest direct debit file, which the next file reuses.
fn creditor_id(context: &Context) -> String {
    let state = context.meta.state();
    let files = state.commerce().files.values().filter(|file| !file.is_paybacks);
    let latest = files.filter_map(|file| Some((file.made_at, &file.creditor.as_ref()?[3]))).max();
    latest.map(|(_, id)| id.clone()).unwrap_or_default()
}
