//! A payer's statement of account, as data and as a PDF.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::placement::slot_of;
use reckoner_render::books::part::EntryRange;
use reckoner_render::books::period::{DayRange, Locks};
use reckoner_render::books::statement::statement_lines;
use reckoner_render::invoice::account_statement;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{AccountStatement, AccountStatementRequest};
use reckoner_terms::document::ContractDocument;

use super::entries::{self, add_invoice_numbers};
use super::locks;
use crate::api::receivables::books_wire::payer_in;
use crate::api::wire;

pub async fn compute(context: &Arc<Context>, request: &AccountStatementRequest) -> Result<AccountStatement, ApiError> {
    let payer = if request.payer.is_empty() { &request.customer } else { &request.payer };
    let ((root, payer), period) = (payer_in(&request.customer, payer)?, request.period.parse::<DayRange>());
    let (period, locks) = (period.map_err(ApiError::of_client)?, locks::list(context).await?.locks);
    let (view, locks) =
        (wire::read_of(context, &root, None).await?.1.view, Locks::new(&locks).map_err(ApiError::of_client)?);
    view.root(&root)?;

    let range = EntryRange { since: Timestamp::FIRST, until: Timestamp::END, with_invoice_numbers: true };
    let mut entries = match view.slot(slot_of(root.as_str())) {
        Some(data) => entries::read(context, data, (range, &locks), root.as_str()).await?,
        None => Vec::new(),
    };
    entries.retain(|entry| entry.payer() == payer.as_str());
    if entries.iter().all(|entry| entry.receivable().is_none()) {
        let detail = format!("payer '{payer}' has no bill or payment in the receivables ledger");
        return Err(Refusal::new(Reason::NotFound, detail).into());
    }
    add_invoice_numbers(context, &view, entries.iter_mut()).await?;
    let rows =
        context.offload().run(move || Ok(statement_lines(&entries, period))).await.map_err(ApiError::of_client)?;
    let (from, to) = (period.first.to_string(), period.last.to_string());
    Ok(AccountStatement { customer: root.to_string(), payer: payer.to_string(), from, to, rows })
}

/// The parties are those of the payer's next invoice.
pub async fn print(context: &Arc<Context>, statement: AccountStatement) -> Result<Vec<u8>, ApiError> {
    let (root, payer) = payer_in(&statement.customer, &statement.payer)?;
    let profile = wire::read_of(context, &root, None).await?.1.view.profile(&root)?;
    let documents = context.client.recent_documents(&root).await.map_err(ApiError::of_client)?;
    let contract = documents.contracts.last().and_then(|text| ContractDocument::from_json(&text.json).ok());
    let bill_to = contract.as_ref().and_then(|contract| BillToDocument::of(&contract.bill_to, &payer));
    let recipient = if payer == root { profile.recipient(bill_to) } else { bill_to.cloned().unwrap_or_default() };

    let reader = InvoiceReader::new(context.client.clone(), context.offload());
    let seller = match documents.catalogue.and_then(|version| version.hash[..].try_into().ok()) {
        Some(hash) => reader.seller(hash).await.map_err(ApiError::of_client)?,
        None => Arc::default(),
    };
    let write = move || account_statement::pdf(&statement, &seller.issuer, &recipient);
    reader.offload.run(write).await.map_err(ApiError::of_client)
}
