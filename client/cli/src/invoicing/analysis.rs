//! `bills variance` and `bills savings`: why a cycle costs more than another, and what a customer's terms have saved.

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CurrencyVariance, Saving, SavingsReply, SavingsRequest, VarianceReply, VarianceRequest};
use serde_json::json;

use crate::Exit;
use crate::output::Out;

/// The bills to analyse.
#[derive(Args, Clone, Debug)]
pub struct BillOwner {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// Include only this payer's bills
    #[arg(long, value_name = "ACCOUNT")]
    payer: Option<AccountId>,
}

/// Arguments of `bills variance`.
#[derive(Args, Clone, Debug)]
pub struct VarianceArguments {
    #[command(flatten)]
    owner: BillOwner,
    /// Billing cycle to explain, such as 2026-06. Defaults to the current cycle
    #[arg(long)]
    cycle: Option<CycleId>,
    /// Billing cycle to compare it with. Defaults to the cycle before
    #[arg(long, value_name = "CYCLE")]
    against: Option<CycleId>,
}

/// Arguments of `bills savings`.
#[derive(Args, Clone, Debug)]
pub struct SavingsArguments {
    #[command(flatten)]
    owner: BillOwner,
    /// First billing cycle, such as 2026-01. Defaults to the customer's first
    #[arg(long, value_name = "CYCLE")]
    from: Option<CycleId>,
    /// Last billing cycle, inclusive. Defaults to the current cycle
    #[arg(long, value_name = "CYCLE")]
    until: Option<CycleId>,
}

pub(super) async fn variance(arguments: VarianceArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let VarianceArguments { owner: BillOwner { customer, payer }, cycle, against } = arguments;
    let request = VarianceRequest {
        customer: customer.to_string(),
        payer: text(payer),
        cycle: text(cycle),
        against: text(against),
    };
    let VarianceReply { cycle, against, currencies } = client.variance(request).await?;
    if out.is_json() {
        out.json(&json!({ "cycle": cycle, "against": against, "currencies": currencies }));
        return Ok(Exit::Ok);
    }

    if currencies.is_empty() {
        out.line(&format!("{customer} has no charges in {against} or {cycle}"));
    }
    for CurrencyVariance { currency, before, after, difference, parts } in currencies {
        out.line(&format!("{against}: {before} {currency}, {cycle}: {after} {currency}, difference {difference}"));
        let rows = Vec::from_iter(parts.into_iter().map(|part| vec![part.cause, part.subject, part.amount]));
        if !rows.is_empty() {
            out.table(&["cause", "subject", "amount"], &[2], rows);
        }
    }
    Ok(Exit::Ok)
}

pub(super) async fn savings(arguments: SavingsArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let SavingsArguments { owner: BillOwner { customer, payer }, from, until } = arguments;
    let request =
        SavingsRequest { customer: customer.to_string(), payer: text(payer), from: text(from), until: text(until) };
    let SavingsReply { from, until, savings } = client.savings(request).await?;
    if out.is_json() {
        out.json(&json!({ "from": from, "until": until, "savings": savings }));
    } else if savings.is_empty() {
        out.line(&format!("{customer} has no savings from {from} to {until}"));
    } else {
        out.line(&format!("savings of {customer} from {from} to {until}, before tax"));
        let rows = savings.into_iter().map(|Saving { kind, id, amount, currency }| vec![kind, id, amount, currency]);
        out.table(&["kind", "id", "saved", ""], &[2], rows.collect());
    }
    Ok(Exit::Ok)
}

fn text(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}
