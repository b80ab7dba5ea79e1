//! `endpoints`: the addresses to which events are sent as webhooks.

use clap::Subcommand;
use reckoner_shard::base::id::AccountId;

use crate::cli::output::Out;
use crate::cli::{Exit, Globals};
use crate::error::Error;
use crate::proto::{
    Endpoint, EndpointRequest, EndpointsReply, ListEndpointsRequest, PutEndpointRequest, ReplayRequest,
};

/// The verbs of `endpoints`.
#[derive(Subcommand, Clone, Debug)]
pub enum EndpointsCommand {
    /// Send events to an address from now on, and print the secret that signs them
    Put {
        /// A name for the endpoint; the same name again changes it
        name: String,
        /// An https address
        #[arg(long)]
        url: String,
        /// Only these types; 'payment.*' is a pattern
        #[arg(long = "type", value_name = "TYPE", num_args = 1.., value_delimiter = ',')]
        types: Vec<String>,
        /// Only the events of this customer
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<AccountId>,
        /// A higher round makes a new secret; both sign for 24 hours
        #[arg(long, value_name = "N")]
        round: Option<u32>,
        /// Send nothing for now, and keep its place in the feed
        #[arg(long)]
        off: bool,
    },
    /// List all endpoints, without their secrets
    List,
    /// Remove an endpoint
    Remove {
        /// The name of the endpoint
        name: String,
    },
    /// Send the events of one slot again, from one of them on
    Replay {
        /// The name of the endpoint
        name: String,
        /// The first event, such as evt_17_1_5
        #[arg(long, value_name = "EVENT_ID")]
        from: String,
    },
}

/// Runs a verb of `endpoints`.
pub async fn run(command: EndpointsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        EndpointsCommand::Put { name, url, types, customer, round, off } => {
            // An option that is left out must not send a receiver more than it got before.
            let known = client.list_endpoints(ListEndpointsRequest {}).await?.endpoints;
            let known = known.into_iter().find(|own| own.name == name).unwrap_or_default();
            let (customer, round) = (customer.map_or(known.customer, |id| id.to_string()), round.unwrap_or(0));
            let types = if types.is_empty() { known.types } else { types };
            let endpoint = client.put_endpoint(PutEndpointRequest { name, url, types, customer, round, off }).await?;
            if out.is_json() {
                out.json(&endpoint);
            }
            out.say(&format!("endpoint {} is {}, in round {}", endpoint.name, endpoint.state, endpoint.round));
            if !off {
                out.line(&endpoint.secret);
                out.next("give the secret to the receiver, for a library of Standard Webhooks");
            }
        }
        EndpointsCommand::List => show(client.list_endpoints(ListEndpointsRequest {}).await?, out),
        EndpointsCommand::Remove { name } => show(client.remove_endpoint(EndpointRequest { name }).await?, out),
        EndpointsCommand::Replay { name, from } => {
            let endpoint = client.replay(ReplayRequest { name, from: from.clone() }).await?;
            if out.is_json() {
                out.json(&endpoint);
            }
            out.line(&format!("{} gets the events of that slot again from {from} on", endpoint.name));
        }
    }
    Ok(Exit::Ok)
}

fn show(reply: EndpointsReply, out: &Out) {
    let row = |Endpoint { name, url, types, customer, state, round, .. }| {
        vec![name, state, round.to_string(), customer, types.join(" "), url]
    };
    let header = ["endpoint", "state", "round", "customer", "types", "url"];
    match (out.is_json(), reply.endpoints.is_empty()) {
        (true, _) => out.json(&reply),
        (false, true) => out.say("no endpoints"),
        (false, false) => out.folded_table(&header, &[2], reply.endpoints.into_iter().map(row).collect()),
    }
}
