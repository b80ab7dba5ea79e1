//! `accounts add`: adds one account to a customer.

use clap::Args;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AddAccountReply, AddAccountRequest};
use serde_json::json;

use crate::output::Out;
use crate::{Exit, Globals};

/// Arguments of `accounts add`.
#[derive(Args, Clone, Debug)]
pub struct AddArguments {
    /// ID of the new account
    pub account: String,
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: String,
    /// One of the customer's payers. Defaults to the payer of the root account
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<String>,
    /// Billing group of the account, which is created if it is new
    #[arg(long)]
    pub group: Option<String>,
    /// Date or time at which the account joins. Defaults to the customer's first billing cycle
    #[arg(long, value_name = "TIME")]
    pub from: Option<Timestamp>,
}

/// Runs `accounts add`.
pub async fn run(arguments: AddArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let AddArguments { account: id, customer, payer, group, from } = arguments;
    let (payer, group, from_ns) = (payer.unwrap_or_default(), group.unwrap_or_default(), from.map(|from| from.0));
    let request = AddAccountRequest { customer: customer.clone(), id, payer, group, from_ns };
    let AddAccountReply { verdict, id, payer } = globals.connect().await?.add_account(request).await?;
    match verdict.as_str() {
        _ if out.is_json() => out.json(&json!({ "verdict": verdict, "id": id, "payer": payer })),
        "same" => out.line(&format!("{customer} already has account {id}; nothing was changed")),
        _ => out.line(&format!("added account {id} to {customer}, paid by {payer}")),
    }
    Ok(Exit::Ok)
}
