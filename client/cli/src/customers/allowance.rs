//! `customers allowance` and `customers totals`.

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AllowanceReply, AllowanceRequest, AllowanceRow, CycleTotalsRequest};
use serde_json::{Map, Value};

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `customers` that show an open cycle.
#[derive(Subcommand, Clone, Debug)]
pub enum AllowanceCommand {
    /// Show a customer's plans, features, balances, caps and holds
    Allowance {
        #[command(flatten)]
        target: CycleArguments,
        /// Show only those that apply to this account
        #[arg(long)]
        account: Option<String>,
        /// Show only this SKU's allowances, and its free units
        #[arg(long)]
        sku: Option<String>,
    },
    /// Show the totals and balances of an open billing cycle, without computing bill lines
    Totals(CycleArguments),
}

#[derive(Args, Clone, Debug)]
pub struct CycleArguments {
    /// Customer ID, which is the ID of the customer's root account
    customer: AccountId,
    /// Billing cycle, such as 2026-09. Defaults to the current cycle
    #[arg(long)]
    cycle: Option<String>,
}

pub async fn run(command: AllowanceCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        AllowanceCommand::Allowance { target: CycleArguments { customer, cycle }, account, sku } => {
            let [cycle, account, sku] = [cycle, account, sku].map(Option::unwrap_or_default);
            let request =
                AllowanceRequest { customer: customer.to_string(), cycle, account, sku, ..Default::default() };
            let reply = client.allowance(&customer, request).await?;
            if out.is_json() { out.json(&reply) } else { print_allowance(reply, out) }
        }
        AllowanceCommand::Totals(CycleArguments { customer, cycle }) => {
            let mut request = CycleTotalsRequest::default();
            (request.customer, request.cycle) = (customer.to_string(), cycle.unwrap_or_default());
            let reply = client.cycle_totals(request).await?;
            if out.is_json() {
                out.json(&reply);
                return Ok(Exit::Ok);
            }
            out.line(&format!("cycle {}", reply.cycle));
            reply
                .totals
                .iter()
                .for_each(|row| out.line(&format!("total of {}: {} {}", row.payer, row.total, row.currency)));
            print_balances(reply.balances, out);
        }
    }
    Ok(Exit::Ok)
}

fn print_allowance(reply: AllowanceReply, out: &Out) {
    out.line(&format!("cycle {}", reply.cycle));
    for plan in &reply.plans {
        let dates =
            [("renews", &plan.renews_on), ("ends", &plan.ends_on)].into_iter().filter(|(_, day)| !day.is_empty());
        let dates: String = dates.map(|(verb, day)| format!(", {verb} on {day}")).collect();
        out.line(&format!("subscription {}: plan {}, {}{dates}", plan.subscription, plan.plan, plan.status));
    }
    for (name, value) in serde_json::from_str::<Map<String, Value>>(&reply.features).unwrap_or_default() {
        out.line(&format!("feature {name}: {value}"));
    }
    print_balances([reply.allowances, reply.caps].concat(), out);
    if !reply.holds.is_empty() {
        out.line(&format!("{} of the customer's {} holds:", reply.holds.len(), reply.hold_count));
        let rows = reply.holds.into_iter().map(|hold| {
            vec![hold.account, hold.source, hold.id, hold.meter, hold.quantity, Timestamp(hold.expires_ns).to_string()]
        });
        out.table(&["account", "source", "id", "meter", "quantity", "expires"], &[4], rows.collect());
    }
}

fn print_balances(rows: Vec<AllowanceRow>, out: &Out) {
    if rows.is_empty() {
        return out.say("no balances");
    }
    let lots = rows.iter().filter(|row| row.lots.iter().any(|lot| lot.expires_on.is_some())).flat_map(|row| {
        row.lots.iter().map(|lot| {
            let end = lot.expires_on.as_ref().map_or("never expires".to_owned(), |day| format!("expires on {day}"));
            format!("lot {}: {} of {} {} left, {end}", lot.id, lot.left, lot.granted, row.unit)
        })
    });
    let lots = Vec::from_iter(lots);
    let cells = |row: AllowanceRow| vec![row.kind, row.id, row.granted, row.left.unwrap_or_default(), row.unit];
    out.table(&["kind", "id", "granted", "remaining", "unit"], &[2, 3], rows.into_iter().map(cells).collect());
    lots.iter().for_each(|lot| out.line(lot));
}
