//! `signals`: what is watched in a customer's live usage, and what was seen. No usage is ever refused for it.

use clap::{ArgGroup, Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ListEventsRequest, ListWatchesRequest, PutWatchRequest, UsageWatch, WatchRequest};

use super::events;
use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `signals`.
#[derive(Subcommand, Clone, Debug)]
pub enum SignalsCommand {
    /// List the alerts that were raised, oldest first
    List {
        /// Show results for this customer only
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<AccountId>,
        /// First day to include, in UTC
        #[arg(long, value_name = "DAY")]
        from: Option<String>,
    },
    /// Create or replace an alert rule on a customer's usage
    Watch(WatchArguments),
    /// Delete an alert rule
    Unwatch {
        /// Name of the alert rule to delete
        name: String,
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
    },
    /// List a customer's alert rules
    Watches {
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
    },
}

/// Arguments of `signals watch`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("kind").required(true).args(["limit", "budget", "low_balance", "shortfall", "burst"]))]
pub struct WatchArguments {
    /// Name of the alert rule. Using an existing name replaces that rule
    name: String,
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// Raise an alert when a meter's total for the billing cycle reaches this quantity
    #[arg(long, value_name = "QUANTITY", requires = "meter")]
    limit: Option<String>,
    /// Meter that --limit applies to
    #[arg(long, conflicts_with_all = ["budget", "low_balance", "shortfall", "burst"])]
    meter: Option<String>,
    /// Raise an alert when the billing cycle's estimate reaches 50, 80 and 100 percent of this amount
    #[arg(long, value_name = "AMOUNT")]
    budget: Option<String>,
    /// Alert each time the credits and prepayments that are left fall below this amount
    #[arg(long, value_name = "AMOUNT")]
    low_balance: Option<String>,
    /// Raise an alert once per billing cycle while a commitment's forecast shortfall is above this amount
    #[arg(long, value_name = "AMOUNT")]
    shortfall: Option<String>,
    /// Raise an alert when one hour of usage costs far more than usual
    #[arg(long)]
    burst: bool,
    /// Minimum amount by which an hour's cost must exceed the usual cost to raise a --burst alert. Defaults to 10
    #[arg(long, value_name = "AMOUNT", conflicts_with_all = ["limit", "budget", "low_balance", "shortfall"])]
    floor: Option<String>,
}

/// Runs a verb of `signals`.
pub async fn run(command: SignalsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = match command {
        SignalsCommand::List { customer, from } => {
            let [customer, from] = [customer.map(|id| id.to_string()), from].map(Option::unwrap_or_default);
            let request = ListEventsRequest { customer, from, types: vec!["signal.*".into()], ..Default::default() };
            return events::list(&client, request, "no alerts", out).await;
        }
        SignalsCommand::Watch(arguments) => client.put_watch(request(arguments)).await?,
        SignalsCommand::Unwatch { name, customer } => {
            client.remove_watch(WatchRequest { customer: customer.to_string(), name }).await?
        }
        SignalsCommand::Watches { customer } => {
            client.list_watches(ListWatchesRequest { customer: customer.to_string() }).await?
        }
    };

    let row = |UsageWatch { name, kind, meter, amount, cycle, percent }| {
        let told = if cycle.is_empty() || percent == 0 { cycle } else { format!("{percent} % in {cycle}") };
        vec![name, kind, meter, amount, told]
    };
    let header = ["alert rule", "kind", "meter", "amount", "last alert"];
    match (out.is_json(), reply.watches.is_empty()) {
        (true, _) => out.json(&reply),
        (false, true) => out.say("no alert rules"),
        (false, false) => out.folded_table(&header, &[3], reply.watches.into_iter().map(row).collect()),
    }
    Ok(Exit::Ok)
}

fn request(
    WatchArguments { name, customer, limit, meter, budget, low_balance, shortfall, burst, floor }: WatchArguments,
) -> PutWatchRequest {
    let kind = match (burst, &limit) {
        (true, _) => "burst",
        (false, Some(_)) => "limit",
        (false, None) if low_balance.is_some() => "low_balance",
        (false, None) if shortfall.is_some() => "shortfall",
        (false, None) => "budget",
    };
    let [meter, amount] =
        [meter, limit.or(budget).or(low_balance).or(shortfall).or(floor)].map(Option::unwrap_or_default);
    PutWatchRequest { customer: customer.to_string(), name, kind: kind.to_owned(), meter, amount }
}
