//! Tells how a bill is paid, so that its invoice can state it.

use reckoner_sdk::proto::{SettlementReply, SettlementRequest};
use reckoner_shard::base::time::Timestamp;
use reckoner_shard::books::cash::settlement::{Settlement, SettlementMethod};
use reckoner_shard::books::ledger::ItemKey;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

use crate::routing::context::Context;

pub fn reply(context: &Context, books: Option<&PayerBooks>, request: &SettlementRequest) -> SettlementReply {
    let Settlement { prepaid, method } = books.and_then(|books| settlement_of(books, request)).unwrap_or_default();
    let reply = |method: &str| SettlementReply {
        prepaid: prepaid.to_string(),
        method: method.to_owned(),
        ..SettlementReply::default()
    };
    match method {
        SettlementMethod::Transfer => reply("transfer"),
        SettlementMethod::Card => reply("card"),
        SettlementMethod::NothingDue => reply("none"),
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

fn settlement_of(books: &PayerBooks, request: &SettlementRequest) -> Option<Settlement> {
    let ItemKey::Bill(number) = ItemKey::owed(&request.bill, &books.name) else { return None };
    let terms = books.payer.terms_of(&books.catalogue.terms);
    Some(books.payer.settlement(number, Timestamp(request.issued_at_ns), terms, books.today))
}

/// The identifier in the latest direct debit file, which the next file reuses.
fn creditor_id(context: &Context) -> String {
    let state = context.meta.state();
    let files = state.commerce().files.values().filter(|file| !file.is_paybacks);
    let latest = files.filter_map(|file| Some((file.made_at, &file.creditor.as_ref()?[3]))).max();
    latest.map(|(_, id)| id.clone()).unwrap_or_default()
}
