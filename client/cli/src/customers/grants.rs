//! `customers credit`, `coupon`, `end-grant`, `top-up` and `auto-top-up`.

use clap::{Args, Subcommand};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    EndGrantRequest, GrantCouponRequest, GrantCreditRequest, GrantReply, SetAutoTopUpRequest, StopAutoTopUpRequest,
    TopUpRequest,
};
use serde_json::json;

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `customers` that change a customer's grants.
#[derive(Subcommand, Clone, Debug)]
pub enum GrantCommand {
    /// Grant a credit, which pays for charges until it is used up
    Credit {
        #[command(flatten)]
        clause: ClauseArguments,
        /// Amount of the credit before tax, in the catalogue's currency
        #[arg(long)]
        amount: String,
        /// Number of months after which the credit expires. By default, it never expires
        #[arg(long, value_name = "NUMBER")]
        months: Option<u32>,
        /// Apply the credit before coupons and prepayments, or after all discounts and fees
        #[arg(long, value_parser = ["before", "after"], default_value = "before")]
        stage: String,
    },
    /// Grant a coupon, which takes a percentage or an amount off each billing cycle
    Coupon {
        #[command(flatten)]
        clause: ClauseArguments,
        /// Percentage to take off
        #[arg(long, required_unless_present = "amount", conflicts_with = "amount")]
        percent: Option<String>,
        /// Amount to take off in each billing cycle, in the catalogue's currency
        #[arg(long)]
        amount: Option<String>,
        /// Number of paid months that the coupon covers. Defaults to 1
        #[arg(long, value_name = "NUMBER")]
        months: Option<u32>,
        /// Give the coupon no end
        #[arg(long, conflicts_with = "months")]
        forever: bool,
    },
    /// Add an amount to a customer's prepayment, or sell the customer a first one
    TopUp {
        #[command(flatten)]
        target: PrepaymentArguments,
        /// ID of the top-up, such as an order number. Repeating the command with the same ID changes nothing
        #[arg(long)]
        id: String,
        /// Amount to add, in the catalogue's currency
        #[arg(long)]
        amount: String,
        /// Require a card, and do not wait for its payment. A payer with a card always pays first
        #[arg(long)]
        after_payment: bool,
        /// Time after which the top-up expires, such as '12 months', '90 days' or never. Defaults to the catalogue's
        #[arg(long, value_name = "TIME")]
        expires_after: Option<String>,
    },
    /// Make a customer's prepayment top itself up whenever its balance is low
    AutoTopUp {
        #[command(flatten)]
        target: PrepaymentArguments,
        /// Amount of each top-up, in the catalogue's currency
        #[arg(long, required_unless_present = "stop")]
        amount: Option<String>,
        /// Balance below which a top-up is bought
        #[arg(long, value_name = "AMOUNT", required_unless_present = "stop")]
        below: Option<String>,
        /// Most automatic top-ups in one billing cycle, from 1 to 31. Defaults to 5
        #[arg(long, value_name = "NUMBER")]
        limit: Option<u32>,
        /// Stop the automatic top-ups
        #[arg(long, conflicts_with_all = ["amount", "below", "limit"])]
        stop: bool,
        /// Require a card. A payer with a card always pays for each top-up first
        #[arg(long, conflicts_with = "stop")]
        after_payment: bool,
        /// Time after which each top-up expires, such as '12 months', '90 days' or never. Defaults to the catalogue's
        #[arg(long, value_name = "TIME", conflicts_with = "stop")]
        expires_after: Option<String>,
    },
    /// End a credit or a coupon
    EndGrant {
        /// Customer ID, which is the ID of the customer's root account
        customer: String,
        /// ID of the credit or the coupon
        #[arg(long)]
        id: String,
        /// First billing cycle without the grant, such as 2026-10. Defaults to the next cycle
        #[arg(long, value_name = "CYCLE")]
        until: Option<String>,
    },
}

