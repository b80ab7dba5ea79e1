//! Issues one-off invoices.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::{Quantity, Rate, parse_scaled};
use reckoner_rating::invoicing::kind::{Cause, OneOff, OneOffLine};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{self, CreateInvoiceRequest, IssuedReply};
use tokio::time::Instant;

use super::requested_run::RequestedRun;
use crate::access::caller;
use crate::api::wire;

/// A percentage with this many decimals is a share at the scale of a [`Rate`].
const PERCENT_DECIMALS: u32 = 16;

pub async fn create(
    context: &Arc<Context>,
    request: CreateInvoiceRequest,
    deadline: Instant,
) -> Result<IssuedReply, ApiError> {
    let (root, form) = (&wire::account_in(&request.customer)?, request.form());
    let (_, read) = wire::read_of(context, root, None).await?;
    let payer = match (request.payer.as_str(), read.view.hierarchy(root)?.payers()) {
        ("", [only]) => only.clone(),
        ("", _) => return Err(ApiError::invalid(format!("customer '{root}' has several payers; specify the payer"))),
        (payer, _) => wire::account_in(payer)?,
    };
    let lines = request.lines.into_iter().zip(1..).map(line_in).collect::<Result<_, _>>()?;
    let cause = Cause::OneOff(OneOff::new(payer, request.reference, lines));

    let cycles = read.view.cycles(root)?;
    let cycle = cycles.calendar.cycle_at(caller::now(context)).max(cycles.open);
    let mut run = RequestedRun { context, root, cycle, cause, form, deadline };
    match run.preview().await? {
        Some(preview) if request.preview => Ok(run.show(&preview, Vec::new())),
        _ => run.issue().await,
    }
}

fn line_in((line, number): (proto::OneOffLine, usize)) -> Result<OneOffLine, ApiError> {
    let proto::OneOffLine { description, quantity, unit_price, service, tax_percent } = line;
    let invalid = |field: &'static str| move |error| ApiError::invalid(format!("line {number}, {field}: {error}"));
    let quantity = if quantity.is_empty() { Quantity::ONE } else { quantity.parse().map_err(invalid("quantity"))? };
    let tax = (!tax_percent.is_empty()).then(|| parse_scaled(&tax_percent, PERCENT_DECIMALS).map(Rate));
    let (unit_price, tax) =
        (unit_price.parse().map_err(invalid("unit price"))?, tax.transpose().map_err(invalid("tax rate"))?);
    Ok(OneOffLine { description, quantity, unit_price, service, tax })
}
