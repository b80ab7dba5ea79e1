//! `bills unpriced`: usage that closed cycles have left without a charge.

use clap::Args;
use futures::{StreamExt as _, stream};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BillSummary, DismissUnpricedRequest, UnpricedCycle};
use serde_json::{Value, json};

use super::summary::{SummaryRow, show_summaries, summary};
use crate::Exit;
use crate::output::{Out, shell_word};

/// Customers that are handled at the same time.
const CALLS_MAX: usize = 32;

/// Arguments of `bills unpriced`.
#[derive(Args, Clone, Debug)]
pub struct UnpricedArguments {
    /// Include only this customer
    #[arg(long, value_name = "ACCOUNT")]
    customer: Option<AccountId>,
    /// Include only this billing cycle, such as 2024-09
    #[arg(long)]
    cycle: Option<CycleId>,
    /// Issue corrections for the usage whose prices have been added since the close
    #[arg(long)]
    issue: bool,
    /// Remove the usage from this list and from the exception queue without charging it
    #[arg(long, conflicts_with = "issue", requires = "cycle")]
    dismiss: bool,
}

pub async fn run(arguments: &UnpricedArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let (mut cycles, mut bills, mut exit) = (list(arguments, client).await?, Vec::new(), Exit::Ok);
    if arguments.issue || arguments.dismiss {
        // A customer's cycles are corrected in order, because they share its credits.
        let customers = cycles.chunk_by(|one, next| one.customer == next.customer);
        let calls: Vec<_> = customers.map(|own| resolve(client, own, arguments.dismiss)).collect();
        for result in stream::iter(calls).buffered(CALLS_MAX).collect::<Vec<_>>().await {
            match result {
                Ok(issued) => bills.extend(issued),
                Err(error) => {
                    out.error(&error);
                    exit = Exit::Failed;
                }
            }
        }
        cycles = list(arguments, client).await?;
    }

    if out.is_json() {
        let row = |own: &UnpricedCycle| json!({ "customer": own.customer, "cycle": own.cycle, "series": own.series });
        let (bills, unpriced): (Vec<SummaryRow>, Vec<Value>) =
            (bills.iter().map(summary).collect(), cycles.iter().map(row).collect());
        out.json(&json!({ "bills": bills, "unpriced": unpriced }));
        return Ok(exit);
    }
    if !bills.is_empty() {
        show_summaries(&bills, out);
    }
    let Some(UnpricedCycle { customer, cycle, .. }) = cycles.first() else {
        out.line("no unpriced usage is waiting to be billed");
        return Ok(exit);
    };
    let rows = cycles.iter().map(|own| vec![own.customer.clone(), own.cycle.clone(), own.series.to_string()]);
    out.table(&["customer", "cycle", "unpriced series"], &[2], rows.collect());
    out.say(&format!(
        "to bill it, apply the catalogue with the missing SKUs and `effective: {cycle}`, then pass --issue"
    ));
    out.say("for the reason `no_agreement`, run 'bills void' with a contract that has the agreement");
    out.next(&format!("reckoner bills show --customer {} --cycle {cycle}", shell_word(customer)));
    Ok(exit)
}

async fn list(arguments: &UnpricedArguments, client: &Client) -> Result<Vec<UnpricedCycle>, Error> {
    let mut cycles = client.all_unpriced(arguments.cycle).await?;
    cycles.retain(|own| arguments.customer.as_ref().is_none_or(|only| only.as_str() == own.customer));
    cycles.sort_by(|one, other| (&one.customer, &one.cycle).cmp(&(&other.customer, &other.cycle)));
    Ok(cycles)
}

async fn resolve(client: &Client, cycles: &[UnpricedCycle], dismiss: bool) -> Result<Vec<BillSummary>, Error> {
    let mut bills = Vec::new();
    for UnpricedCycle { customer, cycle, .. } in cycles.iter().cloned() {
        if dismiss {
            client.dismiss_unpriced(DismissUnpricedRequest { customer, cycle }).await?;
        } else if let (Ok(customer), Ok(cycle)) = (customer.parse(), cycle.parse()) {
            bills.extend(client.issue(&customer, cycle).await?.bills);
        }
    }
    Ok(bills)
}

/// Warns after a close or a correction. `whose` names one customer, or says how many there are.
pub fn warn(whose: &str, cycle: CycleId, out: &Out) {
    out.warn(&format!("unpriced usage of {whose} was not charged; see 'reckoner bills unpriced --cycle {cycle}'"));
}
