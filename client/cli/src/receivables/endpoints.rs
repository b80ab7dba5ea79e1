//! `endpoints`: the addresses to which events are sent as webhooks.

use clap::Subcommand;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    Endpoint, EndpointRequest, EndpointsReply, ListEndpointsRequest, PutEndpointRequest, ReplayRequest,
};

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `endpoints`.
#[derive(Subcommand, Clone, Debug)]
pub enum EndpointsCommand {
    /// Create or update a webhook endpoint and print its signing secret. A new endpoint receives events from now on
    Put {
        /// Name of the endpoint. Using an existing name updates that endpoint
        name: String,
        /// HTTPS URL that receives the webhooks
        #[arg(long)]
        url: String,
        /// Include only events of these types. A trailing * matches any text, as in 'payment.*'
        #[arg(long = "type", value_name = "TYPE", num_args = 1.., value_delimiter = ',')]
        types: Vec<String>,
        /// Send only this customer's events. '*' removes the filter
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<String>,
        /// Version of the signing secret. Set a higher number to rotate the secret. Webhooks are then signed with both
        /// the old and the new secret for 24 hours
        #[arg(long, value_name = "N")]
        round: Option<u32>,
        /// Pause webhook delivery. When you turn the endpoint on again, delivery continues where it stopped
        #[arg(long)]
        off: bool,
    },
    /// List webhook endpoints, without their signing secrets
    List,
    /// Delete a webhook endpoint
    Remove {
        /// Name of the webhook endpoint
        name: String,
    },
    /// Resend events to a webhook endpoint, starting from a given event. Later events are resent for all customers in
    /// the same customer partition (slot) as that event
    Replay {
        /// Name of the webhook endpoint
        name: String,
        /// ID of the first event to resend, such as evt_17_1_5
        #[arg(long, value_name = "EVENT_ID")]
        from: String,
    },
}

/// Runs a verb of `endpoints`.
pub async fn run(command: EndpointsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        EndpointsCommand::Put { name, url, types, customer, round, off } => {
            // A node of release 0.3.0 would drop the filters that are left out.
            let known = client.list_endpoints(ListEndpointsRequest {}).await?.endpoints;
            let known = known.into_iter().find(|endpoint| endpoint.name == name).unwrap_or_default();
            let (customer, round) = (customer.unwrap_or(known.customer), round.unwrap_or(0));
            let types = if types.is_empty() { known.types } else { types };
            let endpoint = client.put_endpoint(PutEndpointRequest { name, url, types, customer, round, off }).await?;
            if out.is_json() {
                out.json(&endpoint);
            }
            out.say(&format!(
                "endpoint {} is {} and uses signing secret version {}",
                endpoint.name, endpoint.state, endpoint.round
            ));
            if !off {
                out.line(&endpoint.secret);
                out.next(
                    "configure the receiver to verify webhooks with this secret, using a Standard Webhooks library",
                );
            }
        }
        EndpointsCommand::List => show(client.list_endpoints(ListEndpointsRequest {}).await?, out),
        EndpointsCommand::Remove { name } => show(client.remove_endpoint(EndpointRequest { name }).await?, out),
        EndpointsCommand::Replay { name, from } => {
            let endpoint = client.replay(ReplayRequest { name, from: from.clone() }).await?;
            if out.is_json() {
                out.json(&endpoint);
            }
            out.line(&format!(
                "{} will receive {from} again, followed by all later events in the same customer partition (slot)",
                endpoint.name
            ));
        }
    }
    Ok(Exit::Ok)
}

fn show(reply: EndpointsReply, out: &Out) {
    let row = |Endpoint { name, url, types, customer, state, round, .. }| {
        vec![name, state, round.to_string(), customer, types.join(" "), url]
    };
    let header = ["endpoint", "state", "secret version", "customer", "types", "url"];
    match (out.is_json(), reply.endpoints.is_empty()) {
        (true, _) => out.json(&reply),
        (false, true) => out.say("no webhook endpoints"),
        (false, false) => out.folded_table(&header, &[2], reply.endpoints.into_iter().map(row).collect()),
    }
}
