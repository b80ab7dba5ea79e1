//! `signals`: what is watched in a customer's live usage, and what was seen. No usage is ever refused for it.

use clap::{ArgGroup, Args, Subcommand};
use reckoner_shard::base::id::AccountId;

use super::events;
use crate::cli::Exit;
use crate::cli::Globals;
use crate::cli::output::Out;
use crate::error::Error;
use crate::proto::{ListEventsRequest, ListWatchesRequest, PutWatchRequest, UsageWatch, WatchRequest};

/// The verbs of `signals`.
#[derive(Subcommand, Clone, Debug)]
pub enum SignalsCommand {
    /// List what the watches have seen, oldest first
    List {
        /// Only of this customer
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<AccountId>,
        /// Only from this day on, in UTC
        #[arg(long, value_name = "DAY")]
        from: Option<String>,
    },
    /// Watch a customer's usage; the same name again replaces the watch
    Watch(WatchArguments),
    /// End a watch
    Unwatch {
        /// The name of the watch
        name: String,
        /// The customer: the root account of its hierarchy
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
    },
    /// List what is watched of a customer
    Watches {
        /// The customer: the root account of its hierarchy
        #[arg(long, value_name = "ACCOUNT")]
        customer: AccountId,
    },
}

/// Arguments of `signals watch`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("kind").required(true).args(["limit", "budget", "burst"]))]
pub struct WatchArguments {
    /// A name for the watch
    name: String,
    /// The customer: the root account of its hierarchy
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// Tell when a meter's sum in a cycle reaches this
    #[arg(long, value_name = "QUANTITY", requires = "meter")]
    limit: Option<String>,
    /// The meter of the limit
    #[arg(long, conflicts_with_all = ["budget", "burst"])]
    meter: Option<String>,
    /// Tell when a cycle's estimate reaches 50, 80 and 100 percent of this
    #[arg(long, value_name = "AMOUNT")]
    budget: Option<String>,
    /// Tell of an hour that costs far more than usual
    #[arg(long)]
    burst: bool,
    /// The least rise that is told as a burst; by default 10
    #[arg(long, value_name = "AMOUNT", conflicts_with_all = ["limit", "budget"])]
    floor: Option<String>,
}

/// Runs a verb of `signals`.
pub async fn run(command: SignalsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = match command {
        SignalsCommand::List { customer, from } => {
            let [customer, from] = [customer.map(|id| id.to_string()), from].map(Option::unwrap_or_default);
            let request = ListEventsRequest { customer, from, types: vec!["signal.*".into()], ..Default::default() };
            return events::list(&client, request, "no signals", out).await;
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
    let header = ["watch", "kind", "meter", "amount", "told"];
    match (out.is_json(), reply.watches.is_empty()) {
        (true, _) => out.json(&reply),
        (false, true) => out.say("nothing is watched"),
        (false, false) => out.folded_table(&header, &[3], reply.watches.into_iter().map(row).collect()),
    }
    Ok(Exit::Ok)
}

fn request(WatchArguments { name, customer, limit, meter, budget, burst, floor }: WatchArguments) -> PutWatchRequest {
    let kind = match (burst, &limit) {
        (true, _) => "burst",
        (false, Some(_)) => "limit",
        (false, None) => "budget",
    };
    let [meter, amount] = [meter, limit.or(budget).or(floor)].map(Option::unwrap_or_default);
    PutWatchRequest { customer: customer.to_string(), name, kind: kind.to_owned(), meter, amount }
}
