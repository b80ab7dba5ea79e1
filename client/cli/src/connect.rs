//! Finding the cluster. That nobody is there, or that nodes wait for a cluster to be founded, no waiting mends: it is
//! told within two seconds. What heals by itself, such as an election or a node that starts, has the time of
//! `--timeout`.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use futures::future::join_all;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::{Error, NO_CLUSTER};
use reckoner_sdk::proto::rpc;
use reckoner_sdk::proto::{InitReply, RoutesRequest};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Status};
use tonic_types::StatusExt as _;

use super::output::say;

/// So long nodes may take that are being started right now.
const START_PATIENCE: Duration = Duration::from_millis(1_500);
/// Between two looks.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// A look that takes longer found somebody, who is busy.
const LOOK_TIMEOUT: Duration = Duration::from_millis(400);
/// Calls that fail for longer are told of.
const SILENCE_MAX: Duration = Duration::from_millis(1_800);

/// What a look at an address came to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum AddressProbe {
    /// A node of a cluster, or one that starts.
    Node,
    /// A node without a cluster.
    NoCluster,
    /// Nobody, or somebody who is no node.
    Nobody(String),
    /// Somebody whose certificate is not trusted.
    Stranger(String),
}

/// Learns the routes.
pub async fn connect(client: &Client) -> Result<(), Error> {
    tokio::select! {
        routes = client.refresh_routes() => routes.map(drop),
        error = absence(client, client.routes().seeds(), false) => Err(error),
    }
}

/// Founds a cluster on the first endpoint.
pub async fn found(client: &Client, shards: u32) -> Result<InitReply, Error> {
    tokio::select! {
        founded = client.init(shards) => founded,
        error = absence(client, &client.routes().seeds()[..1], true) => Err(error),
    }
}

/// Whether the first endpoint waits for a cluster to be founded, and no other endpoint has one.
pub async fn awaits_founding(client: &Client) -> bool {
    let begun = Instant::now();
    loop {
        let seen = join_all(client.routes().seeds().iter().map(|endpoint| look(client, endpoint))).await;
        if seen.contains(&AddressProbe::Node) || begun.elapsed() >= START_PATIENCE {
            return false;
        }
        if seen.first() == Some(&AddressProbe::NoCluster) {
            return true;
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// The first endpoint at which a node is seen now.
pub async fn answering(client: &Client) -> &str {
    for endpoint in client.routes().seeds() {
        if look(client, endpoint).await == AddressProbe::Node {
            return endpoint;
        }
    }
    client.routes().first()
}

/// Returns once it is sure that waiting does not help; never where a node is seen.
async fn absence(client: &Client, endpoints: &[String], founds: bool) -> Error {
    let begun = Instant::now();
    loop {
        let seen = join_all(endpoints.iter().map(|endpoint| look(client, endpoint))).await;
        let is_there =
            |seen: &AddressProbe| *seen == AddressProbe::Node || (founds && *seen == AddressProbe::NoCluster);
        if seen.iter().any(is_there) {
            return std::future::pending().await;
        }
        if begun.elapsed() >= START_PATIENCE {
            return absent(endpoints, &seen);
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// What to say, and what to do.
fn absent(endpoints: &[String], seen: &[AddressProbe]) -> Error {
    if let Some(at) = seen.iter().position(|seen| *seen == AddressProbe::NoCluster) {
        let endpoint = &endpoints[at];
        return Error::unavailable(format!(
            "{endpoint} is not part of a cluster yet; to create the cluster, run this command once, with the same \
             secret as the nodes: reckoner cluster init --endpoint {endpoint}"
        ));
    }
    for (endpoint, seen) in endpoints.iter().zip(seen) {
        if let AddressProbe::Stranger(why) = seen {
            let next = "set RECKONER_TOKEN to a token for that cluster, or pass its secret file with --secret";
            return Error::invalid(format!("{endpoint} is not trusted: {why}; {next}"));
        }
    }
    let why = endpoints.iter().zip(seen).map(|(endpoint, seen)| match seen {
        AddressProbe::Nobody(why) | AddressProbe::Stranger(why) => format!("{endpoint}: {why}"),
        AddressProbe::Node | AddressProbe::NoCluster => endpoint.clone(),
    });
    let why = why.collect::<Vec<_>>().join(", ");
    Error::unavailable(format!(
        "cannot reach a node at {why}; start one with 'reckoner serve', or specify another address with --endpoint"
    ))
}

async fn look(client: &Client, endpoint: &str) -> AddressProbe {
    let Ok(stub) = client.routes().stub(endpoint) else { return AddressProbe::Node };
    let mut request = Request::new(RoutesRequest {});
    client.routes().mark(&mut request);
    match timeout(LOOK_TIMEOUT, stub.unary(rpc::cluster::ROUTES, request)).await {
        Ok(Err(status)) => seen_by(&status),
        Ok(Ok(_)) | Err(_) => AddressProbe::Node,
    }
}

fn seen_by(status: &Status) -> AddressProbe {
    if let Some(info) = status.get_details_error_info() {
        return if info.reason == NO_CLUSTER { AddressProbe::NoCluster } else { AddressProbe::Node };
    }
    // What a server says has no cause; a connection that failed has one.
    let Some(mut cause) = status.source() else { return AddressProbe::Node };
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    match cause.downcast_ref::<io::Error>().map(io::Error::kind) {
        Some(io::ErrorKind::ConnectionRefused) => AddressProbe::Nobody("connection refused".to_owned()),
        Some(io::ErrorKind::PermissionDenied) => AddressProbe::Stranger(cause.to_string()),
        _ => AddressProbe::Nobody(cause.to_string()),
    }
}

/// Tells once what calls wait for, where that takes longer than a moment.
pub async fn tell_failure(client: Client, patience: Duration) {
    let begun = Instant::now();
    while begun.elapsed() < patience {
        sleep(LOOK_INTERVAL).await;
        if let Some((since, why)) = client.routes().failure()
            && since >= SILENCE_MAX
        {
            return say(&format!("retrying for up to {} s: {why}", patience.as_secs()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_told_with_what_to_do() {
        let endpoints = ["a:1".to_owned(), "b:2".to_owned()];
        let nobody = || AddressProbe::Nobody("connection refused".to_owned());
        let told = absent(&endpoints, &[nobody(), nobody()]).to_string();
        assert!(
            told.starts_with("cannot reach a node at a:1: connection refused, b:2: connection refused; start one"),
            "{told}"
        );
        let told = absent(&endpoints, &[nobody(), AddressProbe::NoCluster]).to_string();
        assert!(told.ends_with("reckoner cluster init --endpoint b:2"), "{told}");
    }
}