/// The arguments that credits and coupons share.
#[derive(Args, Clone, Debug)]
pub struct ClauseArguments {
    /// Customer ID, which is the ID of the customer's root account
    pub customer: String,
    /// ID of the grant. Repeating the command with the same ID changes nothing
    #[arg(long)]
    pub id: String,
    /// Description on the bill. Defaults to the ID
    #[arg(long)]
    pub text: Option<String>,
    /// Earliest billing cycle, such as 2026-09, or first_charge to wait until a trial has ended. Defaults to the
    /// current cycle. A coupon with an end always waits for the first charge
    #[arg(long, value_name = "CYCLE")]
    pub effective: Option<String>,
}

/// The arguments that select a prepayment.
#[derive(Args, Clone, Debug)]
pub struct PrepaymentArguments {
    /// Customer ID, which is the ID of the customer's root account
    pub customer: String,
    /// ID of the prepayment clause, if the customer has several
    #[arg(long, value_name = "ID")]
    pub prepayment: Option<String>,
}

/// Runs one of the verbs.
pub async fn run(command: GrantCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (client, field) = (globals.connect().await?, Option::<String>::unwrap_or_default);
    let (action, reply) = match command {
        GrantCommand::Credit { clause: ClauseArguments { customer, id, text, effective }, amount, months, stage } => {
            let [text, effective] = [text, effective].map(field);
            let request = GrantCreditRequest { customer, id, amount, text, effective, months, stage };
            ("granted credit", client.grant_credit(request).await?)
        }
        GrantCommand::Coupon { clause, percent, amount, months, forever } => {
            let ClauseArguments { customer, id, text, effective } = clause;
            let [percent, amount, text, effective] = [percent, amount, text, effective].map(field);
            let request = GrantCouponRequest { customer, id, percent, amount, text, effective, months, forever };
            ("granted coupon", client.grant_coupon(request).await?)
        }
        GrantCommand::EndGrant { customer, id, until } => {
            ("ended grant", client.end_grant(EndGrantRequest { customer, id, until: field(until) }).await?)
        }
        GrantCommand::TopUp {
            target: PrepaymentArguments { customer, prepayment },
            id,
            amount,
            after_payment,
            expires_after,
        } => {
            let [prepayment, expires_after] = [prepayment, expires_after].map(field);
            let request = TopUpRequest { customer, id, amount, prepayment, after_payment, expires_after };
            ("topped up prepayment", client.top_up(request).await?)
        }
        GrantCommand::AutoTopUp { target: PrepaymentArguments { customer, prepayment }, stop: true, .. } => {
            let request = StopAutoTopUpRequest { customer, prepayment: field(prepayment) };
            ("stopped automatic top-ups of prepayment", client.stop_auto_top_up(request).await?)
        }
        GrantCommand::AutoTopUp {
            target: PrepaymentArguments { customer, prepayment },
            amount,
            below,
            limit,
            after_payment,
            expires_after,
            ..
        } => {
            let [amount, below, prepayment, expires_after] = [amount, below, prepayment, expires_after].map(field);
            let request =
                SetAutoTopUpRequest { customer, amount, below, limit, prepayment, after_payment, expires_after };
            ("set automatic top-ups of prepayment", client.set_auto_top_up(request).await?)
        }
    };
    show(action, &reply, out);
    Ok(Exit::Ok)
}

fn show(action: &str, reply: &GrantReply, out: &Out) {
    let GrantReply { verdict, clause, effective, until, amount, warnings } = reply;
    warnings.iter().for_each(|warning| out.warn(warning));
    if out.is_json() {
        return out.json(&json!({
            "verdict": verdict, "clause": clause, "effective": effective, "until": until, "amount": amount,
        }));
    }
    if verdict == "same" {
        return out.line(&format!("already {action} {clause}; nothing was changed"));
    }
    if verdict == "waiting" {
        return out.line(&format!("the top-up of prepayment {clause} is waiting for its payment"));
    }
    if effective.is_empty() {
        return out.line(&format!("{action} {clause}, which applies to no cycle now"));
    }
    let amount = amount.as_ref().map(|amount| format!("amount {amount}, ")).unwrap_or_default();
    let end = if until.is_empty() { "with no end".to_owned() } else { format!("until the start of {until}") };
    out.line(&format!("{action} {clause} ({amount}from {effective} {end})"));
}
