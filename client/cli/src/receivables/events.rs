//! `events`: the feed of what happened. Who is told of it is in `endpoints`.

use clap::Subcommand;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Event, ListEventsRequest};
use serde_json::{Value, json};

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `events`.
#[derive(Subcommand, Clone, Debug)]
pub enum EventsCommand {
    /// List events, oldest first
    List {
        /// Show results for this customer only
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<AccountId>,
        /// Show only events after this event number. The number is the last part of an event ID, such as 5 in
        /// `evt_17_1_5`. Requires --customer
        #[arg(long, value_name = "N", requires = "customer")]
        after: Option<u64>,
        /// Include only events of these types. A trailing * matches any text, as in 'payment.*'
        #[arg(long = "type", value_name = "TYPE", num_args = 1.., value_delimiter = ',')]
        types: Vec<String>,
        /// First day to include, in UTC
        #[arg(long, value_name = "DAY")]
        from: Option<String>,
        /// End date in UTC. This day is not included
        #[arg(long, value_name = "DAY")]
        until: Option<String>,
    },
}

/// Runs a verb of `events`.
pub async fn run(command: EventsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let EventsCommand::List { customer, after, types, from, until } = command;
    let [customer, from, until] = [customer.map(|id| id.to_string()), from, until].map(Option::unwrap_or_default);
    let request =
        ListEventsRequest { customer, after: after.unwrap_or(0), types, from, until, page_token: String::new() };
    list(&globals.connect().await?, request, "no events", out).await
}

/// The invoice numbers in an event's data. Its text has only the IDs of the bills.
fn invoice_numbers(event: &Event) -> String {
    let data: Value = serde_json::from_str(&event.data).unwrap_or_default();
    let numbers = data["invoice_numbers"].as_array().into_iter().flatten().chain([&data["invoice_number"]]);
    Vec::from_iter(numbers.filter_map(Value::as_str).filter(|number| !number.is_empty())).join(" ")
}

/// Prints the events that a request finds, or says `none`.
pub async fn list(client: &Client, request: ListEventsRequest, none: &str, out: &Out) -> Result<Exit, Error> {
    let is_of_all = request.customer.is_empty();
    let mut events = client.all_events(request).await?;
    if is_of_all {
        events.sort_by_cached_key(Event::order);
    }

    let show = |event: &Event| {
        let at = Timestamp(event.at_ns.div_euclid(SECOND) * SECOND).to_string();
        out.paragraph(&[&at, &event.id, &event.r#type, &event.customer, &invoice_numbers(event)], &event.text);
    };
    match (out.is_json(), events.is_empty()) {
        (true, _) => out.json(&json!({ "events": events })),
        (false, true) => out.say(none),
        (false, false) => events.iter().for_each(show),
    }
    Ok(Exit::Ok)
}
