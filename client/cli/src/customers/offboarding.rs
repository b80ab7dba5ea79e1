//! `customers end`, `delete` and `erase`.

use clap::Subcommand;
use reckoner_core::base::id::AccountId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde_json::json;

use crate::invoicing::summary::{show_summaries, summary};
use crate::output::{Out, count};
use crate::{Exit, Globals};

/// The `customers` commands for a customer who leaves.
#[derive(Subcommand, Clone, Debug)]
pub enum OffboardingCommand {
    /// End a customer on a day, and issue its final bill
    End {
        /// Customer to end
        customer: AccountId,
        /// First day without service, such as 2026-12-11. A future day schedules the end [default: now]
        #[arg(long, value_name = "DATE")]
        on: Option<String>,
        /// Withdraw a scheduled end
        #[arg(long, conflicts_with = "on")]
        withdraw: bool,
        /// End the customer even if that makes a commitment due. Without it, the command only shows the amount
        #[arg(long, conflicts_with = "withdraw")]
        confirm: bool,
    },
    /// Delete a customer that has no usage, bills or payments
    Delete {
        /// Customer to delete
        customer: AccountId,
    },
    /// Erase the contact data, payment methods and links of a customer that has ended
    Erase {
        /// Customer to erase
        customer: AccountId,
    },
}

/// Runs one of these commands.
pub async fn run(command: OffboardingCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    Ok(match command {
        OffboardingCommand::End { on: Some(on), .. } if on.is_empty() => {
            return Err(Error::invalid("--on is empty; give a date such as 2026-12-11, or omit --on to end now"));
        }
        OffboardingCommand::End { customer, on, withdraw, confirm } => {
            let on = on.unwrap_or_default();
            let request =
                proto::EndCustomerRequest { customer: customer.to_string(), on, withdraw, confirm: Some(confirm) };
            show_end(&customer, &client.end_customer(request).await?, out)
        }
        OffboardingCommand::Delete { customer } => {
            let request = proto::DeleteCustomerRequest { customer: customer.to_string() };
            show_removal(&customer, "deleted", &client.delete_customer(request).await?, out)
        }
        OffboardingCommand::Erase { customer } => {
            let request = proto::EraseCustomerRequest { customer: customer.to_string() };
            show_removal(&customer, "erased", &client.erase_customer(request).await?, out)
        }
    })
}

fn show_end(customer: &AccountId, reply: &proto::EndCustomerReply, out: &Out) -> Exit {
    let proto::EndCustomerReply { state, ends_on, last_cycle, bills } = reply;
    if out.is_json() {
        let bills = Vec::from_iter(bills.iter().map(summary));
        out.json(&json!({ "state": state, "ends_on": ends_on, "last_cycle": last_cycle, "bills": bills }));
    } else {
        if !bills.is_empty() {
            show_summaries(bills, out);
        }
        out.line(&match state.as_str() {
            "active" => format!("{customer} has no end date"),
            "scheduled" => format!("{customer} ends on {ends_on}; the final bill will be issued on that day"),
            "closing" => format!("{customer} ends on {ends_on}; the final bill is still being computed"),
            _ if bills.is_empty() => format!("{customer} has ended as of {ends_on}, with nothing to bill"),
            _ => format!("{customer} has ended as of {ends_on}; its last cycle is {last_cycle}"),
        });
    }
    if state == "closing" {
        out.next("run the same command again to continue; nothing is billed twice");
        return Exit::Unavailable;
    }
    Exit::Ok
}

fn show_removal(customer: &AccountId, verb: &str, reply: &proto::RemovalReply, out: &Out) -> Exit {
    let proto::RemovalReply { verdict, payment_methods, links, remains } = reply;
    if out.is_json() {
        let remains = Vec::from_iter(remains.iter().map(|own| json!({ "place": own.place, "detail": own.detail })));
        out.json(
            &json!({ "verdict": verdict, "payment_methods": payment_methods, "links": links, "remains": remains }),
        );
        return Exit::Ok;
    }
    let (methods, links) = (count(*payment_methods as usize, "payment method"), count(*links as usize, "link"));
    out.line(&match verdict.as_str() {
        "same" => format!("{customer} is {verb}; nothing was left to remove"),
        _ => format!("{customer} is {verb}; {methods} and {links} removed"),
    });
    remains.iter().for_each(|own| out.line(&format!("remains in {}: {}", own.place, own.detail)));
    Exit::Ok
}
